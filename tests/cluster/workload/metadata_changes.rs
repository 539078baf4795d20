//! A stream of metadata changes and offset commits, and a ledger of their expected effects.
//!
//! A request that fails may still be applied later. Therefore every topic, ACL, setting and group has a name of its own and
//! is created once and deleted at most once, and a name whose request failed is not checked.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use protocol::ErrorCode;
use protocol::messages::create_acls::AclCreation;
use protocol::messages::create_topics::CreatableTopic;
use protocol::messages::delete_acls::DeleteAclsFilter;
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{
    CreateAclsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteTopicsRequest, FindCoordinatorRequest,
    IncrementalAlterConfigsRequest, OffsetCommitRequest,
};
use test_support::supervisor::request;
use tokio::sync::Mutex;

use super::BUSY_TOPIC;

const INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of topics and ACLs that the workload keeps. Beyond it, the oldest topic or ACL is deleted.
const DELETABLE_MAX: usize = 10;
const TIMEOUT_MS: i32 = 4000;
pub(super) const TOPIC_RESOURCE: i8 = 2;
/// The topic config that this workload alters.
pub(super) const SETTING: &str = "retention.bytes";
const LITERAL: i8 = 3;
const READ: i8 = 3;
const ALLOW: i8 = 3;
const ANY: i8 = 1;

/// A piece of cluster state that is either present or absent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MetadataItem {
    Topic(String),
    /// This topic has a value for [`SETTING`].
    Setting(String),
    /// An ACL for this principal.
    Acl(String),
    /// A group with a committed offset.
    Group(String),
}

/// The metadata that must and must not exist, given the changes that the cluster has acknowledged.
#[derive(Default)]
pub(super) struct Ledger {
    pub(super) present: BTreeSet<MetadataItem>,
    pub(super) absent: BTreeSet<MetadataItem>,
    /// The number of acknowledged changes that were written to the metadata log.
    pub(super) acknowledged: u64,
    pub(super) is_paused: bool,
    /// Topics and ACLs that exist, oldest first.
    deletable: VecDeque<MetadataItem>,
}

/// Sends metadata changes to random nodes until the task is aborted. Keeps `ledger` locked during each change, so no
/// change is in flight while another task holds the lock.
pub(super) async fn run(addresses: Vec<String>, ledger: Arc<Mutex<Ledger>>, mut rng: Rng) {
    for number in 0..u64::MAX {
        tokio::time::sleep(INTERVAL).await;
        let mut ledger = ledger.lock().await;
        if !ledger.is_paused {
            let address = &addresses[rng.usize(..addresses.len())];
            ledger.apply_random_change(address, number, &mut rng).await;
        }
    }
}

impl Ledger {
    async fn apply_random_change(&mut self, address: &str, number: u64, rng: &mut Rng) {
        if self.deletable.len() > DELETABLE_MAX
            && let Some(item) = self.deletable.pop_front()
        {
            self.present.remove(&item);
            if let MetadataItem::Topic(name) = &item {
                self.present.remove(&MetadataItem::Setting(name.clone()));
            }
            if delete(address, &item).await == Ok(ErrorCode::NONE) {
                self.absent.insert(item);
                self.acknowledged += 1;
            }
            return;
        }
        let item = match (rng.u8(0..5), self.deletable.back()) {
            (0..4, Some(MetadataItem::Topic(name))) if !self.present.contains(&MetadataItem::Setting(name.clone())) => {
                MetadataItem::Setting(name.clone())
            }
            (0..2, _) => MetadataItem::Topic(format!("topic-{number}")),
            (2..4, _) => MetadataItem::Acl(format!("User:user-{number}")),
            _ => MetadataItem::Group(format!("group-{number}")),
        };
        if create(address, &item).await == Ok(ErrorCode::NONE) {
            self.acknowledged += u64::from(!matches!(item, MetadataItem::Group(_)));
            if matches!(item, MetadataItem::Topic(_) | MetadataItem::Acl(_)) {
                self.deletable.push_back(item.clone());
            }
            self.present.insert(item);
        }
    }
}

async fn create(address: &str, item: &MetadataItem) -> Result<ErrorCode, String> {
    match item {
        MetadataItem::Topic(name) => create_topic(address, name).await,
        MetadataItem::Setting(topic) => set_retention_bytes(address, topic, 1 << 30).await,
        MetadataItem::Acl(principal) => {
            let creation = AclCreation {
                resource_type: TOPIC_RESOURCE,
                resource_name: BUSY_TOPIC.into(),
                resource_pattern_type: LITERAL,
                principal: principal.clone(),
                host: "*".into(),
                operation: READ,
                permission_type: ALLOW,
            };
            Ok(request(address, &CreateAclsRequest { creations: vec![creation] }).await?.results[0].error_code)
        }
        MetadataItem::Group(group) => commit_offset(address, group).await,
    }
}

async fn delete(address: &str, item: &MetadataItem) -> Result<ErrorCode, String> {
    match item {
        MetadataItem::Topic(name) => delete_topic(address, name).await,
        MetadataItem::Acl(principal) => {
            let filter = DeleteAclsFilter {
                resource_type_filter: ANY,
                pattern_type_filter: ANY,
                principal_filter: Some(principal.clone()),
                operation: ANY,
                permission_type: ANY,
                ..Default::default()
            };
            let result = request(address, &DeleteAclsRequest { filters: vec![filter] }).await?.filter_results.remove(0);
            // A node with stale metadata does not know the ACL yet and deletes nothing. Treat that as a failed request.
            let error = result.matching_acls.first().ok_or("no ACL matched")?.error_code;
            Ok(if result.error_code.is_error() { result.error_code } else { error })
        }
        MetadataItem::Setting(_) | MetadataItem::Group(_) => unreachable!("only topics and ACLs are deleted"),
    }
}

/// Creates a topic with one partition and the default number of replicas.
pub(crate) async fn create_topic(address: &str, name: &str) -> Result<ErrorCode, String> {
    let topic = CreatableTopic { name: name.into(), num_partitions: 1, replication_factor: -1, ..Default::default() };
    let create = CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };
    Ok(request(address, &create).await?.topics[0].error_code)
}

pub(crate) async fn delete_topic(address: &str, name: &str) -> Result<ErrorCode, String> {
    let topic = DeleteTopicState { name: Some(name.into()), ..Default::default() };
    let delete = DeleteTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };
    Ok(request(address, &delete).await?.responses[0].error_code)
}

pub(crate) async fn set_retention_bytes(address: &str, topic: &str, bytes: u64) -> Result<ErrorCode, String> {
    let configs = vec![AlterableConfig { name: SETTING.into(), value: Some(bytes.to_string()), ..Default::default() }];
    let resource = AlterConfigsResource { resource_type: TOPIC_RESOURCE, resource_name: topic.into(), configs };
    let alter = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    Ok(request(address, &alter).await?.responses[0].error_code)
}

pub(super) async fn commit_offset(address: &str, group: &str) -> Result<ErrorCode, String> {
    let find = FindCoordinatorRequest { coordinator_keys: vec![group.into()], ..Default::default() };
    let coordinator = request(address, &find).await?.coordinators.remove(0);
    if coordinator.error_code.is_error() {
        return Ok(coordinator.error_code);
    }
    let metadata = super::metadata_image::metadata(address).await?;
    let busy = metadata.topics.iter().find(|topic| topic.name.as_deref() == Some(BUSY_TOPIC));
    let topic = OffsetCommitRequestTopic {
        name: BUSY_TOPIC.into(),
        topic_id: busy.ok_or("the topic is unknown")?.topic_id,
        partitions: vec![OffsetCommitRequestPartition { committed_offset: 1, ..Default::default() }],
    };
    let commit = OffsetCommitRequest {
        group_id: group.into(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };
    let response = request(&format!("{}:{}", coordinator.host, coordinator.port), &commit).await?;
    Ok(response.topics[0].partitions[0].error_code)
}
