//! Partition logs on disk, in Kafka's layout and formats.
//!
//! This crate implements segments and their indexes, compaction, leader epochs, producer and transaction state,
//! checkpoints and crash recovery. It knows nothing about networking or leader election. The API is synchronous, so
//! callers choose which thread may block on the disk.
//!
//! Start with `log.rs`. `recovery.rs` describes crash recovery, `disk.rs` is the only interface to the file system,
//! and `files.rs` has whole-file helpers.

mod append;
mod boot_id;
mod cachestat;
mod checkpoint;
mod cleaner;
mod clock;
mod config;
mod deferred_sync;
mod direct_io;
mod disk;
mod error;
mod file_checks;
pub mod files;
mod follower_append;
mod in_flight;
mod incarnations;
mod index;
mod intact_batches;
mod inventory;
mod leader_epochs;
mod log;
mod log_dir;
mod log_dir_state;
mod manifest;
mod map_budget;
mod mmap;
mod mutex;
mod page_in;
mod partition_metadata;
mod pending_deletes;
mod producers;
mod read;
mod read_committed;
mod recovery;
mod restart_point;
mod retention;
pub mod salvage;
mod scan;
mod scrub;
mod segment;
mod segment_recovery;
pub mod spill;
mod tail_cache;
mod timestamp_lookup;
mod topic_partition;
mod transactions;
mod truncation;
mod txn_index;
mod validate;
mod writeback;
mod writer_role;
mod zero_copy;

pub use cleaner::{CompactionBacklog, CompactionStats, Throttler};
pub use config::{LogConfig, SharedLimits};
pub use disk::{Disk, DiskFile, OsDisk};
pub use error::{AppendError, ReadError, RecordError, StorageError};
pub use follower_append::FollowerAppendInfo;
pub use in_flight::{PendingOperation, slowest_disk_operation};
pub use log::{LogAppendInfo, PartitionLog, ReadBatches};
pub use log_dir::{DamagedCopy, LogDir, PartitionDir};
pub use log_dir_state::{LogDirState, OfflineReason};
pub use producers::{
    ProducerState, TransactionCheck, TxnMarker, Verification, VerificationGuard, VerificationRequest, producer_count,
};
pub use retention::ClosedSegment;
pub use segment::Damage;
pub use topic_partition::TopicPartition;
pub use transactions::AbortedTransaction;
pub use validate::AppendOrigin;
pub use zero_copy::{FileLocation, file_location};
