//! A journal commit: copies the segment bytes that are not durable yet into frames (checksummed blocks) of the
//! write-ahead journal, and flushes them with one fsync.

use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};

use super::frame::{Destination, FRAME_MAX_BYTES, FrameId};
use super::ring_end::has_zero_sector;
use super::{Journal, Ring};
use crate::error::StorageError;
use crate::file_io::read_exact;
use crate::mutex::lock;
use crate::segment::Segment;

/// A journal commit in progress. It must end with [`Commit::finish`].
pub(crate) struct Commit<'a> {
    journal: &'a Journal,
    ring: MutexGuard<'a, Option<Ring>>,
    /// The position of the commit's first frame in the journal's ring buffer.
    start: u64,
}

impl Journal {
    /// Starts a commit, or returns `None` if the journal is not active.
    pub(crate) fn begin_commit(&self) -> Option<Commit<'_>> {
        let ring = lock(&self.ring);
        (self.is_active() && self.state.check().is_ok()).then(|| Commit {
            journal: self,
            ring,
            start: self.written_bytes(),
        })
    }
}

impl Commit<'_> {
    /// Adds the bytes of `segment` from `destination.segment_position` up to `end` as a journal entry. Returns false if
    /// the journal's ring buffer is full or the bytes cannot be read.
    ///
    /// On success, sets `entries_end` to the ring position up to which the journal must be discarded to get rid of the
    /// new entry. That position is one byte past the start of the frame that holds the entry.
    pub(crate) fn add(
        &mut self,
        segment: &Arc<Segment>,
        destination: &Destination<'_>,
        end: u64,
        entries_end: &mut u64,
    ) -> bool {
        let (journal, length) = (self.journal, (end - destination.segment_position) as usize);
        let Some(ring) = self.ring.as_mut() else { return false };
        let entry_bytes = destination.entry_bytes(length);
        if ring.frame.size_with(entry_bytes) > FRAME_MAX_BYTES && write_frame(journal, ring, self.start).is_err() {
            return false;
        }
        if journal.used_bytes() + ring.frame.size_with(entry_bytes) as u64 > ring.file.header.capacity {
            return false;
        }
        let Ok(file) = segment.file(&*journal.disk) else { return false };
        let read = |batches: &mut [u8]| read_exact(&*file, batches, destination.segment_position);
        if ring.frame.push(destination, length, read).is_err() {
            return false;
        }
        let is_listed = *entries_end > ring.recent_start && segment.journaled_size() > 0;
        if !is_listed {
            ring.recent.push(Arc::clone(segment));
        }
        segment.set_journaled_size(end);
        *entries_end = journal.written_bytes() + 1;
        true
    }

    /// Makes all added bytes durable.
    ///
    /// # Errors
    /// The log directory is offline after any error.
    pub(crate) fn finish(mut self) -> Result<(), StorageError> {
        let journal = self.journal;
        let Some(ring) = self.ring.as_mut() else { return Err(StorageError::Closed) };
        write_frame(journal, ring, self.start)?;
        // If writing an earlier frame of this commit failed, the log directory is now offline.
        journal.state.check()?;
        if journal.written_bytes() == self.start {
            return Ok(());
        }
        ring.file.sync().map_err(|error| journal.fail(StorageError::io("flush", &journal.path())(error)))
    }
}

/// Writes the current frame, if it has entries.
fn write_frame(journal: &Journal, ring: &mut Ring, commit_start: u64) -> Result<(), StorageError> {
    if ring.frame.is_empty() {
        return Ok(());
    }
    let position = journal.written_bytes();
    let frame = ring.frame.finish(FrameId { salt: ring.file.header.salt, position }, commit_start);
    if has_zero_sector(frame) {
        ring.zeros_until = position + frame.len() as u64 + ring.file.header.capacity;
    }
    journal.head.store(position + frame.len() as u64, Ordering::Release);
    ring.file.write(frame, position).map_err(|error| journal.fail(StorageError::io("write", &journal.path())(error)))
}
