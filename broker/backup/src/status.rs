//! Describes the backup for `ottla doctor`, `ottla backup` and the console.

use std::time::Duration;

use archive::format_time;
use client::health::backup_summary;
use cluster::Cluster;
use foundation::clock::wall_ms;
use foundation::mutex::lock;
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use partition::remote::Activity;
use protocol::messages::backup::{BackupProblem, BackupResponse};
use tokio::time::timeout;

use super::peers::active_brokers;
use super::restore::HOLD_KEY;
use super::service::Backup;
use super::step::{BrokerStatus, Request, Response};
use super::tiered_topics::topic_in_tiered_storage;

const PEER_TIMEOUT: Duration = Duration::from_secs(1);

impl Backup {
    /// Collects the status of all brokers, and requests a restore point that starts after `point_after_ms`.
    pub fn describe(&self, point_after_ms: i64) -> BoxFuture<'_, BackupResponse> {
        Box::pin(async move {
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
            response.problems.extend(key_problem(&brokers, &statuses).into_iter().chain(retention_hold(&self.cluster)));
            let own_points: Vec<_> = statuses.iter().map(|status| status.own_point).collect();
            for (broker_id, status) in brokers.into_iter().zip(statuses) {
                let other = |(summary, detail)| BackupProblem { broker_id, summary, detail, ..Default::default() };
                response.problems.extend(status.other_problems.into_iter().map(other));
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
            // The remedy is to delete a generation, which may be the one that is being read.
            if !response.restoring_topics.is_empty() {
                response.problems.retain(|problem| problem.summary != backup_summary::STALE_GENERATION);
            }
            if point_after_ms > 0 {
                confirm_point(&mut response, &own_points, self.cluster.node_id());
            }
            response
        })
    }

    pub(super) fn own_status(&self) -> BrokerStatus {
        let archive = &self.remote.archive;
        let counts = || archive.readable_buckets().map(|bucket| bucket.request_counts());
        BrokerStatus {
            now_ms: wall_ms(),
            uploaded_bytes: counts().map(|counts| counts.uploaded_bytes).sum(),
            downloaded_bytes: counts().map(|counts| counts.downloaded_bytes).sum(),
            problems: self.remote.problems.current(),
            other_problems: Vec::new(),
            writing_key: archive.keys().writing_key(),
            keys: archive.keys().ids().collect(),
            own_point: *lock(&self.own_point),
        }
    }

    async fn status_of(&self, broker_id: i32, point_after_ms: i64) -> BrokerStatus {
        let detail = match timeout(PEER_TIMEOUT, self.send(broker_id, &Request::Status { point_after_ms })).await {
            Ok(Ok(Response::Status(status))) => return status,
            Ok(Err(error)) => error.to_string(),
            Ok(Ok(_)) | Err(_) => "the broker did not respond in time; check that it is running".to_owned(),
        };
        BrokerStatus { problems: vec![(Activity::RestorePoints, detail)], ..self.own_status_without_activity() }
    }

    /// Stands in for a broker whose keys and clock are unknown.
    fn own_status_without_activity(&self) -> BrokerStatus {
        let BrokerStatus { now_ms, writing_key, keys, .. } = self.own_status();
        BrokerStatus { now_ms, writing_key, keys, ..Default::default() }
    }
}

/// Tells a client that waits for a restore point whether the newest is partial, or has it wait for the next. Only the broker
/// that took the point knows, and its problem ends when another one takes over.
fn confirm_point(response: &mut BackupResponse, own_points: &[(i64, bool)], broker_id: i32) {
    let is_about_partial = |problem: &BackupProblem| problem.summary == backup_summary::PARTIAL_POINT;
    match own_points.iter().find(|(completed_ms, _)| *completed_ms == response.point_completed_ms) {
        None => response.point_started_ms = 0,
        Some((_, false)) => response.problems.retain(|problem| !is_about_partial(problem)),
        Some((_, true)) if response.problems.iter().any(is_about_partial) => {}
        Some((_, true)) => response.problems.push(BackupProblem {
            broker_id,
            summary: backup_summary::PARTIAL_POINT.to_owned(),
            detail: "run the command again".to_owned(),
            ..Default::default()
        }),
    }
}

/// Finds a topic that a restore has put on hold, and whose retention is still limited.
fn retention_hold(cluster: &Cluster) -> Option<BackupProblem> {
    let (image, now_ms) = (cluster.image(), wall_ms());
    let has_hold = |name: &str| image.topic_configs(name).is_some_and(|configs| configs.contains_key(HOLD_KEY));
    let held = image.topics().filter(|topic| has_hold(&topic.name)).find_map(|topic| {
        let config = cluster.partitions().topic_config(&topic.name);
        let is_held = config.retention_hold_until_ms > now_ms && config.retention_ms.is_some() && config.delete;
        is_held.then(|| (&topic.name, format_time(config.retention_hold_until_ms)))
    });
    held.map(|(name, until)| BackupProblem {
        broker_id: cluster.node_id(),
        summary: backup_summary::RETENTION_HOLD.to_owned(),
        detail: format!("raise retention.ms of topic {name} before {until} to keep them; then unset {HOLD_KEY}"),
        ..Default::default()
    })
}

/// Finds a broker that does not use the key with which another one encrypts.
fn key_problem(brokers: &[i32], statuses: &[BrokerStatus]) -> Option<BackupProblem> {
    let all = || brokers.iter().zip(statuses);
    all().filter_map(|(writer, status)| Some((writer, status.writing_key?))).find_map(|(writer, key)| {
        let (broker_id, _) = all().find(|(_, status)| status.writing_key.is_none() || !status.keys.contains(&key))?;
        Some(BackupProblem {
            broker_id: *broker_id,
            summary: format!("does not use the encryption key {key}, with which broker {writer} writes"),
            detail: "give all nodes the same ottla.bucket.encryption.key.file, and restart them".to_owned(),
            ..Default::default()
        })
    })
}

/// The status on a broker without `ottla.bucket`.
pub fn status_without_bucket(cluster: &Cluster) -> BackupResponse {
    let problem = topic_in_tiered_storage(cluster).map(|topic| BackupProblem {
        broker_id: cluster.node_id(),
        summary: format!("topic {topic} has records in tiered storage, but ottla.bucket is not set"),
        detail: "set ottla.bucket on all nodes".to_owned(),
        ..Default::default()
    });
    BackupResponse { problems: problem.into_iter().collect(), ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_client_is_not_given_a_partial_point_as_complete_after_a_failover() {
        let confirm = |own_points: &[(i64, bool)]| {
            let mut response = BackupResponse { point_started_ms: 5, point_completed_ms: 7, ..Default::default() };
            confirm_point(&mut response, own_points, 1);
            (response.point_started_ms, response.problems.len())
        };
        assert_eq!(confirm(&[(0, false), (7, false)]), (5, 0));
        assert_eq!(confirm(&[(0, false), (7, true)]), (5, 1), "the broker that took it is no longer the coordinator");
        assert_eq!(confirm(&[(0, false), (3, false)]), (0, 0), "that broker is down");
    }
}
