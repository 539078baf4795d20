//! The interface through which the SASL mechanisms look up and verify credentials. The broker implements it.

use crate::{Mechanism, ScramCredential, ScramParameters, Secret};

/// The credential lookups that the server needs during authentication.
pub trait CredentialStore: Send + Sync {
    /// Verifies a PLAIN password. May take milliseconds if only a SCRAM credential is stored.
    fn plain(&self, user: &str, password: &Secret) -> PasswordCheck;
    /// Returns the user's stored credential for this mechanism.
    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential>;
    /// Returns a second credential that is valid while the user's password is being changed. It must have the same salt
    /// and iteration count as the first.
    fn previous_scram(&self, _mechanism: Mechanism, _user: &str) -> Option<ScramCredential> {
        None
    }
    /// Returns the delegation token with this id, if it is still valid.
    fn token(&self, mechanism: Mechanism, id: &str) -> Option<DelegationTokenCredential>;
    /// Verifies an OAuth bearer token and returns its subject.
    ///
    /// # Errors
    /// The reason for rejection, which is logged but not sent to the client.
    fn bearer(&self, token: &str) -> Result<BearerIdentity, String>;
    /// Returns a fake salt and iteration count for a user who does not exist. They are always the same for one name,
    /// and clients cannot predict them.
    fn decoy(&self, mechanism: Mechanism, user: &str) -> ScramParameters;
}

/// The result of a password check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordCheck {
    /// The password is correct.
    Correct,
    /// The password is wrong.
    Wrong,
    /// There is no such user.
    UnknownUser,
}

/// A delegation token, which authenticates a client as the token's owner.
#[derive(Clone, Debug)]
pub struct DelegationTokenCredential {
    /// The SCRAM credential derived from the token's HMAC, which serves as its password.
    pub credential: ScramCredential,
    /// The user that the client authenticates as.
    pub owner: String,
    /// The token's expiry, which also ends the session.
    pub expires_unix_ms: i64,
}

/// The identity in a verified bearer token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BearerIdentity {
    /// The user that the client authenticates as.
    pub user: String,
    /// The token's expiry, which also ends the session.
    pub expires_unix_ms: i64,
}
