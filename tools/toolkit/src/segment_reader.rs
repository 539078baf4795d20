//! Reads the record batches of a segment file, for the tools that inspect a log offline.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use protocol::records::Batch;

use crate::error::{Failure, io_error_at};

/// The size of the base offset and length fields, which the batch length excludes.
const HEADER_BYTES: usize = 12;
/// The maximum size of a batch, both compressed and decompressed.
pub const BATCH_MAX_BYTES: usize = 256 << 20;

/// A sequential reader of a segment's batches.
pub struct BatchReader {
    file: io::Take<BufReader<File>>,
}

impl BatchReader {
    /// Opens a segment to read at most `max_bytes`, starting at `position`.
    pub fn open(path: &Path, position: u64, max_bytes: u64) -> Result<BatchReader, Failure> {
        let mut file = File::open(path).map_err(io_error_at(path))?;
        file.seek(SeekFrom::Start(position)).map_err(io_error_at(path))?;
        Ok(BatchReader { file: BufReader::new(file).take(max_bytes) })
    }

    /// Returns the bytes of the next batch, or `None` if no complete batch follows.
    pub fn next_batch(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        (&mut self.file).take(HEADER_BYTES as u64).read_to_end(&mut bytes)?;
        let Some(length) = bytes.get(8..HEADER_BYTES) else { return Ok(None) };
        let length = i32::from_be_bytes([length[0], length[1], length[2], length[3]]);
        let Some(length) = usize::try_from(length).ok().filter(|length| *length <= BATCH_MAX_BYTES) else {
            return Ok(None);
        };
        (&mut self.file).take(length as u64).read_to_end(&mut bytes)?;
        Ok(Batch::parse(&bytes).is_ok().then_some(bytes))
    }
}
