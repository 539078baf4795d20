//! The checksum of the LZ4 frame format: XXH32 with seed 0.

use std::hash::Hasher;

use twox_hash::XxHash32;

pub(super) fn xxh32(data: &[u8]) -> u32 {
    XxHash32::oneshot(0, data)
}

/// Computes XXH32 incrementally, over data that arrives in pieces.
pub(super) struct Xxh32(XxHash32);

impl Xxh32 {
    pub(super) fn new() -> Xxh32 {
        Xxh32(XxHash32::with_seed(0))
    }

    pub(super) fn update(&mut self, data: &[u8]) {
        self.0.write(data);
    }

    pub(super) fn finish(&self) -> u32 {
        self.0.finish_32()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_match_the_specification() {
        let check = |data: &[u8], hash| {
            assert_eq!(xxh32(data), hash, "{data:?}");
            for piece_bytes in 1..20 {
                let mut hasher = Xxh32::new();
                data.chunks(piece_bytes).for_each(|piece| hasher.update(piece));
                assert_eq!(hasher.finish(), hash, "{data:?} in pieces of {piece_bytes}");
            }
        };
        check(b"", 0x02cc_5d05);
        check(b"a", 0x550d_7456);
        check(b"abc", 0x32d1_53ff);
        check(b"Nobody inspects the spammish repetition", 0xe229_3b2f);
    }
}
