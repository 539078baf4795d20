//! AlterReplicaLogDirs (KIP-113). A broker has one log directory, so either the replica is already there or the
//! directory is unknown.
//!
//! For a replica that does not exist yet, Kafka remembers the directory and returns `REPLICA_NOT_AVAILABLE`. With one
//! directory there is nothing to remember.

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::AlterReplicaLogDirsRequest;
use protocol::messages::alter_replica_log_dirs::*;
use state::acl::{Operation, Resource};

use super::describe_log_dirs::log_dir_name;
use crate::context::Context;

/// The bytes that Kafka adds to a topic name and partition index to name a future log's directory.
const FUTURE_SUFFIX_BYTES: usize = "-.".len() + 32 + "-future".len();
/// The maximum length of a directory name.
const DIR_NAME_BYTES_MAX: usize = 255;

/// Handles each partition independently. If a partition is listed twice, the last directory wins.
pub(crate) async fn handle(context: Context, request: AlterReplicaLogDirsRequest) -> AlterReplicaLogDirsResponse {
    let permitted = context.check(Operation::Alter, Resource::CLUSTER);
    let mut requested: BTreeMap<String, BTreeMap<i32, bool>> = BTreeMap::new();
    let local_dir = log_dir_name(&context);
    for dir in request.dirs {
        let is_local_dir = dir.path == local_dir;
        for topic in dir.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let partitions = topic.partitions.into_iter().map(|index| (index, is_local_dir));
            requested.entry(topic.name).or_default().extend(partitions);
        }
    }
    let is_offline = context.broker.partitions().log_dir().state().offline().is_some();
    let (image, node_id) = (context.broker.image(), context.broker.node_id());
    let result = |(topic_name, partitions): (String, BTreeMap<i32, bool>)| {
        let topic = image.topic(&topic_name);
        let code = |index: i32, is_local_dir: bool| {
            let partition =
                topic.zip(usize::try_from(index).ok()).and_then(|(topic, position)| topic.partitions.get(position));
            if let Err(code) = permitted {
                code
            } else if topic_name.len() + index.to_string().len() + FUTURE_SUFFIX_BYTES > DIR_NAME_BYTES_MAX {
                ErrorCode::INVALID_TOPIC_EXCEPTION
            } else if !is_local_dir {
                ErrorCode::LOG_DIR_NOT_FOUND
            } else if is_offline {
                ErrorCode::KAFKA_STORAGE_ERROR
            } else {
                match partition {
                    None => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    Some(partition) if !partition.replicas.contains(&node_id) => ErrorCode::REPLICA_NOT_AVAILABLE,
                    Some(_) => ErrorCode::NONE,
                }
            }
        };
        let partitions = partitions.into_iter().map(|(partition_index, is_local_dir)| {
            AlterReplicaLogDirPartitionResult { partition_index, error_code: code(partition_index, is_local_dir) }
        });
        AlterReplicaLogDirTopicResult { partitions: partitions.collect(), topic_name: topic_name.clone() }
    };
    let results = requested.into_iter().map(result).collect();
    AlterReplicaLogDirsResponse { results, ..Default::default() }
}
