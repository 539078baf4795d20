//! Security settings for outbound connections, which brokers and controllers make as clients of each other's
//! listeners.

use std::collections::BTreeMap;
use std::fmt;

use security::Secret;

/// The client security settings for connecting to another node, with Kafka's names.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct PeerSecurity {
    /// The input to `ClientSecurity::read`. If the protocol uses SASL but `sasl.mechanism` is absent, the node
    /// authenticates as the user derived from the cluster secret.
    pub client_settings: BTreeMap<String, Secret>,
}

impl PeerSecurity {
    pub fn get(&self, name: &str) -> Option<String> {
        self.client_settings.get(name).map(|value| value.reveal().to_owned())
    }
}

impl fmt::Debug for PeerSecurity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.client_settings.keys()).finish()
    }
}
