//! Frees a full disk of a damaged copy that keeps its own replica from being fetched again.
//!
//! The in-sync replicas may be dead, or damaged where the copy is intact, without anyone knowing yet. So the copy goes only after
//! the leader has served all of its offsets.

use std::sync::Arc;

use client::{ClientError, Connection};
use protocol::messages::ListOffsetsRequest;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use storage::TopicPartition;
use tokio::sync::watch;
use tracing::debug;

use super::leader_check::intact_end;
use super::leader_offsets::{EARLIEST, LATEST};
use crate::cluster::Cluster;
use crate::partition::BlockingCopy;

/// Runs until `stop` changes.
pub(super) async fn run_copy_checks(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) {
    let partitions = cluster.partitions();
    let check_all = async {
        loop {
            for copy in partitions.blocking_copies().await.into_iter().filter(BlockingCopy::is_disk_full) {
                let is_served = is_served_by_leader(&cluster, &copy).await.unwrap_or_else(|error| {
                    debug!(partition = %copy.partition, %error, "cannot read the leader's log; retrying");
                    false
                });
                partitions.run_disk_work(move |partitions| partitions.settle_blocking_copy(&copy, is_served)).await;
            }
        }
    };
    tokio::select! {
        () = check_all => {}
        _ = stop.changed() => {}
    }
}

async fn is_served_by_leader(cluster: &Cluster, copy: &BlockingCopy) -> Result<bool, ClientError> {
    let connection = cluster.peers().connect(&cluster.image(), copy.leader).await?;
    let start = list_offset(&connection, &copy.partition, EARLIEST).await?;
    let end = list_offset(&connection, &copy.partition, LATEST).await?;
    let Some((start, end)) = start.zip(end) else { return Ok(false) };
    let reached = intact_end(&connection, &copy.partition, start.max(copy.start_offset)..end).await?;
    Ok(reached.is_some_and(|offset| offset >= end))
}

async fn list_offset(
    connection: &Connection,
    partition: &TopicPartition,
    timestamp: i64,
) -> Result<Option<i64>, ClientError> {
    let partitions = vec![ListOffsetsPartition { partition_index: partition.index, timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: (*partition.topic).into(), partitions }];
    let response = connection.send(&ListOffsetsRequest { replica_id: -1, topics, ..Default::default() }).await?;
    let mut found = response.topics.into_iter().flat_map(|topic| topic.partitions);
    Ok(found.find(|partition| partition.error_code.is_none()).map(|partition| partition.offset))
}
