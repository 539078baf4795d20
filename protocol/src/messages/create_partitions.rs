//! CreatePartitions: an admin client increases the partition count of topics.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Adds partitions to topics.
    CreatePartitions = 37, versions 0..=3, flexible 2..;

    request CreatePartitionsRequest {
        topics: Vec<CreatePartitionsTopic>,
        timeout_ms: i32,
        validate_only: bool,
    }

    response CreatePartitionsResponse {
        throttle_time_ms: i32,
        results: Vec<CreatePartitionsTopicResult>,
    }

    struct CreatePartitionsTopic {
        name: String,
        /// The new total number of partitions.
        count: i32,
        /// The replica assignments of the new partitions; null assigns them automatically.
        assignments: Option<Vec<CreatePartitionsAssignment>> [nullable 0] = Some(Vec::new()),
    }

    struct CreatePartitionsAssignment {
        broker_ids: Vec<i32>,
    }

    struct CreatePartitionsTopicResult {
        name: String,
        error_code: ErrorCode,
        error_message: Option<String> [nullable 0],
    }
}
