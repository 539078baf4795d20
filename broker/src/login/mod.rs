//! Client authentication: listener certificates, accounts and SASL sessions.
//!
//! Each listener has an authenticator ([`Door`]), created at startup. The TLS and SASL protocols are in the `security`
//! crate. This module holds the broker's side: credential lookup and the tracking of failed attempts.

mod accounts;
mod arithmetic;
mod certificates;
mod door;
mod http_door;
mod refusals;
mod renewal;
mod session;
mod token_keys;

use std::sync::Arc;

use security::TlsSettings;

use accounts::{Accounts, CommonAccounts};
use refusals::Refusals;

use crate::config::{BrokerConfig, Listener};
use crate::instruments::ListenerTraffic;
use crate::partition::Partitions;

pub(crate) use arithmetic::calculate;
pub(crate) use certificates::Certificates;
pub(crate) use door::{Door, principal_by_certificate};
pub(crate) use http_door::{HttpDoor, Reachability};
pub(crate) use renewal::{fetch_keys, renew};
pub(crate) use session::{Choice, Reply, Session, Standing};

/// The authenticators and certificates of all listeners.
pub(crate) struct Logins {
    doors: Vec<Arc<Door>>,
    /// The authenticators of the HTTP listeners that require authentication.
    by_http: Vec<Arc<HttpDoor>>,
    inner: Arc<Door>,
    /// Includes the certificates of controller listeners.
    certificates: Vec<Arc<Certificates>>,
}

/// Loads the certificates of all listeners, and validates any JWKS files.
///
/// # Errors
/// A message that names the listener, the setting and the remedy.
pub(crate) fn load_certificates(config: &BrokerConfig) -> Result<Vec<Arc<Certificates>>, String> {
    for listener in &config.listeners {
        let bearer = listener.security.sasl.as_ref().and_then(|sasl| sasl.bearer.as_ref());
        let checked = bearer.map_or(Ok(()), |bearer| bearer.check_file());
        checked.map_err(|problem| format!("listener {}: {problem}", listener.name))?;
    }
    let load = |(listener, settings): (Listener, TlsSettings)| Certificates::load(&listener, settings);
    tls_settings(config)?.into_iter().map(load).collect()
}

/// Returns the TLS settings of all listeners that use TLS.
fn tls_settings(config: &BrokerConfig) -> Result<Vec<(Listener, TlsSettings)>, String> {
    let of_clients = config.listeners.iter().chain(config.http_listeners().map(|http| &http.listener));
    let named = of_clients.filter_map(|listener| Some(((**listener).clone(), listener.security.tls.clone()?)));
    let mut found: Vec<_> = named.collect();
    let Some(membership) = &config.membership else { return Ok(found) };
    for listener in membership.listeners() {
        let Some(settings) = listener.security.tls.clone() else { continue };
        // Without a secret, nodes authenticate each other only by certificate.
        let hosts = || membership.nodes.iter().map(|node| node.host.clone()).collect();
        let by_certificate = membership.secret.is_none() && membership.requires_certificates;
        let settings = if by_certificate { settings.restrict_to_nodes(hosts()) } else { Ok(settings) };
        let settings = settings.map_err(|problem| format!("listener {}: {problem}", listener.name))?;
        found.push((listener, settings));
    }
    Ok(found)
}

impl Logins {
    /// Reloads certificates whose settings or file contents have changed. Blocks on disk I/O.
    fn look(&self, config: &BrokerConfig) {
        // Any error was already reported to the client that changed the configuration.
        let named = tls_settings(config).unwrap_or_default();
        for certificates in &self.certificates {
            if let Some((_, settings)) = named.iter().find(|(listener, _)| listener.name == certificates.listener()) {
                certificates.follow(settings);
            }
            certificates.look();
        }
    }

    /// Creates authenticators for the listeners in the configuration of `partitions`, using the loaded `certificates`.
    pub(crate) fn new(certificates: Vec<Arc<Certificates>>, partitions: &Arc<Partitions>) -> Arc<Logins> {
        let config = Arc::clone(&partitions.config());
        let common = Arc::new(CommonAccounts::new(partitions, &config));
        let refusals: Arc<Refusals> = Arc::default();
        let door = |listener: &Arc<Listener>| {
            let sasl = listener.security.sasl.as_ref();
            Arc::new(Door {
                listener: Arc::clone(listener),
                certificates: certificates.iter().find(|known| known.listener() == listener.name).cloned(),
                accounts: sasl.map(|settings| Arc::new(Accounts::new(&common, settings))),
                refusals: Arc::clone(&refusals),
                refusal_delay: config.failed_authentication_delay,
                clock: *partitions.clock(),
                traffic: ListenerTraffic::of(&listener.name),
            })
        };
        let doors: Vec<_> = config.listeners.iter().map(door).collect();
        let by_http = config.http_listeners().filter(|http| http.listener.security.sasl.is_some());
        let by_http = by_http.filter_map(|http| HttpDoor::new(door(&http.listener), &doors).map(Arc::new)).collect();
        let inner = Arc::new(Door {
            listener: Arc::new(Listener::new("HTTP", "", 0)),
            certificates: None,
            accounts: None,
            refusals: Arc::clone(&refusals),
            refusal_delay: config.failed_authentication_delay,
            clock: *partitions.clock(),
            traffic: Arc::default(),
        });
        Arc::new(Logins { doors, by_http, inner, certificates })
    }

    /// Returns an authenticator without TLS or SASL, for requests that were authenticated elsewhere.
    pub(crate) fn inner_door(&self) -> &Arc<Door> {
        &self.inner
    }

    /// Returns the authenticator of the named HTTP listener, if it requires authentication.
    pub(crate) fn by_http(&self, listener: &str) -> Option<&Arc<HttpDoor>> {
        self.by_http.iter().find(|login| login.listener() == listener)
    }

    /// Returns the authenticators in the order of `listeners`.
    pub(crate) fn doors(&self) -> &[Arc<Door>] {
        &self.doors
    }

    /// Returns the certificates of all TLS listeners.
    pub(crate) fn certificates(&self) -> &[Arc<Certificates>] {
        &self.certificates
    }
}
