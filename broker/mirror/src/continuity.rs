//! Decides from the batches themselves whether a source still has the history that was copied.
//!
//! Leader epochs would have to be stored, and a source that was restored from a backup uses them again. Equal batches at equal
//! offsets have the same producer, timestamps and records, which a log that was truncated and has grown again does not.

use protocol::records::{Batch, RecordSet};

/// What one batch of the source says about the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    Same,
    /// Compaction has removed what could be compared.
    Unknown,
    Different,
}

/// Compares two batches that were read at the same offset. Either side may have been compacted,
/// which removes records and may change a checksum, but never a batch's offsets or producer.
pub(super) fn compare<'a>(
    local: &Batch<'a>,
    source: &Batch<'a>,
    decompress: &dyn Fn(&Batch<'a>) -> Option<RecordSet<'a>>,
) -> Evidence {
    // An empty batch without a producer may only hold the place of deleted records.
    let is_placeholder = |batch: &Batch<'_>| batch.record_count() == 0 && !batch.has_producer_id();
    let is_apart = source.base_offset() > local.last_offset() || local.base_offset() > source.last_offset();
    if is_apart || is_placeholder(local) || is_placeholder(source) {
        return Evidence::Unknown;
    }
    let identity = |batch: &Batch<'_>| {
        let producer = (batch.producer_id(), batch.producer_epoch(), batch.base_sequence());
        (batch.base_offset(), batch.last_offset(), producer, batch.is_control())
    };
    if identity(local) != identity(source) {
        return Evidence::Different;
    }
    if local.crc() == source.crc() {
        return Evidence::Same;
    }
    let Some((local, source)) = decompress(local).zip(decompress(source)) else { return Evidence::Unknown };
    let (mut ours, mut evidence) = (local.iter().map_while(Result::ok).peekable(), Evidence::Unknown);
    for theirs in source.iter().map_while(Result::ok) {
        while ours.next_if(|record| record.offset < theirs.offset).is_some() {}
        if let Some(record) = ours.next_if(|record| record.offset == theirs.offset) {
            if (record.timestamp, record.key, record.value) != (theirs.timestamp, theirs.key, theirs.value) {
                return Evidence::Different;
            }
            evidence = Evidence::Same;
        }
    }
    evidence
}

/// Whether any offset from `next_offset` to the end of `batches` has no record.
pub(super) fn has_gaps(batches: &[Batch<'_>], next_offset: i64) -> bool {
    let records: i64 = batches.iter().map(|batch| i64::from(batch.record_count())).sum();
    batches.last().is_some_and(|last| last.next_offset().saturating_sub(next_offset) > records)
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use protocol::records::BatchBuilder;

    use super::*;

    /// A batch from offset 10 to 12, of which compaction has left the records at the offsets in `kept`.
    fn batch(producer_id: i64, value: &[u8], kept: &[i64]) -> BytesMut {
        let builder = || BatchBuilder::new(10).producer(producer_id, 0, 0);
        let mut whole = builder();
        (0..3).for_each(|_| whole.append(1_000, Some(b"key"), Some(value), &[]));
        let whole = whole.build();
        let records = Batch::parse(&whole).unwrap().records(1 << 20).unwrap();
        let kept: Vec<_> = records.iter().flatten().filter(|record| kept.contains(&record.offset)).collect();
        builder().last_offset(12).build_from(kept.into_iter()).unwrap()
    }

    fn evidence(local: &[u8], source: &[u8]) -> Evidence {
        compare(&Batch::parse(local).unwrap(), &Batch::parse(source).unwrap(), &|batch| batch.records(1 << 20).ok())
    }

    #[test]
    fn compaction_is_not_taken_for_another_history() {
        let whole = batch(7, b"a", &[10, 11, 12]);
        assert_eq!(evidence(&whole, &whole), Evidence::Same);
        assert_eq!(evidence(&whole, &batch(7, b"a", &[11])), Evidence::Same);
        assert_eq!(evidence(&batch(7, b"a", &[12]), &whole), Evidence::Same);
        assert_eq!(evidence(&whole, &batch(7, b"a", &[])), Evidence::Unknown);
        assert_eq!(
            evidence(&whole, &BatchBuilder::new(13).last_offset(13).producer(8, 0, 0).build()),
            Evidence::Unknown
        );
    }

    #[test]
    fn other_records_at_the_same_offsets_are_another_history() {
        let whole = batch(7, b"a", &[10, 11, 12]);
        assert_eq!(evidence(&whole, &batch(7, b"b", &[10, 11, 12])), Evidence::Different);
        assert_eq!(evidence(&whole, &batch(7, b"b", &[11])), Evidence::Different);
        assert_eq!(evidence(&whole, &batch(8, b"a", &[])), Evidence::Different);
        assert_eq!(
            evidence(&whole, &BatchBuilder::new(12).last_offset(14).producer(7, 0, 0).build()),
            Evidence::Different
        );
    }

    #[test]
    fn gaps_are_found_before_and_within_batches() {
        let (whole, thinned) = (batch(7, b"a", &[10, 11, 12]), batch(7, b"a", &[12]));
        let found = |bytes: &[u8], next_offset| has_gaps(&[Batch::parse(bytes).unwrap()], next_offset);
        assert_eq!([found(&whole, 10), found(&whole, 9), found(&thinned, 10)], [false, true, true]);
    }
}
