//! Whole-file helpers for any code that stores data on a [`Disk`].
//!
//! A file is replaced atomically by writing a temporary file, fsyncing it and renaming it. A directory entry is
//! durable only after its directory is fsynced.

use std::io::{self, BufWriter, Read, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::{Disk, DiskFile};
use crate::error::StorageError;
use crate::{Deletion, removal};

/// The suffix of a temporary file. Such a file can be discarded after a crash.
pub const TEMP_SUFFIX: &str = ".tmp";

/// The size of the I/O buffer.
const BUFFER_BYTES: usize = 64 * 1024;

/// Creates a directory and its parents durably.
///
/// # Errors
/// An I/O error. For directories that already existed, only real disk failures are reported, because such a directory
/// may belong to another user and be inaccessible.
pub fn create_dir(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let is_missing = |dir: &Path| matches!(disk.list(dir), Err(error) if error.kind() == io::ErrorKind::NotFound);
    let ancestors: Vec<&Path> = dir.ancestors().filter(|dir| dir.file_name().is_some()).collect();
    let missing = ancestors.iter().take_while(|dir| is_missing(dir)).count();
    if missing > 0 {
        disk.create_dir(dir)?;
    }
    for (i, dir) in ancestors.into_iter().enumerate().rev() {
        // Fsync existing directories too, because a killed process may have created them without an fsync. Never ignore
        // a disk failure, even for those: the kernel reports it only once, and the next fsync can succeed although the
        // directory's entries are lost.
        match disk.sync_dir(parent(dir)) {
            Err(error) if i < missing || !is_dir_sync_unsupported(&error) => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Whether a directory fsync failed for a reason other than a disk failure: no permission, a read-only file system, or
/// no support for directory fsync.
fn is_dir_sync_unsupported(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    matches!(error.kind(), InvalidInput | PermissionDenied | ReadOnlyFilesystem | Unsupported)
}

/// Creates an empty file and makes its directory entry durable.
///
/// # Errors
/// `AlreadyExists` if the file exists and is not empty, or another I/O error.
pub fn create_file(disk: &dyn Disk, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
    let file = disk.open(path, true)?;
    if !file.is_empty()? {
        return Err(io::ErrorKind::AlreadyExists.into());
    }
    disk.sync_dir(parent(path))?;
    Ok(file)
}

/// Reads a whole file. Returns `None` if it does not exist.
pub fn read_file(disk: &dyn Disk, path: &Path) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(path, false) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut content = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
    let count = file.read_at(&mut content, 0)?;
    content.truncate(count);
    Ok(Some(content))
}

/// Fills `buffer` from `position`.
///
/// # Errors
/// `UnexpectedEof` if the file is too short, or another I/O error.
pub fn read_exact(file: &dyn DiskFile, buffer: &mut [u8], position: u64) -> io::Result<()> {
    if file.read_at(buffer, position)? == buffer.len() { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// Makes the currently readable contents of `range` durable, even if an earlier process failed to flush them. Call
/// this before reading and trusting the range.
///
/// After a failed fsync, Linux marks the pages clean although they are not on disk. They can still be read, and
/// another fsync succeeds without writing them. Writing the same bytes again marks them dirty.
#[doc(alias = "reload_from_disk")]
pub fn rewrite_and_sync(file: &dyn DiskFile, range: Range<u64>) -> io::Result<()> {
    rewrite(file, range)?;
    file.sync()
}

/// Reads `range` (clipped to the end of the file) and writes the same bytes back. This marks the pages dirty, so that
/// the next fsync writes them to disk.
pub(crate) fn rewrite(file: &dyn DiskFile, range: Range<u64>) -> io::Result<()> {
    let end = range.end.min(file.len()?);
    let mut buffer = Vec::new();
    for position in (range.start..end).step_by(BUFFER_BYTES) {
        buffer.resize((end - position).min(BUFFER_BYTES as u64) as usize, 0);
        read_exact(file, &mut buffer, position)?;
        file.write_at(&buffer, position)?;
    }
    Ok(())
}

/// Replaces a file atomically: a crash leaves either the old or the new contents.
///
/// # Errors
/// After an I/O error, the file has the old contents, or the new contents without a durability guarantee.
pub fn write_file(disk: &dyn Disk, path: &Path, content: &[u8]) -> io::Result<()> {
    replace_file(disk, path, |out| out.write_all(content))
}

/// Like [`write_file`], but streams contents that are too large to hold in memory.
///
/// # Errors
/// An I/O error, or the error that `write` returns.
pub fn replace_file(
    disk: &dyn Disk,
    path: &Path,
    write: impl FnOnce(&mut BufWriter<FileWriter>) -> io::Result<()>,
) -> io::Result<()> {
    replace_without_dir_sync(disk, path, write)?;
    disk.sync_dir(parent(path))
}

/// A checksum of the identity that the file system gave the file, which a copy does not keep.
pub(crate) fn identity_checksum(file: &dyn DiskFile) -> u32 {
    crc32c::crc32c(file.identity().unwrap_or_default().as_bytes())
}

/// Replaces a file by a copy if it has other hard links, so that it can be changed.
pub(crate) fn unshare(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    if !disk.is_shared(path) {
        return Ok(());
    }
    replace_file(disk, path, |out| io::copy(&mut FileReader::new(disk.open(path, false)?), out).map(drop))
}

/// Like `replace_file`, but the rename is not durable until the caller fsyncs the directory.
pub(crate) fn replace_without_dir_sync(
    disk: &dyn Disk,
    path: &Path,
    write: impl FnOnce(&mut BufWriter<FileWriter>) -> io::Result<()>,
) -> io::Result<()> {
    disk.rename(&write_replacement(disk, path, write)?, path)
}

/// Writes and fsyncs the temporary file that is to replace `path`, and returns its path.
pub(crate) fn write_replacement(
    disk: &dyn Disk,
    path: &Path,
    write: impl FnOnce(&mut BufWriter<FileWriter>) -> io::Result<()>,
) -> io::Result<PathBuf> {
    let mut temp_path = path.as_os_str().to_owned();
    temp_path.push(TEMP_SUFFIX);
    let temp_path = PathBuf::from(temp_path);
    let file = disk.open(&temp_path, true)?;
    removal::truncate_derived(&*file, &temp_path, 0)?;
    let mut out = FileWriter::buffered(Arc::clone(&file), 0);
    write(&mut out)?;
    out.flush()?;
    file.sync()?;
    Ok(temp_path)
}

/// Replaces a file without an fsync. After a power failure the file may hold garbage or its old contents, so use this
/// only for files that have a checksum and whose readers tolerate an outdated version.
pub(crate) fn write_unflushed(disk: &dyn Disk, path: &Path, content: &[u8]) -> io::Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".unflushed.tmp");
    let temporary = Path::new(&temporary);
    let file = disk.open(temporary, true)?;
    // Skip the truncation of an empty file: ext4 starts writeback when a file is closed after a truncation to zero,
    // even if it was already empty.
    if !file.is_empty()? {
        removal::truncate_derived(&*file, temporary, 0)?;
    }
    file.write_at(content, 0)?;
    disk.rename(temporary, path)
}

/// Removes a file that holds no records, if it exists.
pub fn remove_if_exists(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    removal::remove_file(disk, path, Deletion::NoRecords { path })
}

/// Like [`remove_if_exists`], but the error names the file.
pub(crate) fn remove_file(disk: &dyn Disk, path: &Path) -> Result<(), StorageError> {
    remove_if_exists(disk, path).map_err(StorageError::io("remove", path))
}

/// Like [`remove_file`], for a segment's data file.
pub(crate) fn remove_records(disk: &dyn Disk, path: &Path, deletion: Deletion<'_>) -> Result<(), StorageError> {
    removal::remove_file(disk, path, deletion).map_err(StorageError::io("remove", path))
}

/// Returns the parent directory, or `.` for a bare file name.
fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A sequential file writer.
#[derive(Debug)]
pub struct FileWriter {
    file: Arc<dyn DiskFile>,
    position: u64,
}

impl FileWriter {
    /// A buffered writer that starts at `position`.
    pub(crate) fn buffered(file: Arc<dyn DiskFile>, position: u64) -> BufWriter<FileWriter> {
        BufWriter::with_capacity(BUFFER_BYTES, FileWriter { file, position })
    }

    /// The file that is being written.
    pub fn file(&self) -> &dyn DiskFile {
        &*self.file
    }
}

impl Write for FileWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write_at(bytes, self.position)?;
        self.position += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A sequential file reader.
#[derive(Debug)]
pub struct FileReader {
    file: Arc<dyn DiskFile>,
    position: u64,
}

impl FileReader {
    /// Creates a reader at the start of the file.
    pub fn new(file: Arc<dyn DiskFile>) -> FileReader {
        FileReader::at(file, 0)
    }

    /// Creates a reader at `position`.
    pub(crate) fn at(file: Arc<dyn DiskFile>, position: u64) -> FileReader {
        FileReader { file, position }
    }
}

impl Read for FileReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read_at(buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}
