//! Keeps consumers of a single replica from reading records whose producer still waits for their flush.
//!
//! A power loss could remove those records and give their offsets to others, which a consumer that had read on would skip.
//! With several replicas, the high watermark has the same effect.

use std::sync::Mutex;

use foundation::mutex::lock;
use storage::{AppendError, LogAppendInfo, PartitionLog};

use crate::Partition;

#[derive(Default)]
pub(crate) struct HiddenTail(Mutex<Tail>);

#[derive(Default)]
struct Tail {
    /// Consumers may have read up to here. Records that need no flush are readable at once, unless hidden ones precede them.
    start: i64,
    /// The end of the last append that needs a flush.
    end: i64,
    /// The number of such appends in progress.
    appending: u32,
    /// What they add to the bytes that fetches wait for.
    size_bytes: usize,
}

impl Tail {
    fn is_flushed(&self, log: &PartitionLog) -> bool {
        self.appending == 0 && log.durable_offset() >= self.end
    }

    fn readable_end(&self, log: &PartitionLog) -> i64 {
        if self.is_flushed(log) {
            return log.log_end_offset();
        }
        self.start.max(log.durable_offset()).max(log.log_start_offset())
    }
}

impl HiddenTail {
    pub(crate) fn readable_end(&self, log: &PartitionLog) -> i64 {
        lock(&self.0).readable_end(log)
    }

    /// Forgets the offsets, which a truncation may have made wrong while the partition had other replicas.
    pub(crate) fn reset(&self) {
        let mut tail = lock(&self.0);
        (tail.start, tail.end) = (0, 0);
    }
}

impl Partition {
    /// Appends about `size_bytes` that the caller will have flushed. A single replica hides them until then.
    pub(crate) fn write_awaited(
        &self,
        size_bytes: usize,
        write: impl FnOnce(&PartitionLog) -> Result<LogAppendInfo, AppendError>,
    ) -> Result<LogAppendInfo, AppendError> {
        // A coordinator reads its own log, and tracks what is flushed by itself.
        if self.is_replicated() || self.is_internal() {
            return self.write_log(write);
        }
        {
            let mut tail = lock(&self.hidden_tail.0);
            (tail.start, tail.appending) = (tail.readable_end(self.log()), tail.appending + 1);
        }
        let appended = self.write_log(write);
        let mut tail = lock(&self.hidden_tail.0);
        tail.appending -= 1;
        tail.size_bytes = tail.size_bytes.saturating_add(size_bytes);
        match &appended {
            Ok(appended) => tail.end = tail.end.max(appended.last_offset + 1),
            // No flush follows, and other appends may have been hidden meanwhile.
            Err(_) if tail.is_flushed(self.log()) && self.log_end_offset() > tail.start => {
                drop(tail);
                self.reveal_flushed();
            }
            Err(_) => {}
        }
        appended
    }

    /// Tells waiting fetches of the hidden records that a flush has made readable.
    pub(crate) fn reveal_flushed(&self) {
        let size_bytes = {
            let mut tail = lock(&self.hidden_tail.0);
            // While some stay hidden, all are counted again at the next flush. A fetch then returns early, but never late.
            if tail.is_flushed(self.log()) { std::mem::take(&mut tail.size_bytes) } else { tail.size_bytes }
        };
        if size_bytes > 0 {
            self.fetch_waiters.add_bytes(size_bytes);
        }
    }
}
