//! The SASL authentication and session lifetime of one connection (KIP-43, KIP-152, KIP-368).
//!
//! The client selects a mechanism with SaslHandshake. The SASL messages are then exchanged in SaslAuthenticate
//! requests or, as before KIP-152, as raw frames. If the session has a limited lifetime, the client re-authenticates
//! between its other requests before it expires, and must keep the same principal.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use security::{Mechanism, SaslStep, ServerExchange, bearer_token};

use super::accounts::Accounts;
use super::arithmetic::calculate;
use super::door::Door;
use crate::mutex::lock;
use crate::principal::Principal;

/// From this SaslHandshake version on, SASL messages are wrapped in Kafka requests.
const FIRST_FRAMED_VERSION: i16 = 1;
/// The minimum interval between re-authentications, as in Kafka.
const RENEWAL_MIN_MS: u64 = 1_000;
/// The maximum number of characters logged of an unsupported mechanism's name.
const MECHANISM_SHOWN_MAX: usize = 100;

/// A sentinel for `ends_ms`: the client has not authenticated.
const NOBODY: u64 = 0;
/// A sentinel for `ends_ms`: the client has not authenticated, and sends raw SASL frames without a request header.
const BARE: u64 = 1;
const FOREVER: u64 = u64::MAX;

/// The SASL state of one connection. Its methods are called sequentially.
pub(crate) struct Session {
    door: Arc<Door>,
    accounts: Arc<Accounts>,
    peer: SocketAddr,
    /// The session's expiry on the broker's monotonic clock, or one of the sentinels above.
    ends_ms: AtomicU64,
    /// The authenticated identity, which never changes once set.
    login: OnceLock<Login>,
    talk: Mutex<Talk>,
    /// The time of the last re-authentication request; 0 if there was none.
    renewed_ms: AtomicU64,
    /// The metadata log index at which the user's credential was last known to exist.
    seen_index: AtomicU64,
}

struct Login {
    principal: Principal,
    mechanism: Mechanism,
    /// Whether the credential is in the cluster metadata, and can therefore be revoked.
    is_stored: bool,
}

/// The state of the SASL exchange.
#[derive(Default)]
enum Talk {
    #[default]
    None,
    Under(Mechanism, Box<ServerExchange>),
    /// The handshake succeeded, but the next message fails with this error, because re-authentication cannot change
    /// the mechanism.
    Doomed(String),
}

/// Whether the session allows serving a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The session is valid.
    In,
    /// The client has not authenticated.
    Stranger,
    /// The session expired without re-authentication.
    Expired,
    /// The client's credential was deleted.
    Revoked,
}

/// The result of a SaslHandshake request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Granted,
    /// Re-authentication is not allowed now.
    Illegal,
    /// The mechanism is not enabled. The response is sent after this delay, and the connection is closed.
    Unsupported(Duration),
}

/// The response to a SASL message.
pub(crate) enum Reply {
    Challenge(Vec<u8>),
    /// Authentication succeeded. A `lifetime_ms` of 0 means that the session never expires.
    LoggedIn {
        answer: Vec<u8>,
        principal: Principal,
        lifetime_ms: i64,
    },
    /// Authentication failed. `told` is sent after the delay `wait`, and the connection is closed.
    Refused {
        told: String,
        wait: Duration,
    },
    /// No mechanism has been selected.
    Illegal,
}

impl Session {
    pub(super) fn new(door: Arc<Door>, accounts: Arc<Accounts>, peer: SocketAddr) -> Session {
        Session {
            door,
            accounts,
            peer,
            ends_ms: AtomicU64::new(NOBODY),
            login: OnceLock::new(),
            talk: Mutex::default(),
            renewed_ms: AtomicU64::new(0),
            seen_index: AtomicU64::new(0),
        }
    }

    /// Whether the client has authenticated at least once.
    pub(crate) fn has_begun(&self) -> bool {
        self.login.get().is_some()
    }

    /// Whether the next frame is a raw SASL message without a request header.
    pub(crate) fn takes_bare_messages(&self) -> bool {
        self.ends_ms.load(Ordering::Relaxed) == BARE
    }

    /// Returns the maximum frame size before authentication.
    pub(crate) fn receive_max_bytes(&self) -> usize {
        self.accounts.receive_max_bytes()
    }

    /// Returns the names of the enabled mechanisms.
    pub(crate) fn mechanisms(&self) -> Vec<String> {
        self.accounts.mechanisms().iter().map(|mechanism| mechanism.name().to_owned()).collect()
    }

    /// Whether a request may be served now.
    pub(crate) fn standing(&self) -> Standing {
        let ends_ms = self.ends_ms.load(Ordering::Relaxed);
        if ends_ms <= BARE {
            return Standing::Stranger;
        }
        if ends_ms != FOREVER && self.door.clock.monotonic_ms() >= ends_ms {
            return Standing::Expired;
        }
        match self.login.get() {
            Some(login) if login.is_stored && !self.is_still_stored(login) => Standing::Revoked,
            _ => Standing::In,
        }
    }

    /// Checks that the credential still exists. This is only an index comparison while the metadata is unchanged.
    fn is_still_stored(&self, login: &Login) -> bool {
        let index = self.accounts.common.applied_index();
        if self.seen_index.load(Ordering::Relaxed) == index {
            return true;
        }
        let is_stored = self.accounts.common.has_stored(login.mechanism, login.principal.name());
        if is_stored {
            self.seen_index.store(index, Ordering::Relaxed);
        }
        is_stored
    }

    /// Handles a SaslHandshake request of `version` for `mechanism`.
    pub(crate) fn choose(&self, mechanism: &str, version: i16, is_peer: bool) -> Choice {
        let (login, is_framed) = (self.login.get(), version >= FIRST_FRAMED_VERSION);
        if login.is_some() && !(is_framed && self.may_renew()) {
            return Choice::Illegal;
        }
        let is_there = |wanted: &Mechanism| {
            let is_offered = self.accounts.mechanisms().contains(wanted);
            is_offered || (is_peer && self.accounts.has(*wanted))
        };
        let Some(wanted) = mechanism.parse::<Mechanism>().ok().filter(is_there) else {
            let known = self.mechanisms().join(", ");
            // Escape the untrusted name, so that it cannot inject a line break into the log.
            let asked: String = mechanism.escape_debug().take(MECHANISM_SHOWN_MAX).collect();
            let reason = format!(
                "the client requested SASL mechanism {asked}, but the enabled mechanisms are {known}: set the \
                     client's sasl.mechanism to one of these"
            );
            return Choice::Unsupported(self.refuse(&reason));
        };
        *lock(&self.talk) = match login {
            None => Talk::Under(wanted, Box::new(ServerExchange::new(wanted))),
            Some(login) if login.mechanism == wanted => {
                Talk::Under(wanted, Box::new(ServerExchange::reauthentication(wanted)))
            }
            Some(Login { mechanism, .. }) => Talk::Doomed(format!(
                "SASL mechanism '{wanted}' requested by client is not supported for re-authentication of mechanism \
                 '{mechanism}'"
            )),
        };
        if login.is_none() {
            self.ends_ms.store(if is_framed { NOBODY } else { BARE }, Ordering::Relaxed);
        }
        Choice::Granted
    }

    /// Whether to allow re-authentication now. It is rejected if the session never expires, or if the last attempt was
    /// too recent.
    fn may_renew(&self) -> bool {
        let now_ms = self.door.clock.monotonic_ms().max(1);
        let renewed_ms = self.renewed_ms.load(Ordering::Relaxed);
        let is_late = renewed_ms == 0 || now_ms.saturating_sub(renewed_ms) >= RENEWAL_MIN_MS;
        let may = is_late && self.ends_ms.load(Ordering::Relaxed) != FOREVER;
        if may {
            self.renewed_ms.store(now_ms, Ordering::Relaxed);
        }
        may
    }

    /// Processes the client's next SASL message. `knows_renewal` is whether the response can carry the session
    /// lifetime.
    pub(crate) async fn hear(&self, message: Bytes, knows_renewal: bool) -> Reply {
        let (mechanism, mut exchange) = match std::mem::take(&mut *lock(&self.talk)) {
            Talk::None => return Reply::Illegal,
            Talk::Doomed(told) => return self.refused(told.clone(), &told),
            Talk::Under(mechanism, exchange) => (mechanism, exchange),
        };
        if mechanism == Mechanism::OAuthBearer
            && let Some(token) = bearer_token(&message)
        {
            self.accounts.await_key_of(token).await;
        }
        let accounts = Arc::clone(&self.accounts);
        let heard = calculate(async move {
            let step = exchange.next(&message, &*accounts);
            (exchange, step)
        });
        match heard.await {
            Ok((exchange, SaslStep::Challenge(challenge))) => {
                *lock(&self.talk) = Talk::Under(mechanism, exchange);
                Reply::Challenge(challenge)
            }
            Ok((_, SaslStep::Done { response: answer, user, is_token_authenticated: by_token, expires_unix_ms })) => {
                let principal = self.accounts.principal(mechanism, &user, by_token);
                match self.begin(mechanism, principal, expires_unix_ms, knows_renewal) {
                    Ok((principal, lifetime_ms)) => Reply::LoggedIn { answer, principal, lifetime_ms },
                    Err(told) => self.refused(told.clone(), &told),
                }
            }
            Ok((_, SaslStep::Failed { client_message: told, reason })) => self.refused(told, &reason),
            // The panic hook has already reported any panic.
            Err(_) => {
                self.refused("Authentication failed".to_owned(), "internal error while verifying the credentials")
            }
        }
    }

    /// Starts or renews the session after a successful exchange. Returns the principal and the session lifetime in
    /// milliseconds.
    ///
    /// # Errors
    /// The message for the client, if re-authentication would change the principal.
    fn begin(
        &self,
        mechanism: Mechanism,
        principal: Principal,
        expires_unix_ms: Option<i64>,
        knows_renewal: bool,
    ) -> Result<(Principal, i64), String> {
        let logins = &self.door.traffic.logins;
        if let Some(Login { principal: before, .. }) = self.login.get() {
            if *before != principal {
                let (before, principal) = (before.name(), principal.name());
                return Err(format!(
                    "Cannot change principals during re-authentication from User.{before}: User.{principal}"
                ));
            }
            logins.renewed.add(1);
        } else {
            logins.succeeded.add(1);
            logins.without_renewal.add(u64::from(!knows_renewal));
            let is_stored = !principal.by_token && self.accounts.is_stored(mechanism, principal.name());
            let _ = self.login.set(Login { principal: principal.clone(), mechanism, is_stored });
        }
        let now = self.door.clock.now();
        // A credential that has just expired, perhaps because of clock skew, still gets a minimal session.
        let left = expires_unix_ms.map(|end| u64::try_from(end.saturating_sub(now.wall_ms)).unwrap_or(0).max(1));
        let lifetime_ms = left.into_iter().chain(self.accounts.session_max_ms(mechanism)).min();
        let ends_ms = lifetime_ms.map_or(FOREVER, |ms| now.monotonic_ms.saturating_add(ms).max(BARE + 1));
        self.ends_ms.store(ends_ms, Ordering::Relaxed);
        Ok((principal, lifetime_ms.map_or(0, |ms| i64::try_from(ms).unwrap_or(i64::MAX))))
    }

    fn refused(&self, told: String, reason: &str) -> Reply {
        Reply::Refused { told, wait: self.refuse(reason) }
    }

    /// Counts and logs a failed authentication or re-authentication. Returns the delay before the response may be
    /// sent.
    pub(crate) fn refuse(&self, reason: &str) -> Duration {
        let logins = &self.door.traffic.logins;
        if self.has_begun() {
            logins.not_renewed.add(1)
        } else {
            logins.failed.add(1)
        }
        self.door.note_refusal(self.peer, reason)
    }

    /// Counts and logs a connection that is closed because its session has ended.
    pub(crate) fn end(&self, reason: &str) {
        self.door.traffic.logins.expired.add(1);
        self.door.note_refusal(self.peer, reason);
    }
}

impl Drop for Session {
    /// Logs a pending failure, because some clients close the connection instead of acknowledging that their token was
    /// rejected.
    fn drop(&mut self) {
        if let Talk::Under(_, exchange) = &*lock(&self.talk)
            && let Some(reason) = exchange.pending_rejection()
        {
            self.refuse(reason);
        }
    }
}
