//! A client's token sources: a file, an OAuth token endpoint, or self-issued unsigned tokens.

use super::endpoint_url::HTTP_LIMITS;
use super::jwt::{Jwt, encode_unsigned};
use crate::escape::sanitize_for_log;
use crate::{ClientTls, Secret, TlsSettings};
use http_client::{Authorization, HttpRequest, HttpUrl, http_request};
use serde_json::{Map, Value};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

/// The percentage of a token's lifetime after which it is refreshed, as in Java.
const REFRESH_PERCENT: i64 = 80;
/// The assumed lifetime of a token that does not specify one.
const DEFAULT_LIFETIME_MS: i64 = 60_000;

#[derive(Debug)]
pub(crate) enum TokenSource {
    /// A token file. It is read on every use, because an external process refreshes it.
    File(PathBuf),
    Endpoint(Box<Endpoint>),
    /// Self-issued unsigned tokens, only for servers that accept them.
    Unsecured {
        claims: Map<String, Value>,
        lifetime_seconds: i64,
    },
}

/// A token endpoint that uses the client credentials grant (RFC 6749, section 4.4).
#[derive(Debug)]
pub(crate) struct Endpoint {
    pub(super) url: HttpUrl,
    pub(super) tls: Option<TlsSettings>,
    pub(super) authorization: Authorization,
    pub(super) form: String,
    pub(super) cached: Mutex<Option<CachedToken>>,
}

#[derive(Clone, Debug)]
pub(super) struct CachedToken {
    token: Secret,
    fetched_unix_ms: i64,
    refresh_unix_ms: i64,
    expires_unix_ms: i64,
}

impl TokenSource {
    /// Returns a current token. May block on the network for up to 10 seconds.
    pub(super) fn token(&self, now_unix_ms: i64) -> Result<Secret, String> {
        match self {
            TokenSource::File(path) => {
                let text = std::fs::read(path).map_err(|error| error.to_string());
                let text = text.and_then(|bytes| config_files::decode(&bytes));
                let text = text.map_err(|error| format!("cannot read the token file {}: {error}", path.display()))?;
                match text.trim() {
                    "" => Err(format!("the token file {} is empty", path.display())),
                    token => Ok(Secret::new(token)),
                }
            }
            TokenSource::Endpoint(endpoint) => endpoint.token(now_unix_ms),
            TokenSource::Unsecured { claims, lifetime_seconds } => {
                let mut claims = claims.clone();
                let now_seconds = now_unix_ms / 1000;
                claims.insert("iat".into(), now_seconds.into());
                claims.insert("exp".into(), now_seconds.saturating_add(*lifetime_seconds).into());
                Ok(Secret::new(encode_unsigned(&claims)))
            }
        }
    }
}

impl Endpoint {
    /// Returns the cached token until its refresh time, or until its expiry if refreshing fails. Concurrent callers
    /// wait for a fetch in progress.
    fn token(&self, now_unix_ms: i64) -> Result<Secret, String> {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        let is_valid = |fetched: &&CachedToken, end: i64| (fetched.fetched_unix_ms..end).contains(&now_unix_ms);
        if let Some(fetched) = cached.as_ref().filter(|fetched| is_valid(fetched, fetched.refresh_unix_ms)) {
            return Ok(fetched.token.clone());
        }
        match self.fetch(now_unix_ms) {
            Ok(fetched) => Ok(cached.insert(fetched).token.clone()),
            Err(problem) => {
                let old = cached.as_ref().filter(|fetched| is_valid(fetched, fetched.expires_unix_ms));
                old.map(|fetched| fetched.token.clone()).ok_or(problem)
            }
        }
    }

    fn fetch(&self, now_unix_ms: i64) -> Result<CachedToken, String> {
        let url = &self.url.text;
        let tls = self.tls.as_ref().map(ClientTls::load).transpose()?;
        let request = HttpRequest {
            method: "POST",
            target: &self.url.target,
            authorization: Some(&self.authorization),
            body: Some(("application/x-www-form-urlencoded", &self.form)),
        };
        let response = http_request(&self.url, tls.as_ref().map(ClientTls::for_http), request, HTTP_LIMITS);
        let response = response.map_err(|error| error.to_string())?;
        let document: Value = serde_json::from_slice(&response.body).unwrap_or_default();
        let text = |name: &str| document.get(name).and_then(Value::as_str);
        if response.status != 200 {
            let error = ["error", "error_description", "errorCode", "errorSummary"].into_iter().filter_map(text);
            let error = sanitize_for_log(&error.collect::<Vec<_>>().join(": "));
            return Err(format!("the token request to {url} failed: status {} {error}", response.status)
                .trim_end()
                .to_owned());
        }
        let token = text("access_token")
            .or(text("id_token"))
            .ok_or_else(|| format!("the response from {url} has no access_token"))?;
        let expires_in_ms = document.get("expires_in").and_then(Value::as_f64).map(|seconds| (seconds * 1000.0) as i64);
        let claimed_ms =
            Jwt::read(token).ok().and_then(|jwt| jwt.lifetime_unix_ms()).map(|(from, to)| to.saturating_sub(from));
        let lifetime_ms = expires_in_ms.or(claimed_ms).unwrap_or(DEFAULT_LIFETIME_MS).max(0);
        Ok(CachedToken {
            token: Secret::new(token),
            fetched_unix_ms: now_unix_ms,
            refresh_unix_ms: now_unix_ms.saturating_add(lifetime_ms.saturating_mul(REFRESH_PERCENT) / 100),
            expires_unix_ms: now_unix_ms.saturating_add(lifetime_ms),
        })
    }
}
