//! Encoding and decoding of Kafka's primitive wire types.
//!
//! Decoding never panics, and its allocations are bounded by the frame size. Record sets and other byte fields are
//! slices of the frame. When encoding, large byte fields become separate chunks, so they are never copied.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};

pub use crate::chunks::Records;

/// Byte fields at least this long are encoded as separate chunks instead of being copied.
pub const SHARED_MIN_BYTES: usize = 1024;

/// An encoder starts a new chunk instead of growing one that has reached this size.
const CHUNK_BYTES: usize = 128 * 1024;

/// Limits the memory used to decode a frame: this many bytes per byte of the frame. Small items expand most: a struct
/// of a few strings takes twenty bytes on the wire and a hundred in memory. Only a frame full of empty items, which no
/// real client sends, exceeds the limit.
pub const MEMORY_PER_BYTE: usize = 8;

/// The additional memory that decoded values may take regardless of the frame size.
pub const FREE_MEMORY_BYTES: usize = 64 * 1024;

/// Why a message could not be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// The frame ends inside a field.
    Truncated,
    /// A length or count is negative where null is not allowed, or larger than what is left.
    InvalidLength(i64),
    /// The items need more memory than the size of the frame allows ([`MEMORY_PER_BYTE`]).
    TooManyItems,
    /// A varint is too long for its integer type.
    InvalidVarint,
    /// The marker of a nullable struct is neither −1 nor 1.
    InvalidMarker(i8),
    /// A tagged field's declared size exceeds its decoded value by this many bytes.
    TagLeftOver(usize),
    /// A record of an internal topic, such as `__consumer_offsets`, has an unknown version.
    UnknownVersion(i16),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DecodeError::Truncated => f.write_str("the message ends in the middle of a field"),
            DecodeError::InvalidLength(length) => write!(f, "invalid field length {length}"),
            DecodeError::TooManyItems => f.write_str("the message declares more items than its size allows"),
            DecodeError::InvalidVarint => f.write_str("a variable-length integer is too long"),
            DecodeError::InvalidMarker(marker) => write!(f, "invalid null marker {marker} for a nullable struct"),
            DecodeError::TagLeftOver(bytes) => write!(f, "a tagged field has {bytes} trailing bytes"),
            DecodeError::UnknownVersion(version) => write!(f, "unsupported version {version}"),
        }
    }
}

impl std::error::Error for DecodeError {}

/// Reads fields from the front of a frame.
#[derive(Clone, Debug)]
pub struct Decoder {
    bytes: Bytes,
    /// How many more bytes of memory the values decoded from this frame may allocate.
    memory_budget: usize,
}

impl Decoder {
    /// Reads `bytes` from their start.
    pub fn new(bytes: Bytes) -> Decoder {
        let memory_budget = bytes.len().saturating_mul(MEMORY_PER_BYTE).saturating_add(FREE_MEMORY_BYTES);
        Decoder { bytes, memory_budget }
    }

    /// Bytes not read yet.
    pub fn remaining(&self) -> usize {
        self.bytes.len()
    }

    /// Everything not read yet.
    pub fn rest(self) -> Bytes {
        self.bytes
    }

    fn require(&self, count: usize) -> Result<(), DecodeError> {
        if self.bytes.len() < count { Err(DecodeError::Truncated) } else { Ok(()) }
    }

    /// The next `count` bytes, as a slice of the frame.
    pub fn take(&mut self, count: usize) -> Result<Bytes, DecodeError> {
        self.require(count)?;
        Ok(self.bytes.split_to(count))
    }

    /// Deducts `bytes`, which the caller is about to allocate, from the memory that decoding this frame may use. Fails
    /// if too little is left.
    pub(crate) fn charge(&mut self, bytes: usize) -> Result<(), DecodeError> {
        self.memory_budget = self.memory_budget.checked_sub(bytes).ok_or(DecodeError::TooManyItems)?;
        Ok(())
    }

    /// Reads `length` bytes as a string. As in Kafka, invalid UTF-8 is replaced rather than rejected: some clients
    /// commit offsets with binary metadata and must not be disconnected for it.
    pub(crate) fn text(&mut self, length: usize) -> Result<String, DecodeError> {
        let bytes = self.take(length)?;
        self.charge(length)?;
        match std::str::from_utf8(&bytes) {
            Ok(text) => Ok(text.to_owned()),
            Err(_) => {
                // Charge extra memory: each invalid byte becomes a three-byte replacement character, and the string's
                // capacity grows by doubling.
                self.charge(5 * length)?;
                Ok(String::from_utf8_lossy(&bytes).into_owned())
            }
        }
    }

    /// Like `text`, but returns a shared string.
    pub(crate) fn shared_text(&mut self, length: usize) -> Result<Arc<str>, DecodeError> {
        match self.bytes.get(..length).map(std::str::from_utf8) {
            Some(Ok(text)) => {
                let text = Arc::from(text);
                self.bytes.advance(length);
                self.charge(length)?;
                Ok(text)
            }
            _ => self.text(length).map(Arc::from),
        }
    }

    /// Like `shared_text`, but reuses `cached` if the bytes are equal to it.
    pub(crate) fn text_or_cached(&mut self, length: usize, cached: Option<&Arc<str>>) -> Result<Arc<str>, DecodeError> {
        match cached {
            Some(cached) if self.bytes.get(..length) == Some(cached.as_bytes()) => {
                self.bytes.advance(length);
                Ok(Arc::clone(cached))
            }
            _ => self.shared_text(length),
        }
    }

    /// Decodes a tagged field of `size` bytes with `read`, which must consume all of them.
    pub(crate) fn tagged(
        &mut self,
        size: usize,
        read: impl FnOnce(&mut Decoder) -> Result<(), DecodeError>,
    ) -> Result<(), DecodeError> {
        let mut field = Decoder { bytes: self.take(size)?, memory_budget: self.memory_budget };
        read(&mut field)?;
        self.memory_budget = field.memory_budget;
        if field.remaining() == 0 { Ok(()) } else { Err(DecodeError::TagLeftOver(field.remaining())) }
    }

    /// An `int8`.
    pub fn i8(&mut self) -> Result<i8, DecodeError> {
        self.require(1)?;
        Ok(self.bytes.get_i8())
    }

    /// An `int16`.
    pub fn i16(&mut self) -> Result<i16, DecodeError> {
        self.require(2)?;
        Ok(self.bytes.get_i16())
    }

    /// An `int32`.
    pub fn i32(&mut self) -> Result<i32, DecodeError> {
        self.require(4)?;
        Ok(self.bytes.get_i32())
    }

    /// An `int64`.
    pub fn i64(&mut self) -> Result<i64, DecodeError> {
        self.require(8)?;
        Ok(self.bytes.get_i64())
    }

    /// An unsigned varint of at most 32 bits.
    pub fn uvarint(&mut self) -> Result<u32, DecodeError> {
        let mut value = 0u32;
        for shift in [0, 7, 14, 21, 28] {
            self.require(1)?;
            let byte = self.bytes.get_u8();
            if shift == 28 && byte > 0x0f {
                return Err(DecodeError::InvalidVarint);
            }
            value |= u32::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(DecodeError::InvalidVarint)
    }

    /// Reads the length of a string, byte field or array. `None` means null.
    pub(crate) fn length(&mut self, flexible: bool, width: LengthWidth) -> Result<Option<usize>, DecodeError> {
        let length = match (flexible, width) {
            (true, _) => i64::from(self.uvarint()?) - 1,
            (false, LengthWidth::Int32) => i64::from(self.i32()?),
            (false, LengthWidth::Int16) => i64::from(self.i16()?),
        };
        match usize::try_from(length) {
            Ok(length) if length <= self.remaining() => Ok(Some(length)),
            Err(_) if length == -1 => Ok(None),
            _ => Err(DecodeError::InvalidLength(length)),
        }
    }

    /// Skips the tagged fields of a struct that has no known tags.
    pub fn skip_tags(&mut self) -> Result<(), DecodeError> {
        for _ in 0..self.uvarint()? {
            self.uvarint()?;
            let size = self.uvarint()? as usize;
            self.take(size)?;
        }
        Ok(())
    }
}

/// The size of the per-thread buffer (block) that encoded responses share, because most are small and short-lived. The
/// block is reused once all its responses are dropped.
const BLOCK_BYTES: usize = 8 * 1024;
/// A new frame is not started in the thread's shared buffer if fewer bytes than this are left.
const MIN_BLOCK_REMAINDER_BYTES: usize = 512;

thread_local! {
    /// The unused remainder of the buffer that this thread's responses share.
    static BLOCK: Cell<BytesMut> = Cell::default();
}

/// Writes fields, and collects large byte fields without copying them.
#[derive(Debug, Default)]
pub struct Encoder {
    /// The first chunk of output; empty while that chunk is still being written in `tail`. It stays mutable so that the
    /// frame size can be filled in at the end.
    head: BytesMut,
    parts: Vec<Bytes>,
    parts_bytes: usize,
    tail: BytesMut,
}

/// The number of chunks in a response with one batch: before the batch, the batch, and after it.
const TYPICAL_CHUNK_COUNT: usize = 3;

/// The length of a frame's size prefix.
pub(crate) const SIZE_BYTES: usize = 4;

impl Encoder {
    /// An empty encoder.
    pub fn new() -> Encoder {
        Encoder::default()
    }

    /// Creates an encoder for a frame. [`Encoder::finish_frame`] fills in the size prefix.
    pub(crate) fn frame() -> Encoder {
        let mut block = BLOCK.take();
        if block.capacity() < MIN_BLOCK_REMAINDER_BYTES {
            // Little of this thread's buffer is left. Reuse it from the start if all frames cut from it have been
            // dropped; otherwise allocate a new one.
            if !block.try_reclaim(BLOCK_BYTES) {
                block = BytesMut::with_capacity(BLOCK_BYTES);
            }
        }
        let mut encoder = Encoder { tail: block, ..Encoder::default() };
        encoder.slice(&[0; SIZE_BYTES]);
        encoder
    }

    /// Bytes written so far.
    pub fn len(&self) -> usize {
        self.head.len() + self.parts_bytes + self.tail.len()
    }

    /// Whether nothing was written.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the encoded bytes in as few chunks as possible without copying.
    pub fn finish(mut self) -> Vec<Bytes> {
        let tail = std::mem::take(&mut self.tail);
        self.into_chunks(tail)
    }

    fn into_chunks(self, tail: BytesMut) -> Vec<Bytes> {
        let mut chunks = self.parts;
        chunks.reserve(2);
        if !self.head.is_empty() {
            chunks.insert(0, self.head.freeze());
        }
        if !tail.is_empty() {
            chunks.push(tail.freeze());
        }
        chunks
    }

    /// Fills in the size prefix and returns the frame's chunks.
    pub(crate) fn finish_frame(mut self) -> Vec<Bytes> {
        let size = u32::try_from(self.len() - SIZE_BYTES).expect("frames are below 2 GiB").to_be_bytes();
        let first = if self.head.is_empty() { &mut self.tail } else { &mut self.head };
        first[..SIZE_BYTES].copy_from_slice(&size);
        let tail = self.tail.split();
        // Keep the rest of the buffer for this thread's next response, unless the buffer had to grow for a long
        // response.
        if self.head.len() + tail.len() <= BLOCK_BYTES && self.tail.capacity() <= BLOCK_BYTES {
            BLOCK.set(std::mem::take(&mut self.tail));
        }
        self.into_chunks(tail)
    }

    /// Returns the encoded bytes as one contiguous buffer.
    pub fn into_bytes(self) -> Bytes {
        match <[Bytes; 1]>::try_from(self.finish()) {
            Ok([one]) => one,
            Err(parts) => parts.concat().into(),
        }
    }

    /// An `int8`.
    pub fn i8(&mut self, value: i8) {
        self.tail.put_i8(value);
    }

    /// An `int16`.
    pub fn i16(&mut self, value: i16) {
        self.tail.put_i16(value);
    }

    /// An `int32`.
    pub fn i32(&mut self, value: i32) {
        self.tail.put_i32(value);
    }

    /// An `int64`.
    pub fn i64(&mut self, value: i64) {
        self.tail.put_i64(value);
    }

    /// An unsigned varint.
    pub fn uvarint(&mut self, mut value: u32) {
        while value >= 0x80 {
            self.tail.put_u8(value as u8 | 0x80);
            value >>= 7;
        }
        self.tail.put_u8(value as u8);
    }

    /// Appends a copy of `bytes`.
    pub fn slice(&mut self, bytes: &[u8]) {
        // Start a new chunk instead of growing a large buffer, because doubling the buffer would briefly need three
        // times its size.
        if self.tail.len() >= CHUNK_BYTES && self.tail.capacity() - self.tail.len() < bytes.len() {
            self.seal();
            self.tail = BytesMut::with_capacity(CHUNK_BYTES + bytes.len());
        }
        self.tail.put_slice(bytes);
    }

    /// Appends `bytes`, as a shared chunk if they are at least [`SHARED_MIN_BYTES`] long.
    pub fn shared(&mut self, bytes: &Bytes) {
        if bytes.len() < SHARED_MIN_BYTES {
            return self.slice(bytes);
        }
        self.seal();
        self.parts_bytes += bytes.len();
        self.parts.push(bytes.clone());
    }

    /// Ends the chunk being written in `tail`, moving it to `head` if it is the first chunk and to `parts` otherwise.
    fn seal(&mut self) {
        let sealed = self.tail.split();
        if self.parts.is_empty() && self.head.is_empty() {
            self.parts.reserve(TYPICAL_CHUNK_COUNT);
            self.head = sealed;
        } else if !sealed.is_empty() {
            self.parts_bytes += sealed.len();
            self.parts.push(sealed.freeze());
        }
    }

    /// Appends the contents of another encoder.
    pub(crate) fn append(&mut self, other: Encoder) {
        other.finish().iter().for_each(|part| self.shared(part));
    }

    /// Writes the length of a string, byte field or array. `None` means null.
    ///
    /// # Panics
    /// If the length does not fit the field. A broker's values are bounded well below that.
    pub(crate) fn length(&mut self, length: Option<usize>, flexible: bool, width: LengthWidth) {
        match (flexible, width) {
            (true, _) => {
                self.uvarint(length.map_or(0, |length| u32::try_from(length + 1).expect("fields are below 2 GiB")))
            }
            (false, LengthWidth::Int32) => {
                self.i32(length.map_or(-1, |length| i32::try_from(length).expect("fields are below 2 GiB")))
            }
            (false, LengthWidth::Int16) => {
                self.i16(length.map_or(-1, |length| i16::try_from(length).expect("strings are below 32 KiB")))
            }
        }
    }
}

/// The integer type of a length prefix in a version that is not flexible. Flexible versions use a varint.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LengthWidth {
    /// The length prefix of a string.
    Int16,
    /// The length prefix of a byte field or an array.
    Int32,
}

/// Collects the tagged fields of one struct, to write them in tag order.
#[derive(Debug, Default)]
pub(crate) struct Tags {
    fields: Vec<(u32, Encoder)>,
}

impl Tags {
    /// Adds a tagged field and returns the encoder for its value.
    pub(crate) fn field(&mut self, tag: u32) -> &mut Encoder {
        let index = self.fields.partition_point(|(other, _)| *other < tag);
        self.fields.insert(index, (tag, Encoder::new()));
        &mut self.fields[index].1
    }

    /// Writes the field count, followed by each field's tag, size and value.
    pub(crate) fn write(self, encoder: &mut Encoder) {
        encoder.uvarint(self.fields.len() as u32);
        for (tag, field) in self.fields {
            encoder.uvarint(tag);
            encoder.uvarint(field.len() as u32);
            encoder.append(field);
        }
    }
}
