//! ListOffsets: consumers and admin clients ask a partition's leader for the offset at a timestamp, or for the
//! earliest or latest offset.

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Finds offsets by timestamp.
    ListOffsets = 2, versions 0..=11, flexible 6..;

    request ListOffsetsRequest {
        /// −1 for a consumer.
        replica_id: i32,
        /// 0 `read_uncommitted`, 1 `read_committed`.
        isolation_level: i8 [since 2],
        topics: Vec<ListOffsetsTopic>,
        timeout_ms: i32 [since 10],
    }

    response ListOffsetsResponse {
        throttle_time_ms: i32 [since 2],
        topics: Vec<ListOffsetsTopicResponse>,
    }

    struct ListOffsetsTopic {
        name: String,
        partitions: Vec<ListOffsetsPartition>,
    }

    struct ListOffsetsPartition {
        partition_index: i32,
        /// The leader epoch that the client knows, or −1 if it knows none.
        current_leader_epoch: i32 [since 4] = -1,
        /// A time in ms, or −1 latest, −2 earliest, −3 maximum timestamp, −4 earliest local, −5 latest tiered, −6
        /// earliest pending upload.
        timestamp: i64,
        max_num_offsets: i32 [until 0] = 1,
    }

    struct ListOffsetsTopicResponse {
        name: String,
        partitions: Vec<ListOffsetsPartitionResponse>,
    }

    struct ListOffsetsPartitionResponse {
        partition_index: i32,
        error_code: ErrorCode,
        old_style_offsets: Vec<i64> [until 0],
        /// In ms; −1 for an earliest or latest offset query.
        timestamp: i64 [since 1] = -1,
        /// −1 if no record is at or after the timestamp.
        offset: i64 [since 1] = -1,
        leader_epoch: i32 [since 4] = -1,
    }
}
