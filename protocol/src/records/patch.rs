//! In-place updates of batch header fields: those that the broker owns, and the base sequence for a producer that
//! resends the same batch repeatedly.
//!
//! Each function takes bytes that [`Batch::parse`](super::Batch::parse) has accepted and modifies only their first
//! batch. Passing an incomplete batch is a caller bug and panics.

use super::attributes::LOG_APPEND_TIME;
use super::batch::{ATTRIBUTES, BASE_OFFSET, BASE_SEQUENCE, BATCH_LENGTH, CRC, MAX_TIMESTAMP, PARTITION_LEADER_EPOCH};
use super::{HEADER_LEN, LOG_OVERHEAD};

/// Sets the base offset, which the checksum does not cover.
pub fn set_base_offset(batch: &mut [u8], base_offset: i64) {
    write(batch, BASE_OFFSET, base_offset.to_be_bytes());
}

/// Sets the partition leader epoch, which the checksum does not cover.
pub fn set_partition_leader_epoch(batch: &mut [u8], leader_epoch: i32) {
    write(batch, PARTITION_LEADER_EPOCH, leader_epoch.to_be_bytes());
}

/// Switches the batch to LogAppendTime at `now_ms`, and updates the checksum.
///
/// The base timestamp and the deltas are unchanged, because readers of a LogAppendTime batch use the maximum timestamp
/// for all records.
pub fn set_log_append_time(batch: &mut [u8], now_ms: i64) {
    let attributes = i16::from_be_bytes([batch[ATTRIBUTES], batch[ATTRIBUTES + 1]]);
    write(batch, ATTRIBUTES, (attributes | LOG_APPEND_TIME).to_be_bytes());
    write(batch, MAX_TIMESTAMP, now_ms.to_be_bytes());
    renew_crc(batch);
}

/// Switches the batch to CreateTime with `max_timestamp` in ms, and updates the checksum.
pub fn set_create_time(batch: &mut [u8], max_timestamp: i64) {
    let attributes = i16::from_be_bytes([batch[ATTRIBUTES], batch[ATTRIBUTES + 1]]);
    write(batch, ATTRIBUTES, (attributes & !LOG_APPEND_TIME).to_be_bytes());
    write(batch, MAX_TIMESTAMP, max_timestamp.to_be_bytes());
    renew_crc(batch);
}

/// Sets the base sequence. The caller must then call [`renew_crc`].
pub fn set_base_sequence(batch: &mut [u8], base_sequence: i32) {
    write(batch, BASE_SEQUENCE, base_sequence.to_be_bytes());
}

/// Recomputes the batch's checksum.
pub fn renew_crc(batch: &mut [u8]) {
    let length: [u8; 4] = *batch[BATCH_LENGTH..].first_chunk().expect("a complete header");
    let end = i32::from_be_bytes(length) as usize + LOG_OVERHEAD;
    let crc = crc32c::crc32c(&batch[ATTRIBUTES..end]);
    write(batch, CRC, crc.to_be_bytes());
}

pub(super) fn write<const N: usize>(batch: &mut [u8], at: usize, value: [u8; N]) {
    assert!(batch.len() >= HEADER_LEN, "only a complete batch can be patched");
    batch[at..at + N].copy_from_slice(&value);
}
