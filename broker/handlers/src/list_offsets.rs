//! ListOffsets: looks up offsets by timestamp.
//!
//! v0 returns segment base offsets, and v1 one offset with its timestamp. v2 adds `read_committed` (KIP-98), v4 leader
//! epochs (KIP-320), v5 OFFSET_NOT_AVAILABLE (KIP-207), v7 the maximum timestamp (KIP-734), v8 the local log start
//! (KIP-405), v9 the latest tiered offset (KIP-1005), v10 a timeout for tiered storage (KIP-1075), and v11 the earliest
//! pending upload (KIP-1023).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use context::Context;
use partition::Partition;
use protocol::ErrorCode;
use protocol::messages::ListOffsetsRequest;
use protocol::messages::list_offsets::*;
use state::acl::{Operation, Resource};
use tokio::time::{Instant, timeout_at};

const READ_COMMITTED: i8 = 1;
/// A consumer's replica id. Other values identify followers and debugging tools.
const CONSUMER_REPLICA_ID: i32 = -1;
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;
/// The first version that supports OFFSET_NOT_AVAILABLE. The next constants give the first version for each special
/// timestamp above.
const FIRST_NOT_AVAILABLE_VERSION: i16 = 5;
const FIRST_MAX_TIMESTAMP_VERSION: i16 = 7;
const FIRST_EARLIEST_LOCAL_VERSION: i16 = 8;
const FIRST_LATEST_TIERED_VERSION: i16 = 9;
const FIRST_EARLIEST_PENDING_VERSION: i16 = 11;

/// How much of the log is visible to the requester.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Isolation {
    LogEnd,
    HighWatermark,
    /// Up to the last stable offset.
    LastStable,
}

/// A lookup result. The offset and timestamp are −1 if nothing matched.
struct TimestampAndOffset {
    offset: i64,
    timestamp: i64,
    leader_epoch: i32,
}

const NOT_FOUND: TimestampAndOffset = TimestampAndOffset { offset: -1, timestamp: -1, leader_epoch: -1 };

pub(crate) async fn handle(context: Context, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let mut topics = Vec::with_capacity(request.topics.len());
    let isolation = match (request.replica_id, request.isolation_level) {
        (CONSUMER_REPLICA_ID, READ_COMMITTED) => Isolation::LastStable,
        (CONSUMER_REPLICA_ID, _) => Isolation::HighWatermark,
        _ => Isolation::LogEnd,
    };
    // Followers and the coordinators of share groups need `ClusterAction` instead of `Describe` on each topic.
    let is_broker =
        request.replica_id > CONSUMER_REPLICA_ID && context.has_cluster_action() || context.is_from_broker();
    let timeout = u64::try_from(request.timeout_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
    let tiered_deadline = Instant::now() + timeout.unwrap_or(context.broker.config().backup.list_offsets_timeout);
    for topic in request.topics {
        let permitted = match is_broker {
            true => Ok(()),
            false => context.check(Operation::Describe, Resource::topic(&topic.name)),
        };
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let mut counts: HashMap<i32, usize> = HashMap::new();
        topic.partitions.iter().for_each(|requested| *counts.entry(requested.partition_index).or_default() += 1);
        for requested in &topic.partitions {
            let Some(count) = counts.remove(&requested.partition_index) else { continue };
            // Reject duplicate partitions, because the client could not tell their results apart.
            let is_duplicate = count > 1;
            partitions.push(match permitted {
                Err(code) => error_result(requested.partition_index, code),
                Ok(()) if is_duplicate => error_result(requested.partition_index, ErrorCode::INVALID_REQUEST),
                Ok(()) => partition_response(&context, &topic.name, requested, isolation, tiered_deadline).await,
            });
        }
        topics.push(ListOffsetsTopicResponse { name: topic.name, partitions });
    }
    ListOffsetsResponse { topics, ..Default::default() }
}

fn error_result(partition_index: i32, error_code: ErrorCode) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse { partition_index, error_code, ..Default::default() }
}

async fn partition_response(
    context: &Context,
    topic: &str,
    requested: &ListOffsetsPartition,
    isolation: Isolation,
    tiered_deadline: Instant,
) -> ListOffsetsPartitionResponse {
    let index = requested.partition_index;
    if !is_supported_timestamp(context.version, requested.timestamp) {
        return error_result(index, ErrorCode::UNSUPPORTED_VERSION);
    }
    let partitions = context.broker.partitions();
    let found = match isolation {
        // A follower truncates its log based on the response, so a deposed leader must not respond. This lookup
        // therefore also requires a valid lease from the controller.
        Isolation::LogEnd => partitions.leader_by_name(topic, index),
        Isolation::HighWatermark | Isolation::LastStable => partitions.leader_for_read_by_name(topic, index),
    };
    let partition = match found {
        Ok(partition) => partition,
        Err(code) => return error_result(index, code),
    };
    if let Err(code) = partition.check_leader_epoch(requested.current_leader_epoch) {
        return error_result(index, code);
    }
    if context.version == 0 {
        let offsets = partition.segment_offsets_before(requested.timestamp, requested.max_num_offsets);
        return ListOffsetsPartitionResponse {
            partition_index: index,
            old_style_offsets: offsets,
            ..Default::default()
        };
    }
    let lookup = find(&partition, requested.timestamp, isolation);
    let found = match partition.tier() {
        Some(_) => timeout_at(tiered_deadline, lookup).await.unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT)),
        None => lookup.await,
    };
    match found {
        Ok(found) => ListOffsetsPartitionResponse {
            partition_index: index,
            offset: found.offset,
            timestamp: found.timestamp,
            leader_epoch: found.leader_epoch,
            ..Default::default()
        },
        Err(ErrorCode::OFFSET_NOT_AVAILABLE) if context.version < FIRST_NOT_AVAILABLE_VERSION => {
            error_result(index, ErrorCode::LEADER_NOT_AVAILABLE)
        }
        Err(code) => error_result(index, code),
    }
}

async fn find(
    partition: &Arc<Partition>,
    timestamp: i64,
    isolation: Isolation,
) -> Result<TimestampAndOffset, ErrorCode> {
    let high_watermark = partition.high_watermark();
    let end = match isolation {
        Isolation::LogEnd => partition.log_end_offset(),
        Isolation::HighWatermark => high_watermark,
        Isolation::LastStable => partition.log().last_stable_offset(high_watermark),
    };
    if isolation != Isolation::LogEnd
        && ![EARLIEST, EARLIEST_LOCAL].contains(&timestamp)
        && !partition.is_high_watermark_current()
    {
        return Err(ErrorCode::OFFSET_NOT_AVAILABLE);
    }
    let at = |offset| TimestampAndOffset { offset, timestamp: -1, leader_epoch: partition.epoch_for_offset(offset) };
    match timestamp {
        LATEST => Ok(TimestampAndOffset { leader_epoch: partition.latest_epoch(), ..at(end) }),
        EARLIEST => Ok(at(partition.log_start_offset())),
        EARLIEST_LOCAL => Ok(at(partition.log().log_start_offset().max(partition.log_start_offset()))),
        MAX_TIMESTAMP => find_by_timestamp(partition, None, end).await,
        LATEST_TIERED => Ok(partition.tier().filter(|tier| tier.manifest.is_some()).map_or(NOT_FOUND, |tier| {
            TimestampAndOffset { leader_epoch: tier.last_epoch.unwrap_or(-1), ..at(tier.end_offset - 1) }
        })),
        EARLIEST_PENDING_UPLOAD if !partition.is_tiering_enabled() => Ok(NOT_FOUND),
        EARLIEST_PENDING_UPLOAD => {
            Ok(at(partition.tier().map_or(partition.log_start_offset(), |tier| tier.end_offset)))
        }
        target_timestamp => find_by_timestamp(partition, Some(target_timestamp), end).await,
    }
}

/// Whether `version` supports this special timestamp. Non-negative timestamps are valid in all versions.
fn is_supported_timestamp(version: i16, timestamp: i64) -> bool {
    match timestamp {
        LATEST | EARLIEST | 0.. => true,
        MAX_TIMESTAMP => version >= FIRST_MAX_TIMESTAMP_VERSION,
        EARLIEST_LOCAL => version >= FIRST_EARLIEST_LOCAL_VERSION,
        LATEST_TIERED => version >= FIRST_LATEST_TIERED_VERSION,
        EARLIEST_PENDING_UPLOAD => version >= FIRST_EARLIEST_PENDING_VERSION,
        _ => false,
    }
}

/// Finds the first record at or after `target_timestamp` (`None`: the largest timestamp), if it is before `end`.
async fn find_by_timestamp(
    partition: &Arc<Partition>,
    target_timestamp: Option<i64>,
    end: i64,
) -> Result<TimestampAndOffset, ErrorCode> {
    let found = Arc::clone(partition).find_by_timestamp(target_timestamp).await?;
    Ok(found.filter(|(offset, _)| *offset < end).map_or(NOT_FOUND, |(offset, timestamp)| TimestampAndOffset {
        offset,
        timestamp,
        leader_epoch: partition.epoch_for_offset(offset),
    }))
}
