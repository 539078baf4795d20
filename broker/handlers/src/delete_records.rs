//! DeleteRecords: advances log start offsets.

use std::sync::Arc;
use std::time::Duration;

use backup::delete_tiered_records;
use config::check_unprotected;
use context::Context;
use foundation::disk_pool::{self, WriterClass};
use foundation::error::storage_error_code;
use ordered::CollectOrdered;
use partition::{AwaitedFollower, Partition, Trim, save_log_starts_with};
use protocol::messages::delete_records::*;
use protocol::{ErrorCode, Uuid};
use state::acl::{Operation, Resource};
use tokio::time::{Instant, timeout_at};
use tracing::{error, warn};

/// The request offset that means the high watermark.
const TO_HIGH_WATERMARK: i64 = -1;

/// Advances each partition's log start offset, waits for the other replicas to save it, and returns the lowest start
/// offset among them.
pub(crate) async fn handle(context: Context, request: DeleteRecordsByIdRequest) -> DeleteRecordsResponse {
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut advanced = Vec::new();
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        let permitted = check_topic(&context, &topic.name);
        for requested in topic.partitions {
            let result = match permitted {
                Ok(()) => delete(&context, &topic.name, topic.topic_id, &requested).await,
                Err(code) => Err(code),
            };
            let (low_watermark, error_code) = match result {
                Ok((partition, start)) => {
                    advanced.push(((topics.len(), partitions.len()), partition, start));
                    (start, ErrorCode::NONE)
                }
                Err(code) => (-1, code),
            };
            let partition_index = requested.partition_index;
            partitions.push(DeleteRecordsPartitionResult { partition_index, low_watermark, error_code });
        }
        topics.push(DeleteRecordsTopicResult { name: topic.name, partitions });
    }
    let unsaved = advanced.iter().map(|(_, partition, _)| Arc::clone(partition));
    let is_saved = advanced.is_empty() || checkpoint_start_offsets(&context, unsaved.collect()).await;
    for ((topic, index), partition, start) in advanced {
        let result = &mut topics[topic].partitions[index];
        let deleted = partition.await_low_watermark(start, || awaited_followers(&context, &partition));
        // Clients retry a storage error, so a partition that was refused above must keep its own error.
        let outcome = match is_saved {
            true => timeout_at(deadline, deleted).await.unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT)),
            false => Err(ErrorCode::KAFKA_STORAGE_ERROR),
        };
        match outcome {
            Ok(low_watermark) => result.low_watermark = low_watermark.min(partition.log_start_offset()),
            Err(code) => (result.error_code, result.low_watermark) = (code, -1),
        }
    }
    DeleteRecordsResponse { topics, ..Default::default() }
}

fn check_topic(context: &Context, topic: &str) -> Result<(), ErrorCode> {
    context.check(Operation::Delete, Resource::topic(topic))?;
    let image = context.broker.image();
    let permitted = image.topic(topic).map_or(Ok(()), |topic| image.check_not_mirrored(topic));
    permitted.and_then(|()| check_unprotected(&context.broker.config(), &image, topic)).map_err(|refusal| {
        // The response has no field for a message.
        warn!(client_id = &*context.client_id, reason = refusal.message, "refused a request to delete records");
        refusal.error
    })
}

/// The followers that are alive, or that could return and lead without hearing of the deletion.
fn awaited_followers(context: &Context, partition: &Partition) -> Vec<AwaitedFollower> {
    let image = context.broker.image();
    let (topic_id, index) = partition.key();
    let Some(state) = image.topic_by_id(topic_id).and_then(|topic| topic.partition(index)) else { return Vec::new() };
    let followers = state.replicas.iter().copied().filter(|id| *id != context.broker.node_id());
    followers
        .map(|id| AwaitedFollower { id, is_electable: state.electable_replicas().any(|electable| electable == id) })
        .filter(|follower| follower.is_electable || image.is_alive(follower.id))
        .collect()
}

/// Checkpoints the new start offsets before responding, so that deleted records do not reappear after a crash.
async fn checkpoint_start_offsets(context: &Context, partitions: Vec<Arc<Partition>>) -> bool {
    let broker = Arc::clone(&context.broker);
    let write = move || {
        let dirs = partitions.iter().map(|partition| partition.dir()).map(|dir| (dir.position, dir)).collect_map();
        let checkpoint = || dirs.values().try_for_each(|dir| broker.partitions().checkpoint(dir));
        save_log_starts_with(partitions.iter().map(Arc::as_ref), checkpoint)
    };
    let written = disk_pool::run(WriterClass::Administrators, write).await;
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
    topic_id: Uuid,
    requested: &DeleteRecordsPartition,
) -> Result<(Arc<Partition>, i64), ErrorCode> {
    let partition = context.broker.partitions().leader_by_name(topic, requested.partition_index)?;
    if !topic_id.is_zero() && topic_id != partition.id().topic_id {
        warn!(
            topic,
            "refused to delete records: the topic was created again since the request was made; repeat it if needed"
        );
        return Err(ErrorCode::UNKNOWN_TOPIC_ID);
    }
    if partition.is_internal() {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let config = partition.log().config();
    if config.compact && !config.delete {
        // A compact-only log must retain every key, so deletion is rejected. A log with an empty cleanup policy does
        // allow DeleteRecords.
        return Err(ErrorCode::POLICY_VIOLATION);
    }
    let high_watermark = partition.high_watermark();
    let offset = if requested.offset == TO_HIGH_WATERMARK { high_watermark } else { requested.offset };
    if offset < 0 || offset > high_watermark {
        return Err(ErrorCode::OFFSET_OUT_OF_RANGE);
    }
    let _log_start = delete_tiered_records(context.broker.cluster(), &partition, offset).await?;
    let target = Arc::clone(&partition);
    let result =
        disk_pool::run(WriterClass::Administrators, move || target.delete_records(offset, Trim::Request)).await;
    match result {
        // The local log of a tiered partition may start later than the partition.
        Ok(Ok(local_start)) => Ok((Arc::clone(&partition), local_start.min(partition.log_start_offset()))),
        Ok(Err(error)) => Err(storage_error_code(&partition, "delete records", &error)),
        Err(_) => Err(ErrorCode::KAFKA_STORAGE_ERROR),
    }
}
