//! The SASL authentication and session lifetime of one connection (KIP-43, KIP-152, KIP-368).
//!
//! The client selects a mechanism with SaslHandshake. The SASL messages are then exchanged in SaslAuthenticate requests
//! or, as before KIP-152, as raw frames. If the session has a limited lifetime, the client must re-authenticate on the
//! same connection, as the same principal, before the session expires.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use foundation::mutex::lock;
use foundation::principal::Principal;
use futures_util::future::BoxFuture;
use security::{Mechanism, SaslStep, ServerExchange, bearer_token};

use super::authenticator::Authenticator;
use super::credential_lookup::ListenerAccounts;
use super::crypto_pool::run_limited;

/// From this SaslHandshake version on, SASL messages are wrapped in Kafka requests.
const FIRST_FRAMED_VERSION: i16 = 1;
/// The minimum interval between re-authentications, as in Kafka.
const REAUTH_MIN_INTERVAL_MS: u64 = 1_000;
/// The maximum number of characters logged of an unsupported mechanism's name.
const MAX_LOGGED_MECHANISM_CHARS: usize = 100;

/// A sentinel for `expires_ms`: the client has not authenticated.
const UNAUTHENTICATED: u64 = 0;
/// A sentinel for `expires_ms`: the client has not authenticated, and sends raw SASL frames without a request header.
const RAW_FRAMES: u64 = 1;
const NEVER_EXPIRES: u64 = u64::MAX;

/// The SASL state of one connection. Its methods are called sequentially.
pub struct SaslSession {
    authenticator: Arc<Authenticator>,
    accounts: Arc<ListenerAccounts>,
    peer: SocketAddr,
    /// The session's expiry on the broker's monotonic clock, or `UNAUTHENTICATED`, `RAW_FRAMES` or `NEVER_EXPIRES`.
    expires_ms: AtomicU64,
    /// The authenticated identity, which never changes once set.
    identity: OnceLock<Identity>,
    exchange_state: Mutex<ExchangeState>,
    /// The time of the last re-authentication request; 0 if there was none.
    reauthenticated_ms: AtomicU64,
    /// The metadata log index at which the user's credential was last known to exist.
    last_checked_index: AtomicU64,
}

struct Identity {
    principal: Principal,
    mechanism: Mechanism,
    /// Whether the credential is in the cluster metadata, and can therefore be revoked.
    is_stored: bool,
}

/// The state of the SASL exchange.
#[derive(Default)]
enum ExchangeState {
    #[default]
    None,
    InProgress(Mechanism, Box<ServerExchange>),
    /// The handshake succeeded, but the next message fails with this error, because re-authentication cannot change
    /// the mechanism.
    PendingFailure(String),
}

/// Whether the session allows serving a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionValidity {
    /// The session is valid.
    Valid,
    /// The client has not authenticated.
    Unauthenticated,
    /// The session expired without re-authentication.
    Expired,
    /// The client's credential was deleted.
    Revoked,
}

/// The result of a SaslHandshake request.
#[derive(Debug, PartialEq, Eq)]
pub enum HandshakeOutcome {
    Accepted,
    /// The client has already authenticated, and may not re-authenticate now.
    IllegalState,
    /// The mechanism is not enabled. The response is sent after this delay, and the connection is closed.
    Unsupported(Duration),
}

/// The response to a SASL message.
pub enum SaslReply {
    Challenge(Vec<u8>),
    /// Authentication succeeded. A `lifetime_ms` of 0 means that the session never expires.
    Authenticated {
        response: Vec<u8>,
        principal: Principal,
        lifetime_ms: i64,
    },
    /// Authentication failed. `client_message` is sent after `delay`, and the connection is closed.
    Failed {
        client_message: String,
        delay: Duration,
    },
    /// The client has not selected a mechanism with a SaslHandshake request.
    IllegalState,
}

impl SaslSession {
    /// Creates the session for a new connection, or returns `None` if the listener does not use SASL.
    pub fn new(authenticator: &Arc<Authenticator>, peer: SocketAddr) -> Option<SaslSession> {
        let accounts = Arc::clone(authenticator.accounts.as_ref()?);
        Some(SaslSession {
            authenticator: Arc::clone(authenticator),
            accounts,
            peer,
            expires_ms: AtomicU64::new(UNAUTHENTICATED),
            identity: OnceLock::new(),
            exchange_state: Mutex::default(),
            reauthenticated_ms: AtomicU64::new(0),
            last_checked_index: AtomicU64::new(0),
        })
    }

    /// Whether the client has authenticated at least once.
    pub fn has_authenticated(&self) -> bool {
        self.identity.get().is_some()
    }

    /// Whether the next frame is a raw SASL message without a request header.
    pub fn expects_raw_frames(&self) -> bool {
        self.expires_ms.load(Ordering::Relaxed) == RAW_FRAMES
    }

    /// Returns the maximum frame size before authentication.
    pub fn receive_max_bytes(&self) -> usize {
        self.accounts.receive_max_bytes()
    }

    /// Returns the names of the enabled mechanisms.
    pub fn mechanisms(&self) -> Vec<String> {
        self.accounts.mechanisms().iter().map(|mechanism| mechanism.name().to_owned()).collect()
    }

    /// Whether a request may be served now.
    pub fn validity(&self) -> SessionValidity {
        let expires_ms = self.expires_ms.load(Ordering::Relaxed);
        if expires_ms <= RAW_FRAMES {
            return SessionValidity::Unauthenticated;
        }
        if expires_ms != NEVER_EXPIRES && self.authenticator.clock.monotonic_ms() >= expires_ms {
            return SessionValidity::Expired;
        }
        match self.identity.get() {
            Some(identity) if identity.is_stored && !self.is_still_stored(identity) => SessionValidity::Revoked,
            _ => SessionValidity::Valid,
        }
    }

    /// Checks that the user's credential still exists in the cluster metadata. The lookup is skipped if the metadata
    /// has not changed since the last successful check.
    fn is_still_stored(&self, identity: &Identity) -> bool {
        let index = self.accounts.common.applied_index();
        if self.last_checked_index.load(Ordering::Relaxed) == index {
            return true;
        }
        let is_stored = self.accounts.common.has_stored_credential(identity.mechanism, identity.principal.name());
        if is_stored {
            self.last_checked_index.store(index, Ordering::Relaxed);
        }
        is_stored
    }

    /// Handles a SaslHandshake request of `version` for `mechanism`.
    pub fn handshake(&self, mechanism: &str, version: i16, is_inter_broker: bool) -> HandshakeOutcome {
        let (identity, is_framed) = (self.identity.get(), version >= FIRST_FRAMED_VERSION);
        if identity.is_some() && !(is_framed && self.may_reauthenticate()) {
            return HandshakeOutcome::IllegalState;
        }
        let is_enabled = |selected: &Mechanism| {
            let is_offered = self.accounts.mechanisms().contains(selected);
            is_offered || (is_inter_broker && self.accounts.supports(*selected))
        };
        let Some(selected) = mechanism.parse::<Mechanism>().ok().filter(is_enabled) else {
            let enabled = self.mechanisms().join(", ");
            // Escape the untrusted name, so that it cannot inject a line break into the log.
            let requested: String = mechanism.escape_debug().take(MAX_LOGGED_MECHANISM_CHARS).collect();
            let reason = format!(
                "the client requested SASL mechanism {requested}, but the enabled mechanisms are {enabled}: set the \
                     client's sasl.mechanism to one of these"
            );
            return HandshakeOutcome::Unsupported(self.reject(&reason));
        };
        *lock(&self.exchange_state) = match identity {
            None => ExchangeState::InProgress(selected, Box::new(ServerExchange::new(selected))),
            Some(identity) if identity.mechanism == selected => {
                ExchangeState::InProgress(selected, Box::new(ServerExchange::reauthentication(selected)))
            }
            Some(Identity { mechanism, .. }) => ExchangeState::PendingFailure(format!(
                "SASL mechanism '{selected}' requested by client is not supported for re-authentication of mechanism \
                 '{mechanism}'"
            )),
        };
        if identity.is_none() {
            self.expires_ms.store(if is_framed { UNAUTHENTICATED } else { RAW_FRAMES }, Ordering::Relaxed);
        }
        HandshakeOutcome::Accepted
    }

    /// Whether to allow re-authentication now. It is rejected if the session never expires, or if the last attempt was
    /// too recent.
    fn may_reauthenticate(&self) -> bool {
        let now_ms = self.authenticator.clock.monotonic_ms().max(1);
        let reauthenticated_ms = self.reauthenticated_ms.load(Ordering::Relaxed);
        let has_interval_elapsed =
            reauthenticated_ms == 0 || now_ms.saturating_sub(reauthenticated_ms) >= REAUTH_MIN_INTERVAL_MS;
        let is_allowed = has_interval_elapsed && self.expires_ms.load(Ordering::Relaxed) != NEVER_EXPIRES;
        if is_allowed {
            self.reauthenticated_ms.store(now_ms, Ordering::Relaxed);
        }
        is_allowed
    }

    /// Processes the client's next SASL message. `supports_reauth` is whether the response can carry the session
    /// lifetime.
    pub fn authenticate(&self, message: Bytes, supports_reauth: bool) -> BoxFuture<'_, SaslReply> {
        Box::pin(async move {
            let (mechanism, mut exchange) = match std::mem::take(&mut *lock(&self.exchange_state)) {
                ExchangeState::None => return SaslReply::IllegalState,
                ExchangeState::PendingFailure(client_message) => {
                    return self.failure_reply(client_message.clone(), &client_message);
                }
                ExchangeState::InProgress(mechanism, exchange) => (mechanism, exchange),
            };
            if mechanism == Mechanism::OAuthBearer
                && let Some(token) = bearer_token(&message)
            {
                self.accounts.await_signing_key(token).await;
            }
            let accounts = Arc::clone(&self.accounts);
            let stepped = run_limited(async move {
                let step = exchange.next(&message, &*accounts);
                (exchange, step)
            });
            match stepped.await {
                Ok((exchange, SaslStep::Challenge(challenge))) => {
                    *lock(&self.exchange_state) = ExchangeState::InProgress(mechanism, exchange);
                    SaslReply::Challenge(challenge)
                }
                Ok((_, SaslStep::Done { response, user, is_token_authenticated: by_token, expires_unix_ms })) => {
                    let principal = self.accounts.principal(mechanism, &user, by_token);
                    match self.establish(mechanism, principal, expires_unix_ms, supports_reauth) {
                        Ok((principal, lifetime_ms)) => SaslReply::Authenticated { response, principal, lifetime_ms },
                        Err(client_message) => self.failure_reply(client_message.clone(), &client_message),
                    }
                }
                Ok((_, SaslStep::Failed { client_message, reason })) => self.failure_reply(client_message, &reason),
                // The panic hook has already reported any panic.
                Err(_) => self.failure_reply(
                    "Authentication failed".to_owned(),
                    "internal error while verifying the credentials",
                ),
            }
        })
    }

    /// Starts or renews the session after a successful exchange. Returns the principal and the session lifetime in
    /// milliseconds.
    ///
    /// # Errors
    /// The message for the client, if re-authentication would change the principal.
    fn establish(
        &self,
        mechanism: Mechanism,
        principal: Principal,
        expires_unix_ms: Option<i64>,
        supports_reauth: bool,
    ) -> Result<(Principal, i64), String> {
        let counters = &self.authenticator.traffic.authn;
        if let Some(Identity { principal: previous, .. }) = self.identity.get() {
            if *previous != principal {
                let (previous, principal) = (previous.name(), principal.name());
                return Err(format!(
                    "Cannot change principals during re-authentication from User.{previous}: User.{principal}"
                ));
            }
            counters.reauth_succeeded.add(1);
        } else {
            counters.succeeded.add(1);
            counters.succeeded_without_reauth.add(u64::from(!supports_reauth));
            let is_stored =
                !principal.is_token_authenticated && self.accounts.is_stored_user(mechanism, principal.name());
            let _ = self.identity.set(Identity { principal: principal.clone(), mechanism, is_stored });
        }
        let now = self.authenticator.clock.now();
        // The session must not outlive the credential. One that has just expired, perhaps because of clock skew, still
        // gets 1 ms, because a lifetime of 0 would tell the client that the session never expires.
        let credential_ttl_ms =
            expires_unix_ms.map(|expiry_ms| u64::try_from(expiry_ms.saturating_sub(now.wall_ms)).unwrap_or(0).max(1));
        let lifetime_ms = credential_ttl_ms.into_iter().chain(self.accounts.session_max_ms(mechanism)).min();
        let expires_ms =
            lifetime_ms.map_or(NEVER_EXPIRES, |ms| now.monotonic_ms.saturating_add(ms).max(RAW_FRAMES + 1));
        self.expires_ms.store(expires_ms, Ordering::Relaxed);
        Ok((principal, lifetime_ms.map_or(0, |ms| i64::try_from(ms).unwrap_or(i64::MAX))))
    }

    fn failure_reply(&self, client_message: String, reason: &str) -> SaslReply {
        SaslReply::Failed { client_message, delay: self.reject(reason) }
    }

    /// Counts and logs a failed authentication or re-authentication. Returns the delay before the response may be
    /// sent.
    pub fn reject(&self, reason: &str) -> Duration {
        let counters = &self.authenticator.traffic.authn;
        if self.has_authenticated() {
            counters.reauth_failed.add(1)
        } else {
            counters.failed.add(1)
        }
        self.authenticator.record_failure(self.peer, reason)
    }

    /// Counts and logs a connection that is closed because its session has ended.
    pub fn record_session_end(&self, reason: &str) {
        self.authenticator.traffic.authn.expired.add(1);
        self.authenticator.record_failure(self.peer, reason);
    }
}

impl Drop for SaslSession {
    /// Logs a pending OAUTHBEARER rejection. It is normally logged when the client acknowledges the error, but some
    /// clients close the connection instead.
    fn drop(&mut self) {
        if let ExchangeState::InProgress(_, exchange) = &*lock(&self.exchange_state)
            && let Some(reason) = exchange.pending_rejection()
        {
            self.reject(reason);
        }
    }
}
