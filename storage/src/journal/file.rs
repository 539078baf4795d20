//! The write-ahead journal's file: two copies of a header, followed by a ring buffer of frames.
//!
//! ```text
//! header: crc32c u32, magic [u8; 8], salt u64, capacity u64, tail u64, boot_id_length u8, boot_id,
//!         has_end u8, head u64, head_crc32c u32, zeros_until u64
//! ```
//!
//! `tail` is the position of the oldest frame that replay needs. A stale tail is unsafe, because replay could restore
//! records that were truncated since. Each header copy has its own block, and a new tail takes effect only once both
//! copies are durable. Either copy is therefore safe to use if the other is torn or corrupt.
//!
//! The fields from `has_end` on ([`RingEnd`]) are zero in a journal of an earlier release, which also ignores them.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::{Buf, BufMut};

use super::frame::{AlignedBuffer, BLOCK_BYTES, FRAME_MAX_BYTES};
use super::ring_end::{FILLER, RingEnd, SECTOR_BYTES};
use crate::disk::{Disk, DiskFile};
use crate::file_io::read_exact;
use crate::removal;

const MAGIC: &[u8; 8] = b"OTTLAJNL";
const HEADER_POSITIONS: [u64; 2] = [0, BLOCK_BYTES as u64];
/// The part of a header block that the checksum covers. It is one sector, which disks write atomically.
const HEADER_BYTES: usize = SECTOR_BYTES;
const RING_START: u64 = 2 * BLOCK_BYTES as u64;

/// The journal's parameters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) salt: u64,
    /// The size of the ring buffer in bytes. `JournalFile::clear` sets it to 0 to discard all frames.
    pub(super) capacity: u64,
    /// The ring position of the first frame that replay may need.
    pub(super) tail: u64,
    /// The machine's boot ID when the journal was created; empty if unknown.
    pub(super) boot_id: Vec<u8>,
    pub(super) end: Option<RingEnd>,
}

impl Header {
    fn encode(&self, block: &mut [u8]) {
        let (checksum, covered) = block[..HEADER_BYTES].split_at_mut(size_of::<u32>());
        let (mut out, boot_id) = (&mut covered[..], &self.boot_id[..self.boot_id.len().min(u8::MAX.into())]);
        out.put_slice(MAGIC);
        out.put_u64(self.salt);
        out.put_u64(self.capacity);
        out.put_u64(self.tail);
        out.put_u8(boot_id.len() as u8);
        out.put_slice(boot_id);
        if let Some(end) = self.end {
            out.put_u8(1);
            out.put_u64(end.head);
            out.put_u32(end.head_checksum);
            out.put_u64(end.zeros_until);
        }
        checksum.copy_from_slice(&crc32c::crc32c(covered).to_be_bytes());
    }

    fn decode(sector: &[u8; HEADER_BYTES]) -> Option<Header> {
        let (checksum, covered) = sector.split_first_chunk()?;
        let mut rest = covered.strip_prefix(MAGIC)?;
        let (salt, capacity, tail) = (rest.get_u64(), rest.get_u64(), rest.get_u64());
        let boot_id_length = rest.get_u8().into();
        let (boot_id, mut rest) = rest.split_at(boot_id_length);
        let end = (rest.get_u8() == 1).then(|| RingEnd {
            head: rest.get_u64(),
            head_checksum: rest.get_u32(),
            zeros_until: rest.get_u64(),
        });
        let is_plausible = |number: u64| number.is_multiple_of(BLOCK_BYTES as u64) && number < 1 << 62;
        (u32::from_be_bytes(*checksum) == crc32c::crc32c(covered) && is_plausible(capacity) && is_plausible(tail))
            .then(|| Header { salt, capacity, tail, boot_id: boot_id.to_vec(), end })
    }
}

/// An open journal file.
#[derive(Debug)]
pub(super) struct JournalFile {
    file: Arc<dyn DiskFile>,
    /// The header as it was created or read. The tail may have moved since.
    pub(super) header: Header,
}

impl JournalFile {
    /// Creates an empty journal of about `size_bytes` whose first frame will be at ring position `tail`. The caller
    /// must fsync the directory.
    ///
    /// The ring buffer is filled with [`FILLER`]. Preallocation is not enough, because the first write to a preallocated
    /// block changes file system metadata, which a flush then has to write too. It is written and flushed in pieces, whose
    /// sizes `next_piece` returns; `None` cancels.
    pub(super) fn create(
        disk: &dyn Disk,
        path: &Path,
        size_bytes: u64,
        tail: u64,
        mut next_piece: impl FnMut() -> Option<u64>,
    ) -> io::Result<JournalFile> {
        let capacity = size_bytes.saturating_sub(RING_START).max(1).next_multiple_of(BLOCK_BYTES as u64);
        let (file, end) = (disk.open_uncached(path)?, RING_START + capacity);
        removal::truncate_derived(&*file, path, 0)?;
        file.reserve(0, end)?;
        let mut filler = AlignedBuffer::new(FRAME_MAX_BYTES);
        filler.bytes()[RING_START as usize..].fill(FILLER);
        let mut position = 0;
        while position < end {
            let piece_bytes = next_piece().ok_or(io::ErrorKind::Interrupted)?.max(RING_START);
            let piece_end = position + piece_bytes.min(end - position).next_multiple_of(BLOCK_BYTES as u64);
            while position < piece_end {
                let length = (piece_end - position).min(FRAME_MAX_BYTES as u64);
                file.write_at(&filler.bytes()[..length as usize], position)?;
                // Only the header blocks stay zero.
                filler.bytes()[..RING_START as usize].fill(FILLER);
                position += length;
            }
            file.sync()?;
        }
        // Use `RandomState` to get a random salt; its keys come from the operating system's random source.
        let (salt, boot_id) = (RandomState::new().hash_one(tail), disk.boot_id().unwrap_or_default().into_bytes());
        let journal = JournalFile { file, header: Header { salt, capacity, tail, boot_id, end: None } };
        journal.move_tail(tail, Some(RingEnd::new(tail, &[FILLER; SECTOR_BYTES], 0)))?;
        Ok(journal)
    }

    pub(super) fn is_at(&self, path: &Path) -> bool {
        self.file.is_at(path)
    }

    /// Reads the header of an existing journal. Returns `None` if neither copy of the header is valid.
    pub(super) fn open(file: Arc<dyn DiskFile>) -> io::Result<Option<JournalFile>> {
        let mut copies = Vec::new();
        for position in HEADER_POSITIONS {
            let mut sector = [0; HEADER_BYTES];
            file.read_at(&mut sector, position)?;
            copies.extend(Header::decode(&sector));
        }
        // Prefer the first copy of the header: it is written first, so it is never older than the second.
        Ok(copies.into_iter().next().map(|header| JournalFile { file, header }))
    }

    /// Whether the file is too short for the ring buffer that its header describes.
    pub(super) fn is_truncated(&self) -> io::Result<bool> {
        Ok(self.header.capacity > 0 && self.file.len()? < RING_START + self.header.capacity)
    }

    /// Durably discards the frames before `tail`.
    pub(super) fn move_tail(&self, tail: u64, end: Option<RingEnd>) -> io::Result<()> {
        self.write_header(&Header { tail, end, ..self.header.clone() })
    }

    /// Durably discards all frames, and releases the ring's disk space.
    pub(super) fn clear(&self, path: &Path) -> io::Result<()> {
        self.write_header(&Header { capacity: 0, ..self.header.clone() })?;
        removal::truncate_derived(&*self.file, path, RING_START)
    }

    fn write_header(&self, header: &Header) -> io::Result<()> {
        let mut block = AlignedBuffer::new(BLOCK_BYTES);
        header.encode(block.bytes());
        HEADER_POSITIONS.into_iter().try_for_each(|position| {
            self.file.write_at(block.bytes(), position)?;
            self.file.sync()
        })
    }

    /// Writes whole blocks at a ring position.
    pub(super) fn write(&self, blocks: &[u8], position: u64) -> io::Result<()> {
        let (file_position, until_wrap) = self.locate(position, blocks.len());
        let (first, wrapped) = blocks.split_at(until_wrap);
        self.file.write_at(first, file_position)?;
        if wrapped.is_empty() { Ok(()) } else { self.file.write_at(wrapped, RING_START) }
    }

    /// Fills `buffer` from a ring position.
    pub(super) fn read(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        let (file_position, until_wrap) = self.locate(position, buffer.len());
        let (first, wrapped) = buffer.split_at_mut(until_wrap);
        read_exact(&*self.file, first, file_position)?;
        read_exact(&*self.file, wrapped, RING_START)
    }

    /// Reads the first sector of the block at a ring position.
    pub(super) fn read_sector(&self, position: u64) -> io::Result<Vec<u8>> {
        let mut block = AlignedBuffer::new(BLOCK_BYTES);
        self.read(block.bytes(), position)?;
        Ok(block.bytes()[..SECTOR_BYTES].to_vec())
    }

    /// Maps a ring position to a file position. Also returns how many of `length` bytes fit before the ring wraps
    /// around.
    fn locate(&self, position: u64, length: usize) -> (u64, usize) {
        let offset = position % self.header.capacity;
        (RING_START + offset, (self.header.capacity - offset).min(length as u64) as usize)
    }

    /// Makes the written frames durable.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }
}
