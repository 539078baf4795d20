//! DescribeLogDirs: an admin client requests the contents and free space of a broker's log directories (KIP-113,
//! KIP-827).

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Describes the log directories of a broker.
    DescribeLogDirs = 35, versions 0..=5, flexible 2..;

    request DescribeLogDirsRequest {
        /// Null means all topics.
        topics: Option<Vec<DescribableLogDirTopic>> [nullable 0] = Some(Vec::new()),
    }

    response DescribeLogDirsResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode [since 3],
        results: Vec<DescribeLogDirsResult>,
    }

    struct DescribableLogDirTopic {
        topic: String,
        partitions: Vec<i32>,
    }

    struct DescribeLogDirsResult {
        error_code: ErrorCode,
        log_dir: String,
        topics: Vec<DescribeLogDirsTopic>,
        /// The total size of the directory's volume, or −1 if unknown.
        total_bytes: i64 [since 4] = -1,
        /// The usable space of the directory's volume, or −1 if unknown.
        usable_bytes: i64 [since 4] = -1,
        is_cordoned: bool [since 5],
    }

    struct DescribeLogDirsTopic {
        name: String,
        partitions: Vec<DescribeLogDirsPartition>,
    }

    struct DescribeLogDirsPartition {
        partition_index: i32,
        /// The size of the partition's log in bytes.
        partition_size: i64,
        /// The lag behind the high watermark or, for a future log, behind the current log.
        offset_lag: i64,
        /// Whether this is a future log, which will replace the current log.
        is_future_key: bool,
    }
}
