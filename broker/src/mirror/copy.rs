//! Copies one partition: decides where to read, and appends what continues the log.
//!
//! After any interruption, it first reads its own last batch again, and compares it. It never truncates, because the copy may
//! hold the only records that are left.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::records::{Batch, BatchBuilder, BatchError, batches};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tracing::warn;

use super::continuity::{Evidence, compare, has_gaps};
use super::source::{Obstacle, SourceLeader};
use super::{LedPartition, Mirrors};
use crate::error::{AppendRejection, append_failure};
use crate::mutex::lock;
use crate::partition::{DurabilityResult, abort_markers};

const INITIAL_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(5);
const KEPT: &str = "the copy is kept: fail over to use it, or delete the topic here to copy it again";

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
    /// One less to read the last batch again, or more if the source has deleted what lies between.
    fetch_offset: i64,
    is_verified: bool,
}

/// The source's answer for a partition.
pub(super) struct Fetched {
    pub(super) records: Bytes,
    pub(super) log_start: i64,
    pub(super) high_watermark: i64,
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
        let mut progress = lock(&self.led.progress);
        lasting(describe_divergence(progress.divergence.get_or_insert(evidence)))
    }

    /// The evidence of an earlier divergence. Only an equal batch lets copying continue after one.
    fn known_divergence(&self, mirrors: &Mirrors) -> Option<String> {
        let (image, (topic_id, index)) = (mirrors.cluster.image(), self.led.partition.key());
        let recorded = || image.mirrored_topic(topic_id)?.divergences.get(&index).cloned();
        lock(&self.led.progress).divergence.clone().or_else(recorded)
    }

    /// Notes that the source has answered without any change for this partition.
    pub(super) fn on_unchanged(&self, now_ms: i64) {
        if let Some(position) = self.position.filter(|position| position.is_verified) {
            lock(&self.led.progress).advance(&self.led.partition, false, position.end_offset, now_ms);
        }
    }

    /// Appends what continues the copy. Blocks on the disk.
    pub(super) fn apply(&mut self, mirrors: &Mirrors, fetched: &Fetched) -> Result<(), Obstacle> {
        let Position { end_offset, fetch_offset, is_verified } = *self.position();
        let received = parse(fetched, fetch_offset)?;
        lock(&self.led.progress).source_end = Some(fetched.high_watermark);
        if !is_verified && !self.verify(mirrors, received.first(), fetched.high_watermark)? {
            return Ok(());
        }
        let new = &received[received.partition_point(|batch| batch.last_offset() < end_offset)..];
        let (partition, now_ms) = (Arc::clone(&self.led.partition), mirrors.now_ms());
        let config = partition.log().config();
        // Nothing depends on the records that the source has deleted.
        let is_empty = end_offset <= partition.log_start_offset().max(fetched.log_start);
        let retention_ms = i64::try_from(config.delete_retention_ms).unwrap_or(i64::MAX);
        if config.compact
            && !is_empty
            && has_gaps(new, end_offset)
            && lock(&self.led.progress).may_miss_tombstones(retention_ms, now_ms)
        {
            return Err(lasting(format!(
                "the source has compacted records that the mirror had not read within delete.retention.ms, so deleted keys \
                 and aborted records could return; {KEPT}"
            )));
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
        (self.position, self.failures) =
            (Some(Position { end_offset, fetch_offset: end_offset, is_verified: true }), 0);
        let mut progress = lock(&self.led.progress);
        progress.source_start = fetched.log_start;
        progress.advance(&partition, is_empty, end_offset, now_ms);
        Ok(())
    }

    /// Checks that the source's log continues the copy. Returns false if this answer cannot tell yet.
    fn verify(&mut self, mirrors: &Mirrors, first: Option<&Batch<'_>>, high_watermark: i64) -> Result<bool, Obstacle> {
        let Position { end_offset, fetch_offset, .. } = *self.position();
        if high_watermark < end_offset {
            // The high watermark of a new leader lags for a moment.
            let message = format!("the source ends at offset {high_watermark}, before the copy's end at {end_offset}");
            return Err(Obstacle {
                message: format!("{message}; if that lasts, {KEPT}"),
                is_lasting: self.failures >= 6,
            });
        }
        let evidence = match first {
            _ if fetch_offset >= end_offset => Evidence::Unknown,
            None => return Ok(false),
            Some(first) if !first.is_crc_valid() => {
                return Err(corrupt(first.base_offset(), "its checksum does not match"));
            }
            Some(first) => {
                let read = self.led.partition.read_log(|log| log.read(fetch_offset, 1, end_offset, true));
                let read = read.map_err(|error| {
                    self.led.partition.on_read_error(fetch_offset, &error);
                    passing(format!("cannot read the copy: {error}"))
                })?;
                let (bytes, memory) = (read.records.into_bytes(), mirrors.cluster.memory());
                let compared =
                    Batch::parse(&bytes).map(|last| compare(&last, first, &|batch| memory.decompress(batch).ok()));
                compared.unwrap_or(Evidence::Unknown)
            }
        };
        match (evidence, self.known_divergence(mirrors)) {
            (Evidence::Same, _) | (Evidence::Unknown, None) => Ok(true),
            (_, Some(known)) => Err(self.diverge(known)),
            (Evidence::Different, None) => Err(self.diverge(format!("it has other records at offset {fetch_offset}"))),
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

pub(super) fn describe_divergence(evidence: &str) -> String {
    format!("the source has lost records that were copied: {evidence}; {KEPT}")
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
        let fetched = Fetched { records, log_start: 0, high_watermark };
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
