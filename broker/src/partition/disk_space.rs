//! The reserve of free space: producers are refused before the disk is full, so that deleting, retention, commits and
//! metadata still have room to work in, and the broker gets well by itself once there is space again.

use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use tracing::{error, info};

/// How many bytes may be appended, at most, before the file system is asked again.
const CREDIT_MAX_BYTES: i64 = 64 << 20;

/// While less is free than one part in so many, and than so many bytes, nothing that is deleted waits there.
const SHORT_PART: u64 = 8;
const SHORT_BYTES: u64 = 4 << 30;

/// Free space of the volume with the logs.
pub(crate) struct DiskSpace {
    path: PathBuf,
    reserve_bytes: i64,
    /// Bytes that may be appended before the file system is asked again. Never more than half of what is free above the
    /// reserve, because others write to the same volume.
    credit_bytes: AtomicI64,
    /// How many bytes a producer was refused last; 0 while none is.
    refused_bytes: AtomicUsize,
}

impl DiskSpace {
    /// Of the volume with `path`. Without a number, the reserve is 64 MiB, or a sixteenth of a small volume.
    pub(crate) fn new(path: PathBuf, reserve_bytes: Option<u64>) -> DiskSpace {
        let default = || volume(&path).map_or(0, |volume| (volume.total_bytes / 16).min(64 << 20));
        let reserve_bytes = i64::try_from(reserve_bytes.unwrap_or_else(default)).unwrap_or(i64::MAX);
        DiskSpace { path, reserve_bytes, credit_bytes: AtomicI64::new(0), refused_bytes: AtomicUsize::new(0) }
    }

    /// Free bytes below which producers are refused, and whether they are.
    pub(crate) fn reserve(&self) -> (u64, bool) {
        (u64::try_from(self.reserve_bytes).unwrap_or(0), self.refused_bytes.load(Ordering::Acquire) > 0)
    }

    /// Whether producers are refused. Asks the file system if one was.
    pub(crate) fn is_low(&self) -> bool {
        match self.refused_bytes.load(Ordering::Acquire) {
            0 => false,
            bytes => !self.admit(bytes),
        }
    }

    /// Whether so little is free that what is deleted has to go at once. Asks the file system.
    pub(crate) fn is_short(&self) -> bool {
        let reserve_bytes = u64::try_from(self.reserve_bytes).unwrap_or(0);
        volume(&self.path).is_some_and(|volume| {
            volume.available_bytes.saturating_sub(reserve_bytes) < (volume.total_bytes / SHORT_PART).min(SHORT_BYTES)
        })
    }

    /// Whether a producer may append so many bytes. May ask the file system, which takes microseconds.
    pub(crate) fn admit(&self, wanted_bytes: usize) -> bool {
        let bytes = i64::try_from(wanted_bytes).unwrap_or(i64::MAX);
        if self.credit_bytes.fetch_sub(bytes, Ordering::AcqRel) >= bytes {
            return true;
        }
        let Some(volume) = volume(&self.path) else {
            // Whether there is room is then for the write to find out.
            return true;
        };
        let free = i64::try_from(volume.available_bytes).unwrap_or(i64::MAX);
        let above_reserve = free.saturating_sub(self.reserve_bytes);
        let admitted = above_reserve >= bytes;
        let credit = if admitted { ((above_reserve - bytes) / 2).min(CREDIT_MAX_BYTES) } else { 0 };
        self.credit_bytes.store(credit, Ordering::Release);
        // Said once, however many producers are refused.
        let refused_bytes = if admitted { 0 } else { wanted_bytes.max(1) };
        if (self.refused_bytes.swap(refused_bytes, Ordering::AcqRel) > 0) == admitted {
            let (dir, reserve) = (self.path.display(), self.reserve_bytes);
            if admitted {
                info!(%dir, free, "disk space recovered; accepting produce requests again");
            } else {
                error!(
                    %dir, free, reserve,
                    "the disk is nearly full; rejecting produce requests with a retriable error; delete topics or \
                     records, lower retention.ms, retention.bytes or ottla.log.retention.total.bytes, or expand the \
                     volume"
                );
            }
        }
        admitted
    }
}

struct Volume {
    total_bytes: u64,
    available_bytes: u64,
}

fn volume(path: &PathBuf) -> Option<Volume> {
    let stat = rustix::fs::statvfs(path).ok()?;
    Some(Volume {
        total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
        available_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_above_the_reserve_is_given_out() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_path_buf();
        let plenty = DiskSpace::new(path.clone(), Some(0));
        assert!(plenty.admit(1) && !plenty.is_low());
        let credit = plenty.credit_bytes.load(Ordering::Acquire);
        assert!(credit > 0 && plenty.admit(10));
        assert_eq!(plenty.credit_bytes.load(Ordering::Acquire), credit - 10, "the file system was not asked");

        let none = DiskSpace::new(path, Some(u64::MAX));
        assert!(!none.is_low(), "nobody was refused yet");
        assert!(!none.admit(1) && none.is_low());
    }
}
