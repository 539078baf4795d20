//! Flushes a whole file system, where that is as reliable as an fsync of every file.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use super::in_flight::IN_FLIGHT;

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
    let dir = File::open(path).ok().filter(platform::can_sync_file_system)?;
    let device = dir.metadata().ok()?.dev();
    Some(Box::new(OsFileSystem { dir, path: path.into(), device }))
}

impl FileSystem for OsFileSystem {
    fn contains(&self, dir: &Path) -> bool {
        fs::metadata(dir).is_ok_and(|found| found.dev() == self.device)
    }

    fn sync(&self) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("flushing", Arc::clone(&self.path), 0);
        super::unless_disabled(|| platform::sync_file_system(&self.dir))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_system_contains_only_its_own_directories() {
        let dir = tempfile::tempdir().unwrap();
        assert!(open(Path::new("/proc")).is_none());
        let Some(file_system) = open(dir.path()) else { return };
        assert!(file_system.contains(dir.path()) && !file_system.contains(Path::new("/proc")));
        file_system.sync().unwrap();
    }
}
