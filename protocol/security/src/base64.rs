//! Standard and URL-safe base64, as used by SCRAM, tokens and certificates. Decoding rejects non-zero trailing bits.

use ::base64::Engine;
use ::base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

/// Encodes with the standard alphabet and padding.
pub fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes only the canonical output of [`encode`].
pub fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// Decodes base64 whose line breaks may have become spaces or a literal `\n` in environment variables or YAML.
pub(crate) fn decode_lenient(text: &str) -> Option<Vec<u8>> {
    let text = text.replace("\\n", "").replace("\\r", "");
    let is_digit =
        |character: &char| !character.is_whitespace() && !matches!(character, '\\' | '=' | '\u{feff}' | '\u{200b}');
    let mut digits: String = text.chars().filter(is_digit).collect();
    while !digits.len().is_multiple_of(4) {
        digits.push('=');
    }
    decode(&digits)
}

/// Encodes with the URL-safe alphabet and no padding.
pub fn encode_url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes the output of [`encode_url`], with or without padding.
pub fn decode_url(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_rejects_non_canonical_text() {
        // The test vectors are from RFC 4648, section 10.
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
