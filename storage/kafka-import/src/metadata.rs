//! The state that Kafka's metadata records add up to.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use protocol::Uuid;
use protocol::kraft::{self, MetadataRecord};
use state::acl::{Operation, PatternType, Permission, ResourceType};
use state::cluster::{
    AclBinding, Command, ConfigResource, DelegationToken, QuotaAlteration, QuotaEntity, QuotaValue, ScramAlteration,
    StoredScramCredential,
};

use crate::error::{Result, damaged, unsupported};
use crate::layout::METADATA_LOG;
use crate::metadata_log;

/// The highest `metadata.version` of Kafka 4.4. A later one may change the records of the internal topics too.
const METADATA_VERSION_MAX: i16 = 33;
const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;
const CLIENT_METRICS_RESOURCE: i8 = 16;
const GROUP_RESOURCE: i8 = 32;

pub(crate) type Configs = BTreeMap<ConfigResource, BTreeMap<String, String>>;

#[derive(Default)]
pub(crate) struct Metadata {
    /// The registered brokers and controllers.
    pub(crate) nodes: BTreeSet<i32>,
    pub(crate) topics: BTreeMap<Uuid, Topic>,
    pub(crate) configs: Configs,
    pub(crate) next_producer_id: i64,
    pub(crate) acls: BTreeMap<Uuid, AclBinding>,
    pub(crate) credentials: BTreeMap<String, BTreeMap<i8, Option<StoredScramCredential>>>,
    pub(crate) quotas: BTreeMap<QuotaEntity, BTreeMap<String, Option<QuotaValue>>>,
    tokens: BTreeMap<String, DelegationToken>,
    /// The records of a transaction, which apply only when it ends.
    transaction: Option<Vec<MetadataRecord>>,
}

pub(crate) struct Topic {
    pub(crate) name: String,
    pub(crate) partitions: BTreeMap<i32, Partition>,
}

pub(crate) struct Partition {
    pub(crate) replicas: Vec<i32>,
    pub(crate) leader_epoch: i32,
}

impl Metadata {
    pub(crate) fn read(kafka_dir: &Path) -> Result<Metadata> {
        let (mut metadata, dir) = (Metadata::default(), kafka_dir.join(METADATA_LOG));
        metadata_log::replay(kafka_dir, &mut |record| match record {
            MetadataRecord::FeatureLevel(kraft::FeatureLevelRecord { name, feature_level })
                if name == "metadata.version" && feature_level > METADATA_VERSION_MAX =>
            {
                unsupported(format!("metadata.version {feature_level} is from a later Kafka than 4.4"))
            }
            record => metadata.apply(record).map_or_else(|| damaged(&dir, "a record contradicts the others"), Ok),
        })?;
        metadata.configs.retain(|_, values| !values.is_empty());
        metadata.credentials.retain(|_, values| !values.is_empty());
        metadata.quotas.retain(|_, values| !values.is_empty());
        Ok(metadata)
    }

    /// Returns `None` if the record refers to something that does not exist.
    fn apply(&mut self, record: MetadataRecord) -> Option<()> {
        match (record, &mut self.transaction) {
            (MetadataRecord::BeginTransaction, None) => self.transaction = Some(Vec::new()),
            (MetadataRecord::BeginTransaction, Some(_)) => return None,
            (MetadataRecord::AbortTransaction, _) => drop(self.transaction.take()?),
            (MetadataRecord::EndTransaction, _) => {
                self.transaction.take()?.into_iter().try_for_each(|record| self.apply(record))?
            }
            (record, Some(pending)) => pending.push(record),
            (MetadataRecord::RegisterNode(id), None) => drop(self.nodes.insert(id)),
            (MetadataRecord::UnregisterNode(id), None) => drop(self.nodes.remove(&id)),
            (MetadataRecord::Topic(kraft::TopicRecord { name, topic_id }), None) => {
                self.topics.insert(topic_id, Topic { name, partitions: BTreeMap::new() });
            }
            (MetadataRecord::RemoveTopic(removed), None) => {
                self.configs.remove(&ConfigResource::Topic(self.topics.remove(&removed.id)?.name));
            }
            (MetadataRecord::Partition(record), None) => {
                let partition = Partition { replicas: record.replicas, leader_epoch: record.leader_epoch };
                self.topics.get_mut(&record.topic_id)?.partitions.insert(record.partition_id, partition);
            }
            (MetadataRecord::PartitionChange(change), None) => {
                let partition = self.topics.get_mut(&change.topic_id)?.partitions.get_mut(&change.partition_id)?;
                partition.leader_epoch =
                    partition.leader_epoch.checked_add((change.leader != kraft::SAME_LEADER).into())?;
                partition.replicas = change.replicas.unwrap_or_else(|| std::mem::take(&mut partition.replicas));
            }
            (MetadataRecord::Config(record), None) => self.apply_config(record)?,
            (MetadataRecord::ProducerIds(block), None) => {
                self.next_producer_id = self.next_producer_id.max(block.next_producer_id)
            }
            (record, None) => self.apply_access_control(record)?,
        }
        Some(())
    }

    fn apply_config(&mut self, record: kraft::ConfigRecord) -> Option<()> {
        let resource = match (record.resource_type, record.resource_name) {
            (TOPIC_RESOURCE, name) => ConfigResource::Topic(name),
            (BROKER_RESOURCE, name) if name.is_empty() => ConfigResource::DefaultBroker,
            (BROKER_RESOURCE, name) => ConfigResource::Broker(name.parse().ok()?),
            (CLIENT_METRICS_RESOURCE, name) => ConfigResource::ClientMetrics(name),
            (GROUP_RESOURCE, name) => ConfigResource::Group(name),
            _ => return None,
        };
        let values = self.configs.entry(resource).or_default();
        match record.value {
            Some(value) => values.insert(record.name, value),
            None => values.remove(&record.name),
        };
        Some(())
    }

    fn apply_access_control(&mut self, record: MetadataRecord) -> Option<()> {
        match record {
            MetadataRecord::Acl(acl) => {
                let binding = AclBinding {
                    kind: ResourceType::from_id(acl.resource_type)?,
                    name: acl.resource_name,
                    pattern: PatternType::from_id(acl.pattern_type)?,
                    principal: acl.principal,
                    host: acl.host,
                    operation: Operation::from_id(acl.operation)?,
                    permission: Permission::from_id(acl.permission_type)?,
                };
                self.acls.insert(acl.id, binding);
            }
            MetadataRecord::RemoveAcl(removed) => drop(self.acls.remove(&removed.id)),
            MetadataRecord::ScramCredential(record) => {
                let credential = StoredScramCredential {
                    salt: record.salt.into(),
                    stored_key: record.stored_key.into(),
                    server_key: record.server_key.into(),
                    iterations: record.iterations.try_into().ok()?,
                };
                self.credentials.entry(record.name).or_default().insert(record.mechanism, Some(credential));
            }
            MetadataRecord::RemoveScramCredential(removed) => {
                self.credentials.entry(removed.name).or_default().remove(&removed.mechanism);
            }
            MetadataRecord::ClientQuota(quota) => {
                let entity = QuotaEntity(
                    quota.entity.into_iter().map(|part| (part.entity_type, part.entity_name)).collect_map(),
                );
                let values = self.quotas.entry(entity).or_default();
                if quota.remove {
                    values.remove(&quota.key)
                } else {
                    values.insert(quota.key, Some(QuotaValue(quota.value)))
                };
            }
            MetadataRecord::DelegationToken(record) => {
                let token = DelegationToken {
                    id: record.token_id,
                    owner: record.owner,
                    requester: record.requester,
                    renewers: record.renewers,
                    issue_timestamp_ms: record.issue_timestamp,
                    expiry_timestamp_ms: record.expiration_timestamp,
                    max_timestamp_ms: record.max_timestamp,
                };
                self.tokens.insert(token.id.clone(), token);
            }
            MetadataRecord::RemoveDelegationToken(removed) => drop(self.tokens.remove(&removed.token_id)),
            _ => {}
        }
        Some(())
    }

    /// The commands that create the users, ACLs, quotas and tokens. Unlike snapshot records, commands are validated.
    pub(crate) fn access_control_commands(&self) -> impl Iterator<Item = Command> {
        let users = self.credentials.clone().into_iter().map(|(user, changes)| ScramAlteration { user, changes });
        let quotas = self.quotas.clone().into_iter().map(|(entity, changes)| QuotaAlteration { entity, changes });
        let commands = [
            Command::AlterScramCredentials(users.collect()),
            Command::CreateAcls(self.acls.values().cloned().collect()),
            Command::AlterClientQuotas(quotas.collect()),
        ];
        commands.into_iter().chain(self.tokens.values().cloned().map(Command::CreateDelegationToken))
    }
}
