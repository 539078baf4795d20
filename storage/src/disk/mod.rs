//! The file system abstraction.
//!
//! All log I/O goes through [`Disk`], so that tests can transparently substitute a simulated disk that loses unsynced
//! data, tears writes and fails operations.

mod bus_error;
mod direct_io;
pub(crate) mod fail_stop;
pub(crate) mod in_flight;
pub(crate) mod mmap;
pub(crate) mod syncfs;
pub(crate) mod zero_copy;

use ordered::OrderBy;
use std::fmt;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use rustix::fs::{FlockOperation, flock};
use tracing::warn;

use direct_io::read_direct;
use in_flight::IN_FLIGHT;
use syncfs::FileSystem;

static ARE_FLUSHES_DISABLED: AtomicBool = AtomicBool::new(false);

/// Makes [`OsDisk`] skip all flushes for the rest of this process. Its data then survives a kill, but no power loss, so this
/// is only for a cluster that is deleted when it stops.
pub fn disable_flushes() {
    ARE_FLUSHES_DISABLED.store(true, Ordering::Relaxed);
}

/// Runs a flush, or work whose only purpose is to make one faster.
fn unless_disabled(flush: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    if ARE_FLUSHES_DISABLED.load(Ordering::Relaxed) { Ok(()) } else { flush() }
}

/// A file system.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Creates a directory and its parents.
    fn create_dir(&self, path: &Path) -> io::Result<()>;
    /// Returns the names in a directory, and whether each is a directory.
    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>>;
    /// Opens a file for reading and writing. With `create`, a missing file is created.
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>>;
    /// Reads like [`DiskFile::read_at`], but from the device where that is possible, and without filling the page cache.
    fn read_uncached(&self, path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.open(path, false)?.read_at(buffer, position)
    }
    /// Creates or opens a file whose writes bypass the page cache where that is possible. Their position, length and
    /// memory must be aligned to 4 KiB.
    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        self.open(path, true)
    }
    /// Whether the write-ahead journal helps on this file system: overwriting a file and flushing it must be cheaper
    /// than appending and flushing, and must need no free space.
    fn benefits_from_journal(&self, _dir: &Path) -> bool {
        true
    }
    /// Renames a file or directory, replacing a file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory with everything in it.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in a directory durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// Opens a handle for flushing the whole file system that holds a directory. Returns `None` if that file system
    /// cannot be flushed reliably as a whole.
    fn open_file_system(&self, _path: &Path) -> Option<Box<dyn FileSystem>> {
        None
    }
    /// Takes an exclusive lock on the file `path`, which is released when the returned value is dropped. Fails with
    /// `WouldBlock` if another process holds the lock.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>>;
    /// Removes all permissions for users other than the owner and the group.
    fn restrict_permissions(&self, _path: &Path) {}
    /// Returns the directory at which the file system that holds `path` is mounted, if that is known.
    fn mount_point(&self, _path: &Path) -> Option<PathBuf> {
        None
    }
    /// Whether the existing `file` is also found by its name in upper case.
    fn ignores_case(&self, _file: &Path) -> bool {
        false
    }
    /// Whether the file has other hard links, as a segment that was imported from Kafka has. It must then not be changed.
    fn is_shared(&self, _file: &Path) -> bool {
        false
    }
    /// Returns an ID that changes with each boot of the machine, or `None` if it is unavailable.
    fn boot_id(&self) -> Option<String> {
        platform::read_proc("sys/kernel/random/boot_id")
    }
}

/// An open file. I/O is positional, so readers and the writer do not share a cursor.
pub trait DiskFile: Send + Sync + fmt::Debug {
    /// Returns the length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether the file is empty.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Returns the modification time, in ms since the Unix epoch.
    fn modified_ms(&self) -> io::Result<i64>;
    /// Sets the modification time where that is possible. Only the file's owner may.
    fn set_modified_ms(&self, time_ms: i64) {
        // While the clock is wrong, every write comes here.
        static HAS_WARNED: AtomicBool = AtomicBool::new(false);
        if let (Some(file), Ok(time_ms)) = (self.os_file(), time_ms.try_into())
            && let Err(error) = file.set_modified(UNIX_EPOCH + Duration::from_millis(time_ms))
            && !HAS_WARNED.swap(true, Ordering::Relaxed)
        {
            warn!(
                %error,
                "failed to correct a file's modification time, by which records without timestamps expire; set the \
                 system clock, and make this user the owner of the log directories"
            );
        }
    }
    /// Returns an identifier of the file that survives renames and restarts, and differs for a copy of the file. `None`
    /// if the file system provides no such value.
    fn identity(&self) -> Option<String> {
        None
    }
    /// Writes all of `bytes`. After an error, any part of them may have been written.
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()>;
    /// Fills `buffer`, stopping at the end of the file. Returns the number of bytes read.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;
    /// Maps a range within the file for reading. The range must not be truncated while it is mapped.
    fn map(&self, position: u64, length: usize) -> io::Result<Bytes>;
    /// Returns the OS file for zero-copy sends, or `None` if this file does not support them.
    fn os_file(&self) -> Option<Arc<File>> {
        None
    }
    /// Whether `path` still names this file, as far as can be told. Writes to a file that was removed or replaced succeed, but
    /// are gone once it is closed.
    fn is_at(&self, path: &Path) -> bool {
        let Some(own) = self.os_file().and_then(|file| file.metadata().ok()) else { return true };
        match fs::metadata(path) {
            Ok(named) => (named.dev(), named.ino()) == (own.dev(), own.ino()),
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        }
    }
    /// Writes a range of dirty pages back to the disk and waits for completion. This does not make the data durable,
    /// but shortens the next fsync.
    fn write_back(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }
    /// Makes the file's contents durable.
    fn sync(&self) -> io::Result<()>;
    /// Preallocates space without changing the file's length, so that appends need no allocation.
    fn reserve(&self, position: u64, length: u64) -> io::Result<()>;
    /// Truncates the file and releases preallocated space beyond the new end.
    fn set_len(&self, length: u64) -> io::Result<()>;
}

/// The operating system's file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsDisk;

#[derive(Debug)]
struct OsFile {
    file: Arc<File>,
    path: Arc<Path>,
    /// Bytes written through this handle since the last flush.
    unflushed_bytes: AtomicU64,
}

impl Disk for OsDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("creating", path.into(), 0);
        fs::create_dir_all(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            // Skip names that are not UTF-8, which the broker never creates.
            if let Ok(name) = entry.file_name().into_string() {
                names.push((name, entry.file_type()?.is_dir()));
            }
        }
        names.order();
        Ok(names)
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>> {
        let path: Arc<Path> = path.into();
        let _tracked = IN_FLIGHT.track("opening", Arc::clone(&path), 0);
        let file = OpenOptions::new().read(true).write(true).create(create).truncate(false).open(&path)?;
        platform::skip_access_times(&file);
        Ok(Arc::new(OsFile { file: Arc::new(file), path, unflushed_bytes: AtomicU64::new(0) }))
    }

    fn read_uncached(&self, path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let _tracked = IN_FLIGHT.track("reading", path.into(), buffer.len() as u64);
        match read_direct(path, buffer, position)? {
            Some(count) => Ok(count),
            None => self.open(path, false)?.read_at(buffer, position),
        }
    }

    fn open_uncached(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.open(path, true)?;
        if let Some(os_file) = file.os_file() {
            // Ignore failure: on a file system without direct I/O, the writes go through the page cache instead.
            platform::bypass_page_cache(&os_file);
        }
        Ok(file)
    }

    fn benefits_from_journal(&self, dir: &Path) -> bool {
        platform::has_cheap_overwrites(dir)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("renaming", from.into(), 0);
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("flushing", path.into(), 0);
        let dir = File::open(path)?;
        unless_disabled(|| dir.sync_all())
    }

    fn open_file_system(&self, path: &Path) -> Option<Box<dyn FileSystem>> {
        syncfs::open(path)
    }

    fn mount_point(&self, path: &Path) -> Option<PathBuf> {
        let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
        let path = fs::canonicalize(path).ok()?;
        path.ancestors().take_while(|ancestor| device(ancestor) == device(&path)).last().map(Path::to_owned)
    }

    fn ignores_case(&self, file: &Path) -> bool {
        file.file_name().is_some_and(|name| file.with_file_name(name.to_ascii_uppercase()).exists())
    }

    fn is_shared(&self, file: &Path) -> bool {
        fs::metadata(file).is_ok_and(|found| found.nlink() > 1)
    }

    fn restrict_permissions(&self, path: &Path) {
        let restricted = |found: fs::Metadata| Permissions::from_mode(found.permissions().mode() & !0o007);
        // Ignore failure: the path may belong to another user, as a mounted volume often does.
        let _ = fs::metadata(path).and_then(|found| fs::set_permissions(path, restricted(found)));
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
        flock(file.as_fd(), FlockOperation::NonBlockingLockExclusive)?;
        // The `flock` above excludes every other opener, including this process. This also excludes an Apache Kafka broker
        // that is configured with the same directory, as long as production code does not open the file twice.
        platform::exclude_fcntl_locks(&file)?;
        Ok(Box::new(file))
    }
}

impl OsFile {
    /// Records without timestamps expire by their file's modification time, which the kernel takes from the system clock.
    fn correct_modification_time(&self) {
        if let Some(now_ms) = crate::clock::wall_ms_if_system_is_behind() {
            self.set_modified_ms(now_ms);
        }
    }
}

impl DiskFile for OsFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn modified_ms(&self) -> io::Result<i64> {
        let since = self.file.metadata()?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }

    fn identity(&self) -> Option<String> {
        // Prefer the birth time to the inode number: inode numbers are reused, and some file systems change them at
        // every mount.
        match platform::birth_time(&self.file) {
            Some((seconds, nanoseconds)) => Some(format!("born {seconds}.{nanoseconds:09}")),
            None => Some(format!("inode {}", rustix::fs::fstat(&self.file).ok()?.st_ino)),
        }
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("writing", Arc::clone(&self.path), bytes.len() as u64);
        self.unflushed_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.file.write_all_at(bytes, position).inspect(|()| self.correct_modification_time())
    }

    fn read_at(&self, mut buffer: &mut [u8], mut position: u64) -> io::Result<usize> {
        let mut filled = 0;
        while !buffer.is_empty() {
            match self.file.read_at(buffer, position) {
                Ok(0) => break,
                Ok(count) => {
                    filled += count;
                    position += count as u64;
                    buffer = &mut buffer[count..];
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn map(&self, position: u64, length: usize) -> io::Result<Bytes> {
        mmap::map_protected(&self.file, position, length)
    }

    fn os_file(&self) -> Option<Arc<File>> {
        Some(Arc::clone(&self.file))
    }

    fn write_back(&self, range: Range<u64>) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("flushing", Arc::clone(&self.path), range.end.saturating_sub(range.start));
        unless_disabled(|| platform::write_back(self.file.as_fd(), range))
    }

    fn sync(&self) -> io::Result<()> {
        let bytes = self.unflushed_bytes.swap(0, Ordering::Relaxed);
        let _tracked = IN_FLIGHT.track("flushing", Arc::clone(&self.path), bytes);
        unless_disabled(|| platform::sync_data(&self.file))
    }

    fn reserve(&self, position: u64, length: u64) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("reserving space in", Arc::clone(&self.path), 0);
        unless_disabled(|| platform::preallocate(&self.file, position, length))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        let _tracked = IN_FLIGHT.track("truncating", Arc::clone(&self.path), 0);
        self.file.set_len(length).inspect(|()| self.correct_modification_time())
    }
}
