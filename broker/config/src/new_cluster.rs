//! Recognizes settings that look like a single node's, but may be meant for one of several. With those, a node that has an
//! empty data directory must not create a cluster alone.

use std::net::{IpAddr, Ipv4Addr};

use client::health::is_loopback_host as is_loopback;
use raft::{InitialQuorum, MemberAddress};

use super::node_identity::{is_local, is_same_host_name, is_wildcard, resolve_host};
use super::resolved::broker_config::BrokerConfig;
use super::sources::quorum_settings::{BOOTSTRAP_SERVERS_KEY, VOTERS_KEY, parse_node};
use super::sources::roles::Roles;
use super::sources::setting::{Origin, Setting};
use super::sources::static_config::ConfigSource;
use super::values::listeners::{self, Listener};

const OFFSETS_FACTOR_KEY: &str = "offsets.topic.replication.factor";
/// Settings that need several brokers if they are above 1.
const REPLICATION_KEYS: [&str; 3] = [OFFSETS_FACTOR_KEY, "default.replication.factor", "min.insync.replicas"];

impl ConfigSource {
    /// Adds the option that the data directory was formatted with. As in Kafka, `controller.quorum.voters` overrides it.
    pub fn with_initial_quorum(mut self, initial: Option<InitialQuorum>, has_log: bool) -> ConfigSource {
        let has_voters = self.get(VOTERS_KEY).is_some_and(|voters| !voters.value.is_empty());
        let initial = initial.filter(|_| !has_voters && !self.is_joining() && self.roles() != Roles::Broker);
        // Once the cluster exists, the operator's list replaces this one, so that addresses can change.
        if let Some(InitialQuorum::Controllers(list)) = &initial
            && (!has_log || self.controller_count() < 2)
        {
            self.settings.insert(VOTERS_KEY, Setting { value: list.clone(), origin: Origin::NodeList });
            self.mode = self.mode_from_settings();
        }
        ConfigSource { initial_quorum: initial, ..self }
    }

    /// Returns the only entry of the controller list if it is a DNS name that may stand for other controllers too, as that of
    /// a headless Service does. Such a name may resolve to only this node at first, so it is this node's own only if the
    /// settings or the host name say so. Blocks on DNS.
    pub fn shared_name(&self, config: &BrokerConfig) -> Option<MemberAddress> {
        let (key, entries) = self.controller_list().filter(|_| !self.is_joining() && self.roles() != Roles::Broker)?;
        let [entry] = &entries[..] else { return None };
        let entry = parse_node(entry, key == VOTERS_KEY).ok()?;
        let has_own_id = entry.node_id.is_some_and(|id| !config.has_node_id || id == config.node_id);
        if has_own_id || is_loopback(&entry.host) || entry.host.parse::<IpAddr>().is_ok() {
            return None;
        }
        let (names, advertised) = (self.controller_names(), self.endpoints("advertised.listeners"));
        let bound = self.endpoints("listeners").into_iter().find(|own| listeners::contains_name(&names, &own.name));
        if bound.as_ref().is_some_and(|bound| bound.port != entry.port) {
            return None;
        }
        let bound_ips = bound.as_ref().filter(|bound| !is_wildcard(&bound.host)).map(|bound| resolve_host(&bound.host));
        let is_own = |ip: &IpAddr| bound_ips.as_ref().map_or_else(|| is_local(&ip.to_string()), |own| own.contains(ip));
        let mut ips = resolve_host(&entry.host);
        if ips.iter().any(IpAddr::is_ipv4) {
            ips.retain(IpAddr::is_ipv4);
        }
        let has_several_nodes = ips.iter().any(|ip| *ip != ips[0]) && !ips.iter().all(is_own);
        let is_own_name = advertised.iter().chain(&bound).any(|own| own.host.eq_ignore_ascii_case(&entry.host))
            || is_same_host_name(&entry.host, &platform::hostname());
        // No other machine could reach this node's controller listener, or replicate from it.
        let is_isolated = match bound_ips {
            Some(_) => ips.first() == Some(&Ipv4Addr::LOCALHOST.into()),
            None => !advertised.is_empty() && advertised.iter().all(|listener| is_loopback(&listener.host)),
        } && ips.iter().any(is_own);
        (has_several_nodes || !(is_own_name || is_isolated)).then_some(entry)
    }

    /// Returns why a node without a controller list must not create a cluster, if it must not.
    pub fn reason_not_to_bootstrap(&self, config: &BrokerConfig) -> Option<String> {
        if self.initial_quorum == Some(InitialQuorum::NoControllers) {
            return Some(format!(
                "the data directory was formatted with --no-initial-controllers, so this node only joins a cluster, but no \
                 other controller is configured: list the cluster's controllers in {BOOTSTRAP_SERVERS_KEY}"
            ));
        }
        let is_unlisted = self.has_zookeeper && self.controller_count() == 0 && self.initial_quorum.is_none();
        let sign = is_unlisted.then(|| self.sign_of_other_brokers(config)).flatten()?;
        Some(format!(
            "zookeeper.connect is set, and {sign} suggests a cluster of several brokers. Ottla does not use ZooKeeper, so each \
             of them would be a separate cluster. List all brokers in {VOTERS_KEY} on each of them, as in \
             KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka1:9093,2@kafka2:9093,3@kafka3:9093 with their IDs, their host names and a \
             free port. If this is the only broker, remove zookeeper.connect"
        ))
    }

    /// The first broker of several can have the settings of a single one. The others differ, so at most one of them serves.
    fn sign_of_other_brokers(&self, config: &BrokerConfig) -> Option<String> {
        let number = |key: &str| self.get(key).and_then(|setting| setting.value.trim().parse::<i64>().ok());
        if let Some(key) = REPLICATION_KEYS.into_iter().find(|key| number(key) > Some(1)) {
            return Some(self.name_with_origin(key));
        }
        if self.initial_topics.iter().any(|topic| topic.replication_factor > 1) {
            return Some("a replication factor in create.topics".to_owned());
        }
        // Brokers are numbered from 0 or 1, or from a round number such as 100 or 1000.
        if config.has_node_id && (2..10).contains(&(config.node_id % 100)) {
            return Some(format!("the broker ID {}", config.node_id));
        }
        let lowest_number = if number(OFFSETS_FACTOR_KEY) == Some(1) { 2 } else { 0 };
        let is_numbered = |host: &String| host_number(host).is_some_and(|number| (lowest_number..10).contains(&number));
        let host = config.listeners.iter().filter_map(|own| Some(own.advertised.clone()?.0)).find(is_numbered)?;
        Some(format!("the numbered host name {host}"))
    }

    /// The listeners in a setting, without validation.
    pub(super) fn endpoints(&self, key: &str) -> Vec<Listener> {
        self.get(key).map(|setting| listeners::endpoints(&setting.value)).unwrap_or_default()
    }
}

/// Returns the number in a Compose service name such as `kafka2` or `broker-2`. Machines and containers have other names.
fn host_number(host: &str) -> Option<u32> {
    let name = host.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_service = !host.contains('.') && ["kafka", "broker"].iter().any(|word| name.to_lowercase().contains(word));
    host[name.len()..].parse().ok().filter(|_| is_service)
}

#[cfg(test)]
mod tests {
    use crate::{ConfigInput, ConfigSource};

    #[test]
    fn zookeeper_settings_are_refused_only_if_they_suggest_several_brokers() {
        for (settings, is_refused) in [
            ("", false),
            ("broker.id=-1 advertised.listeners=PLAINTEXT://192.0.2.3:9092", false),
            ("broker.id=1 advertised.listeners=PLAINTEXT://kafka:9092", false),
            ("broker.id=1001 advertised.listeners=PLAINTEXT://3f2a9c1b7d42:9092", false),
            ("broker.id=1 advertised.listeners=PLAINTEXT://kafka1:9092 offsets.topic.replication.factor=1", false),
            ("broker.id=1 advertised.listeners=PLAINTEXT://kafka1:9092", true),
            ("advertised.listeners=PLAINTEXT://broker-2:9092 offsets.topic.replication.factor=1", true),
            ("broker.id=1 offsets.topic.replication.factor=2", true),
            ("broker.id=102", true),
            ("create.topics=orders:3:2", true),
        ] {
            let set = settings.split_whitespace().chain(["zookeeper.connect=z:2181"]).map(str::to_owned).collect();
            let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
            let config = source.resolve(&Default::default(), -1).unwrap();
            assert_eq!(source.reason_not_to_bootstrap(&config).is_some(), is_refused, "{settings}");
        }
    }
}
