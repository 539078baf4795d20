//! Verifies tokens against the issuer's keys, and schedules key refreshes.

use super::jwt::Jwt;
use super::keys::{ALGORITHMS, Key, read_keys};
use super::place::Place;
use super::settings::{BearerSettings, KeySettings, URL};
use crate::exchange::shown;
use crate::http::{HttpLimits, get_public};
use crate::{Bearer, ClientTls};
use std::fs::File;
use std::io::Read;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const NO_KEYS: &str = "it has no RSA, P-256, P-384 or Ed25519 signing key";
const FILE_BYTES_MAX: u64 = 1 << 20;
/// An error hint. As in Kafka, the trust store for the JWKS endpoint is a JAAS option.
const OF_JAAS: &str = "for the JWKS endpoint, set it as an option in \
     listener.name.LISTENER.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule \
     required ssl.truststore.location=\"FILE\";";

/// Verifies bearer tokens. [`BearerVerifier::verify`] never blocks; [`BearerVerifier::refresh`] does.
pub struct BearerVerifier {
    settings: BearerSettings,
    known: Mutex<Known>,
}

struct Known {
    keys: Arc<[Key]>,
    /// The error of the last refresh, if it failed.
    problem: Option<String>,
    failures: u32,
    /// The time of the last refresh attempt.
    asked_unix_ms: i64,
    /// The time of the next refresh attempt.
    due_unix_ms: i64,
}

impl BearerVerifier {
    /// Creates a verifier, which has no keys until the first [`BearerVerifier::refresh`].
    pub fn new(settings: BearerSettings) -> BearerVerifier {
        let known =
            Known { keys: Arc::new([]), problem: None, failures: 0, asked_unix_ms: i64::MIN, due_unix_ms: i64::MIN };
        BearerVerifier { settings, known: Mutex::new(known) }
    }

    /// Verifies a token and returns its subject.
    ///
    /// # Errors
    /// The reason for rejection, for the log.
    pub fn verify(&self, token: &str, now_unix_ms: i64) -> Result<Bearer, String> {
        let jwt = Jwt::read(token)?;
        match &self.settings.keys {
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
    pub fn lacks_key_of(&self, token: &str, now_unix_ms: i64) -> bool {
        let (Some(settings), Ok(jwt)) = (&self.settings.keys, Jwt::read(token)) else { return false };
        ALGORITHMS.contains(&jwt.algorithm.as_str())
            && self.settings.rules.check(&jwt.claims, now_unix_ms).is_ok()
            && self.check_signature(settings, &jwt).is_err()
    }

    fn check_signature(&self, settings: &KeySettings, jwt: &Jwt<'_>) -> Result<(), String> {
        if !ALGORITHMS.contains(&jwt.algorithm.as_str()) {
            let (found, known) = (shown(&jwt.algorithm), ALGORITHMS.join(", "));
            return Err(format!(
                "its signature algorithm {found} is not supported: configure the issuer to use one of {known}"
            ));
        }
        let keys = Arc::clone(&self.known().keys);
        let fits = |key: &&Key| jwt.key_id.is_none() || key.id == jwt.key_id;
        let mut candidates = keys.iter().filter(fits).peekable();
        if candidates.peek().is_none() {
            let id = jwt.key_id.as_deref().unwrap_or_default();
            return Err(self.known().miss(id, &settings.place));
        }
        if candidates.any(|key| key.has_signed(&jwt.algorithm, jwt.signed.as_bytes(), &jwt.signature)) {
            return Ok(());
        }
        Err(format!("its {} signature does not match any key from {}", shown(&jwt.algorithm), settings.place))
    }

    /// Whether [`BearerVerifier::refresh`] is due: initially, periodically, and after a backoff following a failure.
    pub fn needs_refresh(&self, now_unix_ms: i64) -> bool {
        let known = self.known();
        // Also refresh if the clock was set back, so that the keys do not stay cached indefinitely.
        self.settings.keys.is_some() && (now_unix_ms >= known.due_unix_ms || now_unix_ms < known.asked_unix_ms)
    }

    /// Fetches the key set, blocking for up to 10 seconds. If it cannot be read, the current keys are kept. A key set
    /// without a usable key revokes them.
    ///
    /// # Errors
    /// The reason that the refresh failed. [`BearerVerifier::needs_refresh`] reports when to retry.
    pub fn refresh(&self, now_unix_ms: i64) -> Result<(), String> {
        let Some(settings) = &self.settings.keys else { return Ok(()) };
        let fetched = fetch(settings);
        let mut known = self.known();
        known.asked_unix_ms = now_unix_ms;
        let replaced = fetched.and_then(|keys| {
            known.keys = keys.into();
            if known.keys.is_empty() {
                Err(format!("{}: {NO_KEYS}, so every token is rejected", settings.place))
            } else {
                Ok(())
            }
        });
        match replaced {
            Ok(()) => {
                (known.failures, known.problem) = (0, None);
                known.due_unix_ms = now_unix_ms.saturating_add(settings.refresh_ms.max(1000));
                Ok(())
            }
            Err(problem) => {
                let wait_ms = settings.retry_ms.max(1).saturating_mul(1 << known.failures.min(20));
                known.failures = known.failures.saturating_add(1);
                known.due_unix_ms = now_unix_ms.saturating_add(wait_ms.min(settings.retry_max_ms.max(1)));
                known.problem = Some(problem.clone());
                Err(problem)
            }
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BearerSettings {
    /// Checks that a JWKS file contains a usable key. HTTP endpoints are not checked, because they may become
    /// available later.
    ///
    /// # Errors
    /// A message that names the setting, the file and the remedy.
    pub fn check_file(&self) -> Result<(), String> {
        let Some(settings) = self.keys.as_ref().filter(|keys| matches!(keys.place, Place::File(_))) else {
            return Ok(());
        };
        let wrong = |problem| {
            format!("{URL} refers to {problem}: save the issuer's JWKS there, in the form {{\"keys\": [...]}}")
        };
        if fetch(settings).map_err(wrong)?.is_empty() {
            Err(wrong(format!("{}: {NO_KEYS}", settings.place)))
        } else {
            Ok(())
        }
    }
}

impl Known {
    /// Explains why there is no key with this id.
    fn miss(&self, id: &str, place: &Place) -> String {
        let id = shown(id);
        if let Some(problem) = &self.problem {
            return format!("key [{id}] is unknown, and the JWKS refresh failed: {problem}");
        }
        if self.keys.is_empty() {
            return format!("the keys from {place} have not been loaded yet");
        }
        let ids: Vec<&str> = self.keys.iter().filter_map(|key| key.id.as_deref()).collect();
        format!("its key ID is [{id}], but {place} has [{}]", ids.join(", "))
    }
}

fn fetch(settings: &KeySettings) -> Result<Vec<Key>, String> {
    let place = &settings.place;
    let text = match place {
        Place::File(path) => {
            let mut text = Vec::new();
            let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut text));
            read.map_err(|error| format!("{place}: {error}"))?;
            text
        }
        Place::Http(http) => {
            let tls = settings.tls.as_ref().map(ClientTls::load).transpose()?;
            let answer = get_public(http, tls.map(|tls| tls.config()).as_ref(), HttpLimits::SMALL);
            let answer = answer.map_err(|problem| match problem.contains("ssl.truststore.location") {
                true => format!("{problem}; {OF_JAAS}"),
                false => problem,
            })?;
            if answer.status != 200 {
                return Err(format!("{place}: the request failed with status {}", answer.status));
            }
            answer.body
        }
    };
    read_keys(&text).map_err(|what| format!("{place}: {what}"))
}
