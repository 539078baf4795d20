//! The two forms of base64 that SCRAM, tokens and certificates use. Decoding rejects non-zero trailing bits.

use ::base64::Engine;
use ::base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

/// With `+`, `/` and padding.
pub fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// What [`encode`] writes, and nothing else.
pub fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// With `-` and `_`, and without padding.
pub fn encode_url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// What [`encode_url`] writes, with or without padding.
pub fn decode_url(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_have_one_text() {
        // RFC 4648, chapter 10.
        for (bytes, text) in
            [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foob", "Zm9vYg=="), ("foobar", "Zm9vYmFy")]
        {
            assert_eq!(encode(bytes.as_bytes()), text);
            assert_eq!(decode(text).as_deref(), Some(bytes.as_bytes()));
            assert_eq!(decode_url(text).as_deref(), Some(bytes.as_bytes()));
        }
        let all: Vec<u8> = (0..=255).collect();
        assert_eq!(decode(&encode(&all)).as_deref(), Some(&all[..]));
        assert_eq!(decode_url(&encode_url(&all)).as_deref(), Some(&all[..]));
        assert_eq!((encode(&[251, 255]).as_str(), encode_url(&[251, 255]).as_str()), ("+/8=", "-_8"));
        for wrong in ["Z", "Zg", "Zg=", "Zh==", "Zg===", "Z===", "Zm9v=", "Zm 9", "Zm9\u{fc}", "-_8="] {
            assert_eq!(decode(wrong), None, "{wrong}");
        }
    }
}
