//! Maps internal errors to Kafka error codes. All such mappings belong here.

use std::fmt::Display;

use protocol::ErrorCode;
use raft::ProposeError;
use state::cluster::ApiError;
use storage::{AppendError, ReadError, RecordError, StorageError};
use tracing::{error, warn};

/// The error when a coordinator cannot read its log.
pub type CoordinatorLoadError = ReadError;

/// Why an append was rejected.
#[derive(Debug)]
pub enum AppendRejection {
    /// The disk is nearly full, and the remaining space is reserved for operations that free space.
    DiskNearlyFull,
    /// The ISR is smaller than `min.insync.replicas` and the request has acks=all.
    NotEnoughReplicas,
    /// The log rejected the append.
    Log(AppendError),
}

impl AppendRejection {
    /// Whether the log rejected the records because their producer has no open transaction in it.
    pub fn is_invalid_txn_state(&self) -> bool {
        matches!(self, AppendRejection::Log(AppendError::InvalidTxnState { .. }))
    }
}

/// A rejected append, as reported to the producer.
#[derive(Clone, Debug)]
pub struct AppendFailure {
    pub code: ErrorCode,
    pub message: Option<String>,
    /// For each invalid record, its index within the batch and the reason why it was rejected.
    pub records: Vec<(i32, Option<String>)>,
}

impl AppendFailure {
    pub fn code(code: ErrorCode) -> AppendFailure {
        AppendFailure { code, message: None, records: Vec::new() }
    }

    pub fn new(code: ErrorCode, message: impl Into<String>) -> AppendFailure {
        AppendFailure { code, message: Some(message.into()), records: Vec::new() }
    }
}

/// Converts a rejected append to the producer's error, and logs failures that need an operator.
pub fn append_failure(partition: &impl Display, rejection: &AppendRejection) -> AppendFailure {
    let error = match rejection {
        // Clients treat KAFKA_STORAGE_ERROR as retriable: they refresh metadata and retry until there is space.
        AppendRejection::DiskNearlyFull => {
            return AppendFailure::new(ErrorCode::KAFKA_STORAGE_ERROR, "the broker's disk is nearly full");
        }
        AppendRejection::NotEnoughReplicas => {
            let message = "the ISR is smaller than min.insync.replicas";
            return AppendFailure::new(ErrorCode::NOT_ENOUGH_REPLICAS, message);
        }
        AppendRejection::Log(error) => error,
    };
    let code = match error {
        AppendError::Corrupt(_) => ErrorCode::CORRUPT_MESSAGE,
        AppendError::InvalidRecord { .. } => ErrorCode::INVALID_RECORD,
        // On this error, producers split the batch and retry if they can.
        AppendError::TooLarge { .. }
        | AppendError::RecompressedTooLarge { .. }
        | AppendError::UncompressedTooLarge { .. } => ErrorCode::MESSAGE_TOO_LARGE,
        AppendError::LargerThanSegment { .. } => ErrorCode::RECORD_LIST_TOO_LARGE,
        AppendError::InvalidTimestamp { .. } => ErrorCode::INVALID_TIMESTAMP,
        AppendError::UnsupportedCompression(_) => ErrorCode::UNSUPPORTED_COMPRESSION_TYPE,
        AppendError::InvalidProducerEpoch { .. } => ErrorCode::INVALID_PRODUCER_EPOCH,
        AppendError::OutOfOrderSequence { .. } => ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER,
        AppendError::InvalidTxnState { .. } => ErrorCode::INVALID_TXN_STATE,
        AppendError::TransactionCoordinatorFenced { .. } => ErrorCode::TRANSACTION_COORDINATOR_FENCED,
        // CONCURRENT_TRANSACTIONS is retriable, so the client retries until one of the open transactions has ended.
        AppendError::TooManyTransactions { .. } => ErrorCode::CONCURRENT_TRANSACTIONS,
        AppendError::Mirrored => ErrorCode::POLICY_VIOLATION,
        AppendError::Storage(error) => storage_error_code(partition, "append", error),
        // Normally not returned to a client, because the append is retried on another thread.
        AppendError::NeedsBlockingThread(_) => ErrorCode::REQUEST_TIMED_OUT,
        AppendError::Closed | AppendError::NotLeader | AppendError::ConcurrentWrite => {
            ErrorCode::NOT_LEADER_OR_FOLLOWER
        }
    };
    match code {
        ErrorCode::CORRUPT_MESSAGE | ErrorCode::INVALID_RECORD => {
            warn!(%partition, %error, "rejected invalid records; check the producer and the network");
        }
        _ => {}
    }
    let records = match error {
        AppendError::InvalidRecord { records, .. } | AppendError::InvalidTimestamp { records, .. } => {
            let to_record_error =
                |record: &RecordError| (i32::try_from(record.index).unwrap_or(i32::MAX), Some(record.reason.clone()));
            records.iter().map(to_record_error).collect()
        }
        _ => Vec::new(),
    };
    AppendFailure { code, message: Some(error.to_string()), records }
}

/// Maps a read error to its error code.
pub fn read_error_code(partition: &impl Display, error: &ReadError) -> ErrorCode {
    match error {
        ReadError::OutOfRange { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        ReadError::Storage(error) => storage_error_code(partition, "read", error),
        ReadError::Closed => ErrorCode::NOT_LEADER_OR_FOLLOWER,
    }
}

/// Logs a storage error and returns its error code.
pub fn storage_error_code(partition: &impl Display, operation: &str, error: &StorageError) -> ErrorCode {
    match error {
        StorageError::Closed | StorageError::IsLeader => return ErrorCode::NOT_LEADER_OR_FOLLOWER,
        // The error was already logged when the log directory went offline.
        StorageError::Offline { .. } => return ErrorCode::KAFKA_STORAGE_ERROR,
        _ => {}
    }
    error!(%partition, operation, %error, "disk I/O failed; check the disk's health and free space");
    ErrorCode::KAFKA_STORAGE_ERROR
}

/// Maps a failed metadata proposal to its error code.
pub fn propose_error_code(error: &ProposeError) -> ErrorCode {
    match error {
        ProposeError::NotLeader { .. } | ProposeError::Stopped => ErrorCode::NOT_CONTROLLER,
        ProposeError::TooLarge { .. } => ErrorCode::POLICY_VIOLATION,
        // An overloaded controller is reported as a timeout.
        ProposeError::OutcomeUnknown | ProposeError::Busy => ErrorCode::REQUEST_TIMED_OUT,
    }
}

/// The error for each item of a metadata proposal that failed with `code`.
pub fn not_committed(code: ErrorCode) -> ApiError {
    ApiError::new(code, "the change could not be committed to the metadata log")
}

/// The error for an item that is missing from the result of a committed proposal.
pub fn no_controller_result() -> ApiError {
    ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, "the controller returned no result")
}
