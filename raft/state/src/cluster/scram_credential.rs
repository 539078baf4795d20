//! A stored SCRAM credential, and a change to a user's credentials (KIP-554).

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::serde_adapters;

/// A server-side SCRAM credential (RFC 5802). Knowing it is not enough to authenticate as the user, but it is still
/// redacted in `Debug` output.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredScramCredential {
    /// The PBKDF2 salt.
    #[serde(with = "serde_adapters::bytes")]
    pub salt: Vec<u8>,
    /// SCRAM's `StoredKey`, with which the server verifies the client's proof.
    #[serde(with = "serde_adapters::bytes")]
    pub stored_key: Vec<u8>,
    /// SCRAM's `ServerKey`, with which the server computes its signature.
    #[serde(with = "serde_adapters::bytes")]
    pub server_key: Vec<u8>,
    /// The PBKDF2 iteration count.
    pub iterations: u32,
}

impl fmt::Debug for StoredScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// A user's credentials, by mechanism code.
pub type ScramCredentials = Arc<BTreeMap<i8, StoredScramCredential>>;

/// An atomic change to one user's credentials.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScramAlteration {
    /// The user name, without `User:`.
    pub user: String,
    /// The new credential for each mechanism code; `None` deletes it.
    pub changes: BTreeMap<i8, Option<StoredScramCredential>>,
}
