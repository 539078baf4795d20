//! Health check of the backup: the age of the newest restore point, and the brokers' problems with the bucket.

use protocol::messages::backup::BackupResponse;

use super::Finding;
use super::members::duration;

const CHECK: &str = "backup";
/// A restore point is overdue when it is this much older than two intervals.
const GRACE_MS: i64 = 60_000;

/// The summaries of the problems that clients tell apart.
pub mod summary {
    pub const INCOMPLETE_POINT: &str = "the newest restore point is incomplete";
    pub const PARTIAL_POINT: &str = "the newest restore point lacks unavailable partitions";
    pub const UNCHECKED_TIERED_STORAGE: &str = "cannot check tiered storage or replace its lost objects";
    pub const BRANCHED_HISTORY: &str = "ottla.restore=latest would not restore this cluster";
    pub const STALE_GENERATION: &str = "an old generation keeps records beyond the backup's retention";
    pub const RETENTION_HOLD: &str = "restored records are past their retention, and will expire when their hold ends";
    /// The problems with which the backup still works.
    pub const WARNINGS: [&str; 3] = [BRANCHED_HISTORY, STALE_GENERATION, RETENTION_HOLD];
}

/// Returns no findings for a cluster that does not use a bucket.
#[must_use]
pub fn backup(status: &BackupResponse) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(bucket) = status.bucket.split('?').next().filter(|bucket| !bucket.is_empty()) {
        let age_ms = (status.now_ms - status.point_started_ms).max(0);
        let description = format!("the newest restore point in {bucket} is {} old", duration(age_ms));
        let remedy = "run `ottla backup now`, which shows the progress of the upload and any problem";
        findings.push(match status.point_started_ms {
            0 => Finding::warn(CHECK, format!("this cluster has no restore point in {bucket} yet"), remedy),
            _ if age_ms > 2 * status.interval_ms + GRACE_MS => Finding::warn(CHECK, description, remedy).consequence(),
            _ => Finding::ok(CHECK, description),
        });
    }
    for problem in &status.problems {
        let description = format!("broker {}: {}", problem.broker_id, problem.summary);
        findings.push(match summary::WARNINGS.contains(&problem.summary.as_str()) {
            true => Finding::warn(CHECK, description, &problem.detail),
            false => Finding::fail(CHECK, description, &problem.detail)
                .consequence_if(problem.blocks_restore_points || problem.summary == summary::PARTIAL_POINT),
        });
    }
    if !status.restoring_topics.is_empty() {
        let description =
            format!("topics that are unavailable while they are being restored: {}", status.restoring_topics.len());
        let remedy = "wait for the download, and start any broker that is down; or delete the topic to cancel it, which \
                      discards what has been written to it";
        findings.push(Finding::warn(CHECK, description, remedy));
    }
    findings
}
