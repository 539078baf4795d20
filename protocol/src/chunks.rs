//! Record batches as a sequence of byte chunks, so that they pass through without copying.

use std::fmt;

use bytes::Bytes;

/// The record batches of one partition in a request or response, as slices of existing buffers.
#[derive(Clone)]
pub struct Records(Chunks);

/// One or several byte chunks. The common single-chunk case has its own variant, which needs no allocation.
#[derive(Clone)]
enum Chunks {
    One(Bytes),
    Many(Vec<Bytes>),
}

impl Records {
    /// No records.
    pub const EMPTY: Records = Records(Chunks::One(Bytes::new()));

    /// Wraps the chunks without copying them.
    pub fn from_chunks(chunks: Vec<Bytes>) -> Records {
        match <[Bytes; 1]>::try_from(chunks) {
            Ok([one]) => Records(Chunks::One(one)),
            Err(chunks) => Records(Chunks::Many(chunks)),
        }
    }

    /// Appends a chunk.
    pub fn push(&mut self, chunk: Bytes) {
        match &mut self.0 {
            Chunks::One(one) if one.is_empty() => *one = chunk,
            Chunks::One(one) => self.0 = Chunks::Many(vec![std::mem::take(one), chunk]),
            Chunks::Many(chunks) => chunks.push(chunk),
        }
    }

    /// Returns the total length in bytes.
    pub fn len(&self) -> usize {
        self.chunks().iter().map(Bytes::len).sum()
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.chunks().iter().all(Bytes::is_empty)
    }

    /// Returns the chunks in order.
    pub fn chunks(&self) -> &[Bytes] {
        match &self.0 {
            Chunks::One(chunk) => std::slice::from_ref(chunk),
            Chunks::Many(chunks) => chunks,
        }
    }

    /// Returns contiguous bytes, copying only if there are several chunks.
    pub fn into_bytes(self) -> Bytes {
        match self.0 {
            Chunks::One(chunk) => chunk,
            Chunks::Many(chunks) => chunks.concat().into(),
        }
    }
}

impl Default for Records {
    fn default() -> Records {
        Records::EMPTY
    }
}

impl From<Bytes> for Records {
    fn from(bytes: Bytes) -> Records {
        Records(Chunks::One(bytes))
    }
}

/// Compares the bytes, regardless of chunk boundaries.
impl PartialEq for Records {
    fn eq(&self, other: &Records) -> bool {
        self.len() == other.len() && self.chunks().iter().flatten().eq(other.chunks().iter().flatten())
    }
}

/// Prints only the length, to keep megabytes of data out of log lines.
impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Records({} bytes)", self.len())
    }
}
