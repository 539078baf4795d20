//! InitProducerId: an idempotent or transactional producer obtains its ID and epoch. The new epoch fences older
//! instances of the producer (KIP-98, KIP-360).

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Gets a producer id and epoch.
    InitProducerId = 22, versions 0..=5, flexible 2..;

    request InitProducerIdRequest {
        /// Null for an idempotent, non-transactional producer.
        transactional_id: Option<String> [nullable 0],
        transaction_timeout_ms: i32,
        /// The producer's current ID, if it wants to keep that ID and only bump its epoch (KIP-360); otherwise −1.
        producer_id: i64 [since 3] = -1,
        /// The current producer epoch; −1 for none.
        producer_epoch: i16 [since 3] = -1,
    }

    response InitProducerIdResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        /// −1 on error.
        producer_id: i64 = -1,
        producer_epoch: i16,
    }
}
