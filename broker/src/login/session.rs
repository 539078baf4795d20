//! One client's login, and for how long it holds (KIP-43, KIP-152, KIP-368).
//!
//! A client names a mechanism, and then both sides say what the mechanism wants, in Kafka's frames or, as before KIP-152, in
//! bare ones. Where sessions end it does the same again before that, between its other requests, and stays who it is.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use security::{Exchange, Mechanism, Step, bearer_token};

use super::accounts::Accounts;
use super::arithmetic::calculate;
use super::door::Door;
use crate::mutex::lock;
use crate::principal::Principal;

/// From this version of SaslHandshake on the mechanism's messages have Kafka's framing.
const FIRST_FRAMED_VERSION: i16 = 1;
/// A client logs in again no sooner after the last time, as in Kafka.
const RENEWAL_MIN_MS: u64 = 1_000;
/// Characters of a mechanism that nobody knows, in the log.
const MECHANISM_SHOWN_MAX: usize = 100;

/// In place of the end of a session: nobody has logged in.
const NOBODY: u64 = 0;
/// The same, and what comes next has no header.
const BARE: u64 = 1;
const FOREVER: u64 = u64::MAX;

/// A connection to a listener with SASL. What it is asked comes one after the other.
pub(crate) struct Session {
    door: Arc<Door>,
    accounts: Arc<Accounts>,
    peer: SocketAddr,
    /// When it ends, by the broker's clock, or one of the above.
    ends_ms: AtomicU64,
    /// Who logged in. That never changes.
    login: OnceLock<Login>,
    talk: Mutex<Talk>,
    /// When the client asked last to log in again; 0 is never.
    renewed_ms: AtomicU64,
    /// Up to which entry of the metadata log the user had what he logged in with.
    seen_index: AtomicU64,
}

struct Login {
    principal: Principal,
    mechanism: Mechanism,
    /// Whether the cluster stores what he logged in with, and may lose it.
    is_stored: bool,
}

/// Where a login stands.
#[derive(Default)]
enum Talk {
    #[default]
    None,
    Under(Mechanism, Box<Exchange>),
    /// The client was told that the mechanism is there, and cannot have it.
    Doomed(String),
}

/// What becomes of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// It is served.
    In,
    /// Nobody has logged in.
    Stranger,
    /// The client should have logged in again.
    Expired,
    /// What it logged in with was taken away.
    Revoked,
}

/// What becomes of a client's wish for a mechanism.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Granted,
    /// Logging in again has no use now.
    Illegal,
    /// The listener does not have it. That is said after a while, and the connection ends.
    Unsupported(Duration),
}

/// What is answered to a message of a mechanism.
pub(crate) enum Reply {
    Challenge(Vec<u8>),
    /// The client is who it says, for so many milliseconds; 0 is for ever.
    LoggedIn {
        answer: Vec<u8>,
        principal: Principal,
        lifetime_ms: i64,
    },
    /// It is not. That is said after a while, and the connection ends.
    Refused {
        told: String,
        wait: Duration,
    },
    /// No mechanism was chosen.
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

    /// Whether anybody has logged in.
    pub(crate) fn has_begun(&self) -> bool {
        self.login.get().is_some()
    }

    /// Whether the next frame is a message of the mechanism and nothing else.
    pub(crate) fn takes_bare_messages(&self) -> bool {
        self.ends_ms.load(Ordering::Relaxed) == BARE
    }

    /// What a frame may have before anybody has logged in.
    pub(crate) fn receive_max_bytes(&self) -> usize {
        self.accounts.receive_max_bytes()
    }

    /// The mechanisms there are.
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

    /// Costs a look while nothing changes in the cluster.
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

    /// The client asks to log in by `mechanism`, in a version of SaslHandshake.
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
            // A stranger's word must not end the line.
            let asked: String = mechanism.escape_debug().take(MECHANISM_SHOWN_MAX).collect();
            let reason = format!(
                "the client requested SASL mechanism {asked}, but the enabled mechanisms are {known}: set the \
                     client's sasl.mechanism to one of these"
            );
            return Choice::Unsupported(self.refuse(&reason));
        };
        *lock(&self.talk) = match login {
            None => Talk::Under(wanted, Box::new(Exchange::new(wanted))),
            Some(login) if login.mechanism == wanted => Talk::Under(wanted, Box::new(Exchange::renewal(wanted))),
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

    /// Whether logging in again changes anything: not where sessions last for ever, and not all the time.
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

    /// The client's next message. `knows_renewal`: whether it is told how long its session lasts.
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
            Ok((exchange, Step::Challenge(challenge))) => {
                *lock(&self.talk) = Talk::Under(mechanism, exchange);
                Reply::Challenge(challenge)
            }
            Ok((_, Step::Done { answer, user, by_token, expires_unix_ms })) => {
                let principal = self.accounts.principal(mechanism, &user, by_token);
                match self.begin(mechanism, principal, expires_unix_ms, knows_renewal) {
                    Ok((principal, lifetime_ms)) => Reply::LoggedIn { answer, principal, lifetime_ms },
                    Err(told) => self.refused(told.clone(), &told),
                }
            }
            Ok((_, Step::Failed { told, reason })) => self.refused(told, &reason),
            // A panic in it was reported by the panic hook already.
            Err(_) => {
                self.refused("Authentication failed".to_owned(), "internal error while verifying the credentials")
            }
        }
    }

    /// Somebody has shown who he is. Answers for how long that is good.
    ///
    /// # Errors
    /// What the client is told when it was somebody else before.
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
        // What has just run out, by a clock that may differ a little, is still good for once.
        let left = expires_unix_ms.map(|end| u64::try_from(end.saturating_sub(now.wall_ms)).unwrap_or(0).max(1));
        let lifetime_ms = left.into_iter().chain(self.accounts.session_max_ms(mechanism)).min();
        let ends_ms = lifetime_ms.map_or(FOREVER, |ms| now.monotonic_ms.saturating_add(ms).max(BARE + 1));
        self.ends_ms.store(ends_ms, Ordering::Relaxed);
        Ok((principal, lifetime_ms.map_or(0, |ms| i64::try_from(ms).unwrap_or(i64::MAX))))
    }

    fn refused(&self, told: String, reason: &str) -> Reply {
        Reply::Refused { told, wait: self.refuse(reason) }
    }

    /// Notes that the client cannot stay, and why. Answers after how long it is told.
    pub(crate) fn refuse(&self, reason: &str) -> Duration {
        let logins = &self.door.traffic.logins;
        if self.has_begun() {
            logins.not_renewed.add(1)
        } else {
            logins.failed.add(1)
        }
        self.door.note_refusal(self.peer, reason)
    }

    /// Notes that the connection ends with its session, and why.
    pub(crate) fn end(&self, reason: &str) {
        self.door.traffic.logins.expired.add(1);
        self.door.note_refusal(self.peer, reason);
    }
}

impl Drop for Session {
    /// Some clients close the connection instead of acknowledging that their token was refused.
    fn drop(&mut self) {
        if let Talk::Under(_, exchange) = &*lock(&self.talk)
            && let Some(reason) = exchange.pending_refusal()
        {
            self.refuse(reason);
        }
    }
}
