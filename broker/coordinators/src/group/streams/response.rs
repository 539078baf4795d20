//! Builds the response to the heartbeat of a member that joins or stays.

use ordered::CollectOrdered;
use std::collections::BTreeSet;

use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::streams_group_heartbeat::*;

use super::admission::Admitted;
use super::group::StreamsGroup;
use super::request::StreamsHeartbeat;
use super::topology::{self, Problem};
use crate::group::consumer::{WAITING_INTERVAL_MIN_MS, waiting_interval_ms};
use crate::group::record::{CurrentTasks, TaskId, Tasks};

/// The status codes. A response repeats each status for as long as it holds.
const STALE_TOPOLOGY: i8 = 0;
const MISSING_SOURCE_TOPICS: i8 = 1;
const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
const MISSING_INTERNAL_TOPICS: i8 = 3;
const SHUTDOWN_APPLICATION: i8 = 4;
const ASSIGNMENT_DELAYED: i8 = 5;
const MISSING_CLIENT_TAGS: i8 = 6;
/// How often members report the offsets of their state stores, as in Kafka.
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;
/// Kafka's default. It matters only for warm-up tasks, which the assignor does not use.
const ACCEPTABLE_RECOVERY_LAG: i64 = 10_000;

/// The result of a successful heartbeat.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StreamsHeartbeatOutcome {
    /// The response.
    pub response: StreamsGroupHeartbeatResponse,
    /// The internal topics that the caller must create with the member's permissions.
    pub missing_topics: Vec<CreatableTopic>,
}

impl StreamsHeartbeatOutcome {
    /// Makes the member return soon for its tasks, because the missing topics now exist.
    pub fn on_topics_created(&mut self) {
        let interval_ms = &mut self.response.heartbeat_interval_ms;
        *interval_ms = (*interval_ms).min(i32::try_from(WAITING_INTERVAL_MIN_MS).unwrap_or(i32::MAX));
    }

    /// Adds the reason why the missing topics were not created to the response.
    pub fn on_creation_failed(&mut self, reason: &str) {
        let statuses = self.response.status.iter_mut().flatten();
        for status in statuses.filter(|status| status.status_code == MISSING_INTERNAL_TOPICS) {
            status.status_detail = format!("{}; {reason}", status.status_detail);
        }
    }
}

impl StreamsGroup {
    /// `next` is the member's new state, if it has changed. The heartbeat's records have not been applied yet.
    pub(super) fn respond(
        &self,
        heartbeat: &StreamsHeartbeat,
        admitted: &Admitted,
        next: Option<&CurrentTasks>,
        now_ms: u64,
    ) -> StreamsHeartbeatOutcome {
        let (request, no_tasks) = (&heartbeat.request, CurrentTasks::default());
        let before = self.existing(admitted).map_or(&no_tasks, |member| &member.current);
        let current = next.unwrap_or(before);
        // A member that reports other tasks than it was given may have missed a response, so they are sent again.
        let needs_tasks = request.member_epoch == 0
            || current.assigned != before.assigned
            || admitted.owned.as_ref().is_some_and(|owned| *owned != current.assigned);
        let list = |tasks: &BTreeSet<TaskId>| {
            needs_tasks
                .then(|| TaskId::group(tasks, |subtopology_id, partitions| TaskIds { subtopology_id, partitions }))
        };
        let needs_endpoints = request.endpoint_information_epoch != self.endpoint_epoch;
        let response = StreamsGroupHeartbeatResponse {
            member_id: request.member_id.clone(),
            member_epoch: current.epoch,
            heartbeat_interval_ms: self.next_interval_ms(heartbeat, admitted, now_ms),
            task_offset_interval_ms: TASK_OFFSET_INTERVAL_MS,
            acceptable_recovery_lag: ACCEPTABLE_RECOVERY_LAG,
            status: Some(self.statuses(heartbeat, admitted, now_ms)),
            active_tasks: list(&current.assigned.active),
            standby_tasks: list(&current.assigned.standby),
            warmup_tasks: needs_tasks.then(Vec::new),
            endpoint_information_epoch: self.endpoint_epoch,
            partitions_by_user_endpoint: needs_endpoints.then(|| self.endpoints(admitted, &current.assigned)),
            ..Default::default()
        };
        StreamsHeartbeatOutcome { response, missing_topics: missing_topics(admitted) }
    }

    /// Shortens the interval while the member is about to get tasks.
    fn next_interval_ms(&self, heartbeat: &StreamsHeartbeat, admitted: &Admitted, now_ms: u64) -> i32 {
        let configured_ms = heartbeat.settings.heartbeat_interval_ms;
        let session = self.sessions.get(&heartbeat.request.member_id);
        let shorter_ms = match session.and_then(|session| session.waiting_since_ms) {
            // Kafka Streams gives up on missing source topics after two intervals, so those keep their full length.
            _ if admitted.resolved.tasks.is_err() => None,
            _ if now_ms < self.assign_from_ms => Some((self.assign_from_ms - now_ms).max(WAITING_INTERVAL_MIN_MS)),
            since_ms => since_ms.map(|since_ms| in_steps(waiting_interval_ms(now_ms.saturating_sub(since_ms)))),
        };
        shorter_ms.and_then(|ms| i32::try_from(ms).ok()).map_or(configured_ms, |ms| ms.min(configured_ms))
    }

    /// The texts are Kafka's.
    fn statuses(&self, heartbeat: &StreamsHeartbeat, admitted: &Admitted, now_ms: u64) -> Vec<Status> {
        let mut statuses = Vec::new();
        let mut add = |status_code, status_detail| statuses.push(Status { status_code, status_detail });
        let (own_epoch, epoch) = (admitted.metadata.topology_epoch, admitted.topology.epoch);
        if own_epoch < epoch {
            add(
                STALE_TOPOLOGY,
                format!("The member's topology epoch {own_epoch} is behind the group's topology epoch {epoch}."),
            );
        }
        if now_ms < self.assign_from_ms {
            add(ASSIGNMENT_DELAYED, "Assignment delayed due to the configured initial rebalance delay.".to_owned());
        }
        match &admitted.resolved.tasks {
            Ok(_) => {}
            Err(Problem::MissingSourceTopics(detail)) => add(MISSING_SOURCE_TOPICS, detail.clone()),
            Err(Problem::IncorrectlyPartitioned(detail)) => add(INCORRECTLY_PARTITIONED_TOPICS, detail.clone()),
            Err(Problem::MissingInternalTopics(topics)) => {
                add(
                    MISSING_INTERNAL_TOPICS,
                    format!("Internal topics are missing: {}", topology::summarize(topics.keys())),
                );
            }
        }
        if let Some(member_id) = &self.shutdown_requester {
            let cause = "encountered a fatal error and requested a shutdown for the entire application";
            add(SHUTDOWN_APPLICATION, format!("Streams group member {member_id} {cause}."));
        }
        let required = heartbeat.settings.rack_aware_tags.iter().map(String::as_str);
        let missing: Vec<_> =
            required.filter(|key| admitted.metadata.client_tags.iter().all(|tag| tag.key != *key)).collect();
        if heartbeat.supports_tag_status && !missing.is_empty() {
            let detail = format!(
                "Missing required client tags for rack-aware standby assignment: [{}]. Configure them via \
                 'client.tag.<tagKey>' in your Streams config.",
                missing.join(", ")
            );
            add(MISSING_CLIENT_TAGS, detail);
        }
        statuses
    }

    /// Lists the input partitions of each member that serves interactive queries. `own_tasks` are the sender's.
    fn endpoints(&self, admitted: &Admitted, own_tasks: &Tasks) -> Vec<EndpointToPartitions> {
        let subtopologies = topology::by_id(&admitted.topology);
        let input_partitions = |tasks: &BTreeSet<TaskId>| {
            let mut topics = Vec::new();
            for (id, indexes) in TaskId::group(tasks, |id, indexes| (id, indexes)) {
                for name in subtopologies.get(id.as_str()).into_iter().flat_map(|found| topology::inputs(found)) {
                    // An input topic may have fewer partitions than its subtopology has tasks.
                    let count = admitted.resolved.topics.get(name).map_or(0, |(_, count)| count);
                    let existing = indexes.iter().copied().take_while(|&index| (index.unsigned_abs() as usize) < count);
                    let partitions: Vec<i32> = existing.collect();
                    topics.extend((!partitions.is_empty()).then(|| TopicPartition { topic: name.clone(), partitions }));
                }
            }
            topics
        };
        let others = self.others(admitted).map(|(_, member)| (&member.metadata, &member.current.assigned));
        let entries = others.chain([(&admitted.metadata, own_tasks)]).filter_map(|(metadata, tasks)| {
            let endpoint = metadata.user_endpoint.as_ref()?;
            Some(EndpointToPartitions {
                user_endpoint: Endpoint { host: endpoint.host.clone(), port: endpoint.port },
                active_partitions: input_partitions(&tasks.active),
                standby_partitions: input_partitions(&tasks.standby),
            })
        });
        entries.collect()
    }
}

fn missing_topics(admitted: &Admitted) -> Vec<CreatableTopic> {
    let Err(Problem::MissingInternalTopics(counts)) = &admitted.resolved.tasks else { return Vec::new() };
    let by_name = topology::internal_topics(&admitted.topology).map(|topic| (&topic.name, topic)).collect_map();
    let topics = by_name.into_values().filter_map(|topic| {
        let configs = topic.topic_configs.iter().cloned();
        Some(CreatableTopic {
            num_partitions: *counts.get(&topic.name)?,
            name: topic.name.clone(),
            replication_factor: if topic.replication_factor == 0 { -1 } else { topic.replication_factor },
            configs: configs
                .map(|config| CreatableTopicConfig { name: config.key, value: Some(config.value) })
                .collect(),
            assignments: Vec::new(),
        })
    });
    topics.collect()
}

/// Rounds an interval down to a power-of-two multiple of the minimum, because Kafka Streams logs every change of it.
fn in_steps(interval_ms: u64) -> u64 {
    WAITING_INTERVAL_MIN_MS << (interval_ms / WAITING_INTERVAL_MIN_MS).max(1).ilog2()
}
