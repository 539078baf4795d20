//! Errors of log operations.

use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use protocol::records::BatchError;

/// A disk operation failed, or stored data is corrupt.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// An I/O error.
    #[error("cannot {operation} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// Data that was durable is now unreadable. Such data is never silently truncated.
    #[error("{} is damaged at byte {position}: {reason}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The byte position in the file.
        position: u64,
        /// A description of the damage.
        reason: String,
    },
    /// The journal cannot be replayed completely.
    #[error("the journal {journal} is damaged ({reason}), so acknowledged records may be missing from any partition; restore \
         the file, or create the empty file {journal}.accept-loss to start without them", journal = path.display())]
    JournalDamaged {
        /// The journal file.
        path: PathBuf,
        /// A description of the damage.
        reason: String,
    },
    /// An earlier fsync in the log directory failed, so the on-disk state is unknown until a restart recovers it.
    #[error("the log directory rejects writes because flushing {} failed ({error}); check the disk and restart the \
         broker", path.display())]
    Offline {
        /// The path whose fsync failed.
        path: PathBuf,
        /// The operating system's error message.
        error: String,
    },
    /// The log's files are inconsistent with its in-memory state. A restart repairs them.
    #[error(
        "the log rejects writes because replacing or moving its segments failed partway, or after an internal error; \
         check the disk and the broker's log, and restart the broker"
    )]
    Poisoned,
    /// No rule of the crate `deletion` allows a deletion.
    #[error("the deletion is not safe")]
    UnsafeDeletion,
    /// Another process uses the directory.
    #[error("{} is in use by another process; stop it, or set log.dirs to another directory", path.display())]
    Locked {
        /// The directory.
        path: PathBuf,
    },
    /// A directory of `log.dirs` is not what this node expects.
    #[error("cannot use the log directory {}: {reason}", path.display())]
    UnusableDir {
        /// The directory.
        path: PathBuf,
        /// The cause and the remedy.
        reason: String,
    },
    /// The log was closed or deleted.
    #[error("the log is closed")]
    Closed,
    /// A follower operation was attempted on a log that this broker leads.
    #[error("this broker is the partition leader, not a follower")]
    IsLeader,
}

impl StorageError {
    /// Returns a closure that adds the operation and path to an I/O error.
    pub(crate) fn io(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StorageError {
        let path = path.to_owned();
        move |source| StorageError::Io { operation, path, source }
    }

    /// Whether the operation failed for lack of space.
    pub fn is_disk_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        matches!(self, StorageError::Io { source, .. } if matches!(source.kind(), StorageFull | QuotaExceeded))
    }
}

/// Why a batch was not appended. Nothing was written.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    /// The bytes are not a valid batch, or the checksum does not match.
    #[error("the batch is corrupt: {0}")]
    Corrupt(String),
    /// The batch failed validation.
    #[error("{reason}")]
    InvalidRecord {
        /// The rule that was violated.
        reason: String,
        /// The offending records, if known.
        records: Vec<RecordError>,
    },
    /// Larger than `max.message.bytes`.
    #[error("the batch is {size} bytes, which exceeds the topic's max.message.bytes of {limit}")]
    TooLarge {
        /// The batch size in bytes.
        size: usize,
        /// The topic's `max.message.bytes`.
        limit: usize,
    },
    /// Larger than `max.message.bytes` after recompression to the topic's codec.
    #[error("after recompression to the topic's compression.type, the batch exceeds the max.message.bytes of {limit}")]
    RecompressedTooLarge {
        /// The topic's `max.message.bytes`.
        limit: usize,
    },
    /// The batch's records exceed the size limit for validation once they are decompressed.
    #[error("the batch exceeds {limit} bytes uncompressed; send smaller batches")]
    UncompressedTooLarge {
        /// The maximum uncompressed size in bytes.
        limit: usize,
    },
    /// Validating the batch would take too long for the calling thread. The caller must retry with the returned batch
    /// on a thread that may block.
    #[error("validating the batch requires a blocking thread")]
    NeedsBlockingThread(Bytes),
    /// Larger than `segment.bytes`.
    #[error("the batch is {size} bytes, which exceeds the topic's segment.bytes of {limit}")]
    LargerThanSegment {
        /// The batch size in bytes.
        size: usize,
        /// The topic's `segment.bytes`.
        limit: usize,
    },
    /// A timestamp is outside `message.timestamp.before.max.ms` or `message.timestamp.after.max.ms`, or has the wrong
    /// type.
    #[error("{reason}")]
    InvalidTimestamp {
        /// A description of the violation.
        reason: String,
        /// The offending records, including those that are invalid for other reasons.
        records: Vec<RecordError>,
    },
    /// The topic or this release does not support the codec.
    #[error("unsupported compression: {0}")]
    UnsupportedCompression(String),
    /// The producer is fenced: a newer epoch has been seen.
    #[error("producer {producer_id} is fenced: its epoch is {epoch}, but the current epoch is {current}")]
    InvalidProducerEpoch {
        /// The producer ID.
        producer_id: i64,
        /// The epoch in the batch.
        epoch: i16,
        /// The producer's current epoch.
        current: i16,
    },
    /// The producer's sequence has a gap.
    #[error("producer {producer_id} sent out-of-order sequence {sequence}, expected {expected}")]
    OutOfOrderSequence {
        /// The producer ID.
        producer_id: i64,
        /// The first sequence number in the batch.
        sequence: i32,
        /// The expected sequence number.
        expected: i32,
    },
    /// The batch conflicts with its producer's transaction state: it starts a transaction that the coordinator has not
    /// verified, or is non-transactional while a transaction is open (KIP-890).
    #[error("producer {producer_id}: {reason}")]
    InvalidTxnState {
        /// The producer ID.
        producer_id: i64,
        /// A description of the conflict.
        reason: &'static str,
    },
    /// The marker comes from a fenced transaction coordinator.
    #[error(
        "the transaction marker for producer {producer_id} has coordinator epoch {coordinator_epoch}, but the \
         current coordinator epoch is {current}"
    )]
    TransactionCoordinatorFenced {
        /// The producer ID.
        producer_id: i64,
        /// The coordinator epoch in the marker.
        coordinator_epoch: i32,
        /// The latest known coordinator epoch.
        current: i32,
    },
    /// The number of open transactions has reached the log's limit of tracked producers.
    #[error("the partition has reached its limit of {limit} open transactions")]
    TooManyTransactions {
        /// The maximum number of open transactions in the partition.
        limit: usize,
    },
    /// The leader epoch has changed, or this broker is no longer the leader.
    #[error("this broker is not the partition leader in that epoch")]
    NotLeader,
    /// The log end offset is no longer the offset that the caller expected.
    #[error("the partition was written to concurrently")]
    ConcurrentWrite,
    /// Only a mirror writes to the partition.
    #[error("the topic is a read-only mirror until it is promoted")]
    Mirrored,
    /// A storage failure.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log was closed or deleted.
    #[error("the log is closed")]
    Closed,
}

/// The reason why one record, and therefore its whole batch, was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordError {
    /// The record's zero-based index in the batch.
    pub index: u32,
    /// Why the record is invalid.
    pub reason: String,
}

impl From<BatchError> for AppendError {
    fn from(error: BatchError) -> AppendError {
        match error {
            BatchError::Truncated { .. } | BatchError::InvalidSize(_) => AppendError::Corrupt(error.to_string()),
            BatchError::UnknownCodec(_) => AppendError::UnsupportedCompression(error.to_string()),
            _ => AppendError::InvalidRecord { reason: error.to_string(), records: Vec::new() },
        }
    }
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// Below the log start or beyond the log end.
    #[error("offset {offset} is out of range: the log has offsets {start} to {end}")]
    OutOfRange {
        /// The requested offset.
        offset: i64,
        /// The log start offset.
        start: i64,
        /// The log end offset.
        end: i64,
    },
    /// A storage failure.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The log was closed or deleted.
    #[error("the log is closed")]
    Closed,
}
