//! A client's identity, as used by ACLs and quotas.

use std::fmt;
use std::sync::{Arc, LazyLock};

const USER_PREFIX: &str = "User:";
const ANONYMOUS: &str = "ANONYMOUS";
/// The user name with which brokers authenticate using the cluster secret.
pub const BROKER: &str = "ottla-broker";

static ANONYMOUS_PRINCIPAL: LazyLock<Principal> = LazyLock::new(Principal::anonymous);

/// An authenticated or anonymous user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Principal {
    /// The form used in ACLs, such as `User:alice`.
    text: Arc<str>,
    /// The bare name, such as `alice`.
    name: Arc<str>,
    /// Whether the client authenticated with a delegation token. Such a client cannot obtain further tokens.
    pub is_token_authenticated: bool,
    /// Whether the peer authenticated with the cluster secret, which allows all inter-broker operations. Having the
    /// user name `ottla-broker` is not enough.
    pub is_broker: bool,
}

impl Principal {
    /// The principal of a client that did not authenticate.
    pub fn anonymous() -> Principal {
        Principal::user(ANONYMOUS)
    }

    /// A shared instance of the anonymous principal.
    pub fn shared_anonymous() -> &'static Principal {
        &ANONYMOUS_PRINCIPAL
    }

    pub fn user(name: &str) -> Principal {
        Principal {
            text: format!("{USER_PREFIX}{name}").into(),
            name: name.into(),
            is_token_authenticated: false,
            is_broker: false,
        }
    }

    /// The user who owns a delegation token.
    pub fn token_owner(name: &str) -> Principal {
        Principal { is_token_authenticated: true, ..Principal::user(name) }
    }

    /// A broker that authenticated with the cluster secret.
    pub fn broker() -> Principal {
        Principal { is_broker: true, ..Principal::user(BROKER) }
    }

    /// The form used in ACLs, such as `User:alice`.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// The bare name, such as `alice`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The name without the `User:` prefix, as an `Arc` that is cheap to clone.
    pub fn shared_name(&self) -> &Arc<str> {
        &self.name
    }

    pub fn is_anonymous(&self) -> bool {
        &*self.name == ANONYMOUS
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
