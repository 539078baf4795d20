//! EndTxn: a transactional producer commits or aborts its transaction. From version 5 on, the response has the
//! producer epoch for the next transaction (KIP-890).

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Commits or aborts a transaction.
    EndTxn = 26, versions 0..=5, flexible 3..;

    request EndTxnRequest {
        transactional_id: String,
        producer_id: i64,
        producer_epoch: i16,
        /// True commits the transaction; false aborts it.
        committed: bool,
    }

    response EndTxnResponse {
        throttle_time_ms: i32,
        error_code: ErrorCode,
        /// The producer ID for the next transaction; −1 on error.
        producer_id: i64 [since 5] = -1,
        producer_epoch: i16 [since 5] = -1,
    }
}
