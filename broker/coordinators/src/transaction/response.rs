//! Responses and effects of the transaction coordinator.

use protocol::ErrorCode;

use super::TransactionVersion;
use super::metadata::{Partitions, TransactionState};
use super::request::MarkerAttempt;

/// The transaction coordinator's response to a `TransactionRequest`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionResponse {
    /// The response to InitProducerId.
    InitProducerId(ProducerResponse),
    /// The response to AddPartitions. Either all partitions were added or none.
    AddPartitions(ErrorCode),
    /// The response to VerifyPartitions, per partition.
    VerifyPartitions(Vec<(String, Vec<(i32, ErrorCode)>)>),
    /// The response to EndTxn. From version 5 it carries the producer's next ID and epoch.
    EndTxn(ProducerResponse),
    /// InitProducerId or EndTxn needs an unused producer ID. Nothing has changed, and the caller must retry with one.
    ProducerIdNeeded,
    /// The empty response to the `MarkersWritten` and `ProducerId` requests.
    Acknowledged,
    /// The response to Describe, in request order.
    Describe(Vec<DescribedTransaction>),
    /// The response to List, in ID order.
    List(Vec<ListedTransaction>),
    /// The response to Count: the current counts and the cumulative counters since loading.
    Count(TransactionCounts, TransactionTotals),
}

/// The producer ID and epoch that a producer must use next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerResponse {
    /// `NONE` on success.
    pub error: ErrorCode,
    /// The producer ID, or -1 on errors.
    pub producer_id: i64,
    /// The producer epoch, or -1 on errors.
    pub producer_epoch: i16,
}

impl ProducerResponse {
    /// Builds an error response.
    pub fn failed(error: ErrorCode) -> ProducerResponse {
        ProducerResponse { error, producer_id: -1, producer_epoch: -1 }
    }

    pub(crate) fn new(producer_id: i64, producer_epoch: i16) -> ProducerResponse {
        ProducerResponse { error: ErrorCode::NONE, producer_id, producer_epoch }
    }
}

/// The DescribeTransactions result for one transactional ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedTransaction {
    /// `NONE` on success, else `INVALID_REQUEST` or `TRANSACTIONAL_ID_NOT_FOUND`.
    pub error: ErrorCode,
    /// The transactional ID that the request asked about.
    pub transactional_id: String,
    /// The transaction's state, or `None` on errors.
    pub transaction: Option<DescribedState>,
}

/// The state of a transactional ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedState {
    /// The state of the ID's current or last transaction.
    pub state: TransactionState,
    /// The transaction timeout.
    pub timeout_ms: i32,
    /// The wall-clock start time; -1 before the first transaction.
    pub start_timestamp_ms: i64,
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i16,
    /// The transaction's partitions that have no marker yet.
    pub partitions: Partitions,
}

/// One transactional ID in a ListTransactions response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedTransaction {
    /// The transactional ID.
    pub transactional_id: String,
    /// The producer ID.
    pub producer_id: i64,
    /// The state of the ID's current or last transaction.
    pub state: TransactionState,
}

/// A side effect for the caller to perform. It must not start before everything logged so far is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionEffect {
    /// Write these markers and report the result with [`super::TransactionRequest::MarkersWritten`].
    WriteMarkers(Markers),
    /// Allocate an unused producer ID and supply it with [`super::TransactionRequest::ProducerId`]. The coordinator
    /// repeats this effect if no ID arrives.
    ProducerIdNeeded,
}

/// The commit or abort markers to write for one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    /// Identifies this attempt to write the markers. The caller returns it with the result.
    pub attempt: MarkerAttempt,
    /// The transactional ID.
    pub transactional_id: String,
    /// The transaction's producer.
    pub producer_id: i64,
    /// The marker's producer epoch. In transaction version 2 it is one higher than that of the transaction's records.
    pub producer_epoch: i16,
    /// Partitions reject a marker whose coordinator epoch is lower than one they have seen.
    pub coordinator_epoch: i32,
    /// True to commit, false to abort.
    pub committed: bool,
    /// The version of the transaction protocol that the transaction uses. It is sent in WriteTxnMarkers v2.
    pub transaction_version: TransactionVersion,
    /// The partitions to write to.
    pub partitions: Partitions,
}

/// The current size of a coordinator's state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionCounts {
    /// The number of transactional IDs.
    pub transactional_ids: usize,
    /// IDs with an ongoing transaction.
    pub ongoing: usize,
    /// IDs whose markers are being written.
    pub prepared: usize,
}

impl TransactionCounts {
    /// Adds another coordinator's counts.
    pub fn add(&mut self, other: &TransactionCounts) {
        self.transactional_ids += other.transactional_ids;
        self.ongoing += other.ongoing;
        self.prepared += other.prepared;
    }
}

/// Cumulative counters since the coordinator was loaded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionTotals {
    /// Transactions committed.
    pub commits: u64,
    /// Transactions aborted for any reason.
    pub aborts: u64,
    /// Aborts caused by the transaction timeout.
    pub timeouts: u64,
    /// Attempts to write a transaction's commit or abort markers.
    pub marker_attempts: u64,
    /// Marker write attempts that were retries.
    pub marker_retries: u64,
    /// Transactional IDs that expired.
    pub expirations: u64,
}

impl TransactionTotals {
    /// Adds another coordinator's counters.
    pub fn add(&mut self, other: &TransactionTotals) {
        self.commits += other.commits;
        self.aborts += other.aborts;
        self.timeouts += other.timeouts;
        self.marker_attempts += other.marker_attempts;
        self.marker_retries += other.marker_retries;
        self.expirations += other.expirations;
    }
}
