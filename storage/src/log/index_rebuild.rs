//! Rebuilds the indexes of a segment while its log is in use.
//!
//! The segment is scanned into temporary files without a lock. Only the batches that were appended meanwhile, and the
//! renames, hold off appends. A crash leaves the old indexes or the new ones, and recovery checks either.

use std::ops::ControlFlow;
use std::sync::Arc;

use tracing::warn;

use super::PartitionLog;
use crate::clock::wall_ms;
use crate::error::StorageError;
use crate::mutex::lock;
use crate::producers::{ProducerStates, load_producers};
use crate::segment::{BatchSummary, Segment};

impl PartitionLog {
    /// Returns false if the log was closed or lost segments meanwhile, so that nothing was rebuilt.
    pub(super) fn rebuild_indexes(&self, segment: &Arc<Segment>) -> Result<bool, StorageError> {
        let (segments, truncations) = (self.segments(), segment.truncations());
        let Some(index) = segments.iter().position(|other| Arc::ptr_eq(other, segment)) else { return Ok(false) };
        if self.check_open().is_err() {
            return Ok(false);
        }
        let rebuilt = Segment::new(&self.dir, segment.base_offset(), 0, wall_ms());
        let outcome = self.rebuild_into(&rebuilt, &segments, index, truncations);
        if matches!(outcome, Ok(true)) {
            warn!(segment = %segment.path().display(), "rebuilt the indexes of a segment: one was missing or invalid; check the disk");
            return Ok(true);
        }
        rebuilt.discard_index_rebuild(&*self.shared.disk);
        // Retention, compaction and truncation can make a scan fail.
        let _writer = lock(&self.writer);
        let is_same = |(old, new): (&Arc<Segment>, &Arc<Segment>)| Arc::ptr_eq(old, new);
        let is_unchanged = segments.iter().zip(self.segments().iter()).all(is_same);
        if is_unchanged && self.has_unchanged(segment, truncations) { outcome } else { Ok(false) }
    }

    fn rebuild_into(
        &self,
        rebuilt: &Segment,
        segments: &[Arc<Segment>],
        index: usize,
        truncations: u64,
    ) -> Result<bool, StorageError> {
        let (disk, segment, now_ms) = (&*self.shared.disk, &segments[index], wall_ms());
        let mut producers = ProducerStates::new(self.shared.limits.producers_per_log);
        // Finding the transactions that are open at the start of an old segment may take a scan of all earlier ones.
        if segment.has_aborts() || index + 1 == segments.len() {
            load_producers(disk, &self.dir, &segments[..index], segment.base_offset(), now_ms, &mut producers)?;
        }
        rebuilt.start_index_rebuild_in_temp_files(disk)?;
        let (file, interval_bytes) = (segment.file(disk)?, self.config().index_interval_bytes);
        let mut catch_up = || {
            segment.scan_verified(&*file, rebuilt.size(), |batch| {
                rebuilt.publish(disk, BatchSummary::from_batch(batch), interval_bytes);
                if let Some(completed) = producers.apply(batch, now_ms).filter(|completed| !completed.committed) {
                    rebuilt.add_aborted(disk, &completed.txn);
                }
                if self.is_closed() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })
        };
        catch_up()?;
        let _writer = lock(&self.writer);
        if !self.has_unchanged(segment, truncations) {
            return Ok(false);
        }
        catch_up()?;
        if rebuilt.size() < segment.size() {
            return Ok(false);
        }
        segment.adopt_indexes(disk, rebuilt)?;
        disk.sync_dir(&self.dir).map_err(StorageError::io("flush", &self.dir))?;
        self.update_manifest();
        Ok(true)
    }
}
