//! An in-memory model of the log that predicts the result of every operation.

use std::collections::{BTreeMap, VecDeque};

use fastrand::Rng;
use storage::LogConfig;

/// A batch as the log must store it.
pub(crate) struct StoredBatch {
    pub(crate) base: i64,
    pub(crate) bytes: Vec<u8>,
    pub(crate) timestamps: Vec<i64>,
    pub(crate) epoch: i32,
    pub(crate) appended_ms: i64,
}

impl StoredBatch {
    pub(crate) fn next_offset(&self) -> i64 {
        self.base + self.timestamps.len() as i64
    }
}

/// The expected outcome for an idempotent producer's batch.
pub(crate) enum ExpectedAppend {
    New,
    Duplicate(i64, i64),
    OutOfOrder,
    OldEpoch,
}

#[derive(Default)]
struct Producer {
    epoch: i16,
    /// Each batch's first sequence, record count and base offset.
    batches: VecDeque<(i32, usize, i64)>,
}

#[derive(Default)]
pub(crate) struct Model {
    /// All batches ever appended. Those before `start` may be deleted.
    batches: Vec<StoredBatch>,
    producers: BTreeMap<i64, Producer>,
    pub(crate) start: i64,
    pub(crate) checkpointed_start: i64,
    /// The log may have forgotten the leader epochs of offsets below this one.
    pub(crate) epochs_from: i64,
}

impl Model {
    pub(crate) fn end(&self) -> i64 {
        self.batches.last().map_or(0, StoredBatch::next_offset)
    }

    pub(crate) fn batches_from(&self, offset: i64) -> impl Iterator<Item = &StoredBatch> {
        self.batches.iter().skip_while(move |batch| batch.next_offset() <= offset)
    }

    /// Offset and timestamp of every record that can be read.
    pub(crate) fn records(&self) -> impl Iterator<Item = (i64, i64)> {
        let all = self.batches.iter().flat_map(|batch| (batch.base..).zip(batch.timestamps.iter().copied()));
        all.filter(|(offset, _)| *offset >= self.start)
    }

    pub(crate) fn append(&mut self, batch: StoredBatch, producer: Option<(i64, i16, i32)>) {
        if let Some((id, epoch, sequence)) = producer {
            let state = self.producers.entry(id).or_default();
            if state.epoch != epoch {
                *state = Producer { epoch, batches: VecDeque::new() };
            }
            state.batches.push_back((sequence, batch.timestamps.len(), batch.base));
            if state.batches.len() > 5 {
                state.batches.pop_front();
            }
        }
        self.batches.push(batch);
    }

    /// Returns the ID, epoch and first sequence for a random producer's next batch, usually in sequence or a retry.
    pub(crate) fn next_producer_batch(&self, rng: &mut Rng, count: usize) -> (i64, i16, i32) {
        let id = rng.i64(1..5);
        let Some(state) = self.producers.get(&id) else { return (id, 0, 0) };
        let next = state.batches.back().map_or(0, |(sequence, count, _)| sequence + *count as i32);
        match rng.u32(..20) {
            0 => (id, state.epoch + 1, 0),
            1 => (id, state.epoch + 1, 3),
            2 => (id, state.epoch, next + rng.i32(1..6)),
            3 if state.epoch > 0 => (id, state.epoch - 1, next),
            4 => (id, state.epoch, (next - 30).max(0)),
            5..10 => {
                let same = state.batches.iter().find(|(_, written, _)| *written == count);
                (id, state.epoch, same.map_or(next, |(sequence, ..)| *sequence))
            }
            _ => (id, state.epoch, next),
        }
    }

    pub(crate) fn expected_append(&self, (id, epoch, sequence): (i64, i16, i32), count: usize) -> ExpectedAppend {
        let Some(state) = self.producers.get(&id) else { return ExpectedAppend::New };
        if epoch < state.epoch {
            return ExpectedAppend::OldEpoch;
        }
        if epoch > state.epoch {
            return if sequence == 0 { ExpectedAppend::New } else { ExpectedAppend::OutOfOrder };
        }
        if let Some((_, _, base)) = state.batches.iter().find(|(s, c, _)| (*s, *c) == (sequence, count)) {
            return ExpectedAppend::Duplicate(*base, *base + count as i64 - 1);
        }
        let next = state.batches.back().map_or(sequence, |(s, c, _)| s + *c as i32);
        if sequence == next { ExpectedAppend::New } else { ExpectedAppend::OutOfOrder }
    }

    /// Checks that a read returned whole batches within the limits, starting with the batch that contains `offset`.
    /// The read may be shorter than allowed, but not empty if data is available.
    pub(crate) fn check_read(&self, offset: i64, max_bytes: usize, upper: i64, at_least_one: bool, got: &[u8]) {
        let mut allowed = Vec::new();
        for batch in self.batches_from(offset).take_while(|batch| batch.base < upper && offset < upper) {
            let size = batch.bytes.len();
            if allowed.len() + size > max_bytes && !(allowed.is_empty() && at_least_one) {
                break;
            }
            allowed.extend_from_slice(&batch.bytes);
        }
        assert!(allowed.starts_with(got), "the read returned wrong bytes or more than requested");
        let boundaries = self.batches_from(offset).scan(0, |sum, batch| {
            *sum += batch.bytes.len();
            Some(*sum)
        });
        let is_whole = got.is_empty() || boundaries.take_while(|sum| *sum <= got.len()).any(|sum| sum == got.len());
        assert!(is_whole, "a batch is truncated");
        assert_eq!(got.is_empty(), allowed.is_empty(), "reading {offset} below {upper}");
    }

    pub(crate) fn advance_start(&mut self, offset: i64) {
        self.start = self.start.max(offset.min(self.end()));
        self.epochs_from = self.epochs_from.max(self.start);
    }

    /// Returns the log start offset after retention by Kafka's rules, given the segments' base offsets.
    pub(crate) fn retained_start(&self, bases: &[i64], config: &LogConfig, now_ms: i64) -> i64 {
        let segment_batches = |index: usize| {
            let (base, next) = (bases[index], bases.get(index + 1).copied().unwrap_or(i64::MAX));
            self.batches.iter().filter(move |batch| batch.base >= base && batch.base < next)
        };
        let size = |index| segment_batches(index).map(|batch| batch.bytes.len() as u64).sum::<u64>();
        let start_of = |index: usize| bases.get(index).copied().unwrap_or(self.end());
        if !config.delete {
            return self.start;
        }
        let is_old = |index: &usize| {
            let newest = segment_batches(*index).flat_map(|batch| batch.timestamps.iter().copied()).max().unwrap_or(-1);
            let newest = if newest >= 0 {
                newest
            } else {
                segment_batches(*index).map(|b| b.appended_ms).max().unwrap_or(now_ms)
            };
            config.retention_ms.is_some_and(|limit| now_ms.saturating_sub(newest) > limit as i64)
        };
        let by_time = (0..bases.len()).take_while(is_old).count();
        let mut by_size = 0;
        if let Some(limit) = config.retention_bytes {
            let mut over = (0..bases.len()).map(size).sum::<u64>().saturating_sub(limit);
            while by_size < bases.len() && over > 0 && size(by_size) <= over {
                over -= size(by_size);
                by_size += 1;
            }
        }
        self.start.max(start_of(by_time.max(by_size))).min(self.end())
    }

    /// Returns the latest leader epoch that is at most `epoch`, and the offset at which it ends. Returns `None` if the
    /// log may have dropped that information.
    pub(crate) fn end_of_epoch(&self, epoch: i32) -> Option<(i32, i64)> {
        let kept: Vec<&StoredBatch> = self.batches_from(self.start).collect();
        if self.epochs_from > self.start {
            return None;
        }
        let floor = kept.iter().rev().find(|batch| batch.epoch <= epoch)?.epoch;
        let after = kept.iter().find(|batch| batch.epoch > epoch);
        Some((floor, after.map_or(self.end(), |batch| batch.base)))
    }

    /// Models a restart. Append times then come from file modification times, which are far ahead of the test's clock.
    pub(crate) fn on_restart(&mut self) {
        self.batches.iter_mut().for_each(|batch| batch.appended_ms = i64::MAX);
    }

    /// Models a crash. Without the leader epochs, the log start offset then comes from the checkpoint or the first segment.
    pub(crate) fn on_crash(&mut self, first_segment: Option<i64>, has_epochs: bool) {
        self.on_restart();
        if !has_epochs {
            self.start = self.checkpointed_start.max(first_segment.unwrap_or(0));
        }
    }
}
