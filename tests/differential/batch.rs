//! Builders for valid and malformed record batches.

use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use protocol::records::{BatchBuilder, Codec};

/// Timestamp of the first record: one minute ago, and the same for both brokers.
pub(crate) static START_MS: LazyLock<i64> = LazyLock::new(|| {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970");
    now.as_millis() as i64 - 60_000
});

pub(crate) const CRC_POSITION: usize = 17;
pub(crate) const ATTRIBUTES_POSITION: usize = 21;

/// A batch of `count` records with keys, a millisecond apart.
pub(crate) fn plain(count: i64) -> Bytes {
    records(BatchBuilder::new(0), 0..count)
}

pub(crate) fn at(timestamp: i64) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    builder.append(timestamp, Some(b"key"), Some(b"value"), &[]);
    builder.build().freeze()
}

pub(crate) fn compressed(codec: Codec) -> Bytes {
    records(BatchBuilder::new(0).codec(codec, None), 0..3)
}

pub(crate) fn without_key() -> Bytes {
    let mut builder = BatchBuilder::new(0);
    builder.append(*START_MS, Some(b"key"), Some(b"value"), &[]);
    builder.append(*START_MS, None, Some(b"value"), &[]);
    builder.append(*START_MS, None, Some(b"value"), &[]);
    builder.build().freeze()
}

pub(crate) fn of_size(value_bytes: usize) -> Bytes {
    let mut builder = BatchBuilder::new(0);
    builder.append(*START_MS, Some(b"key"), Some(&vec![7; value_bytes]), &[]);
    builder.build().freeze()
}

/// An idempotent producer's batch.
pub(crate) fn idempotent(producer_id: i64, epoch: i16, sequence: i32, count: i64) -> Bytes {
    records(BatchBuilder::new(0).producer(producer_id, epoch, sequence), 0..count)
}

pub(crate) fn records(mut builder: BatchBuilder, range: std::ops::Range<i64>) -> Bytes {
    for number in range {
        let (key, value) = (format!("key {number}"), format!("value {number}"));
        builder.append(*START_MS + number, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
    }
    builder.build().freeze()
}

/// Overwrites bytes of a batch at `at`, and updates the CRC if it covers them.
pub(crate) fn patched(batch: Bytes, at: usize, bytes: &[u8]) -> Bytes {
    let mut batch = BytesMut::from(batch);
    batch[at..at + bytes.len()].copy_from_slice(bytes);
    if at >= ATTRIBUTES_POSITION {
        let crc = crc32c::crc32c(&batch[ATTRIBUTES_POSITION..]);
        batch[CRC_POSITION..ATTRIBUTES_POSITION].copy_from_slice(&crc.to_be_bytes());
    }
    batch.freeze()
}

/// The raw fields of a record, relative to its batch.
#[derive(Clone, Copy)]
pub(crate) struct RawRecord {
    pub(crate) attributes: u8,
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: i64,
    /// Added to the record's declared length to make it wrong; 0 for a valid record.
    pub(crate) length_error: i64,
    /// The encoded record from the key length onward.
    pub(crate) content: &'static [u8],
}

/// The encoded key, value and headers of a record: key `k`, value `v`, no headers.
pub(crate) const KEY_AND_VALUE: &[u8] = &[2, b'k', 2, b'v', 0];

/// A valid record at `offset_delta`.
pub(crate) fn raw_record(offset_delta: i64) -> RawRecord {
    RawRecord { attributes: 0, timestamp_delta: offset_delta, offset_delta, length_error: 0, content: KEY_AND_VALUE }
}

/// A batch whose header declares `count` records, with `stream` as its arbitrary record data.
pub(crate) fn with_raw_records(codec: Codec, count: i32, stream: &[u8]) -> Bytes {
    let mut bytes = BytesMut::from(&records(BatchBuilder::new(0), 0..1)[..61]);
    bytes.extend_from_slice(stream);
    let length = bytes.len() as i32 - 12;
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    bytes[23..27].copy_from_slice(&(count - 1).to_be_bytes());
    bytes[35..43].copy_from_slice(&(*START_MS + i64::from(count) - 1).to_be_bytes());
    bytes[57..61].copy_from_slice(&count.to_be_bytes());
    patched(bytes.freeze(), ATTRIBUTES_POSITION, &i16::from(codec.id()).to_be_bytes())
}

/// Encodes records without compression.
pub(crate) fn stream(records: &[RawRecord]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for record in records {
        let mut content = vec![record.attributes];
        put_varint(&mut content, record.timestamp_delta);
        put_varint(&mut content, record.offset_delta);
        content.extend_from_slice(record.content);
        put_varint(&mut bytes, content.len() as i64 + record.length_error);
        bytes.extend(content);
    }
    bytes
}

/// Writes a zigzag varint.
fn put_varint(out: &mut Vec<u8>, value: i64) {
    let mut rest = (value << 1 ^ value >> 63) as u64;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}
