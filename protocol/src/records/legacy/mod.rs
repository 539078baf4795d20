//! The legacy message set formats of Kafka 0.8 to 0.10 clients: magic 0, and magic 1 with timestamps (KIP-31, KIP-32).
//!
//! A compressed message is a wrapper whose value is another message set. A wrapper has the offset of its last inner
//! message. Inner offsets are absolute in magic 0, and relative to the first in magic 1.
//!
//! Logs never store these formats. [`up_convert`] turns an old producer's message set into a batch, and
//! [`down_convert`] turns batches into a message set for an old consumer.

mod down_conversion;
mod message;
mod up_conversion;

use std::fmt;

pub use down_conversion::{DownConversion, DownConverted, DownError, down_convert};
pub use message::{Message, Messages, messages};
pub use up_conversion::{UpConverted, UpLimits, up_convert};

use super::CodecError;

/// A legacy format version. The discriminant is the magic byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MessageFormat {
    /// Kafka 0.8 and 0.9: no timestamps, and LZ4 frames with an incorrect header checksum (KIP-57).
    V0 = 0,
    /// Kafka 0.10: adds timestamps.
    V1 = 1,
}

impl MessageFormat {
    /// The magic byte.
    pub fn magic(self) -> u8 {
        self as u8
    }
}

/// Why a message set is invalid or cannot be converted to a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageError {
    /// A message is incomplete.
    Truncated,
    /// A size field is invalid.
    InvalidSize(i32),
    /// The magic is neither 0 nor 1.
    UnsupportedMagic(i8),
    /// The checksum of a message is wrong.
    Checksum,
    /// A message is larger than allowed.
    TooLarge {
        /// The message's size in bytes.
        size_bytes: usize,
        /// The limit in bytes.
        max_bytes: usize,
    },
    /// The value of a compressed message fails to decompress, or exceeds the size limit.
    Compression(CodecError),
    /// The timestamp or timestamp type is not allowed from a producer.
    InvalidTimestamp(&'static str),
    /// The message is invalid, with a human-readable reason.
    Invalid(&'static str),
}

impl From<CodecError> for MessageError {
    fn from(error: CodecError) -> MessageError {
        MessageError::Compression(error)
    }
}

impl fmt::Display for MessageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MessageError::Truncated => write!(f, "a message is truncated"),
            MessageError::InvalidSize(size) => write!(f, "invalid message size {size}"),
            MessageError::UnsupportedMagic(magic) => write!(f, "message format version {magic} is neither 0 nor 1"),
            MessageError::Checksum => write!(f, "the checksum of a message does not match"),
            MessageError::TooLarge { size_bytes, max_bytes } => {
                write!(f, "message size of {size_bytes} bytes exceeds the limit of {max_bytes} bytes")
            }
            MessageError::Compression(error) => error.fmt(f),
            MessageError::InvalidTimestamp(reason) | MessageError::Invalid(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for MessageError {}

/// The timestamp of a message whose producer set none, or whose format has none.
const NO_TIMESTAMP: i64 = -1;

/// The attribute bit of a magic 1 message that marks its timestamp as set by the broker.
const LOG_APPEND_TIME: u8 = 1 << 3;
/// The codec's bits in the attributes.
const CODEC_MASK: u8 = 0x07;
