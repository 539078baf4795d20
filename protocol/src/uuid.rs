//! Kafka's 16-byte ids, written as 22 characters of URL-safe base64 without padding.

use std::fmt;
use std::str::FromStr;

use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use base64::{Engine, alphabet};

/// A topic, directory or cluster id. [`Uuid::ZERO`] means "none" on the wire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Uuid(pub [u8; 16]);

/// A base64 engine that ignores the last four of the 132 bits in 22 characters. Java's decoder does so too, and
/// hand-written cluster ids rely on that.
const BASE64: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, NO_PAD.with_decode_allow_trailing_bits(true));

impl Uuid {
    /// The all-zero ID, which stands for a missing ID.
    pub const ZERO: Uuid = Uuid([0; 16]);

    /// Creates an ID from 16 random bytes, setting the version and variant bits of a random UUID (RFC 9562).
    ///
    /// Returns `None` if the text form would start with `-`, and the caller must retry with other bytes. Kafka never
    /// generates such IDs, because command-line tools would take them for flags.
    pub fn from_random(mut bytes: [u8; 16]) -> Option<Uuid> {
        bytes[6] = (bytes[6] & 0x0f) | 0x40;
        bytes[8] = (bytes[8] & 0x3f) | 0x80;
        let uuid = Uuid(bytes);
        // The first base64 character encodes the first six bits, and the value 62 is '-'.
        (bytes[0] >> 2 != 62).then_some(uuid)
    }

    /// Whether this is [`Uuid::ZERO`].
    pub fn is_zero(self) -> bool {
        self == Self::ZERO
    }
}

impl fmt::Display for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&BASE64.encode(self.0))
    }
}

impl fmt::Debug for Uuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The text is not 22 characters of URL-safe base64.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidUuid;

impl fmt::Display for InvalidUuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an ID must be 22 characters from A-Z, a-z, 0-9, - and _")
    }
}

impl std::error::Error for InvalidUuid {}

impl FromStr for Uuid {
    type Err = InvalidUuid;

    fn from_str(text: &str) -> Result<Uuid, InvalidUuid> {
        BASE64.decode(text).ok().and_then(|bytes| bytes.try_into().ok()).map(Uuid).ok_or(InvalidUuid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_form_matches_kafka() {
        // The UUID with value 1 is the well-known id of KRaft's metadata topic.
        let mut one = [0; 16];
        one[15] = 1;
        assert_eq!(Uuid(one).to_string(), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!("AAAAAAAAAAAAAAAAAAAAAQ".parse(), Ok(Uuid(one)));
        assert_eq!(Uuid::ZERO.to_string(), "AAAAAAAAAAAAAAAAAAAAAA");
    }

    #[test]
    fn text_round_trips() {
        for seed in 0..200u128 {
            let uuid = Uuid((seed.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c834)).to_be_bytes());
            assert_eq!(uuid.to_string().parse(), Ok(uuid));
        }
    }

    #[test]
    fn unused_bits_are_ignored_and_other_lengths_are_rejected() {
        assert_eq!("AAAAAAAAAAAAAAAAAAAAAP".parse(), Ok(Uuid::ZERO));
        for text in ["", &"A".repeat(21), &"A".repeat(23), "AAAAAAAAAAAAAAAAAAAAAA==", "AAAAAAAAAAAAAAAAAAAA+A"] {
            assert_eq!(text.parse::<Uuid>(), Err(InvalidUuid), "{text}");
        }
    }
}
