//! SipHash-2-4 with 128-bit output (Aumasson and Bernstein), a keyed hash.
//!
//! Compaction's key-to-offset map treats equal hashes as equal keys, so a collision would lose a record. An attacker
//! cannot construct collisions without the secret, which is new for each compaction pass. The probability of an
//! accidental collision among a billion keys is 2^-69.

use siphasher::sip128::SipHasher24;

/// The 128-bit hash key.
#[derive(Clone, Copy, Debug)]
pub(super) struct SipKey(pub(super) u64, pub(super) u64);

pub(super) fn hash(secret: SipKey, bytes: &[u8]) -> u128 {
    SipHasher24::new_with_keys(secret.0, secret.1).hash(bytes).as_u128()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_the_published_test_vectors() {
        // These are the first test vectors published by SipHash's authors: key 00 01 .. 0f, and inputs of 0, 1, 2, ...
        // ascending bytes.
        let secret = SipKey(0x0706_0504_0302_0100, 0x0f0e_0d0c_0b0a_0908);
        let input: Vec<u8> = (0..64).collect();
        let hex = |length: usize| {
            hash(secret, &input[..length]).to_le_bytes().iter().map(|byte| format!("{byte:02x}")).collect::<String>()
        };
        assert_eq!(hex(0), "a3817f04ba25a8e66df67214c7550293");
        assert_eq!(hex(1), "da87c1d86b99af44347659119b22fc45");
        assert_eq!(hex(15), "5493e99933b0a8117e08ec0f97cfc3d9");
    }
}
