//! Client authentication: listener certificates, accounts and SASL sessions.
//!
//! Each listener has an authenticator ([`Authenticator`]), created at startup. The TLS and SASL protocols are in the `security`
//! crate. This module holds the broker's side: credential lookup and the tracking of failed attempts.

mod authenticator;
mod cert_and_jwks_refresh;
mod certificates;
mod credential_lookup;
mod crypto_pool;
mod failure_tracker;
mod http_authenticator;
mod jwks_cache;
mod sasl_session;

use std::sync::Arc;

pub use authenticator::{Authenticator, principal_by_certificate};
pub use cert_and_jwks_refresh::{fetch_jwks, run_refresh};
pub use certificates::ListenerCertificates;
use config::{BrokerConfig, Listener};
use credential_lookup::{CommonAccounts, ListenerAccounts};
pub use crypto_pool::run_limited;
use failure_tracker::FailureTracker;
use foundation::instruments::ListenerTraffic;
pub use http_authenticator::{HttpAuthenticator, RequestSource};
use partition::Partitions;
pub use sasl_session::{HandshakeOutcome, SaslReply, SaslSession, SessionValidity};
use security::TlsSettings;
use tokio::sync::watch;

/// The authenticators and certificates of all listeners.
pub struct Authenticators {
    kafka_listeners: Vec<Arc<Authenticator>>,
    /// The authenticators of the HTTP listeners that require authentication.
    http: Vec<Arc<HttpAuthenticator>>,
    internal: Arc<Authenticator>,
    common: Arc<CommonAccounts>,
    /// The certificates of all TLS listeners, including controller listeners.
    certificates: Vec<Arc<ListenerCertificates>>,
}

/// Loads the certificates of all listeners, and validates any JWKS files.
///
/// # Errors
/// A message that names the listener, the setting and the remedy.
pub fn load_certificates(config: &BrokerConfig) -> Result<Vec<Arc<ListenerCertificates>>, String> {
    for listener in &config.listeners {
        let bearer = listener.security.sasl.as_ref().and_then(|sasl| sasl.bearer.as_ref());
        let checked = bearer.map_or(Ok(()), |bearer| bearer.check_file());
        checked.map_err(|problem| format!("listener {}: {problem}", listener.name))?;
    }
    let load = |(listener, settings): (Listener, TlsSettings)| ListenerCertificates::load(&listener, settings);
    tls_settings(config)?.into_iter().map(load).collect()
}

/// Returns the TLS settings of all listeners that use TLS.
fn tls_settings(config: &BrokerConfig) -> Result<Vec<(Listener, TlsSettings)>, String> {
    let client_listeners = config.listeners.iter().chain(config.http_listeners().map(|http| &http.listener));
    let client_tls =
        client_listeners.filter_map(|listener| Some(((**listener).clone(), listener.security.tls.clone()?)));
    let mut all_tls: Vec<_> = client_tls.collect();
    let Some(membership) = &config.membership else { return Ok(all_tls) };
    for listener in membership.listeners() {
        let Some(settings) = listener.security.tls.clone() else { continue };
        // Without a cluster secret, nodes authenticate each other only by certificate, so accept only certificates of
        // the listed nodes.
        let hosts = || membership.nodes.iter().map(|node| node.host.clone()).collect();
        let by_certificate = membership.secret.is_none() && membership.requires_certificates;
        let settings = if by_certificate { settings.restrict_to_nodes(hosts()) } else { Ok(settings) };
        let settings = settings.map_err(|problem| format!("listener {}: {problem}", listener.name))?;
        all_tls.push((listener, settings));
    }
    Ok(all_tls)
}

impl Authenticators {
    /// Reloads certificates whose settings or file contents have changed. Blocks on disk I/O.
    fn reload_certificates(&self, config: &BrokerConfig) {
        // Ignore invalid TLS settings here, because the error was already returned to the client that changed the
        // configuration.
        let listener_tls = tls_settings(config).unwrap_or_default();
        for certificates in &self.certificates {
            if let Some((_, settings)) =
                listener_tls.iter().find(|(listener, _)| listener.name == certificates.listener())
            {
                certificates.apply_settings(settings);
            }
            certificates.check_files();
        }
    }

    /// Creates an authenticator for each listener in the broker configuration, which is read from `partitions`. TLS
    /// listeners use the already loaded `certificates`.
    pub fn new(certificates: Vec<Arc<ListenerCertificates>>, partitions: &Arc<Partitions>) -> Arc<Authenticators> {
        let config = Arc::clone(&partitions.config());
        let common = Arc::new(CommonAccounts::new(partitions, &config));
        let failures: Arc<FailureTracker> = Arc::default();
        let authenticator = |listener: &Arc<Listener>| {
            let sasl = listener.security.sasl.as_ref();
            Arc::new(Authenticator {
                listener: Arc::clone(listener),
                certificates: certificates.iter().find(|loaded| loaded.listener() == listener.name).cloned(),
                accounts: sasl.map(|settings| Arc::new(ListenerAccounts::new(&common, settings))),
                failures: Arc::clone(&failures),
                failure_delay: config.failed_authentication_delay,
                clock: *partitions.clock(),
                traffic: ListenerTraffic::for_listener(&listener.name),
            })
        };
        let kafka_listeners: Vec<_> = config.listeners.iter().map(authenticator).collect();
        let http = config.http_listeners().filter(|http| http.listener.security.sasl.is_some());
        let http = http
            .filter_map(|http| HttpAuthenticator::new(authenticator(&http.listener), &kafka_listeners).map(Arc::new))
            .collect();
        let internal = Arc::new(Authenticator {
            listener: Arc::new(Listener::new("HTTP", "", 0)),
            certificates: None,
            accounts: None,
            failures: Arc::clone(&failures),
            failure_delay: config.failed_authentication_delay,
            clock: *partitions.clock(),
            traffic: Arc::default(),
        });
        Arc::new(Authenticators { kafka_listeners, http, internal, common, certificates })
    }

    /// Creates the authenticator of a controller listener, and refreshes its JWKS until `stop` changes. It has no
    /// certificates, because the `raft` crate performs that listener's TLS handshakes.
    pub fn for_controller_listener(&self, listener: Listener, stop: &watch::Receiver<bool>) -> Arc<Authenticator> {
        let sasl = listener.security.sasl.as_ref();
        let accounts = sasl.map(|settings| Arc::new(ListenerAccounts::new(&self.common, settings)));
        if let Some(jwks) = accounts.as_ref().and_then(|accounts| accounts.bearer.clone()) {
            tokio::spawn(cert_and_jwks_refresh::refresh_jwks(jwks, stop.clone()));
        }
        Arc::new(Authenticator {
            traffic: ListenerTraffic::for_listener(&listener.name),
            listener: Arc::new(listener),
            certificates: None,
            accounts,
            failures: Arc::clone(&self.internal.failures),
            failure_delay: self.internal.failure_delay,
            clock: self.internal.clock,
        })
    }

    /// Returns the authenticator for requests that the broker dispatches to itself. It uses no TLS or SASL, because
    /// those requests were authenticated elsewhere.
    pub fn internal(&self) -> &Arc<Authenticator> {
        &self.internal
    }

    /// Returns the authenticator of the named HTTP listener, if it requires authentication.
    pub fn http(&self, listener: &str) -> Option<&Arc<HttpAuthenticator>> {
        self.http.iter().find(|authenticator| authenticator.listener_name() == listener)
    }

    /// Returns the authenticators of the Kafka listeners, in the order of the `listeners` setting.
    pub fn kafka_listeners(&self) -> &[Arc<Authenticator>] {
        &self.kafka_listeners
    }

    /// Returns the certificates of all TLS listeners.
    pub fn certificates(&self) -> &[Arc<ListenerCertificates>] {
        &self.certificates
    }
}
