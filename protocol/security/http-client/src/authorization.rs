//! Credentials for the `Authorization` and `Proxy-Authorization` headers.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// A header value that contains credentials. It prints as `***`, so that it cannot reach a log.
#[derive(Clone, PartialEq, Eq)]
pub struct Authorization(pub(crate) String);

impl Authorization {
    /// Returns the header value.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Authorization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Builds a Basic header value from `name:password`.
pub fn basic_authorization(user_info: &str) -> Authorization {
    Authorization(format!("Basic {}", STANDARD.encode(user_info)))
}

/// Builds a Bearer header value.
pub fn bearer_authorization(token: &str) -> Authorization {
    Authorization(format!("Bearer {token}"))
}
