//! Decodes text files, and splits them into lines.

/// Decodes a text file: as UTF-8 or UTF-16 if a byte order mark says so, and otherwise as UTF-8. Removes the mark.
///
/// # Errors
/// The file has another encoding. The message gives the line and the remedy, but neither the path nor any content.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let (text, encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);
    let line_of = |character| text.chars().take_while(|c| *c != character).filter(|c| *c == '\n').count() + 1;
    if has_errors {
        let line = line_of(char::REPLACEMENT_CHARACTER);
        return Err(format!("line {line} is not valid {}: save the file as UTF-8", encoding.name()));
    }
    // ASCII text in UTF-16 is also valid UTF-8, so only its NUL bytes keep it from being misread. Those at the end are
    // allowed, because a crash can leave them in any file.
    if text.trim_end_matches('\0').contains('\0') {
        let line = line_of('\0');
        return Err(format!(
            "line {line} contains a NUL byte, as in UTF-16 without a byte order mark: save the file as UTF-8"
        ));
    }
    Ok(text.into_owned())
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

#[cfg(test)]
mod tests {
    use super::*;

    fn in_utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let text = "- näme # 😀 \u{fffd}\r\n";
        let marked = format!("\u{feff}{text}");
        for bytes in
            [text.into(), in_utf16(&marked, u16::to_le_bytes), in_utf16(&marked, u16::to_be_bytes), marked.into_bytes()]
        {
            assert_eq!(decode(&bytes).as_deref(), Ok(text), "{bytes:?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn invalid_bytes_are_refused_with_their_line() {
        assert_eq!(decode(b"- a\n- n\xe4me\n").unwrap_err(), "line 2 is not valid UTF-8: save the file as UTF-8");
        for bytes in [&b"\xff\xfe\x00\xd8a\x00"[..], b"\xff\xfea\0b"] {
            assert_eq!(decode(bytes).unwrap_err(), "line 1 is not valid UTF-16LE: save the file as UTF-8");
        }
    }

    #[test]
    fn utf16_without_a_mark_and_utf32_are_refused() {
        for text in ["a=b", "a=b\r\n", "# Ж\n- näme\n"] {
            let utf32 = format!("\u{feff}{text}").chars().flat_map(|c| u32::from(c).to_le_bytes()).collect();
            for bytes in [in_utf16(text, u16::to_le_bytes), in_utf16(text, u16::to_be_bytes), utf32] {
                assert!(decode(&bytes).unwrap_err().ends_with("save the file as UTF-8"), "{bytes:?}");
            }
        }
        assert!(decode(b"a=b\nc\0=d").unwrap_err().starts_with("line 2 contains a NUL byte"));
        assert_eq!(decode(b"a=b\n\0\0\0").as_deref(), Ok("a=b\n\0\0\0"));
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
    }
}
