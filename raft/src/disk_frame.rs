//! On-disk record framing: `length u32 | crc32c u32 | kind u8 | payload`, little endian.
//!
//! The length covers the kind and the payload. The checksum also covers the length, so the zeros that a crash may
//! leave at the end of a file never form a valid record.
//!
//! In append-only files, records can be chained: each checksum also covers the previous record's checksum. Intact
//! records left on the disk by an older file then fail validation.

use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;
use storage::Disk;

use crate::error::RaftError;

/// The size of the length and checksum fields.
pub(crate) const HEADER_BYTES: usize = 8;
/// The maximum record size. A larger length is treated as corruption and never allocated.
pub(crate) const MAX_RECORD_BYTES: usize = 32 << 20;

/// Appends a record to `out`.
pub(crate) fn encode(out: &mut Vec<u8>, kind: u8, payload: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER_BYTES]);
    out.push(kind);
    payload(out);
    let length = u32::try_from(out.len() - start - HEADER_BYTES).expect("commands are far smaller than 4 GiB");
    let checksum = checksum(length, &out[start + HEADER_BYTES..]);
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    out[start + 4..start + 8].copy_from_slice(&checksum.to_le_bytes());
}

/// Rewrites the checksums of the complete records in `records` so that each also covers the previous checksum, starting
/// from `seed`. Returns the last checksum.
pub(crate) fn chain(records: &mut [u8], mut seed: u32) -> u32 {
    let mut rest = records;
    while let Some((header, after_header)) = rest.split_first_chunk_mut::<HEADER_BYTES>() {
        let (length, unchained) = split_header(*header);
        seed = chain_checksum(unchained, seed);
        header[4..].copy_from_slice(&seed.to_le_bytes());
        rest = after_header.get_mut(length as usize..).unwrap_or_default();
    }
    seed
}

fn chain_checksum(unchained: u32, seed: u32) -> u32 {
    crc32c::crc32c_append(unchained, &seed.to_le_bytes())
}

/// Returns the checksum stored in the record header at the start of `bytes`, or 0 if the header is incomplete.
pub(crate) fn checksum_of(bytes: &[u8]) -> u32 {
    bytes.first_chunk().map_or(0, |header| split_header(*header).1)
}

/// Computes a record's own checksum, without chaining it to the previous record's. `body` is the kind and the payload,
/// and `length` is the size of `body`.
pub(crate) fn checksum(length: u32, body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&length.to_le_bytes()), body)
}

/// A decoded record.
pub(crate) struct Frame<'a> {
    /// The file offset of the record's header.
    pub(crate) position: u64,
    /// The total size of header, kind and payload, in bytes.
    pub(crate) size: usize,
    pub(crate) checksum: u32,
    /// The previous record's checksum, if the record is chained.
    pub(crate) seed: Option<u32>,
    pub(crate) kind: u8,
    pub(crate) payload: &'a [u8],
}

/// The reason that reading stopped before the end of the file.
#[derive(Debug)]
pub(crate) enum ReadError {
    /// The file could not be read.
    Io(io::Error),
    /// The bytes are not a valid record.
    Invalid(&'static str),
}

impl ReadError {
    /// Adds the file and the position at which reading stopped.
    pub(crate) fn at(self, path: &Path, position: u64) -> RaftError {
        match self {
            ReadError::Io(source) => RaftError::io("read", path)(source),
            ReadError::Invalid(reason) => {
                RaftError::Corrupt { path: path.to_owned(), position, reason: reason.to_owned() }
            }
        }
    }
}

/// Reads a file from the device, because the page cache would hide damage.
pub(crate) struct UncachedReader<'a> {
    disk: &'a dyn Disk,
    path: &'a Path,
    position: u64,
}

impl<'a> UncachedReader<'a> {
    pub(crate) fn new(disk: &'a dyn Disk, path: &'a Path) -> Self {
        UncachedReader { disk, path, position: 0 }
    }
}

impl Read for UncachedReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.disk.read_uncached(self.path, buffer, self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

/// Reads records sequentially. Memory use is bounded by the largest record.
pub(crate) struct FrameReader<R> {
    input: BufReader<R>,
    position: u64,
    seed: Option<u32>,
    body: Vec<u8>,
}

impl<R: Read> FrameReader<R> {
    pub(crate) fn new(input: R) -> Self {
        FrameReader { input: BufReader::with_capacity(64 * 1024, input), position: 0, seed: None, body: Vec::new() }
    }

    /// The offset of the next record, which is the end of the last valid one.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// From now on, expects each record's checksum to cover the previous checksum too, starting from `seed`.
    pub(crate) fn set_chain_seed(&mut self, seed: u32) {
        self.seed = Some(seed);
    }

    /// Returns the next record, or `None` if the file ends at a record boundary.
    pub(crate) fn next(&mut self) -> Result<Option<Frame<'_>>, ReadError> {
        if self.input.fill_buf().map_err(ReadError::Io)?.is_empty() {
            return Ok(None);
        }
        let mut header = [0; HEADER_BYTES];
        self.read_exact_into(&mut header)?;
        let (length, expected) = split_header(header);
        let size = length as usize;
        if size == 0 || size > MAX_RECORD_BYTES {
            return Err(ReadError::Invalid("invalid record length"));
        }
        self.body.clear();
        // The buffer grows with the bytes actually read, because the length is not verified yet.
        let read = (&mut self.input).take(u64::from(length)).read_to_end(&mut self.body).map_err(ReadError::Io)?;
        if read < size {
            return Err(ReadError::Invalid("truncated record"));
        }
        let (unchained, seed) = (checksum(length, &self.body), self.seed);
        if seed.map_or(unchained, |seed| chain_checksum(unchained, seed)) != expected {
            return Err(ReadError::Invalid("record checksum mismatch"));
        }
        self.seed = seed.map(|_| expected);
        let position = self.position;
        self.position += (HEADER_BYTES + size) as u64;
        let (size, kind) = (HEADER_BYTES + size, self.body[0]);
        Ok(Some(Frame { position, size, checksum: expected, seed, kind, payload: &self.body[1..] }))
    }

    fn read_exact_into(&mut self, bytes: &mut [u8]) -> Result<(), ReadError> {
        self.input.read_exact(bytes).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => ReadError::Invalid("truncated record header"),
            _ => ReadError::Io(error),
        })
    }
}

/// Verifies that `bytes` is exactly one record chained to `seed`, and returns its kind and payload.
pub(crate) fn decode(bytes: &[u8], seed: u32) -> Result<(u8, &[u8]), ReadError> {
    let Some((header, body)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
        return Err(ReadError::Invalid("truncated record header"));
    };
    let (length, expected) = split_header(*header);
    if body.len() != length as usize || chain_checksum(checksum(length, body), seed) != expected {
        return Err(ReadError::Invalid("record checksum mismatch"));
    }
    match body.split_first() {
        Some((kind, payload)) => Ok((*kind, payload)),
        None => Err(ReadError::Invalid("invalid record length")),
    }
}

/// Encodes `value` as a single JSON record, for small checksummed files.
pub(crate) fn encode_json(kind: u8, value: &impl Serialize) -> io::Result<Vec<u8>> {
    let (json, mut bytes) = (serde_json::to_vec(value)?, Vec::new());
    encode(&mut bytes, kind, |out| out.extend_from_slice(&json));
    Ok(bytes)
}

/// The value that [`encode_json`] wrote, or `None` if it is damaged.
pub(crate) fn decode_json<T: DeserializeOwned>(bytes: &[u8], kind: u8) -> Option<T> {
    let (header, rest) = bytes.split_first_chunk()?;
    let (length, expected) = split_header(*header);
    let body = rest.get(..length as usize).filter(|body| checksum(length, body) == expected)?;
    serde_json::from_slice(body.strip_prefix(&[kind])?).ok()
}

/// Returns the length and the checksum.
pub(crate) fn split_header(header: [u8; HEADER_BYTES]) -> (u32, u32) {
    let [a, b, c, d, e, f, g, h] = header;
    (u32::from_le_bytes([a, b, c, d]), u32::from_le_bytes([e, f, g, h]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_records() -> Vec<u8> {
        let mut bytes = Vec::new();
        encode(&mut bytes, 1, |out| out.extend_from_slice(b"first"));
        encode(&mut bytes, 2, |_| {});
        bytes
    }

    #[test]
    fn records_are_read_as_written() {
        let mut bytes = two_records();
        assert_eq!(chain(&mut bytes, 7), checksum_of(&bytes[14..]));
        let mut reader = FrameReader::new(&bytes[..]);
        reader.set_chain_seed(7);
        let first = reader.next().unwrap().unwrap();
        assert_eq!((first.position, first.kind, first.payload), (0, 1, &b"first"[..]));
        let size = first.size;
        assert_eq!(decode(&bytes[..size], 7).unwrap(), (1, &b"first"[..]));
        let second = reader.next().unwrap().unwrap();
        assert_eq!((second.position, second.kind, second.payload), (size as u64, 2, &b""[..]));
        assert!(reader.next().unwrap().is_none());
        assert_eq!(reader.position(), bytes.len() as u64);
        let mut wrong_seed = FrameReader::new(&bytes[..]);
        wrong_seed.set_chain_seed(8);
        assert!(wrong_seed.next().is_err());
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let good = two_records();
        for bit in 0..good.len() * 8 {
            let mut bytes = good.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let mut reader = FrameReader::new(&bytes[..]);
            let read_error = loop {
                match reader.next() {
                    Ok(Some(_)) => {}
                    Ok(None) => break None,
                    Err(error) => break Some(error),
                }
            };
            assert!(matches!(read_error, Some(ReadError::Invalid(_))), "bit {bit}");
        }
    }

    #[test]
    fn zeros_and_oversized_lengths_are_invalid_records() {
        assert!(FrameReader::new(&[0; 64][..]).next().is_err());
        assert!(FrameReader::new(&[0xff; 64][..]).next().is_err());
        assert!(decode(&[0; 8], 0).is_err());
        assert!(decode(&[], 0).is_err());
    }
}
