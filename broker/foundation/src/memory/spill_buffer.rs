//! An output buffer that moves to a spill file when it grows large.

use std::io::{self, Write};

use bytes::Bytes;
use storage::spill::SpillFile;

use super::Memory;

/// A buffer that holds up to [`Memory::decompress_bytes`] in memory, and moves its contents to a temporary file beyond
/// that. Writing may therefore block.
pub struct SpillBuffer<'a> {
    memory: &'a Memory,
    buffer: Vec<u8>,
    file: Option<SpillFile>,
}

impl<'a> SpillBuffer<'a> {
    pub fn new(memory: &'a Memory) -> SpillBuffer<'a> {
        SpillBuffer { memory, buffer: Vec::new(), file: None }
    }

    pub fn is_spilled(&self) -> bool {
        self.file.is_some()
    }

    /// Returns the written bytes. Unless they were spilled, the caller must charge them to a memory budget.
    pub fn finish(self) -> io::Result<Bytes> {
        self.file.map_or_else(|| Ok(self.buffer.into()), SpillFile::finish)
    }
}

impl Write for SpillBuffer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.file.is_none() && self.buffer.len() + bytes.len() > self.memory.decompress_bytes() {
            let mut file = self.memory.spill_file()?;
            file.write_all(&std::mem::take(&mut self.buffer))?;
            self.file = Some(file);
        }
        match &mut self.file {
            Some(file) => file.write(bytes),
            None => self.buffer.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
