//! Corrects a batch whose leader epoch is out of order. No checksum covers that field, and the next start rebuilds the log's
//! epochs from it: one wrong value would make every follower look diverged forever.
//!
//! The records of such a batch are intact, and all other replicas start empty, so any epoch that is in order will do.

use std::path::Path;

use super::analysis::SegmentFile;
use crate::disk::Disk;
use crate::error::StorageError;
use crate::metadata_files::leader_epochs::LeaderEpochs;

/// The position of `partitionLeaderEpoch` in a batch.
const EPOCH_POSITION: u64 = 12;
/// In a copy of a running broker, the epoch checkpoint may be older than the last batch, but not by this many elections.
const CHECKPOINT_LAG_MAX_EPOCHS: i32 = 1000;

/// Consecutive batches of a segment that have the same leader epoch.
pub(super) struct EpochRun {
    epoch: i32,
    position: u64,
    is_one_batch: bool,
}

pub(super) fn add_batch(runs: &mut Vec<EpochRun>, epoch: i32, position: u64) {
    match runs.last_mut().filter(|run| run.epoch == epoch) {
        Some(run) => run.is_one_batch = false,
        None => runs.push(EpochRun { epoch, position, is_one_batch: true }),
    }
}

/// Gives each batch whose epoch does not lie between those of its neighbours the nearer one. The caller flushes the segments.
pub(super) fn correct(disk: &dyn Disk, dir: &Path, segments: &[SegmentFile]) -> Result<(), StorageError> {
    let saved = LeaderEpochs::open(disk, dir)?.and_then(|epochs| epochs.epoch_for_offset(i64::MAX));
    let all = segments.iter().flat_map(|segment| segment.epochs.iter().map(move |run| (segment, run)));
    let mut runs = all.filter(|(segment, run)| run.position < segment.intact_bytes).peekable();
    let mut previous = 0;
    while let Some((segment, run)) = runs.next() {
        let is_far_behind = |saved: &i32| run.epoch.saturating_sub(*saved) > CHECKPOINT_LAG_MAX_EPOCHS;
        let after_last = saved.filter(is_far_behind).map_or(i32::MAX, |saved| saved.max(previous));
        let next = runs.peek().map_or(after_last, |(_, next)| next.epoch);
        let epoch = if run.is_one_batch && previous <= next { run.epoch.clamp(previous, next) } else { run.epoch };
        if epoch != run.epoch {
            let path = dir.join(&segment.name);
            let file = disk.open(&path, false).map_err(StorageError::io("open", &path))?;
            let written = file.write_at(&epoch.to_be_bytes(), run.position + EPOCH_POSITION);
            written.map_err(StorageError::io("write", &path))?;
        }
        previous = epoch;
    }
    Ok(())
}
