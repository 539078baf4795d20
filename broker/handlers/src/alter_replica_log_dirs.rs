//! AlterReplicaLogDirs (KIP-113): moves replicas between this broker's log directories. The response confirms that the
//! move is recorded, and DescribeLogDirs shows its progress.
//!
//! For a replica that does not exist yet, the broker remembers the directory and returns an error, as Kafka does.

use std::collections::BTreeMap;

use config::absolute_dir;
use context::Context;
use foundation::error::storage_error_code;
use partition::PartitionKey;
use protocol::ErrorCode;
use protocol::messages::AlterReplicaLogDirsRequest;
use protocol::messages::alter_replica_log_dirs::*;
use state::acl::{Operation, Resource};
use storage::TopicPartition;

/// The bytes that Kafka adds to a topic name and partition index to name a future log's directory.
const FUTURE_SUFFIX_BYTES: usize = "-.".len() + 32 + "-future".len();
/// The maximum length of a directory name.
const DIR_NAME_BYTES_MAX: usize = 255;

/// Handles each partition independently. If a partition is listed twice, the last directory wins.
pub(crate) async fn handle(context: Context, request: AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    let permitted = context.check(Operation::Alter, Resource::CLUSTER);
    let partitions = context.broker.partitions();
    let mut requested: BTreeMap<String, BTreeMap<i32, Option<usize>>> = BTreeMap::new();
    for dir in request.dirs {
        let mut listed = partitions.dir_set().dirs().iter();
        // Compare the text, as Kafka does. Comparing paths would ignore a trailing slash.
        let position = listed.position(|listed| absolute_dir(listed.path()).as_os_str() == &*dir.path);
        for topic in dir.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            requested
                .entry(topic.name)
                .or_default()
                .extend(topic.partitions.into_iter().map(|index| (index, position)));
        }
    }
    let (mut results, mut moves) = (Vec::new(), Vec::new());
    for (topic_name, positions) in requested {
        let result = |(partition_index, position)| {
            let checked = permitted.and_then(|()| check(&context, &topic_name, partition_index, position));
            let error_code = checked.map(|valid| moves.push(valid)).err().unwrap_or(ErrorCode::NONE);
            AlterReplicaLogDirPartitionResult { partition_index, error_code }
        };
        let partitions = positions.into_iter().map(result).collect();
        results.push(AlterReplicaLogDirTopicResult { topic_name, partitions });
    }
    if !moves.is_empty() && partitions.dir_set().tracks_replicas() {
        let error_code = match partitions.run_disk_work(move |partitions| partitions.request_moves(&moves)).await {
            Some(Ok(())) => ErrorCode::NONE,
            Some(Err(error)) => storage_error_code(&"all", "recording replica moves", &error),
            None => ErrorCode::UNKNOWN_SERVER_ERROR,
        };
        let all = results.iter_mut().flat_map(|topic| &mut topic.partitions);
        all.filter(|result| result.error_code == ErrorCode::NONE).for_each(|result| result.error_code = error_code);
    }
    AlterReplicaLogDirsResponse { results, ..Default::default() }
}

/// Validates one move. `position` is the destination's position in `log.dirs`, if it is listed there.
fn check(
    context: &Context,
    name: &str,
    index: i32,
    position: Option<usize>,
) -> Result<(PartitionKey, usize), ErrorCode> {
    if name.len() + index.to_string().len() + FUTURE_SUFFIX_BYTES > DIR_NAME_BYTES_MAX {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let (partitions, image) = (context.broker.partitions(), context.broker.image());
    let position = position.ok_or(ErrorCode::LOG_DIR_NOT_FOUND)?;
    let dir = &partitions.dir_set().dirs()[position];
    if !dir.is_online() {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    let state = image.topic(name).and_then(|topic| Some((topic.id, topic.partition(index)?)));
    let local =
        state.filter(|(_, state)| state.replicas.contains(&context.broker.node_id())).map(|(id, _)| (id, index));
    let stays = local.is_some_and(|key| partitions.dir_set().dir_of(key) == Some(position));
    if !stays && context.broker.config().log_dirs.is_cordoned(dir.path()) {
        return Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    }
    let Some(key) = local else {
        if partitions.dir_set().tracks_replicas() {
            partitions.dir_set().prefer(TopicPartition { topic: name.into(), index }, position);
        }
        return Err(state.map_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, |_| ErrorCode::REPLICA_NOT_AVAILABLE));
    };
    let is_readable = partitions.dir_of(key).is_some_and(|dir| dir.is_online()) && !partitions.is_damaged(key.0, key.1);
    if stays || is_readable { Ok((key, position)) } else { Err(ErrorCode::KAFKA_STORAGE_ERROR) }
}
