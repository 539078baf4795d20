//! DescribeLogDirs: the disk usage of each partition.
//!
//! An offline directory reports an error (KIP-112), but its partitions are still listed because they remain readable.
//!
//! v4 adds the volume's total and usable bytes (KIP-827). v5 adds cordoned directories (KIP-1066).

use std::collections::BTreeMap;

use protocol::ErrorCode;
use protocol::messages::DescribeLogDirsRequest;
use protocol::messages::describe_log_dirs::*;
use state::acl::{Operation, Resource};

use crate::context::Context;

/// Describes the broker's single log directory.
pub(crate) async fn handle(context: Context, request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    if let Err(error_code) = context.check(Operation::Describe, Resource::CLUSTER) {
        return DescribeLogDirsResponse { error_code, ..Default::default() };
    }
    let image = context.broker.image();
    let node_id = context.broker.node_id();
    let wanted: Option<BTreeMap<String, Vec<i32>>> =
        request.topics.map(|topics| topics.into_iter().map(|topic| (topic.topic, topic.partitions)).collect());
    let mut topics = Vec::new();
    for topic in image.topics() {
        let selected = match &wanted {
            None => None,
            Some(wanted) => match wanted.get(&*topic.name) {
                Some(partitions) => Some(partitions),
                None => continue,
            },
        };
        let partitions: Vec<_> = (0..topic.partition_count())
            .filter(|index| selected.is_none_or(|selected| selected.contains(index)))
            .filter(|index| topic.partitions[*index as usize].replicas.contains(&node_id))
            .map(|partition_index| DescribeLogDirsPartition {
                partition_index,
                partition_size: context
                    .broker
                    .partitions()
                    .get_open(topic.id, partition_index)
                    .map_or(0, |partition| partition.log().size_bytes() as i64),
                ..Default::default()
            })
            .collect();
        if !partitions.is_empty() {
            topics.push(DescribeLogDirsTopic { name: topic.name.to_string(), partitions });
        }
    }
    let (usable, total) =
        context.broker.partitions().volume_space().map_or((-1, -1), |(free, total)| (free as i64, total as i64));
    let is_offline = context.broker.partitions().log_dir().state().offline().is_some();
    let result = DescribeLogDirsResult {
        error_code: if is_offline { ErrorCode::KAFKA_STORAGE_ERROR } else { ErrorCode::NONE },
        log_dir: log_dir_name(&context),
        topics,
        total_bytes: total,
        usable_bytes: usable,
        is_cordoned: context.broker.config().is_cordoned(),
    };
    DescribeLogDirsResponse { results: vec![result], ..Default::default() }
}

/// The log directory's absolute path, as used in requests and responses.
pub(super) fn log_dir_name(context: &Context) -> String {
    let path = context.broker.partitions().log_dir().path();
    // This fails only for an empty path, which is never a log directory.
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}
