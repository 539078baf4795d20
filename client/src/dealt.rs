//! Group membership in the consumer protocol (KIP-848). The coordinator assigns partitions, and ConsumerGroupHeartbeat
//! is used to join, stay in the group, acknowledge assignments and leave.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use protocol::messages::consumer_group_heartbeat::{
    Assignment, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, RequestedTopicPartitions,
};
use protocol::{ErrorCode, Uuid};

use crate::membership::{Coordinator, Identity, millis};
use crate::retry::Retries;
use crate::{ClientError, TopicPartition};

/// Member epochs with special meanings.
const JOINS: i32 = 0;
const LEAVES: i32 = -1;
const LEAVES_FOR_NOW: i32 = -2;
/// In version 0 the coordinator generates the member ids.
const VERSION: i16 = 0;
/// The maximum number of heartbeats spent waiting for a stable assignment. It is reached only while membership keeps
/// changing; later changes arrive with regular heartbeats.
const ANSWERS_MAX: usize = 20;

/// The lower bound on the heartbeat interval that the coordinator requests.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(10);

/// Partitions by topic id.
type Dealt = BTreeMap<Uuid, Vec<i32>>;

/// The assignment that a member has accepted.
pub(crate) struct Taken {
    dealt: Dealt,
    pub(crate) assigned: Vec<TopicPartition>,
    heartbeat_interval: Duration,
}

impl Coordinator {
    /// Joins the group or resends the subscription, and acknowledges the resulting assignment. The member must already
    /// have revoked its partitions.
    pub(crate) async fn take(&self, identity: &mut Identity) -> Result<Taken, ClientError> {
        let (mut dealt, mut heartbeat_interval) = (Dealt::new(), self.config.heartbeat_interval);
        for _ in 0..ANSWERS_MAX {
            let is_member = identity.generation_id > JOINS;
            let list = |(topic_id, partitions): (&Uuid, &Vec<i32>)| RequestedTopicPartitions {
                topic_id: *topic_id,
                partitions: partitions.clone(),
            };
            let request = ConsumerGroupHeartbeatRequest {
                member_epoch: if is_member { self.epoch.load(Ordering::Relaxed) } else { JOINS },
                rebalance_timeout_ms: millis(self.config.rebalance_timeout),
                subscribed_topic_names: Some(self.config.topics.clone()),
                topic_partitions: Some(dealt.iter().map(list).collect()),
                ..self.says(identity)
            };
            let answer = self.say(&request).await?;
            if let Some(member_id) = answer.member_id {
                identity.member_id = member_id;
            }
            identity.generation_id = answer.member_epoch;
            let wanted_ms = u64::try_from(answer.heartbeat_interval_ms).unwrap_or(0);
            heartbeat_interval = Duration::from_millis(wanted_ms).max(SHORTEST_INTERVAL);
            match answer.assignment.map(read) {
                Some(more) if more != dealt => dealt = more,
                _ => break,
            }
        }
        Ok(Taken { assigned: self.names_of(&dealt).await?, dealt, heartbeat_interval })
    }

    /// Sends heartbeats until the assignment changes or a heartbeat fails for good. Returns the reason.
    pub(crate) async fn beat_until_dealt(&self, identity: &Identity, taken: &Taken) -> ErrorCode {
        let mut retries = Retries::default();
        loop {
            tokio::time::sleep(taken.heartbeat_interval).await;
            let request = ConsumerGroupHeartbeatRequest {
                member_epoch: self.epoch.load(Ordering::Relaxed),
                ..self.says(identity)
            };
            match self.say(&request).await.map(|answer| answer.assignment.map(read)) {
                Ok(Some(dealt)) if dealt != taken.dealt => return ErrorCode::REBALANCE_IN_PROGRESS,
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
    pub(crate) async fn say_goodbye(&self, identity: &Identity) -> Result<(), ClientError> {
        let member_epoch = if self.config.group_instance_id.is_some() { LEAVES_FOR_NOW } else { LEAVES };
        self.say(&ConsumerGroupHeartbeatRequest { member_epoch, ..self.says(identity) }).await.map(drop)
    }

    fn says(&self, identity: &Identity) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group_id: self.config.group_id.clone(),
            member_id: identity.member_id.clone(),
            instance_id: self.config.group_instance_id.clone(),
            ..Default::default()
        }
    }

    async fn say(
        &self,
        request: &ConsumerGroupHeartbeatRequest,
    ) -> Result<ConsumerGroupHeartbeatResponse, ClientError> {
        let answer = self.send(request, VERSION, Duration::ZERO).await?;
        self.check_with("ConsumerGroupHeartbeat", answer.error_code, answer.error_message.clone())?;
        self.epoch.store(answer.member_epoch, Ordering::Relaxed);
        Ok(answer)
    }

    /// Resolves topic ids to names. Every assigned topic is in the subscription.
    async fn names_of(&self, dealt: &Dealt) -> Result<Vec<TopicPartition>, ClientError> {
        let names: Vec<&str> = self.config.topics.iter().map(String::as_str).collect();
        let mut places = Vec::new();
        if !dealt.is_empty() {
            for topic in self.cluster.topics(Some(&names)).await?.into_iter().flatten() {
                let partitions = dealt.get(&topic.id).into_iter().flatten();
                places.extend(partitions.map(|index| TopicPartition::new(Arc::clone(&topic.name), *index)));
            }
        }
        Ok(places)
    }
}

fn read(assignment: Assignment) -> Dealt {
    let sorted = |mut partitions: Vec<i32>| {
        partitions.sort_unstable();
        partitions
    };
    assignment.topic_partitions.into_iter().map(|topic| (topic.topic_id, sorted(topic.partitions))).collect()
}
