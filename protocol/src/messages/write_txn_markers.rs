//! WriteTxnMarkers: a transaction coordinator writes commit or abort markers to a transaction's partitions. An admin
//! client uses it to abort a hanging transaction (KIP-664).

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Writes transaction markers.
    WriteTxnMarkers = 27, versions 0..=2, flexible 1..;

    request WriteTxnMarkersRequest {
        markers: Vec<WritableTxnMarker>,
    }

    response WriteTxnMarkersResponse {
        markers: Vec<WritableTxnMarkerResult>,
    }

    struct WritableTxnMarker {
        producer_id: i64,
        producer_epoch: i16,
        /// True for commit, false for abort.
        transaction_result: bool,
        topics: Vec<WritableTxnMarkerTopic>,
        coordinator_epoch: i32,
        /// 0 or 1 for the protocol before KIP-890, and 2 for the KIP-890 protocol.
        transaction_version: i8 [since 2],
    }

    struct WritableTxnMarkerTopic {
        name: String,
        partition_indexes: Vec<i32>,
    }

    struct WritableTxnMarkerResult {
        producer_id: i64,
        topics: Vec<WritableTxnMarkerTopicResult>,
    }

    struct WritableTxnMarkerTopicResult {
        name: String,
        partitions: Vec<WritableTxnMarkerPartitionResult>,
    }

    struct WritableTxnMarkerPartitionResult {
        partition_index: i32,
        error_code: ErrorCode,
    }
}
