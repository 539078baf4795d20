//! Builds record batches.

use std::fmt;

use bytes::{BufMut, BytesMut};

use super::attributes::{CONTROL, DELETE_HORIZON, LOG_APPEND_TIME, TRANSACTIONAL};
use super::batch::MAGIC_V2;
use super::compression::Encoder;
use super::patch::renew_crc;
use super::varint::{put_varint, varint_size};
use super::{Batch, Codec, HEADER_LEN, Header, LOG_OVERHEAD, Record, TimestampType, compress};

const NO_TIMESTAMP: i64 = -1;
/// The number of bytes that [`BatchBuilder::build_from`] passes to the compressor at a time.
const PIECE_BYTES: usize = 64 * 1024;

/// Collects records and writes them as one batch, byte for byte as Kafka's Java classes would.
///
/// Apply all settings before adding records.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    base_offset: i64,
    leader_epoch: i32,
    codec: Codec,
    level: Option<i32>,
    attributes: i16,
    append_timestamp: Option<i64>,
    delete_horizon_ms: Option<i64>,
    producer_id: i64,
    producer_epoch: i16,
    base_sequence: i32,
    /// A lower bound for the header's last offset delta. It lets a batch keep its offset range after compaction has
    /// removed its last records.
    min_last_offset_delta: i64,
    /// The maximum timestamp of the records so far. Until the first is added, it is -1 or the value that `like` copied
    /// from the original batch.
    max_timestamp: i64,
    first_timestamp: Option<i64>,
    /// The next record's offset, relative to the base offset.
    next_offset_delta: i64,
    record_count: i32,
    /// Space for the header, followed by the uncompressed records.
    buffer: BytesMut,
}

impl BatchBuilder {
    /// Starts an uncompressed data batch with CreateTime timestamps and no producer ID.
    pub fn new(base_offset: i64) -> BatchBuilder {
        BatchBuilder {
            base_offset,
            leader_epoch: -1,
            codec: Codec::None,
            level: None,
            attributes: 0,
            append_timestamp: None,
            delete_horizon_ms: None,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: -1,
            min_last_offset_delta: -1,
            max_timestamp: NO_TIMESTAMP,
            first_timestamp: None,
            next_offset_delta: 0,
            record_count: 0,
            buffer: BytesMut::zeroed(HEADER_LEN),
        }
    }

    /// Starts a replacement for `original` with fewer records, for compaction.
    ///
    /// The batch covers the same offsets and has the same producer, transaction flags, codec, leader epoch and delete
    /// horizon. Without records it is just a header, which still carries the producer's last sequence number.
    pub fn like(original: &Batch<'_>) -> BatchBuilder {
        BatchBuilder {
            leader_epoch: original.partition_leader_epoch(),
            codec: original.codec(),
            attributes: original.attributes() & (TRANSACTIONAL | CONTROL),
            append_timestamp: (original.timestamp_type() == TimestampType::LogAppendTime)
                .then(|| original.max_timestamp()),
            delete_horizon_ms: original.delete_horizon_ms(),
            producer_id: original.producer_id(),
            producer_epoch: original.producer_epoch(),
            base_sequence: original.base_sequence(),
            min_last_offset_delta: i64::from(original.last_offset_delta()),
            max_timestamp: original.max_timestamp(),
            ..BatchBuilder::new(original.base_offset())
        }
    }

    /// Sets the codec and its `compression.<codec>.level`. `None` uses the codec's default level.
    pub fn codec(mut self, codec: Codec, level: Option<i32>) -> BatchBuilder {
        (self.codec, self.level) = (codec, level);
        self
    }

    /// Uses LogAppendTime, with `now_ms` as the timestamp of all records.
    pub fn log_append_time(mut self, now_ms: i64) -> BatchBuilder {
        self.append_timestamp = Some(now_ms);
        self
    }

    /// Sets the idempotent producer's ID, epoch and base sequence. The base sequence is -1 in markers.
    pub fn producer(mut self, producer_id: i64, producer_epoch: i16, base_sequence: i32) -> BatchBuilder {
        (self.producer_id, self.producer_epoch, self.base_sequence) = (producer_id, producer_epoch, base_sequence);
        self
    }

    /// Makes the batch part of its producer's transaction.
    pub fn transactional(mut self) -> BatchBuilder {
        self.attributes |= TRANSACTIONAL;
        self
    }

    /// Marks the batch as a control batch.
    pub fn control(mut self) -> BatchBuilder {
        self.attributes |= CONTROL;
        self
    }

    /// Sets the partition leader epoch. The default, -1, means not yet known.
    pub fn leader_epoch(mut self, leader_epoch: i32) -> BatchBuilder {
        self.leader_epoch = leader_epoch;
        self
    }

    /// Sets the time in ms from which compaction may drop the batch's tombstones (KIP-534).
    pub fn delete_horizon(mut self, delete_horizon_ms: i64) -> BatchBuilder {
        self.delete_horizon_ms = Some(delete_horizon_ms);
        self
    }

    /// Makes the batch's offset range reach at least `last_offset`, even if its last record has a lower offset.
    /// `last_offset` must be less than 2^31 after the base offset.
    pub fn last_offset(mut self, last_offset: i64) -> BatchBuilder {
        self.min_last_offset_delta = last_offset.saturating_sub(self.base_offset);
        self
    }

    /// Adds a record at the next offset. Its timestamp is in ms, or -1 for none.
    pub fn append(&mut self, timestamp: i64, key: Option<&[u8]>, value: Option<&[u8]>, headers: &[Header<'_>]) {
        let header_bytes = headers
            .iter()
            .map(|header| nullable_bytes_size(Some(header.key)) + nullable_bytes_size(header.value))
            .sum();
        let offset_delta = self.next_offset_delta;
        self.write_prefix(RecordPrefix {
            timestamp,
            offset_delta,
            key,
            value,
            header_count: headers.len(),
            header_bytes,
        });
        for header in headers {
            put_nullable_bytes(&mut self.buffer, Some(header.key));
            put_nullable_bytes(&mut self.buffer, header.value);
        }
    }

    /// Adds a record from another batch, keeping its offset.
    ///
    /// # Errors
    /// If the offset is not after the previous record's, or is too far from the base offset. The builder is then
    /// unchanged.
    pub fn append_record(&mut self, record: &Record<'_>) -> Result<(), OffsetOutOfOrder> {
        self.write_prefix(self.record_prefix(record)?);
        self.buffer.extend_from_slice(record.headers.bytes);
        Ok(())
    }

    /// Builds the batch from `records`, compressing incrementally. Unlike [`BatchBuilder::append_record`], this never
    /// holds the uncompressed records in memory. It iterates twice, because Zstandard needs the size in advance.
    ///
    /// # Errors
    /// As for [`BatchBuilder::append_record`].
    ///
    /// # Panics
    /// If records were already added, and in the same cases as [`BatchBuilder::build`].
    pub fn build_from<'r>(
        mut self,
        records: impl Iterator<Item = Record<'r>> + Clone,
    ) -> Result<BytesMut, OffsetOutOfOrder> {
        assert!(self.is_empty(), "build_from takes all records of the batch");
        let mut size_bytes = 0;
        self.clone().stream_records(records.clone(), |piece| size_bytes += piece.len())?;
        if size_bytes == 0 {
            return Ok(self.build());
        }
        let mut encoder = Encoder::new(self.codec, self.level, size_bytes, vec![0; HEADER_LEN]);
        self.stream_records(records, |piece| encoder.write(piece))?;
        self.buffer = bytes::Bytes::from(encoder.finish()).into();
        Ok(self.finish())
    }

    /// Encodes `records` and passes the bytes to `write` piece by piece, so that they do not accumulate in the buffer.
    fn stream_records<'r>(
        &mut self,
        records: impl Iterator<Item = Record<'r>>,
        mut write: impl FnMut(&[u8]),
    ) -> Result<(), OffsetOutOfOrder> {
        let mut put_bytes = |buffer: &mut BytesMut, bytes: &[u8]| {
            for piece in bytes.chunks(PIECE_BYTES).chain([&[][..]]) {
                buffer.extend_from_slice(piece);
                if buffer.len() >= PIECE_BYTES {
                    write(buffer);
                    buffer.clear();
                }
            }
        };
        self.buffer.clear();
        for record in records {
            self.write_fields_before_key(&self.record_prefix(&record)?);
            for field in [record.key, record.value] {
                put_varint(&mut self.buffer, field.map_or(-1, |bytes| bytes.len() as i64));
                put_bytes(&mut self.buffer, field.unwrap_or_default());
            }
            put_varint(&mut self.buffer, record.headers.count as i64);
            put_bytes(&mut self.buffer, record.headers.bytes);
        }
        write(&self.buffer);
        Ok(())
    }

    fn record_prefix<'r>(&self, record: &Record<'r>) -> Result<RecordPrefix<'r>, OffsetOutOfOrder> {
        let in_order = self.next_offset_delta..=i64::from(i32::MAX);
        let offset_delta = record.offset.checked_sub(self.base_offset).filter(|delta| in_order.contains(delta));
        let Some(offset_delta) = offset_delta else {
            let expected = self.base_offset.saturating_add(self.next_offset_delta);
            return Err(OffsetOutOfOrder { offset: record.offset, expected });
        };
        Ok(RecordPrefix {
            timestamp: record.timestamp,
            offset_delta,
            key: record.key,
            value: record.value,
            header_count: record.headers.count,
            header_bytes: record.headers.bytes.len(),
        })
    }

    /// Writes a record up to and including its header count.
    fn write_prefix(&mut self, record: RecordPrefix<'_>) {
        let record_length = self.write_fields_before_key(&record);
        self.buffer.reserve(record_length);
        put_nullable_bytes(&mut self.buffer, record.key);
        put_nullable_bytes(&mut self.buffer, record.value);
        put_varint(&mut self.buffer, record.header_count as i64);
    }

    /// Writes the fields before the key and increments the record count. Returns the value of the record's length
    /// field.
    fn write_fields_before_key(&mut self, record: &RecordPrefix<'_>) -> usize {
        let base_timestamp = self.base_timestamp(record.timestamp);
        let timestamp_delta = record.timestamp.wrapping_sub(base_timestamp);
        let length = 1
            + varint_size(timestamp_delta)
            + varint_size(record.offset_delta)
            + nullable_bytes_size(record.key)
            + nullable_bytes_size(record.value)
            + varint_size(record.header_count as i64)
            + record.header_bytes;
        put_varint(&mut self.buffer, length as i64);
        self.buffer.put_u8(0);
        put_varint(&mut self.buffer, timestamp_delta);
        put_varint(&mut self.buffer, record.offset_delta);

        self.max_timestamp = match self.record_count {
            0 => record.timestamp.max(NO_TIMESTAMP),
            _ => record.timestamp.max(self.max_timestamp),
        };
        self.first_timestamp.get_or_insert(record.timestamp);
        self.next_offset_delta = record.offset_delta + 1;
        self.record_count += 1;
        length
    }

    /// Returns the base timestamp: the delete horizon if set, otherwise the first record's timestamp.
    fn base_timestamp(&self, fallback: i64) -> i64 {
        self.delete_horizon_ms.or(self.first_timestamp).unwrap_or(fallback)
    }

    /// How many records have been added.
    pub fn record_count(&self) -> usize {
        self.record_count as usize
    }

    /// Whether no record has been added.
    pub fn is_empty(&self) -> bool {
        self.record_count == 0
    }

    /// The size of the batch so far in bytes, header included, before compression.
    pub fn size_estimate(&self) -> usize {
        self.buffer.len()
    }

    /// Writes the batch. An empty batch is just a header, without compression or a delete horizon.
    ///
    /// # Panics
    /// If the records take 2 GiB or more, or span 2^31 offsets or more, which the header cannot represent.
    pub fn build(mut self) -> BytesMut {
        if self.is_empty() {
            (self.codec, self.delete_horizon_ms) = (Codec::None, None);
        }
        if self.codec != Codec::None {
            let compressed = compress(self.codec, self.level, &self.buffer[HEADER_LEN..]);
            self.buffer.truncate(HEADER_LEN);
            self.buffer.extend_from_slice(&compressed);
        }
        self.finish()
    }

    /// Fills in the header in front of the compressed records.
    fn finish(self) -> BytesMut {
        let base_timestamp = self.base_timestamp(NO_TIMESTAMP);
        let last_offset_delta = i32::try_from(self.min_last_offset_delta.max(self.next_offset_delta - 1));
        let attributes = self.attributes
            | i16::from(self.codec.id())
            | self.append_timestamp.map_or(0, |_| LOG_APPEND_TIME)
            | self.delete_horizon_ms.map_or(0, |_| DELETE_HORIZON);

        let mut batch = self.buffer;
        let length = i32::try_from(batch.len() - LOG_OVERHEAD).expect("a batch is smaller than 2 GiB");
        let mut header = &mut batch[..HEADER_LEN];
        header.put_i64(self.base_offset);
        header.put_i32(length);
        header.put_i32(self.leader_epoch);
        header.put_i8(MAGIC_V2);
        header.put_u32(0);
        header.put_i16(attributes);
        header.put_i32(last_offset_delta.expect("a batch spans fewer than 2^31 offsets"));
        header.put_i64(base_timestamp);
        header.put_i64(self.append_timestamp.unwrap_or(self.max_timestamp));
        header.put_i64(self.producer_id);
        header.put_i16(self.producer_epoch);
        header.put_i32(self.base_sequence);
        header.put_i32(self.record_count);
        renew_crc(&mut batch);
        batch
    }
}

/// The fields of a record that precede its headers.
struct RecordPrefix<'a> {
    timestamp: i64,
    offset_delta: i64,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
    header_count: usize,
    header_bytes: usize,
}

/// How many bytes [`put_nullable_bytes`] writes.
fn nullable_bytes_size(bytes: Option<&[u8]>) -> usize {
    bytes.map_or(1, |bytes| varint_size(bytes.len() as i64) + bytes.len())
}

/// Writes a length and the bytes, or -1 for null.
fn put_nullable_bytes(out: &mut BytesMut, bytes: Option<&[u8]>) {
    match bytes {
        None => put_varint(out, -1),
        Some(bytes) => {
            put_varint(out, bytes.len() as i64);
            out.extend_from_slice(bytes);
        }
    }
}

/// A record's offset is not valid as the next offset in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetOutOfOrder {
    /// The record's offset.
    pub offset: i64,
    /// The smallest valid offset.
    pub expected: i64,
}

impl fmt::Display for OffsetOutOfOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record offset {} is invalid for a batch whose next offset is {}", self.offset, self.expected)
    }
}

impl std::error::Error for OffsetOutOfOrder {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appended_offsets_may_have_gaps_but_must_increase() {
        let mut source = BatchBuilder::new(100);
        (0..5).for_each(|i| source.append(i, None, Some(b"v"), &[]));
        let source = source.build();
        let records = Batch::parse(&source).unwrap().records(1000).unwrap();
        let records: Vec<Record<'_>> = records.iter().map(|record| record.unwrap()).collect();

        let mut builder = BatchBuilder::new(98).last_offset(110);
        builder.append_record(&records[1]).unwrap();
        let rejected = Err(OffsetOutOfOrder { offset: 101, expected: 102 });
        assert_eq!(builder.append_record(&records[1]), rejected);
        builder.append_record(&records[4]).unwrap();
        builder.append(9, None, None, &[]);
        let bytes = builder.build();
        let batch = Batch::parse(&bytes).unwrap();
        assert_eq!((batch.base_offset(), batch.last_offset(), batch.record_count()), (98, 110, 3));
        let set = batch.records(1000).unwrap();
        let offsets: Vec<i64> = set.iter().map(|record| record.unwrap().offset).collect();
        assert_eq!(offsets, [101, 104, 105]);

        let far = BatchBuilder::new(i64::MIN).append_record(&records[0]);
        assert_eq!(far, Err(OffsetOutOfOrder { offset: 100, expected: i64::MIN }));
        let before = BatchBuilder::new(101).append_record(&records[0]);
        assert_eq!(before, Err(OffsetOutOfOrder { offset: 100, expected: 101 }));
    }

    #[test]
    fn a_batch_without_records_is_a_header() {
        let bytes = BatchBuilder::new(7).codec(Codec::Gzip, None).delete_horizon(5).last_offset(9).build();
        let batch = Batch::parse(&bytes).unwrap();
        assert_eq!(batch.size_bytes(), HEADER_LEN);
        assert!(batch.is_crc_valid() && !batch.has_delete_horizon());
        assert_eq!((batch.codec(), batch.record_count(), batch.last_offset()), (Codec::None, 0, 9));
        assert_eq!(batch.records(0).unwrap().iter().count(), 0);
    }

    #[test]
    fn extreme_timestamps_round_trip() {
        let timestamps = [i64::MAX, i64::MIN, 0, -1, i64::MIN, i64::MAX];
        let mut builder = BatchBuilder::new(0);
        timestamps.into_iter().for_each(|timestamp| builder.append(timestamp, None, None, &[]));
        let bytes = builder.build();
        let batch = Batch::parse(&bytes).unwrap();
        let set = batch.records(1000).unwrap();
        let found: Vec<i64> = set.iter().map(|record| record.unwrap().timestamp).collect();
        assert_eq!((found.as_slice(), batch.max_timestamp()), (&timestamps[..], i64::MAX));
    }

    #[test]
    fn a_streamed_batch_has_the_same_header_and_records_as_a_buffered_one() {
        let mut source = BatchBuilder::new(10);
        let large = vec![7; 3 * PIECE_BYTES + 5];
        source.append(100, Some(b"a"), Some(&large), &[Header { key: b"h", value: Some(&large) }]);
        source.append(90, None, Some(b"dropped"), &[]);
        source.append(110, Some(b"c"), None, &[]);
        let source = source.build();
        let source = Batch::parse(&source).unwrap();
        let all = source.records(1 << 20).unwrap();
        let kept = || all.iter().map(Result::unwrap).filter(|record| record.key.is_some());
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            let builder = || BatchBuilder::like(&source).codec(codec, None).delete_horizon(5000);
            let streamed = builder().build_from(kept()).unwrap();
            let mut buffered = builder();
            kept().for_each(|record| buffered.append_record(&record).unwrap());
            let buffered = buffered.build();
            assert_eq!(streamed[21..HEADER_LEN], buffered[21..HEADER_LEN], "{codec:?}");

            let streamed = Batch::parse(&streamed).unwrap();
            assert!(streamed.is_crc_valid());
            let mut plain = Vec::new();
            let collect = |piece: &[u8]| {
                plain.extend_from_slice(piece);
                true
            };
            streamed.decompress_to(1 << 20, collect).unwrap();
            let records = streamed.records_in(plain.into()).unwrap();
            let expected: Vec<_> = kept().collect();
            assert!(records.iter().map(Result::unwrap).collect::<Vec<_>>() == expected, "{codec:?}");
            assert_eq!(builder().build_from(kept().take(0)).unwrap(), builder().build());
        }
    }
}
