//! DeleteRecords: advances log start offsets.

use std::sync::Arc;
use std::time::Duration;

use protocol::ErrorCode;
use protocol::messages::DeleteRecordsRequest;
use protocol::messages::delete_records::*;
use state::acl::{Operation, Resource};
use tokio::time::{Instant, timeout_at};
use tracing::error;

use crate::context::Context;
use crate::disk_work::{self, Writers};
use crate::error::storage_code;
use crate::partition::Partition;

/// The request offset that means the high watermark.
const TO_HIGH_WATERMARK: i64 = -1;

/// Advances each partition's log start offset, waits for all live replicas to follow, and returns the lowest start
/// offset among them.
pub(crate) async fn handle(context: Context, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut moved = Vec::new();
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let permitted = context.check(Operation::Delete, Resource::topic(&topic.name));
        for wanted in topic.partitions {
            let result = match permitted {
                Ok(()) => delete(&context, &topic.name, &wanted).await,
                Err(code) => Err(code),
            };
            let (low_watermark, error_code) = match result {
                Ok((partition, start)) => {
                    moved.push(((topics.len(), partitions.len()), partition, start));
                    (start, ErrorCode::NONE)
                }
                Err(code) => (-1, code),
            };
            let partition_index = wanted.partition_index;
            partitions.push(DeleteRecordsPartitionResult { partition_index, low_watermark, error_code });
        }
        topics.push(DeleteRecordsTopicResult { name: topic.name, partitions });
    }
    if !moved.is_empty() && !remember(&context).await {
        for partition in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            (partition.error_code, partition.low_watermark) = (ErrorCode::KAFKA_STORAGE_ERROR, -1);
        }
        return DeleteRecordsResponse { topics, ..Default::default() };
    }
    for ((topic, place), partition, start) in moved {
        let answer = &mut topics[topic].partitions[place];
        match timeout_at(deadline, deleted_everywhere(&context, &partition, start)).await {
            Ok(low_watermark) => answer.low_watermark = low_watermark,
            Err(_) => (answer.error_code, answer.low_watermark) = (ErrorCode::REQUEST_TIMED_OUT, -1),
        }
    }
    DeleteRecordsResponse { topics, ..Default::default() }
}

/// Waits until every live replica's log starts at or after `start`. Returns the low watermark.
async fn deleted_everywhere(context: &Context, partition: &Arc<Partition>, start: i64) -> i64 {
    loop {
        let image = context.broker.image();
        let (topic_id, index) = partition.key();
        let state = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index));
        let others = state.into_iter().flat_map(|state| &state.replicas);
        let is_living = |id: &&i32| **id != context.broker.node_id() && image.is_alive(**id);
        let followers: Vec<i32> = others.filter(is_living).copied().collect();
        // Nothing to wait for if there are no followers or leadership has moved.
        let Some(moves) = partition.start_moves() else { return start };
        let moved = moves.notified();
        match partition.least_start(&followers) {
            Some(least) if least < start => moved.await,
            least => return least.unwrap_or(start),
        }
    }
}

/// Checkpoints the new start offsets before responding, so that deleted records do not reappear after a crash.
async fn remember(context: &Context) -> bool {
    let broker = Arc::clone(&context.broker);
    let written = disk_work::run(Writers::Administrators, move || broker.partitions().checkpoint()).await;
    match written {
        Ok(Ok(())) => true,
        Ok(Err(error)) => {
            error!(
                %error,
                "failed to write the log start offset checkpoint; deleted records may reappear after a crash"
            );
            false
        }
        Err(_) => false,
    }
}

async fn delete(
    context: &Context,
    topic: &str,
    wanted: &DeleteRecordsPartition,
) -> Result<(Arc<Partition>, i64), ErrorCode> {
    let partition = context.broker.partitions().leader_by_name(topic, wanted.partition_index)?;
    if partition.is_internal() {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let config = partition.log().config();
    if config.compact && !config.delete {
        // A compact-only log must retain every key. A log with no cleanup policy does allow explicit deletion.
        return Err(ErrorCode::POLICY_VIOLATION);
    }
    let high_watermark = partition.high_watermark();
    let offset = if wanted.offset == TO_HIGH_WATERMARK { high_watermark } else { wanted.offset };
    if offset < 0 || offset > high_watermark {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    let at = Arc::clone(&partition);
    let moved = disk_work::run(Writers::Administrators, move || at.delete_records(offset)).await;
    match moved {
        Ok(Ok(start)) => Ok((partition, start)),
        Ok(Err(error)) => Err(storage_code(&partition, "delete records", &error)),
        Err(_) => Err(ErrorCode::KAFKA_STORAGE_ERROR),
    }
}
