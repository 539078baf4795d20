//! StreamsGroupHeartbeat as the coordinator receives it, and the checks that need no group state.

use ordered::CollectOrdered;
use std::collections::{BTreeMap, BTreeSet};

use protocol::ErrorCode;
use protocol::internal::streams_group as stored;
use protocol::messages::streams_group_heartbeat::*;

use super::topology::{self, INPUT_PARTITIONS_MAX, SUBTOPOLOGY_ID_MAX_BYTES};
use crate::group::consumer::{JOIN_EPOCH, LEAVE_STATIC_EPOCH};
use crate::group::record::{TaskId, Tasks};
use crate::group::topic_metadata::Topics;
use state::cluster::ApiError;

/// The value of `rebalance_timeout_ms` when it has not changed.
const UNCHANGED: i32 = -1;

/// The effective settings of a streams group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsSettings {
    /// `streams.session.timeout.ms`.
    pub session_timeout_ms: i32,
    /// `streams.heartbeat.interval.ms`.
    pub heartbeat_interval_ms: i32,
    /// `streams.initial.rebalance.delay.ms`: how long a group that was empty waits for more members.
    pub initial_rebalance_delay_ms: i32,
    /// `streams.num.standby.replicas`: the number of standby copies of each stateful task.
    pub standby_replicas: usize,
    /// `streams.rack.aware.assignment.tags`: the client tags in which the copies of a task should differ.
    pub rack_aware_tags: Vec<String>,
    /// `group.streams.max.size`.
    pub max_size: usize,
}

/// A StreamsGroupHeartbeat request with its context.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsHeartbeat {
    /// The request, which must have passed [`StreamsHeartbeat::validate`].
    pub request: StreamsGroupHeartbeatRequest,
    /// Whether the client knows the status for missing client tags (version 1 and up).
    pub supports_tag_status: bool,
    /// The client ID of the request header.
    pub client_id: String,
    /// The client's address in Kafka's format.
    pub client_host: String,
    /// The current topic metadata.
    pub topics: Topics,
    /// The group's settings.
    pub settings: StreamsSettings,
}

impl StreamsHeartbeat {
    /// Runs the checks that need no group state. The messages are Kafka's.
    ///
    /// # Errors
    /// `INVALID_REQUEST` or `STREAMS_INVALID_TOPOLOGY`.
    pub fn validate(request: &StreamsGroupHeartbeatRequest) -> Result<(), ApiError> {
        let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
        let mut subtopologies = request.topology.iter().flat_map(|topology| &topology.subtopologies);
        if subtopologies.any(|subtopology| !subtopology.source_topic_regex.is_empty()) {
            return invalid("Regular expressions for source topics are not supported yet.".into());
        }
        for (name, text) in [
            ("MemberId", Some(&request.member_id)),
            ("GroupId", Some(&request.group_id)),
            ("InstanceId", request.instance_id.as_ref()),
            ("RackId", request.rack_id.as_ref()),
        ] {
            match text {
                Some(text) if text.trim().is_empty() => return invalid(format!("{name} can't be empty.")),
                Some(text) if i16::try_from(text.len()).is_err() => {
                    return invalid(format!("{name} can't be longer than 32767 bytes."));
                }
                _ => {}
            }
        }
        let lists = [
            ("ActiveTasks", &request.active_tasks),
            ("StandbyTasks", &request.standby_tasks),
            ("WarmupTasks", &request.warmup_tasks),
        ];
        let owned = lists.iter().flat_map(|(_, list)| list.iter().flatten()).map(|entry| entry.partitions.len());
        match request.member_epoch {
            _ if owned.sum::<usize>() > INPUT_PARTITIONS_MAX => {
                invalid(format!("A member can't own more than {INPUT_PARTITIONS_MAX} tasks."))
            }
            JOIN_EPOCH if request.rebalance_timeout_ms == UNCHANGED => {
                invalid("RebalanceTimeoutMs must be provided in first request.".into())
            }
            JOIN_EPOCH => {
                match (lists.iter().find(|(_, list)| !list.as_ref().is_some_and(Vec::is_empty)), &request.topology) {
                    (Some((name, _)), _) => invalid(format!("{name} must be empty when (re-)joining.")),
                    (None, None) => invalid("Topology must be non-null when (re-)joining.".into()),
                    (None, Some(topology)) => topology::validate(topology),
                }
            }
            LEAVE_STATIC_EPOCH if request.instance_id.is_none() => invalid("InstanceId can't be null.".into()),
            epoch if epoch < LEAVE_STATIC_EPOCH => {
                invalid(format!("MemberEpoch is {epoch}, but must be greater than or equal to -2."))
            }
            _ if lists.iter().any(|(_, list)| list.is_some() != request.active_tasks.is_some()) => {
                invalid("If one task-type is non-null, all must be non-null.".into())
            }
            _ if request.topology.is_some() => invalid("Topology can only be provided when (re-)joining.".into()),
            _ => Ok(()),
        }
    }

    /// The entries of all three lists of tasks that the member reports running.
    pub(super) fn owned_task_lists(&self) -> impl Iterator<Item = &RequestedTaskIds> {
        let request = &self.request;
        [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks].into_iter().flatten().flatten()
    }

    /// The tasks that the member reports running; `None` if they have not changed since its last report.
    pub(super) fn owned_tasks(&self) -> Option<Tasks> {
        let request = &self.request;
        let tasks = |lists: &[&Option<Vec<RequestedTaskIds>>]| -> BTreeSet<TaskId> {
            let entries = lists.iter().copied().flatten().flatten();
            entries.flat_map(|entry| TaskId::list(&entry.subtopology_id, &entry.partitions)).collect_set()
        };
        request.active_tasks.is_some().then(|| Tasks {
            active: tasks(&[&request.active_tasks]),
            standby: tasks(&[&request.standby_tasks, &request.warmup_tasks]),
        })
    }

    /// Merges the request's fields into the member's known metadata.
    pub(super) fn merge_metadata(
        &self,
        known: &stored::StreamsGroupMemberMetadataValue,
    ) -> stored::StreamsGroupMemberMetadataValue {
        let request = &self.request;
        let endpoint =
            request.user_endpoint.clone().map(|RequestedEndpoint { host, port }| stored::Endpoint { host, port });
        let tags = request.client_tags.as_ref().map(|tags| {
            let sorted = tags.iter().map(|tag| (tag.key.clone(), tag.value.clone())).collect_map();
            sorted.into_iter().map(|(key, value)| stored::KeyValue { key, value }).collect()
        });
        stored::StreamsGroupMemberMetadataValue {
            instance_id: request.instance_id.clone().or_else(|| known.instance_id.clone()),
            rack_id: request.rack_id.clone().or_else(|| known.rack_id.clone()),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: match request.rebalance_timeout_ms {
                UNCHANGED => known.rebalance_timeout_ms,
                timeout_ms => timeout_ms,
            },
            topology_epoch: request.topology.as_ref().map_or(known.topology_epoch, |topology| topology.epoch),
            process_id: request.process_id.as_ref().unwrap_or(&known.process_id).clone(),
            // A joining member sends every field, so there an absent endpoint means that it has none.
            user_endpoint: endpoint
                .or_else(|| known.user_endpoint.clone().filter(|_| request.member_epoch != JOIN_EPOCH)),
            client_tags: tags.unwrap_or_else(|| known.client_tags.clone()),
        }
    }
}

/// Indexes reported offsets by task. Entries that cannot name a task are dropped, which bounds their memory.
pub(super) fn offsets_by_task(offsets: &[TaskOffset]) -> BTreeMap<TaskId, i64> {
    let offsets = offsets.iter().filter(|entry| entry.subtopology_id.len() <= SUBTOPOLOGY_ID_MAX_BYTES);
    offsets
        .map(|entry| {
            (TaskId { subtopology: entry.subtopology_id.as_str().into(), partition: entry.partition }, entry.offset)
        })
        .collect_map()
}
