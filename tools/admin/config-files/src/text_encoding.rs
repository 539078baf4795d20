//! Decodes files as UTF-8, or as the UTF-16 that Windows editors and shells write.

use std::borrow::Cow;

/// The error message for a file that is neither UTF-8 nor UTF-16.
const UNSUPPORTED_ENCODING: &str = "neither UTF-8 nor UTF-16: save it as UTF-8";
/// The Windows-1252 characters for bytes 0x80 to 0x9f, which are control characters in Latin-1.
const WINDOWS_1252: [char; 32] = [
    '€', '\u{81}', '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', '\u{8d}', 'Ž', '\u{8f}', '\u{90}', '‘', '’',
    '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', '\u{9d}', 'ž', 'Ÿ',
];

/// A byte order: converts two bytes to a UTF-16 code unit.
type ByteOrder = fn([u8; 2]) -> u16;

/// Decodes UTF-8 or UTF-16 and removes the byte-order mark.
///
/// # Errors
/// The file has another encoding. Guessing it could silently corrupt characters.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    // Reject UTF-32 first, because its little-endian byte-order mark starts like that of UTF-16.
    if bytes.starts_with(b"\xff\xfe\0\0") || bytes.starts_with(b"\0\0\xfe\xff") {
        return Err(UNSUPPORTED_ENCODING.to_string());
    }
    match detect_utf16(bytes) {
        Some((order, rest)) if rest.len().is_multiple_of(2) => {
            String::from_utf16(&utf16_code_units(order, rest)).map_err(|_| UNSUPPORTED_ENCODING.to_string())
        }
        Some(_) => Err(UNSUPPORTED_ENCODING.to_string()),
        None => {
            let bytes = strip_bom(bytes);
            std::str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
                let line = bytes[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count() + 1;
                format!("line {line} is {UNSUPPORTED_ENCODING}")
            })
        }
    }
}

/// Whether the bytes look like UTF-16: they have its byte-order mark, or the alternating zero bytes of ASCII text in
/// UTF-16.
pub fn is_utf16(bytes: &[u8]) -> bool {
    detect_utf16(bytes).is_some()
}

/// Splits at LF, CRLF or CR. Strips byte-order marks from the start of each line, where concatenated files have them.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.lines().flat_map(|line| line.trim_end_matches('\r').split('\r'));
    lines.map(|line| line.trim_start_matches('\u{feff}'))
}

/// Whether the text has no visible characters. This includes the zero-filled files that a crash can leave.
pub fn is_blank(text: &str) -> bool {
    text.chars().all(|c| c.is_whitespace() || c.is_control() || matches!(c, '\u{feff}' | '\u{200b}'))
}

/// Strips the final line ending and any blank lines after it, for files that hold a single value.
pub fn trim_trailing_blank_lines(text: &str) -> &str {
    let visible = text.trim_end().len();
    &text[..text[visible..].find(['\r', '\n']).map_or(text.len(), |end| visible + end)]
}

/// A lenient [`decode`]: converts UTF-16 to UTF-8, and returns other content unchanged except for the byte-order mark.
pub(crate) fn to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    match detect_utf16(bytes) {
        Some((order, rest)) => Cow::Owned(String::from_utf16_lossy(&utf16_code_units(order, rest)).into_bytes()),
        None => Cow::Borrowed(strip_bom(bytes)),
    }
}

/// Decodes UTF-8, falling back to Windows-1252 for each invalid byte. Also returns whether the input was valid UTF-8.
pub(crate) fn decode_lenient(bytes: &[u8]) -> (String, bool) {
    let (mut text, mut is_utf8) = (String::with_capacity(bytes.len()), true);
    for chunk in bytes.utf8_chunks() {
        is_utf8 &= chunk.invalid().is_empty();
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| match byte {
            0x80..=0x9f => WINDOWS_1252[usize::from(byte - 0x80)],
            _ => char::from(*byte),
        }));
    }
    (text, is_utf8)
}

fn strip_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)
}

/// Detects UTF-16 and returns the byte order and the bytes after the byte-order mark. Without a mark, UTF-16 is
/// recognized by its zero bytes: every ASCII character, including line endings, has a zero in the same byte of its
/// two-byte code unit. Stray zeros in other text do not follow that pattern.
fn detect_utf16(bytes: &[u8]) -> Option<(ByteOrder, &[u8])> {
    match bytes {
        [0xff, 0xfe, rest @ ..] => return Some((u16::from_le_bytes, rest)),
        [0xfe, 0xff, rest @ ..] => return Some((u16::from_be_bytes, rest)),
        _ => {}
    }
    let (pairs, _) = bytes.as_chunks();
    let zeros = |half: usize| pairs.iter().filter(|pair: &&[u8; 2]| pair[half] == 0).count();
    let (first, second) = (zeros(0), zeros(1));
    let ends_lines = |end: [u8; 2]| pairs.contains(&end) || !bytes.contains(&b'\n');
    // Require a zero in only one eighth of the code units, because the file's comments may be mostly non-ASCII. Only
    // its settings and its first character are known to be ASCII.
    let zeros_dominate = |zeros: usize, others: usize| zeros * 8 > pairs.len() && zeros > others * 8;
    if bytes.get(1) == Some(&0) && zeros_dominate(second, first) && ends_lines([b'\n', 0]) {
        Some((u16::from_le_bytes, bytes))
    } else if bytes.first() == Some(&0) && zeros_dominate(first, second) && ends_lines([0, b'\n']) {
        Some((u16::from_be_bytes, bytes))
    } else {
        None
    }
}

/// Converts bytes to UTF-16 code units. Drops an odd trailing byte, which a tool that assumes another encoding may have
/// appended.
fn utf16_code_units(order: ByteOrder, bytes: &[u8]) -> Vec<u16> {
    bytes.as_chunks().0.iter().copied().map(order).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn utf8_and_utf16_are_decoded_with_or_without_bom() {
        for text in ["- näme # 😀\r\n", "# Ж: кириллица и больше ничего до конца строки\n- a\n"]
        {
            let little = in_utf16(text, u16::to_le_bytes);
            let big = in_utf16(text, u16::to_be_bytes);
            for bytes in [
                text.as_bytes().to_vec(),
                [b"\xef\xbb\xbf", text.as_bytes()].concat(),
                [b"\xff\xfe", &little[..]].concat(),
                [b"\xfe\xff", &big[..]].concat(),
                little,
                big,
            ] {
                assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:?}");
                assert_eq!(to_utf8(&bytes), text.as_bytes(), "{bytes:?}");
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn unsupported_encoding_error_names_the_line() {
        assert_eq!(decode(b"- a\n- n\xe4me\n").unwrap_err(), format!("line 2 is {UNSUPPORTED_ENCODING}"));
        assert!(decode(b"\xff\xfe\x00\xd8a\x00").is_err(), "an unpaired surrogate");
    }

    #[test]
    fn invalid_utf8_bytes_fall_back_to_windows_1252() {
        assert_eq!(decode_lenient("ä = ö\n\u{1}ü".as_bytes()), ("ä = ö\n\u{1}ü".into(), true));
        let strays = b"\xc3\xa4 caf\xe9 \x93x\x94 \xc3\xa4\n\xe2\x82\xac \x80";
        assert_eq!(decode_lenient(strays), ("ä café “x” ä\n€ €".into(), false));
    }

    #[test]
    fn stray_zero_bytes_are_not_detected_as_utf16() {
        for text in ["a=b\n\0\0\0\0\0\0\0\0\0\0\0\0", "\0a=b\nc=d\n", "a\0=b\nc=d", "\0\0\0\0"] {
            assert_eq!(to_utf8(text.as_bytes()), text.as_bytes(), "{text:?}");
        }
    }

    #[test]
    fn line_endings_and_blank_last_lines_do_not_change_the_meaning() {
        for end in ["\n", "\r\n", "\r", "\r\r\n"] {
            assert_eq!(lines(&format!("a {end}\u{feff}b")).collect::<Vec<_>>(), ["a ", "b"], "{end:?}");
            for tail in [String::new(), end.to_owned(), format!("{end} \t{end}{end}")] {
                assert_eq!(trim_trailing_blank_lines(&format!("a\nb {tail}")), "a\nb ", "{tail:?}");
            }
        }
        assert!(is_blank(" \0\u{a0}\u{feff}\r\n") && !is_blank(" x"));
        assert!(decode(b"\xff\xfe\0\0a\0\0\0").is_err(), "UTF-32");
    }
}
