//! Record batches, the format that producers send, logs store and consumers receive unchanged.
//!
//! [`Batch`] is a zero-copy view of one batch, and [`batches`] iterates over consecutive batches. [`patch`] rewrites
//! broker-owned header fields in place, and [`BatchBuilder`] builds batches from records. All use the format of Kafka
//! 0.11 and later (magic 2, KIP-98); [`legacy`] converts the older formats.
//!
//! Parsing reads only the header, because a broker moves most batches without inspecting their records. For batches
//! from clients, [`walk_records`] inspects the records, and [`rewrite`] re-encodes batches that consumers could not
//! read. Every function that reads records takes a limit on their uncompressed size, and fails if it is exceeded.

mod attributes;
mod batch;
mod builder;
mod compression;
mod control;
pub mod legacy;
mod mirrored;
pub mod patch;
mod pieces;
mod record;
mod record_source;
mod rewrite;
mod varint;
mod walk;

pub use attributes::{Codec, TimestampType};
pub use batch::{Batch, BatchError, Batches, batches};
pub use builder::{BatchBuilder, OffsetOutOfOrder};
pub use compression::{CodecError, compress, decompress};
pub use control::{ControlType, EndTxnMarker, MarkerPosition, control_batch};
pub use mirrored::{MIRRORED_EPOCHS, is_mirrored_epoch};
pub use pieces::RecordPieces;
pub use record::{Header, Headers, Record, RecordIter, RecordSet};
pub use rewrite::{RewriteError, rewrite};
pub use walk::{RecordOutline, WalkSummary, walk_records};

/// The size of a batch header.
pub const HEADER_LEN: usize = 61;

/// The position in a batch from which its CRC covers it.
pub const CRC_START: usize = batch::ATTRIBUTES;

/// The bytes that a batch's length field does not count: the base offset and the length field itself.
pub const LOG_OVERHEAD: usize = 12;
