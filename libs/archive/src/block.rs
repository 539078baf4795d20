//! Blocks, the unit in which objects are read and verified.
//!
//! A block is `OTLB`, the format version (u16), its bitwise complement (u16), the payload's size (u32), the payload's
//! CRC-32C (u32) and the payload. Integers are big-endian. The payload is either records (`record_block.rs`) or a
//! document, which is JSON compressed with Zstandard.

use std::io::{BufReader, Read};

use bytes::{Buf, BufMut, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;
use state::cluster::BlockRef;

use crate::error::ArchiveError;

const MAGIC: u32 = u32::from_be_bytes(*b"OTLB");
const FORMAT_VERSION: u16 = 1;
const HEADER_BYTES: usize = 16;
/// The limit on a document's JSON, enough for the partition table of several hundred thousand partitions.
const DOCUMENT_MAX_BYTES: u64 = 512 << 20;

/// An encoded document.
#[derive(Clone, PartialEq, Eq)]
pub struct Document(Bytes);

impl Document {
    pub fn new(value: &impl Serialize) -> Document {
        let json = serde_json::to_vec(value).expect("documents have only strings and numbers as keys");
        let compressed = zstd::bulk::compress(&json, 1).expect("the output buffer has the maximum compressed size");
        Document(Bytes::copy_from_slice(&compressed))
    }
}

pub(crate) fn decode_document<T: DeserializeOwned>(key: &str, payload: &[u8]) -> Result<T, ArchiveError> {
    let json = zstd::Decoder::with_buffer(payload).map_err(|error| ArchiveError::corrupt(key, error))?;
    serde_json::from_reader(BufReader::new(json.take(DOCUMENT_MAX_BYTES)))
        .map_err(|error| ArchiveError::corrupt(key, error))
}

/// An object that is being assembled. It references the payloads instead of copying them.
pub struct ObjectWriter {
    pub(crate) key: String,
    pub(crate) parts: Vec<Bytes>,
    size_bytes: usize,
}

impl ObjectWriter {
    pub fn new(key: String) -> ObjectWriter {
        ObjectWriter { key, parts: Vec::new(), size_bytes: 0 }
    }

    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub fn push_document(&mut self, document: &Document) -> BlockRef {
        self.push(vec![document.0.clone()], crc32c::crc32c(&document.0))
    }

    pub(crate) fn push(&mut self, payload: Vec<Bytes>, checksum: u32) -> BlockRef {
        let payload_bytes: usize = payload.iter().map(Bytes::len).sum();
        let mut header = Vec::with_capacity(HEADER_BYTES);
        header.put_u32(MAGIC);
        header.put_u16(FORMAT_VERSION);
        header.put_u16(!FORMAT_VERSION);
        header.put_u32(payload_bytes as u32);
        header.put_u32(checksum);
        self.parts.push(header.into());
        self.parts.extend(payload);
        let (position, size_bytes) = (self.size_bytes as u64, HEADER_BYTES + payload_bytes);
        self.size_bytes += size_bytes;
        BlockRef { key: self.key.clone(), position, size_bytes: size_bytes as u32, checksum }
    }
}

/// Verifies a block and returns its payload. `expected_checksum` detects an intact block in the wrong place.
pub(crate) fn verify(key: &str, mut block: Bytes, expected_checksum: Option<u32>) -> Result<Bytes, ArchiveError> {
    if block.len() < HEADER_BYTES {
        return Err(ArchiveError::corrupt(key, "it is truncated"));
    }
    let (magic, version, complement) = (block.get_u32(), block.get_u16(), block.get_u16());
    let (payload_bytes, checksum) = (block.get_u32(), block.get_u32());
    if magic != MAGIC || version != !complement {
        Err(ArchiveError::corrupt(key, "a block has an invalid header"))
    } else if version > FORMAT_VERSION {
        Err(ArchiveError::NewerFormat { key: key.to_owned(), version })
    } else if payload_bytes as usize != block.len() {
        Err(ArchiveError::corrupt(key, "a block has the wrong size"))
    } else if expected_checksum.is_some_and(|expected| expected != checksum) || crc32c::crc32c(&block) != checksum {
        Err(ArchiveError::corrupt(key, "checksum mismatch"))
    } else {
        Ok(block)
    }
}
