//! HTTP authentication: Basic (RFC 7617) with the same users as SASL PLAIN, and Bearer (RFC 6750) with the same tokens
//! as OAUTHBEARER.
//!
//! Verifying a password against a SCRAM credential takes milliseconds, and HTTP clients send theirs with every
//! request. Successful checks are therefore cached under an HMAC with a random key, until the user's stored
//! credentials change.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use config::SaslSettings;
use foundation::mutex::lock;
use foundation::principal::Principal;
use futures_util::future::BoxFuture;
use security::{HmacAlgorithm, Mechanism, SaslStep, Secret, ServerExchange, base64};
use state::cluster::ScramCredentials;

use super::authenticator::Authenticator;
use super::credential_lookup::{CommonAccounts, ListenerAccounts};
use super::crypto_pool::run_limited;

/// The maximum number of cached credentials. The oldest are evicted.
const MAX_CACHED: usize = 64;
const KEY_BYTES: usize = 32;

/// The authenticator of an HTTP listener that requires authentication.
pub struct HttpAuthenticator {
    authenticator: Arc<Authenticator>,
    for_loopback: HttpAccounts,
    /// The accounts for remote clients. Excludes the accounts of Kafka listeners that only this machine can reach.
    for_network: HttpAccounts,
    hmac_key: OnceLock<Secret>,
    cache: Mutex<VecDeque<CachedCredential>>,
}

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestSource {
    /// The client connected directly from this machine.
    Loopback,
    Network,
}

struct HttpAccounts {
    passwords: Arc<ListenerAccounts>,
    /// The accounts that verify bearer tokens: those of the first Kafka listener with OAUTHBEARER. If there is no such
    /// listener, this is the same as `passwords`, which rejects every token.
    tokens: Arc<ListenerAccounts>,
}

impl HttpAccounts {
    /// The broker-wide accounts, and those of the Kafka listeners in `listeners`.
    fn new(common: &Arc<CommonAccounts>, listeners: &[&Arc<Authenticator>]) -> HttpAccounts {
        let settings = SaslSettings::for_http(listeners.iter().map(|authenticator| &*authenticator.listener));
        let passwords = Arc::new(ListenerAccounts::new(common, &settings));
        let tokens = listeners
            .iter()
            .find_map(|authenticator| authenticator.accounts.clone().filter(|accounts| accounts.bearer.is_some()));
        HttpAccounts { tokens: tokens.unwrap_or_else(|| Arc::clone(&passwords)), passwords }
    }
}

/// A cache entry for verified credentials.
struct CachedCredential {
    cache_key: Vec<u8>,
    principal: Principal,
    /// The user's SCRAM credentials when the password was verified. The cache entry is valid only while they stay the
    /// same. `None` for an account from the configuration, which never changes.
    stored: Option<ScramCredentials>,
}

/// The credentials in an `Authorization` header.
#[derive(Debug, PartialEq, Eq)]
enum HttpCredentials {
    /// The user name and password as a SASL PLAIN message.
    Password(Vec<u8>),
    Token(String),
}

impl HttpAuthenticator {
    /// Returns `None` if the listener requires no authentication. `kafka_authenticators` are the authenticators of the Kafka
    /// listeners.
    pub(super) fn new(
        authenticator: Arc<Authenticator>,
        kafka_authenticators: &[Arc<Authenticator>],
    ) -> Option<HttpAuthenticator> {
        let common = &authenticator.accounts.as_ref()?.common;
        let mut listeners: Vec<&Arc<Authenticator>> =
            kafka_authenticators.iter().filter(|other| other.accounts.is_some()).collect();
        let for_loopback = HttpAccounts::new(common, &listeners);
        listeners.retain(|other| !other.listener.is_loopback_only());
        let for_network = HttpAccounts::new(common, &listeners);
        Some(HttpAuthenticator {
            authenticator,
            for_loopback,
            for_network,
            hmac_key: OnceLock::new(),
            cache: Mutex::default(),
        })
    }

    fn accounts(&self, source: RequestSource) -> &HttpAccounts {
        if source == RequestSource::Loopback { &self.for_loopback } else { &self.for_network }
    }

    pub(super) fn listener_name(&self) -> &str {
        &self.authenticator.listener.name
    }

    /// Returns the cached principal for an `Authorization` header, if the entry is still valid.
    pub fn cached_principal(&self, authorization: &str, source: RequestSource) -> Option<Principal> {
        let cache_key = self.cache_key(authorization, source)?;
        let cache = lock(&self.cache);
        let cache = cache.iter().find(|cache| cache.cache_key == cache_key)?;
        (self.stored_credentials(&cache.principal, source) == cache.stored).then(|| cache.principal.clone())
    }

    /// Verifies an `Authorization` header that is not cached.
    ///
    /// # Errors
    /// Authentication failed. The error value is how long to wait before sending the response.
    pub fn authenticate<'a>(
        &'a self,
        peer: SocketAddr,
        authorization: &'a str,
        source: RequestSource,
    ) -> BoxFuture<'a, Result<Principal, Duration>> {
        Box::pin(async move {
            let HttpAccounts { passwords, tokens } = self.accounts(source);
            let (mechanism, message, accounts) = match HttpCredentials::parse(authorization) {
                Some(HttpCredentials::Password(message)) => (Mechanism::Plain, message, Arc::clone(passwords)),
                Some(HttpCredentials::Token(token)) => {
                    tokens.await_signing_key(&token).await;
                    (Mechanism::OAuthBearer, format!("n,,\x01auth=Bearer {token}\x01\x01").into(), Arc::clone(tokens))
                }
                None => return Err(self.reject(peer, "the client sent neither Basic credentials nor a bearer token")),
            };
            // Run the same SASL exchange as the Kafka listeners do, so that HTTP cannot accept a principal that they
            // reject.
            let checked = run_limited(async move {
                let mut exchange = ServerExchange::new(mechanism);
                let mut step = exchange.next(&message, &*accounts);
                if matches!(step, SaslStep::Challenge(_)) {
                    // OAUTHBEARER reports a failure only after the client has acknowledged the error challenge.
                    step = exchange.next(b"\x01", &*accounts);
                }
                match step {
                    SaslStep::Done { user, .. } => Ok(user),
                    SaslStep::Failed { reason, .. } => Err(reason),
                    SaslStep::Challenge(_) => Err("the SASL exchange did not complete".to_owned()),
                }
            });
            // An error from `await` means that the verification panicked. The panic hook has already logged the details.
            let checked =
                checked.await.unwrap_or_else(|_| Err("internal error while verifying the credentials".to_owned()));
            let user = checked.map_err(|reason| self.reject(peer, &reason))?;
            self.authenticator.count_success();
            let principal = passwords.principal(mechanism, &user, false);
            // Tokens are not cached, because they expire and are cheap to verify.
            if mechanism == Mechanism::Plain {
                self.add_to_cache(authorization, source, &principal);
            }
            Ok(principal)
        })
    }

    /// Counts and logs a failed authentication. Returns the delay before the response may be sent.
    pub fn reject(&self, peer: SocketAddr, reason: &str) -> Duration {
        self.authenticator.traffic.authn.failed.add(1);
        self.authenticator.record_failure(peer, reason)
    }

    fn add_to_cache(&self, authorization: &str, source: RequestSource, principal: &Principal) {
        let Some(cache_key) = self.cache_key(authorization, source) else { return };
        let stored_credentials = self.stored_credentials(principal, source);
        let mut cache = lock(&self.cache);
        cache.retain(|cache| cache.cache_key != cache_key);
        cache.truncate(MAX_CACHED - 1);
        cache.push_front(CachedCredential { cache_key, principal: principal.clone(), stored: stored_credentials });
    }

    fn stored_credentials(&self, principal: &Principal, source: RequestSource) -> Option<ScramCredentials> {
        let accounts = &self.accounts(source).passwords;
        let is_stored = accounts.is_stored_user(Mechanism::Plain, principal.name());
        is_stored.then(|| accounts.common.stored_credentials(principal.name())).flatten()
    }

    /// Returns the cache key, or `None` if the system cannot supply random bytes, which disables the cache.
    fn cache_key(&self, authorization: &str, source: RequestSource) -> Option<Vec<u8>> {
        if self.hmac_key.get().is_none() {
            let mut hmac_key = [0; KEY_BYTES];
            getrandom::fill(&mut hmac_key).ok()?;
            let _ = self.hmac_key.set(Secret::new(base64::encode(&hmac_key)));
        }
        Some(HmacAlgorithm::Sha512.sign(self.hmac_key.get()?, &[&[source as u8], authorization.as_bytes()].concat()))
    }
}

impl HttpCredentials {
    fn parse(header: &str) -> Option<HttpCredentials> {
        let (scheme, credentials) = header.split_once(' ')?;
        let credentials = credentials.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(HttpCredentials::Token(credentials.to_owned()));
        }
        let pair = base64::decode(credentials).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        Some(HttpCredentials::Password([&[0], &pair[..colon], &[0], &pair[colon + 1..]].concat()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorization_header_is_parsed_into_sasl_credentials() {
        let password = |message: &[u8]| Some(HttpCredentials::Password(message.to_vec()));
        assert_eq!(HttpCredentials::parse("Basic YWxpY2U6c2U6Y3JldA=="), password(b"\0alice\0se:cret"));
        assert_eq!(HttpCredentials::parse("basic  OjA="), password(b"\0\x000"));
        assert_eq!(HttpCredentials::parse("BEARER a.b.c"), Some(HttpCredentials::Token("a.b.c".to_owned())));
        for other in ["Digest YTpi", "Basic", "Basic ?", "Basic YQ=="] {
            assert_eq!(HttpCredentials::parse(other), None, "{other}");
        }
    }
}
