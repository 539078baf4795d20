//! This node's membership in a cluster: the voters, its quorum listeners, and how nodes authenticate each other.

use std::fmt;
use std::sync::Arc;

use client::health::is_loopback_host as is_loopback;
use raft::MemberAddress;
use security::Secret;
use state::cluster::SecurityProtocol::{Plaintext, Ssl};

use crate::keys::ssl::CLIENT_AUTH_KEY;
use crate::security::peer_security::PeerSecurity;
use crate::security::resolver::SecurityResolver;
use crate::sources::layers::Layers;
use crate::sources::listener_settings::ListenerSettings;
use crate::sources::quorum_settings::{DEFAULT_CONTROLLER_PORT, address};
use crate::sources::static_config::UnlistedEndpoint;
use crate::values::listener_security::ListenerSecurity;
use crate::values::listeners::Listener;

/// This node's membership in a cluster.
#[derive(Clone, Debug)]
pub struct Membership {
    /// The voters. The list must be the same on every node.
    pub nodes: Vec<MemberAddress>,
    /// This node's entry in `nodes`. `None` if it is not listed, or before its identity is determined.
    pub own_node: Option<MemberAddress>,
    /// The controller listeners named in the `listeners` setting.
    pub listeners: Vec<Listener>,
    /// The name and security settings of the quorum listener, used if the `listeners` setting has no controller
    /// listener.
    pub(crate) default_listener: Listener,
    pub(crate) unlisted: Option<UnlistedEndpoint>,
    /// This machine's host name.
    pub(crate) hostname: String,
    /// The shared secret with which nodes authenticate each other.
    pub secret: Option<Secret>,
    /// The SASL credentials of the controller listener. They serve as `secret` if `ottla.cluster.secret` is not set.
    pub password: Option<Secret>,
    /// Whether nodes without a shared secret must present a client certificate. True with TLS, unless `ssl.client.auth`
    /// turns that requirement off.
    pub requires_certificates: bool,
    /// The client security settings for connections to other nodes' quorum listeners. Inbound settings are part of the
    /// listeners.
    pub security: PeerSecurity,
}

impl Membership {
    /// Whether the `listeners` setting includes a controller listener.
    pub fn has_listeners(&self) -> bool {
        !self.listeners.is_empty()
    }

    /// Returns this node's host in the controller list, or else the machine's host name.
    pub fn own_host(&self) -> &str {
        self.own_node.as_ref().map_or(&self.hostname, |own_node| &own_node.host)
    }

    /// The host by which other members reach this node's quorum listener.
    pub fn quorum_host(&self) -> &str {
        self.unlisted.as_ref().map_or(self.own_host(), |unlisted| &unlisted.advertised_host)
    }

    /// Returns a copy whose quorum listeners bind only to loopback, so that they are no more exposed than the client
    /// listeners. This applies only if nodes are not authenticated and `clients` has plaintext listeners, all bound to
    /// loopback. Otherwise the copy is unchanged.
    pub fn with_loopback_listeners_if_local(&self, clients: &[Arc<Listener>]) -> Membership {
        let mut plaintext = clients.iter().filter(|listener| listener.security.protocol == Plaintext);
        let is_local = plaintext.clone().all(|listener| is_loopback(&listener.host));
        let Some(local) = plaintext.next().filter(|_| is_local && !self.authenticates_nodes()) else {
            return self.clone();
        };
        let confine = |listener: Listener| match is_loopback(&listener.host) {
            true => listener,
            false => Listener { host: local.host.clone(), ..listener },
        };
        Membership { listeners: self.listeners().into_iter().map(confine).collect(), ..self.clone() }
    }

    /// Whether a node has to prove a secret or show a certificate to join.
    pub fn authenticates_nodes(&self) -> bool {
        self.secret.is_some() || self.requires_certificates
    }

    /// Returns `ottla.cluster.secret`. Returns `None` if it is unset, even if nodes then use the controller listener's
    /// SASL password as their shared secret.
    pub fn cluster_secret(&self) -> Option<Secret> {
        self.secret.clone().filter(|secret| Some(secret) != self.password.as_ref())
    }

    /// Returns a warning if `listener` advertises a loopback address that brokers on other machines cannot reach.
    pub(crate) fn loopback_warning(&self, listener: &Listener) -> Option<String> {
        let advertised = listener.advertised.clone().unwrap_or_else(|| (listener.host.clone(), listener.port));
        if !is_loopback(&advertised.0) || self.nodes.iter().all(|node| is_loopback(&node.host)) {
            return None;
        }
        let ((host, port), own_node) = (advertised, self.own_host());
        Some(format!(
            "advertised.listeners advertises the loopback address {host}:{port} to the other nodes, so replication \
             cannot work: advertise a routable address, and add a separate listener for local clients, as in \
             listeners=PLAINTEXT://:9092,HOST://:19092 and \
             advertised.listeners=PLAINTEXT://{own_node}:9092,HOST://localhost:19092"
        ))
    }

    /// Returns the quorum listeners: the controller listeners in the `listeners` setting, or else a default listener on
    /// the port that the other nodes expect.
    pub fn listeners(&self) -> Vec<Listener> {
        if !self.listeners.is_empty() {
            return self.listeners.clone();
        }
        if let Some(unlisted) = &self.unlisted {
            return vec![Listener {
                host: unlisted.bind_host.clone(),
                port: unlisted.port,
                ..self.default_listener.clone()
            }];
        }
        let (own_node, first_node) = (self.own_node.as_ref(), self.nodes.first());
        let port = own_node.or(first_node).map_or(DEFAULT_CONTROLLER_PORT, |node| node.port);
        let host = own_node.filter(|own_node| is_loopback(&own_node.host)).map_or("", |own_node| &own_node.host);
        vec![Listener { host: host.to_owned(), port, ..self.default_listener.clone() }]
    }

    /// Fills in the security settings for connections to the controllers.
    ///
    /// # Errors
    /// A message that names the missing key.
    pub(crate) fn resolve_security(&mut self, layers: &Layers) -> Result<(), String> {
        let resolver = SecurityResolver { layers, certificates: None };
        let default_listener = &mut self.default_listener;
        if self.listeners.is_empty() {
            let is_secured =
                default_listener.security.protocol == Plaintext && layers.source().accounts.enables_secure_defaults;
            if is_secured {
                // Setting `ottla.users` turns on secure defaults, so the default quorum listener uses TLS instead of
                // plaintext.
                default_listener.security = Arc::new(ListenerSecurity { protocol: Ssl, ..ListenerSecurity::default() });
            }
            resolver.resolve_default_quorum_listener(default_listener).map_err(|problem| match is_secured {
                true => format!(
                    "{problem}. With ottla.users, nodes connect to each other with TLS, unless listeners has a CONTROLLER \
                     listener with another protocol"
                ),
                false => problem,
            })?;
        }
        let listener = self.listeners.first().unwrap_or(default_listener);
        let is_client_auth_unset = ListenerSettings::new(layers, &listener.name).get(CLIENT_AUTH_KEY).is_none();
        self.requires_certificates =
            listener.security.tls.as_ref().is_some_and(|tls| is_client_auth_unset || tls.requires_certificate());
        let (security, password) = resolver.controller_security(listener, self.secret.is_some())?;
        self.security = security;
        self.password = password.map(Secret::new);
        self.secret = self.secret.take().or_else(|| self.password.clone());
        Ok(())
    }
}

impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.nodes.iter().map(address).collect::<Vec<_>>().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use crate::{ConfigInput, ConfigSource};

    #[test]
    fn loopback_only_node_confines_its_quorum_listener() {
        for (clients, expected) in [("localhost", "localhost"), ("127.0.0.2", "127.0.0.2"), ("", "")] {
            let listeners = format!("listeners=PLAINTEXT://{clients}:9092,CONTROLLER://:9093");
            let set = vec![listeners, "controller.quorum.voters=1@localhost:9093".to_owned()];
            let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
            let config = source.into_member().resolve(&Default::default(), -1).unwrap();
            assert_eq!(
                config.membership.unwrap().with_loopback_listeners_if_local(&config.listeners).listeners()[0].host,
                expected
            );
        }
    }
}
