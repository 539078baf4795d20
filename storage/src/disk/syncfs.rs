//! Flushes a whole file system with `syncfs`, where that is as reliable as an fsync of every file.
//!
//! Linux reports writeback errors from `syncfs` only since 5.8. FUSE and network file systems may not pass the call
//! on to the server, so only known local file systems qualify.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use rustix::fs::{fstatfs, syncfs};
use rustix::system::uname;

use super::in_flight::IN_FLIGHT;

/// The magic numbers of ext4, XFS and Btrfs.
const SUPPORTED_TYPES: [u32; 3] = [0xEF53, 0x5846_5342, 0x9123_683E];
const KERNEL_VERSION_MIN: (u32, u32) = (5, 8);

/// A handle that flushes a whole file system. It reports the errors of writes that were made after it was opened.
pub trait FileSystem: Send + Sync + fmt::Debug {
    /// Whether `dir` is on this file system. False if `dir` is a mount point of another file system or a link into one.
    fn contains(&self, dir: &Path) -> bool;
    /// Makes the contents and names of all files durable.
    fn sync(&self) -> io::Result<()>;
}

#[derive(Debug)]
struct OsFileSystem {
    dir: File,
    path: Arc<Path>,
    device: u64,
}

/// Opens the file system that holds the directory `path`. Returns `None` on an error, or if `syncfs` is not known to be
/// reliable for this file system type and kernel version.
pub(super) fn open(path: &Path) -> Option<Box<dyn FileSystem>> {
    let dir = File::open(path).ok()?;
    let kind = u32::try_from(fstatfs(&dir).ok()?.f_type).ok()?;
    if !SUPPORTED_TYPES.contains(&kind) || kernel_version(uname().release().to_str().ok()?)? < KERNEL_VERSION_MIN {
        return None;
    }
    let device = dir.metadata().ok()?.dev();
    Some(Box::new(OsFileSystem { dir, path: path.into(), device }))
}

/// Parses the major and minor version of a kernel release.
fn kernel_version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(['.', '-']);
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

impl FileSystem for OsFileSystem {
    fn contains(&self, dir: &Path) -> bool {
        fs::metadata(dir).is_ok_and(|found| found.dev() == self.device)
    }

    fn sync(&self) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("flushing", Arc::clone(&self.path), 0);
        Ok(syncfs(&self.dir)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kernel_releases_are_compared_numerically() {
        let qualifies = |release: &str| kernel_version(release).is_some_and(|version| version >= KERNEL_VERSION_MIN);
        assert_eq!(["5.8.0", "5.15.0-91-generic", "6.1-rc1"].map(qualifies), [true; 3]);
        assert_eq!(["4.18.0-513.el8.x86_64", "5.4.0", "unknown"].map(qualifies), [false; 3]);
    }

    #[test]
    fn file_system_contains_only_its_own_directories() {
        let dir = tempfile::tempdir().unwrap();
        assert!(open(Path::new("/proc")).is_none());
        let Some(file_system) = open(dir.path()) else { return };
        assert!(file_system.contains(dir.path()) && !file_system.contains(Path::new("/proc")));
        file_system.sync().unwrap();
    }
}
