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

use security::{HmacAlgorithm, Mechanism, SaslStep, Secret, ServerExchange, base64};
use state::cluster::ScramCredentials;

use super::accounts::{Accounts, CommonAccounts};
use super::arithmetic::calculate;
use super::door::Door;
use crate::config::SaslSettings;
use crate::mutex::lock;
use crate::principal::Principal;

/// The maximum number of cached credentials. The oldest are evicted.
const KNOWN_MAX: usize = 64;
const KEY_BYTES: usize = 32;

/// The authenticator of an HTTP listener that requires authentication.
pub(crate) struct HttpDoor {
    door: Arc<Door>,
    for_loopback: HttpAccounts,
    /// Excludes the accounts of Kafka listeners that only this machine can reach.
    for_network: HttpAccounts,
    key: OnceLock<Secret>,
    known: Mutex<VecDeque<Known>>,
}

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reachability {
    /// Directly from this machine.
    Loopback,
    Network,
}

struct HttpAccounts {
    passwords: Arc<Accounts>,
    /// The accounts of the first Kafka listener that accepts tokens. If there is none, the same as `passwords`, which
    /// rejects every token.
    tokens: Arc<Accounts>,
}

impl HttpAccounts {
    /// The broker-wide accounts, and those of the Kafka listeners in `doors`.
    fn of(common: &Arc<CommonAccounts>, doors: &[&Arc<Door>]) -> HttpAccounts {
        let settings = SaslSettings::for_http(doors.iter().map(|door| &*door.listener));
        let passwords = Arc::new(Accounts::new(common, &settings));
        let tokens = doors.iter().find_map(|door| door.accounts.clone().filter(|accounts| accounts.bearer.is_some()));
        HttpAccounts { tokens: tokens.unwrap_or_else(|| Arc::clone(&passwords)), passwords }
    }
}

/// A cache entry for verified credentials.
struct Known {
    hash: Vec<u8>,
    principal: Principal,
    /// The user's stored credentials at the time of verification. Configured accounts never change.
    stored: Option<ScramCredentials>,
}

/// The credentials in an `Authorization` header.
#[derive(Debug, PartialEq, Eq)]
enum Shown {
    /// The user name and password as a SASL PLAIN message.
    Password(Vec<u8>),
    Token(String),
}

impl HttpDoor {
    /// Returns `None` if the listener requires no authentication. `others` are the authenticators of the Kafka
    /// listeners.
    pub(super) fn new(door: Arc<Door>, others: &[Arc<Door>]) -> Option<HttpDoor> {
        let common = &door.accounts.as_ref()?.common;
        let mut doors: Vec<&Arc<Door>> = others.iter().filter(|other| other.accounts.is_some()).collect();
        let for_loopback = HttpAccounts::of(common, &doors);
        doors.retain(|other| !other.listener.is_loopback_only());
        let for_network = HttpAccounts::of(common, &doors);
        Some(HttpDoor { door, for_loopback, for_network, key: OnceLock::new(), known: Mutex::default() })
    }

    fn accounts(&self, from: Reachability) -> &HttpAccounts {
        if from == Reachability::Loopback { &self.for_loopback } else { &self.for_network }
    }

    pub(super) fn listener(&self) -> &str {
        &self.door.listener.name
    }

    /// Returns the cached principal for an `Authorization` header, if the entry is still valid.
    pub(crate) fn recall(&self, shown: &str, from: Reachability) -> Option<Principal> {
        let hash = self.hash(shown, from)?;
        let known = lock(&self.known);
        let known = known.iter().find(|known| known.hash == hash)?;
        (self.stored(&known.principal, from) == known.stored).then(|| known.principal.clone())
    }

    /// Verifies an `Authorization` header that is not cached.
    ///
    /// # Errors
    /// The delay before the failure may be reported to the client.
    pub(crate) async fn check(&self, peer: SocketAddr, shown: &str, from: Reachability) -> Result<Principal, Duration> {
        let HttpAccounts { passwords, tokens } = self.accounts(from);
        let (mechanism, message, accounts) = match Shown::parse(shown) {
            Some(Shown::Password(message)) => (Mechanism::Plain, message, Arc::clone(passwords)),
            Some(Shown::Token(token)) => {
                tokens.await_key_of(&token).await;
                (Mechanism::OAuthBearer, format!("n,,\x01auth=Bearer {token}\x01\x01").into(), Arc::clone(tokens))
            }
            None => return Err(self.refuse(peer, "the client sent neither Basic credentials nor a bearer token")),
        };
        // The Kafka listeners run the same exchange, so HTTP cannot accept a principal that they reject.
        let checked = calculate(async move {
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
        // The panic hook has already reported any panic.
        let checked =
            checked.await.unwrap_or_else(|_| Err("internal error while verifying the credentials".to_owned()));
        let user = checked.map_err(|reason| self.refuse(peer, &reason))?;
        self.door.count_entry();
        let principal = passwords.principal(mechanism, &user, false);
        // Tokens are not cached, because they expire and are cheap to verify.
        if mechanism == Mechanism::Plain {
            self.remember(shown, from, &principal);
        }
        Ok(principal)
    }

    /// Counts and logs a failed authentication. Returns the delay before the response may be sent.
    pub(crate) fn refuse(&self, peer: SocketAddr, reason: &str) -> Duration {
        self.door.traffic.logins.failed.add(1);
        self.door.note_refusal(peer, reason)
    }

    fn remember(&self, shown: &str, from: Reachability, principal: &Principal) {
        let Some(hash) = self.hash(shown, from) else { return };
        let stored = self.stored(principal, from);
        let mut known = lock(&self.known);
        known.retain(|known| known.hash != hash);
        known.truncate(KNOWN_MAX - 1);
        known.push_front(Known { hash, principal: principal.clone(), stored });
    }

    fn stored(&self, principal: &Principal, from: Reachability) -> Option<ScramCredentials> {
        let accounts = &self.accounts(from).passwords;
        let is_stored = accounts.is_stored(Mechanism::Plain, principal.name());
        is_stored.then(|| accounts.common.stored(principal.name())).flatten()
    }

    /// Returns the cache key, or `None` if the system cannot supply random bytes, which disables the cache.
    fn hash(&self, shown: &str, from: Reachability) -> Option<Vec<u8>> {
        if self.key.get().is_none() {
            let mut key = [0; KEY_BYTES];
            getrandom::fill(&mut key).ok()?;
            let _ = self.key.set(Secret::new(base64::encode(&key)));
        }
        Some(HmacAlgorithm::Sha512.sign(self.key.get()?, &[&[from as u8], shown.as_bytes()].concat()))
    }
}

impl Shown {
    fn parse(header: &str) -> Option<Shown> {
        let (scheme, credentials) = header.split_once(' ')?;
        let credentials = credentials.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Shown::Token(credentials.to_owned()));
        }
        let pair = base64::decode(credentials).filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let colon = pair.iter().position(|byte| *byte == b':')?;
        Some(Shown::Password([&[0], &pair[..colon], &[0], &pair[colon + 1..]].concat()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_is_what_a_client_of_kafka_says() {
        let password = |message: &[u8]| Some(Shown::Password(message.to_vec()));
        assert_eq!(Shown::parse("Basic YWxpY2U6c2U6Y3JldA=="), password(b"\0alice\0se:cret"));
        assert_eq!(Shown::parse("basic  OjA="), password(b"\0\x000"));
        assert_eq!(Shown::parse("BEARER a.b.c"), Some(Shown::Token("a.b.c".to_owned())));
        for other in ["Digest YTpi", "Basic", "Basic ?", "Basic YQ=="] {
            assert_eq!(Shown::parse(other), None, "{other}");
        }
    }
}
