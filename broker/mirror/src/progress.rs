//! What a partition's leader knows about its source.

use foundation::clock::wall_ms;
use partition::Partition;
use state::cluster::SourceFindings;
use tracing::{info, warn};

use super::findings::stop_reason;
use super::source::Obstacle;

/// Longer than a healthy source takes to answer a fetch.
const SILENCE_MS: i64 = 2_000;
/// A copy that is never interrupted may take at least this long to catch up.
const CATCH_UP_MS: i64 = 600_000;

/// Times are on the monotonic clock, and may precede its start.
#[derive(Default)]
pub(super) struct Progress {
    /// Whether the source's log is known to continue the copy, on the connection that is being read.
    pub(super) is_verified: bool,
    /// The source's log start offset when that was last known.
    pub(super) source_start: i64,
    /// The source's leader epoch then, if it has one.
    pub(super) source_epoch: Option<i32>,
    pub(super) source_end: Option<i64>,
    /// These are ahead of the metadata until they are recorded.
    pub(super) findings: SourceFindings,
    /// The local leader epoch in which the recorded findings were adopted.
    leader_epoch: i32,
    pub(super) obstacle: Option<Obstacle>,
    /// When the copy last had everything that the source had, or nothing at all.
    caught_up_ms: i64,
    is_caught_up: bool,
    /// When the last answered fetch was sent. Its answer may be as old as that, if the network or this node has held it up.
    asked_ms: i64,
    /// The longest time from one fetch to the answer to the next, since `caught_up_ms`.
    longest_silence_ms: i64,
    /// The shortest `delete.retention.ms` since then, if the topic has been compacted.
    tombstone_retention_ms: Option<i64>,
}

impl Progress {
    /// Assumes the least: that nothing after the last record was known when that was written.
    pub(super) fn new(partition: &Partition, added_ms: i64, now_ms: i64) -> Progress {
        let known_ms = partition.log().last_write_ms().unwrap_or(0).max(added_ms);
        let caught_up_ms = now_ms.saturating_sub(wall_ms().saturating_sub(known_ms).max(0));
        let mut progress = Progress { caught_up_ms, asked_ms: caught_up_ms, ..Progress::default() };
        progress.note_settings(partition);
        progress
    }

    /// Adds what other leaders have recorded, once in each leader epoch.
    pub(super) fn adopt(&mut self, recorded: Option<&SourceFindings>, leader_epoch: i32) {
        let is_new_epoch = std::mem::replace(&mut self.leader_epoch, leader_epoch) != leader_epoch;
        let Some(recorded) = recorded.filter(|_| is_new_epoch) else { return };
        self.findings = SourceFindings {
            divergence: self.findings.divergence.take().or_else(|| recorded.divergence.clone()),
            has_missed_tombstones: self.findings.has_missed_tombstones || recorded.has_missed_tombstones,
            vanished: self.findings.vanished.max(recorded.vanished),
            emptied: self.findings.emptied.max(recorded.emptied),
        };
    }

    /// Notes the source's leader epoch if the local log is empty, or is about to follow the source's start to its end.
    pub(super) fn note_if_emptied(&mut self, partition: &Partition) {
        let (start, end) = (partition.log().log_start_offset().max(self.source_start), partition.log_end_offset());
        if start >= end && self.findings.emptied.map_or(0, |(offset, _)| offset) != end {
            self.findings.emptied = self.source_epoch.map(|epoch| (end, epoch)).or(self.findings.emptied);
        }
    }

    fn note_settings(&mut self, partition: &Partition) {
        let config = partition.log().config();
        let current = config.compact.then(|| i64::try_from(config.delete_retention_ms).unwrap_or(i64::MAX));
        self.tombstone_retention_ms = self.tombstone_retention_ms.into_iter().chain(current).min();
    }

    /// Whether the source may have had the time to remove a tombstone or a transaction marker that the copy needs. It keeps
    /// each for `delete.retention.ms` after it has removed the records before it.
    pub(super) fn may_miss_tombstones(&mut self, partition: &Partition, now_ms: i64) -> bool {
        self.note_settings(partition);
        self.tombstone_retention_ms.is_some_and(|retention_ms| {
            self.longest_silence_ms.max(now_ms - self.asked_ms) > retention_ms.max(SILENCE_MS)
                || now_ms - self.caught_up_ms > retention_ms.max(CATCH_UP_MS)
        })
    }

    /// The offset below which a copy that starts at `log_start` may delete its records because the source has.
    pub(super) fn deleted_below(&self, log_start: i64) -> i64 {
        let kept = self.findings.vanished.filter(|(copy_end, _)| log_start < *copy_end);
        let is_doubtful = kept.is_some_and(|(_, source_start)| self.source_start <= source_start);
        if is_doubtful { 0 } else { self.source_start }
    }

    /// Notes an answer that continues the copy, which `was_empty` before it and now ends at `end_offset`.
    pub(super) fn advance(
        &mut self,
        partition: &Partition,
        was_empty: bool,
        end_offset: i64,
        asked_ms: i64,
        now_ms: i64,
    ) {
        if self.obstacle.take().is_some_and(|obstacle| obstacle.is_lasting) {
            info!(%partition, "the mirror is copying the partition again");
        }
        (self.is_verified, self.findings.divergence) = (true, None);
        self.longest_silence_ms = self.longest_silence_ms.max(now_ms - self.asked_ms);
        (self.asked_ms, self.is_caught_up) = (asked_ms, self.source_end.is_some_and(|end| end_offset >= end));
        if self.is_caught_up || was_empty {
            (self.caught_up_ms, self.longest_silence_ms, self.tombstone_retention_ms) = (asked_ms, 0, None);
        }
        self.note_settings(partition);
    }

    pub(super) fn block(&mut self, partition: &Partition, obstacle: Obstacle) {
        if obstacle.is_lasting && self.obstacle.as_ref() != Some(&obstacle) {
            warn!(%partition, reason = obstacle.message, "the mirror has stopped copying a partition");
        }
        self.is_verified = false;
        // What has stopped the partition still holds while the source is unreachable.
        if obstacle.is_lasting || !self.obstacle.as_ref().is_some_and(|old| old.is_lasting) {
            self.obstacle = Some(obstacle);
        }
    }

    /// Why copying needs an operator, if it does.
    pub(super) fn stop_reason(&self) -> Option<String> {
        let lasting = self.obstacle.as_ref().filter(|obstacle| obstacle.is_lasting);
        stop_reason(&self.findings).or_else(|| lasting.map(|obstacle| obstacle.message.clone()))
    }

    /// Whether the source is answering with records that continue the copy.
    pub(super) fn is_copying(&self, now_ms: i64) -> bool {
        self.is_verified && now_ms - self.asked_ms <= 5 * SILENCE_MS
    }

    /// The time since the copy was last known to be complete.
    pub(super) fn lag_ms(&self, now_ms: i64) -> i64 {
        let is_current = self.is_verified && self.is_caught_up && now_ms - self.asked_ms <= SILENCE_MS;
        if is_current { 0 } else { now_ms - self.caught_up_ms }
    }
}

#[cfg(test)]
mod tests {
    use partition::fixture::Fixture;

    use super::*;

    #[test]
    fn copy_follows_the_sources_start_again_once_it_has_none_of_the_vanished_records() {
        let findings = SourceFindings { vanished: Some((8, 12)), ..SourceFindings::default() };
        let progress = Progress { source_start: 12, findings, ..Progress::default() };
        assert_eq!([7, 8].map(|log_start| progress.deleted_below(log_start)), [0, 12]);
    }

    #[test]
    fn answer_that_was_held_up_does_not_show_that_the_copy_is_complete() {
        let fixture = Fixture::new(0);
        let partition = &fixture.partition;
        partition.log().set_config(storage::LogConfig {
            compact: true,
            delete_retention_ms: 3_000,
            ..Default::default()
        });
        for was_empty in [false, true] {
            let mut progress = Progress { source_end: Some(7), ..Progress::default() };
            progress.advance(partition, was_empty, 7, 0, 10_000);
            assert!(progress.may_miss_tombstones(partition, 10_010));
            progress.advance(partition, false, 7, 10_000, 10_500);
            assert!(!progress.may_miss_tombstones(partition, 11_000));
        }
    }
}
