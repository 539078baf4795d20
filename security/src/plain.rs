//! PLAIN (RFC 4616): `[authorization] NUL user NUL password`, in one message.

use crate::Secret;
use crate::exchange::{Accounts, Refusal, Step, Verdict, shown};

pub(crate) fn log_in(message: &[u8], accounts: &dyn Accounts) -> Result<Step, Refusal> {
    let wrong = |reason| Refusal::new("Authentication failed: Invalid username or password", reason);
    let text = std::str::from_utf8(message).map_err(|_| wrong("the message is not valid UTF-8".to_owned()))?;
    // Kafka also splits into at most four tokens.
    let parts: Vec<&str> = text.splitn(4, '\0').collect();
    let [authorization, user, password] = parts[..] else {
        let told = format!("Invalid SASL/PLAIN response: expected 3 tokens, got {}", parts.len());
        return Err(Refusal::new(&told, "the message is malformed".to_owned()));
    };
    if user.is_empty() {
        return Err(Refusal::new("Authentication failed: username not specified", "the user name is empty".to_owned()));
    }
    if password.is_empty() {
        let reason = format!("{} sent an empty password", shown(user));
        return Err(Refusal::new("Authentication failed: password not specified", reason));
    }
    match accounts.plain(user, &Secret::new(password)) {
        Verdict::Unknown => return Err(wrong(format!("unknown user {}", shown(user)))),
        Verdict::Wrong => return Err(wrong(format!("wrong password for {}", shown(user)))),
        Verdict::Right => {}
    }
    if !authorization.is_empty() && authorization != user {
        return Err(Refusal::other_identity(user));
    }
    Ok(Step::Done { answer: Vec::new(), user: user.to_owned(), by_token: false, expires_unix_ms: None })
}

/// Builds the client's message.
pub(crate) fn message(user: &str, password: &Secret) -> Vec<u8> {
    format!("\0{user}\0{}", password.reveal()).into_bytes()
}
