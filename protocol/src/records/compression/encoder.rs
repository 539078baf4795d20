//! Incremental compression.

use std::io::Write;

use flate2::write::GzEncoder;
use lz4_flex::frame::FrameEncoder;

use super::{Codec, gzip, lz4, lz4_hc, snappy, zstandard};

/// The streaming equivalent of [`compress`](super::compress).
pub(in super::super) enum Encoder {
    None(Vec<u8>),
    Gzip(GzEncoder<Vec<u8>>),
    // Boxed because the Snappy encoder is large: it stores its tables inline.
    Snappy(Box<snappy::Encoder>),
    Lz4(FrameEncoder<Vec<u8>>),
    Lz4High(Box<lz4_hc::Encoder>),
    Zstd(zstd::stream::write::Encoder<'static, Vec<u8>>),
    /// Discards the input and only counts its bytes.
    CountOnly(usize),
}

const INFALLIBLE_WRITE: &str = "writing into memory does not fail";

impl Encoder {
    /// Creates an encoder that appends to `out`. Exactly `size_bytes` of input must be written.
    pub(in super::super) fn new(codec: Codec, level: Option<i32>, size_bytes: usize, out: Vec<u8>) -> Encoder {
        match codec {
            Codec::None => Encoder::None(out),
            Codec::Gzip => Encoder::Gzip(gzip::encoder(level, out)),
            Codec::Snappy => Encoder::Snappy(Box::new(snappy::Encoder::new(out))),
            Codec::Lz4 => match level.filter(|level| *level != lz4::FAST_LEVEL) {
                Some(level) => Encoder::Lz4High(Box::new(lz4_hc::Encoder::new(level, out))),
                None => Encoder::Lz4(lz4::encoder(out)),
            },
            Codec::Zstd => Encoder::Zstd(zstandard::encoder(level, size_bytes, out)),
        }
    }

    pub(in super::super) fn write(&mut self, data: &[u8]) {
        match self {
            Encoder::None(out) => out.extend_from_slice(data),
            Encoder::Gzip(encoder) => encoder.write_all(data).expect(INFALLIBLE_WRITE),
            Encoder::Snappy(encoder) => encoder.write(data),
            Encoder::Lz4(encoder) => encoder.write_all(data).expect(INFALLIBLE_WRITE),
            Encoder::Lz4High(encoder) => encoder.write(data),
            Encoder::Zstd(encoder) => encoder.write_all(data).expect(INFALLIBLE_WRITE),
            Encoder::CountOnly(count) => *count += data.len(),
        }
    }

    /// Returns the current output length, including the initial contents of `out` but not data that the codec still
    /// buffers.
    pub(in super::super) fn len(&self) -> usize {
        match self {
            Encoder::None(out) => out.len(),
            Encoder::Gzip(encoder) => encoder.get_ref().len(),
            Encoder::Snappy(encoder) => encoder.written().len(),
            Encoder::Lz4(encoder) => encoder.get_ref().len(),
            Encoder::Lz4High(encoder) => encoder.written().len(),
            Encoder::Zstd(encoder) => encoder.get_ref().len(),
            Encoder::CountOnly(_) => 0,
        }
    }

    /// Finishes the stream and returns the output.
    pub(in super::super) fn finish(self) -> Vec<u8> {
        match self {
            Encoder::None(out) => out,
            Encoder::Gzip(encoder) => encoder.finish().expect(INFALLIBLE_WRITE),
            Encoder::Snappy(encoder) => encoder.finish(),
            Encoder::Lz4(encoder) => lz4::finish(encoder),
            Encoder::Lz4High(encoder) => encoder.finish(),
            Encoder::Zstd(encoder) => encoder.finish().expect("the input has the pledged size"),
            Encoder::CountOnly(_) => Vec::new(),
        }
    }
}
