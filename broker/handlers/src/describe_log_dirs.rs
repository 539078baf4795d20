//! DescribeLogDirs: the disk usage of each partition, by log directory.
//!
//! An offline directory reports an error (KIP-112), but its partitions are still listed, so that the operator can see
//! which ones are affected. A replica that is moving is also listed in its destination, as a future replica (KIP-113).
//!
//! v4 adds the volume's total and usable bytes (KIP-827). v5 adds cordoned directories (KIP-1066).

use std::collections::BTreeMap;

use config::absolute_dir;
use context::Context;
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::DescribeLogDirsRequest;
use protocol::messages::describe_log_dirs::*;
use state::acl::{Operation, Resource};
use storage::dir_set::ListedDir;

/// Describes every directory of `log.dirs`.
pub(crate) async fn handle(context: Context, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    if let Err(error_code) = context.check(Operation::Describe, Resource::CLUSTER) {
        return DescribeLogDirsResponse { error_code, ..Default::default() };
    }
    let (image, node_id, partitions) = (context.broker.image(), context.broker.node_id(), context.broker.partitions());
    let wanted: Option<BTreeMap<String, Vec<i32>>> =
        request.topics.map(|topics| topics.into_iter().map(|topic| (topic.topic, topic.partitions)).collect_map());
    let dirs = partitions.dir_set().dirs().iter().enumerate();
    let mut results: Vec<_> = dirs.map(|(position, dir)| describe_dir(&context, position, dir)).collect();
    for topic in image.topics() {
        let selected = match &wanted {
            None => None,
            Some(wanted) => match wanted.get(&*topic.name) {
                Some(partitions) => Some(partitions),
                None => continue,
            },
        };
        let local = (0..topic.partition_count())
            .filter(|index| selected.is_none_or(|selected| selected.contains(index)))
            .filter(|index| topic.partitions[*index as usize].replicas.contains(&node_id));
        for partition_index in local {
            let key = (topic.id, partition_index);
            if let Some(position) = partitions.dir_set().dir_of(key) {
                let partition_size = partitions.get_open(key.0, key.1).map_or(0, |open| open.log().size_bytes() as i64);
                let replica = DescribeLogDirsPartition { partition_index, partition_size, ..Default::default() };
                add_replica(&mut results[position], &topic.name, replica);
            }
            if let Some(position) = partitions.dir_set().move_target(key) {
                let progress = partitions.move_progress(key);
                let (partition_size, offset_lag) = (progress.size_bytes as i64, progress.offset_lag);
                let future =
                    DescribeLogDirsPartition { partition_index, partition_size, offset_lag, is_future_key: true };
                add_replica(&mut results[position], &topic.name, future);
            }
        }
    }
    DescribeLogDirsResponse { results, ..Default::default() }
}

/// Describes a directory without its partitions.
fn describe_dir(context: &Context, position: usize, dir: &ListedDir) -> DescribeLogDirsResult {
    let space = context.broker.partitions().dir_at(position).and_then(|dir| dir.volume_space().ok());
    let (usable_bytes, total_bytes) = space.map_or((-1, -1), |(free, total)| (free as i64, total as i64));
    DescribeLogDirsResult {
        error_code: if dir.is_online() { ErrorCode::NONE } else { ErrorCode::KAFKA_STORAGE_ERROR },
        log_dir: absolute_dir(dir.path()).display().to_string(),
        topics: Vec::new(),
        total_bytes,
        usable_bytes,
        // Tools plan no replicas for a broker whose directories are all cordoned, which suits one that is being removed.
        is_cordoned: context.broker.config().log_dirs.is_cordoned(dir.path())
            || context.broker.image().is_draining(context.broker.node_id()),
    }
}

fn add_replica(result: &mut DescribeLogDirsResult, topic: &str, replica: DescribeLogDirsPartition) {
    match result.topics.last_mut().filter(|last| last.name == topic) {
        Some(last) => last.partitions.push(replica),
        None => result.topics.push(DescribeLogDirsTopic { name: topic.to_owned(), partitions: vec![replica] }),
    }
}
