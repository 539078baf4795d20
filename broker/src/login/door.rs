//! How one listener lets clients in.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use security::{CertificateFacts, ServerTls};
use tracing::info;

use super::accounts::Accounts;
use super::certificates::Certificates;
use super::refusals::{Noted, Refusals};
use super::session::Session;
use crate::clock::Clock;
use crate::config::Listener;
use crate::instruments::ListenerTraffic;
use crate::principal::Principal;

/// Of a listener that asks for nothing it is always open.
pub(crate) struct Door {
    pub(super) listener: Arc<Listener>,
    pub(super) certificates: Option<Arc<Certificates>>,
    pub(super) accounts: Option<Arc<Accounts>>,
    pub(super) refusals: Arc<Refusals>,
    /// `connection.failed.authentication.delay.ms`.
    pub(super) refusal_delay: Duration,
    pub(super) clock: Clock,
    pub(super) traffic: Arc<ListenerTraffic>,
}

impl Door {
    /// Whose it is.
    pub(crate) fn listener(&self) -> &Arc<Listener> {
        &self.listener
    }

    /// The keys for a new connection, if it has to be encrypted.
    pub(crate) fn tls(&self) -> Option<Arc<ServerTls>> {
        self.certificates.as_ref().map(|certificates| certificates.tls())
    }

    /// Where the client's login will stand, if it has to log in.
    pub(crate) fn session(self: &Arc<Self>, peer: SocketAddr) -> Option<Session> {
        let accounts = Arc::clone(self.accounts.as_ref()?);
        Some(Session::new(Arc::clone(self), accounts, peer))
    }

    /// Who a client is that showed this certificate, or none, where nobody has to log in.
    ///
    /// # Errors
    /// What to change, when the listener's rules have no name for it.
    pub(crate) fn principal_of(&self, certificate: Option<&[u8]>) -> Result<Principal, String> {
        principal_by_certificate(&self.listener, certificate.filter(|_| self.accounts.is_none()))
    }

    /// A client came in by TLS alone.
    pub(crate) fn count_entry(&self) {
        self.traffic.logins.succeeded.add(1);
        self.traffic.logins.without_renewal.add(1);
    }

    /// A client could not come in, and why.
    pub(crate) fn refuse(&self, peer: SocketAddr, reason: &str) {
        self.traffic.logins.failed.add(1);
        self.note_refusal(peer, reason);
    }

    /// Whether to write down that a client speaks something else than belongs here: one that does so comes again and again.
    /// If so, how many from its address were not.
    pub(crate) fn note_stranger(&self, peer: SocketAddr) -> Option<u64> {
        self.refusals.note_stranger(peer.ip(), &self.listener.name, self.clock.monotonic_ms())
    }

    /// Writes down why a client cannot stay, unless the same address had too many lines already. Answers after how long it
    /// is told.
    pub(crate) fn note_refusal(&self, peer: SocketAddr, reason: &str) -> Duration {
        let (about, now_ms) = ((&self.listener.name, reason), self.clock.monotonic_ms());
        let Noted { wait, line } = self.refusals.note(peer.ip(), about, self.refusal_delay, now_ms);
        if let Some(untold) = line {
            let untold = (untold > 0).then_some(untold);
            info!(client = %peer, listener = self.listener.name, suppressed = untold, "failed authentication: {reason}");
        }
        wait
    }
}

/// Who a client is that showed this certificate, or none.
///
/// # Errors
/// What to change, when the listener's rules have no name for it.
pub(crate) fn principal_by_certificate(listener: &Listener, certificate: Option<&[u8]>) -> Result<Principal, String> {
    let Some(certificate) = certificate else { return Ok(Principal::anonymous()) };
    let subject = CertificateFacts::read(certificate)?.subject;
    let name = listener.security.principal_rules.apply(&subject);
    let no_rule = || format!("no rule in ssl.principal.mapping.rules matches {subject}: add DEFAULT as the last rule");
    name.map(|name| Principal::user(&name)).ok_or_else(no_rule)
}

#[cfg(test)]
impl Door {
    /// One that nobody is asked at.
    pub(crate) fn open(listener: Listener, clock: Clock) -> Arc<Door> {
        let traffic = ListenerTraffic::of(&listener.name);
        Arc::new(Door {
            listener: Arc::new(listener),
            certificates: None,
            accounts: None,
            refusals: Arc::default(),
            refusal_delay: Duration::ZERO,
            clock,
            traffic,
        })
    }
}
