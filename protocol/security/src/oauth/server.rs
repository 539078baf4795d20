//! The OAUTHBEARER server. A rejection takes two steps: the server sends an error challenge, and fails the exchange
//! after the client acknowledges it.

use super::message::ClientFirst;
use crate::credential_store::CredentialStore;
use crate::escape::sanitize_for_log;
use crate::sasl_step::{AuthnFailure, SaslStep};

const INVALID_TOKEN_CHALLENGE: &str = r#"{"status":"invalid_token"}"#;

/// The token in a client's first OAUTHBEARER message.
pub fn bearer_token(message: &[u8]) -> Option<&str> {
    ClientFirst::read(message).ok().map(|first| first.token)
}

#[derive(Default)]
pub(crate) struct Server {
    /// The rejection reason, kept until the client acknowledges the error challenge.
    rejection: Option<String>,
}

impl Server {
    pub(crate) fn rejection(&self) -> Option<&str> {
        self.rejection.as_deref()
    }

    pub(crate) fn next(&mut self, message: &[u8], credentials: &dyn CredentialStore) -> Result<SaslStep, AuthnFailure> {
        // Any message after the error challenge fails the exchange.
        if let Some(reason) = self.rejection.take() {
            return Err(AuthnFailure::new(INVALID_TOKEN_CHALLENGE, reason));
        }
        let first = ClientFirst::read(message).map_err(|problem| format!("the message is malformed: {problem}"))?;
        match credentials.bearer(first.token) {
            Err(reason) => {
                self.rejection = Some(reason);
                Ok(SaslStep::Challenge(INVALID_TOKEN_CHALLENGE.into()))
            }
            Ok(bearer) if first.authorization_id.is_some_and(|other| other != bearer.user) => {
                let requested = first.authorization_id.unwrap_or_default();
                let client_message = format!(
                    "Authentication failed: Client requested an authorization id ({requested}) that is different from the \
                     token's principal name ({})",
                    bearer.user
                );
                Err(AuthnFailure::new(
                    &client_message,
                    format!(
                        "the authorization ID does not match the token's principal {}",
                        sanitize_for_log(&bearer.user)
                    ),
                ))
            }
            Ok(bearer) => Ok(SaslStep::Done {
                response: Vec::new(),
                user: bearer.user,
                is_token_authenticated: false,
                expires_unix_ms: Some(bearer.expires_unix_ms),
            }),
        }
    }
}
