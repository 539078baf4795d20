//! SipHash-2-4 with 128 bits (Aumasson and Bernstein): a keyed hash.
//!
//! The offset map takes equal hashes for equal keys, so two keys with one hash would lose a record. Nobody who does not
//! know the secret of the pass can look for such keys, and by chance a billion of them have one with a probability of
//! 2^-69.

use siphasher::sip128::SipHasher24;

/// Two words that nobody outside knows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Secret(pub(super) u64, pub(super) u64);

/// The hash of `bytes`.
pub(super) fn hash(secret: Secret, bytes: &[u8]) -> u128 {
    SipHasher24::new_with_keys(secret.0, secret.1).hash(bytes).as_u128()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_the_published_function() {
        // The first vectors that its authors publish: the key 00 01 .. 0f, inputs of 0, 1, 2.. ascending bytes.
        let secret = Secret(0x0706_0504_0302_0100, 0x0f0e_0d0c_0b0a_0908);
        let input: Vec<u8> = (0..64).collect();
        let hex = |length: usize| {
            hash(secret, &input[..length]).to_le_bytes().iter().map(|byte| format!("{byte:02x}")).collect::<String>()
        };
        assert_eq!(hex(0), "a3817f04ba25a8e66df67214c7550293");
        assert_eq!(hex(1), "da87c1d86b99af44347659119b22fc45");
        assert_eq!(hex(15), "5493e99933b0a8117e08ec0f97cfc3d9");
    }
}
