//! Parses a JWT (RFC 7515, RFC 7519) without verifying it.

use crate::base64;
use serde_json::{Map, Value};

pub(super) struct Jwt<'a> {
    /// The untrusted `alg` header.
    pub(super) algorithm: String,
    /// The `kid` header, which identifies the signing key.
    pub(super) key_id: Option<String>,
    pub(super) claims: Map<String, Value>,
    /// The text that the signature covers.
    pub(super) signing_input: &'a str,
    pub(super) signature: Vec<u8>,
}

impl<'a> Jwt<'a> {
    pub(super) fn read(token: &'a str) -> Result<Jwt<'a>, String> {
        let (signing_input, signature) =
            token.rsplit_once('.').ok_or("it is not a valid JWT: it has one part instead of three")?;
        let (header, claims) =
            signing_input.split_once('.').ok_or("it is not a valid JWT: it has two parts instead of three")?;
        let mut header = decode_object(header).ok_or("it is not a valid JWT: its header cannot be parsed")?;
        let mut claims = decode_object(claims).ok_or("it is not a valid JWT: its claims cannot be parsed")?;
        // Treat null claims as absent, because some issuers write absent claims as null.
        claims.retain(|_, value| !value.is_null());
        let signature =
            base64::decode_url(signature).ok_or("it is not a valid JWT: its signature is not valid base64")?;
        if header.contains_key("crit") {
            return Err("its header requires an unsupported extension (crit)".into());
        }
        let Some(Value::String(algorithm)) = header.remove("alg") else {
            return Err("its header has no signature algorithm (alg)".into());
        };
        let key_id = header.remove("kid").and_then(|id| id.as_str().map(str::to_owned));
        Ok(Jwt { algorithm, key_id, claims, signing_input, signature })
    }

    /// Returns the unverified issue and expiry times, for clients that only forward the token.
    pub(super) fn lifetime_unix_ms(&self) -> Option<(i64, i64)> {
        Some((unix_ms(self.claims.get("iat")?)?, unix_ms(self.claims.get("exp")?)?))
    }
}

/// Converts a possibly fractional number of seconds to milliseconds.
pub(super) fn unix_ms(seconds: &Value) -> Option<i64> {
    // The cast saturates on overflow.
    seconds.as_f64().map(|seconds| (seconds * 1000.0) as i64)
}

/// Encodes an unsigned token.
pub(super) fn encode_unsigned(claims: &Map<String, Value>) -> String {
    let part = |text: &str| base64::encode_url(text.as_bytes());
    format!("{}.{}.", part(r#"{"alg":"none"}"#), part(&Value::Object(claims.clone()).to_string()))
}

fn decode_object(part: &str) -> Option<Map<String, Value>> {
    match serde_json::from_slice(&base64::decode_url(part)?) {
        Ok(Value::Object(object)) => Some(object),
        _ => None,
    }
}
