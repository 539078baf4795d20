//! The security settings of a listener: TLS, SASL, both or neither.

use std::collections::BTreeMap;

use security::{BearerSettings, Mechanism, PrincipalRules, Secret, TlsSettings};
use state::cluster::SecurityProtocol;

/// Kafka's default limit on the size of a frame from an unauthenticated client.
const RECEIVE_MAX_BYTES: usize = 512 << 10;

/// A listener's TLS and SASL settings. The default is plaintext without authentication.
#[derive(Clone, Debug, PartialEq)]
pub struct ListenerSecurity {
    pub protocol: SecurityProtocol,
    /// Set for SSL and SASL_SSL.
    pub tls: Option<TlsSettings>,
    /// Maps client certificates to principals.
    pub principal_rules: PrincipalRules,
    /// Set for SASL_PLAINTEXT and SASL_SSL.
    pub sasl: Option<SaslSettings>,
}

/// A listener's SASL settings.
#[derive(Clone, Debug, PartialEq)]
pub struct SaslSettings {
    /// The enabled mechanisms, in the order in which they are advertised.
    pub mechanisms: Vec<Mechanism>,
    /// PLAIN accounts that are specific to this listener.
    pub plain_users: BTreeMap<String, Secret>,
    /// Token validation settings. Present if OAUTHBEARER is enabled.
    pub bearer: Option<BearerSettings>,
    /// The session lifetime, after which a client must re-authenticate. `None` means unlimited.
    pub session_max_ms: Option<u64>,
    /// Per-mechanism overrides of the session lifetime. 0 means unlimited.
    pub(crate) session_max_ms_by_mechanism: BTreeMap<Mechanism, u64>,
    /// The maximum frame size before authentication completes.
    pub receive_max_bytes: usize,
}

impl Default for ListenerSecurity {
    fn default() -> ListenerSecurity {
        ListenerSecurity {
            protocol: SecurityProtocol::Plaintext,
            tls: None,
            principal_rules: PrincipalRules::default(),
            sasl: None,
        }
    }
}

impl Default for SaslSettings {
    fn default() -> SaslSettings {
        SaslSettings {
            mechanisms: Vec::new(),
            plain_users: BTreeMap::new(),
            bearer: None,
            session_max_ms: None,
            session_max_ms_by_mechanism: BTreeMap::new(),
            receive_max_bytes: RECEIVE_MAX_BYTES,
        }
    }
}

impl SaslSettings {
    /// Returns the session lifetime for a client that authenticated with `mechanism`.
    pub fn session_max_ms(&self, mechanism: Mechanism) -> Option<u64> {
        match self.session_max_ms_by_mechanism.get(&mechanism) {
            Some(ms) => Some(*ms).filter(|ms| *ms > 0),
            None => self.session_max_ms,
        }
    }
}
