//! LocalStarts: the replicas of a partition that leaves tiered storage ask each other where their logs start.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Returns the local log start offsets of a broker's replicas, whether or not they lead.
    LocalStarts = 10011, versions 0..=0;

    request LocalStartsRequest {
        partitions: Vec<LocalStartsPartition>,
    }

    response LocalStartsResponse {
        error_code: ErrorCode,
        /// In the order of the request. -1 stands for a log that may still evict, or does not reach the tiered end.
        offsets: Vec<i64>,
    }

    struct LocalStartsPartition {
        topic_id: Uuid,
        partition: i32,
    }
}
