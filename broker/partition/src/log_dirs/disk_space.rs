//! The free space reserve. Produce requests are rejected before the disk is full, so that deletion, retention, offset
//! commits and metadata keep working. The broker recovers automatically once space is freed.

use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};

use tracing::{error, info};

/// The maximum number of bytes that may be appended between two checks of the free space.
const CREDIT_MAX_BYTES: i64 = 64 << 20;

/// Deleted files are removed without delay while the free space beyond the reserve is below both 1/`SCARCE_DIVISOR` of
/// the volume and `SCARCE_BYTES`.
const SCARCE_DIVISOR: u64 = 8;
const SCARCE_BYTES: u64 = 4 << 30;

/// A segment with its indexes, and the temporary files of a roll.
const INODES_MIN: u64 = 8;

/// Tracks the free space of the log volume.
pub struct DiskSpace {
    path: PathBuf,
    reserve_bytes: i64,
    /// The bytes that may be appended before free space is checked again. It is at most half of the space above the
    /// reserve, because other writers share the volume.
    credit_bytes: AtomicI64,
    /// The size of the last rejected append; 0 while appends are accepted.
    rejected_bytes: AtomicUsize,
}

impl DiskSpace {
    /// Tracks the volume that holds `path`. Producers may not use its last `reserve_bytes`: by default 64 MiB, or a
    /// sixteenth of a small volume.
    pub fn new(path: PathBuf, reserve_bytes: Option<u64>) -> DiskSpace {
        let default = || volume(&path).map_or(0, |volume| (volume.total_bytes / 16).min(64 << 20));
        let reserve_bytes = i64::try_from(reserve_bytes.unwrap_or_else(default)).unwrap_or(i64::MAX);
        DiskSpace { path, reserve_bytes, credit_bytes: AtomicI64::new(0), rejected_bytes: AtomicUsize::new(0) }
    }

    /// Returns the size in bytes of the reserve (the space that producers may not use), and whether produce requests
    /// are being rejected.
    pub fn reserve(&self) -> (u64, bool) {
        (u64::try_from(self.reserve_bytes).unwrap_or(0), self.rejected_bytes.load(Ordering::Acquire) > 0)
    }

    /// Whether produce requests are being rejected for lack of space. If the last append was rejected, checks whether
    /// it would fit now.
    pub fn is_rejecting_writes(&self) -> bool {
        match self.rejected_bytes.load(Ordering::Acquire) {
            0 => false,
            bytes => !self.admit(bytes),
        }
    }

    /// Makes the next append check the free space, which another program may have taken.
    pub fn expire_credit(&self) {
        self.credit_bytes.store(0, Ordering::Release);
    }

    /// Whether space is so low that deleted files must be removed immediately. Queries the file system.
    pub fn is_scarce(&self) -> bool {
        let reserve_bytes = u64::try_from(self.reserve_bytes).unwrap_or(0);
        volume(&self.path).is_some_and(|volume| {
            volume.available_bytes.saturating_sub(reserve_bytes)
                < (volume.total_bytes / SCARCE_DIVISOR).min(SCARCE_BYTES)
        })
    }

    /// Whether the volume has too few inodes left to start a segment. Queries the file system.
    pub(crate) fn lacks_inodes(&self) -> bool {
        // A file system without a fixed number of inodes reports none at all.
        rustix::fs::statvfs(&self.path).is_ok_and(|stat| stat.f_files > 0 && stat.f_favail < INODES_MIN)
    }

    /// Whether the next roll may fail unless files are removed first. Queries the file system.
    pub(crate) fn lacks_space_or_inodes(&self) -> bool {
        self.is_scarce() || self.lacks_inodes()
    }

    /// How much tiered topics may grow before they must evict segments; negative if they must now. Eviction starts well
    /// before space is scarce, which leaves time for uploads. Queries the file system.
    pub(crate) fn tiered_headroom_bytes(&self) -> i64 {
        volume(&self.path).map_or(i64::MAX, |volume| {
            let kept_free_bytes = 2 * (volume.total_bytes / SCARCE_DIVISOR).min(SCARCE_BYTES);
            (volume.available_bytes.cast_signed() - kept_free_bytes.cast_signed()).saturating_sub(self.reserve_bytes)
        })
    }

    /// Whether less than `margin_bytes` is free beyond the reserve. Queries the file system.
    pub(crate) fn is_near_reserve(&self, margin_bytes: u64) -> bool {
        volume(&self.path).is_some_and(|volume| volume.available_bytes < self.reserve().0.saturating_add(margin_bytes))
    }

    /// Whether there is space to append `wanted_bytes`. May query the file system, which takes microseconds.
    pub fn admit(&self, wanted_bytes: usize) -> bool {
        let bytes = i64::try_from(wanted_bytes).unwrap_or(i64::MAX);
        if self.credit_bytes.fetch_sub(bytes, Ordering::AcqRel) >= bytes {
            return true;
        }
        let Some(volume) = volume(&self.path) else {
            // Free space is unknown, so let the write itself succeed or fail.
            return true;
        };
        let free = i64::try_from(volume.available_bytes).unwrap_or(i64::MAX);
        let above_reserve = free.saturating_sub(self.reserve_bytes);
        let admitted = above_reserve >= bytes;
        let credit = if admitted { ((above_reserve - bytes) / 2).min(CREDIT_MAX_BYTES) } else { 0 };
        self.credit_bytes.store(credit, Ordering::Release);
        // Log only when the broker starts or stops rejecting writes, not on every rejection.
        let rejected_bytes = if admitted { 0 } else { wanted_bytes.max(1) };
        if (self.rejected_bytes.swap(rejected_bytes, Ordering::AcqRel) > 0) == admitted {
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
    fn only_space_above_the_reserve_is_admitted() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().to_path_buf();
        let plenty = DiskSpace::new(path.clone(), Some(0));
        assert!(plenty.admit(1) && !plenty.is_rejecting_writes());
        let credit = plenty.credit_bytes.load(Ordering::Acquire);
        assert!(credit > 0 && plenty.admit(10));
        assert_eq!(plenty.credit_bytes.load(Ordering::Acquire), credit - 10, "the file system was not queried");

        let full = DiskSpace::new(path, Some(u64::MAX));
        assert!(!full.is_rejecting_writes(), "no write was rejected yet");
        assert!(!full.admit(1) && full.is_rejecting_writes());
    }
}
