//! Compression and decompression of a batch's records.
//!
//! Decompression is bounded: the output never exceeds the caller's limit, and memory grows with the actual output,
//! never with sizes that a header declares. [`Stream`] yields the output in pieces without retaining it.

mod encoder;
mod gzip;
mod inflate;
mod lz4;
mod lz4_hc;
mod lz77_copy;
mod output;
mod snappy;
mod stream;
#[cfg(test)]
mod tests;
mod xxh32;
mod zstandard;

use std::fmt;

pub(super) use encoder::Encoder;
use output::Output;
pub(super) use stream::Stream;

use super::Codec;

/// Compresses `data` in a form that Kafka's Java clients can read.
///
/// `level` is `compression.<codec>.level` (KIP-390), and is clamped to the codec's range. Snappy has no levels.
pub fn compress(codec: Codec, level: Option<i32>, data: &[u8]) -> Vec<u8> {
    match codec {
        Codec::None => data.to_vec(),
        Codec::Gzip => gzip::compress(level, data),
        Codec::Snappy => snappy::compress(data),
        Codec::Lz4 => {
            let mut encoder = Encoder::new(codec, level, data.len(), Vec::with_capacity(data.len() / 2));
            encoder.write(data);
            encoder.finish()
        }
        Codec::Zstd => zstandard::compress(level, data),
    }
}

/// Compresses `data` with the LZ4 variant of magic 0 messages, which [`decompress`] also reads.
pub(super) fn lz4_with_old_checksum(data: &[u8]) -> Vec<u8> {
    lz4::compress_with_old_checksum(data)
}

/// Decompresses all of `data` into at most `max_bytes`.
///
/// # Errors
/// [`CodecError::TooLarge`] if the output exceeds `max_bytes`. [`CodecError::Corrupt`] if the input is malformed,
/// truncated or has a wrong checksum.
pub fn decompress(codec: Codec, data: &[u8], max_bytes: usize) -> Result<Vec<u8>, CodecError> {
    let Some(mut decoder) = Decoder::new(codec, data) else {
        return if data.len() > max_bytes { Err(CodecError::TooLarge { max_bytes }) } else { Ok(data.to_vec()) };
    };
    let mut out = Output::retaining(max_bytes);
    while decoder.decode_next(&mut out)? {}
    Ok(out.into_vec())
}

/// An incremental decoder for any codec.
enum Decoder<'a> {
    Gzip(gzip::GzipDecoder<'a>),
    Snappy(snappy::SnappyDecoder<'a>),
    Lz4(lz4::Lz4Decoder<'a>),
    Zstd(zstandard::ZstdDecoder<'a>),
}

impl<'a> Decoder<'a> {
    /// Returns `None` for uncompressed data.
    fn new(codec: Codec, data: &'a [u8]) -> Option<Decoder<'a>> {
        match codec {
            Codec::None => None,
            Codec::Gzip => Some(Decoder::Gzip(gzip::GzipDecoder::new(data))),
            Codec::Snappy => Some(Decoder::Snappy(snappy::SnappyDecoder::new(data))),
            Codec::Lz4 => Some(Decoder::Lz4(lz4::Lz4Decoder::new(data))),
            Codec::Zstd => Some(Decoder::Zstd(zstandard::ZstdDecoder::new(data))),
        }
    }

    /// Appends a possibly empty piece to `out`. Returns false at the end.
    fn decode_next(&mut self, out: &mut Output) -> Result<bool, CodecError> {
        match self {
            Decoder::Gzip(members) => members.decode_next(out),
            Decoder::Snappy(blocks) => blocks.decode_next(out),
            Decoder::Lz4(frames) => frames.decode_next(out),
            Decoder::Zstd(frames) => frames.decode_next(out),
        }
    }

    /// Returns how many trailing output bytes must be retained for back-references.
    fn history_bytes(&self) -> usize {
        match self {
            Decoder::Lz4(frames) => frames.history_bytes(),
            _ => 0,
        }
    }

    /// Returns the memory that the decoder itself holds for back-references (its sliding window) after `written_bytes`
    /// of output.
    fn window_bytes(&self, written_bytes: usize) -> usize {
        match self {
            Decoder::Zstd(frames) => frames.window_bytes(written_bytes),
            _ => 0,
        }
    }

    /// Whether every Kafka client can decompress the input read so far.
    fn is_portable(&self) -> bool {
        match self {
            Decoder::Gzip(members) => members.is_single_member(),
            Decoder::Snappy(blocks) => blocks.is_single_stream(),
            Decoder::Lz4(frames) => frames.is_portable(),
            Decoder::Zstd(frames) => frames.is_single_frame(),
        }
    }
}

/// Why bytes could not be decompressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CodecError {
    /// The output would be larger than the caller allows.
    TooLarge {
        /// The limit in bytes.
        max_bytes: usize,
    },
    /// The input is truncated or malformed.
    Corrupt(Codec),
}

impl fmt::Display for CodecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CodecError::TooLarge { max_bytes } => {
                write!(f, "the uncompressed records exceed {max_bytes} bytes")
            }
            CodecError::Corrupt(codec) => write!(f, "failed to decompress the records as {}", codec.name()),
        }
    }
}

impl std::error::Error for CodecError {}
