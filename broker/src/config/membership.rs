//! Cluster membership, as configured by Kafka's `process.roles` and `controller.quorum.*`.
//!
//! The controller list names the voters. All other members are observers of the quorum. `roles.rs` decides whether a
//! node is a cluster member at all.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use client::health::is_loopback_host as is_loopback;
use raft::MemberAddress;
use security::Secret;
use state::cluster::SecurityProtocol::Plaintext;

use super::key::split_list;
use super::listeners::{self, Listener, split_address};
use super::peer_security::PeerSecurity;
use super::roles::{NodeMode, Roles};
use super::source::ConfigSource;

pub(super) const ROLES_KEY: &str = "process.roles";
const LISTENER_NAMES_KEY: &str = "controller.listener.names";
pub(super) const DEFAULT_CONTROLLER_LISTENER: &str = "CONTROLLER";
pub(super) const VOTERS_KEY: &str = "controller.quorum.voters";
pub(super) const BOOTSTRAP_SERVERS_KEY: &str = "controller.quorum.bootstrap.servers";
/// The controller port in Kafka's sample files.
const DEFAULT_PORT: u16 = 9093;
/// The default replication factor in a cluster. It tolerates losing one replica while another restarts.
const DEFAULT_REPLICATION_FACTOR: usize = 3;

/// Formats a node's address as `host:port`.
pub(crate) fn address(node: &MemberAddress) -> String {
    match node.host.contains(':') {
        true => format!("[{}]:{}", node.host, node.port),
        false => format!("{}:{}", node.host, node.port),
    }
}

/// The quorum listener of a member that is not in the list and has no controller listener. The leader sends the metadata log
/// to its members, so unlike a Kafka broker, such a node must accept connections from the controllers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnlistedEndpoint {
    /// The host to bind; empty for all addresses.
    pub(super) bind_host: String,
    /// The port to try first; 0 for any.
    pub(super) port: u16,
    /// The host by which the controllers reach this node.
    pub(super) advertised_host: String,
}

/// This node's membership in a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Membership {
    /// The voters. The list must be the same on every node.
    pub(crate) nodes: Vec<MemberAddress>,
    /// This node's entry in `nodes`. `None` if it is not listed, or before its identity is determined.
    pub(crate) own_node: Option<MemberAddress>,
    /// The controller listeners configured in `listeners`.
    pub(super) listeners: Vec<Listener>,
    /// Name and security of the quorum listener if `listeners` has none.
    pub(super) default_listener: Listener,
    pub(super) unlisted: Option<UnlistedEndpoint>,
    /// This machine's host name.
    pub(super) hostname: String,
    /// The shared secret with which nodes authenticate each other.
    pub(crate) secret: Option<Secret>,
    /// The SASL credentials of the controller listener. They serve as `secret` if `ottla.cluster.secret` is not set.
    pub(super) password: Option<Secret>,
    /// Whether nodes without a secret must present a certificate: the listener has TLS, and `ssl.client.auth` does not waive it.
    pub(crate) requires_certificates: bool,
    /// The client security settings for connections to other nodes' quorum listeners. Inbound settings are part of the
    /// listeners.
    pub(crate) security: PeerSecurity,
}

impl Membership {
    /// Whether `listeners` includes a controller listener.
    pub(crate) fn has_listeners(&self) -> bool {
        !self.listeners.is_empty()
    }

    /// Returns this node's host in the controller list, or else the machine's host name.
    pub(crate) fn own_host(&self) -> &str {
        self.own_node.as_ref().map_or(&self.hostname, |own_node| &own_node.host)
    }

    /// The host by which other members reach this node's quorum listener.
    pub(crate) fn quorum_host(&self) -> &str {
        self.unlisted.as_ref().map_or(self.own_host(), |unlisted| &unlisted.advertised_host)
    }

    /// Returns a copy whose quorum listeners bind only loopback, if all plaintext listeners in `clients` do and nodes
    /// are not authenticated. Otherwise the copy is unchanged.
    pub(crate) fn confined_to(&self, clients: &[Arc<Listener>]) -> Membership {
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
    pub(crate) fn authenticates_nodes(&self) -> bool {
        self.secret.is_some() || self.requires_certificates
    }

    /// Returns `ottla.cluster.secret`, but not the SASL password that can stand in for it.
    pub(crate) fn cluster_secret(&self) -> Option<Secret> {
        self.secret.clone().filter(|secret| Some(secret) != self.password.as_ref())
    }

    /// Returns a warning if `listener` advertises a loopback address that brokers on other machines cannot reach.
    pub(super) fn loopback_warning(&self, listener: &Listener) -> Option<String> {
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

    /// Returns the quorum listeners: those in `listeners`, or else a default on the port that the other nodes expect.
    pub(crate) fn listeners(&self) -> Vec<Listener> {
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
        let (own_node, others) = (self.own_node.as_ref(), self.nodes.first());
        let port = own_node.or(others).map_or(DEFAULT_PORT, |node| node.port);
        let host = own_node.filter(|own_node| is_loopback(&own_node.host)).map_or("", |own_node| &own_node.host);
        vec![Listener { host: host.to_owned(), port, ..self.default_listener.clone() }]
    }
}

impl fmt::Display for Membership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.nodes.iter().map(address).collect::<Vec<_>>().join(", "))
    }
}

impl ConfigSource {
    /// Whether this node runs standalone.
    pub(crate) fn is_standalone(&self) -> bool {
        self.mode == NodeMode::Standalone
    }

    /// Returns `controller.listener.names`, even if clients are served on them. If it is unset, a listener named
    /// CONTROLLER alongside other listeners is the controller listener, as in Bitnami's image, whose clients
    /// authenticate on the others.
    pub(super) fn controller_names(&self) -> Vec<String> {
        let names = self.list_setting(LISTENER_NAMES_KEY);
        if !names.is_empty() {
            return names;
        }
        let listeners = self.get("listeners").map(|setting| listeners::names(&setting.value)).unwrap_or_default();
        let is_default_name = |name: &String| name.eq_ignore_ascii_case(DEFAULT_CONTROLLER_LISTENER);
        let is_controller_only = self.running_roles() == Roles::Controller;
        if listeners.iter().any(is_default_name) && (is_controller_only || !listeners.iter().all(is_default_name)) {
            return vec![DEFAULT_CONTROLLER_LISTENER.to_owned()];
        }
        Vec::new()
    }

    pub(super) fn list_setting(&self, key: &str) -> Vec<String> {
        let names = self.get(key).map(|setting| split_list(&setting.value)).unwrap_or_default();
        names.into_iter().filter(|name| !name.is_empty()).collect()
    }

    /// The setting that lists the controllers, and its entries. If both are set, one with several entries wins.
    pub(super) fn controller_list(&self) -> Option<(&'static str, Vec<String>)> {
        let lists = [VOTERS_KEY, BOOTSTRAP_SERVERS_KEY].map(|key| (key, self.list_setting(key)));
        let with = |min_len: usize| lists.iter().find(|(_, entries)| entries.len() >= min_len).cloned();
        with(2).or_else(|| with(1))
    }

    pub(super) fn controller_count(&self) -> usize {
        self.controller_list().map_or(0, |(_, entries)| entries.len())
    }

    /// Returns the cluster's controllers, or an empty list on a standalone node.
    ///
    /// # Errors
    /// If the list is invalid, or missing although this node's role requires one.
    pub(super) fn nodes(&self) -> Result<Vec<MemberAddress>, String> {
        if self.is_standalone() {
            return Ok(Vec::new());
        }
        let Some((key, entries)) = self.controller_list() else {
            return Err(format!(
                "{} gives this node a single role, but no controllers are configured: set {VOTERS_KEY} or {BOOTSTRAP_SERVERS_KEY}, or \
                 remove {ROLES_KEY} to run a single node",
                self.name_with_origin(ROLES_KEY)
            ));
        };
        let origin = self.name_with_origin(key);
        let with_origin = |problem| format!("{origin}: {problem}");
        let mut nodes: Vec<MemberAddress> = Vec::with_capacity(entries.len());
        for entry in &entries {
            let node = parse_node(entry, key == VOTERS_KEY).map_err(with_origin)?;
            for other in &nodes {
                if node.node_id.is_some() && other.node_id == node.node_id {
                    return Err(with_origin(format!(
                        "{entry} has the same ID as another node; give each node a unique ID"
                    )));
                }
                if (&other.host, other.port) == (&node.host, node.port) {
                    return Err(with_origin(format!("{} is listed twice", address(&node))));
                }
            }
            nodes.push(node);
        }
        Ok(nodes)
    }

    /// Returns the names of the listeners that do not serve clients. A standalone node configured as controller-only
    /// has no other listeners, so it serves clients on its controller listeners.
    pub(super) fn controller_listeners(&self) -> Vec<String> {
        match self.is_standalone() && self.roles() == Roles::Controller {
            true => Vec::new(),
            false => self.controller_names(),
        }
    }

    /// Returns the default for `listeners`. In a cluster, the other nodes must be able to reach it too.
    pub(super) fn default_listeners(&self) -> &'static str {
        match self.nodes() {
            _ if self.accounts.enables_secure_defaults => "SASL_SSL://:9092",
            Ok(nodes) if nodes.iter().any(|node| !is_loopback(&node.host)) => "PLAINTEXT://:9092",
            _ => super::listeners::DEFAULT_LISTENER,
        }
    }

    /// The number of brokers, if the list suggests one. It does not where brokers and controllers are separate nodes.
    pub(crate) fn expected_brokers(&self) -> Option<usize> {
        match self.mode {
            NodeMode::Standalone => Some(1),
            NodeMode::Member(Roles::Combined) => Some(self.controller_count()).filter(|count| *count > 1),
            NodeMode::Member(_) => None,
        }
    }

    /// Returns the defaults that differ in a cluster. With three nodes, losing one must not lose records.
    pub(super) fn cluster_defaults(&self) -> BTreeMap<&'static str, String> {
        if self.is_standalone() {
            return BTreeMap::new();
        }
        // The replication factor cannot exceed the number of brokers, and the minimum ISR cannot exceed the
        // replication factor.
        let replicas = self.expected_brokers().unwrap_or(DEFAULT_REPLICATION_FACTOR).min(DEFAULT_REPLICATION_FACTOR);
        let in_sync = if replicas == DEFAULT_REPLICATION_FACTOR { 2 } else { 1 };
        BTreeMap::from([
            ("default.replication.factor", replicas.to_string()),
            ("min.insync.replicas", in_sync.to_string()),
            ("offsets.topic.replication.factor", replicas.to_string()),
            ("transaction.state.log.min.isr", in_sync.to_string()),
            ("transaction.state.log.replication.factor", replicas.to_string()),
        ])
    }
}

/// Parses `id@host:port` or `host:port`. The port is optional.
pub(super) fn parse_node(entry: &str, has_id: bool) -> Result<MemberAddress, String> {
    let malformed = |hint: &str| {
        let form = if has_id { "id@host:port" } else { "host:port" };
        format!("{entry} is not in the form {form}{hint}")
    };
    let (node_id, endpoint) = match entry.split_once('@').filter(|_| has_id) {
        Some((id, endpoint)) => {
            let id = id.trim().parse::<i32>().ok().filter(|id| *id >= 0);
            (Some(id.ok_or_else(|| malformed("; the ID must be a non-negative integer"))?), endpoint)
        }
        None if has_id => return Err(malformed("")),
        None => (None, entry),
    };
    // Kafka accepts a listener name in front, and ignores it.
    let endpoint = endpoint.split_once("://").map_or(endpoint, |(_, endpoint)| endpoint);
    let with_port = if endpoint.contains(':') { endpoint.to_owned() } else { format!("{endpoint}:{DEFAULT_PORT}") };
    let (host, port) = split_address(&with_port).map_err(malformed)?;
    let is_wildcard = host.is_empty() || host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    if is_wildcard || port == 0 {
        return Err(malformed("; use a host and port that the other nodes can reach"));
    }
    Ok(MemberAddress { node_id, host, port })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ConfigInput;

    fn load(set: &[&str]) -> Result<(ConfigSource, Vec<String>), String> {
        let input = ConfigInput { set: set.iter().map(|text| text.to_string()).collect(), ..Default::default() };
        ConfigSource::load(&input).map_err(|error| error.to_string())
    }

    #[test]
    fn node_with_at_most_one_listed_controller_is_standalone() {
        for set in [
            &[][..],
            &["process.roles=broker,controller", "controller.quorum.voters=1@localhost:9093"],
            &["process.roles= controller , broker ", "controller.quorum.bootstrap.servers=localhost:9093,"],
            &["process.roles=", "controller.quorum.voters=kafka:1", "controller.quorum.bootstrap.servers="],
        ] {
            let (source, warnings) = load(set).unwrap();
            assert_eq!((source.nodes(), warnings), (Ok(vec![]), vec![]), "{set:?}");
            assert!(source.cluster_defaults().is_empty());
        }
    }

    #[test]
    fn single_role_node_is_always_a_cluster_member() {
        for roles in ["process.roles=broker", "process.roles=controller"] {
            let (source, warnings) = load(&[roles, "controller.quorum.voters=1@a:1"]).unwrap();
            assert_eq!((source.nodes().unwrap().len(), warnings), (1, vec![]), "{roles}");
            let defaults = source.cluster_defaults();
            assert_eq!((&*defaults["default.replication.factor"], &*defaults["min.insync.replicas"]), ("3", "2"));
        }
    }

    #[test]
    fn loopback_only_node_confines_its_quorum_listener() {
        for (clients, expected) in [("localhost", "localhost"), ("127.0.0.2", "127.0.0.2"), ("", "")] {
            let listeners = format!("listeners=PLAINTEXT://{clients}:9092,CONTROLLER://:9093");
            let (source, _) = load(&[&listeners, "controller.quorum.voters=1@localhost:9093"]).unwrap();
            let config = source.into_member().resolve(&Default::default(), -1).unwrap();
            assert_eq!(config.membership.unwrap().confined_to(&config.listeners).listeners()[0].host, expected);
        }
    }

    fn nodes(set: &str) -> Result<Vec<(Option<i32>, String)>, String> {
        let nodes = load(&[set])?.0.nodes()?;
        Ok(nodes.into_iter().map(|node| (node.node_id, address(&node))).collect())
    }

    #[test]
    fn several_nodes_are_a_cluster() {
        let all = |ids: [Option<i32>; 2], addresses: [&str; 2]| -> Result<Vec<(Option<i32>, String)>, String> {
            Ok(ids.into_iter().zip(addresses.map(str::to_owned)).collect())
        };
        for (set, expected) in [
            ("controller.quorum.voters=1@a:9093, 2@b:9094", all([Some(1), Some(2)], ["a:9093", "b:9094"])),
            ("controller.quorum.bootstrap.servers=a:9093,[::1]:9094,", all([None, None], ["a:9093", "[::1]:9094"])),
            ("controller.quorum.bootstrap.servers=CONTROLLER://a:1,b:2", all([None, None], ["a:1", "b:2"])),
            ("controller.quorum.bootstrap.servers=a,b", all([None, None], ["a:9093", "b:9093"])),
        ] {
            assert_eq!(nodes(set), expected, "{set}");
        }
        let (source, _) = load(&["controller.quorum.bootstrap.servers=a,b,c,d"]).unwrap();
        assert_eq!(source.default_listeners(), "PLAINTEXT://:9092");
        let defaults = source.cluster_defaults();
        assert_eq!((&*defaults["default.replication.factor"], &*defaults["min.insync.replicas"]), ("3", "2"));
    }

    #[test]
    fn invalid_controller_lists_are_rejected_with_their_origin() {
        for (set, expected) in [
            ("controller.quorum.voters=1@a:1,1@b:1", "1@b:1 has the same ID as another node"),
            ("controller.quorum.voters=1@a:1,b:1", "b:1 is not in the form id@host:port"),
            ("controller.quorum.voters=1@a:1,-2@b:1", "a non-negative integer"),
            ("controller.quorum.voters=1@a:1,2@0.0.0.0:1", "the other nodes can reach"),
            ("controller.quorum.bootstrap.servers=a:1,a:1", "a:1 is listed twice"),
            ("controller.quorum.bootstrap.servers=1@a:1,2@b:1", "1@a:1 is not in the form host:port"),
            ("controller.quorum.bootstrap.servers=a:1,b:0", "b:0 is not in the form"),
        ] {
            let error = nodes(set).unwrap_err();
            assert!(error.starts_with("controller.quorum.") && error.contains("(--set): "), "{error}");
            assert!(error.contains(expected), "{set}: {error}");
        }
    }

    #[test]
    fn unknown_process_role_is_rejected() {
        let error = load(&["process.roles=broker,brain"]).unwrap_err();
        assert!(error.contains("process.roles: Unknown role"), "{error}");
    }
}
