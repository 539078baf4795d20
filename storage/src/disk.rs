//! The one door to the file system.
//!
//! Everything the log does to a disk goes through [`Disk`], so that a simulated one can lose what was not fsynced,
//! tear writes and refuse service, and the log above it cannot tell.

use std::fmt;
use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use rustix::fs::{FallocateFlags, FlockOperation, OFlags, fallocate, fcntl_lock, fcntl_setfl, fdatasync, flock};
use rustix::io::Errno;

use crate::in_flight::IN_FLIGHT;
use crate::map;
use crate::uncached::read_direct;
use crate::write_out::write_out;

/// A file system.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Makes a directory and its parents.
    fn create_dir(&self, path: &Path) -> io::Result<()>;
    /// Names in a directory, and whether each is a directory itself.
    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>>;
    /// Opens a file for reading and writing; `create` makes it if it is missing.
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>>;
    /// Reads like [`DiskFile::read_at`], but from the device where that is possible, and without filling the page cache.
    fn read_uncached(&self, path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.open(path, false)?.read_at(buffer, position)
    }
    /// Renames a file or directory, replacing a file.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// Removes a directory with everything in it.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;
    /// Makes creations, renames and removals in a directory durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// Takes a lock that ends with the returned value; `WouldBlock` when another process has it.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>>;
    /// Keeps out users of the machine who neither own a file or directory nor belong to its group.
    fn close_to_others(&self, _path: &Path) {}
    /// Something that is another one after each start of the machine; `None` when it cannot be told.
    fn machine_start(&self) -> Option<String> {
        fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()
    }
}

/// An open file. Positions are absolute, so that readers and the writer do not disturb each other.
pub trait DiskFile: Send + Sync + fmt::Debug {
    /// Its length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Whether it has no bytes.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// When it was last written, in ms since 1970.
    fn modified_ms(&self) -> io::Result<i64>;
    /// A value that survives renames and restarts, and differs for a copy of the file. `None` if the file system has none.
    fn identity(&self) -> Option<String> {
        None
    }
    /// Writes all of `bytes`. After an error any part of them may stand there.
    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()>;
    /// Fills `buffer` as far as the file goes; answers how far.
    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize>;
    /// Maps a range that lies within the file, for reading. The range must not be cut off while the map lives.
    fn map(&self, position: u64, length: usize) -> io::Result<Bytes>;
    /// The file itself, for whoever lets the kernel send parts of it. Some files cannot be sent.
    fn to_send(&self) -> Option<Arc<File>> {
        None
    }
    /// Has the disk take a part of what was written, and waits for that. Nothing is durable with it, but little is left then
    /// for whoever makes it so.
    fn write_out(&self, _part: Range<u64>) -> io::Result<()> {
        Ok(())
    }
    /// Makes its content durable.
    fn sync(&self) -> io::Result<()>;
    /// Reserves room behind the end without changing the length, so that appending needs no allocation.
    fn reserve(&self, position: u64, length: u64) -> io::Result<()>;
    /// Cuts it off; room reserved behind the end goes too.
    fn truncate(&self, length: u64) -> io::Result<()>;
}

/// The operating system's.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsDisk;

#[derive(Debug)]
struct OsFile {
    file: Arc<File>,
    path: Arc<Path>,
    /// Bytes written through this handle that the next flush has to take to the disk.
    unflushed_bytes: AtomicU64,
}

impl Disk for OsDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        let _tracked = IN_FLIGHT.begin("creating", path.into(), 0);
        fs::create_dir_all(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<(String, bool)>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            // A name that is no text is nobody's of ours.
            if let Ok(name) = entry.file_name().into_string() {
                names.push((name, entry.file_type()?.is_dir()));
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>> {
        let path: Arc<Path> = path.into();
        let _tracked = IN_FLIGHT.begin("opening", Arc::clone(&path), 0);
        let file = OpenOptions::new().read(true).write(true).create(create).truncate(false).open(&path)?;
        // Else who reads from memory may write when that was, and wait for the file system's journal. Only the owner of a
        // file may say so.
        let _ = fcntl_setfl(&file, OFlags::NOATIME);
        Ok(Arc::new(OsFile { file: Arc::new(file), path, unflushed_bytes: AtomicU64::new(0) }))
    }

    fn read_uncached(&self, path: &Path, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        let _tracked = IN_FLIGHT.begin("reading", path.into(), buffer.len() as u64);
        match read_direct(path, buffer, position)? {
            Some(count) => Ok(count),
            None => self.open(path, false)?.read_at(buffer, position),
        }
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let _tracked = IN_FLIGHT.begin("renaming", from.into(), 0);
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        let _tracked = IN_FLIGHT.begin("flushing", path.into(), 0);
        File::open(path)?.sync_all()
    }

    fn close_to_others(&self, path: &Path) {
        let closed = |found: fs::Metadata| Permissions::from_mode(found.permissions().mode() & !0o007);
        // What another user owns, as a volume may be, is his to close.
        let _ = fs::metadata(path).and_then(|found| fs::set_permissions(path, closed(found)));
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(path)?;
        flock(file.as_fd(), FlockOperation::NonBlockingLockExclusive)?;
        // The first lock keeps out every other opener, in this process too. Java takes the other kind, so the second
        // keeps out an Apache Kafka that was given the same directory. It ends when this process closes the file for the
        // first time, so nobody here opens it twice in earnest.
        match fcntl_lock(file.as_fd(), FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Box::new(file)),
            Err(Errno::AGAIN | Errno::ACCESS) => Err(io::ErrorKind::WouldBlock.into()),
            Err(error) => Err(error.into()),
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
        use rustix::fs::{AtFlags, StatxFlags, fstat, statx};
        // The birth time is preferred: inode numbers are reused, and some file systems change them at every mount.
        match statx(self.file.as_fd(), "", AtFlags::EMPTY_PATH, StatxFlags::BTIME) {
            Ok(found) if found.stx_mask & StatxFlags::BTIME.bits() != 0 && found.stx_btime.tv_sec > 0 => {
                Some(format!("born {}.{:09}", found.stx_btime.tv_sec, found.stx_btime.tv_nsec))
            }
            _ => Some(format!("inode {}", fstat(self.file.as_fd()).ok()?.st_ino)),
        }
    }

    fn write_at(&self, bytes: &[u8], position: u64) -> io::Result<()> {
        let _tracked = IN_FLIGHT.begin("writing", Arc::clone(&self.path), bytes.len() as u64);
        self.unflushed_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        self.file.write_all_at(bytes, position)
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
        map::map_range(&self.file, position, length)
    }

    fn to_send(&self) -> Option<Arc<File>> {
        Some(Arc::clone(&self.file))
    }

    fn write_out(&self, part: Range<u64>) -> io::Result<()> {
        let _tracked = IN_FLIGHT.begin("flushing", Arc::clone(&self.path), part.end.saturating_sub(part.start));
        write_out(self.file.as_fd(), part)
    }

    fn sync(&self) -> io::Result<()> {
        let bytes = self.unflushed_bytes.swap(0, Ordering::Relaxed);
        let _tracked = IN_FLIGHT.begin("flushing", Arc::clone(&self.path), bytes);
        Ok(fdatasync(self.file.as_fd())?)
    }

    fn reserve(&self, position: u64, length: u64) -> io::Result<()> {
        let _tracked = IN_FLIGHT.begin("reserving space in", Arc::clone(&self.path), 0);
        match fallocate(self.file.as_fd(), FallocateFlags::KEEP_SIZE, position, length) {
            // A file system that cannot reserve still can append.
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
            other => Ok(other?),
        }
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        let _tracked = IN_FLIGHT.begin("truncating", Arc::clone(&self.path), 0);
        self.file.set_len(length)
    }
}
