//! Describes the backup for `ottla doctor`, `ottla backup` and the console.

use std::time::Duration;

use futures_util::future::join_all;
use protocol::messages::backup::{BackupProblem, BackupResponse};
use tokio::time::timeout;

use super::generation::topic_in_tiered_storage;
use super::service::{Backup, active_brokers};
use super::step::{BrokerStatus, Request, Response};
use crate::clock::wall_ms;
use crate::cluster::Cluster;
use crate::remote::Activity;

const PEER_TIMEOUT: Duration = Duration::from_secs(1);

impl Backup {
    /// Collects the status of all brokers, and requests a restore point that starts after `point_after_ms`.
    pub(crate) async fn describe(&self, point_after_ms: i64) -> BackupResponse {
        let brokers = active_brokers(&self.cluster.image());
        let statuses = join_all(brokers.iter().map(|id| self.status_of(*id, point_after_ms))).await;
        let (image, config) = (self.cluster.image(), self.cluster.config());
        let newest = image.backup().and_then(|backup| backup.newest_point);
        let mut response = BackupResponse {
            bucket: config.backup.bucket.clone().unwrap_or_default(),
            generation: image.backup().map(|backup| backup.generation.clone()).unwrap_or_default(),
            interval_ms: config.backup.interval.as_millis() as i64,
            now_ms: statuses.first().map_or_else(wall_ms, |coordinator| coordinator.now_ms),
            point_started_ms: newest.map_or(0, |point| point.started_ms),
            point_completed_ms: newest.map_or(0, |point| point.completed_ms),
            restoring_topics: image.restoring_topics().map(|topic| topic.name.to_string()).collect(),
            ..Default::default()
        };
        for (broker_id, status) in brokers.into_iter().zip(statuses) {
            response.uploaded_bytes += status.uploaded_bytes.cast_signed();
            response.downloaded_bytes += status.downloaded_bytes.cast_signed();
            response.problems.extend(status.problems.into_iter().map(|(activity, detail)| BackupProblem {
                broker_id,
                summary: activity.summary().to_owned(),
                detail,
                blocks_restore_points: activity == Activity::RestorePoints,
                blocks_restores: activity == Activity::Restore,
            }));
        }
        response
    }

    async fn status_of(&self, broker_id: i32, point_after_ms: i64) -> BrokerStatus {
        let detail = match timeout(PEER_TIMEOUT, self.send(broker_id, &Request::Status { point_after_ms })).await {
            Ok(Ok(Response::Status(status))) => return status,
            Ok(Err(error)) => error.to_string(),
            Ok(Ok(_)) | Err(_) => "the broker did not respond in time; check that it is running".to_owned(),
        };
        BrokerStatus { now_ms: wall_ms(), problems: vec![(Activity::RestorePoints, detail)], ..Default::default() }
    }
}

/// The status on a broker without `ottla.bucket`.
pub(crate) fn status_without_bucket(cluster: &Cluster) -> BackupResponse {
    let problem = topic_in_tiered_storage(cluster).map(|topic| BackupProblem {
        broker_id: cluster.node_id(),
        summary: format!("topic {topic} has records in tiered storage, but ottla.bucket is not set"),
        detail: "set ottla.bucket on all nodes".to_owned(),
        ..Default::default()
    });
    BackupResponse { problems: problem.into_iter().collect(), ..Default::default() }
}
