//! The snapshot format: a metadata image as a list of human-readable records.
//!
//! So that a newer release can open an older snapshot, fields may only be added, each with a default, and old variants
//! must stay readable.

use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::Uuid;
use serde::{Deserialize, Serialize};

use super::acl_binding::AclBinding;
use super::backup_state::{ClusterBackup, PartitionBackup, TopicRestore};
use super::client_quota::{QuotaEntity, QuotaValue};
use super::delegation_token::DelegationToken;
use super::image::{BrokerRegistration, ConfigResource, Image, Topic};
use super::metadata_version::MetadataVersion;
use super::mirror_state::{Mirror, MirroredTopic};
use super::node_state::NodeState;
use super::partition::PartitionState;
use super::scram_credential::StoredScramCredential;
use super::serde_adapters;
use super::topic_types::PartitionId;

/// One record of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// The values that exist once per cluster.
    Cluster {
        /// The cluster's id.
        cluster_id: Option<String>,
        /// Feature levels.
        features: BTreeMap<String, i16>,
        /// The most recently elected controller.
        controller_id: Option<i32>,
        /// The number of controller elections.
        controller_epoch: i32,
        /// The broker epoch that the next broker registration gets.
        next_broker_epoch: i64,
        /// The first unallocated producer ID.
        next_producer_id: i64,
        /// The default `min.insync.replicas`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        min_insync_replicas: Option<i32>,
        /// The default `unclean.leader.election.enable`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        unclean_leader_election: bool,
        /// The metadata version, which determines the commands that the log may contain.
        #[serde(default, skip_serializing_if = "MetadataVersion::is_v1")]
        metadata_version: MetadataVersion,
    },
    /// A registered broker.
    Broker(BrokerRegistration),
    /// A topic.
    Topic {
        /// The topic ID.
        #[serde(with = "serde_adapters::uuid")]
        id: Uuid,
        /// The topic name.
        name: String,
        /// The partitions, by index.
        partitions: Vec<PartitionState>,
        /// See [`Image::follows_default_factor`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        follows_default_factor: bool,
    },
    /// The config overrides of a resource.
    Configs {
        /// The resource.
        resource: ConfigResource,
        /// The values by config key.
        configs: BTreeMap<String, String>,
    },
    /// The quotas of an entity.
    ClientQuotas {
        /// The entity.
        entity: QuotaEntity,
        /// The values by quota key.
        quotas: BTreeMap<String, QuotaValue>,
    },
    /// An ACL.
    Acl(AclBinding),
    /// The credentials of a user.
    ScramCredentials {
        /// The user name.
        user: String,
        /// Keyed by Kafka's SCRAM mechanism code.
        credentials: BTreeMap<i8, StoredScramCredential>,
    },
    /// A delegation token.
    DelegationToken(DelegationToken),
    /// The lifecycle state of a node.
    Node {
        /// The node's ID.
        node_id: i32,
        /// Its state.
        state: NodeState,
    },
    /// The highest node ID that was allocated to a joining node.
    LastAllocatedNodeId(i32),
    /// The cluster-wide state of the backup.
    Backup(ClusterBackup),
    /// What has been uploaded of a partition.
    PartitionBackup { partition: PartitionId, backup: PartitionBackup },
    /// A topic that is being downloaded.
    TopicRestore {
        #[serde(with = "serde_adapters::uuid")]
        topic_id: Uuid,
        restore: TopicRestore,
    },
    /// A mirror.
    Mirror { name: String, mirror: Mirror },
    /// The origin of a topic that a mirror has created.
    MirroredTopic {
        #[serde(with = "serde_adapters::uuid")]
        topic_id: Uuid,
        mirrored: MirroredTopic,
    },
}

/// A snapshot record that no valid image can produce.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum InvalidRecord {
    /// Two topics share an ID or a name, or a topic has no partitions.
    #[error("topic {name} ({id}) contradicts another record or has no partitions")]
    Topic {
        /// The topic name.
        name: String,
        /// The topic ID.
        id: Uuid,
    },
}

impl Image {
    /// The image as records, in a fixed order.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let cluster = Record::Cluster {
            cluster_id: self.cluster_id.as_deref().map(str::to_owned),
            features: (*self.features).clone(),
            controller_id: self.controller_id,
            controller_epoch: self.controller_epoch,
            next_broker_epoch: self.next_broker_epoch,
            next_producer_id: self.next_producer_id,
            min_insync_replicas: self.min_insync_replicas,
            unclean_leader_election: self.unclean_leader_election,
            metadata_version: self.metadata_version,
        };
        let brokers = self.brokers().map(|broker| Record::Broker((**broker).clone()));
        let topics = self.topics().map(|topic| Record::Topic {
            id: topic.id,
            name: topic.name.to_string(),
            partitions: topic.partitions.clone(),
            follows_default_factor: self.follows_default_factor(topic.id),
        });
        let configs = self
            .all_configs()
            .map(|(resource, configs)| Record::Configs { resource: resource.clone(), configs: (**configs).clone() });
        let quotas = self
            .all_quotas()
            .map(|(entity, quotas)| Record::ClientQuotas { entity: entity.clone(), quotas: (**quotas).clone() });
        let acls = self.acls().map(|acl| Record::Acl(acl.clone()));
        let scram = self.all_scram_credentials().map(|(user, credentials)| Record::ScramCredentials {
            user: user.to_owned(),
            credentials: (**credentials).clone(),
        });
        let tokens = self.tokens().map(|token| Record::DelegationToken((**token).clone()));
        let security_records = acls.chain(scram).chain(tokens);
        let nodes = self.node_states().map(|(node_id, state)| Record::Node { node_id, state });
        let last_id =
            (self.last_allocated_node_id > 0).then_some(Record::LastAllocatedNodeId(self.last_allocated_node_id));
        let records = std::iter::once(cluster).chain(brokers).chain(topics).chain(configs).chain(quotas);
        records
            .chain(security_records)
            .chain(nodes)
            .chain(last_id)
            .chain(self.backup_records())
            .chain(self.mirror_records())
    }

    fn mirror_records(&self) -> impl Iterator<Item = Record> {
        let mirrors =
            self.mirrors().map(|(name, mirror)| Record::Mirror { name: name.to_owned(), mirror: (**mirror).clone() });
        let topics = self.mirrored_topics.iter();
        mirrors
            .chain(topics.map(|(id, mirrored)| Record::MirroredTopic { topic_id: *id, mirrored: (**mirrored).clone() }))
    }

    fn backup_records(&self) -> impl Iterator<Item = Record> {
        let partitions = self
            .partition_backups
            .iter()
            .map(|(partition, backup)| Record::PartitionBackup { partition: *partition, backup: (**backup).clone() });
        let restores = self
            .topic_restores
            .iter()
            .map(|(topic_id, restore)| Record::TopicRestore { topic_id: *topic_id, restore: (**restore).clone() });
        self.backup.as_deref().cloned().map(Record::Backup).into_iter().chain(partitions).chain(restores)
    }

    /// Adds a record's content. An image is restored by adding all its records to an empty image.
    pub fn add_record(&mut self, record: Record) -> Result<(), InvalidRecord> {
        match record {
            Record::Cluster {
                cluster_id,
                features,
                controller_id,
                controller_epoch,
                next_broker_epoch,
                next_producer_id,
                min_insync_replicas,
                unclean_leader_election,
                metadata_version,
            } => {
                self.cluster_id = cluster_id.map(Arc::from);
                self.features = Arc::new(features);
                self.controller_id = controller_id;
                self.controller_epoch = controller_epoch;
                self.next_broker_epoch = next_broker_epoch;
                self.next_producer_id = next_producer_id;
                self.min_insync_replicas = min_insync_replicas;
                self.unclean_leader_election = unclean_leader_election;
                self.metadata_version = metadata_version;
            }
            Record::Broker(broker) => {
                Arc::make_mut(&mut self.brokers).insert(broker.broker_id, Arc::new(broker));
            }
            Record::Topic { id, name, partitions, follows_default_factor } => {
                if partitions.is_empty() || self.topic_by_id(id).is_some() || self.topic(&name).is_some() {
                    return Err(InvalidRecord::Topic { name, id });
                }
                self.insert_topic(Topic { id, name: name.into(), partitions });
                if follows_default_factor {
                    self.default_factor_topics.insert(id, ());
                }
            }
            Record::Node { node_id, state } => {
                Arc::make_mut(&mut self.nodes).insert(node_id, state);
            }
            Record::Backup(backup) => self.backup = Some(Arc::new(backup)),
            Record::PartitionBackup { partition, backup } => {
                self.partition_backups.insert(partition, Arc::new(backup));
            }
            Record::TopicRestore { topic_id, restore } => {
                self.topic_restores.insert(topic_id, Arc::new(restore));
            }
            Record::Mirror { name, mirror } => drop(self.mirrors.insert(name.into(), Arc::new(mirror))),
            Record::MirroredTopic { topic_id, mirrored } => {
                self.mirrored_topics.insert(topic_id, Arc::new(mirrored));
            }
            Record::LastAllocatedNodeId(node_id) => self.last_allocated_node_id = node_id,
            Record::Configs { resource, configs } => {
                self.configs.insert(resource, Arc::new(configs));
            }
            Record::ClientQuotas { entity, quotas } => {
                self.quotas.insert(entity, Arc::new(quotas));
            }
            Record::Acl(acl) => {
                self.acls.insert(Arc::new(acl), ());
            }
            Record::ScramCredentials { user, credentials } => {
                self.scram.insert(user.into(), Arc::new(credentials));
            }
            Record::DelegationToken(token) => {
                self.tokens.insert(token.id.as_str().into(), Arc::new(token));
            }
        }
        Ok(())
    }
}
