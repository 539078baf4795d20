//! A replica's high watermark, and the invariants that relate it to the log's other offsets.
//!
//! Log start ≤ last stable offset ≤ high watermark ≤ log end. The high watermark falls only with a truncation.

use std::sync::atomic::Ordering;

use state::replica::LogRange;
use storage::StorageError;

use crate::Partition;

impl Partition {
    /// Sets the high watermark of a replicated partition. The caller must hold the role lock, or the replica has no role.
    ///
    /// # Errors
    /// If that would violate an invariant. The log then rejects writes.
    pub(crate) fn set_high_watermark(&self, offset: i64) -> Result<(), StorageError> {
        let (log, before) = (self.log(), self.high_watermark.load(Ordering::Acquire));
        let end = log.log_end_offset();
        log.ensure(
            (before.min(end)..=end).contains(&offset),
            format_args!("the high watermark would move from {before} to {offset} in a log that ends at {end}"),
        )?;
        self.high_watermark.store(offset, Ordering::Release);
        log.set_high_watermark(offset);
        Ok(())
    }

    /// Like [`Partition::set_high_watermark`], for an offset that was derived from `range`. Retention may have moved the log
    /// start offset since.
    pub(super) fn set_high_watermark_within(&self, range: LogRange, offset: i64) -> Result<(), StorageError> {
        self.set_high_watermark(offset)?;
        let (start, last_stable) = (range.start, self.log().last_stable_offset(offset));
        self.log().ensure(
            (start..=offset).contains(&last_stable),
            format_args!("the last stable offset {last_stable} is not between {start} and the high watermark {offset}"),
        )
    }

    /// Caps the high watermark, before committed records are truncated.
    pub(crate) fn lower_high_watermark(&self, offset: i64) {
        self.log().set_high_watermark(self.high_watermark.fetch_min(offset, Ordering::AcqRel).min(offset));
    }
}
