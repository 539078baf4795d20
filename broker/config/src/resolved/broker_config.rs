//! The effective broker configuration: every key parsed into a typed field and validated against the others.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use coordinators::group::GroupConfig;
use coordinators::transaction::TransactionConfig;
use raft::{MultiNodeConfig, NodeRole, QuorumConfig};
use security::Secret;
use state::cluster::Image;
use state::liveness::LivenessConfig;
use storage::SharedLimits;

use super::backup_config::BackupConfig;
use super::join_config::{JOIN_PROBATION_MS, JoinConfig};
use super::log_dirs::LogDirsConfig;
use super::membership::Membership;
use super::quota_windows::QuotaWindows;
use super::share_config::ShareConfig;
use super::streams_config::StreamsConfig;
use super::subsystems::{CleanerConfig, DiskConfig, LeaderRebalanceConfig, ReplicationThrottles, StateTopicConfig};
use super::topic_config::{TopicConfig, TopicValues};
use super::topic_rules::TopicRules;
use super::typed_reader::{TypedReader, or_report};
use crate::keys::key::Value;
use crate::keys::key_table;
use crate::memory_limits::Limits;
use crate::security::authz::{AuthorizerConfig, DelegationTokenConfig};
use crate::security::generated_certificates::GeneratedCertificates;
use crate::security::http_listener::HttpListener;
use crate::security::peer_security::PeerSecurity;
use crate::sources::layers::Layers;
use crate::sources::roles::Roles;
use crate::sources::static_config::ConfigSource;
use crate::values::byte_size::VolumeShare;
use crate::values::connections_per_ip::ConnectionsPerIp;
use crate::values::listeners::{self, Listener};

pub(crate) const REPLICA_SELECTOR_KEY: &str = "replica.selector.class";
/// The only replica selector that ships with Kafka.
pub(crate) const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Settings of this broker.
#[derive(Clone, Debug)]
pub struct BrokerConfig {
    pub node_id: i32,
    /// Whether the node id was configured explicitly.
    pub has_node_id: bool,
    /// This node's membership in a multi-node cluster; `None` on a single node.
    pub membership: Option<Arc<Membership>>,
    pub join: JoinConfig,
    pub rack: Option<String>,
    pub listeners: Vec<Arc<Listener>>,
    /// The name of the inter-broker listener. `None` means each broker's first listener.
    pub inter_broker_listener: Option<String>,
    /// The client security settings for connections to other brokers.
    pub inter_broker_security: PeerSecurity,
    /// `None` if authorization is disabled.
    pub authorizer: Option<AuthorizerConfig>,
    /// SCRAM and PLAIN accounts for every SASL listener, in addition to those in the cluster metadata.
    pub users: BTreeMap<String, Secret>,
    /// The delay before responding to a failed authentication.
    pub failed_authentication_delay: Duration,
    /// `None` if delegation tokens are disabled.
    pub delegation_tokens: Option<DelegationTokenConfig>,
    /// Certificates to generate before the listeners' key stores are loaded.
    pub certificates: Option<GeneratedCertificates>,
    /// The listener for health checks and metrics, if enabled.
    pub http: Option<HttpListener>,
    /// The Schema Registry listener, if enabled on this broker.
    pub registry: Option<HttpListener>,
    pub cluster_id: Option<String>,
    pub log_dirs: LogDirsConfig,
    pub limits: Limits,

    pub socket_request_max_bytes: usize,
    /// `None` uses the kernel's default.
    pub socket_send_buffer_bytes: Option<u32>,
    /// `Duration::MAX` disables the idle timeout.
    pub connections_max_idle: Duration,
    pub max_connections: usize,
    pub max_connections_per_ip: ConnectionsPerIp,
    pub fetch_max_bytes: usize,
    pub fetch_session_slots: usize,

    pub quota_windows: QuotaWindows,

    pub auto_create_topics_enable: bool,
    pub delete_topic_enable: bool,
    pub topic_rules: TopicRules,
    pub num_partitions: i32,
    pub default_replication_factor: i16,
    pub offsets_topic_num_partitions: i32,
    pub offsets_topic_replication_factor: i16,
    pub offsets_topic_segment_bytes: i32,
    pub group: GroupConfig,
    pub share: ShareConfig,
    pub streams: StreamsConfig,
    pub transactions_topic: StateTopicConfig,
    pub transaction: TransactionConfig,
    /// `transaction.partition.verification.enable`.
    pub transaction_partition_verification: bool,
    /// The initial and maximum backoff: `add.partitions.to.txn.retry.backoff.ms` and
    /// `add.partitions.to.txn.retry.backoff.max.ms`.
    pub add_partitions_backoff: (Duration, Duration),

    pub heartbeat_interval_ms: u64,
    pub session_timeout_ms: u64,
    pub replica_lag_time_max_ms: u64,
    pub replica_fetch_backoff_ms: u64,
    /// The size limit per partition in a follower's fetch.
    pub replica_fetch_max_bytes: i32,
    pub replica_fetch_min_bytes: i32,
    /// The size limit across all partitions in a follower's fetch.
    pub replica_fetch_response_max_bytes: i32,
    pub replica_fetch_wait_max_ms: i32,
    pub replication_throttles: ReplicationThrottles,
    /// `replica.selector.class`: whether consumers are redirected to a replica in their own rack.
    pub selects_by_rack: bool,

    pub cleaner: CleanerConfig,
    pub log_retention_check_interval: Duration,
    pub disk: DiskConfig,
    pub backup: BackupConfig,
    /// The limit on the total size of the logs (`ottla.log.retention.total.bytes`), if set.
    pub log_retention_total: Option<VolumeShare>,
    /// The maximum numbers of groups and partitions that `/metrics` reports individually.
    pub metrics_groups_max: usize,
    pub metrics_partitions_max: usize,
    /// The maximum compressed size of one client telemetry push.
    pub telemetry_max_bytes: i32,
    pub producer_id_expiration_ms: u64,
    pub(crate) topic_defaults: TopicConfig,
    pub topic_values: TopicValues,
    /// The raw settings behind the fields above, kept for describing the configuration.
    pub layers: Layers,
}

impl BrokerConfig {
    /// Builds the typed configuration from the layers of raw settings.
    ///
    /// # Errors
    /// One message per problem that validating single values cannot find: invalid listeners or directories, and
    /// conflicting numbers.
    pub fn build(layers: Layers) -> Result<BrokerConfig, Vec<String>> {
        let (values, mut problems) = (TypedReader(&layers), Vec::new());
        let log_dirs = or_report(values.log_dirs(), &mut problems);
        let network = values.network(&log_dirs.metadata_dir, &mut problems);
        let (limits, topic_values) = (values.limits(), TopicConfig::default_values(&layers));
        let config = BrokerConfig {
            node_id: or_report(values.node_id(), &mut problems),
            has_node_id: values.configured_node_id().is_some(),
            membership: network.membership.map(Arc::new),
            join: values.join(),
            rack: values.text("broker.rack"),
            inter_broker_listener: network.inter_broker_listener,
            inter_broker_security: network.security.inter_broker,
            authorizer: network.security.authorizer,
            users: network.security.users,
            failed_authentication_delay: network.security.failed_authentication_delay,
            delegation_tokens: network.security.tokens,
            certificates: network.security.certificates,
            http: network.http,
            registry: network.registry,
            listeners: network.listeners.into_iter().map(Arc::new).collect(),
            cluster_id: values.text("ottla.cluster.id"),
            log_dirs,
            limits: limits.clone(),
            socket_request_max_bytes: values.size("socket.request.max.bytes"),
            socket_send_buffer_bytes: u32::try_from(values.integer("socket.send.buffer.bytes")).ok(),
            connections_max_idle: values.duration("connections.max.idle.ms").unwrap_or(Duration::MAX),
            max_connections: values.size("max.connections"),
            max_connections_per_ip: values.connections_per_ip(),
            fetch_max_bytes: values.size("fetch.max.bytes"),
            fetch_session_slots: values.size("max.incremental.fetch.session.cache.slots"),
            quota_windows: values.quota_windows(),
            auto_create_topics_enable: values.flag("auto.create.topics.enable"),
            delete_topic_enable: values.flag("delete.topic.enable"),
            topic_rules: values.topic_rules(),
            num_partitions: values.int("num.partitions"),
            default_replication_factor: values.short("default.replication.factor"),
            offsets_topic_num_partitions: values.int("offsets.topic.num.partitions"),
            offsets_topic_replication_factor: values.short("offsets.topic.replication.factor"),
            offsets_topic_segment_bytes: values.segment_bytes("offsets.topic.segment.bytes"),
            group: values.group(&limits),
            share: values.share(),
            streams: values.streams(),
            transactions_topic: values.transactions_topic(),
            transaction: values.transaction(&limits),
            transaction_partition_verification: values.flag("transaction.partition.verification.enable"),
            add_partitions_backoff: values.add_partitions_backoff(),
            heartbeat_interval_ms: values.unsigned("broker.heartbeat.interval.ms"),
            session_timeout_ms: values.unsigned("broker.session.timeout.ms"),
            replica_lag_time_max_ms: values.unsigned("replica.lag.time.max.ms"),
            replica_fetch_backoff_ms: values.unsigned("replica.fetch.backoff.ms"),
            replica_fetch_max_bytes: values.int("replica.fetch.max.bytes"),
            replica_fetch_min_bytes: values.int("replica.fetch.min.bytes"),
            replica_fetch_response_max_bytes: values.int("replica.fetch.response.max.bytes"),
            replica_fetch_wait_max_ms: values.int("replica.fetch.wait.max.ms"),
            replication_throttles: values.replication_throttles(),
            selects_by_rack: values.text(REPLICA_SELECTOR_KEY).as_deref() == Some(RACK_AWARE_SELECTOR),
            cleaner: values.cleaner(),
            log_retention_check_interval: Duration::from_millis(values.unsigned("log.retention.check.interval.ms")),
            disk: values.disk(),
            backup: values.backup(),
            log_retention_total: values.log_retention_total(),
            metrics_groups_max: values.size("ottla.metrics.groups.max"),
            metrics_partitions_max: values.size("ottla.metrics.partitions.max"),
            telemetry_max_bytes: values.int("telemetry.max.bytes"),
            producer_id_expiration_ms: values.unsigned("producer.id.expiration.ms"),
            topic_defaults: TopicConfig::from_values(&topic_values, values.unsigned("producer.id.expiration.ms")),
            topic_values,
            layers,
        };
        config.unless_invalid(problems)
    }

    fn unless_invalid(self, mut problems: Vec<String>) -> Result<BrokerConfig, Vec<String>> {
        problems.extend(group_config_conflicts(&self.group).into_iter().map(str::to_owned));
        if problems.is_empty() { Ok(self) } else { Err(problems) }
    }

    /// `ottla.upgrade.finalize.delay.ms`; `None` means never.
    pub fn upgrade_finalize_delay(&self) -> Option<Duration> {
        TypedReader(&self.layers).duration("ottla.upgrade.finalize.delay.ms")
    }

    /// `ottla.mirror.config.dir`.
    pub fn mirror_config_dir(&self) -> Option<std::path::PathBuf> {
        TypedReader(&self.layers).text("ottla.mirror.config.dir").filter(|dir| !dir.is_empty()).map(Into::into)
    }

    /// Checks that `text` is a valid `advertised.listeners` value for the current listeners.
    ///
    /// # Errors
    /// A message that names the entry and the remedy.
    pub(crate) fn check_advertised(&self, text: &str) -> Result<(), String> {
        let unadvertised = |listener: &Arc<Listener>| Listener { advertised: None, ..(**listener).clone() };
        let mut listeners: Vec<_> = self.listeners.iter().map(unadvertised).collect();
        listeners::advertise(text, &mut listeners, &self.layers.source().controller_listeners())
    }

    /// Returns the configuration of a topic with these overrides. Overrides that an older release accepted but this
    /// one rejects are ignored.
    pub fn topic_config(&self, overrides: Option<&Arc<BTreeMap<String, String>>>) -> TopicConfig {
        let Some(overrides) = overrides.filter(|overrides| !overrides.is_empty()) else {
            return self.topic_defaults.clone();
        };
        let mut values = self.topic_values.clone();
        for (name, text) in overrides.iter() {
            if let Some(key) = key_table::topic_key(name)
                && let Ok(value) = key.parse(text)
            {
                values.insert(key.name, value);
            }
        }
        TopicConfig::from_values(&values, self.producer_id_expiration_ms)
    }

    /// Returns the metadata quorum's configuration. `members` is `None` on a single node.
    pub fn quorum(&self, members: Option<MultiNodeConfig>) -> QuorumConfig {
        let min_insync_replicas = match self.topic_values.get("min.insync.replicas") {
            Some(Value::Integer(number)) => i32::try_from(*number).ok().filter(|_| members.is_some()),
            _ => None,
        };
        let values = TypedReader(&self.layers);
        QuorumConfig {
            cluster_id: self.cluster_id.clone(),
            multi_node: members,
            has_shared_name: self.layers.source().has_shared_name,
            initial_quorum: self.layers.source().initial_quorum.clone(),
            probation_ms: JOIN_PROBATION_MS,
            liveness: self.liveness(),
            min_insync_replicas,
            unclean_leader_election: self.topic_values.get("unclean.leader.election.enable")
                == Some(&Value::Boolean(true)),
            disk_stall_timeout_ms: values.unsigned("ottla.disk.stall.timeout.ms"),
            snapshot_interval_entries: values.unsigned("ottla.metadata.snapshot.interval.entries"),
            vote_timeout_ms: values.unsigned("controller.quorum.election.timeout.ms").max(100),
            election_backoff_max_ms: values.unsigned("controller.quorum.election.backoff.max.ms"),
            request_timeout_ms: values.unsigned("controller.quorum.request.timeout.ms").max(200),
            retry_backoff_ms: values.unsigned("controller.quorum.retry.backoff.ms").max(1),
            ..QuorumConfig::new(self.data_dir(), self.node_id)
                .with_fetch_timeout_ms(values.unsigned("controller.quorum.fetch.timeout.ms"))
        }
    }

    /// Returns what this node announces about itself to the other members.
    pub fn node_role(&self) -> NodeRole {
        NodeRole {
            is_broker: self.roles() != Roles::Controller,
            is_controller: self.roles() != Roles::Broker,
            is_listed: self.membership.as_ref().is_some_and(|membership| membership.own_node.is_some()),
            auto_join: self.join.is_automatic,
            wants_replicas: self.join.balances_new_brokers,
            rejoins_after_removal: self.join.rejoins_after_removal,
        }
    }

    /// Returns the timeouts for detecting failed brokers. The suspicion timeout applies when a broker's connections
    /// have broken but its host does not refuse new ones, so it may still be alive. It is 1.5 heartbeat intervals,
    /// enough for a live broker to reconnect and send its next heartbeat.
    fn liveness(&self) -> LivenessConfig {
        LivenessConfig {
            heartbeat_interval_ms: self.heartbeat_interval_ms,
            session_timeout_ms: self.session_timeout_ms,
            suspicion_timeout_ms: self.heartbeat_interval_ms.saturating_mul(3) / 2,
        }
    }

    /// Returns the settings for automatic leader rebalancing, or `None` if it is disabled.
    pub fn leader_rebalance(&self) -> Option<LeaderRebalanceConfig> {
        let values = TypedReader(&self.layers);
        values.flag("auto.leader.rebalance.enable").then(|| LeaderRebalanceConfig {
            interval: Duration::from_secs(values.unsigned("leader.imbalance.check.interval.seconds")),
            tolerated_percent: values.size("leader.imbalance.per.broker.percentage"),
        })
    }

    /// The roles that this node runs with.
    pub fn roles(&self) -> Roles {
        self.layers.source().running_roles()
    }

    /// The directory of the metadata log and the node's other files.
    pub fn data_dir(&self) -> &PathBuf {
        &self.log_dirs.metadata_dir
    }

    /// Whether all log directories are cordoned, so that this broker should get no new replicas.
    pub fn is_cordoned(&self) -> bool {
        self.log_dirs.paths.iter().all(|path| self.log_dirs.is_cordoned(path))
    }

    /// Returns the resource limits shared by all logs.
    pub fn shared_limits(&self) -> SharedLimits {
        SharedLimits {
            tail_cache_bytes: self.limits.tail_cache_bytes,
            mapped_bytes: usize::try_from(self.limits.mapped_window_bytes).unwrap_or(usize::MAX),
            decompress_bytes: self.limits.shares.decompress_bytes,
            // The kernel keeps about 3 KiB for an open file and its directory. They get an eighth of the memory.
            open_files_max: self.limits.shares.limit_bytes.map_or(usize::MAX, |limit_bytes| limit_bytes / 8 / 3072),
            ..SharedLimits::default()
        }
    }

    pub fn is_registry_mode_mutable(&self) -> bool {
        !matches!(self.layers.value("ottla.registry.mode.mutability"), Some(Value::Boolean(false)))
    }

    /// Returns the default compatibility level.
    pub fn schema_compatibility(&self) -> registry::CompatibilityLevel {
        let level = self.layers.value("schema.compatibility.level").and_then(|level| level.to_string().parse().ok());
        // The key has a default and was validated, so the fallback is never used.
        level.unwrap_or(registry::CompatibilityLevel::Backward)
    }

    /// Returns all HTTP listeners.
    pub fn http_listeners(&self) -> impl Iterator<Item = &HttpListener> {
        self.http.iter().chain(&self.registry)
    }

    /// Returns the settings for the TLS certificates that the broker must generate before it opens its listeners, if
    /// any.
    pub fn generated_certificates(&self) -> Option<&GeneratedCertificates> {
        // Prefer the HTTP listeners' certificates, which cover all of the broker's host names.
        self.http_listeners().find_map(|http| http.certificates.as_ref()).or(self.certificates.as_ref())
    }
}

/// Returns the conflicts between group settings that are individually valid.
fn group_config_conflicts(group: &GroupConfig) -> Vec<&'static str> {
    let checks = [
        (
            group.min_session_timeout_ms > group.max_session_timeout_ms,
            "group.min.session.timeout.ms is larger than group.max.session.timeout.ms",
        ),
        (group.consumer_assignors.is_empty(), "group.consumer.assignors is empty; set it to uniform,range"),
        (
            group.consumer_heartbeat_interval_ms >= group.consumer_session_timeout_ms,
            "group.consumer.heartbeat.interval.ms must be less than group.consumer.session.timeout.ms",
        ),
    ];
    checks.into_iter().filter_map(|(is_violated, problem)| is_violated.then_some(problem)).collect()
}

impl ConfigSource {
    /// Returns the effective configuration of broker `node_id`, including the dynamic settings in `image`.
    ///
    /// # Errors
    /// The conflicting settings, one message per line.
    pub fn resolve(&self, image: &Image, node_id: i32) -> Result<BrokerConfig, String> {
        BrokerConfig::build(Layers::new(self, image, node_id)).map_err(|problems| problems.join("\n"))
    }
}

impl BrokerConfig {
    /// Builds the static configuration from valid `key=value` assignments.
    #[allow(clippy::unwrap_used)]
    pub fn for_tests(set: &[&str]) -> BrokerConfig {
        let set = set.iter().map(|text| text.to_string()).collect();
        let (source, _) = ConfigSource::load(&crate::ConfigInput { set, ..Default::default() }).unwrap();
        BrokerConfig::build(Layers::static_config(&source)).unwrap()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ConfigInput;

    fn build(set: &[&str], environment: &[(&str, &str)]) -> Result<BrokerConfig, String> {
        let input = ConfigInput {
            set: set.iter().map(|text| text.to_string()).collect(),
            environment: environment.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            ..Default::default()
        };
        let (source, _) = ConfigSource::load(&input).map_err(|error| error.to_string())?;
        BrokerConfig::build(Layers::static_config(&source)).map_err(|problems| problems.join("\n"))
    }

    #[test]
    fn defaults_listen_on_loopback_and_use_a_relative_data_dir() {
        let config = build(&[], &[]).unwrap();
        assert_eq!((config.node_id, config.data_dir().as_path()), (1, std::path::Path::new("ottla-data")));
        let addresses = config.listeners[0].addresses().unwrap();
        assert_eq!(addresses, ["127.0.0.1:9092".parse().unwrap(), "[::1]:9092".parse().unwrap()]);
        assert_eq!(config.connections_max_idle, Duration::from_secs(600));
        assert_eq!(config.group.initial_rebalance_delay_ms, 0);
        assert_eq!(config.suspicious_settings(), [""; 0]);
    }

    #[test]
    fn broker_id_and_node_id_must_agree() {
        assert_eq!(build(&["broker.id=7"], &[]).unwrap().node_id, 7);
        assert_eq!(build(&["broker.id=7", "node.id=7"], &[]).unwrap().node_id, 7);
        assert_eq!(build(&["broker.id=7", "node.id=-1"], &[]).unwrap().node_id, 7);
        assert_eq!(build(&["broker.id=-1", "node.id=-1"], &[]).unwrap().node_id, 1);
        assert!(build(&["broker.id=7", "node.id=8"], &[]).unwrap_err().contains("contradict"));
    }

    #[test]
    fn every_default_can_be_set_explicitly() {
        // Skip `allow.everyone.if.no.acl.found`: setting it explicitly, even to its default of false, requires an
        // authorizer.
        let keys = key_table::broker_keys().filter(|key| key.name != "allow.everyone.if.no.acl.found");
        let all: Vec<String> = keys.filter_map(|key| Some(format!("{}={}", key.name, key.default?))).collect();
        let all: Vec<&str> = all.iter().map(String::as_str).collect();
        build(&all, &[]).unwrap();
    }

    #[test]
    fn advertised_listener_from_the_environment_binds_all_interfaces() {
        let config = build(&[], &[("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:19092")]).unwrap();
        let listener = &config.listeners[0];
        assert_eq!(listener.addresses().unwrap()[0], "0.0.0.0:19092".parse().unwrap());
        assert_eq!(listener.advertised, Some(("kafka".into(), 19092)));
    }

    #[test]
    fn loopback_inter_broker_address_in_a_multi_host_cluster_warns() {
        let warning_count = |nodes: &str, advertised: &str| {
            let nodes = format!("controller.quorum.voters={nodes}");
            let advertised = format!("advertised.listeners={advertised}");
            let listeners = "listeners=PLAINTEXT://:9092,HOST://:19092,CONTROLLER://:9093";
            let map = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT";
            let fixed = ["node.id=1", "controller.listener.names=CONTROLLER", listeners, map];
            let config = build(&[&fixed[..], &[nodes.as_str(), advertised.as_str()]].concat(), &[]).unwrap();
            config
                .suspicious_settings()
                .into_iter()
                .filter(|warning| warning.contains("replication cannot work"))
                .count()
        };
        let (remote, local) = ("1@kafka-1:9093,2@kafka-2:9093", "1@localhost:9093,2@localhost:9094");
        assert_eq!(warning_count(remote, "PLAINTEXT://localhost:9092,HOST://localhost:19092"), 1);
        assert_eq!(warning_count(remote, "PLAINTEXT://kafka-1:9092,HOST://localhost:19092"), 0);
        assert_eq!(warning_count(local, "PLAINTEXT://localhost:9092,HOST://localhost:19092"), 0);
    }

    #[test]
    fn advertising_localhost_on_a_wildcard_listener_warns() {
        let config = build(&["listeners=PLAINTEXT://:9092", "advertised.listeners=PLAINTEXT://localhost:9092"], &[]);
        assert!(config.unwrap().suspicious_settings()[0].contains("on other machines"));
    }
}
