//! Who comes in, and as whom: certificates, accounts, and logins while they last.
//!
//! Each listener has a [`Door`], which is made at the start and says what is asked of a client there. What both ends of a
//! connection say to each other is in the crate `security`; here is what only a broker knows: whose password is which, and
//! what was refused to whom.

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

/// The doors of all listeners, and what they have in common.
pub(crate) struct Logins {
    doors: Vec<Arc<Door>>,
    /// Of listeners for HTTP that ask who somebody is.
    by_http: Vec<Arc<HttpDoor>>,
    inner: Arc<Door>,
    /// Those of controllers, too.
    certificates: Vec<Arc<Certificates>>,
}

/// Reads the certificates of all listeners, and looks whether files with the keys of tokens are what they should be.
///
/// # Errors
/// A sentence with the listener, the key and the cure.
pub(crate) fn load_certificates(config: &BrokerConfig) -> Result<Vec<Arc<Certificates>>, String> {
    for listener in &config.listeners {
        let bearer = listener.security.sasl.as_ref().and_then(|sasl| sasl.bearer.as_ref());
        let checked = bearer.map_or(Ok(()), |bearer| bearer.check_file());
        checked.map_err(|problem| format!("listener {}: {problem}", listener.name))?;
    }
    let load = |(listener, settings): (Listener, TlsSettings)| Certificates::load(&listener, settings);
    tls_settings(config)?.into_iter().map(load).collect()
}

/// Where the certificates of all listeners are.
fn tls_settings(config: &BrokerConfig) -> Result<Vec<(Listener, TlsSettings)>, String> {
    let of_clients = config.listeners.iter().chain(config.http_listeners().map(|http| &http.listener));
    let named = of_clients.filter_map(|listener| Some(((**listener).clone(), listener.security.tls.clone()?)));
    let mut found: Vec<_> = named.collect();
    let Some(membership) = &config.membership else { return Ok(found) };
    for listener in membership.listeners() {
        let Some(settings) = listener.security.tls.clone() else { continue };
        // Without a secret they know each other by their certificates alone.
        let hosts = || membership.nodes.iter().map(|node| node.host.clone()).collect();
        let by_certificate = membership.secret.is_none() && membership.requires_certificates;
        let settings = if by_certificate { settings.of_nodes(hosts()) } else { Ok(settings) };
        let settings = settings.map_err(|problem| format!("listener {}: {problem}", listener.name))?;
        found.push((listener, settings));
    }
    Ok(found)
}

impl Logins {
    /// Looks for other certificates: other files, if the configuration names them, or others in the same. Waits for the disk.
    fn look(&self, config: &BrokerConfig) {
        // What is wrong with it was told whoever changed it.
        let named = tls_settings(config).unwrap_or_default();
        for certificates in &self.certificates {
            if let Some((_, settings)) = named.iter().find(|(listener, _)| listener.name == certificates.listener()) {
                certificates.follow(settings);
            }
            certificates.look();
        }
    }

    /// With the listeners that `partitions` are configured with, and the certificates that were loaded for them.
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

    /// Asks for nothing: for those who have shown elsewhere who they are.
    pub(crate) fn inner_door(&self) -> &Arc<Door> {
        &self.inner
    }

    /// How clients log in to the HTTP listener of that name, if they have to.
    pub(crate) fn by_http(&self, listener: &str) -> Option<&Arc<HttpDoor>> {
        self.by_http.iter().find(|login| login.listener() == listener)
    }

    /// In the order of `listeners`.
    pub(crate) fn doors(&self) -> &[Arc<Door>] {
        &self.doors
    }

    /// Of all listeners that have some.
    pub(crate) fn certificates(&self) -> &[Arc<Certificates>] {
        &self.certificates
    }
}
