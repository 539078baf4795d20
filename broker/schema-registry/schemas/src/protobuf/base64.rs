//! Base64 as Java reads and writes it, for descriptors and `bytes` fields.

use ::base64::engine::DecodePaddingMode;
use ::base64::engine::general_purpose::{GeneralPurpose, PAD};
use ::base64::{Engine, alphabet};

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    PAD.with_decode_padding_mode(DecodePaddingMode::Indifferent).with_decode_allow_trailing_bits(true),
);

pub(super) fn encode(bytes: &[u8]) -> String {
    BASE64.encode(bytes)
}

/// Decodes base64 whose padding is either complete or absent. With `is_lenient`, the URL-safe characters `-` and `_`
/// are accepted too.
pub(super) fn decode(text: &str, is_lenient: bool) -> Option<Vec<u8>> {
    if text.ends_with('=') && !text.len().is_multiple_of(4) {
        return None;
    }
    if is_lenient && text.contains(['-', '_']) {
        return BASE64.decode(text.replace('-', "+").replace('_', "/")).ok();
    }
    BASE64.decode(text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base64_round_trips() {
        for (bytes, text) in
            [(&b""[..], ""), (b"f", "Zg=="), (b"fo", "Zm8="), (b"foo", "Zm9v"), (&[0xfb, 0xff], "+/8=")]
        {
            assert_eq!(encode(bytes), text);
            assert_eq!(decode(text, false).as_deref(), Some(bytes));
        }
        assert_eq!(decode("-_8", true), Some(vec![0xfb, 0xff]));
        for invalid in ["-_8=", "Z", "Zg=", "Zg===", "Z g="] {
            assert_eq!(decode(invalid, false), None, "{invalid}");
        }
    }
}
