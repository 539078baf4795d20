//! Journal frames: the unit that is written and checksummed. All numbers are big-endian.
//!
//! ```text
//! frame: crc32c u32, length u32, salt u64, position u64, commit_start u64, entry...
//! entry: topic_id [u8; 16], partition i32, segment_base i64, segment_position u64, topic_length u8, length u32,
//!        topic, batches
//! ```
//!
//! A frame starts on a block boundary and is padded to the next one, so that no write can tear an acknowledged frame.
//! Replay uses `position` to reject frames left from before the ring buffer wrapped around, and the file's random
//! `salt` to reject record data that imitates a frame.

use bytes::{Buf, BufMut};
use protocol::Uuid;

/// Direct writes need their position, length and memory aligned to this.
pub(super) const BLOCK_BYTES: usize = 4096;
/// The size of the largest frame, which bounds the journal's memory.
pub(super) const FRAME_MAX_BYTES: usize = 512 << 10;

const HEADER_BYTES: usize = 32;
const CHECKSUM_BYTES: usize = 4;
const ENTRY_HEADER_BYTES: usize = 41;
/// Other bytes come this close to a random salt once in three billion times.
const WRONG_SALT_BITS_MAX: u32 = 8;

/// The partition, segment and file position to which replay writes an entry's batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Destination<'a> {
    pub(crate) topic: &'a str,
    pub(crate) topic_id: Uuid,
    pub(crate) partition: i32,
    pub(crate) segment_base: i64,
    pub(crate) segment_position: u64,
}

impl Destination<'_> {
    /// The size of an entry with `length` bytes of batches.
    pub(super) fn entry_bytes(&self, length: usize) -> usize {
        ENTRY_HEADER_BYTES + self.topic.len() + length
    }
}

/// Identifies a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FrameId {
    pub(super) salt: u64,
    /// The frame's position in the ring. Positions grow without bound, and wrap only when mapped to the file.
    pub(super) position: u64,
}

/// Zeroed memory that starts on a block boundary.
pub(super) struct AlignedBuffer {
    memory: Vec<u8>,
    start: usize,
}

impl AlignedBuffer {
    pub(super) fn new(length: usize) -> AlignedBuffer {
        let mut memory = vec![0; length + BLOCK_BYTES];
        let start = memory.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
        memory.truncate(start + length);
        AlignedBuffer { memory, start }
    }

    pub(super) fn bytes(&mut self) -> &mut [u8] {
        &mut self.memory[self.start..]
    }
}

/// Builds one frame at a time in a reused buffer.
pub(super) struct FrameBuilder {
    buffer: AlignedBuffer,
    length: usize,
}

impl FrameBuilder {
    pub(super) fn new() -> FrameBuilder {
        FrameBuilder { buffer: AlignedBuffer::new(FRAME_MAX_BYTES), length: HEADER_BYTES }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.length == HEADER_BYTES
    }

    /// The size of the frame, with padding, after adding an entry of `entry_bytes`.
    pub(super) fn size_with(&self, entry_bytes: usize) -> usize {
        (self.length + entry_bytes).next_multiple_of(BLOCK_BYTES)
    }

    /// Adds an entry, which must fit. `fill` provides its `length` bytes of batches; if it fails, nothing is added.
    pub(super) fn push<E>(
        &mut self,
        destination: &Destination<'_>,
        length: usize,
        fill: impl FnOnce(&mut [u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let end = self.length + destination.entry_bytes(length);
        let mut out = &mut self.buffer.bytes()[self.length..end];
        out.put_slice(&destination.topic_id.0);
        out.put_i32(destination.partition);
        out.put_i64(destination.segment_base);
        out.put_u64(destination.segment_position);
        // The topic name's length fits in a byte, because the name is part of a directory name of at most 255 bytes.
        out.put_u8(destination.topic.len() as u8);
        out.put_u32(length as u32);
        out.put_slice(destination.topic.as_bytes());
        fill(out)?;
        self.length = end;
        Ok(())
    }

    /// Returns the padded frame and starts the next frame. `commit_start` is the ring position of the current commit's
    /// first frame; all frames before that position are durable.
    pub(super) fn finish(&mut self, id: FrameId, commit_start: u64) -> &[u8] {
        let length = std::mem::replace(&mut self.length, HEADER_BYTES);
        let frame = &mut self.buffer.bytes()[..length.next_multiple_of(BLOCK_BYTES)];
        frame[length..].fill(0);
        let mut out = &mut frame[CHECKSUM_BYTES..];
        out.put_u32(length as u32);
        out.put_u64(id.salt);
        out.put_u64(id.position);
        out.put_u64(commit_start);
        let checksum = crc32c::crc32c(&frame[CHECKSUM_BYTES..length]);
        frame[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_be_bytes());
        frame
    }
}

/// A frame whose checksum and entries are valid.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Frame<'a> {
    pub(super) commit_start: u64,
    pub(super) entries: Vec<(Destination<'a>, &'a [u8])>,
}

/// Returns the frame's length without padding, if `block` is the first block of the frame `id`.
pub(super) fn frame_length(block: &[u8], id: FrameId) -> Option<usize> {
    let (length, found) = length_and_id(block)?;
    (found == id && (HEADER_BYTES..=FRAME_MAX_BYTES).contains(&length)).then_some(length)
}

/// Whether `block` may be the first of the frame `id`, in a ring of `capacity` bytes, even if its header is damaged.
pub(super) fn resembles(block: &[u8], id: FrameId, capacity: u64) -> bool {
    length_and_id(block).is_some_and(|(_, found)| {
        let is_earlier_lap = found.position < id.position && (id.position - found.position).is_multiple_of(capacity);
        (found.salt ^ id.salt).count_ones() <= WRONG_SALT_BITS_MAX && !is_earlier_lap
    })
}

fn length_and_id(block: &[u8]) -> Option<(usize, FrameId)> {
    let mut header = block.get(CHECKSUM_BYTES..HEADER_BYTES)?;
    Some((header.get_u32() as usize, FrameId { salt: header.get_u64(), position: header.get_u64() }))
}

/// Parses a frame of the length that [`frame_length`] returned.
pub(super) fn parse(frame: &[u8]) -> Option<Frame<'_>> {
    let (checksum, covered) = frame.split_first_chunk()?;
    if u32::from_be_bytes(*checksum) != crc32c::crc32c(covered) {
        return None;
    }
    let mut rest = frame.get(HEADER_BYTES - size_of::<u64>()..)?;
    let (commit_start, mut entries) = (rest.try_get_u64().ok()?, Vec::new());
    while !rest.is_empty() {
        let (header, body) = rest.split_at_checked(ENTRY_HEADER_BYTES)?;
        let (topic_id, mut header) = header.split_first_chunk()?;
        let (partition, segment_base, segment_position) = (header.get_i32(), header.get_i64(), header.get_u64());
        let (topic, body) = body.split_at_checked(header.get_u8().into())?;
        let (batches, body) = body.split_at_checked(header.get_u32() as usize)?;
        // Validate the topic name, because replay uses it in a path.
        let topic = str::from_utf8(topic).ok().filter(|topic| !topic.contains(['/', '\0']))?;
        let destination = Destination { topic, topic_id: Uuid(*topic_id), partition, segment_base, segment_position };
        entries.push((destination, batches));
        rest = body;
    }
    Some(Frame { commit_start, entries })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: FrameId = FrameId { salt: 7, position: 8192 };
    const DESTINATION: Destination<'_> =
        Destination { topic: "orders", topic_id: Uuid([1; 16]), partition: 2, segment_base: 3, segment_position: 4 };

    fn sample() -> Vec<u8> {
        let mut builder = FrameBuilder::new();
        for batches in [&b"first"[..], b"second"] {
            let fill = |out: &mut [u8]| {
                out.copy_from_slice(batches);
                Ok::<(), ()>(())
            };
            builder.push(&DESTINATION, batches.len(), fill).unwrap();
            builder.push(&DESTINATION, 100, |_| Err(())).unwrap_err();
        }
        builder.finish(ID, 4096).to_vec()
    }

    fn read(bytes: &[u8], id: FrameId) -> Option<Frame<'_>> {
        parse(bytes.get(..frame_length(bytes, id)?)?)
    }

    #[test]
    fn frame_is_valid_only_with_its_salt_and_position() {
        let frame = sample();
        let entries = vec![(DESTINATION, &b"first"[..]), (DESTINATION, b"second")];
        assert_eq!((frame.len(), read(&frame, ID)), (BLOCK_BYTES, Some(Frame { commit_start: 4096, entries })));
        assert_eq!(read(&frame, FrameId { salt: 8, ..ID }), None);
        assert_eq!(read(&frame, FrameId { position: 0, ..ID }), None);
    }

    #[test]
    fn every_flipped_bit_is_detected() {
        let frame = sample();
        for bit in 0..frame_length(&frame, ID).unwrap() * 8 {
            let mut damaged = frame.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(read(&damaged, ID), None, "bit {bit}");
        }
    }

    #[test]
    fn frame_of_an_earlier_lap_or_journal_does_not_resemble_the_next() {
        let (frame, capacity) = (sample(), 3 * BLOCK_BYTES as u64);
        assert!(resembles(&frame, ID, capacity));
        assert!(!resembles(&frame, FrameId { position: ID.position + 2 * capacity, ..ID }, capacity));
        assert!(!resembles(&frame, FrameId { salt: 0x5555_5555_5555_5555, ..ID }, capacity));
    }

    #[test]
    fn random_content_with_a_valid_checksum_stays_within_the_frame() {
        let (frame, mut rng) = (sample(), fastrand::Rng::with_seed(1));
        let length = frame_length(&frame, ID).unwrap();
        for _ in 0..20_000 {
            let mut mutated = frame[..rng.usize(HEADER_BYTES..=length)].to_vec();
            for _ in 0..rng.usize(..4) {
                let position = rng.usize(..mutated.len());
                mutated[position] = rng.u8(..);
            }
            let checksum = crc32c::crc32c(&mutated[CHECKSUM_BYTES..]);
            mutated[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_be_bytes());
            let Some(parsed) = parse(&mutated) else { continue };
            let sizes = parsed.entries.iter().map(|(destination, batches)| destination.entry_bytes(batches.len()));
            assert_eq!(HEADER_BYTES + sizes.sum::<usize>(), mutated.len());
        }
    }
}
