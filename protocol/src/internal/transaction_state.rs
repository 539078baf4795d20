//! The `__transaction_state` records: the transaction coordinator's state for each transactional ID.
//!
//! Version 1 of the value is flexible, and is written once `transaction.version` is 1 or higher (KIP-890, KIP-915).

use super::versioned;
use crate::api::*;

versioned! {
    /// Key of a transactional id.
    TransactionLogKey, versions 0..=0;
    {
        transactional_id: String,
    }
}

versioned! {
    /// The latest state of a transactional ID.
    TransactionLogValue, versions 0..=1, flexible 1..;
    {
        producer_id: i64,
        /// The producer id before this change.
        previous_producer_id: i64 [since 1, tag 0] = -1,
        /// Replaces the producer ID once the current transaction completes; −1 for none.
        next_producer_id: i64 [since 1, tag 1] = -1,
        producer_epoch: i16,
        /// The epoch for the next producer ID (KIP-939). Ottla does not set this field yet.
        next_producer_epoch: i16 [since 1, tag 3] = -1,
        transaction_timeout_ms: i32,
        /// The transaction's state, such as Ongoing or PrepareCommit, as Kafka's numeric ID.
        transaction_status: i8,
        /// Null while there is no transaction.
        transaction_partitions: Option<Vec<PartitionsSchema>> [nullable 0] = Some(Vec::new()),
        transaction_last_update_timestamp_ms: i64,
        /// −1 before the first transaction.
        transaction_start_timestamp_ms: i64,
        /// The transaction version of the client that made the change.
        client_transaction_version: i16 [since 1, tag 2],
    }
}

wire_struct! {
    /// Partitions of one topic.
    PartitionsSchema {
        topic: String,
        partition_ids: Vec<i32>,
    }
}
