//! Transaction coordinator settings, and the limits that bound its memory.

use super::TransactionVersion;

/// The settings of one transaction coordinator. Each field names its Kafka config key, if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`: an InitProducerId with a longer timeout is rejected.
    pub max_timeout_ms: i32,
    /// `transactional.id.expiration.ms`: how long an idle transactional ID is retained.
    pub transactional_id_expiration_ms: i64,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`: the interval between checks for timed-out
    /// transactions.
    pub abort_timed_out_interval_ms: u64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`: the interval between scans for expired IDs.
    pub remove_expired_interval_ms: u64,
    /// The finalized level of `transaction.version`, used for actions that the coordinator initiates itself.
    pub transaction_version: TransactionVersion,
    /// Maximum number of transactional IDs in this coordinator. Exceeding it fails with `POLICY_VIOLATION`.
    pub max_transactional_ids: usize,
    /// Maximum record size, from `max.message.bytes` of `__transaction_state`. As in Kafka, adding partitions that
    /// would make a transaction's record larger fails with `UNKNOWN_SERVER_ERROR`.
    pub max_record_bytes: usize,
}

impl Default for TransactionConfig {
    /// Kafka's defaults, with limits that fit a 64 MB process.
    fn default() -> Self {
        TransactionConfig {
            max_timeout_ms: 900_000,
            transactional_id_expiration_ms: 7 * 24 * 60 * 60 * 1000,
            abort_timed_out_interval_ms: 10_000,
            remove_expired_interval_ms: 3_600_000,
            transaction_version: TransactionVersion::V2,
            max_transactional_ids: 100_000,
            max_record_bytes: 1_000_000,
        }
    }
}

/// Maximum length of a transactional ID, because the record key stores the length in two bytes.
pub(crate) const MAX_TRANSACTIONAL_ID_BYTES: usize = i16::MAX as usize;

/// The initial backoff before retrying failed marker writes. It doubles with each failure.
pub(crate) const MARKER_RETRY_MIN_MS: u64 = 100;

/// The maximum backoff for marker writes.
pub(crate) const MARKER_RETRY_MAX_MS: u64 = 5_000;

/// Maximum number of transaction timeouts and marker retries handled per `expire` call, so that their records fit in a
/// few batches.
pub(crate) const DUE_PER_STEP: usize = 64;

/// Transactional IDs scanned per step of ID expiration, so that a step does not stall queued requests.
pub(crate) const SWEEP_IDS_PER_STEP: usize = 1_000;
