//! Malicious frames: truncated, mutated, or declaring more data than they contain. Decoding must not panic, or use
//! more memory than the frame size allows.
//!
//! This test's allocator counts the bytes that each thread holds.

use std::ops::RangeInclusive;

use bytes::Bytes;
use protocol::api::Message;
use protocol::fill::{FillMessage, Source, Visitor, visit_all};
use protocol::frame::RequestHeader;
use protocol::messages;
use protocol::wire::{Decoder, Encoder, FREE_MEMORY_BYTES, MEMORY_PER_BYTE};
use test_support::allocator::{CountingAllocator, Scope};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Thread);

/// An allowance for the fixed allocation that lets decoded fields share the frame's buffer.
const SHARING_BYTES: usize = 256;

/// Returns the memory limit for decoding a frame.
fn memory_limit(frame: &[u8]) -> usize {
    MEMORY_PER_BYTE * frame.len() + FREE_MEMORY_BYTES + SHARING_BYTES
}

/// Decodes the bytes and asserts the memory bound. Returns whether decoding succeeded.
fn decodes_within_limit<M: Message>(bytes: Bytes, version: i16, describe: &dyn Fn() -> String) -> bool {
    let memory_limit = memory_limit(&bytes);
    let (peak, read) = ALLOCATOR.peak_bytes(|| M::decode(&mut Decoder::new(bytes), version));
    assert!(peak <= memory_limit, "{} v{version}: {} held {peak} of {memory_limit} bytes", M::INFO.name, describe());
    read.is_ok()
}

fn sample<M: FillMessage>(version: i16, seed: u64) -> Bytes {
    let mut encoder = Encoder::new();
    M::filled(&mut Source::new(seed)).encode(&mut encoder, version);
    encoder.into_bytes()
}

/// Returns at most `max_count` positions, spread evenly over a frame.
fn positions(length: usize, max_count: usize) -> impl Iterator<Item = usize> {
    (0..length).step_by(length.div_ceil(max_count).max(1))
}

/// Runs a check on every version of every message.
struct EachVersion<C>(C);

trait Check {
    fn check<M: FillMessage>(&mut self, version: i16);
}

impl<C: Check> Visitor for EachVersion<C> {
    fn visit<M: FillMessage>(&mut self, versions: RangeInclusive<i16>) {
        versions.for_each(|version| self.0.check::<M>(version));
    }
}

#[test]
fn truncated_message_is_an_error() {
    struct Truncations;
    impl Check for Truncations {
        fn check<M: FillMessage>(&mut self, version: i16) {
            for seed in 1..=2 {
                let whole = sample::<M>(version, seed);
                let describe = |end| format!("{end} of {} bytes, seed {seed}", whole.len());
                for end in 0..whole.len() {
                    let is_decoded = decodes_within_limit::<M>(whole.slice(..end), version, &|| describe(end));
                    assert!(!is_decoded, "{} v{version}: decoded from only {}", M::INFO.name, describe(end));
                }
                assert!(decodes_within_limit::<M>(whole.clone(), version, &|| describe(whole.len())));
            }
        }
    }
    visit_all(&mut EachVersion(Truncations));
}

#[test]
fn mutated_message_stays_within_the_memory_bound() {
    #[derive(Default)]
    struct Mutations {
        accepted: usize,
        rejected: usize,
    }
    impl Check for &mut Mutations {
        fn check<M: FillMessage>(&mut self, version: i16) {
            for seed in 3..=4 {
                let whole = sample::<M>(version, seed);
                for position in positions(whole.len(), 160) {
                    for value in [0, 1, 2, 0x7f, 0x80, 0xfe, 0xff, whole[position] ^ 0x10] {
                        let mut mutated = whole.to_vec();
                        mutated[position] = value;
                        let describe = || format!("{value:#x} at {position} of seed {seed}");
                        match decodes_within_limit::<M>(mutated.into(), version, &describe) {
                            true => self.accepted += 1,
                            false => self.rejected += 1,
                        }
                    }
                }
            }
        }
    }
    let mut mutations = Mutations::default();
    visit_all(&mut EachVersion(&mut mutations));
    // Both outcomes must be frequent, or the samples do not exercise the decoder.
    assert!(mutations.accepted > 10_000 && mutations.rejected > 10_000, "{mutations:?}");

    impl std::fmt::Debug for Mutations {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            write!(f, "{} were read and {} refused", self.accepted, self.rejected)
        }
    }
}

/// Overwrites and inserts huge counts of every width at many positions, some of which are length fields.
#[test]
fn huge_counts_stay_within_the_memory_bound() {
    const HUGE: [&[u8]; 7] = [
        b"\x7f\xff\xff\xff",
        b"\x00\x7f\xff\xff",
        b"\x00\x00\x7f\xff",
        b"\x7f\xff",
        b"\xff\xff\xff\xff\x0f",
        b"\xff\xff\xff\xff\x07",
        b"\xff\xff\x7f",
    ];
    struct Counts;
    impl Check for Counts {
        fn check<M: FillMessage>(&mut self, version: i16) {
            let whole = sample::<M>(version, 5);
            for position in positions(whole.len() + 1, 80) {
                for huge in HUGE {
                    let after = (position + huge.len()).min(whole.len());
                    for rest in [position, after] {
                        let forged = [&whole[..position], huge, &whole[rest..]].concat();
                        decodes_within_limit::<M>(forged.into(), version, &|| format!("{huge:02x?} at {position}"));
                    }
                }
            }
        }
    }
    visit_all(&mut EachVersion(Counts));
}

/// Large frames filled with minimal items: empty strings and structs, nulls and tags.
#[test]
fn frames_of_empty_items_stay_within_the_memory_bound() {
    const FRAME_BYTES: usize = 16 * 1024;
    struct EmptyItems;
    impl Check for EmptyItems {
        fn check<M: FillMessage>(&mut self, version: i16) {
            let whole = sample::<M>(version, 6);
            for filler in [0, 1, 2, 0xff] {
                for head in 0..whole.len().min(24) {
                    for count in [&b"\x00\x00\x20\x00"[..], b"\x80\x40", b"\x80\xf0\x01", b"\x20\x00"] {
                        let mut frame = [&whole[..head], count].concat();
                        frame.resize(FRAME_BYTES, filler);
                        decodes_within_limit::<M>(frame.into(), version, &|| {
                            format!("{filler} behind {count:02x?} behind {head}")
                        });
                    }
                }
            }
        }
    }
    visit_all(&mut EachVersion(EmptyItems));
}

/// Checks that at least one frame hits the decoder's memory bound; otherwise the tests above would not exercise that
/// bound.
#[test]
fn frame_over_the_memory_bound_is_rejected() {
    use protocol::messages::MetadataRequest;
    use protocol::wire::DecodeError;

    // A request full of empty topic names. Each takes two bytes on the wire, but about a hundred once decoded.
    let mut frame = b"\x00\x02\x00\x00".to_vec();
    frame.resize(0x4_0004, 0);
    let read = MetadataRequest::decode(&mut Decoder::new(frame.into()), 0);
    assert_eq!(read, Err(DecodeError::TooManyItems));
}

/// Decoding replaces invalid UTF-8 bytes with replacement characters, which take more memory.
#[test]
fn invalid_utf8_stays_within_the_memory_bound() {
    use protocol::messages::{MetadataRequest, OffsetCommitRequest};

    for length in [1, 100, 10_000, 32_767] {
        let mut frame = (length as u16).to_be_bytes().to_vec();
        frame.resize(2 + length, 0xff);
        let topics = [&b"\x00\x00\x00\x01"[..], &frame].concat();
        decodes_within_limit::<MetadataRequest>(topics.into(), 0, &|| format!("a topic of {length} bad bytes"));
        decodes_within_limit::<OffsetCommitRequest>(frame.into(), 2, &|| format!("a group of {length} bad bytes"));
    }
}

#[test]
fn mutated_headers_do_not_panic_or_overallocate() {
    for api in messages::ALL {
        for version in api.versions.clone() {
            let mut header = [api.key.to_be_bytes(), version.to_be_bytes()].concat();
            header.extend_from_slice(b"\0\0\0\x07\0\x02me\x02\x00\x03abc\x05\x00rest");
            for position in 0..header.len() {
                RequestHeader::decode(Bytes::copy_from_slice(&header[..position])).ok();
                for value in 0..=u8::MAX {
                    let mut mutated = header.clone();
                    mutated[position] = value;
                    let (peak, decoded) = ALLOCATOR.peak_bytes(|| RequestHeader::decode(mutated.into()));
                    if let Ok((read, _)) = decoded {
                        assert!(read.client_id.is_none_or(|id| id.len() <= 3 * header.len()));
                    }
                    assert!(peak <= 1024, "{} v{version}: {value:#x} at {position}", api.name);
                }
            }
        }
    }
}
