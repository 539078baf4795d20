//! Coordinator requests of a classic group member: join, sync, heartbeat, commit and leave.

use ordered::OrderBy;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::internal::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use protocol::messages::heartbeat::HeartbeatRequest;
use protocol::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse};
use protocol::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use protocol::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use protocol::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};

use crate::assignor::Subscriber;
use crate::group_config::{GroupConfig, GroupProtocol};
use crate::{ClientError, Cluster, Connection, TopicPartition};

const PROTOCOL_TYPE: &str = "consumer";
/// The subscription and assignment version. All clients understand version 0, and it has every field needed here.
const CONSUMER_PROTOCOL_VERSION: i16 = 0;
/// The last OffsetCommit version that identifies topics by name rather than by id.
const LAST_NAME_VERSION: i16 = 9;
/// The first LeaveGroup version with a list of members.
const FIRST_BATCHED_LEAVE_VERSION: i16 = 3;

/// A member's handle to its group coordinator.
pub(crate) struct GroupCoordinatorClient {
    pub(crate) cluster: Cluster,
    pub(crate) config: GroupConfig,
    /// The member epoch in the consumer protocol. It can also increase between rebalances.
    pub(crate) epoch: AtomicI32,
    connection: Mutex<Option<Arc<Connection>>>,
}

/// The member id and generation. A rebalance can change both.
#[derive(Clone, Debug)]
pub(crate) struct Membership {
    /// Empty until the coordinator assigns an id.
    pub(crate) member_id: String,
    /// The generation ID, or −1 while the member is not part of a generation.
    pub(crate) generation_id: i32,
}

/// The result of SyncGroup.
pub(crate) struct SyncResult {
    /// This member's partitions.
    pub(crate) assigned: Vec<TopicPartition>,
    /// On the group leader, the partition count per topic that the assignment was based on.
    pub(crate) assigned_counts: Option<BTreeMap<String, i32>>,
}

impl Default for Membership {
    fn default() -> Membership {
        Membership { member_id: String::new(), generation_id: -1 }
    }
}

impl GroupCoordinatorClient {
    pub(crate) fn new(cluster: &Cluster, config: GroupConfig) -> GroupCoordinatorClient {
        GroupCoordinatorClient {
            cluster: cluster.clone(),
            config,
            epoch: AtomicI32::new(-1),
            connection: Mutex::default(),
        }
    }

    /// Sends JoinGroup, which waits for the other members.
    pub(crate) async fn join(&self, member_id: &str) -> Result<JoinGroupResponse, ClientError> {
        let subscription = ConsumerProtocolSubscription { topics: self.config.topics.clone(), ..Default::default() };
        let protocol = JoinGroupRequestProtocol {
            name: self.config.assignor.name().into(),
            metadata: internal::encode(&subscription, CONSUMER_PROTOCOL_VERSION),
        };
        let request = JoinGroupRequest {
            group_id: self.config.group_id.clone(),
            session_timeout_ms: millis(self.config.session_timeout),
            rebalance_timeout_ms: millis(self.config.rebalance_timeout),
            member_id: member_id.into(),
            group_instance_id: self.config.group_instance_id.clone(),
            protocol_type: PROTOCOL_TYPE.into(),
            protocols: vec![protocol],
            reason: None,
        };
        // Allow time for the coordinator to wait for the slowest member and for the initial rebalance delay.
        let max_wait = self.config.rebalance_timeout.saturating_add(self.config.session_timeout);
        self.send(&request, i16::MAX, max_wait).await
    }

    /// Sends SyncGroup, including the computed assignment if this member is the leader, and returns this member's
    /// partitions.
    pub(crate) async fn sync(&self, joined: &JoinGroupResponse) -> Result<SyncResult, ClientError> {
        let is_leader = joined.leader == joined.member_id && !joined.skip_assignment;
        let mut members = Vec::new();
        let mut assigned_counts = None;
        if is_leader {
            members = subscribers(joined)?;
            let topics = members.iter().flat_map(|member| &member.topics);
            assigned_counts = Some(self.partition_counts(topics).await?);
        }
        let assignments = self.config.assignor.assign(members, assigned_counts.as_ref().unwrap_or(&BTreeMap::new()));
        let assignment =
            |(member_id, assigned)| SyncGroupRequestAssignment { member_id, assignment: encode_assignment(assigned) };
        let request = SyncGroupRequest {
            group_id: self.config.group_id.clone(),
            generation_id: joined.generation_id,
            member_id: joined.member_id.clone(),
            group_instance_id: self.config.group_instance_id.clone(),
            protocol_type: Some(PROTOCOL_TYPE.into()),
            protocol_name: Some(self.config.assignor.name().into()),
            assignments: assignments.into_iter().map(assignment).collect(),
        };
        let response = self.send(&request, i16::MAX, self.config.rebalance_timeout).await?;
        self.check("SyncGroup", response.error_code)?;
        Ok(SyncResult { assigned: self.decode_assignment(response.assignment)?, assigned_counts })
    }

    /// Returns the partition count of each topic, omitting topics that do not exist yet.
    pub(crate) async fn partition_counts<'t>(
        &self,
        topics: impl Iterator<Item = &'t String>,
    ) -> Result<BTreeMap<String, i32>, ClientError> {
        let mut names: Vec<&str> = topics.map(String::as_str).collect();
        names.order();
        names.dedup();
        let mut counts = BTreeMap::new();
        for topic in self.cluster.topics(Some(&names)).await? {
            match topic {
                Ok(topic) => {
                    counts.insert(topic.name.to_string(), topic.partition_count());
                }
                Err(error) => tracing::warn!(%error, "cannot read topic metadata; its partitions are not assigned"),
            }
        }
        Ok(counts)
    }

    fn decode_assignment(&self, bytes: Bytes) -> Result<Vec<TopicPartition>, ClientError> {
        // The assignment is empty if the leader omitted this member.
        if bytes.is_empty() {
            return Ok(Vec::new());
        }
        let assignment: ConsumerProtocolAssignment =
            internal::decode_or_newer(bytes).map_err(|error| ClientError::Corrupt {
                what: format!("the assignment of a member of group {}", self.config.group_id),
                reason: error.to_string(),
            })?;
        let mut assigned = Vec::new();
        for topic in assignment.assigned_partitions {
            let name: Arc<str> = topic.topic.into();
            assigned.extend(topic.partitions.into_iter().map(|index| TopicPartition::new(Arc::clone(&name), index)));
        }
        Ok(assigned)
    }

    pub(crate) async fn heartbeat(&self, membership: &Membership) -> Result<(), ClientError> {
        let request = HeartbeatRequest {
            group_id: self.config.group_id.clone(),
            generation_id: membership.generation_id,
            member_id: membership.member_id.clone(),
            group_instance_id: self.config.group_instance_id.clone(),
        };
        let response = self.send(&request, i16::MAX, Duration::ZERO).await?;
        self.check("Heartbeat", response.error_code)
    }

    /// Commits the offsets of the next records to read.
    pub(crate) async fn commit(
        &self,
        membership: &Membership,
        offsets: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), ClientError> {
        let mut topics: BTreeMap<&str, OffsetCommitRequestTopic> = BTreeMap::new();
        for (topic_partition, offset) in offsets {
            let topic = topics.entry(&topic_partition.topic).or_insert_with(|| OffsetCommitRequestTopic {
                name: topic_partition.topic.to_string(),
                ..Default::default()
            });
            topic.partitions.push(OffsetCommitRequestPartition {
                partition_index: topic_partition.partition,
                committed_offset: *offset,
                committed_metadata: Some(String::new()),
                ..Default::default()
            });
        }
        let generation_id_or_member_epoch = match self.config.protocol {
            GroupProtocol::Classic => membership.generation_id,
            GroupProtocol::Consumer => self.epoch.load(Ordering::Relaxed),
        };
        let request = OffsetCommitRequest {
            group_id: self.config.group_id.clone(),
            generation_id_or_member_epoch,
            member_id: membership.member_id.clone(),
            group_instance_id: self.config.group_instance_id.clone(),
            topics: topics.into_values().collect(),
            ..Default::default()
        };
        let response: OffsetCommitResponse = self.send(&request, LAST_NAME_VERSION, Duration::ZERO).await?;
        for topic in response.topics {
            for partition in topic.partitions {
                let operation = format!("OffsetCommit of {}-{}", topic.name, partition.partition_index);
                self.check(&operation, partition.error_code)?;
            }
        }
        Ok(())
    }

    /// Leaves the group, so that the other members need not wait for the session timeout.
    pub(crate) async fn leave(&self, membership: &Membership) -> Result<(), ClientError> {
        let member = MemberIdentity {
            member_id: membership.member_id.clone(),
            group_instance_id: self.config.group_instance_id.clone(),
            reason: None,
        };
        let request = LeaveGroupRequest {
            group_id: self.config.group_id.clone(),
            member_id: membership.member_id.clone(),
            members: vec![member],
        };
        let connection = self.connection().await?;
        let version = connection.version_up_to::<LeaveGroupRequest>(i16::MAX)?;
        let response = connection.send_version(&request, version).await?;
        self.check("LeaveGroup", response.error_code)?;
        if version >= FIRST_BATCHED_LEAVE_VERSION {
            response.members.iter().try_for_each(|member| self.check("LeaveGroup", member.error_code))?;
        }
        Ok(())
    }

    pub(crate) async fn send<R: Request>(
        &self,
        request: &R,
        max_version: i16,
        max_wait: Duration,
    ) -> Result<R::Response, ClientError> {
        let connection = self.connection().await?;
        connection.send_long_poll(request, connection.version_up_to::<R>(max_version)?, max_wait).await
    }

    async fn connection(&self) -> Result<Arc<Connection>, ClientError> {
        if let Some(connection) = self.connection_slot().as_ref().filter(|connection| connection.is_open()) {
            return Ok(Arc::clone(connection));
        }
        let connection = self.cluster.member_connection(&self.config.group_id).await?;
        *self.connection_slot() = Some(Arc::clone(&connection));
        Ok(connection)
    }

    /// Converts an error code to a `Result`. Drops the connection if the broker is no longer the coordinator.
    pub(crate) fn check(&self, operation: &str, code: ErrorCode) -> Result<(), ClientError> {
        self.check_with(operation, code, None)
    }

    /// Like `check`, with the broker's error message.
    pub(crate) fn check_with(
        &self,
        operation: &str,
        code: ErrorCode,
        message: Option<String>,
    ) -> Result<(), ClientError> {
        if code == ErrorCode::NOT_COORDINATOR || code == ErrorCode::COORDINATOR_NOT_AVAILABLE {
            *self.connection_slot() = None;
        }
        ClientError::check(format!("{operation} in group {}", self.config.group_id), code, message)
    }

    fn connection_slot(&self) -> std::sync::MutexGuard<'_, Option<Arc<Connection>>> {
        self.connection.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Decodes the members' subscriptions, which only the group leader receives.
fn subscribers(joined: &JoinGroupResponse) -> Result<Vec<Subscriber>, ClientError> {
    let mut members = Vec::with_capacity(joined.members.len());
    for member in &joined.members {
        let subscription: ConsumerProtocolSubscription =
            internal::decode_or_newer(member.metadata.clone()).map_err(|error| ClientError::Corrupt {
                what: format!("the subscription of member {}", member.member_id),
                reason: error.to_string(),
            })?;
        members.push(Subscriber {
            member_id: member.member_id.clone(),
            group_instance_id: member.group_instance_id.clone(),
            topics: subscription.topics,
        });
    }
    Ok(members)
}

fn encode_assignment(assigned: Vec<TopicPartition>) -> Bytes {
    let mut topics: BTreeMap<Arc<str>, Vec<i32>> = BTreeMap::new();
    assigned
        .into_iter()
        .for_each(|topic_partition| topics.entry(topic_partition.topic).or_default().push(topic_partition.partition));
    let topics =
        topics.into_iter().map(|(topic, partitions)| internal::TopicPartition { topic: topic.to_string(), partitions });
    let assignment = ConsumerProtocolAssignment { assigned_partitions: topics.collect(), user_data: None };
    internal::encode(&assignment, CONSUMER_PROTOCOL_VERSION)
}

pub(crate) fn millis(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}
