//! High-compression LZ4. As in Kafka, it is used for every `compression.lz4.level` except the default, which selects
//! the fast compressor.
//!
//! The frame format is that of `lz4.rs`. Within a block, hash chains link each position to the previous position with
//! the same prefix. A higher level follows the chains further to find the longest match.

use std::mem::{replace, take};

use super::lz4::MAGIC;
use super::xxh32::xxh32;

/// The frame descriptor: version 1, independent 64 KiB blocks, and only the header checksum.
const DESCRIPTOR: [u8; 2] = [0x60, 0x40];
const BLOCK_BYTES: usize = 64 * 1024;
/// The bit in a block's size field that marks the block as uncompressed.
const STORED: u32 = 1 << 31;

/// The minimum match length.
const MIN_MATCH: usize = 4;
/// A block must end with at least `LAST_LITERALS` literals, and its last match must start at least `LAST_MATCH` bytes
/// before the end.
const LAST_LITERALS: usize = 5;
const LAST_MATCH: usize = 12;

const LEVELS: std::ops::RangeInclusive<i32> = 1..=17;
/// The highest compression level that makes a difference. Higher levels find no better matches.
const MAX_EFFECTIVE_LEVEL: i32 = 11;

const HASH_BITS: u32 = 15;

/// Writes a frame, block by block.
pub(in super::super) struct Encoder {
    out: Vec<u8>,
    /// Buffered input, less than one block.
    pending: Vec<u8>,
    chains: HashChains,
}

impl Encoder {
    /// Compresses into `out`.
    pub(super) fn new(level: i32, mut out: Vec<u8>) -> Encoder {
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&DESCRIPTOR);
        out.push((xxh32(&DESCRIPTOR) >> 8) as u8);
        let level = level.clamp(*LEVELS.start(), *LEVELS.end()).min(MAX_EFFECTIVE_LEVEL);
        Encoder { out, pending: Vec::new(), chains: HashChains::new(2 << level) }
    }

    pub(super) fn write(&mut self, mut data: &[u8]) {
        while !data.is_empty() {
            let (piece, rest) = data.split_at(data.len().min(BLOCK_BYTES - self.pending.len()));
            self.pending.extend_from_slice(piece);
            data = rest;
            if self.pending.len() == BLOCK_BYTES {
                self.write_block();
            }
        }
    }

    /// Returns the output so far, excluding the buffered partial block.
    pub(super) fn written(&self) -> &Vec<u8> {
        &self.out
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        if !self.pending.is_empty() {
            self.write_block();
        }
        self.out.extend_from_slice(&[0; 4]);
        self.out
    }

    fn write_block(&mut self) {
        let mut block = take(&mut self.pending);
        let size_at = self.out.len();
        self.out.extend_from_slice(&[0; 4]);
        let block_at = self.out.len();
        self.chains.compress(&block, &mut self.out);
        let mut size = (self.out.len() - block_at) as u32;
        if size as usize >= block.len() {
            self.out.truncate(block_at);
            self.out.extend_from_slice(&block);
            size = block.len() as u32 | STORED;
        }
        self.out[size_at..block_at].copy_from_slice(&size.to_le_bytes());
        block.clear();
        self.pending = block;
    }
}

/// A back-reference to `length` bytes that start `distance` bytes earlier.
#[derive(Clone, Copy)]
struct Match {
    length: usize,
    distance: usize,
}

/// Hash chains for finding matches within a block.
struct HashChains {
    /// For each hash of four bytes, 1 + the latest position with that hash, or 0 for none.
    heads: Vec<u32>,
    /// For each position, the distance to the previous position with the same hash, or 0 for none.
    previous_distances: Vec<u16>,
    /// The number of positions, from the start of the block, that have been inserted into the chains.
    inserted: usize,
    /// The maximum number of candidates to try per match.
    max_attempts: usize,
}

impl HashChains {
    fn new(max_attempts: usize) -> HashChains {
        HashChains {
            heads: vec![0; 1 << HASH_BITS],
            previous_distances: vec![0; BLOCK_BYTES],
            inserted: 0,
            max_attempts,
        }
    }

    /// Compresses `block` into LZ4 sequences (literals followed by a match) and appends them to `out`.
    fn compress(&mut self, block: &[u8], out: &mut Vec<u8>) {
        self.heads.fill(0);
        self.inserted = 0;
        let (mut at, mut written) = (0, 0);
        while at + LAST_MATCH <= block.len() {
            let Some(mut found) = self.longest_match(block, at) else {
                at += 1;
                continue;
            };
            // Lazy matching: a longer match may start one byte later.
            while let Some(next) = self.longest_match(block, at + 1).filter(|next| next.length > found.length) {
                (at, found) = (at + 1, next);
            }
            write_sequence(out, &block[written..at], Some(found));
            at += found.length;
            written = at;
        }
        write_sequence(out, &block[written..], None);
    }

    fn longest_match(&mut self, block: &[u8], at: usize) -> Option<Match> {
        if at + LAST_MATCH > block.len() {
            return None;
        }
        self.insert_up_to(block, at);
        let end = block.len() - LAST_LITERALS;
        let (mut best, mut position) = (Match { length: MIN_MATCH - 1, distance: 0 }, at);
        for _ in 0..self.max_attempts {
            let distance = usize::from(self.previous_distances[position]);
            if distance == 0 || at + best.length >= end {
                break;
            }
            position -= distance;
            // A candidate can be longer only if it also matches the byte after the best match.
            if block[position + best.length] == block[at + best.length] {
                let length = common_length(&block[position..], &block[at..end]);
                if length > best.length {
                    best = Match { length, distance: at - position };
                }
            }
        }
        (best.distance > 0).then_some(best)
    }

    /// Inserts all positions up to `at` into the chains.
    fn insert_up_to(&mut self, block: &[u8], at: usize) {
        for position in self.inserted..=at {
            let four =
                u32::from_le_bytes([block[position], block[position + 1], block[position + 2], block[position + 3]]);
            let hash = four.wrapping_mul(0x9e37_79b1) >> (32 - HASH_BITS);
            let here = position as u32 + 1;
            let before = replace(&mut self.heads[hash as usize], here);
            self.previous_distances[position] = if before == 0 { 0 } else { (here - before) as u16 };
        }
        self.inserted = self.inserted.max(at + 1);
    }
}

fn common_length(earlier: &[u8], later: &[u8]) -> usize {
    let words = later.as_chunks::<8>().0.iter().zip(earlier.as_chunks::<8>().0);
    let equal = 8 * words.take_while(|(a, b)| a == b).count();
    equal + later[equal..].iter().zip(&earlier[equal..]).take_while(|(a, b)| a == b).count()
}

/// Writes literals and the following match. Only the last sequence has no match.
fn write_sequence(out: &mut Vec<u8>, literals: &[u8], next_match: Option<Match>) {
    let extra_length = next_match.map_or(0, |next_match| next_match.length - MIN_MATCH);
    out.push((literals.len().min(15) << 4 | extra_length.min(15)) as u8);
    write_length(out, literals.len());
    out.extend_from_slice(literals);
    if let Some(next_match) = next_match {
        out.extend_from_slice(&(next_match.distance as u16).to_le_bytes());
        write_length(out, extra_length);
    }
}

/// Writes the extension bytes for a length that does not fit into its token nibble.
fn write_length(out: &mut Vec<u8>, length: usize) {
    if let Some(rest) = length.checked_sub(15) {
        out.resize(out.len() + rest / 255, 255);
        out.push((rest % 255) as u8);
    }
}
