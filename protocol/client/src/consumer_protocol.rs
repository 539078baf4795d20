//! Group membership in the consumer protocol (KIP-848). The coordinator assigns partitions, and ConsumerGroupHeartbeat
//! is used to join, stay in the group, acknowledge assignments and leave.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::messages::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestedTopicPartitions,
};
use protocol::{ErrorCode, Uuid};

use crate::classic_membership::{GroupCoordinatorClient, Membership, millis};
use crate::retry::Retries;
use crate::{ClientError, TopicPartition};

/// Member epochs with special meanings.
const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const STATIC_LEAVE_EPOCH: i32 = -2;
/// The ConsumerGroupHeartbeat version to send. In version 0 the coordinator generates the member ids.
const VERSION: i16 = 0;
/// The maximum number of heartbeats that `reconcile` sends while waiting for the assignment to stop changing. The limit
/// is reached only if membership keeps changing; regular heartbeats then pick up the later changes.
const RECONCILE_HEARTBEATS_MAX: usize = 20;

/// The minimum heartbeat interval, used if the coordinator asks for a shorter one.
const MIN_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(10);

/// Partitions by topic id.
type PartitionsByTopicId = BTreeMap<Uuid, Vec<i32>>;

/// The assignment that a member has accepted.
pub(crate) struct AcceptedAssignment {
    by_topic_id: PartitionsByTopicId,
    pub(crate) assigned: Vec<TopicPartition>,
    heartbeat_interval: Duration,
}

impl GroupCoordinatorClient {
    /// Joins the group or resends the subscription, and acknowledges the resulting assignment. The member must already
    /// have revoked its partitions.
    pub(crate) async fn reconcile(&self, membership: &mut Membership) -> Result<AcceptedAssignment, ClientError> {
        let (mut by_topic_id, mut heartbeat_interval) = (PartitionsByTopicId::new(), self.config.heartbeat_interval);
        for _ in 0..RECONCILE_HEARTBEATS_MAX {
            let is_member = membership.generation_id > JOIN_EPOCH;
            let list = |(topic_id, partitions): (&Uuid, &Vec<i32>)| RequestedTopicPartitions {
                topic_id: *topic_id,
                partitions: partitions.clone(),
            };
            let request = ConsumerGroupHeartbeatRequest {
                member_epoch: if is_member { self.epoch.load(Ordering::Relaxed) } else { JOIN_EPOCH },
                rebalance_timeout_ms: millis(self.config.rebalance_timeout),
                subscribed_topic_names: Some(self.config.topics.clone()),
                topic_partitions: Some(by_topic_id.iter().map(list).collect()),
                ..self.base_heartbeat(membership)
            };
            let response = self.send_consumer_heartbeat(&request).await?;
            if let Some(member_id) = response.member_id {
                membership.member_id = member_id;
            }
            membership.generation_id = response.member_epoch;
            let interval_ms = u64::try_from(response.heartbeat_interval_ms).unwrap_or(0);
            heartbeat_interval = Duration::from_millis(interval_ms).max(MIN_HEARTBEAT_INTERVAL);
            match response.assignment.map(parse_assignment) {
                Some(updated) if updated != by_topic_id => by_topic_id = updated,
                _ => break,
            }
        }
        Ok(AcceptedAssignment {
            assigned: self.resolve_topic_names(&by_topic_id).await?,
            by_topic_id,
            heartbeat_interval,
        })
    }

    /// Sends heartbeats until the assignment changes or a heartbeat fails permanently. Returns the reason for stopping.
    pub(crate) async fn heartbeat_until_reassigned(
        &self,
        membership: &Membership,
        accepted: &AcceptedAssignment,
    ) -> ErrorCode {
        let mut retries = Retries::default();
        loop {
            tokio::time::sleep(accepted.heartbeat_interval).await;
            let request = ConsumerGroupHeartbeatRequest {
                member_epoch: self.epoch.load(Ordering::Relaxed),
                ..self.base_heartbeat(membership)
            };
            match self.send_consumer_heartbeat(&request).await.map(|response| response.assignment.map(parse_assignment))
            {
                Ok(Some(by_topic_id)) if by_topic_id != accepted.by_topic_id => {
                    return ErrorCode::REBALANCE_IN_PROGRESS;
                }
                Ok(_) => retries.reset(),
                Err(failure) => {
                    let code = failure.code().unwrap_or(ErrorCode::NETWORK_EXCEPTION);
                    if retries.after(failure).await.is_err() {
                        return code;
                    }
                }
            }
        }
    }

    /// Leaves the group. A static member leaves temporarily and can reclaim its assignment.
    pub(crate) async fn send_leave_heartbeat(&self, membership: &Membership) -> Result<(), ClientError> {
        let member_epoch = if self.config.group_instance_id.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH };
        self.send_consumer_heartbeat(&ConsumerGroupHeartbeatRequest { member_epoch, ..self.base_heartbeat(membership) })
            .await
            .map(drop)
    }

    fn base_heartbeat(&self, membership: &Membership) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group_id: self.config.group_id.clone(),
            member_id: membership.member_id.clone(),
            instance_id: self.config.group_instance_id.clone(),
            ..Default::default()
        }
    }

    async fn send_consumer_heartbeat(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, ClientError> {
        let response = self.send(request, VERSION, Duration::ZERO).await?;
        self.check_with("ConsumerGroupHeartbeat", response.error_code, response.error_message.clone())?;
        self.epoch.store(response.member_epoch, Ordering::Relaxed);
        Ok(response)
    }

    /// Resolves topic ids to names by looking up the subscribed topics, which include every assigned topic.
    async fn resolve_topic_names(&self, by_topic_id: &PartitionsByTopicId) -> Result<Vec<TopicPartition>, ClientError> {
        let names: Vec<&str> = self.config.topics.iter().map(String::as_str).collect();
        let mut resolved = Vec::new();
        if !by_topic_id.is_empty() {
            for topic in self.cluster.topics(Some(&names)).await?.into_iter().flatten() {
                let partitions = by_topic_id.get(&topic.id).into_iter().flatten();
                resolved.extend(partitions.map(|index| TopicPartition::new(Arc::clone(&topic.name), *index)));
            }
        }
        Ok(resolved)
    }
}

fn parse_assignment(assignment: Assignment) -> PartitionsByTopicId {
    let sorted = |mut partitions: Vec<i32>| {
        partitions.sort_unstable();
        partitions
    };
    assignment.topic_partitions.into_iter().map(|topic| (topic.topic_id, sorted(topic.partitions))).collect_map()
}
