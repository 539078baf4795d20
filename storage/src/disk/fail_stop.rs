//! Takes a log directory offline for writes after a failed fsync.
//!
//! After a failed fsync, the kernel may drop the unwritten data and report success next time. The first failure on any
//! file or directory therefore stops the whole log directory until a restart recovers it: nothing more is flushed or
//! acknowledged. Data that was already durable remains readable.

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use rustix::io::Errno;
use tracing::error;

use super::syncfs::FileSystem;
use super::{Disk, DiskFile};
use crate::StorageError;

/// Whether a log directory accepts writes. Once offline, it stays offline.
#[derive(Debug, Default)]
pub struct LogDirState {
    offline: OnceLock<OfflineReason>,
}

/// Why a log directory rejects writes.
#[derive(Clone, Debug)]
pub struct OfflineReason {
    /// The file or directory that could not be flushed.
    pub path: PathBuf,
    /// The operating system's error message.
    pub error: String,
}

impl LogDirState {
    /// Returns why the directory rejects writes, or `None` while it is online.
    pub fn offline(&self) -> Option<&OfflineReason> {
        self.offline.get()
    }

    /// Fails with [`StorageError::Offline`] if the directory rejects writes.
    pub(crate) fn check(&self) -> Result<(), StorageError> {
        match self.offline() {
            None => Ok(()),
            Some(OfflineReason { path, error }) => {
                Err(StorageError::Offline { path: path.clone(), error: error.clone() })
            }
        }
    }

    /// Runs `flush` unless an earlier flush failed. A failure takes the directory offline.
    fn flush(&self, path: &Path, flush: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        if let Some(reason) = self.offline() {
            let text = format!("not attempted, because flushing {} failed: {}", reason.path.display(), reason.error);
            return Err(io::Error::other(text));
        }
        let flushed = flush();
        if let Err(error) = &flushed
            && !failed_before_fsync(error)
        {
            self.set_offline(path, error);
        }
        flushed
    }

    /// Takes the directory offline because `path` could not be made durable.
    pub fn set_offline(&self, path: &Path, error: &dyn Display) {
        // Only the first of several concurrent failures is logged.
        if self.reject_writes(path, error) {
            error!(
                path = %path.display(), %error,
                "flush failed; the log directory is read-only until the broker restarts; check the disk (dmesg), then \
                 restart"
            );
        }
    }

    /// Like [`LogDirState::set_offline`], but logs nothing. Returns whether the directory was online.
    pub(crate) fn reject_writes(&self, path: &Path, error: &dyn Display) -> bool {
        self.offline.set(OfflineReason { path: path.to_owned(), error: error.to_string() }).is_ok()
    }
}

/// Whether a directory flush failed before reaching the fsync call, because the directory is missing or no file
/// descriptor was available. No data is lost in that case.
fn failed_before_fsync(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound
        || Errno::from_io_error(error).is_some_and(|errno| [Errno::MFILE, Errno::NFILE].contains(&errno))
}

/// Wraps the disk of one log directory, and rejects every fsync after the first failure.
#[derive(Debug)]
pub(crate) struct FailStopDisk {
    disk: Arc<dyn Disk>,
    state: Arc<LogDirState>,
}

#[derive(Debug)]
struct FailStopFile {
    file: Arc<dyn DiskFile>,
    path: Box<Path>,
    state: Arc<LogDirState>,
}

#[derive(Debug)]
struct FailStopFileSystem {
    file_system: Box<dyn FileSystem>,
    path: Box<Path>,
    state: Arc<LogDirState>,
}

impl FailStopDisk {
    pub(crate) fn new(disk: Arc<dyn Disk>, state: Arc<LogDirState>) -> FailStopDisk {
        FailStopDisk { disk, state }
    }
}

impl Disk for FailStopDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.create_dir(path)
    }
    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        self.disk.list(path)
    }
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.disk.open(path, create)?;
        Ok(Arc::new(FailStopFile { file, path: path.into(), state: Arc::clone(&self.state) }))
    }
    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.disk.open_uncached(path)?;
        Ok(Arc::new(FailStopFile { file, path: path.into(), state: Arc::clone(&self.state) }))
    }
    fn benefits_from_journal(&self, dir: &Path) -> bool {
        self.disk.benefits_from_journal(dir)
    }
    fn read_uncached(&self, path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.disk.read_uncached(path, buffer, position)
    }
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk.rename(from, to)
    }
    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path)
    }
    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_dir(path)
    }
    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.state.flush(path, || self.disk.sync_dir(path))
    }
    fn open_file_system(&self, path: &Path) -> Option<Box<dyn FileSystem>> {
        let file_system = self.disk.open_file_system(path)?;
        Some(Box::new(FailStopFileSystem { file_system, path: path.into(), state: Arc::clone(&self.state) }))
    }
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.disk.lock(path)
    }
    fn ignores_case(&self, file: &Path) -> bool {
        self.disk.ignores_case(file)
    }
    fn is_shared(&self, file: &Path) -> bool {
        self.disk.is_shared(file)
    }
    fn boot_id(&self) -> Option<String> {
        self.disk.boot_id()
    }
}

impl FileSystem for FailStopFileSystem {
    fn contains(&self, dir: &Path) -> bool {
        self.file_system.contains(dir)
    }
    fn sync(&self) -> io::Result<()> {
        self.state.flush(&self.path, || self.file_system.sync())
    }
}

impl DiskFile for FailStopFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }
    fn modified_ms(&self) -> io::Result<i64> {
        self.file.modified_ms()
    }
    fn identity(&self) -> Option<String> {
        self.file.identity()
    }
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        self.file.write_at(bytes, position)
    }
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.file.read_at(buffer, position)
    }
    fn map(&self, position: u64, length: usize) -> io::Result<Bytes> {
        self.file.map(position, length)
    }
    fn os_file(&self) -> Option<Arc<File>> {
        self.file.os_file()
    }
    /// A failed writeback also takes the log directory offline: the kernel reports the error only once, so a later
    /// fsync would succeed although data was lost.
    fn write_back(&self, range: Range<u64>) -> io::Result<()> {
        self.state.flush(&self.path, || self.file.write_back(range))
    }
    fn sync(&self) -> io::Result<()> {
        self.state.flush(&self.path, || self.file.sync())
    }
    fn reserve(&self, position: u64, length: u64) -> io::Result<()> {
        self.file.reserve(position, length)
    }
    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_flush_is_attempted_after_one_has_failed() {
        let (state, path) = (LogDirState::default(), Path::new("log"));
        assert!(state.flush(path, || Err(Errno::IO.into())).is_err());
        let mut tried = false;
        let again = state.flush(path, || {
            tried = true;
            Ok(())
        });
        assert!(again.is_err() && !tried);
    }
}
