//! Partition logs on disk, in Kafka's layout and formats.
//!
//! This crate implements segments and their indexes, compaction, leader epochs, producer and transaction state,
//! checkpoints and crash recovery. It knows nothing about networking or leader election. The API is synchronous, so
//! callers choose which thread may block on the disk.
//!
//! Start with `log.rs`. `recovery.rs` describes crash recovery, `disk.rs` is the only interface to the file system,
//! and `files.rs` has whole-file helpers.

mod append;
mod cached;
mod checkpoint;
mod cleaner;
mod committed;
mod config;
mod disk;
mod doomed;
mod epochs;
mod error;
pub mod files;
mod following;
mod in_flight;
mod index;
mod intact_batches;
mod inventory;
mod log;
mod log_dir;
mod log_dir_state;
mod lookup;
mod machine_start;
mod manifest;
mod map;
mod new_names;
mod office;
mod page_in;
mod partition_metadata;
mod producers;
mod reading;
mod recovery;
mod recovery_segment;
mod restart;
mod retention;
mod runs;
pub mod salvage;
mod scan;
mod scrub;
mod segment;
mod sendable;
pub mod spill;
mod tail_cache;
mod transactions;
mod truncation;
mod txn_index;
mod uncached;
mod validate;
mod window;
mod write_out;

pub use cleaner::{Cleanable, Compacted, Pace};
pub use config::{LogConfig, SharedLimits};
pub use disk::{Disk, DiskFile, OsDisk};
pub use error::{AppendError, ReadError, RecordError, StorageError};
pub use following::Followed;
pub use in_flight::{PendingOperation, slowest_disk_operation};
pub use log::{Appended, PartitionLog, ReadBatches};
pub use log_dir::{DamagedCopy, FoundPartition, LogDir, TopicPartition};
pub use log_dir_state::{LogDirState, OfflineReason};
pub use producers::{Applicant, ProducerState, TransactionCheck, Verification, VerificationGuard, producer_count};
pub use retention::ClosedSegment;
pub use scrub::Damage;
pub use sendable::{FilePart, file_behind};
pub use transactions::{AbortedTransaction, TxnMarker};
pub use validate::AppendOrigin;
