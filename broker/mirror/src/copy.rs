//! Copies one partition: decides where to read, and appends what continues the log.
//!
//! After any interruption, it first reads its own last batch again, and compares it. It never truncates, because the copy may
//! hold the only records that are left.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foundation::error::{AppendRejection, append_failure};
use foundation::mutex::lock;
use partition::{DurabilityResult, abort_markers};
use protocol::records::{Batch, BatchBuilder, BatchError, batches};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::warn;

use super::continuity::{Evidence, compare, has_gaps};
use super::findings::{KEPT, stop_reason};
use super::source::{Obstacle, SourceLeader};
use super::{LedPartition, Mirrors};

const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
/// How many of the source's batches before the copy's end are compared.
const COMPARED_BATCHES_MAX: usize = 16;

/// The state of copying one partition.
pub(super) struct PartitionCopy {
    pub(super) led: LedPartition,
    pub(super) leader: SourceLeader,
    /// `None` after an interruption.
    position: Option<Position>,
    pub(super) retry_at: Option<Instant>,
    failures: u32,
    /// The commit of the last append, which the next one waits for.
    pub(super) commit: Option<oneshot::Receiver<DurabilityResult>>,
}

#[derive(Clone, Copy)]
struct Position {
    /// The end of the local log.
    end_offset: i64,
    /// Less to read the last batches again, or more if the source has deleted what lies between.
    fetch_offset: i64,
    is_verified: bool,
}

/// The source's answer for a partition.
pub(super) struct Fetched {
    pub(super) records: Bytes,
    pub(super) log_start: i64,
    pub(super) high_watermark: i64,
    /// When the fetch was sent.
    pub(super) asked_ms: i64,
}

fn lasting(message: String) -> Obstacle {
    Obstacle { message, is_lasting: true }
}

pub(super) fn passing(message: impl Into<String>) -> Obstacle {
    Obstacle { message: message.into(), is_lasting: false }
}

impl PartitionCopy {
    pub(super) fn new(led: LedPartition, leader: SourceLeader) -> PartitionCopy {
        PartitionCopy { led, leader, position: None, retry_at: None, failures: 0, commit: None }
    }

    pub(super) fn fetch_offset(&mut self) -> i64 {
        self.position().fetch_offset
    }

    fn position(&mut self) -> &mut Position {
        let log = self.led.partition.log();
        self.position.get_or_insert_with(|| {
            let end_offset = log.log_end_offset();
            let fetch_offset = end_offset - i64::from(end_offset > log.log_start_offset());
            Position { end_offset, fetch_offset, is_verified: false }
        })
    }

    /// Makes the next answer prove again that it continues the copy.
    pub(super) fn interrupt(&mut self, obstacle: Obstacle) {
        self.position = None;
        lock(&self.led.progress).block(&self.led.partition, obstacle);
    }

    pub(super) fn back_off(&mut self, obstacle: Obstacle) {
        self.interrupt(obstacle);
        self.retry_at = Some(Instant::now() + (INITIAL_BACKOFF * (1 << self.failures.min(8))).min(MAX_BACKOFF));
        self.failures = self.failures.saturating_add(1);
    }

    /// Handles a fetch offset outside the source's log, which has these offsets.
    pub(super) fn on_out_of_range(&mut self, log_start: i64, high_watermark: i64) -> Result<(), Obstacle> {
        let Position { end_offset, fetch_offset, .. } = *self.position();
        lock(&self.led.progress).source_end = Some(high_watermark);
        if high_watermark < end_offset {
            return Err(
                self.diverge(format!("it was truncated to offset {high_watermark}, and the copy ends at {end_offset}"))
            );
        }
        if log_start <= fetch_offset {
            return Err(passing("the source's offsets are changing"));
        }
        self.position().fetch_offset = log_start;
        Ok(())
    }

    fn diverge(&self, evidence: String) -> Obstacle {
        let findings = &mut lock(&self.led.progress).findings;
        findings.divergence.get_or_insert(evidence);
        lasting(stop_reason(findings).unwrap_or_default())
    }

    /// Notes that the source has answered without any change for this partition.
    pub(super) fn on_unchanged(&self, asked_ms: i64, now_ms: i64) {
        if let Some(position) = self.position.filter(|position| position.is_verified) {
            lock(&self.led.progress).advance(&self.led.partition, false, position.end_offset, asked_ms, now_ms);
        }
    }

    /// Appends what continues the copy. Blocks on the disk.
    pub(super) fn apply(&mut self, mirrors: &Mirrors, fetched: &Fetched) -> Result<(), Obstacle> {
        let Position { end_offset, fetch_offset, is_verified } = *self.position();
        let received = parse(fetched, fetch_offset)?;
        lock(&self.led.progress).source_end = Some(fetched.high_watermark);
        let (copied, new) = received.split_at(received.partition_point(|batch| batch.last_offset() < end_offset));
        if !is_verified && !self.verify(mirrors, fetched, &received[..received.len().min(copied.len() + 1)])? {
            return Ok(());
        }
        let (partition, now_ms) = (Arc::clone(&self.led.partition), mirrors.now_ms());
        // Nothing depends on the records that the source has deleted.
        let is_empty = end_offset <= partition.log_start_offset().max(fetched.log_start);
        {
            let mut progress = lock(&self.led.progress);
            if !is_empty && has_gaps(new, end_offset) && progress.may_miss_tombstones(&partition, now_ms) {
                progress.findings.has_missed_tombstones = true;
            }
            if progress.findings.has_missed_tombstones {
                return Err(lasting(stop_reason(&progress.findings).unwrap_or_default()));
            }
        }
        if fetch_offset > end_offset {
            match new.first() {
                Some(first) => self.skip_deleted(first.base_offset(), false)?,
                None if fetched.high_watermark <= fetch_offset => self.skip_deleted(fetch_offset, true)?,
                // The response was full.
                None => return Ok(()),
            }
        }
        if let Some(first) = new.first() {
            let start = first.as_bytes().as_ptr().addr() - fetched.records.as_ptr().addr();
            self.append(&fetched.records[start..start + new.iter().map(Batch::size_bytes).sum::<usize>()])?;
        }
        let end_offset = self.position().end_offset;
        self.position = Some(Position { end_offset, fetch_offset: end_offset, is_verified: true });
        // An answer that ends with the batch read again, as at the end of a segment, does not show that appends work.
        if !new.is_empty() || end_offset >= fetched.high_watermark {
            self.failures = 0;
        }
        let mut progress = lock(&self.led.progress);
        (progress.source_start, progress.source_epoch) =
            (fetched.log_start, Some(self.leader.epoch).filter(|epoch| *epoch >= 0));
        progress.advance(&partition, is_empty, end_offset, fetched.asked_ms, now_ms);
        Ok(())
    }

    /// Checks that the source's log continues the copy, by its batches up to the first new one. Returns false if this answer
    /// cannot tell yet.
    fn verify(&mut self, mirrors: &Mirrors, fetched: &Fetched, received: &[Batch<'_>]) -> Result<bool, Obstacle> {
        let (Position { end_offset, fetch_offset, .. }, high_watermark) = (*self.position(), fetched.high_watermark);
        if high_watermark < end_offset {
            // The high watermark of a new leader lags for a moment.
            let message = format!("the source ends at offset {high_watermark}, before the copy's end at {end_offset}");
            return Err(Obstacle {
                message: format!("{message}; if that lasts, {KEPT}"),
                is_lasting: self.failures >= 6,
            });
        }
        let mut copied = &received[..received.partition_point(|batch| batch.base_offset() < end_offset)];
        if let Some(epoch) = self.epoch_when_emptied().filter(|_| fetched.log_start < end_offset) {
            if fetch_offset == end_offset {
                self.position().fetch_offset -= 1;
                return Ok(false);
            }
            // What the source has written since then is not what the copy had.
            if copied.iter().any(|batch| (epoch + 1..=self.leader.epoch).contains(&batch.partition_leader_epoch())) {
                return Err(self.diverge(format!("it has other records at offset {}", end_offset - 1)));
            }
            copied = &[];
        }
        let common_start = self.led.partition.log().log_start_offset().max(fetched.log_start);
        if fetch_offset < end_offset && received.is_empty() {
            return Ok(false);
        }
        if copied.is_empty() && (common_start + 1..end_offset).contains(&fetch_offset) {
            // Compaction has removed the last batches at the source, but an earlier one can still differ.
            self.position().fetch_offset = common_start.max(end_offset - (end_offset - fetch_offset).saturating_mul(4));
            return Ok(false);
        }
        let mut is_same = false;
        for batch in copied.iter().rev().take(COMPARED_BATCHES_MAX) {
            match self.compare(mirrors, batch, fetch_offset.max(batch.base_offset()))? {
                Evidence::Different => {
                    let offset = batch.last_offset().min(end_offset - 1);
                    return Err(self.diverge(format!("it has other records at offset {offset}")));
                }
                // Two histories have their early batches in common.
                evidence => is_same |= evidence == Evidence::Same && batch.next_offset() == end_offset,
            }
        }
        // Only an equal last batch lets copying continue after a divergence.
        let known = lock(&self.led.progress).findings.divergence.clone().filter(|_| !is_same);
        known.map_or(Ok(()), |known| Err(self.diverge(known)))?;
        self.keep_vanished_records(mirrors, fetched.log_start).map(|()| true)
    }

    /// The source's leader epoch when the copy lost its last batch, unless it has one now.
    fn epoch_when_emptied(&self) -> Option<i32> {
        let (log, (offset, epoch)) = (self.led.partition.log(), lock(&self.led.progress).findings.emptied?);
        (log.log_start_offset() == offset && log.log_end_offset() == offset).then_some(epoch)
    }

    fn compare(&mut self, mirrors: &Mirrors, batch: &Batch<'_>, offset: i64) -> Result<Evidence, Obstacle> {
        if !batch.is_crc_valid() {
            return Err(corrupt(batch.base_offset(), "its checksum does not match"));
        }
        let (end_offset, partition) = (self.position().end_offset, &self.led.partition);
        let read = partition.read_log(|log| log.read(offset, 1, end_offset, true)).map_err(|error| {
            partition.on_read_error(offset, &error);
            passing(format!("cannot read the copy: {error}"))
        })?;
        let (bytes, memory) = (read.records.into_bytes(), mirrors.cluster.memory());
        let compared = Batch::parse(&bytes).map(|own| compare(&own, batch, &|batch| memory.decompress(batch).ok()));
        Ok(compared.unwrap_or(Evidence::Unknown))
    }

    /// A source that has lost a whole log looks as if it had deleted the records, but it has a new leader epoch. The copy then
    /// keeps them, and continues only once that is recorded.
    fn keep_vanished_records(&mut self, mirrors: &Mirrors, source_start: i64) -> Result<(), Obstacle> {
        let (end_offset, partition) = (self.position().end_offset, &self.led.partition);
        let mut progress = lock(&self.led.progress);
        let is_kept = match partition.follows_source_start() {
            true => progress.source_epoch != Some(self.leader.epoch) && progress.source_start < end_offset,
            false => end_offset < source_start,
        };
        if !is_kept || !(partition.log_start_offset() + 1..=source_start).contains(&end_offset) {
            return Ok(());
        }
        if progress.findings.vanished.is_none_or(|(copy_end, _)| copy_end != end_offset) {
            progress.findings.vanished = Some((end_offset, source_start));
            warn!(%partition, source_start, "the mirror's source has none of the copied records any more; the copy keeps them");
        }
        let (image, (topic_id, index)) = (mirrors.cluster.image(), partition.key());
        let recorded = image.mirrored_topic(topic_id).and_then(|mirrored| mirrored.findings.get(&index)?.vanished);
        match recorded == progress.findings.vanished {
            true => Ok(()),
            false => Err(passing("the source's log start offset is being recorded")),
        }
    }

    /// Continues after the offsets below `next_offset`, which the source has deleted unread. Their markers are gone, so the open
    /// transactions, whose records are deleted too, are aborted in their place. An empty batch `is_needed` if none follows.
    fn skip_deleted(&mut self, next_offset: i64, is_needed: bool) -> Result<(), Obstacle> {
        let (partition, end_offset) = (Arc::clone(&self.led.partition), self.position().end_offset);
        let open = if next_offset > end_offset { partition.mirrored_transactions() } else { Vec::new() };
        let markers_end = end_offset + open.len() as i64;
        if markers_end > next_offset {
            return Err(lasting(format!("the source has deleted records that the mirror had not read; {KEPT}")));
        }
        let mut filler = abort_markers(&open, end_offset).to_vec();
        if is_needed && markers_end < next_offset {
            filler.extend_from_slice(&BatchBuilder::new(next_offset - 1).last_offset(next_offset - 1).build());
        }
        if !filler.is_empty() {
            self.append(&filler)?;
        }
        if end_offset > 0 && next_offset > end_offset {
            warn!(%partition, first = end_offset, last = next_offset - 1, "the source has deleted records before the mirror could copy them");
        }
        Ok(())
    }

    fn append(&mut self, batches: &[u8]) -> Result<(), Obstacle> {
        let (partition, end_offset) = (Arc::clone(&self.led.partition), self.position().end_offset);
        match partition.append_mirrored(batches, end_offset, self.led.leader_epoch) {
            Ok(commit) => self.commit = commit,
            Err(AppendRejection::Log(storage::AppendError::Corrupt(reason))) => {
                return Err(corrupt(end_offset, &reason));
            }
            Err(rejection) => {
                let reason = append_failure(&partition, &rejection).message.unwrap_or_default();
                return Err(passing(format!("cannot write the copy: {reason}")));
            }
        }
        self.position().end_offset = partition.log_end_offset();
        Ok(())
    }
}

impl Drop for PartitionCopy {
    fn drop(&mut self) {
        lock(&self.led.progress).is_verified = false;
    }
}

/// Returns the leading whole batches that are in order.
///
/// No checksum covers a base offset, and a wrong one would make the copy skip records. So a batch after a gap must lie below the
/// high watermark, and before the next batch.
fn parse(Fetched { records, high_watermark, .. }: &Fetched, fetch_offset: i64) -> Result<Vec<Batch<'_>>, Obstacle> {
    let (mut parsed, mut follows_gap) = (Vec::<Batch<'_>>::new(), false);
    for batch in batches(records) {
        let next_offset = parsed.last().map_or(fetch_offset, Batch::next_offset);
        match batch {
            Ok(batch) if !(0..i64::MAX / 2).contains(&batch.base_offset()) => break,
            Ok(batch) if batch.base_offset() > next_offset && batch.last_offset() >= *high_watermark => break,
            Ok(batch) if parsed.is_empty() && batch.last_offset() < fetch_offset => break,
            Ok(batch) if !parsed.is_empty() && batch.base_offset() < next_offset => {
                parsed.pop_if(|_| follows_gap);
                break;
            }
            Ok(batch) => {
                follows_gap = batch.base_offset() > next_offset;
                parsed.push(batch);
            }
            Err(_) if !parsed.is_empty() => break,
            Err(BatchError::Truncated { .. }) => return Ok(parsed),
            Err(BatchError::UnsupportedMagic(0 | 1)) => {
                return Err(lasting(format!(
                    "offset {fetch_offset} is in a format from before Kafka 0.11; delete those records at the source"
                )));
            }
            Err(error) => return Err(corrupt(fetch_offset, &error.to_string())),
        }
    }
    if parsed.is_empty() && !records.is_empty() {
        Err(corrupt(fetch_offset, "it has wrong offsets"))
    } else {
        Ok(parsed)
    }
}

fn corrupt(offset: i64, reason: &str) -> Obstacle {
    lasting(format!("the source's batch at offset {offset} cannot be copied: {reason}; repair the source"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The base offsets that are accepted from a response with a batch of two offsets at each of `bases`.
    fn accepted(bases: &[i64], high_watermark: i64) -> Option<Vec<i64>> {
        let records = bases.iter().flat_map(|base| BatchBuilder::new(*base).last_offset(base + 1).build()).collect();
        let fetched = Fetched { records, log_start: 0, high_watermark, asked_ms: 0 };
        Some(parse(&fetched, 10).ok()?.iter().map(Batch::base_offset).collect())
    }

    #[test]
    fn damaged_base_offset_skips_no_records() {
        assert_eq!(accepted(&[10, 20, 22], 24), Some(vec![10, 20, 22]));
        // Kafka reads its high watermark before the log.
        assert_eq!(accepted(&[10, 12], 12), Some(vec![10, 12]));
        assert_eq!(accepted(&[10, 44, 14], 100), Some(vec![10]));
        assert_eq!(accepted(&[10, 44], 14), Some(vec![10]));
        assert_eq!(accepted(&[10, 4, 14], 100), Some(vec![10]));
        assert_eq!([accepted(&[42, 12], 100), accepted(&[2, 12], 100), accepted(&[42], 12)], [None, None, None]);
    }
}
