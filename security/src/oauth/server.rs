//! The OAUTHBEARER server. A rejection takes two steps: the server sends an error challenge, and fails the exchange
//! after the client acknowledges it.

use super::message::ClientFirst;
use crate::exchange::{Accounts, Refusal, Step, shown};

const REFUSED: &str = r#"{"status":"invalid_token"}"#;

/// The token in a client's first OAUTHBEARER message.
pub fn bearer_token(message: &[u8]) -> Option<&str> {
    ClientFirst::read(message).ok().map(|first| first.token)
}

#[derive(Default)]
pub(crate) struct Server {
    /// The rejection reason, kept until the client acknowledges the error challenge.
    refused: Option<String>,
}

impl Server {
    pub(crate) fn refusal(&self) -> Option<&str> {
        self.refused.as_deref()
    }

    pub(crate) fn next(&mut self, message: &[u8], accounts: &dyn Accounts) -> Result<Step, Refusal> {
        // Any message after the error challenge fails the exchange.
        if let Some(reason) = self.refused.take() {
            return Err(Refusal::new(REFUSED, reason));
        }
        let first = ClientFirst::read(message).map_err(|what| format!("the message is malformed: {what}"))?;
        match accounts.bearer(first.token) {
            Err(reason) => {
                self.refused = Some(reason);
                Ok(Step::Challenge(REFUSED.into()))
            }
            Ok(bearer) if first.authorization.is_some_and(|other| other != bearer.user) => {
                let wanted = first.authorization.unwrap_or_default();
                let told = format!(
                    "Authentication failed: Client requested an authorization id ({wanted}) that is different from the \
                     token's principal name ({})",
                    bearer.user
                );
                Err(Refusal::new(
                    &told,
                    format!("the authorization ID does not match the token's principal {}", shown(&bearer.user)),
                ))
            }
            Ok(bearer) => Ok(Step::Done {
                answer: Vec::new(),
                user: bearer.user,
                by_token: false,
                expires_unix_ms: Some(bearer.expires_unix_ms),
            }),
        }
    }
}
