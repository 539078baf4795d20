//! TieredEnd: a follower that got OFFSET_MOVED_TO_TIERED_STORAGE asks the leader where to start its log.
//!
//! This API is Ottla's own. Its key is far above Kafka's, and brokers do not advertise it.

use bytes::Bytes;

use crate::api::*;
use crate::{ErrorCode, Uuid};

api! {
    /// Returns the first offset that is not in tiered storage, and the producer state at that offset.
    TieredEnd = 10009, versions 0..=0;

    request TieredEndRequest {
        topic_id: Uuid,
        partition: i32,
        leader_epoch: i32,
    }

    response TieredEndResponse {
        error_code: ErrorCode,
        offset: i64,
        producer_snapshot: Bytes,
    }
}
