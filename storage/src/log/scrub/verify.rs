//! Verifies the batches of one segment.
//!
//! The CRC covers a batch from its attributes on. A wrong length makes the CRC fail. The base offset and the leader epoch are
//! compared with the neighbouring batches, the segment's bounds and the log's epochs.

use std::ops::Range;

use protocol::records::{Batch, HEADER_LEN};

use super::block_reader::{BlockReader, Interrupt};
use crate::error::StorageError;
use crate::log::offset_gaps::OffsetGap;
use crate::metadata_files::leader_epochs::LeaderEpochs;
use crate::segment::Damage;

/// Byte positions in a batch: its magic (format version) byte, and the first byte that the CRC covers.
const MAGIC_POSITION: usize = 16;
const CRC_START_POSITION: u64 = 21;
const MAGIC: u8 = 2;

/// The size and offset range that a segment's batches are checked against.
#[derive(Clone)]
pub(super) struct SegmentBounds {
    pub(super) bytes: u64,
    /// The segment's offsets: from its base offset to that of the next segment, or to the log end offset.
    pub(super) offsets: Range<i64>,
    /// Whether the batches may end before `offsets` does, for example because compaction removed the last ones.
    pub(super) may_end_early: bool,
    /// A timestamp that one of the batches must have. The scan clears it once it is found, or may be in a part that is skipped.
    pub(super) max_timestamp: Option<i64>,
}

/// A batch whose CRC is valid.
#[derive(Clone)]
struct CheckedBatch {
    bytes: Range<u64>,
    offsets: Range<i64>,
    epoch: i32,
    crc: u32,
}

/// The latest batch that passed all checks. It is kept because a corrupt base offset or leader epoch, which the CRC
/// does not cover, may only show in comparison with the next batch.
struct PreviousBatch {
    batch: CheckedBatch,
    /// The end offset of the batch before this one.
    expected_offset: i64,
    /// The length of the run of batches, ending with this one, that have a lower leader epoch than the leader epoch
    /// cache records for their offsets.
    consecutive_low_epochs: u32,
}

/// Scans a segment and yields each damaged range.
pub(super) struct Verifier<'a> {
    reader: BlockReader<'a>,
    bounds: SegmentBounds,
    epochs: &'a LeaderEpochs,
    /// Whether the batch at an offset outside the scan has a low leader epoch; see [`Verifier::accept`].
    has_low_epoch: &'a dyn Fn(i64) -> bool,
    /// Whether the batch at an offset, which has a low leader epoch, is known to be from before a truncation.
    is_replaced: &'a dyn Fn(i64) -> bool,
    /// The first offset gap between batches that were accepted.
    pub(super) first_gap: Option<OffsetGap>,
    position: u64,
    /// The lowest offset that the next batch may have.
    expected_offset: i64,
    previous: Option<PreviousBatch>,
    /// The scan ends after the batch that follows the one at this offset.
    last_offset: i64,
    is_cancelled: bool,
}

impl<'a> Verifier<'a> {
    pub(super) fn new(
        reader: BlockReader<'a>,
        bounds: SegmentBounds,
        epochs: &'a LeaderEpochs,
        has_low_epoch: &'a dyn Fn(i64) -> bool,
        is_replaced: &'a dyn Fn(i64) -> bool,
    ) -> Verifier<'a> {
        let expected_offset = bounds.offsets.start;
        Verifier {
            reader,
            bounds,
            epochs,
            has_low_epoch,
            is_replaced,
            first_gap: None,
            position: 0,
            expected_offset,
            previous: None,
            last_offset: i64::MAX,
            is_cancelled: false,
        }
    }

    /// Restricts the scan to the batches around `offset`. `position` is the start position that the offset index
    /// suggests. It is ignored unless an intact batch is there, so that a corrupt index is not reported as damaged
    /// records.
    pub(super) fn restrict(&mut self, position: u64, offset: i64) -> Result<(), StorageError> {
        (self.last_offset, self.bounds.max_timestamp) = (offset, None);
        match self.check_batch_at(position) {
            Ok(Ok(batch)) if position > 0 && (self.expected_offset..offset).contains(&batch.offsets.start) => {
                (self.position, self.expected_offset) = (position, batch.offsets.start);
            }
            Err(Interrupt::Failed(error)) => return Err(error),
            _ => {}
        }
        Ok(())
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// Returns the next damaged range, or `None` at the end of the segment or when the scan is cancelled.
    pub(super) fn next_damage(&mut self) -> Result<Option<Damage>, StorageError> {
        match self.scan_to_next_damage() {
            Ok(damage) => Ok(damage),
            Err(Interrupt::Failed(error)) => Err(error),
            Err(Interrupt::Cancelled) => {
                self.is_cancelled = true;
                Ok(None)
            }
        }
    }

    fn scan_to_next_damage(&mut self) -> Result<Option<Damage>, Interrupt> {
        while self.position < self.bounds.bytes {
            if self.previous.as_ref().is_some_and(|previous| previous.expected_offset > self.last_offset) {
                return Ok(None);
            }
            let batch = match self.check_batch_at(self.position)? {
                Ok(batch) => batch,
                Err(reason) => return self.skip_damage(self.position, reason).map(Some),
            };
            if let Some(reason) = self.check_header_fields(&batch) {
                let last_damaged = self.rewind_if_previous_suspect(&batch);
                return self.skip_damage(last_damaged, reason).map(Some);
            }
            if let Some(damage) = self.accept(batch) {
                return Ok(Some(damage));
            }
        }
        if let Some(last) = self.previous.take()
            && last.consecutive_low_epochs == 1
            && !(self.has_low_epoch)(self.bounds.offsets.end)
        {
            return Ok(Some(self.low_epoch_damage(last)));
        }
        if self.bounds.max_timestamp.take().is_some() {
            let reason = "the segment was replaced: it has other timestamps than it had".to_owned();
            self.expected_offset = self.bounds.offsets.end;
            return Ok(Some(self.damage(0..self.bounds.bytes, self.bounds.offsets.clone(), reason)));
        }
        let missing = self.expected_offset..self.bounds.offsets.end;
        if missing.is_empty() || self.bounds.may_end_early {
            return Ok(None);
        }
        self.expected_offset = missing.end;
        let reason = format!("the records from offset {} to the next segment are missing", missing.start);
        Ok(Some(self.damage(self.position..self.position, missing, reason)))
    }

    /// Returns the batch at `position`, or the reason why it is not intact.
    fn check_batch_at(&mut self, position: u64) -> Result<Result<CheckedBatch, String>, Interrupt> {
        let left = self.bounds.bytes.saturating_sub(position);
        if left < HEADER_LEN as u64 {
            return Ok(Err("the last batch is incomplete".to_owned()));
        }
        let (header, size) = match Batch::parse_header(self.reader.bytes(position..self.bounds.bytes, HEADER_LEN)?) {
            Ok((_, size)) if size as u64 > left => return Ok(Err(format!("invalid batch size of {size} bytes"))),
            Ok(parsed) => parsed,
            Err(error) => return Ok(Err(error.to_string())),
        };
        let (bytes, offsets) = (position..position + size as u64, header.base_offset()..header.next_offset());
        let (epoch, stored_crc) = (header.partition_leader_epoch(), header.crc());
        self.bounds.max_timestamp.take_if(|timestamp| *timestamp == header.max_timestamp());
        let (mut crc, mut at) = (0, position + CRC_START_POSITION);
        while at < bytes.end {
            let block = self.reader.bytes(at..self.bounds.bytes, 1)?;
            let chunk = &block[..(bytes.end - at).min(block.len() as u64) as usize];
            (crc, at) = (crc32c::crc32c_append(crc, chunk), at + chunk.len() as u64);
        }
        Ok(if crc == stored_crc {
            Ok(CheckedBatch { bytes, offsets, epoch, crc })
        } else {
            Err("CRC mismatch".to_owned())
        })
    }

    /// Checks the fields that the CRC does not cover. Returns the reason if they are invalid.
    fn check_header_fields(&self, batch: &CheckedBatch) -> Option<String> {
        let Range { start, end } = batch.offsets;
        if start < self.expected_offset || end <= start || end > self.bounds.offsets.end {
            let (expected, limit) = (self.expected_offset, self.bounds.offsets.end);
            return Some(format!("a batch has base offset {start}, but must lie between {expected} and {limit}"));
        }
        let recorded = self.epochs.epoch_for_batch(&batch.offsets)?;
        let is_wrong = batch.epoch > recorded
            || batch.epoch < recorded && batch.epoch >= 0 && (self.is_replaced)(batch.offsets.start);
        is_wrong.then(|| format!("a batch has leader epoch {} instead of {recorded}", batch.epoch))
    }

    /// Moves the scan back to the previous batch if that batch both follows an offset gap and overlaps `batch`. The
    /// previous batch's base offset may then be the corrupt one, so the damage starts there. Returns the position of the
    /// last batch that may be corrupt. That is `batch`, unless the previous one would exactly fill the gap before it.
    fn rewind_if_previous_suspect(&mut self, batch: &CheckedBatch) -> u64 {
        let Some(PreviousBatch { batch: previous, expected_offset, .. }) = self.previous.take() else {
            return batch.bytes.start;
        };
        if batch.offsets.start >= self.expected_offset || previous.offsets.start == expected_offset {
            return batch.bytes.start;
        }
        (self.position, self.expected_offset) = (previous.bytes.start, expected_offset);
        let fills_gap = expected_offset + (previous.offsets.end - previous.offsets.start) == batch.offsets.start;
        if fills_gap { previous.bytes.start } else { batch.bytes.start }
    }

    /// Advances past `batch`, and returns the previous batch as damage if its leader epoch is corrupt.
    ///
    /// An epoch is "low" if it is below the one that the leader epoch cache records for the batch's offset. A single
    /// low batch between normal ones is corrupt. A run of low batches after normal ones is legitimate: a broker writes them
    /// after its metadata was restored from an older copy.
    fn accept(&mut self, batch: CheckedBatch) -> Option<Damage> {
        let is_low = self.epochs.epoch_for_batch(&batch.offsets).is_some_and(|recorded| batch.epoch < recorded);
        let before = self.previous.take();
        let consecutive_low_epochs = match &before {
            _ if !is_low => 0,
            Some(before) => before.consecutive_low_epochs.saturating_add(1),
            None => 1 + u32::from((self.has_low_epoch)(self.expected_offset - 1)),
        };
        let expected_offset = std::mem::replace(&mut self.expected_offset, batch.offsets.end);
        if expected_offset < batch.offsets.start && self.first_gap.is_none() {
            self.first_gap = Some(OffsetGap { offsets: expected_offset..batch.offsets.start, next_crc: batch.crc });
        }
        self.position = batch.bytes.end;
        self.previous = Some(PreviousBatch { batch, expected_offset, consecutive_low_epochs });
        before.filter(|before| before.consecutive_low_epochs == 1 && !is_low).map(|low| self.low_epoch_damage(low))
    }

    fn low_epoch_damage(&self, PreviousBatch { batch, expected_offset, .. }: PreviousBatch) -> Damage {
        let reason = format!("a batch has leader epoch {}, which is lower than those around it", batch.epoch);
        self.damage(batch.bytes, expected_offset..batch.offsets.end, reason)
    }

    /// Returns the damage from the current position to the first intact batch after position `last_damaged`, where the
    /// scan continues.
    fn skip_damage(&mut self, last_damaged: u64, reason: String) -> Result<Damage, Interrupt> {
        self.bounds.max_timestamp = None;
        let unreadable = self.reader.unreadable.clone();
        let (end, end_offset) = match self.find_intact(last_damaged + 1)? {
            Some(batch) => (batch.bytes.start, batch.offsets.start),
            None => (self.bounds.bytes, self.bounds.offsets.end),
        };
        let unreadable = unreadable.filter(|(range, _)| range.start < end && self.position < range.end);
        let reason = unreadable.map_or(reason, |(_, problem)| problem);
        let damage = self.damage(self.position..end, self.expected_offset..end_offset, reason);
        (self.position, self.expected_offset, self.previous) = (end, end_offset, None);
        Ok(damage)
    }

    /// Finds the next intact batch from `position`. Searches byte by byte, because the length of the damaged batch may
    /// be wrong too.
    fn find_intact(&mut self, mut position: u64) -> Result<Option<CheckedBatch>, Interrupt> {
        // The damaged batch had at least one offset, so the next intact batch starts above `expected_offset`.
        let possible = self.expected_offset + 1..self.bounds.offsets.end;
        let is_candidate = |header: &[u8]| {
            header[MAGIC_POSITION] == MAGIC
                && header.first_chunk().is_some_and(|base| possible.contains(&i64::from_be_bytes(*base)))
        };
        while position + HEADER_LEN as u64 <= self.bounds.bytes {
            let block = self.reader.bytes(position..self.bounds.bytes, HEADER_LEN)?;
            let Some(skipped) = block.windows(HEADER_LEN).position(is_candidate) else {
                position += (block.len() - HEADER_LEN + 1) as u64;
                continue;
            };
            position += skipped as u64;
            if let Some(batch) =
                self.check_batch_at(position)?.ok().filter(|batch| self.check_header_fields(batch).is_none())
            {
                return Ok(Some(batch));
            }
            position += 1;
        }
        Ok(None)
    }

    fn damage(&self, bytes: Range<u64>, offsets: Range<i64>, reason: String) -> Damage {
        Damage { path: self.reader.path.to_owned(), bytes, offsets, reason, has_outside_evidence: false }
    }
}
