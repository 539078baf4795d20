//! Checks the flushed part of a log that is in use.

use std::path::Path;

use storage::Disk;

use super::checkpoint::WalPosition;
use super::record::{self, Record};
use super::writer;
use crate::disk_frame::{FrameReader, ReadError, UncachedReader};
use crate::error::RaftError;

/// Reads the files `numbers` from the device, up to the position `durable`. Blocks on disk I/O.
///
/// # Errors
/// [`RaftError::Corrupt`] if recovery would fail, or an I/O error.
pub(super) fn verify(disk: &dyn Disk, dir: &Path, numbers: &[u64], durable: WalPosition) -> Result<(), RaftError> {
    let mut previous: Option<(u64, u32)> = None;
    for number in numbers.iter().copied().filter(|number| *number <= durable.file) {
        let path = writer::path(dir, number);
        let mut reader = FrameReader::new(UncachedReader::new(disk, &path));
        let end = (number == durable.file).then_some(durable.offset);
        let seed = previous.filter(|(before, _)| before + 1 == number).map(|(_, checksum)| checksum);
        let checksum =
            verify_file(&mut reader, number, seed, end).map_err(|error| error.at(&path, reader.position()))?;
        previous = Some((number, checksum));
    }
    Ok(())
}

/// Reads a file up to `end`, or else to its end, and returns the last checksum. `seed` is that of the previous file.
fn verify_file(
    reader: &mut FrameReader<UncachedReader<'_>>,
    number: u64,
    seed: Option<u32>,
    end: Option<u64>,
) -> Result<u32, ReadError> {
    if end == Some(0) {
        return Ok(0);
    }
    let header = reader.next()?.ok_or(ReadError::Invalid("the file is empty"))?;
    match record::decode(header.kind, header.payload) {
        Ok(Record::FileHeader { number: found, previous_checksum, .. })
            if found == number && seed.is_none_or(|seed| seed == previous_checksum) => {}
        _ => return Err(ReadError::Invalid("the file does not continue the previous log file")),
    }
    let mut checksum = header.checksum;
    reader.set_chain_seed(checksum);
    while end.is_none_or(|end| reader.position() < end) {
        match reader.next()? {
            Some(frame) => checksum = frame.checksum,
            None if end.is_none() => break,
            None => return Err(ReadError::Invalid("unexpected end of file")),
        }
    }
    Ok(checksum)
}
