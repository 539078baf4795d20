//! The OAUTHBEARER client's first message: `n,[a=…],^Aauth=Bearer <token>^A[key=value^A…]^A`, where `^A` is the byte 1.

use std::collections::BTreeMap;

/// The field separator. A client also sends it alone to acknowledge a rejection.
pub(super) const SEPARATOR: char = '\u{1}';

pub(super) struct ClientFirst<'a> {
    /// The identity that the client asks to act as (the SASL `authzid`), if any.
    pub(super) authorization_id: Option<&'a str>,
    pub(super) token: &'a str,
}

impl<'a> ClientFirst<'a> {
    pub(super) fn read(message: &'a [u8]) -> Result<ClientFirst<'a>, &'static str> {
        let text = std::str::from_utf8(message).map_err(|_| "it is not valid text")?;
        let (header, pairs) = text.split_once(SEPARATOR).ok_or("it has no separator")?;
        let authorization_id =
            header.strip_prefix("n,").and_then(|rest| rest.strip_suffix(',')).ok_or("it does not start with n,,")?;
        let authorization_id = match authorization_id {
            "" => None,
            name => Some(
                name.strip_prefix("a=")
                    .filter(|name| !name.contains(','))
                    .ok_or("its authorization ID (a=) is invalid")?,
            ),
        };
        // Each key-value pair ends with a separator, and the message ends with one more.
        let pairs = pairs
            .strip_suffix(SEPARATOR)
            .and_then(|pairs| pairs.strip_suffix(SEPARATOR))
            .ok_or("its final separator is missing")?;
        let mut credentials = None;
        for pair in pairs.split(SEPARATOR) {
            let (key, value) = pair
                .split_once('=')
                .filter(|(key, value)| is_pair(key, value))
                .ok_or("it contains an invalid key=value pair")?;
            if key == "auth" {
                credentials = Some(value);
            }
        }
        let (scheme, token) = credentials.and_then(|value| value.split_once(' ')).ok_or("it has no auth=Bearer")?;
        let token = token.trim_start_matches(' ');
        if !scheme.eq_ignore_ascii_case("bearer") {
            return Err("its auth= is not Bearer");
        }
        if !is_token(token) {
            return Err("it contains no valid token");
        }
        Ok(ClientFirst { authorization_id, token })
    }
}

/// Builds the client's message. Extension names must be letters, and values printable characters.
pub(super) fn write(token: &str, extensions: &BTreeMap<String, String>) -> Result<Vec<u8>, String> {
    if !is_token(token) {
        return Err("the token contains invalid characters".into());
    }
    let mut message = format!("n,,{SEPARATOR}auth=Bearer {token}{SEPARATOR}");
    for (key, value) in extensions {
        if !is_pair(key, value) || key == "auth" {
            return Err(format!(
                "invalid SASL extension {key}: the name must be letters only and not auth, and the value must be \
                 printable"
            ));
        }
        message.push_str(&format!("{key}={value}{SEPARATOR}"));
    }
    message.push(SEPARATOR);
    Ok(message.into_bytes())
}

fn is_pair(key: &str, value: &str) -> bool {
    let is_printable = |byte: u8| matches!(byte, b' '..=b'~' | b'\t' | b'\r' | b'\n');
    !key.is_empty()
        && key.bytes().all(|byte| byte.is_ascii_alphabetic())
        && !value.is_empty()
        && value.bytes().all(is_printable)
}

fn is_token(text: &str) -> bool {
    let bare = text.trim_end_matches('=');
    !bare.is_empty() && bare.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_~+/.".contains(&byte))
}
