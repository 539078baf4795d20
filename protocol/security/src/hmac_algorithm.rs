//! HMAC computation and verification.

use ring::hmac;

use crate::Secret;

/// An HMAC algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HmacAlgorithm {
    /// HMAC-SHA-256, with which nodes prove knowledge of the cluster secret.
    Sha256,
    /// HMAC-SHA-512. A delegation token's password is the HMAC of its id, keyed by `delegation.token.secret.key`.
    Sha512,
}

impl HmacAlgorithm {
    /// Computes the HMAC of a message.
    pub fn sign(self, key: &Secret, message: &[u8]) -> Vec<u8> {
        hmac::sign(&self.hmac_key(key), message).as_ref().to_vec()
    }

    /// Verifies the HMAC `tag` in constant time.
    pub fn verify(self, key: &Secret, message: &[u8], tag: &[u8]) -> bool {
        hmac::verify(&self.hmac_key(key), message, tag).is_ok()
    }

    fn hmac_key(self, key: &Secret) -> hmac::Key {
        let algorithm = match self {
            HmacAlgorithm::Sha256 => hmac::HMAC_SHA256,
            HmacAlgorithm::Sha512 => hmac::HMAC_SHA512,
        };
        hmac::Key::new(algorithm, key.reveal().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hmacs_match_rfc_4231_vectors() {
        // The test vector is from RFC 4231, test case 2.
        let (key, message) = (Secret::new("Jefe"), b"what do ya want for nothing?");
        for (kind, length, prefix) in [
            (HmacAlgorithm::Sha256, 32, [0x5b, 0xdc, 0xc1, 0x46, 0xbf, 0x60, 0x75, 0x4e]),
            (HmacAlgorithm::Sha512, 64, [0x16, 0x4b, 0x7a, 0x7b, 0xfc, 0xf8, 0x19, 0xe2]),
        ] {
            let hash = kind.sign(&key, message);
            assert_eq!((hash.len(), &hash[..8]), (length, &prefix[..]));
            assert!(kind.verify(&key, message, &hash) && !kind.verify(&key, message, &hash[..length - 1]));
            assert!(!kind.verify(&key, b"nothing", &hash) && !kind.verify(&Secret::new("Jeff"), message, &hash));
        }
    }
}
