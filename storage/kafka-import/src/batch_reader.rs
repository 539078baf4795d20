//! Reads the batches of one of Kafka's files, which it opens only for reading.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use protocol::records::{Batch, BatchError, CRC_START, HEADER_LEN};

use crate::error::{Result, damaged, io_error, unsupported};

const BUFFER_BYTES: usize = 256 << 10;
/// The largest batch that the controller writes, and eight times the default for producers.
const TORN_CHECK_BYTES: u64 = 8 << 20;
/// The position of the record format in a batch, and in a message of the formats before batches.
const MAGIC_POSITION: usize = 16;

pub(crate) struct BatchReader<'a> {
    path: &'a Path,
    file: BufReader<File>,
    /// The end of the last intact batch.
    pub(crate) position: u64,
    pub(crate) length: u64,
    /// The header of that batch, or all of it.
    batch: Vec<u8>,
}

impl<'a> BatchReader<'a> {
    pub(crate) fn open(path: &'a Path, position: u64) -> Result<BatchReader<'a>> {
        let open = || {
            let mut file = File::open(path)?;
            let length = file.metadata()?.len();
            let position = file.seek(SeekFrom::Start(position.min(length)))?;
            Ok(BatchReader {
                path,
                file: BufReader::with_capacity(BUFFER_BYTES, file),
                position,
                length,
                batch: Vec::new(),
            })
        };
        open().map_err(io_error("read", path))
    }

    /// Verifies the next batch, and returns it if it has at most `keep_max_bytes`, or else only its header. Returns `None` at
    /// the end of the file, and at what an interrupted write leaves: the beginning of a batch, or preallocated zeros.
    pub(crate) fn next(&mut self, keep_max_bytes: usize) -> Result<Option<&[u8]>> {
        let (path, position, left_bytes) = (self.path, self.position, self.length - self.position);
        self.batch.resize(left_bytes.min(HEADER_LEN as u64) as usize, 0);
        self.file.read_exact(&mut self.batch).map_err(io_error("read", path))?;
        if self.batch.iter().all(|byte| *byte == 0) {
            let is_unwritten = self.is_rest_zero().map_err(io_error("read", path))?;
            return if is_unwritten { Ok(None) } else { damaged(path, format!("it has zeros at byte {position}")) };
        }
        if let Some(format @ (0 | 1)) = self.batch.get(MAGIC_POSITION).filter(|_| position == 0) {
            return unsupported(format!("{} has records of version {format}, from before Kafka 0.11", path.display()));
        }
        let (stored_crc, size_bytes) = match Batch::parse_header(&self.batch) {
            Ok((header, size_bytes)) if size_bytes as u64 <= left_bytes => (header.crc(), size_bytes),
            Ok((header, _)) => return self.check_torn(header.crc(), header.next_offset()).map(|()| None),
            Err(BatchError::Truncated { .. }) => return Ok(None),
            Err(error) => return damaged(path, format!("at byte {position}, {error}")),
        };
        if self.read_body(size_bytes, size_bytes <= keep_max_bytes).map_err(io_error("read", path))? != stored_crc {
            return damaged(path, format!("the batch at byte {position} has a wrong checksum"));
        }
        self.position += size_bytes as u64;
        Ok(Some(&self.batch))
    }

    /// No checksum covers a batch's length. One that is too long looks like an interrupted write, but then the checksum matches
    /// where the next batch begins or the file ends.
    fn check_torn(&mut self, stored_crc: u32, next_offset: i64) -> Result<()> {
        (&mut self.file).take(TORN_CHECK_BYTES).read_to_end(&mut self.batch).map_err(io_error("read", self.path))?;
        let (covered, next) = (&self.batch[CRC_START..], next_offset.to_be_bytes());
        let (mut start, mut crc) = (0, 0);
        for end in (0..=covered.len()).filter(|end| *end == covered.len() || covered[*end..].starts_with(&next)) {
            (start, crc) = (end, crc32c::crc32c_append(crc, &covered[start..end]));
            if crc == stored_crc {
                return damaged(self.path, format!("the batch at byte {} has a wrong length", self.position));
            }
        }
        Ok(())
    }

    /// Returns the batch's checksum.
    fn read_body(&mut self, size_bytes: usize, is_kept: bool) -> io::Result<u32> {
        let (mut crc, mut left_bytes) = (crc32c::crc32c(&self.batch[CRC_START..]), size_bytes - HEADER_LEN);
        while left_bytes > 0 {
            let buffered = self.file.fill_buf()?;
            let piece = &buffered[..buffered.len().min(left_bytes)];
            if piece.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            crc = crc32c::crc32c_append(crc, piece);
            if is_kept {
                self.batch.extend_from_slice(piece);
            }
            let length = piece.len();
            self.file.consume(length);
            left_bytes -= length;
        }
        Ok(crc)
    }

    fn is_rest_zero(&mut self) -> io::Result<bool> {
        loop {
            let buffered = self.file.fill_buf()?;
            let (length, is_zero) = (buffered.len(), buffered.iter().all(|byte| *byte == 0));
            if length == 0 || !is_zero {
                return Ok(is_zero);
            }
            self.file.consume(length);
        }
    }
}

/// Parses what [`BatchReader::next`] has returned. Only the header's accessors may be called.
pub(crate) fn header(batch: &[u8]) -> Batch<'_> {
    Batch::parse_header(batch).expect("the reader has parsed this header").0
}
