//! Keeps an acknowledged DeleteRecords in effect, whichever replica leads after a crash.
//!
//! The leader acknowledges once every replica that could be elected on its own has saved the new log start offset, and
//! no other joins the ISR without it. A replica that was out of sync can still win an election against one of those, if
//! its log is longer, or take over from one that has lost its checkpoint. It then adopts the log start offset from
//! the first of them that has it. A replica that was in sync but has lost its checkpoint adopts an offset only if two others have
//! it, or one and its own leader epochs, so that what one trimmed on its own does not spread.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};

use foundation::memory::blocking;
use foundation::mutex::lock;
use state::cluster::{NO_LEADER, PartitionState};
use state::replica::PartitionFollower;
use storage::{AppendError, StorageError};
use tracing::{error, info};

use crate::{FetchedPartition, Partition, Trim};

/// What a follower reports instead of a log start offset that it has not saved or cannot trust, and what the leader assumes of
/// one that is out of range. It then neither confirms a deletion nor joins the ISR.
pub(super) const UNSAVED_LOG_START: i64 = -1;

/// A follower for which DeleteRecords waits.
#[derive(Clone, Copy)]
pub struct AwaitedFollower {
    pub id: i32,
    /// Whether it could be elected while the other replicas are down.
    pub is_electable: bool,
}

#[derive(Default)]
pub(crate) struct LogStartState {
    /// How far deletions were to advance the log start offset. A leader notes this too, because it may follow before it has saved
    /// that offset.
    requested_offset: AtomicI64,
    /// The log start offset is at least this after a crash.
    saved_offset: AtomicI64,
    missed: Mutex<Option<MissedDeletions>>,
}

/// What a replica that leads after a time without a leader needs to find a deletion that it missed.
struct MissedDeletions {
    /// The brokers whose replicas have seen every acknowledged deletion, and have not fetched from this one yet.
    informed: Vec<i32>,
    /// How many of them must report a higher log start offset.
    witnesses_needed: usize,
    /// Those offsets, the highest first. A replica that has lost its checkpoint reports less than a later one may.
    reported: Vec<i64>,
    /// The leader epoch of that time. No earlier leader can have deleted the records of later epochs.
    leader_epoch: i32,
}

/// Saves the log start offsets that the responses advanced, with one write for each directory. Blocks on the disk.
pub(super) fn save_log_starts(responses: &mut [FetchedPartition]) {
    let mut unsaved: Vec<_> =
        responses.iter_mut().filter(|fetched| fetched.partition.has_unsaved_log_start()).collect();
    while let Some(dir) = unsaved.first().map(|first| Arc::clone(first.partition.dir())) {
        let in_dir: Vec<_> = unsaved.extract_if(.., |fetched| Arc::ptr_eq(fetched.partition.dir(), &dir)).collect();
        let logs = in_dir.iter().filter_map(|fetched| fetched.partition.locations.log_in(&dir));
        let partitions = in_dir.iter().map(|fetched| &*fetched.partition);
        if let Err(error) = save_log_starts_with(partitions, || dir.log_dir.checkpoint_log_starts(logs)) {
            // Each of them must fail, so that it leaves the ISR and no longer holds up the deletion.
            let kind = if error.is_disk_full() { ErrorKind::StorageFull } else { ErrorKind::Other };
            for failed in in_dir {
                let (path, source) = (dir.log_dir.path().to_owned(), io::Error::new(kind, error.to_string()));
                failed.result = Some(Err(StorageError::Io { operation: "save a deletion in", path, source }.into()));
            }
        }
    }
}

/// Runs `checkpoint`, which must write the log start offsets of `partitions`, and notes that they are saved.
pub fn save_log_starts_with<'a>(
    partitions: impl IntoIterator<Item = &'a Partition>,
    checkpoint: impl FnOnce() -> Result<(), StorageError>,
) -> Result<(), StorageError> {
    let starts: Vec<_> = partitions.into_iter().map(|it| (&it.log_start, it.log().log_start_offset())).collect();
    checkpoint()?;
    starts.into_iter().for_each(|(state, offset)| state.saved_offset.store(offset, Ordering::Release));
    Ok(())
}

impl Partition {
    /// Must precede a deletion below `offset`, which then counts as unsaved until [`save_log_starts_with`] succeeds.
    pub(super) fn expect_deletion(&self, offset: i64) {
        // A reset may have lowered the log start offset.
        self.log_start.saved_offset.fetch_min(self.log().log_start_offset(), Ordering::AcqRel);
        self.log_start.requested_offset.fetch_max(offset, Ordering::AcqRel);
    }

    /// Deletes the records before `offset`, and saves the new log start offset. Blocks on the disk.
    pub fn delete_records_durably(self: &Arc<Self>, offset: i64, trim: Trim) -> Result<(), StorageError> {
        self.delete_records(offset, trim)?;
        save_log_starts_with([&**self], || self.dir().log_dir.checkpoint_log_starts(std::iter::once(self.log())))
    }

    /// Advances a follower's log start offset. [`save_log_starts`] must follow. Blocks on the disk.
    pub(super) fn follow_log_start(&self, offset: i64, leader_start: i64) -> Result<(), AppendError> {
        self.expect_deletion(offset);
        Ok(self.trim_to(offset, Trim::PeerStart(leader_start)).map(drop)?)
    }

    /// Deletes the committed records of a follower that is about to skip to `leader_start`, if its disk is nearly full. Unlike
    /// the reset, that needs no free space. Blocks on the disk.
    pub(super) fn make_room_for_reset(
        &self,
        leader_start: i64,
        follower: &PartitionFollower,
    ) -> Result<(), AppendError> {
        let (log, dir) = (self.log(), self.dir());
        if dir.space.lacks_space_or_inodes() {
            // Emptied at `leader_start`, the log would pass without a reset. That is right only if its records stayed committed.
            let limit = leader_start - i64::from(follower.may_follow_unclean_leader());
            self.follow_log_start(self.high_watermark().min(limit).max(log.log_start_offset()), leader_start)?;
            dir.try_remove_deleted()?;
            dir.log_dir.checkpoint_log_starts(std::iter::once(log))?;
        }
        Ok(())
    }

    pub fn has_unsaved_log_start(&self) -> bool {
        let LogStartState { requested_offset, saved_offset, .. } = &self.log_start;
        let deleted_below = self.log().log_start_offset().min(requested_offset.load(Ordering::Acquire));
        deleted_below > saved_offset.load(Ordering::Acquire)
    }

    /// Notes whether this replica, which does not lead in `state`, may have missed a deletion.
    pub(super) fn note_missed_deletions(&self, state: &PartitionState) {
        let mut informed: Vec<i32> = state.electable_replicas().collect();
        let is_electable = informed.contains(&self.shared.replication_queues.node_id);
        let mut missed = lock(&self.log_start.missed);
        if state.leader == NO_LEADER {
            if !is_electable && state.unclean_epoch > Some(self.log().last_epoch()) {
                // They may have deleted other records than those that this log has at the same offsets.
                informed.clear();
            }
            let (witnesses_needed, leader_epoch) = (if is_electable { 2 } else { 1 }, state.leader_epoch);
            *missed = Some(MissedDeletions { informed, witnesses_needed, reported: Vec::new(), leader_epoch });
        } else if let Some(missed) = &mut *missed {
            // The leader has heard from these. The others may return only when this replica leads.
            missed.informed.retain(|id| !state.isr.contains(id));
        }
    }

    /// On the leader, repeats a deletion that it missed and that `follower` has seen. The follower's log must match this one,
    /// or be empty.
    pub(super) fn adopt_log_start(self: &Arc<Self>, follower: i32, log_start: i64) {
        let own_start = self.log().log_start_offset();
        let confirm = |missed: &mut MissedDeletions| {
            // Only a follower's first fetch tells what it knew before the election.
            let is_first = missed.informed.extract_if(.., |id| *id == follower).count() > 0;
            let is_possible = || (own_start + 1..=self.end_of_epoch(missed.leader_epoch).end).contains(&log_start);
            if !is_first || !is_possible() || self.may_have_evicted() {
                return None;
            }
            missed.reported.insert(missed.reported.partition_point(|other| *other > log_start), log_start);
            // A deletion also removes the leader epochs, which have a file of their own.
            let has_deleted_too = self.log().epoch_for_offset(log_start - 1).is_none();
            if has_deleted_too { Some(log_start) } else { missed.reported.get(missed.witnesses_needed - 1).copied() }
        };
        let confirmed = lock(&self.log_start.missed).as_mut().and_then(confirm);
        let Some(log_start) = confirmed.filter(|offset| *offset > own_start) else { return };
        match blocking(|| self.delete_records_durably(log_start, Trim::PeerStart(log_start))) {
            Ok(()) => {
                info!(partition = %self, log_start, follower, "deleted the records that an earlier leader had deleted")
            }
            Err(error) => {
                error!(partition = %self, log_start, %error, "failed to repeat a deletion; check the disk, then delete the records again")
            }
        }
    }
}
