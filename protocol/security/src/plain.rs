//! PLAIN (RFC 4616): `[authorization] NUL user NUL password`, in one message.

use crate::Secret;
use crate::credential_store::{CredentialStore, PasswordCheck};
use crate::escape::sanitize_for_log;
use crate::sasl_step::{AuthnFailure, SaslStep};

pub(crate) fn authenticate(message: &[u8], credentials: &dyn CredentialStore) -> Result<SaslStep, AuthnFailure> {
    let invalid_credentials = |reason| AuthnFailure::new("Authentication failed: Invalid username or password", reason);
    let text =
        std::str::from_utf8(message).map_err(|_| invalid_credentials("the message is not valid UTF-8".to_owned()))?;
    // Split into at most four parts, as Kafka does, so that the error message reports the same count.
    let parts: Vec<&str> = text.splitn(4, '\0').collect();
    let [authorization_id, user, password] = parts[..] else {
        let client_message = format!("Invalid SASL/PLAIN response: expected 3 tokens, got {}", parts.len());
        return Err(AuthnFailure::new(&client_message, "the message is malformed".to_owned()));
    };
    if user.is_empty() {
        return Err(AuthnFailure::new(
            "Authentication failed: username not specified",
            "the user name is empty".to_owned(),
        ));
    }
    if password.is_empty() {
        let reason = format!("{} sent an empty password", sanitize_for_log(user));
        return Err(AuthnFailure::new("Authentication failed: password not specified", reason));
    }
    match credentials.plain(user, &Secret::new(password)) {
        PasswordCheck::UnknownUser => {
            return Err(invalid_credentials(format!("unknown user {}", sanitize_for_log(user))));
        }
        PasswordCheck::Wrong => {
            return Err(invalid_credentials(format!("wrong password for {}", sanitize_for_log(user))));
        }
        PasswordCheck::Correct => {}
    }
    if !authorization_id.is_empty() && authorization_id != user {
        return Err(AuthnFailure::mismatched_authorization_id(user));
    }
    Ok(SaslStep::Done {
        response: Vec::new(),
        user: user.to_owned(),
        is_token_authenticated: false,
        expires_unix_ms: None,
    })
}

/// Builds the client's message.
pub(crate) fn message(user: &str, password: &Secret) -> Vec<u8> {
    format!("\0{user}\0{}", password.reveal()).into_bytes()
}
