//! Logging in by HTTP: a name and a password with every request (RFC 7617), of the same users as by PLAIN, or a token that
//! somebody else has signed (RFC 6750), as by OAUTHBEARER.
//!
//! Checking a password that is stored for SCRAM takes milliseconds, and clients of HTTP show theirs all the time. So what was
//! right is remembered, by a hash with a key that nobody has, until the cluster stores something else for that user.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use security::{Exchange, KeyedHash, Mechanism, Secret, Step, base64};
use state::cluster::ScramCredentials;

use super::accounts::{Accounts, CommonAccounts};
use super::arithmetic::calculate;
use super::door::Door;
use crate::config::SaslSettings;
use crate::mutex::lock;
use crate::principal::Principal;

/// Logins that are remembered. The oldest make room.
const KNOWN_MAX: usize = 64;
const KEY_BYTES: usize = 32;

/// How one HTTP listener lets clients in that have to log in.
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
    /// Those of the first Kafka listener that accepts tokens; otherwise the same as `passwords`, which refuses every token.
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

/// Somebody whose password was right.
struct Known {
    hash: Vec<u8>,
    principal: Principal,
    /// What the cluster stored for the user then. Settings do not change.
    stored: Option<ScramCredentials>,
}

/// What a client shows.
#[derive(Debug, PartialEq, Eq)]
enum Shown {
    /// What a client of PLAIN would say.
    Password(Vec<u8>),
    Token(String),
}

impl HttpDoor {
    /// None where nobody has to log in. `others` are the doors for Kafka's clients.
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

    /// Who it is that says this in the header `Authorization`, if it was right a while ago.
    pub(crate) fn recall(&self, shown: &str, from: Reachability) -> Option<Principal> {
        let hash = self.hash(shown, from)?;
        let known = lock(&self.known);
        let known = known.iter().find(|known| known.hash == hash)?;
        (self.stored(&known.principal, from) == known.stored).then(|| known.principal.clone())
    }

    /// The same of somebody who is not known yet.
    ///
    /// # Errors
    /// After which time the client may be told that it is nobody.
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
        // The Kafka listeners run the same exchange, so HTTP cannot accept a principal that they refuse.
        let checked = calculate(async move {
            let mut exchange = Exchange::new(mechanism);
            let mut step = exchange.next(&message, &*accounts);
            if matches!(step, Step::Challenge(_)) {
                // OAUTHBEARER reports a failure only after the client has acknowledged the error challenge.
                step = exchange.next(b"\x01", &*accounts);
            }
            match step {
                Step::Done { user, .. } => Ok(user),
                Step::Failed { reason, .. } => Err(reason),
                Step::Challenge(_) => Err("the SASL exchange did not complete".to_owned()),
            }
        });
        // A panic in it was reported by the panic hook already.
        let checked =
            checked.await.unwrap_or_else(|_| Err("internal error while verifying the credentials".to_owned()));
        let user = checked.map_err(|reason| self.refuse(peer, &reason))?;
        self.door.count_entry();
        let principal = passwords.principal(mechanism, &user, false);
        // Tokens end, and are checked in no time.
        if mechanism == Mechanism::Plain {
            self.remember(shown, from, &principal);
        }
        Ok(principal)
    }

    /// A client could not come in, and why. Answers after how long it may be told.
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

    /// None if the system has no random bytes: then nothing is remembered.
    fn hash(&self, shown: &str, from: Reachability) -> Option<Vec<u8>> {
        if self.key.get().is_none() {
            let mut key = [0; KEY_BYTES];
            getrandom::fill(&mut key).ok()?;
            let _ = self.key.set(Secret::new(base64::encode(&key)));
        }
        Some(KeyedHash::Sha512.of(self.key.get()?, &[&[from as u8], shown.as_bytes()].concat()))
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
