//! The outcome of one server-side SASL step, which every mechanism returns.

use std::fmt;

use crate::escape::sanitize_for_log;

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

/// An authentication failure.
pub(crate) struct AuthnFailure {
    /// Kafka's specific message for the client; `None` selects the generic one.
    pub(crate) client_message: Option<String>,
    pub(crate) reason: String,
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
