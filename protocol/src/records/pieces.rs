//! Reads a batch's records a piece at a time, so that memory does not grow with the compression ratio.

use super::compression::Stream;
use super::varint::Cursor;
use super::{Batch, BatchError, RecordSet};

/// A piece ends with the first record that reaches this size.
const PIECE_BYTES: usize = 128 * 1024;

/// The iterator that [`Batch::record_pieces`] returns. It ends after the first error.
pub struct RecordPieces<'a> {
    batch: Batch<'a>,
    max_uncompressed_bytes: usize,
    /// `None` if the batch is returned as one piece.
    stream: Option<Stream<'a>>,
    /// The decompressed bytes that belong to later pieces.
    pending: Vec<u8>,
    /// The index of the next piece's first record; `None` at the end.
    next_index: Option<u32>,
}

impl<'a> Batch<'a> {
    /// Returns the same records as [`Batch::records`], in pieces that are decompressed on demand. An error in the
    /// compressed data may therefore follow records that were already returned.
    pub fn record_pieces(&self, max_uncompressed_bytes: usize) -> RecordPieces<'a> {
        let stream = (self.record_count() > 1).then(|| Stream::new(self.codec(), self.body(), max_uncompressed_bytes));
        RecordPieces {
            batch: *self,
            max_uncompressed_bytes,
            stream: stream.flatten().map(Stream::pausable),
            pending: Vec::new(),
            next_index: Some(0),
        }
    }
}

impl<'a> Iterator for RecordPieces<'a> {
    type Item = Result<RecordSet<'a>, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let first = self.next_index.take()?;
        let Some(stream) = &mut self.stream else { return Some(self.batch.records(self.max_uncompressed_bytes)) };
        let (count, mut index, mut piece_bytes) = (self.batch.record_count().unsigned_abs(), first, 0);
        loop {
            // The last record stays for the last piece, which detects a wrong count and any bytes that are left over.
            while let Some(bytes) = record_bytes(&self.pending[piece_bytes..]).filter(|_| index + 1 < count) {
                (index, piece_bytes) = (index + 1, piece_bytes + bytes);
                if piece_bytes >= PIECE_BYTES {
                    let later = self.pending.split_off(piece_bytes);
                    self.next_index = Some(index);
                    return Some(Ok(RecordSet::piece(
                        &self.batch,
                        std::mem::replace(&mut self.pending, later),
                        first..index,
                    )));
                }
            }
            match stream.refill() {
                Ok(true) => {}
                Ok(false) => {
                    return Some(Ok(RecordSet::piece(&self.batch, std::mem::take(&mut self.pending), first..count)));
                }
                Err(error) => return Some(Err(error.into())),
            }
            let taken_bytes = stream.rest().len().min(PIECE_BYTES / 4);
            self.pending.extend_from_slice(&stream.rest()[..taken_bytes]);
            stream.advance(taken_bytes);
        }
    }
}

/// The size of the record at the start of `bytes`, if all of it is there.
fn record_bytes(bytes: &[u8]) -> Option<usize> {
    let mut cursor = Cursor { rest: bytes };
    let length = usize::try_from(cursor.varint()?).ok()?;
    cursor.take(length)?;
    Some(bytes.len() - cursor.rest.len())
}

#[cfg(test)]
mod tests {
    use super::super::{BatchBuilder, Codec};
    use super::*;

    const RECORD_COUNT_BYTES: std::ops::Range<usize> = 57..61;

    type Outcome = Result<(i64, usize), BatchError>;

    fn outcomes(set: Result<RecordSet<'_>, BatchError>) -> Vec<Outcome> {
        let summary = |record: super::super::Record<'_>| (record.offset, record.value.map_or(0, <[u8]>::len));
        set.map_or_else(|error| vec![Err(error)], |set| set.iter().map(|record| record.map(summary)).collect())
    }

    #[test]
    fn pieces_are_small_and_have_the_records_and_errors_of_the_whole_batch() {
        for codec in [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
            let mut builder = BatchBuilder::new(0).codec(codec, None);
            (0..700).for_each(|number| builder.append(0, None, Some(&vec![7; number * 3]), &[]));
            let mut bytes = builder.build();
            for count in [700, 699, 701, 1, 0, -1_i32] {
                bytes[RECORD_COUNT_BYTES].copy_from_slice(&count.to_be_bytes());
                let batch = Batch::parse(&bytes).unwrap();
                let pieces: Vec<_> = batch.record_pieces(usize::MAX).collect();
                if count == 700 && codec != Codec::None {
                    assert!(
                        pieces.iter().flatten().all(|piece| piece.uncompressed_bytes() < 2 * PIECE_BYTES),
                        "{codec:?}"
                    );
                }
                let streamed: Vec<_> = pieces.into_iter().flat_map(outcomes).collect();
                assert!(streamed == outcomes(batch.records(usize::MAX)), "{codec:?} with a count of {count}");
            }
        }
    }
}
