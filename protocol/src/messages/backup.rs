//! Backup: `ottla backup` and `ottla doctor` read the state of the backup, request a restore point or restore a topic.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Starts what the request asks for without waiting for it, and describes the backup.
    Backup = 10007, versions 0..=1;

    request BackupRequest {
        /// Requests a restore point that starts after this time, which is capped at the present. 0 requests none.
        point_after_ms: i64,
        /// Whether to upload the logs of all topics again, except tiered ones.
        is_full: bool,
        /// The topic to restore, or empty.
        restore_topic: String,
        /// The name of the restored topic.
        restore_as: String,
        /// The time to restore the topic to.
        restore_time_ms: i64,
        /// The generation to restore the topic from, or empty for the cluster's own and its ancestors.
        restore_generation: String,
        /// The key of a restore point that a verification has found damaged, or empty. The cluster audits and repairs it.
        damaged_point: String [since 1],
        damaged_offsets: Vec<DamagedOffset> [since 1],
    }

    response BackupResponse {
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
        /// `ottla.bucket`, or empty.
        bucket: String,
        generation: String,
        interval_ms: i64,
        /// The clock of the broker that takes the restore points.
        now_ms: i64,
        /// When the newest restore point was started and completed, or 0.
        point_started_ms: i64,
        point_completed_ms: i64,
        /// The time of the restore point that was chosen for `restore_topic`.
        restored_point_ms: i64,
        /// The bytes that the brokers have transferred since they started.
        uploaded_bytes: i64,
        downloaded_bytes: i64,
        restoring_topics: Vec<String>,
        problems: Vec<BackupProblem>,
    }

    struct DamagedOffset {
        topic_id: Uuid,
        partition: i32,
        offset: i64,
    }

    struct BackupProblem {
        broker_id: i32,
        /// What is failing.
        summary: String,
        /// The cause and the remedy.
        detail: String,
        blocks_restore_points: bool,
        blocks_restores: bool,
    }
}
