//! The server side of SASL authentication: turns each client message into a challenge or a result.

use crate::oauth;
use crate::{Mechanism, ScramCredential, ScramParameters, Secret, plain, scram};
use std::fmt;

/// The credential lookups that the server needs during authentication.
pub trait Accounts: Send + Sync {
    /// Verifies a PLAIN password. May take milliseconds if only a SCRAM credential is stored.
    fn plain(&self, user: &str, password: &Secret) -> Verdict;
    /// Returns the user's stored credential for this mechanism.
    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential>;
    /// Returns the delegation token with this id, if it is still valid.
    fn token(&self, mechanism: Mechanism, id: &str) -> Option<TokenAccount>;
    /// Verifies an OAuth bearer token and returns its subject.
    ///
    /// # Errors
    /// The reason for rejection, which is logged but not sent to the client.
    fn bearer(&self, token: &str) -> Result<Bearer, String>;
    /// The salt and iteration count for a user who does not exist: stable for the name, and unpredictable to clients.
    fn decoy(&self, mechanism: Mechanism, user: &str) -> ScramParameters;
}

/// The result of a password check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The password is correct.
    Right,
    /// The password is wrong.
    Wrong,
    /// There is no such user.
    Unknown,
}

/// A delegation token, which authenticates a client as the token's owner.
#[derive(Clone, Debug)]
pub struct TokenAccount {
    /// The SCRAM credential derived from the token's HMAC, which serves as its password.
    pub credential: ScramCredential,
    /// The user that the client authenticates as.
    pub owner: String,
    /// The token's expiry, which also ends the session.
    pub expires_unix_ms: i64,
}

/// The identity in a verified bearer token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// The user that the client authenticates as.
    pub user: String,
    /// The token's expiry, which also ends the session.
    pub expires_unix_ms: i64,
}

/// The result of processing a client message.
pub enum Step {
    /// Send this challenge and wait for the client's next message.
    Challenge(Vec<u8>),
    /// Authentication succeeded.
    Done {
        /// The final server message, which must be sent even if it is empty.
        answer: Vec<u8>,
        /// The name of the principal.
        user: String,
        /// Whether a delegation token was used.
        by_token: bool,
        /// The expiry of the presented credential, if it has one.
        expires_unix_ms: Option<i64>,
    },
    /// Authentication failed, and the connection must be closed.
    Failed {
        /// Kafka's error message for the client. It does not reveal which part of the credentials was wrong.
        told: String,
        /// The detailed reason, for the log.
        reason: String,
    },
}

impl fmt::Debug for Step {
    /// Omits the SASL message bytes.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Challenge(_) => f.write_str("Challenge"),
            Step::Done { user, by_token, expires_unix_ms, .. } => {
                write!(f, "Done({user:?}, by token: {by_token}, expires: {expires_unix_ms:?})")
            }
            Step::Failed { told, reason } => write!(f, "Failed({told:?}, because {reason:?})"),
        }
    }
}

/// The server's state for one SASL exchange.
pub struct Exchange {
    mechanism: Mechanism,
    /// "authentication" or "re-authentication", as in Kafka's error message.
    occasion: &'static str,
    state: State,
}

enum State {
    Plain,
    Scram(scram::Server),
    Bearer(oauth::Server),
    Over,
}

impl Exchange {
    /// Starts the initial authentication of a connection.
    pub fn new(mechanism: Mechanism) -> Exchange {
        let state = match mechanism {
            Mechanism::Plain => State::Plain,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => State::Scram(scram::Server::new(mechanism)),
            Mechanism::OAuthBearer => State::Bearer(oauth::Server::default()),
        };
        Exchange { mechanism, occasion: "authentication", state }
    }

    /// Starts a re-authentication. Only the error message differs.
    pub fn renewal(mechanism: Mechanism) -> Exchange {
        Exchange { occasion: "re-authentication", ..Exchange::new(mechanism) }
    }

    /// Processes the client's next message. Any result other than a challenge ends the exchange.
    pub fn next(&mut self, message: &[u8], accounts: &dyn Accounts) -> Step {
        let step = match &mut self.state {
            State::Plain => plain::log_in(message, accounts),
            State::Scram(server) => server.next(message, accounts),
            State::Bearer(server) => server.next(message, accounts),
            State::Over => Err("unexpected message after the SASL exchange completed".to_owned().into()),
        };
        let step = step.and_then(refuse_wildcard).unwrap_or_else(|refusal| self.failed(refusal));
        if !matches!(step, Step::Challenge(_)) {
            self.state = State::Over;
        }
        step
    }

    /// Returns the failure reason if the client has been sent a rejection and has not acknowledged it yet.
    pub fn pending_refusal(&self) -> Option<&str> {
        match &self.state {
            State::Bearer(server) => server.refusal(),
            _ => None,
        }
    }

    fn failed(&self, refusal: Refusal) -> Step {
        let told = refusal.told.unwrap_or_else(|| {
            let Exchange { mechanism, occasion, .. } = self;
            format!(
                "Authentication failed during {occasion} due to invalid credentials with SASL mechanism {mechanism}"
            )
        });
        Step::Failed { told, reason: refusal.reason }
    }
}

/// Rejects the user name `*`, because `User:*` is the wildcard in ACLs.
fn refuse_wildcard(step: Step) -> Result<Step, Refusal> {
    match step {
        Step::Done { user, .. } if user == "*" => Err("* is not a valid user name".to_owned().into()),
        step => Ok(step),
    }
}

/// An authentication failure.
pub(crate) struct Refusal {
    /// Kafka's specific message for the client; `None` selects the generic one.
    told: Option<String>,
    reason: String,
}

impl Refusal {
    pub(crate) fn new(told: &str, reason: String) -> Refusal {
        Refusal { told: Some(told.to_owned()), reason }
    }

    /// The client requested an authorization id other than its user name.
    pub(crate) fn other_identity(user: &str) -> Refusal {
        let told = "Authentication failed: Client requested an authorization id that is different from username";
        Refusal::new(
            told,
            format!(
                "{} requested a different authorization ID; remove the authorization ID from the client's \
             configuration",
                shown(user)
            ),
        )
    }
}

impl From<String> for Refusal {
    fn from(reason: String) -> Refusal {
        Refusal { told: None, reason }
    }
}

/// Escapes and truncates an untrusted name for logging.
pub(crate) fn shown(name: &str) -> String {
    const CHARACTERS_MAX: usize = 100;
    let end = name.char_indices().nth(CHARACTERS_MAX).map(|(end, _)| end);
    format!("{}{}", name[..end.unwrap_or(name.len())].escape_debug(), if end.is_some() { "…" } else { "" })
}

#[cfg(test)]
pub(crate) mod tests;
