//! Closes the files of idle logs, so that the number of file descriptors depends on the active partitions only.
//!
//! A segment with unflushed data stays open, because the kernel may forget a writeback error of a file that no process
//! has open. The next append reopens the file, as after a restart.

use tracing::debug;

use super::PartitionLog;
use crate::segment::kept_file_count;

/// Measures the time since a log's last append, without reading a clock on the append path.
#[derive(Debug, Default)]
pub(crate) struct IdleTimer {
    /// The log's `appended_bytes` when the timer was last restarted.
    appended_bytes: u64,
    started_ms: u64,
}

impl IdleTimer {
    /// Returns whether `appended_bytes` has stayed the same for `idle_ms`. Restarts the timer when it expires and when
    /// `appended_bytes` changes.
    fn has_expired(&mut self, appended_bytes: u64, now_ms: u64, idle_ms: u64) -> bool {
        let is_unchanged = appended_bytes == self.appended_bytes;
        let has_expired = is_unchanged && now_ms.saturating_sub(self.started_ms) >= idle_ms;
        if has_expired || !is_unchanged {
            *self = IdleTimer { appended_bytes, started_ms: now_ms };
        }
        has_expired
    }
}

impl PartitionLog {
    /// Whether the process has more files open than [`crate::SharedLimits::open_files_max`]. A writer should then wait for
    /// a flush, because only a flushed file can be closed.
    pub fn has_too_many_open_files(&self) -> bool {
        kept_file_count() > self.shared.limits.open_files_max
    }

    /// Closes the flushed files if the process has too many open.
    pub fn close_excess_files(&self) {
        if self.has_too_many_open_files()
            && let Ok(_writer) = self.writer.try_lock()
            && !self.is_dirty()
        {
            self.segments().iter().for_each(|segment| _ = segment.close_if_flushed());
        }
    }

    /// Closes the files of a flushed log that has had no append for `idle_ms`. Call this periodically with the time of
    /// a monotonic clock. Reads and sends in progress can finish. Blocks on disk I/O.
    pub fn close_idle_files(&self, now_ms: u64, idle_ms: u64) {
        // The writer lock keeps an append from writing to a segment that is being closed. If the lock is already held,
        // the log is not idle.
        let Ok(mut writer) = self.writer.try_lock() else { return };
        let is_idle = !self.is_dirty() && writer.idle_timer.has_expired(self.appended_bytes(), now_ms, idle_ms);
        if !is_idle || self.check_open().is_err() {
            return;
        }
        let segments = self.segments();
        for segment in segments.iter() {
            // Create missing index files now rather than at shutdown, because creating files is the largest cost of
            // closing a log.
            if segment.close_if_flushed()
                && let Err(error) = segment.create_index_files(&*self.shared.disk)
            {
                debug!(partition = %self.partition, %error, "cannot create the index files of an idle log");
            }
        }
        drop(writer);
        segments.iter().for_each(|segment| segment.release_mapping());
    }
}
