//! One login as the server sees it: messages in, challenges or a verdict out.

use crate::oauth;
use crate::{Mechanism, ScramCredential, ScramParameters, Secret, plain, scram};
use std::fmt;

/// What the server looks up while somebody logs in.
pub trait Accounts: Send + Sync {
    /// Whether the password is the user's. It may take milliseconds, when only a SCRAM credential is known.
    fn plain(&self, user: &str, password: &Secret) -> Verdict;
    /// What is stored of the user's password for this mechanism.
    fn scram(&self, mechanism: Mechanism, user: &str) -> Option<ScramCredential>;
    /// A delegation token that is still good.
    fn token(&self, mechanism: Mechanism, id: &str) -> Option<TokenAccount>;
    /// Whose token this is.
    ///
    /// # Errors
    /// Why it is refused. Only the log says it.
    fn bearer(&self, token: &str) -> Result<Bearer, String>;
    /// The salt and iteration count for a user who does not exist: stable for the name, and unpredictable to clients.
    fn decoy(&self, mechanism: Mechanism, user: &str) -> ScramParameters;
}

/// What a password is worth.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is the user's.
    Right,
    /// It is not.
    Wrong,
    /// There is no such user.
    Unknown,
}

/// A delegation token, with which one logs in as its owner.
#[derive(Clone, Debug)]
pub struct TokenAccount {
    /// Of the token's hmac, which is its password.
    pub credential: ScramCredential,
    /// Who the client will be.
    pub owner: String,
    /// When the session has to end.
    pub expires_unix_ms: i64,
}

/// Whom a signed token names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bearer {
    /// Who the client will be.
    pub user: String,
    /// When the session has to end.
    pub expires_unix_ms: i64,
}

/// What comes of a message.
pub enum Step {
    /// To be sent; the client has more to say.
    Challenge(Vec<u8>),
    /// The client is who it says.
    Done {
        /// To be sent, even when it is empty.
        answer: Vec<u8>,
        /// The name of the principal.
        user: String,
        /// By a delegation token.
        by_token: bool,
        /// When what was shown runs out.
        expires_unix_ms: Option<i64>,
    },
    /// It is not, and the connection ends.
    Failed {
        /// Kafka's text for the client. It does not say which part was wrong.
        told: String,
        /// The whole truth, for the log.
        reason: String,
    },
}

impl fmt::Debug for Step {
    /// Without what is sent.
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

/// One login.
pub struct Exchange {
    mechanism: Mechanism,
    /// As Kafka calls it to the client.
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
    /// For a connection that nobody has logged in on.
    pub fn new(mechanism: Mechanism) -> Exchange {
        let state = match mechanism {
            Mechanism::Plain => State::Plain,
            Mechanism::ScramSha256 | Mechanism::ScramSha512 => State::Scram(scram::Server::new(mechanism)),
            Mechanism::OAuthBearer => State::Bearer(oauth::Server::default()),
        };
        Exchange { mechanism, occasion: "authentication", state }
    }

    /// For a client that renews its session. Only a text differs.
    pub fn renewal(mechanism: Mechanism) -> Exchange {
        Exchange { occasion: "re-authentication", ..Exchange::new(mechanism) }
    }

    /// Takes the client's next message. After anything but a challenge there is no other.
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

    /// Why the login fails, if the client has been sent the refusal and has yet to acknowledge it.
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

/// `User:*` is everybody to an ACL, so it can be nobody.
fn refuse_wildcard(step: Step) -> Result<Step, Refusal> {
    match step {
        Step::Done { user, .. } if user == "*" => Err("* is not a valid user name".to_owned().into()),
        step => Ok(step),
    }
}

/// Why a login fails.
pub(crate) struct Refusal {
    /// What Kafka tells the client, if it is not its general text.
    told: Option<String>,
    reason: String,
}

impl Refusal {
    pub(crate) fn new(told: &str, reason: String) -> Refusal {
        Refusal { told: Some(told.to_owned()), reason }
    }

    /// The client shows one name and wants to be another.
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

/// A name that a stranger sent, so that it fits into a line of the log.
pub(crate) fn shown(name: &str) -> String {
    const CHARACTERS_MAX: usize = 100;
    let end = name.char_indices().nth(CHARACTERS_MAX).map(|(end, _)| end);
    format!("{}{}", name[..end.unwrap_or(name.len())].escape_debug(), if end.is_some() { "…" } else { "" })
}

#[cfg(test)]
pub(crate) mod tests;
