//! HMAC computation and verification.

use ring::hmac;

use crate::Secret;

/// An HMAC algorithm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyedHash {
    /// HMAC-SHA-256, with which nodes prove knowledge of the cluster secret.
    Sha256,
    /// HMAC-SHA-512. A delegation token's password is the HMAC of its id, keyed by `delegation.token.secret.key`.
    Sha512,
}

impl KeyedHash {
    /// Computes the HMAC of a message.
    pub fn of(self, key: &Secret, message: &[u8]) -> Vec<u8> {
        hmac::sign(&self.ready(key), message).as_ref().to_vec()
    }

    /// Verifies the HMAC `shown` in constant time.
    pub fn is_right(self, key: &Secret, message: &[u8], shown: &[u8]) -> bool {
        hmac::verify(&self.ready(key), message, shown).is_ok()
    }

    fn ready(self, key: &Secret) -> hmac::Key {
        let algorithm = match self {
            KeyedHash::Sha256 => hmac::HMAC_SHA256,
            KeyedHash::Sha512 => hmac::HMAC_SHA512,
        };
        hmac::Key::new(algorithm, key.reveal().as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_are_the_ones_of_the_standard() {
        // RFC 4231, test case 2.
        let (key, message) = (Secret::new("Jefe"), b"what do ya want for nothing?");
        for (kind, length, begin) in [
            (KeyedHash::Sha256, 32, [0x5b, 0xdc, 0xc1, 0x46, 0xbf, 0x60, 0x75, 0x4e]),
            (KeyedHash::Sha512, 64, [0x16, 0x4b, 0x7a, 0x7b, 0xfc, 0xf8, 0x19, 0xe2]),
        ] {
            let hash = kind.of(&key, message);
            assert_eq!((hash.len(), &hash[..8]), (length, &begin[..]));
            assert!(kind.is_right(&key, message, &hash) && !kind.is_right(&key, message, &hash[..length - 1]));
            assert!(!kind.is_right(&key, b"nothing", &hash) && !kind.is_right(&Secret::new("Jeff"), message, &hash));
        }
    }
}
