//! Temporary files for data that does not fit its memory budget.
//!
//! A spill file has no name, so it disappears with the process, and it is never flushed. Once written it is mapped read-only.
//! Its pages belong to the page cache, which the kernel can reclaim, and not to the heap.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use protocol::records::{Batch, BatchError, Codec, CodecError, RecordSet};

use crate::disk::mmap::map_range;

/// The limit on the total size of all spill files.
pub const SPILL_MAX_BYTES: u64 = 2 << 30;
/// Disk space is reserved in multiples of this size. That also limits the number of spill files, and so keeps the
/// number of memory mappings below the kernel's limit.
const STEP_BYTES: u64 = 128 << 10;
const BUFFER_BYTES: usize = 32 << 10;
/// The maximum uncompressed size of a batch. Decompression is streamed, so this limit is not about memory: it bounds
/// the CPU time that a small, highly compressed batch can cost.
pub(crate) const UNCOMPRESSED_MAX_BYTES: usize = 128 << 20;

static RESERVED_BYTES: AtomicU64 = AtomicU64::new(0);

/// The disk space that spill files occupy.
pub fn spilled_bytes() -> u64 {
    RESERVED_BYTES.load(Ordering::Relaxed)
}

/// A spill file's share of [`SPILL_MAX_BYTES`], released on drop.
struct Reservation(u64);

impl Drop for Reservation {
    fn drop(&mut self) {
        RESERVED_BYTES.fetch_sub(self.0, Ordering::Relaxed);
    }
}

/// A spill file that is being written. Every method may block.
pub struct SpillFile {
    file: BufWriter<File>,
    written_bytes: usize,
    reservation: Reservation,
}

impl SpillFile {
    /// Creates an empty file on the volume of `dir`.
    pub fn create(dir: &Path) -> io::Result<SpillFile> {
        let file = BufWriter::with_capacity(BUFFER_BYTES, tempfile::tempfile_in(dir)?);
        Ok(SpillFile { file, written_bytes: 0, reservation: Reservation(0) })
    }

    /// Returns the contents. The file exists until the last reference to them is dropped.
    pub fn finish(mut self) -> io::Result<Bytes> {
        self.file.flush()?;
        let bytes = map_range(self.file.get_ref(), 0, self.written_bytes)?;
        Ok(Bytes::from_owner(SpilledBytes { bytes, _reservation: self.reservation }))
    }

    fn reserve(&mut self, total_bytes: u64) -> io::Result<()> {
        let more_bytes = total_bytes.next_multiple_of(STEP_BYTES).saturating_sub(self.reservation.0);
        if more_bytes == 0 {
            return Ok(());
        }
        let volume = rustix::fs::fstatvfs(self.file.get_ref())?;
        // Limit all spill files together to the space that is still free. That is half of what would be free without
        // them, so they never fill the disk that the logs need.
        let limit_bytes = volume.f_bavail.saturating_mul(volume.f_frsize).min(SPILL_MAX_BYTES);
        let add = |reserved: u64| Some(reserved + more_bytes).filter(|total| *total <= limit_bytes);
        if RESERVED_BYTES.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_err() {
            let message = "spill files would take more than 2 GiB or half of the free disk space";
            return Err(io::Error::new(io::ErrorKind::StorageFull, message));
        }
        self.reservation.0 += more_bytes;
        Ok(())
    }
}

impl Write for SpillFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.reserve((self.written_bytes + bytes.len()) as u64)?;
        let written = self.file.write(bytes)?;
        self.written_bytes += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

struct SpilledBytes {
    bytes: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for SpilledBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Why the records of a batch could not be decompressed.
#[derive(Debug, thiserror::Error)]
pub enum DecompressError {
    /// The batch is invalid, so a retry fails too.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The spill file could not be written. The batch itself may be valid.
    #[error("cannot write a spill file: {0}")]
    Spill(#[from] io::Error),
}

/// Returns the records of a batch: in memory if they decompress to at most `memory_bytes`, otherwise in a spill file
/// in `dir`.
pub fn decompress<'a>(batch: &Batch<'a>, memory_bytes: usize, dir: &Path) -> Result<RecordSet<'a>, DecompressError> {
    let memory_bytes = if batch.codec() == Codec::None { usize::MAX } else { memory_bytes };
    match batch.records(memory_bytes.min(UNCOMPRESSED_MAX_BYTES)) {
        Err(BatchError::Compression(CodecError::TooLarge { .. })) if memory_bytes < UNCOMPRESSED_MAX_BYTES => {}
        records => return Ok(records?),
    }
    let (mut file, mut written) = (SpillFile::create(dir)?, Ok(()));
    batch.decompress_to(UNCOMPRESSED_MAX_BYTES, |chunk| {
        written = file.write_all(chunk);
        written.is_ok()
    })?;
    written?;
    Ok(batch.records_in(file.finish()?)?)
}

#[cfg(test)]
mod tests {
    use protocol::records::BatchBuilder;

    use super::*;

    #[test]
    fn large_batch_is_decompressed_into_an_unnamed_spill_file() {
        let dir = tempfile::tempdir().unwrap();
        let value = vec![3; 1 << 20];
        let mut batch = BatchBuilder::new(0).codec(Codec::Zstd, None);
        batch.append(1, Some(b"k"), Some(&value), &[]);
        let bytes = batch.build();
        let batch = Batch::parse(&bytes).unwrap();

        let records = decompress(&batch, 1000, dir.path()).unwrap();
        assert_eq!(records.iter().next().unwrap().unwrap().value, Some(&value[..]));
        assert!(spilled_bytes() > 1 << 20);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);

        let missing = dir.path().join("missing");
        assert!(matches!(decompress(&batch, 1000, &missing), Err(DecompressError::Spill(_))));
        assert!(decompress(&batch, 2 << 20, &missing).is_ok(), "what fits in memory needs no file");
    }
}
