//! The authenticator of one listener.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use config::Listener;
use foundation::clock::Clock;
use foundation::instruments::ListenerTraffic;
use foundation::principal::Principal;
use security::{CertificateInfo, ServerTls};
use tracing::info;

use super::certificates::ListenerCertificates;
use super::credential_lookup::ListenerAccounts;
use super::failure_tracker::{FailureOutcome, FailureTracker};

/// A listener's authenticator. Without TLS and SASL, it admits every client.
pub struct Authenticator {
    pub(super) listener: Arc<Listener>,
    pub(super) certificates: Option<Arc<ListenerCertificates>>,
    pub(super) accounts: Option<Arc<ListenerAccounts>>,
    pub(super) failures: Arc<FailureTracker>,
    /// How long to delay the response to a failed authentication (`connection.failed.authentication.delay.ms`).
    pub(super) failure_delay: Duration,
    pub(super) clock: Clock,
    pub(super) traffic: Arc<ListenerTraffic>,
}

impl Authenticator {
    pub fn listener(&self) -> &Arc<Listener> {
        &self.listener
    }

    /// Returns the TLS configuration for a new connection, if the listener uses TLS.
    pub fn tls(&self) -> Option<Arc<ServerTls>> {
        self.certificates.as_ref().map(|certificates| certificates.tls())
    }

    /// Returns the principal for a client certificate. It is anonymous if there is no certificate or the listener uses
    /// SASL.
    ///
    /// # Errors
    /// A message with the remedy, if no principal mapping rule matches.
    pub fn certificate_principal(&self, certificate: Option<&[u8]>) -> Result<Principal, String> {
        principal_by_certificate(&self.listener, certificate.filter(|_| self.accounts.is_none()))
    }

    /// Counts a successful authentication that has no SASL session, such as one by TLS alone.
    pub fn count_success(&self) {
        self.traffic.authn.succeeded.add(1);
        self.traffic.authn.succeeded_without_reauth.add(1);
    }

    /// Counts and logs a failed authentication.
    pub fn reject(&self, peer: SocketAddr, reason: &str) {
        self.traffic.authn.failed.add(1);
        self.record_failure(peer, reason);
    }

    /// Rate-limits the log line for a client that uses the wrong protocol, because such clients keep reconnecting.
    /// Returns `None` if the line must be suppressed, or else the number of earlier lines suppressed for that address.
    pub fn record_protocol_mismatch(&self, peer: SocketAddr) -> Option<u64> {
        self.failures.record_protocol_mismatch(peer.ip(), &self.listener.name, self.clock.monotonic_ms())
    }

    /// Logs why a client is rejected, subject to the per-address rate limit. Returns the delay before the response may
    /// be sent.
    pub fn record_failure(&self, peer: SocketAddr, reason: &str) -> Duration {
        let (key, now_ms) = ((&self.listener.name, reason), self.clock.monotonic_ms());
        let FailureOutcome { delay: wait, suppressed_lines: line } =
            self.failures.record(peer.ip(), key, self.failure_delay, now_ms);
        if let Some(suppressed) = line {
            let suppressed = (suppressed > 0).then_some(suppressed);
            info!(client = %peer, listener = self.listener.name, suppressed = suppressed, "failed authentication: {reason}");
        }
        wait
    }
}

/// Maps a client certificate to a principal, or returns the anonymous principal if there is none.
///
/// # Errors
/// A message with the remedy, if no principal mapping rule matches.
pub fn principal_by_certificate(listener: &Listener, certificate: Option<&[u8]>) -> Result<Principal, String> {
    let Some(certificate) = certificate else { return Ok(Principal::anonymous()) };
    let subject = CertificateInfo::read(certificate)?.subject;
    let name = listener.security.principal_rules.apply(&subject);
    let no_rule = || format!("no rule in ssl.principal.mapping.rules matches {subject}: add DEFAULT as the last rule");
    name.map(|name| Principal::user(&name)).ok_or_else(no_rule)
}

impl Authenticator {
    /// Creates an authenticator without TLS or SASL.
    pub fn unauthenticated(listener: Listener, clock: Clock) -> Arc<Authenticator> {
        let traffic = ListenerTraffic::for_listener(&listener.name);
        Arc::new(Authenticator {
            listener: Arc::new(listener),
            certificates: None,
            accounts: None,
            failures: Arc::default(),
            failure_delay: Duration::ZERO,
            clock,
            traffic,
        })
    }
}
