//! A batch header that misdescribes its records is corrected, or the batch is rejected.

use bytes::{BufMut, Bytes, BytesMut};
use protocol::records::{Batch, BatchBuilder, Codec, TimestampType, batches, compress, patch, walk_records};
use storage::{AppendError, LogConfig, PartitionLog};
use test_support::log_fixture::{FaultyDisk, append, config, open_first_partition, read_all, tempdir};

const HEADER_LEN: usize = 61;

fn with_log(config: LogConfig, test: impl FnOnce(&PartitionLog)) {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config);
    test(&log);
}

/// Asserts that appending the batch fails and leaves the log unchanged.
fn assert_rejected(log: &PartitionLog, batch: Bytes) -> AppendError {
    let before = (log.log_end_offset(), log.size_bytes());
    let rejected = append(log, batch).unwrap_err();
    assert_eq!((log.log_end_offset(), log.size_bytes()), before);
    rejected
}

/// Encodes a record of at most 64 bytes with arbitrary offset and timestamp deltas.
fn record(offset_delta: i8, timestamp_delta: i8, value: &[u8]) -> Vec<u8> {
    let zigzag = |zigzag: i8| (zigzag << 1 ^ zigzag >> 7) as u8;
    let mut record = vec![0, 0, zigzag(timestamp_delta), zigzag(offset_delta), zigzag(-1), zigzag(value.len() as i8)];
    record.extend_from_slice(value);
    record.push(0);
    record[0] = zigzag(record.len() as i8 - 1);
    record
}

/// Builds a batch whose header declares `count` records and a base timestamp of 500 ms, with an arbitrary body.
fn batch(codec: Codec, count: i32, body: &[u8]) -> Bytes {
    let mut bytes = BytesMut::zeroed(8);
    bytes.put_i32((HEADER_LEN - 12 + body.len()) as i32);
    bytes.put_i32(-1);
    bytes.put_i8(2);
    bytes.put_u32(0);
    bytes.put_i16(i16::from(codec.id()));
    bytes.put_i32(count - 1);
    bytes.put_i64(500);
    bytes.put_i64(500);
    bytes.put_i64(-1);
    bytes.put_i16(-1);
    bytes.put_i32(-1);
    bytes.put_i32(count);
    bytes.extend_from_slice(body);
    patch::renew_crc(&mut bytes);
    bytes.freeze()
}

fn compressed(codec: Codec, count: i32, records: &[Vec<u8>]) -> Bytes {
    batch(codec, count, &compress(codec, None, &records.concat()))
}

/// Offset and value of each record, as a consumer reads them.
fn stored(log: &PartitionLog) -> Vec<(i64, Vec<u8>)> {
    let mut found = Vec::new();
    for batch in batches(&read_all(log, 0)).map(Result::unwrap) {
        assert!(batch.is_crc_valid());
        assert_eq!(batch.last_offset() - batch.base_offset(), i64::from(batch.record_count()) - 1);
        let walked = walk_records(&batch, 1 << 30, |_| {}).unwrap();
        assert!(walked.is_in_order && walked.is_common);
        let records = batch.records(1 << 30).unwrap();
        found.extend(records.iter().map(Result::unwrap).map(|record| (record.offset, record.value.unwrap().to_vec())));
    }
    found
}

fn three_records() -> Vec<Vec<u8>> {
    vec![record(0, 0, b"a"), record(1, 1, b"b"), record(2, 0, b"c")]
}

#[test]
fn wrong_max_timestamp_is_corrected() {
    for codec in Codec::ALL {
        for claimed in [-1, 0, 500, 501, 9_999] {
            with_log(config(), |log| {
                let mut patched = BytesMut::from(&compressed(codec, 3, &three_records())[..]);
                patch::set_create_time(&mut patched, claimed);
                append(log, patched.freeze()).unwrap();
                let bytes = read_all(log, 0);
                let stored = Batch::parse(&bytes).unwrap();
                assert!(stored.is_crc_valid());
                assert_eq!((stored.max_timestamp(), stored.timestamp_type()), (501, TimestampType::CreateTime));
                // The records are stored unchanged.
                assert_eq!(stored.body(), Batch::parse(&compressed(codec, 3, &three_records())).unwrap().body());
                assert_eq!(log.offset_for_timestamp(501).unwrap(), Some((1, 501)), "{codec:?} {claimed}");
                assert_eq!(log.offset_of_max_timestamp().unwrap(), Some((1, 501)));
                assert_eq!(log.offset_for_timestamp(502).unwrap(), None);
            });
        }
    }
}

#[test]
fn log_append_time_set_by_a_producer_is_ignored_or_rejected() {
    for codec in Codec::ALL {
        let mut patched = BytesMut::from(&compressed(codec, 3, &three_records())[..]);
        patch::set_log_append_time(&mut patched, 700);
        let patched = patched.freeze();
        with_log(config(), |log| {
            append(log, patched.clone()).unwrap();
            let bytes = read_all(log, 0);
            let stored = Batch::parse(&bytes).unwrap();
            assert_eq!((stored.max_timestamp(), stored.timestamp_type()), (501, TimestampType::CreateTime));
        });
        with_log(LogConfig { timestamp_type: TimestampType::LogAppendTime, ..config() }, |log| {
            let rejected = assert_rejected(log, patched);
            assert!(matches!(rejected, AppendError::InvalidTimestamp { records, .. } if records.len() == 3));
        });
    }
}

#[test]
fn offsets_are_consecutive_regardless_of_record_offset_deltas() {
    for codec in Codec::ALL {
        for deltas in [[0, 0, 0], [0, 2, 1], [0, 5, 60], [-1, 0, 1], [1, 2, 3], [-60, -60, -60]] {
            for topic_compression in
                [None, Some((Codec::None, None)), Some((Codec::Lz4, None)), Some((Codec::Zstd, Some(22)))]
            {
                with_log(LogConfig { compression: topic_compression, ..config() }, |log| {
                    let [a, b, c] = deltas;
                    let records = [record(a, 0, b"a"), record(b, 9, b"b"), record(c, 0, b"c")];
                    append(log, compressed(codec, 3, &records)).unwrap();
                    append(log, compressed(codec, 3, &records)).unwrap();
                    let expected: Vec<_> = (0..6).map(|offset| (offset, vec![b"abc"[offset as usize % 3]])).collect();
                    assert_eq!(stored(log), expected, "{codec:?} {deltas:?} {topic_compression:?}");
                    assert_eq!(log.offset_for_timestamp(509).unwrap(), Some((1, 509)));
                });
            }
        }
    }
}

#[test]
fn wrong_record_count_or_malformed_records_are_rejected() {
    with_log(config(), |log| {
        let invalid = |batch| assert!(matches!(assert_rejected(log, batch), AppendError::InvalidRecord { .. }));
        for codec in Codec::ALL {
            let records = three_records();
            let all = records.concat();
            invalid(compressed(codec, 2, &records));
            invalid(compressed(codec, 4, &records));
            invalid(compressed(codec, 1, &[]));
            invalid(compressed(codec, 3, &[all.clone(), vec![0]]));
            invalid(compressed(codec, 3, &[all[..all.len() - 1].to_vec()]));
            // Give the second record a wrong length field.
            for length in [0, 1, 10, 14, 16, 0x7e] {
                let mut corrupted = all.clone();
                corrupted[8] = length;
                if corrupted != all {
                    invalid(compressed(codec, 3, &[corrupted]));
                }
            }
            if codec == Codec::None {
                continue;
            }
            let body = compress(codec, None, &all);
            invalid(batch(codec, 3, b"this is no stream"));
            invalid(batch(codec, 3, &[]));
            invalid(batch(codec, 3, &body[..body.len() - 1]));
            invalid(batch(codec, 3, &body[..body.len() / 2]));
        }
        assert_eq!(log.log_end_offset(), 0);
    });
}

#[test]
fn timestamp_limits_are_checked_per_record() {
    let limited = LogConfig { timestamp_before_max_ms: Some(520), timestamp_after_max_ms: Some(0), ..config() };
    for codec in Codec::ALL {
        with_log(limited.clone(), |log| {
            // The current time is 1,000, so the earliest valid timestamp is 480.
            // The records' timestamps are 500, 479, 480 and 478.
            let records = [record(0, 0, b"a"), record(1, -21, b"b"), record(2, -20, b"c"), record(3, -22, b"d")];
            let AppendError::InvalidTimestamp { records, .. } = assert_rejected(log, compressed(codec, 4, &records))
            else {
                panic!("{codec:?}")
            };
            assert_eq!(records.iter().map(|record| record.index).collect::<Vec<_>>(), [1, 3]);
        });
    }
}

#[test]
fn recompressed_batch_must_not_exceed_max_message_bytes() {
    let zeros = {
        let mut builder = BatchBuilder::new(0).codec(Codec::Gzip, None);
        builder.append(500, None, Some(&vec![0; 5_000_000]), &[]);
        builder.build().freeze()
    };
    for topic_compression in [Codec::None, Codec::Snappy, Codec::Lz4] {
        with_log(
            LogConfig { compression: Some((topic_compression, None)), max_message_bytes: 10_000, ..config() },
            |log| {
                assert!(
                    matches!(assert_rejected(log, zeros.clone()), AppendError::RecompressedTooLarge { limit: 10_000 }),
                    "{topic_compression:?}"
                );
            },
        );
    }
    with_log(LogConfig { max_message_bytes: 10_000, ..config() }, |log| {
        append(log, zeros.clone()).unwrap();
    });
}

#[test]
fn batch_over_the_uncompressed_size_limit_is_rejected() {
    // One record with a 200 MiB value, compressed in frames of 1 MiB.
    const VALUE_MIB: i64 = 200;
    let value_bytes = VALUE_MIB << 20;
    let front = [&[0, 0, 0, 1], &varint(value_bytes)[..]].concat();
    let length = front.len() as i64 + value_bytes + 1;
    for codec in [Codec::Gzip, Codec::Zstd] {
        let mut stream = compress(codec, None, &[varint(length), front.clone()].concat());
        let mebibyte = compress(codec, Some(1), &vec![0; 1 << 20]);
        (0..VALUE_MIB).for_each(|_| stream.extend_from_slice(&mebibyte));
        stream.extend(compress(codec, None, &[0]));
        with_log(config(), |log| {
            assert!(matches!(assert_rejected(log, batch(codec, 1, &stream)), AppendError::UncompressedTooLarge { .. }));
        });
    }
}

fn varint(value: i64) -> Vec<u8> {
    let mut rest = value << 1;
    let mut bytes = Vec::new();
    while rest >= 0x80 {
        bytes.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    bytes.push(rest as u8);
    bytes
}

/// Compressed streams that some consumers cannot read are rewritten in the universally supported form.
#[test]
fn uncommon_compression_framings_are_rewritten() {
    let [a, b, c] = [record(0, 0, b"a"), record(1, 0, b"b"), record(2, 0, b"c")];
    let rest = [b, c].concat();
    let all = [a.clone(), rest.clone()].concat();
    let mut forms = Vec::new();
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let compress_with = |data: &[u8]| compress(codec, None, data);
        forms.push((codec, [compress_with(&a), compress_with(&rest)].concat()));
        if codec != Codec::Snappy {
            forms.push((codec, [compress_with(&all), compress_with(b"")].concat()));
            forms.push((codec, [compress_with(b""), compress_with(&all)].concat()));
        }
    }
    // Add trailing bytes after the compressed stream. The Java client treats them as the end of the stream.
    forms.push((Codec::Gzip, [&compress(Codec::Gzip, None, &all)[..], b"left over"].concat()));
    forms.push((Codec::Lz4, [&compress(Codec::Lz4, None, &all)[..], b"left over"].concat()));
    // Declare linked LZ4 blocks, which the Java client cannot read.
    let mut linked = compress(Codec::Lz4, None, &all);
    assert_eq!(linked[4..7], [0x60, 0x40, 0x82]);
    linked[4..7].copy_from_slice(&[0x40, 0x40, 0xc0]);
    forms.push((Codec::Lz4, linked));
    // Use an LZ4 header checksum that also covers the frame's magic number, as Kafka's message format v0 did.
    let mut old = compress(Codec::Lz4, None, &all);
    old[6] = 0x1a;
    forms.push((Codec::Lz4, old));
    for (codec, body) in forms {
        with_log(config(), |log| {
            append(log, batch(codec, 3, &body)).unwrap();
            let values: Vec<_> = stored(log).into_iter().map(|(_, value)| value).collect();
            assert_eq!(values, [b"a", b"b", b"c"], "{codec:?} {body:02x?}");
        });
    }
}
