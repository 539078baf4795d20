//! The connection settings for a cluster.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use security::ClientSecurity;

use crate::{ClientError, Cluster};

/// A cluster's bootstrap servers and security settings.
#[derive(Clone)]
pub struct Target {
    /// A comma-separated list of `host:port` addresses.
    pub bootstrap: String,
    /// The TLS and SASL settings of all connections.
    pub security: Arc<ClientSecurity>,
}

impl Target {
    /// Connects to the cluster. Each call opens its own connections.
    ///
    /// # Errors
    /// See [`Cluster::connect_as`].
    pub fn connect<'a>(&'a self, client_id: &'a str) -> BoxFuture<'a, Result<Cluster, ClientError>> {
        Box::pin(async move { Cluster::connect_as(&self.bootstrap, client_id, Arc::clone(&self.security)).await })
    }
}

/// Converts a bootstrap server list to a target without TLS or SASL.
impl From<&str> for Target {
    fn from(bootstrap: &str) -> Target {
        Target { bootstrap: bootstrap.into(), security: ClientSecurity::plaintext() }
    }
}

impl From<&String> for Target {
    fn from(bootstrap: &String) -> Target {
        Target::from(bootstrap.as_str())
    }
}

impl From<&Target> for Target {
    fn from(target: &Target) -> Target {
        target.clone()
    }
}
