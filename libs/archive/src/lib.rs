//! The format and layout of a backup in a bucket, shared by the broker and `ottla backup`.
//!
//! Objects are immutable and consist of checksummed blocks (`block.rs`). A *slice* holds consecutive records of one
//! partition, followed by a *manifest* that indexes all of the partition's slices so far (`manifest.rs`). A *restore
//! point* (`point.rs`) names each partition's manifest, and its *tail*: the newest records, which are too few for a
//! slice and share an object with those of other partitions. `keys.rs` has the layout, `catalog.rs` chooses a point,
//! and `sweep.rs` deletes what no point needs.

mod block;
mod catalog;
mod error;
mod keys;
mod manifest;
mod point;
mod reader;
mod record_block;
mod store;
mod sweep;
mod time;

pub use block::{Document, ObjectWriter};
pub use catalog::{Catalog, Generation};
pub use error::ArchiveError;
pub use keys::{PointKey, SliceKey, generation_name, generation_time_ms, shared_key};
pub use manifest::{Extent, Manifest};
pub use point::{PartitionPoint, RestorePoint};
pub use reader::{BlockStream, ExtentCursor};
pub use record_block::{AbortedTransaction, NewBlock, RecordBlock};
pub use store::Archive;
pub use sweep::SweepReport;
pub use time::{LATEST, format_time, parse_time};
