//! Requests to the transaction coordinator.

use protocol::ErrorCode;

use super::TransactionVersion;
use super::metadata::{Partitions, TransactionState};

/// A request to the coordinator of one partition of `__transaction_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionRequest {
    /// Initializes or recovers a producer.
    InitProducerId(InitProducerIdRequest),
    /// AddPartitionsToTxn, AddOffsetsToTxn, and the implicit additions by Produce and TxnOffsetCommit in transaction
    /// version 2.
    AddPartitions(AddPartitionsRequest),
    /// A partition leader checks whether its partitions are in the transaction (KIP-890).
    VerifyPartitions(AddPartitionsRequest),
    /// A producer commits or aborts.
    EndTxn(EndTxnRequest),
    /// The result of [`super::TransactionEffect::WriteMarkers`].
    MarkersWritten(MarkersWritten),
    /// An unused producer ID, in response to [`super::TransactionEffect::ProducerIdNeeded`].
    ProducerId(i64),
    /// DescribeTransactions for these transactional IDs.
    Describe(Vec<String>),
    /// ListTransactions.
    List(ListRequest),
    /// Requests metrics: the current numbers of IDs and transactions, and the cumulative counters.
    Count,
}

/// InitProducerId with a transactional ID. For a request without a transactional ID, any broker assigns a producer ID
/// and no coordinator is involved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitProducerIdRequest {
    /// The transactional ID.
    pub transactional_id: String,
    /// The transaction timeout.
    pub timeout_ms: i32,
    /// The producer's current ID (KIP-360); -1 if the producer has none or the request is older than v3.
    pub producer_id: i64,
    /// The producer's current epoch; -1 if the producer has none or the request is older than v3.
    pub producer_epoch: i16,
    /// An unused producer ID. `None` at first; the caller supplies one after
    /// [`super::TransactionResponse::ProducerIdNeeded`].
    pub fresh_producer_id: Option<i64>,
    /// True from InitProducerId v4. Older clients get `INVALID_PRODUCER_EPOCH` instead of `PRODUCER_FENCED`.
    pub supports_producer_fenced: bool,
}

/// AddPartitionsToTxn for one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddPartitionsRequest {
    /// The transactional ID.
    pub transactional_id: String,
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i16,
    /// The partitions. The caller must check that they exist.
    pub partitions: Partitions,
    /// V2 if the partitions are added implicitly by Produce v12 or TxnOffsetCommit v5 and later; V0 for older clients.
    pub client_transaction_version: TransactionVersion,
    /// True from request version 2. Older clients get `INVALID_PRODUCER_EPOCH` instead of `PRODUCER_FENCED`.
    pub supports_producer_fenced: bool,
}

/// An EndTxn request: a producer commits or aborts its transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndTxnRequest {
    /// The transactional ID.
    pub transactional_id: String,
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i16,
    /// True to commit, false to abort.
    pub committed: bool,
    /// V2 for EndTxn v5 and later, V0 for earlier request versions.
    pub client_transaction_version: TransactionVersion,
    /// An unused producer ID. `None` at first; the caller supplies one after a `ProducerIdNeeded` response.
    pub fresh_producer_id: Option<i64>,
    /// True from request version 2. Older clients get `INVALID_PRODUCER_EPOCH` instead of `PRODUCER_FENCED`.
    pub supports_producer_fenced: bool,
}

/// Identifies a marker write attempt, so that the result of an older attempt is not applied to the current
/// transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct MarkerAttempt {
    /// Identifies the coordinator instance that made the attempt.
    pub load_id: u64,
    /// Numbers the attempts made by the coordinator instance `load_id`.
    pub number: u64,
}

/// The result of a marker write attempt. Sent exactly once per attempt, whatever its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MarkersWritten {
    /// The transactional ID.
    pub transactional_id: String,
    /// The attempt that this result belongs to.
    pub attempt: MarkerAttempt,
    /// The result for each topic and partition. A missing partition counts as not written.
    pub results: Vec<(String, i32, MarkerResult)>,
}

/// The result of writing one marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarkerResult {
    /// The error code from the partition's leader.
    Response(ErrorCode),
    /// The partition was deleted according to the cluster metadata, not merely unknown to one broker.
    PartitionDeleted,
}

/// The filters of a ListTransactions request. The transactional ID pattern (request version 2) is not among them,
/// because the caller applies it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListRequest {
    /// The state filter; empty matches all.
    pub states: Vec<TransactionState>,
    /// The producer ID filter; empty matches all.
    pub producer_ids: Vec<i64>,
    /// Matches only transactions running for longer than this; a negative value matches all.
    pub min_duration_ms: i64,
}
