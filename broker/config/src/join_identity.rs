//! The address of a node that no controller list names because its cluster grew by `--join`: a joining node, or the
//! standalone node that it joins.

use std::io;
use std::net::{IpAddr, TcpListener};

use client::health::is_loopback_host as is_loopback;
use raft::{ClusterContact, MemberAddress};
use security::Secret;

use super::node_identity::{is_local, is_wildcard, stored_property};
use super::resolved::broker_config::BrokerConfig;
use super::resolved::typed_reader::TypedReader;
use super::sources::quorum_settings::{BOOTSTRAP_SERVERS_KEY, parse_node};
use super::sources::setting::{Origin, Setting};
use super::sources::static_config::ConfigSource;
use super::values::listeners::{self, Listener};

impl ConfigSource {
    /// Adds what a joining node has learned from the cluster. `stored_port` is the port that its controller listener had
    /// when it last ran, where the other members look for it.
    pub fn with_contact(mut self, contact: ClusterContact, stored_port: Option<u16>) -> ConfigSource {
        if let Some(node_id) = contact.node_id {
            self.settings.insert("node.id", Setting { value: node_id.to_string(), origin: Origin::NodeList });
        }
        ConfigSource { discovered_controllers: contact.controllers, stored_controller_port: stored_port, ..self }
    }

    /// Gives a node without a controller list one that names only its own controller listener, at `address`. Blocks on DNS.
    ///
    /// # Errors
    /// If that address belongs to another machine. The data directory may then be a copy, which must not contact the
    /// original cluster.
    pub fn with_own_address(mut self, address: &str) -> Result<ConfigSource, String> {
        if !parse_node(address, false).is_ok_and(|own| is_local(&own.host)) {
            return Err(format!(
                "the data directory belongs to the cluster member at {address}, which is not this machine. To move that \
                 member here, add --join with the address of another member. To run a copy on its own, run `ottla cluster \
                 recover` on it"
            ));
        }
        self.settings.insert(BOOTSTRAP_SERVERS_KEY, Setting { value: address.to_owned(), origin: Origin::NodeList });
        Ok(ConfigSource { lists_own_address: true, ..self })
    }
}

impl BrokerConfig {
    /// The listener on which other brokers connect to this one.
    fn peer_listener(&self) -> Option<&Listener> {
        let name = self
            .inter_broker_listener
            .clone()
            .or_else(|| Some(self.layers.source().get("inter.broker.listener.name")?.value.clone()));
        let is_named =
            |listener: &&Listener| listener.name.eq_ignore_ascii_case(name.as_deref().unwrap_or("PLAINTEXT"));
        let mut listeners = self.listeners.iter().map(|listener| &**listener);
        listeners.clone().find(is_named).or(listeners.next())
    }

    /// The name of the SASL listener on which brokers log in like any user, because they do not use the cluster secret.
    pub fn own_login_listener(&self) -> Option<&String> {
        self.inter_broker_security.get("sasl.mechanism").and(self.peer_listener()).map(|listener| &listener.name)
    }

    /// `ottla.cluster.secret`, or the password that takes its place in a cluster. A standalone node needs it too, to
    /// authenticate a node that joins it.
    pub fn peer_secret(&self) -> Option<Secret> {
        match &self.membership {
            Some(membership) => membership.secret.clone(),
            None => self.secret_setting("ottla.cluster.secret"),
        }
    }

    /// `ottla.cluster.previous.secret`, if `ottla.cluster.secret` is replacing it.
    pub fn previous_secret(&self) -> Option<Secret> {
        let current = self.secret_setting("ottla.cluster.secret")?;
        self.secret_setting("ottla.cluster.previous.secret").filter(|previous| *previous != current)
    }

    /// The secrets that another node may have, in the order in which to try them. During a rolling restart that changes
    /// the secret, every node accepts the previous one.
    pub fn peer_secrets(&self) -> Vec<Secret> {
        self.previous_secret().into_iter().chain(self.peer_secret()).collect()
    }

    pub(crate) fn secret_setting(&self, key: &'static str) -> Option<Secret> {
        TypedReader(&self.layers).text(key).filter(|secret| !secret.is_empty()).map(Secret::new)
    }

    /// The cluster ID from the settings or the data directory, if this node has one.
    pub fn expected_cluster_id(&self) -> Option<String> {
        stored_property(self.data_dir(), "cluster.id").or_else(|| self.quorum(None).cluster_id)
    }

    /// Chooses the address of this standalone node's controller listener. A joining node has reached this node by the name
    /// `host`, at `local_ip`. Blocks on DNS.
    ///
    /// # Errors
    /// If no port is free.
    pub fn first_member_address(&self, host: &str, local_ip: IpAddr) -> io::Result<MemberAddress> {
        let source = self.layers.source();
        let configured = |key: &str| {
            let endpoints = source.get(key).map(|setting| listeners::endpoints(&setting.value)).unwrap_or_default();
            endpoints.into_iter().find(|listener| listeners::contains_name(&source.controller_names(), &listener.name))
        };
        let (bound, advertised) = (configured("listeners"), configured("advertised.listeners"));
        let bind_host = bound.as_ref().or(self.peer_listener()).map_or("", |listener| &listener.host);
        let peer_name = self.peer_listener().and_then(|listener| listener.advertised.as_ref()).map(|(host, _)| &**host);
        // Prefer names, which outlive a container's IP address and appear in certificates. A name that belongs to a proxy
        // is useless, because the proxy forwards only the client port.
        let is_usable =
            |name: &&str| !is_wildcard(name) && is_loopback(name) == local_ip.is_loopback() && is_local(name);
        let names = [advertised.as_ref().map(|listener| &*listener.host), Some(bind_host), peer_name, Some(host)];
        let host = match is_loopback(bind_host) {
            true => bind_host.to_owned(),
            false => names
                .into_iter()
                .flatten()
                .find(is_usable)
                .map_or_else(|| local_ip.to_canonical().to_string(), str::to_owned),
        };
        let bind_host = if bind_host.is_empty() { "0.0.0.0" } else { bind_host };
        let free_port = |port: u16| TcpListener::bind((bind_host, port))?.local_addr().map(|address| address.port());
        let port = match &bound {
            Some(listener) => listener.port,
            None => free_port(self.automatic_controller_port()).or_else(|_| free_port(0))?,
        };
        Ok(MemberAddress { node_id: None, host, port })
    }
}
