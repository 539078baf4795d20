//! DescribeShareDeliveries: `ottla group` and the console request a share group's unfinished deliveries.
//!
//! This API is Ottla's own, because none of Kafka's reports them.

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Counts the records of a share group that have been delivered but are not finished.
    DescribeShareDeliveries = 10006, versions 0..=0;

    request DescribeShareDeliveriesRequest {
        group_id: String,
        /// Set by the group's coordinator, to ask another broker for the share partitions that it has loaded.
        is_local: bool,
    }

    response DescribeShareDeliveriesResponse {
        error_code: ErrorCode,
        /// A partition is omitted if its counts are unknown.
        partitions: Vec<PartitionDeliveries>,
    }

    struct PartitionDeliveries {
        topic_id: Uuid,
        partition: i32,
        /// The records that members hold.
        in_flight: i64,
        /// The records with a failed delivery that are waiting for another, or are in flight again.
        retrying: i64,
        /// The records that are waiting to be written to the dead-letter queue.
        dead_lettering: i64,
        max_delivery_count: i16,
    }
}
