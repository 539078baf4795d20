//! Verifies tokens against the issuer's keys, and schedules key refreshes.

use super::endpoint_url::{HTTP_LIMITS, ResourceLocation};
use super::jwks::{ALGORITHMS, Jwk, read_keys};
use super::jwt::Jwt;
use super::settings::{BearerSettings, JWKS_URL_KEY, JwksSettings};
use crate::escape::sanitize_for_log;
use crate::tls::concerns_truststore_location;
use crate::{BearerIdentity, ClientTls};
use http_client::{HttpError, HttpRequest, http_request};
use std::fs::File;
use std::io::Read;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const NO_KEYS: &str = "it has no RSA, P-256, P-384 or Ed25519 signing key";
const FILE_BYTES_MAX: u64 = 1 << 20;
/// A hint for error messages. As in Kafka, the trust store for the JWKS endpoint is configured with a JAAS option.
const JAAS_TRUSTSTORE_HINT: &str = "for the JWKS endpoint, set it as an option in \
     listener.name.LISTENER.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule \
     required ssl.truststore.location=\"FILE\";";

/// Verifies bearer tokens. [`BearerVerifier::verify`] never blocks; [`BearerVerifier::refresh`] does.
pub struct BearerVerifier {
    settings: BearerSettings,
    cache: Mutex<KeyCache>,
}

struct KeyCache {
    keys: Arc<[Jwk]>,
    /// The error of the last refresh, if it failed.
    last_error: Option<String>,
    failures: u32,
    /// The time of the last refresh attempt.
    attempted_unix_ms: i64,
    /// The time of the next refresh attempt.
    due_unix_ms: i64,
}

impl BearerVerifier {
    /// Creates a verifier, which has no keys until the first [`BearerVerifier::refresh`].
    pub fn new(settings: BearerSettings) -> BearerVerifier {
        let cache = KeyCache {
            keys: Arc::new([]),
            last_error: None,
            failures: 0,
            attempted_unix_ms: i64::MIN,
            due_unix_ms: i64::MIN,
        };
        BearerVerifier { settings, cache: Mutex::new(cache) }
    }

    /// Verifies a token and returns its subject.
    ///
    /// # Errors
    /// The reason for rejection, for the log.
    pub fn verify(&self, token: &str, now_unix_ms: i64) -> Result<BearerIdentity, String> {
        let jwt = Jwt::read(token)?;
        match &self.settings.jwks {
            Some(settings) => self.check_signature(settings, &jwt)?,
            None if jwt.algorithm != "none" || !jwt.signature.is_empty() => {
                return Err(
                    "it is signed, but this listener has no keys to verify it: set sasl.oauthbearer.jwks.endpoint.url"
                        .into(),
                );
            }
            None => {}
        }
        self.settings.rules.check(&jwt.claims, now_unix_ms)
    }

    /// Whether the token fails only its signature check, so that a key refresh could help. An issuer may reuse a key
    /// id or set none, so a signature mismatch is treated like an unknown key id.
    pub fn may_need_new_key(&self, token: &str, now_unix_ms: i64) -> bool {
        let (Some(settings), Ok(jwt)) = (&self.settings.jwks, Jwt::read(token)) else { return false };
        ALGORITHMS.contains(&jwt.algorithm.as_str())
            && self.settings.rules.check(&jwt.claims, now_unix_ms).is_ok()
            && self.check_signature(settings, &jwt).is_err()
    }

    fn check_signature(&self, settings: &JwksSettings, jwt: &Jwt<'_>) -> Result<(), String> {
        if !ALGORITHMS.contains(&jwt.algorithm.as_str()) {
            let (found, supported) = (sanitize_for_log(&jwt.algorithm), ALGORITHMS.join(", "));
            return Err(format!(
                "its signature algorithm {found} is not supported: configure the issuer to use one of {supported}"
            ));
        }
        let keys = Arc::clone(&self.cache().keys);
        let is_candidate = |key: &&Jwk| jwt.key_id.is_none() || key.id == jwt.key_id;
        let mut candidates = keys.iter().filter(is_candidate).peekable();
        if candidates.peek().is_none() {
            let id = jwt.key_id.as_deref().unwrap_or_default();
            return Err(self.cache().explain_missing_key(id, &settings.location));
        }
        if candidates.any(|key| key.verify(&jwt.algorithm, jwt.signing_input.as_bytes(), &jwt.signature)) {
            return Ok(());
        }
        Err(format!(
            "its {} signature does not match any key from {}",
            sanitize_for_log(&jwt.algorithm),
            settings.location
        ))
    }

    /// Whether [`BearerVerifier::refresh`] is due: initially, periodically, and after a backoff following a failure.
    pub fn needs_refresh(&self, now_unix_ms: i64) -> bool {
        let cache = self.cache();
        // Also refresh if the clock was set back, so that the keys do not stay cached indefinitely.
        self.settings.jwks.is_some() && (now_unix_ms >= cache.due_unix_ms || now_unix_ms < cache.attempted_unix_ms)
    }

    /// Fetches the key set, blocking for up to 10 seconds. If the key set cannot be read, the cached keys are kept. If
    /// it has no usable key, the cached keys are revoked.
    ///
    /// # Errors
    /// The reason that the refresh failed. [`BearerVerifier::needs_refresh`] reports when to retry.
    pub fn refresh(&self, now_unix_ms: i64) -> Result<(), String> {
        let Some(settings) = &self.settings.jwks else { return Ok(()) };
        let fetched = fetch(settings);
        let mut cache = self.cache();
        cache.attempted_unix_ms = now_unix_ms;
        let replaced = fetched.and_then(|keys| {
            cache.keys = keys.into();
            if cache.keys.is_empty() {
                Err(format!("{}: {NO_KEYS}, so every token is rejected", settings.location))
            } else {
                Ok(())
            }
        });
        match replaced {
            Ok(()) => {
                (cache.failures, cache.last_error) = (0, None);
                cache.due_unix_ms = now_unix_ms.saturating_add(settings.refresh_ms.max(1000));
                Ok(())
            }
            Err(problem) => {
                let backoff_ms = settings.retry_backoff_ms.max(1).saturating_mul(1 << cache.failures.min(20));
                cache.failures = cache.failures.saturating_add(1);
                cache.due_unix_ms = now_unix_ms.saturating_add(backoff_ms.min(settings.retry_backoff_max_ms.max(1)));
                cache.last_error = Some(problem.clone());
                Err(problem)
            }
        }
    }

    fn cache(&self) -> MutexGuard<'_, KeyCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BearerSettings {
    /// Checks that a JWKS file contains a usable key. HTTP endpoints are not checked, because they may become
    /// available later.
    ///
    /// # Errors
    /// A message that names the setting, the file and the remedy.
    pub fn check_file(&self) -> Result<(), String> {
        let Some(settings) = self.jwks.as_ref().filter(|keys| matches!(keys.location, ResourceLocation::File(_)))
        else {
            return Ok(());
        };
        let invalid = |problem| {
            format!("{JWKS_URL_KEY} refers to {problem}: save the issuer's JWKS there, in the form {{\"keys\": [...]}}")
        };
        if fetch(settings).map_err(invalid)?.is_empty() {
            Err(invalid(format!("{}: {NO_KEYS}", settings.location)))
        } else {
            Ok(())
        }
    }
}

impl KeyCache {
    /// Explains why there is no key with this id.
    fn explain_missing_key(&self, id: &str, location: &ResourceLocation) -> String {
        let id = sanitize_for_log(id);
        if let Some(last_error) = &self.last_error {
            return format!("key [{id}] is unknown, and the JWKS refresh failed: {last_error}");
        }
        if self.keys.is_empty() {
            return format!("the keys from {location} have not been loaded yet");
        }
        let ids: Vec<&str> = self.keys.iter().filter_map(|key| key.id.as_deref()).collect();
        format!("its key ID is [{id}], but {location} has [{}]", ids.join(", "))
    }
}

fn fetch(settings: &JwksSettings) -> Result<Vec<Jwk>, String> {
    let location = &settings.location;
    let text = match location {
        ResourceLocation::File(path) => {
            let mut text = Vec::new();
            let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut text));
            read.map_err(|error| format!("{location}: {error}"))?;
            text
        }
        ResourceLocation::Http(http) => {
            let tls = settings.tls.as_ref().map(ClientTls::load).transpose()?;
            let tls = tls.as_ref().map(ClientTls::for_http);
            let response = http_request(http, tls, HttpRequest::get(&http.target), HTTP_LIMITS);
            let response = response.map_err(|failure| match &failure {
                HttpError::Tls { error, .. } if concerns_truststore_location(error) => {
                    format!("{failure}; {JAAS_TRUSTSTORE_HINT}")
                }
                _ => failure.to_string(),
            })?;
            if response.status != 200 {
                return Err(format!("{location}: the request failed with status {}", response.status));
            }
            response.body
        }
    };
    read_keys(&text).map_err(|problem| format!("{location}: {problem}"))
}
