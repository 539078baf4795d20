//! ShareState: a broker reads or changes the state of one share partition at its share coordinator.
//!
//! This API is Ottla's own. It replaces Kafka's five inter-broker APIs for share group state, which no client uses.

use crate::api::*;
use crate::internal::StateBatch;
use crate::{ErrorCode, Uuid};

api! {
    /// One operation on the state of a share partition.
    ShareState = 10003, versions 0..=0;

    request ShareStateRequest {
        /// 0 load, 1 write, 2 reset, 3 describe, 4 delete.
        operation: i8,
        group_id: String,
        topic_id: Uuid,
        partition: i32,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        /// In a reset or a deletion, the first leader epoch of the coordinator that must refuse it, or 0.
        log_end_offset: i64,
        state_batches: Vec<StateBatch>,
    }

    response ShareStateResponse {
        error_code: ErrorCode,
        state_epoch: i32,
        leader_epoch: i32,
        start_offset: i64,
        state_batches: Vec<StateBatch>,
    }
}
