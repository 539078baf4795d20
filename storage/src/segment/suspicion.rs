//! Remembers that one of a segment's files looked damaged. A reader cannot always tell which file is wrong, and
//! must not wait for the answer, so `log/scrub/suspects.rs` finds it out.

use std::io::ErrorKind;
use std::sync::atomic::Ordering;

use rustix::io::Errno;

use super::Segment;
use crate::StorageError;
use crate::disk::Disk;
use crate::mutex::lock;

/// Whether the error shows a corrupt, missing, truncated or unreadable file, as opposed to a lack of resources.
fn is_damage(error: &StorageError) -> bool {
    match error {
        StorageError::Io { source, .. } => {
            matches!(source.kind(), ErrorKind::NotFound | ErrorKind::UnexpectedEof)
                || Errno::from_io_error(source).is_some_and(|errno| [Errno::IO, Errno::BADMSG].contains(&errno))
        }
        other => matches!(other, StorageError::Corrupt { .. }),
    }
}

impl Segment {
    pub(crate) fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::Acquire)
    }

    pub(crate) fn mark_suspect(&self) {
        self.is_suspect.store(true, Ordering::Release);
    }

    pub(crate) fn clear_suspicion(&self) {
        self.is_suspect.store(false, Ordering::Release);
    }

    /// Returns `result`, and marks the segment as suspect if that shows damage.
    pub(crate) fn note_damage<T>(&self, result: Result<T, StorageError>) -> Result<T, StorageError> {
        if result.as_ref().is_err_and(is_damage) {
            self.mark_suspect();
        }
        result
    }

    /// Like `note_damage`, for a lookup that can do without the damaged index.
    pub(super) fn default_if_damaged<T: Default>(&self, result: Result<T, StorageError>) -> Result<T, StorageError> {
        self.note_damage(result).or_else(|error| if is_damage(&error) { Ok(T::default()) } else { Err(error) })
    }

    /// Marks the segment as suspect if an index is missing or truncated, or the transaction index has changed.
    pub(crate) fn check_indexes(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        self.default_if_damaged(lock(&self.indexes).offset.check_length(disk))?;
        self.default_if_damaged(lock(&self.indexes).time.check_length(disk))?;
        // Appends need the lock too, so take it for one block at a time.
        let mut block = 0;
        while self.default_if_damaged(lock(&self.indexes).aborted.verify_block(disk, block))? {
            block += 1;
        }
        Ok(())
    }
}
