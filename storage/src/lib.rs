//! Partition logs on disk, in Kafka's layout and formats.
//!
//! This crate implements segments and their indexes, compaction, leader epochs, producer and transaction state,
//! checkpoints and crash recovery. It knows nothing about networking or leader election. The API is synchronous, so
//! callers choose which thread may block on the disk.
//!
//! The layers, each of which imports only those after it:
//!
//! - `salvage/`: offline repair of a data directory.
//! - `dir_set/`: the log directories of a node, and the placement of replicas in them.
//! - `log_dir/`: a log directory, which opens, checkpoints and deletes logs.
//! - `log/`: the log of one partition. Start here. `log/recovery/` describes crash recovery.
//! - `journal/`: the write-ahead journal that the logs of a directory share.
//! - `producers/` and `metadata_files/`: the state that is kept beside a log's segments.
//! - `segment/`: one data file and its indexes.
//! - `file_io.rs`: whole-file helpers.
//! - `removal.rs`: the gate that every removal and truncation of a file passes.
//! - `disk/`: the only interface to the file system.

mod batch_scan;
mod batch_validation;
mod clock;
mod config;
pub mod dir_set;
mod disk;
mod error;
pub mod file_io;
pub mod format_version;
mod journal;
mod log;
mod log_dir;
mod metadata_files;
mod mutex;
mod parallel_io;
mod producers;
pub mod removal;
pub mod salvage;
mod segment;
pub mod spill;
mod topic_partition;

pub use batch_scan::{ScannedBatch, scan_batches};
pub use batch_validation::AppendOrigin;
pub use clock::replace_clock;
pub use config::{LogConfig, SharedLimits};
pub use deletion::Deletion;
pub use disk::fail_stop::{LogDirState, OfflineReason};
pub use disk::in_flight::{PendingOperation, slowest_disk_operation};
pub use disk::syncfs::FileSystem;
pub use disk::zero_copy::{FileLocation, file_location};
pub use disk::{Disk, DiskFile, OsDisk, disable_flushes};
pub use error::{AppendError, ReadError, RecordError, StorageError};
pub use journal::{CheckpointScope, Journal};
pub use log::append::AppendTimes;
pub use log::cleaner::{CompactionBacklog, CompactionLimits, CompactionStats, Throttler};
pub use log::file_checks::ImplausibleTail;
pub use log::follower_append::FollowerAppendInfo;
pub use log::future_log::FutureLog;
pub use log::offset_gaps::OffsetGap;
pub use log::retention::ClosedSegment;
pub use log::shutdown::LogCloser;
pub use log::tiering::LocalRetention;
pub use log::timestamp_lookup::{first_in_batch, max_timestamp_in_batch};
pub use log::transactions::AbortedTransaction;
pub use log::{LogAppendInfo, PartitionLog, ReadBatches};
pub use log_dir::{DamagedCopy, LogDir, PartitionDir};
pub use producers::{
    ProducerState, TransactionCheck, TxnMarker, Verification, VerificationGuard, VerificationRequest, producer_count,
};
pub use segment::Damage;
pub use topic_partition::TopicPartition;
