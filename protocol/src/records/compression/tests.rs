use std::io::{Read, Write};

use lz4_flex::frame::{BlockMode, BlockSize, FrameDecoder, FrameEncoder, FrameInfo};

use super::*;

const MAX_BYTES: usize = 1 << 22;

/// Returns test inputs: empty, short, compressible and several blocks long, and incompressible.
fn samples() -> Vec<Vec<u8>> {
    let text: Vec<u8> = (0..20_000).flat_map(|i| format!("record {i} ").into_bytes()).collect();
    let mut random = fastrand::Rng::with_seed(7);
    let noise = (0..200_000).map(|_| random.u8(..)).collect();
    vec![Vec::new(), b"x".to_vec(), vec![0; 100_000], text, noise]
}

#[test]
fn every_codec_round_trips() {
    for codec in Codec::ALL {
        for sample in samples() {
            for level in [None, Some(i32::MIN), Some(-1), Some(0), Some(3), Some(i32::MAX)] {
                if level == Some(i32::MAX) && sample.len() > 100_000 {
                    continue; // The highest level is too slow for the largest samples.
                }
                let compressed = compress(codec, level, &sample);
                assert!(
                    decompress(codec, &compressed, MAX_BYTES) == Ok(sample.clone()),
                    "{codec:?} {level:?} {}",
                    sample.len()
                );
            }
        }
    }
}

#[test]
fn higher_lz4_levels_compress_better() {
    let text = &samples()[3];
    let size = |level| compress(Codec::Lz4, level, text).len();
    assert_eq!(size(None), size(Some(9)), "the default level uses the fast compressor");
    assert!(size(Some(1)) < size(None), "{} {}", size(Some(1)), size(None));
    assert!(size(Some(4)) < size(Some(1)));
    assert!(size(Some(12)) <= size(Some(4)));
    assert_eq!(size(Some(17)), size(Some(12)));
}

#[test]
fn lz4_flex_decodes_high_compression_output() {
    let mut random = fastrand::Rng::with_seed(11);
    for length in (0..40).chain([65_535, 65_536, 65_537, 140_000]) {
        // A small alphabet produces overlapping matches of every length and distance.
        let data: Vec<u8> = (0..length).map(|_| b'a' + random.u8(..) / 100).collect();
        for level in [1, 4, 12] {
            let mut read = Vec::new();
            let compressed = compress(Codec::Lz4, Some(level), &data);
            FrameDecoder::new(&compressed[..]).read_to_end(&mut read).unwrap();
            assert!(read == data, "{length} bytes at level {level}");
            assert!(
                decompress(Codec::Lz4, &compressed, MAX_BYTES).as_ref() == Ok(&data),
                "{length} bytes at level {level}"
            );
        }
    }
}

#[test]
fn output_may_reach_but_not_exceed_the_limit() {
    for codec in Codec::ALL {
        for sample in samples() {
            let compressed = compress(codec, None, &sample);
            assert_eq!(decompress(codec, &compressed, sample.len()).as_ref(), Ok(&sample), "{codec:?}");
            for max_bytes in [0, sample.len() / 2, sample.len().saturating_sub(1)] {
                if max_bytes < sample.len() {
                    assert_eq!(decompress(codec, &compressed, max_bytes), Err(CodecError::TooLarge { max_bytes }));
                }
            }
        }
    }
}

#[test]
fn truncated_streams_are_corrupt() {
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let compressed = compress(codec, None, &samples()[3][..5_000]);
        for length in 1..compressed.len() {
            // Framed Snappy has no end marker, so its header alone is a valid empty stream.
            if codec == Codec::Snappy && length == 16 {
                continue;
            }
            assert_eq!(
                decompress(codec, &compressed[..length], MAX_BYTES),
                Err(CodecError::Corrupt(codec)),
                "{codec:?} {length}"
            );
        }
    }
}

#[test]
fn concatenated_streams_decompress_as_one() {
    let (one, two) = (&samples()[3], &samples()[2]);
    let both = [one.as_slice(), two].concat();
    for codec in [Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd] {
        let compressed = [compress(codec, None, one), compress(codec, None, two)].concat();
        assert!(decompress(codec, &compressed, MAX_BYTES).as_ref() == Ok(&both), "{codec:?}");
    }
}

#[test]
fn snappy_is_read_raw_and_framed() {
    for sample in samples() {
        let raw = snap::raw::Encoder::new().compress_vec(&sample).unwrap();
        assert!(decompress(Codec::Snappy, &raw, MAX_BYTES).as_ref() == Ok(&sample));
        let framed = compress(Codec::Snappy, None, &sample);
        assert_eq!(framed[..16], [0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1]);
    }
}

#[test]
fn every_lz4_frame_variant_is_decoded() {
    for sample in samples() {
        for bits in 0..16 {
            let has = |bit: u32| bits >> bit & 1 == 1;
            let sizes = [BlockSize::Max64KB, BlockSize::Max256KB, BlockSize::Max1MB, BlockSize::Max4MB];
            for block_size in sizes {
                let info = FrameInfo::new()
                    .block_size(block_size)
                    .block_mode(if has(0) { BlockMode::Linked } else { BlockMode::Independent })
                    .block_checksums(has(1))
                    .content_checksum(has(2))
                    .content_size(has(3).then_some(sample.len() as u64));
                let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
                encoder.write_all(&sample).unwrap();
                let compressed = encoder.finish().unwrap();
                assert!(decompress(Codec::Lz4, &compressed, MAX_BYTES).as_ref() == Ok(&sample), "{bits:04b}");
            }
        }
    }
}

#[test]
fn lz4_checksums_are_checked() {
    let info = FrameInfo::new().block_size(BlockSize::Max64KB).block_checksums(true).content_checksum(true);
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    encoder.write_all(b"a few bytes that do not repeat").unwrap();
    let compressed = encoder.finish().unwrap();
    assert!(decompress(Codec::Lz4, &compressed, MAX_BYTES).is_ok());
    for at in 0..compressed.len() {
        let mut changed = compressed.clone();
        changed[at] ^= 1;
        assert_eq!(decompress(Codec::Lz4, &changed, MAX_BYTES), Err(CodecError::Corrupt(Codec::Lz4)), "{at}");
    }
}

#[test]
fn lz4_frames_have_kafkas_header() {
    for sample in samples() {
        let mut encoder = Encoder::new(Codec::Lz4, None, sample.len(), Vec::new());
        encoder.write(&sample);
        for frame in [compress(Codec::Lz4, None, &sample), encoder.finish()] {
            assert_eq!(frame[..7], [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82], "{} bytes", sample.len());
        }
        let old = lz4::compress_with_old_checksum(&sample);
        assert!(decompress(Codec::Lz4, &old, MAX_BYTES).as_ref() == Ok(&sample));
    }
}

#[test]
fn lz4_legacy_header_checksum_is_accepted() {
    let mut compressed = compress(Codec::Lz4, None, b"from a producer of the old message format");
    let standard_checksum = compressed[6];
    compressed[6] = (xxh32::xxh32(&compressed[..6]) >> 8) as u8;
    assert_ne!(compressed[6], standard_checksum);
    assert!(decompress(Codec::Lz4, &compressed, MAX_BYTES).is_ok());
    compressed[6] ^= 1;
    assert_eq!(decompress(Codec::Lz4, &compressed, MAX_BYTES), Err(CodecError::Corrupt(Codec::Lz4)));
}

#[test]
fn zstd_is_read_without_a_content_size() {
    for sample in samples() {
        let mut encoder = zstd::stream::write::Encoder::new(Vec::new(), 3).unwrap();
        encoder.write_all(&sample).unwrap();
        let compressed = encoder.finish().unwrap();
        assert!(decompress(Codec::Zstd, &compressed, MAX_BYTES).as_ref() == Ok(&sample));
        if !sample.is_empty() {
            let max_bytes = sample.len() - 1;
            assert_eq!(decompress(Codec::Zstd, &compressed, max_bytes), Err(CodecError::TooLarge { max_bytes }));
        }
    }
}

/// For arbitrarily corrupted blocks, these decoders agree with the codecs' own libraries.
#[test]
fn corrupted_blocks_decode_like_the_reference_libraries() {
    let mut random = fastrand::Rng::with_seed(5);
    let (mut read, mut rejected) = (0, 0);
    for round in 0..20_000 {
        // Generate repeating patterns, so that the compressed blocks have matches of many lengths and distances.
        let mut data = Vec::new();
        while data.len() < round % 900 {
            let pattern: Vec<u8> = (0..random.usize(1..40)).map(|_| random.u8(..4)).collect();
            data.extend(pattern.iter().cycle().take(random.usize(1..200)));
        }
        let mut lz4 = lz4_flex::block::compress(&data);
        let mut snappy = snap::raw::Encoder::new().compress_vec(&data).unwrap();
        if round % 3 > 0 {
            for block in [&mut lz4, &mut snappy] {
                let at = random.usize(..block.len());
                block[at] ^= 1 << random.u32(..8);
            }
        }
        let expected = snap::raw::Decoder::new().decompress_vec(&snappy).ok().filter(|data| !data.is_empty());
        let actual = decompress(Codec::Snappy, &snappy, MAX_BYTES).ok().filter(|data| !data.is_empty());
        assert!(actual == expected, "snappy, round {round}");

        // Wrap the block in a frame with independent blocks and only the header checksum.
        let mut frame = compress(Codec::Lz4, None, b"")[..7].to_vec();
        frame.extend((lz4.len() as u32).to_le_bytes());
        frame.extend(&lz4);
        frame.extend([0; 4]);
        let mut expected = vec![0; 64 << 10];
        let expected =
            lz4_flex::block::decompress_into(&lz4, &mut expected).ok().map(|length| expected[..length].to_vec());
        let actual = decompress(Codec::Lz4, &frame, MAX_BYTES).ok();
        assert!(actual == expected, "lz4, round {round}");
        *if actual.is_some() { &mut read } else { &mut rejected } += 1;
    }
    assert!(read > 1_000 && rejected > 1_000, "{read} {rejected}");
}
