//! Blocks, the unit in which objects are read and verified.
//!
//! A block is `OTLB`, the format version (u16), its bitwise complement (u16), the payload's size (u32), the payload's
//! CRC-32C (u32) and the payload. Integers are big-endian. The content is either records (`record_block.rs`) or a
//! document, which is JSON compressed with Zstandard. In format 1 it is the payload; in format 2 it is encrypted.

use std::io::{self, BufReader, BufWriter, Read};

use bytes::{Buf, BufMut, Bytes};
use serde::Serialize;
use serde::de::DeserializeOwned;
use state::cluster::BlockRef;

use crate::encryption::{Encryptor, KeyRing};
use crate::error::ArchiveError;
use crate::key_id::KeyId;

const MAGIC: u32 = u32::from_be_bytes(*b"OTLB");
const PLAINTEXT_VERSION: u16 = 1;
const ENCRYPTED_VERSION: u16 = 2;
pub(crate) const HEADER_BYTES: usize = 16;
/// The limit on a document's JSON, enough for the partition table of several hundred thousand partitions.
const DOCUMENT_MAX_BYTES: u64 = 512 << 20;
/// Small payloads are copied into buffers of this size, because thousands of parts would take several times their size.
const BUFFER_BYTES: usize = 60 << 10;
/// The compressor's window is 128 KiB, which spans hundreds of rows.
const WINDOW_LOG: u32 = 17;

/// An encoded document.
#[derive(Clone, PartialEq, Eq)]
pub struct Document(Bytes);

impl Document {
    /// Compresses while it encodes, because the JSON of a partition table can exceed the broker's memory.
    pub fn new(value: &impl Serialize) -> Document {
        let encode = || -> io::Result<Vec<u8>> {
            let mut encoder = zstd::Encoder::new(Vec::new(), 1)?;
            encoder.window_log(WINDOW_LOG)?;
            let mut json = BufWriter::new(encoder);
            serde_json::to_writer(&mut json, value)?;
            json.into_inner()?.finish()
        };
        Document(Bytes::copy_from_slice(&encode().expect("documents have only strings and numbers as keys")))
    }
}

pub(crate) fn decode_document<T: DeserializeOwned>(key: &str, payload: &[u8]) -> Result<T, ArchiveError> {
    let json = zstd::Decoder::with_buffer(payload).map_err(|error| ArchiveError::corrupt(key, error))?;
    serde_json::from_reader(BufReader::new(json.take(DOCUMENT_MAX_BYTES)))
        .map_err(|error| ArchiveError::corrupt(key, error))
}

/// An object that is being assembled. It references large plaintext payloads instead of copying them.
pub struct ObjectWriter {
    key: String,
    parts: Vec<Bytes>,
    /// The headers and small payloads after `parts`.
    buffer: Vec<u8>,
    size_bytes: usize,
    encryptor: Option<Box<Encryptor>>,
}

impl ObjectWriter {
    pub(crate) fn new(key: String, encryptor: Option<Encryptor>) -> ObjectWriter {
        ObjectWriter { key, parts: Vec::new(), buffer: Vec::new(), size_bytes: 0, encryptor: encryptor.map(Box::new) }
    }

    pub fn key(&self) -> &str {
        &self.key
    }

    pub fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    pub(crate) fn encryption_key(&self) -> Option<KeyId> {
        self.encryptor.as_ref().map(|encryptor| encryptor.id)
    }

    pub(crate) fn into_parts(mut self) -> Vec<Bytes> {
        self.parts.push(self.buffer.into());
        self.parts.retain(|part| !part.is_empty());
        self.parts
    }

    pub fn push_document(&mut self, document: &Document) -> BlockRef {
        self.push(vec![document.0.clone()], crc32c::crc32c(&document.0))
    }

    pub(crate) fn push(&mut self, mut payload: Vec<Bytes>, mut checksum: u32) -> BlockRef {
        let (position, mut version) = (self.size_bytes as u64, PLAINTEXT_VERSION);
        if let Some(encryptor) = &self.encryptor {
            let encrypted = encryptor.encrypt(&self.key, position, &payload);
            (version, checksum, payload) = (ENCRYPTED_VERSION, crc32c::crc32c(&encrypted), vec![encrypted]);
        }
        let payload_bytes: usize = payload.iter().map(Bytes::len).sum();
        self.buffer.put_u32(MAGIC);
        self.buffer.put_u16(version);
        self.buffer.put_u16(!version);
        self.buffer.put_u32(payload_bytes as u32);
        self.buffer.put_u32(checksum);
        for part in payload {
            if part.len() + self.buffer.len() < BUFFER_BYTES {
                self.buffer.put_slice(&part);
            } else {
                self.parts.extend([std::mem::take(&mut self.buffer).into(), part]);
            }
        }
        let size_bytes = HEADER_BYTES + payload_bytes;
        self.size_bytes += size_bytes;
        BlockRef { key: self.key.clone(), position, size_bytes: size_bytes as u32, checksum }
    }
}

/// The position after a block.
pub(crate) fn end_position(block: &BlockRef) -> u64 {
    block.position.saturating_add(block.size_bytes.into())
}

/// Parses the header of the block at `position`. Returns the block's location and format version.
pub(crate) fn parse_header(key: &str, position: u64, mut header: &[u8]) -> Result<(BlockRef, u16), ArchiveError> {
    if header.len() < HEADER_BYTES {
        return Err(ArchiveError::corrupt(key, "it is truncated"));
    }
    let (magic, version, complement) = (header.get_u32(), header.get_u16(), header.get_u16());
    let (size_bytes, checksum) = (header.get_u32().saturating_add(HEADER_BYTES as u32), header.get_u32());
    if magic != MAGIC || version != !complement {
        Err(ArchiveError::corrupt(key, "a block has an invalid header"))
    } else if version > ENCRYPTED_VERSION {
        Err(ArchiveError::NewerFormat { key: key.to_owned(), version })
    } else {
        Ok((BlockRef { key: key.to_owned(), position, size_bytes, checksum }, version))
    }
}

/// Verifies the bytes that were read at `expected`, and returns their content with the key that decrypted it.
pub(crate) fn open(
    expected: &BlockRef,
    mut block: Bytes,
    keys: &KeyRing,
) -> Result<(Option<KeyId>, Bytes), ArchiveError> {
    let BlockRef { key, position, .. } = expected;
    let (found, version) = parse_header(key, *position, &block)?;
    if found.size_bytes as usize != block.len() {
        return Err(ArchiveError::corrupt(key, "a block has the wrong size"));
    }
    block.advance(HEADER_BYTES);
    // The expected checksum detects an intact block in the wrong place.
    if found.checksum != expected.checksum || crc32c::crc32c(&block) != found.checksum {
        Err(ArchiveError::corrupt(key, "checksum mismatch"))
    } else if version == ENCRYPTED_VERSION {
        keys.decrypt(key, *position, block).map(|(id, content)| (Some(id), content))
    } else {
        Ok((None, block))
    }
}
