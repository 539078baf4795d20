//! Sends reports on this broker's replicas, such as data loss or the state of a log, to the controller.

use std::sync::Arc;

use cluster::Cluster;
use futures_util::future::BoxFuture;
use partition::PartitionKey;
use state::cluster::{Command, PartitionId, ReplicaReport};

/// The maximum number of reports in one metadata command, which bounds the command's size.
pub const REPORTS_PER_COMMAND: usize = 200;

pub(super) fn partition_id(key: PartitionKey) -> PartitionId {
    PartitionId { topic_id: key.0, partition: key.1 }
}

/// Proposes the reports to the controller, and returns the partitions whose report was accepted. The caller retries the
/// others.
pub fn send_reports<'a>(cluster: &'a Arc<Cluster>, reports: &'a [ReplicaReport]) -> BoxFuture<'a, Vec<PartitionKey>> {
    Box::pin(async move {
        let mut accepted = Vec::new();
        for reports in reports.chunks(REPORTS_PER_COMMAND) {
            let command = Command::ReportReplicas { replica: cluster.incarnation(), reports: reports.to_vec() };
            let Ok(applied) = cluster.propose(command).await else { break };
            let outcomes = reports.iter().zip(applied.into_items()).filter(|(_, outcome)| outcome.is_ok());
            accepted.extend(outcomes.map(|(report, _)| (report.partition.topic_id, report.partition.partition)));
        }
        accepted
    })
}
