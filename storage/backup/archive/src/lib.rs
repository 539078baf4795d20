//! The format and layout of a backup in a bucket, shared by the broker and `ottla backup`.
//!
//! Objects are immutable and consist of checksummed blocks (`block.rs`), which may be encrypted (`encryption.rs`). A
//! *slice* holds consecutive records of one partition, followed by a *manifest* that indexes all of the partition's
//! slices so far (`manifest.rs`). A *restore point* (`point.rs`) names each partition's manifest, and its *tail*: the
//! newest records, which are too few for a slice and share an object with those of other partitions. `keys.rs` has the
//! layout, `selection.rs` chooses a point, `audit.rs` finds lost objects, and `sweep.rs` deletes what no point needs.

mod audit;
mod block;
mod catalog;
mod encryption;
mod error;
mod extent;
mod findings;
mod generation;
mod generation_deletion;
mod key_id;
mod keys;
mod manifest;
mod point;
mod reader;
mod record_block;
mod references;
mod removal;
mod running_restores;
mod salvage;
mod selection;
mod store;
mod sweep;
mod time;
mod verification;
mod windows;

pub use audit::{Damage, Suspect};
pub use block::{Document, ObjectWriter};
pub use catalog::Catalog;
pub use encryption::KeyRing;
pub use error::ArchiveError;
pub use extent::Extent;
pub use findings::{DamagedPoints, History};
pub use generation::{Generation, Origin};
pub use key_id::KeyId;
pub use keys::{
    PointKey, SliceKey, continued_generation_name, generation_name, generation_time_ms, is_continuation, shared_key,
};
pub use manifest::Manifest;
pub use point::{Coverage, PartitionPoint, RestorePoint};
pub use reader::{BlockStream, ExtentCursor};
pub use record_block::{AbortedTransaction, NewBlock, RecordBlock};
pub use removal::SweepReport;
pub use selection::restore_settings;
pub use store::Archive;
pub use sweep::Expiry;
pub use time::{LATEST, format_time, parse_time};
pub use verification::{DamagedRecords, Verification, damage_report};
