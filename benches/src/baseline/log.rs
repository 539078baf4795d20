//! The baseline server's log: one file of batches with an in-memory index.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const BASE_OFFSET: Range<usize> = 0..8;
const CRC: Range<usize> = 17..21;
const LAST_OFFSET_DELTA: Range<usize> = 23..27;

/// The log of one partition.
pub(super) struct Log {
    path: PathBuf,
    pub(super) file: Arc<File>,
    state: Mutex<LogState>,
    appended: Condvar,
}

#[derive(Default)]
struct LogState {
    next_offset: i64,
    position: u64,
    /// Base offset and position of each batch.
    batches: Vec<(i64, u64)>,
}

impl Log {
    pub(super) fn create(path: &Path) -> io::Result<Log> {
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
        Ok(Log { path: path.to_owned(), file: Arc::new(file), state: Mutex::default(), appended: Condvar::new() })
    }

    fn state(&self) -> MutexGuard<'_, LogState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Validates the single batch in `bytes`, assigns its offsets and writes it. Returns the base offset, or `None` if
    /// the batch is too short or its CRC is wrong.
    pub(super) fn append(&self, bytes: &mut [u8]) -> io::Result<Option<i64>> {
        if bytes.len() < protocol::records::HEADER_LEN || be32(&bytes[CRC]) as u32 != crc32c::crc32c(&bytes[CRC.end..])
        {
            return Ok(None);
        }
        let count = i64::from(be32(&bytes[LAST_OFFSET_DELTA])) + 1;
        // Write under the lock so that readers never see unwritten data. The kernel serializes writes to a file
        // anyway.
        let mut state = self.state();
        let (base_offset, position) = (state.next_offset, state.position);
        bytes[BASE_OFFSET].copy_from_slice(&base_offset.to_be_bytes());
        self.file.write_all_at(bytes, position)?;
        state.batches.push((base_offset, position));
        state.next_offset += count;
        state.position += bytes.len() as u64;
        drop(state);
        self.appended.notify_all();
        Ok(Some(base_offset))
    }

    pub(super) fn end_offset(&self) -> i64 {
        self.state().next_offset
    }

    /// Returns the file range of whole batches, starting with the batch that contains `offset`. Only the first batch
    /// may exceed `max_bytes`.
    pub(super) fn find(&self, offset: i64, max_bytes: usize) -> Range<u64> {
        let state = self.state();
        let first = state.batches.partition_point(|(base, _)| *base <= offset).saturating_sub(1);
        match state.batches.get(first) {
            Some((_, from)) if offset < state.next_offset => {
                let limit = from + max_bytes as u64;
                let after = state.batches.partition_point(|(_, position)| *position <= limit);
                // Exclude the batch that straddles the limit.
                let last = after.saturating_sub(1).max(first + 1);
                let fits_to_end = state.position <= limit;
                let to =
                    state.batches.get(last).filter(|_| !fits_to_end).map_or(state.position, |(_, position)| *position);
                *from..to
            }
            _ => 0..0,
        }
    }

    /// Waits until `offset` has been written or the deadline passes.
    pub(super) fn wait_for(&self, offset: i64, deadline: Instant) {
        let mut state = self.state();
        while state.next_offset <= offset {
            let left = deadline.saturating_duration_since(Instant::now());
            if left == Duration::ZERO {
                return;
            }
            state = self.appended.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    pub(super) fn delete(&self) {
        // Best effort: this is a scratch file.
        let _ = std::fs::remove_file(&self.path);
    }
}

fn be32(bytes: &[u8]) -> i32 {
    i32::from_be_bytes(bytes.try_into().expect("the ranges above have four bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::records::BatchBuilder;

    fn batch(records: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::new(0);
        for _ in 0..records {
            builder.append(0, None, Some(&[b'x'; 100]), &[]);
        }
        builder.build().to_vec()
    }

    #[test]
    fn finds_whole_batches_from_the_one_that_holds_the_offset() {
        let directory = tempfile::tempdir().unwrap();
        let log = Log::create(&directory.path().join("t-0.log")).unwrap();
        for first in [0, 2, 4] {
            let mut batch = batch(2);
            assert_eq!(log.append(&mut batch).unwrap(), Some(first));
        }
        let size = batch(2).len() as u64;
        assert_eq!(log.find(3, 1), size..2 * size, "one batch, however small the limit");
        assert_eq!(log.find(0, 2 * size as usize), 0..2 * size);
        assert_eq!(log.find(0, 2 * size as usize + 1), 0..2 * size);
        assert_eq!(log.find(1, usize::MAX / 2), 0..3 * size);
        let mut base = [0; 8];
        log.file.read_exact_at(&mut base, log.find(3, 1).start).unwrap();
        assert_eq!(base, 2_i64.to_be_bytes());
        assert_eq!((log.find(6, 100), log.end_offset()), (0..0, 6));
    }

    #[test]
    fn corrupt_batch_is_not_written() {
        let directory = tempfile::tempdir().unwrap();
        let log = Log::create(&directory.path().join("t-0.log")).unwrap();
        let mut damaged = batch(1);
        *damaged.last_mut().unwrap() ^= 1;
        assert_eq!(log.append(&mut damaged).unwrap(), None);
        assert_eq!(log.append(&mut [0; 10]).unwrap(), None);
        assert_eq!(log.end_offset(), 0);
    }
}
