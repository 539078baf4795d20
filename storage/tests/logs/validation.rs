//! Which batches a log accepts, and in which form it stores them.

use bytes::{Bytes, BytesMut};
use protocol::records::{BatchBuilder, Codec, TimestampType, batches, patch};
use storage::{AppendError, AppendOrigin, LogConfig, PartitionLog, RecordError};
use test_support::log_fixture::{FaultyDisk, append, config, open_first_partition, plain_batch, read_all, tempdir};

fn with_log(config: LogConfig, test: impl FnOnce(&PartitionLog)) {
    let (disk, path) = (FaultyDisk::default(), tempdir());
    let (_dir, log) = open_first_partition(&disk, path.path(), config);
    test(&log);
}

/// Asserts that appending the batch fails and leaves the log unchanged.
fn assert_rejected(log: &PartitionLog, batch: impl Into<Bytes>) -> AppendError {
    let before = (log.log_end_offset(), log.size_bytes());
    let rejected = append(log, batch.into()).unwrap_err();
    assert_eq!((log.log_end_offset(), log.size_bytes()), before);
    rejected
}

fn patched(batch: &Bytes, change: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut bytes = BytesMut::from(&batch[..]);
    change(&mut bytes);
    bytes.freeze()
}

fn record_indexes(records: &[RecordError]) -> Vec<u32> {
    records.iter().map(|record| record.index).collect()
}

#[test]
fn topic_codec_replaces_the_producer_codec() {
    for codec in Codec::ALL {
        with_log(LogConfig { compression: Some((codec, None)), ..config() }, |log| {
            for sent_as in Codec::ALL {
                let mut builder = BatchBuilder::new(0).codec(sent_as, None);
                for i in 0..3 {
                    builder.append(100 + i, Some(b"key"), Some(&[b'v'; 100]), &[]);
                }
                append(log, builder.build().freeze()).unwrap();
            }
            let stored = read_all(log, 0);
            let mut offset = 0;
            for batch in batches(&stored).map(Result::unwrap) {
                assert_eq!((batch.codec(), batch.base_offset(), batch.record_count()), (codec, offset, 3));
                let records = batch.records(1 << 20).unwrap();
                for record in records.iter().map(Result::unwrap) {
                    assert_eq!((record.offset, record.value), (offset, Some(&[b'v'; 100][..])));
                    offset += 1;
                }
            }
            assert_eq!(offset, 15);
        });
    }
}

#[test]
fn compacted_topics_reject_records_without_keys() {
    with_log(LogConfig { compact: true, ..config() }, |log| {
        for codec in Codec::ALL {
            let mut builder = BatchBuilder::new(0).codec(codec, None);
            for key in [Some(&b"k"[..]), None, Some(b"k"), None] {
                builder.append(0, key, Some(b"v"), &[]);
            }
            let rejected = assert_rejected(log, builder.build());
            assert!(
                matches!(rejected, AppendError::InvalidRecord { records, .. } if record_indexes(&records) == [1, 3])
            );
        }
    });
}

#[test]
fn out_of_range_timestamps_are_rejected() {
    let limited = LogConfig { timestamp_before_max_ms: Some(300), timestamp_after_max_ms: Some(500), ..config() };
    with_log(limited.clone(), |log| {
        // The log's clock is at 1,000, so it accepts timestamps from 700 to 1,500.
        for rejected in [699, 1_501] {
            assert!(matches!(
                assert_rejected(log, plain_batch(1, rejected, b"v")),
                AppendError::InvalidTimestamp { .. }
            ));
        }
        for accepted in [700, 1_500, -1] {
            append(log, plain_batch(1, accepted, b"v")).unwrap();
        }
    });
    let log_append_time_config = LogConfig { timestamp_type: TimestampType::LogAppendTime, ..limited };
    with_log(log_append_time_config, |log| assert!(append(log, plain_batch(1, 77_777, b"v")).is_ok()));
}

#[test]
fn invalid_producer_batches_are_rejected() {
    with_log(LogConfig { max_message_bytes: 1_000, segment_bytes: 2_000, ..config() }, |log| {
        let good = plain_batch(2, 0, b"v");
        assert!(matches!(assert_rejected(log, good.slice(..good.len() - 1)), AppendError::Corrupt(_)));
        assert!(matches!(assert_rejected(log, patched(&good, |bytes| bytes[65] ^= 1)), AppendError::Corrupt(_)));
        assert!(matches!(assert_rejected(log, [&good[..], &good[..]].concat()), AppendError::InvalidRecord { .. }));
        let moved = patched(&good, |bytes| patch::set_base_offset(bytes, 5));
        assert!(matches!(assert_rejected(log, moved), AppendError::InvalidRecord { .. }));
        assert!(matches!(
            assert_rejected(log, plain_batch(1, 0, &[0; 2_000])),
            AppendError::TooLarge { limit: 1_000, .. }
        ));
        let control = BatchBuilder::new(0).producer(1, 0, 0).control();
        assert!(matches!(assert_rejected(log, control.build()), AppendError::InvalidRecord { .. }));
        assert!(matches!(assert_rejected(log, BatchBuilder::new(0).build()), AppendError::InvalidRecord { .. }));
        let stamped = patched(&good, |bytes| patch::set_log_append_time(bytes, -1));
        assert!(matches!(assert_rejected(log, stamped), AppendError::InvalidTimestamp { .. }));
        let no_sequence = {
            let mut builder = BatchBuilder::new(0).producer(1, 0, -1);
            builder.append(0, None, None, &[]);
            builder.build()
        };
        assert!(matches!(assert_rejected(log, no_sequence), AppendError::InvalidRecord { .. }));
        append(log, good).unwrap();
    });
}

#[test]
fn coordinator_batch_is_limited_only_by_segment_bytes() {
    with_log(LogConfig { max_message_bytes: 100, segment_bytes: 2_000, ..config() }, |log| {
        let append_as_coordinator = |size| {
            let batch = plain_batch(1, 0, &vec![0; size]);
            log.append_as_leader(batch, 0, AppendOrigin::Coordinator, 1_000)
        };
        append_as_coordinator(1_000).unwrap();
        assert!(matches!(append_as_coordinator(2_000), Err(AppendError::LargerThanSegment { limit: 2_000, .. })));
    });
}

#[test]
fn undecodable_batch_from_an_earlier_release_does_not_fail_timestamp_lookup() {
    with_log(config(), |log| {
        let mut builder = BatchBuilder::new(0).codec(Codec::Zstd, None);
        builder.append(500, None, Some(b"value"), &[]);
        // A batch that does not decompress, as stored by a writer that did not validate records.
        let undecodable = patched(&builder.build().freeze(), |bytes| {
            bytes[61..].fill(7);
            patch::set_create_time(bytes, 500);
        });
        append(log, plain_batch(1, 100, b"v")).unwrap();
        assert!(matches!(assert_rejected(log, undecodable.clone()), AppendError::InvalidRecord { .. }));
        log.append_as_leader(undecodable, 0, AppendOrigin::Coordinator, 1_000).unwrap();
        append(log, plain_batch(1, 900, b"v")).unwrap();
        assert_eq!(log.offset_for_timestamp(800).unwrap(), Some((2, 900)));
        assert_eq!(log.offset_for_timestamp(200).unwrap(), Some((1, 500)));
        assert_eq!(log.offset_of_max_timestamp().unwrap(), Some((2, 900)));
    });
}
