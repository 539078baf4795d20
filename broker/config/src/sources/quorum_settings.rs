//! Reads Kafka's `process.roles` and `controller.*` settings, and the defaults that follow from them.
//!
//! The controller list names the voters, unless the cluster has dynamic membership. All other members are observers of
//! the quorum. On a node with `ottla.join`, the addresses in that setting take the place of the list.

use std::collections::BTreeMap;
use std::net::IpAddr;

use client::health::is_loopback_host as is_loopback;
use raft::MemberAddress;

use super::roles::{NodeMode, Roles};
use super::static_config::ConfigSource;
use crate::values::list::split_list;
use crate::values::listeners::{self, split_address};

pub(super) const ROLES_KEY: &str = "process.roles";
const LISTENER_NAMES_KEY: &str = "controller.listener.names";
pub(crate) const DEFAULT_CONTROLLER_LISTENER: &str = "CONTROLLER";
pub(crate) const VOTERS_KEY: &str = "controller.quorum.voters";
pub(crate) const BOOTSTRAP_SERVERS_KEY: &str = "controller.quorum.bootstrap.servers";
const JOIN_KEY: &str = "ottla.join";
pub(crate) const DEFAULT_CLIENT_PORT: u16 = 9092;
/// The controller port in Kafka's sample files.
pub const DEFAULT_CONTROLLER_PORT: u16 = 9093;
/// The default replication factor in a cluster. It tolerates losing one replica while another restarts.
const DEFAULT_REPLICATION_FACTOR: usize = 3;

impl ConfigSource {
    /// Whether this node runs standalone.
    pub fn is_standalone(&self) -> bool {
        self.mode == NodeMode::Standalone
    }

    /// Whether `ottla.join` is set.
    pub fn is_joining(&self) -> bool {
        !self.list_setting(JOIN_KEY).is_empty()
    }

    /// Returns `controller.listener.names`, including listeners on which a standalone node serves clients.
    ///
    /// If that setting is unset, a listener named CONTROLLER is the controller listener, provided that the node has
    /// other listeners or is controller-only. Bitnami's container image relies on this default, and authenticates
    /// clients only on the other listeners.
    pub(crate) fn controller_names(&self) -> Vec<String> {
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

    /// Returns the name and entries of the setting that lists the controllers: `controller.quorum.voters`, or else
    /// `controller.quorum.bootstrap.servers`. The latter also wins if it has several entries and the former has only
    /// one. `ottla.join` wins over both.
    pub(crate) fn controller_list(&self) -> Option<(&'static str, Vec<String>)> {
        if self.is_joining() {
            let with_port =
                |entry: String| if entry.contains(':') { entry } else { format!("{entry}:{DEFAULT_CLIENT_PORT}") };
            return Some((JOIN_KEY, self.list_setting(JOIN_KEY).into_iter().map(with_port).collect()));
        }
        let lists = [VOTERS_KEY, BOOTSTRAP_SERVERS_KEY].map(|key| (key, self.list_setting(key)));
        let with_min_len = |min_len: usize| lists.iter().find(|(_, entries)| entries.len() >= min_len).cloned();
        with_min_len(2).or_else(|| with_min_len(1))
    }

    pub(crate) fn controller_count(&self) -> usize {
        self.controller_list().map_or(0, |(_, entries)| entries.len())
    }

    /// Returns the cluster's controllers, or an empty list on a standalone node.
    ///
    /// # Errors
    /// If the list is invalid, or missing although this node's role requires one.
    pub fn nodes(&self) -> Result<Vec<MemberAddress>, String> {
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
    pub(crate) fn controller_listeners(&self) -> Vec<String> {
        match self.is_standalone() && self.roles() == Roles::Controller {
            true => Vec::new(),
            false => self.controller_names(),
        }
    }

    /// Returns the default for `listeners`. In a cluster that spans machines, it binds all interfaces so that the other
    /// nodes can connect.
    pub(crate) fn default_listeners(&self) -> &'static str {
        match self.nodes() {
            _ if self.accounts.enables_secure_defaults => "SASL_SSL://:9092",
            Ok(nodes) if nodes.iter().any(|node| !is_loopback(&node.host)) => "PLAINTEXT://:9092",
            _ => listeners::DEFAULT_LISTENER,
        }
    }

    /// The number of brokers that the controller list implies. `None` if brokers and controllers may be separate nodes.
    pub fn expected_brokers(&self) -> Option<usize> {
        match self.mode {
            NodeMode::Standalone => Some(1),
            NodeMode::Member(Roles::Combined) if !self.is_joining() => {
                Some(self.controller_count()).filter(|count| *count > 1)
            }
            NodeMode::Member(_) => None,
        }
    }

    /// Returns the replication defaults of a cluster member, or none for a standalone node. They are chosen so that a
    /// cluster of three or more brokers loses no records when one fails.
    pub(super) fn cluster_defaults(&self) -> BTreeMap<&'static str, String> {
        if self.is_standalone() {
            return BTreeMap::new();
        }
        // The replication factor cannot exceed the number of brokers, and the minimum ISR cannot exceed the
        // replication factor.
        let replicas = self.expected_brokers().unwrap_or(DEFAULT_REPLICATION_FACTOR).min(DEFAULT_REPLICATION_FACTOR);
        let min_isr = if replicas == DEFAULT_REPLICATION_FACTOR { 2 } else { 1 };
        ordered::map([
            ("default.replication.factor", replicas.to_string()),
            ("min.insync.replicas", min_isr.to_string()),
            ("offsets.topic.replication.factor", replicas.to_string()),
            ("share.coordinator.state.topic.min.isr", min_isr.to_string()),
            ("share.coordinator.state.topic.replication.factor", replicas.to_string()),
            ("transaction.state.log.min.isr", min_isr.to_string()),
            ("transaction.state.log.replication.factor", replicas.to_string()),
        ])
    }

    pub fn roles(&self) -> Roles {
        let roles = self.list_setting(ROLES_KEY);
        let has = |role: &str| roles.iter().any(|name| name == role);
        match (has("broker"), has("controller")) {
            (true, false) => Roles::Broker,
            (false, true) => Roles::Controller,
            _ => Roles::Combined,
        }
    }

    pub(crate) fn running_roles(&self) -> Roles {
        match self.mode {
            NodeMode::Standalone => Roles::Combined,
            NodeMode::Member(roles) => roles,
        }
    }
}

/// Parses `id@host:port` or `host:port`. The port is optional.
pub(crate) fn parse_node(entry: &str, has_id: bool) -> Result<MemberAddress, String> {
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
    // Kafka accepts and ignores a listener name before the address, as in `CONTROLLER://host:9093`.
    let endpoint = endpoint.split_once("://").map_or(endpoint, |(_, endpoint)| endpoint);
    let with_port =
        if endpoint.contains(':') { endpoint.to_owned() } else { format!("{endpoint}:{DEFAULT_CONTROLLER_PORT}") };
    let (host, port) = split_address(&with_port).map_err(malformed)?;
    let is_wildcard = host.is_empty() || host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
    if is_wildcard || port == 0 {
        return Err(malformed("; use a host and port that the other nodes can reach"));
    }
    Ok(MemberAddress { node_id, host, port })
}

/// Formats a node's address as `host:port`.
pub fn address(node: &MemberAddress) -> String {
    match node.host.contains(':') {
        true => format!("[{}]:{}", node.host, node.port),
        false => format!("{}:{}", node.host, node.port),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigInput;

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

    fn nodes(set: &str) -> Result<Vec<(Option<i32>, String)>, String> {
        let nodes = load(&[set])?.0.nodes()?;
        Ok(nodes.into_iter().map(|node| (node.node_id, address(&node))).collect())
    }

    #[test]
    fn several_listed_controllers_form_a_cluster() {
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
