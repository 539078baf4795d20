//! Encoding and decoding of the Kafka wire protocol.
//!
//! This crate covers frames and headers, every message in every released version, error codes, record batches and their
//! compression codecs, and the records that coordinators store in internal topics.
//!
//! It does no I/O, reads no clock and contains no broker logic. Decoding any input yields a value or an error, never a
//! panic or an allocation much larger than the input.
//!
//! Start with `api.rs`, which defines how messages are declared. `messages/` has one file per API, `internal/` has the
//! coordinators' records, and `records/` has the batch format.

pub mod api;
#[cfg(feature = "arbitrary")]
mod arbitrary;
mod chunks;
mod error_code;
pub mod field;
#[cfg(feature = "arbitrary")]
pub mod fill;
pub mod frame;
pub mod internal;
pub mod kraft;
#[cfg(feature = "arbitrary")]
mod message_visitor;
pub mod messages;
pub mod records;
mod uuid;
pub mod wire;

pub use error_code::ErrorCode;
pub use uuid::{InvalidUuid, Uuid};
