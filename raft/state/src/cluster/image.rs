//! The metadata image and its accessors.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::acl_binding::AclBinding;
use super::backup_state::{ClusterBackup, PartitionBackup, TopicRestore};
use super::client_quota::{QuotaEntity, Quotas};
use super::cow_map::SharedMap;
use super::delegation_token::DelegationToken;
use super::metadata_version::MetadataVersion;
use super::mirror_state::{Mirror, MirroredTopic};
use super::node_state::NodeState;
use super::partition::PartitionState;
use super::scram_credential::ScramCredentials;
use super::serde_adapters;
use super::topic_types::PartitionId;

/// A snapshot of the cluster metadata. Cloning only increments a few reference counts, regardless of size.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Image {
    pub(super) cluster_id: Option<Arc<str>>,
    pub(super) features: Arc<BTreeMap<String, i16>>,
    pub(super) metadata_version: MetadataVersion,
    pub(super) controller_id: Option<i32>,
    pub(super) controller_epoch: i32,
    pub(super) brokers: Arc<BTreeMap<i32, Arc<BrokerRegistration>>>,
    pub(super) next_broker_epoch: i64,
    pub(super) nodes: Arc<BTreeMap<i32, NodeState>>,
    pub(super) last_allocated_node_id: i32,
    pub(super) default_factor_topics: SharedMap<Uuid, ()>,
    pub(super) topics: SharedMap<Arc<str>, Arc<Topic>>,
    pub(super) topics_by_id: SharedMap<Uuid, Arc<Topic>>,
    /// Topic names that contain '.' or '_', keyed by the name with '.' replaced by '_', to detect metric name
    /// collisions.
    pub(super) metric_names: SharedMap<Arc<str>, Arc<str>>,
    pub(super) partition_count: usize,
    pub(super) configs: SharedMap<ConfigResource, Configs>,
    pub(super) quotas: SharedMap<QuotaEntity, Quotas>,
    pub(super) acls: SharedMap<Arc<AclBinding>, ()>,
    /// Keyed by user name.
    pub(super) scram: SharedMap<Arc<str>, ScramCredentials>,
    /// Keyed by token ID.
    pub(super) tokens: SharedMap<Arc<str>, Arc<DelegationToken>>,
    pub(super) backup: Option<Arc<ClusterBackup>>,
    pub(super) partition_backups: SharedMap<PartitionId, Arc<PartitionBackup>>,
    /// Keyed by topic ID.
    pub(super) topic_restores: SharedMap<Uuid, Arc<TopicRestore>>,
    pub(super) mirrors: SharedMap<Arc<str>, Arc<Mirror>>,
    /// Keyed by topic ID.
    pub(super) mirrored_topics: SharedMap<Uuid, Arc<MirroredTopic>>,
    pub(super) next_producer_id: i64,
    /// The controller's static `min.insync.replicas`, used where there is no override.
    pub(super) min_insync_replicas: Option<i32>,
    /// The controller's static `unclean.leader.election.enable`, used where there is no override.
    pub(super) unclean_leader_election: bool,
    pub(super) applied_index: u64,
}

/// The dynamic config overrides of one resource: config key to value.
pub type Configs = Arc<BTreeMap<String, String>>;

impl Image {
    /// The cluster's ID, or `None` until the first command in the metadata log has been applied.
    pub fn cluster_id(&self) -> Option<&str> {
        self.cluster_id.as_deref()
    }

    /// Feature levels the cluster has agreed on (KIP-584).
    pub fn features(&self) -> &BTreeMap<String, i16> {
        &self.features
    }

    /// The metadata version in use: the newest one that every member of the cluster supports.
    pub fn metadata_version(&self) -> MetadataVersion {
        self.metadata_version
    }

    /// The broker that was last elected controller.
    pub fn controller_id(&self) -> Option<i32> {
        self.controller_id
    }

    /// The number of controller elections so far. Brokers use it to fence a stale controller.
    pub fn controller_epoch(&self) -> i32 {
        self.controller_epoch
    }

    /// The index of the last metadata log entry applied to this image.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// Records that all entries up to `index` are applied. Called by the owner of the metadata log.
    pub fn set_applied_index(&mut self, index: u64) {
        self.applied_index = index;
    }

    /// All registered brokers, by ascending ID.
    pub fn brokers(&self) -> impl Iterator<Item = &Arc<BrokerRegistration>> {
        self.brokers.values()
    }

    /// The registration of one broker.
    pub fn broker(&self, broker_id: i32) -> Option<&Arc<BrokerRegistration>> {
        self.brokers.get(&broker_id)
    }

    /// The number of topics.
    pub fn topic_count(&self) -> usize {
        self.topics.len()
    }

    /// The total number of partitions.
    pub fn partition_count(&self) -> usize {
        self.partition_count
    }

    /// A topic by name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    /// A topic by id.
    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<Topic>> {
        self.topics_by_id.get(&id)
    }

    /// All topics, in name order.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.iter().map(|(_, topic)| topic)
    }

    /// Whether a topic gains replicas up to `default.replication.factor` as brokers join. That holds for a topic that got
    /// the default factor on a cluster too small for three replicas, or lost replicas when brokers were removed, until a
    /// client changes its factor.
    pub fn follows_default_factor(&self, topic_id: Uuid) -> bool {
        self.default_factor_topics.get(&topic_id).is_some()
    }

    /// The config overrides of a resource, or `None` when it has none.
    pub fn configs(&self, resource: &ConfigResource) -> Option<&Configs> {
        self.configs.get(resource)
    }

    /// The value of one config override of a resource.
    pub fn config(&self, resource: &ConfigResource, key: &str) -> Option<&str> {
        self.configs.get(resource)?.get(key).map(String::as_str)
    }

    /// The config overrides of one topic. Allocates, so avoid this method on the produce and fetch paths.
    pub fn topic_configs(&self, name: &str) -> Option<&Configs> {
        self.configs.get(&ConfigResource::Topic(name.to_owned()))
    }

    /// Every resource that has overrides.
    pub fn all_configs(&self) -> impl Iterator<Item = (&ConfigResource, &Configs)> {
        self.configs.iter()
    }

    /// The client metrics subscriptions (KIP-714) and their settings, in name order.
    pub fn client_metrics(&self) -> impl Iterator<Item = (&str, &Configs)> {
        self.configs.iter_from(&ConfigResource::ClientMetrics(String::new())).filter_map(|(resource, configs)| {
            match resource {
                ConfigResource::ClientMetrics(name) => Some((name.as_str(), configs)),
                _ => None,
            }
        })
    }

    /// The first producer ID that has not been allocated.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }

    /// Whether a broker is registered and not fenced.
    pub fn is_alive(&self, broker_id: i32) -> bool {
        self.brokers.get(&broker_id).is_some_and(|broker| !broker.fenced)
    }

    /// Whether a broker may lead or be in an ISR: it is unfenced and not in controlled shutdown.
    pub fn is_active(&self, broker_id: i32) -> bool {
        self.brokers.get(&broker_id).is_some_and(|broker| !broker.fenced && !broker.in_controlled_shutdown)
    }

    pub(super) fn insert_topic(&mut self, topic: Topic) {
        let topic = Arc::new(topic);
        if let Some(key) = metric_name(&topic.name) {
            self.metric_names.insert(key, Arc::clone(&topic.name));
        }
        self.partition_count += topic.partitions.len();
        self.topics_by_id.insert(topic.id, Arc::clone(&topic));
        if let Some(old) = self.topics.insert(Arc::clone(&topic.name), topic) {
            self.partition_count -= old.partitions.len();
        }
    }

    pub(super) fn remove_topic(&mut self, id: Uuid) -> Option<Arc<Topic>> {
        let topic = self.topics_by_id.remove(&id)?;
        self.topics.remove(&*topic.name);
        self.default_factor_topics.remove(&id);
        self.topic_restores.remove(&id);
        self.mirrored_topics.remove(&id);
        for partition in 0..topic.partition_count() {
            self.partition_backups.remove(&PartitionId { topic_id: id, partition });
        }
        if let Some(key) = metric_name(&topic.name) {
            self.metric_names.remove(&*key);
        }
        self.partition_count -= topic.partitions.len();
        self.configs.remove(&ConfigResource::Topic(topic.name.to_string()));
        Some(topic)
    }

    /// An existing topic, other than `name` itself, whose metrics would have the same name.
    pub(super) fn colliding_topic(&self, name: &str) -> Option<&Arc<str>> {
        self.metric_names.get(&*metric_name(name)?).filter(|other| &***other != name)
    }
}

/// Returns the topic's name as it appears in metrics, where Kafka's reporters replace '.' with '_'. Returns `None` for
/// a name with neither character, which cannot collide with another topic's.
fn metric_name(topic: &str) -> Option<Arc<str>> {
    topic.contains(['.', '_']).then(|| topic.replace('.', "_").into())
}

/// A topic. Immutable: a change creates a new value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The topic ID; never zero and never reused.
    pub id: Uuid,
    /// The topic name.
    pub name: Arc<str>,
    /// The partitions, by index.
    pub partitions: Vec<PartitionState>,
}

impl Topic {
    /// A partition by its index.
    pub fn partition(&self, index: i32) -> Option<&PartitionState> {
        self.partitions.get(usize::try_from(index).ok()?)
    }

    /// The partition count as the protocol's `i32`.
    pub fn partition_count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }
}

/// The registration of a broker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerRegistration {
    /// The broker's `node.id`.
    pub broker_id: i32,
    /// The broker epoch, from a cluster-wide counter. Distinguishes incarnations of a broker.
    pub epoch: i64,
    /// A unique ID that the broker generates at each startup, to tell its restarts apart.
    #[serde(with = "serde_adapters::uuid")]
    pub incarnation_id: Uuid,
    /// The data directory ID from `meta.properties`.
    #[serde(with = "serde_adapters::uuid")]
    pub directory_id: Uuid,
    /// The advertised listeners.
    pub listeners: Vec<Listener>,
    /// The broker's `broker.rack`.
    pub rack: Option<String>,
    /// A fenced broker leads nothing and is in no ISR.
    pub fenced: bool,
    /// The broker has given up its leaderships and is stopping. Only a new incarnation can become active again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_controlled_shutdown: bool,
}

impl BrokerRegistration {
    /// Returns the listener called `name`.
    pub fn listener(&self, name: &str) -> Option<&Listener> {
        self.listeners.iter().find(|listener| listener.name == name)
    }
}

/// An advertised address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    /// The listener's name, such as `PLAINTEXT` or `EXTERNAL`.
    pub name: String,
    /// Host name or address.
    pub host: String,
    /// TCP port.
    pub port: u16,
    /// The listener's security protocol.
    pub security_protocol: SecurityProtocol,
}

/// The security protocol of a listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SecurityProtocol {
    /// Neither encrypted nor authenticated.
    Plaintext,
    /// TLS.
    Ssl,
    /// SASL without encryption.
    SaslPlaintext,
    /// SASL over TLS.
    SaslSsl,
}

impl SecurityProtocol {
    /// The number that identifies this security protocol on the wire.
    pub fn id(self) -> i16 {
        match self {
            SecurityProtocol::Plaintext => 0,
            SecurityProtocol::Ssl => 1,
            SecurityProtocol::SaslPlaintext => 2,
            SecurityProtocol::SaslSsl => 3,
        }
    }

    /// The name used in `listener.security.protocol.map`.
    pub fn name(self) -> &'static str {
        match self {
            SecurityProtocol::Plaintext => "PLAINTEXT",
            SecurityProtocol::Ssl => "SSL",
            SecurityProtocol::SaslPlaintext => "SASL_PLAINTEXT",
            SecurityProtocol::SaslSsl => "SASL_SSL",
        }
    }
}

/// A resource that can have config overrides.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ConfigResource {
    /// One topic.
    Topic(String),
    /// One broker.
    Broker(i32),
    /// The cluster-wide defaults for all brokers.
    DefaultBroker,
    /// One group (KIP-848).
    Group(String),
    /// A client metrics subscription (KIP-714). Must be the last variant, because [`Image::client_metrics`] expects
    /// these resources to sort last.
    ClientMetrics(String),
}

impl fmt::Display for ConfigResource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigResource::Topic(name) => write!(f, "topic {name}"),
            ConfigResource::Broker(id) => write!(f, "broker {id}"),
            ConfigResource::DefaultBroker => f.write_str("all brokers"),
            ConfigResource::Group(id) => write!(f, "group {id}"),
            ConfigResource::ClientMetrics(name) => write!(f, "client metrics {name}"),
        }
    }
}
