//! The server side of SASL authentication: turns each client message into a challenge or a result.

use crate::oauth;
use crate::{Mechanism, ScramCredential, ScramParameters, Secret, plain, scram};
use std::fmt;

/// The credential lookups that the server needs during authentication.
pub trait CredentialStore: Send + Sync {
    /// Verifies a PLAIN password. May take milliseconds if only a SCRAM credential is stored.
    fn plain(&self, user: &str, password: &Secret) -> PasswordCheck;
    /// Returns the user's stored credential for this mechanism.
    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential>;
    /// Returns the delegation token with this id, if it is still valid.
    fn token(&self, mechanism: Mechanism, id: &str) -> Option<DelegationTokenCredential>;
    /// Verifies an OAuth bearer token and returns its subject.
    ///
    /// # Errors
    /// The reason for rejection, which is logged but not sent to the client.
    fn bearer(&self, token: &str) -> Result<BearerIdentity, String>;
    /// The salt and iteration count for a user who does not exist: stable for the name, and unpredictable to clients.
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

/// The result of processing a client message.
pub enum SaslStep {
    /// Send this challenge and wait for the client's next message.
    Challenge(Vec<u8>),
    /// Authentication succeeded.
    Done {
        /// The final server message, which must be sent even if it is empty.
        response: Vec<u8>,
        /// The name of the principal.
        user: String,
        /// Whether a delegation token was used.
        is_token_authenticated: bool,
        /// The expiry of the presented credential, if it has one.
        expires_unix_ms: Option<i64>,
    },
    /// Authentication failed, and the connection must be closed.
    Failed {
        /// Kafka's error message for the client. It does not reveal which part of the credentials was wrong.
        client_message: String,
        /// The detailed reason, for the log.
        reason: String,
    },
}

impl fmt::Debug for SaslStep {
    /// Omits the SASL message bytes.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SaslStep::Challenge(_) => f.write_str("Challenge"),
            SaslStep::Done { user, is_token_authenticated, expires_unix_ms, .. } => {
                write!(f, "Done({user:?}, by token: {is_token_authenticated}, expires: {expires_unix_ms:?})")
            }
            SaslStep::Failed { client_message, reason } => write!(f, "Failed({client_message:?}, because {reason:?})"),
        }
    }
}

/// The server's state for one SASL exchange.
pub struct ServerExchange {
    mechanism: Mechanism,
    /// "authentication" or "re-authentication", as in Kafka's error message.
    phase: &'static str,
    state: State,
}

enum State {
    Plain,
    Scram(scram::Server),
    Bearer(oauth::Server),
    Finished,
}

impl ServerExchange {
    /// Starts the initial authentication of a connection.
    pub fn new(mechanism: Mechanism) -> ServerExchange {
        let state = match mechanism {
            Mechanism::Plain => State::Plain,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => State::Scram(scram::Server::new(mechanism)),
            Mechanism::OAuthBearer => State::Bearer(oauth::Server::default()),
        };
        ServerExchange { mechanism, phase: "authentication", state }
    }

    /// Starts a re-authentication. Only the error message differs.
    pub fn reauthentication(mechanism: Mechanism) -> ServerExchange {
        ServerExchange { phase: "re-authentication", ..ServerExchange::new(mechanism) }
    }

    /// Processes the client's next message. Any result other than a challenge ends the exchange.
    pub fn next(&mut self, message: &[u8], credentials: &dyn CredentialStore) -> SaslStep {
        let step = match &mut self.state {
            State::Plain => plain::authenticate(message, credentials),
            State::Scram(server) => server.next(message, credentials),
            State::Bearer(server) => server.next(message, credentials),
            State::Finished => Err("unexpected message after the SASL exchange completed".to_owned().into()),
        };
        let step = step.and_then(reject_wildcard).unwrap_or_else(|rejection| self.failed(rejection));
        if !matches!(step, SaslStep::Challenge(_)) {
            self.state = State::Finished;
        }
        step
    }

    /// Returns the failure reason if the client has been sent a rejection and has not acknowledged it yet.
    pub fn pending_rejection(&self) -> Option<&str> {
        match &self.state {
            State::Bearer(server) => server.rejection(),
            _ => None,
        }
    }

    fn failed(&self, rejection: AuthnFailure) -> SaslStep {
        let client_message = rejection.client_message.unwrap_or_else(|| {
            let ServerExchange { mechanism, phase, .. } = self;
            format!("Authentication failed during {phase} due to invalid credentials with SASL mechanism {mechanism}")
        });
        SaslStep::Failed { client_message, reason: rejection.reason }
    }
}

/// Rejects the user name `*`, because `User:*` is the wildcard in ACLs.
fn reject_wildcard(step: SaslStep) -> Result<SaslStep, AuthnFailure> {
    match step {
        SaslStep::Done { user, .. } if user == "*" => Err("* is not a valid user name".to_owned().into()),
        step => Ok(step),
    }
}

/// An authentication failure.
pub(crate) struct AuthnFailure {
    /// Kafka's specific message for the client; `None` selects the generic one.
    client_message: Option<String>,
    reason: String,
}

impl AuthnFailure {
    pub(crate) fn new(client_message: &str, reason: String) -> AuthnFailure {
        AuthnFailure { client_message: Some(client_message.to_owned()), reason }
    }

    /// The client requested an authorization id other than its user name.
    pub(crate) fn mismatched_authorization_id(user: &str) -> AuthnFailure {
        let client_message =
            "Authentication failed: Client requested an authorization id that is different from username";
        AuthnFailure::new(
            client_message,
            format!(
                "{} requested a different authorization ID; remove the authorization ID from the client's \
             configuration",
                sanitize_for_log(user)
            ),
        )
    }
}

impl From<String> for AuthnFailure {
    fn from(reason: String) -> AuthnFailure {
        AuthnFailure { client_message: None, reason }
    }
}

/// Escapes and truncates an untrusted name for logging.
pub(crate) fn sanitize_for_log(name: &str) -> String {
    const CHARACTERS_MAX: usize = 100;
    let end = name.char_indices().nth(CHARACTERS_MAX).map(|(end, _)| end);
    format!("{}{}", name[..end.unwrap_or(name.len())].escape_debug(), if end.is_some() { "…" } else { "" })
}

#[cfg(test)]
pub(crate) mod tests;
