//! Parses Java `.properties` files with the syntax of `java.util.Properties`.

use crate::text_encoding;

/// One key-value pair.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Property {
    /// The key, unescaped.
    pub key: String,
    /// The value, unescaped. Empty if absent.
    pub value: String,
    /// The 1-based line on which the property starts.
    pub line: usize,
}

/// A logical line: continuation lines are joined, but escapes are not yet processed.
struct LogicalLine {
    number: usize,
    text: String,
}

/// Parses a properties file. Java reads such files as Latin-1, but they are decoded here like every other text file.
///
/// # Errors
/// The file cannot be decoded, or has a malformed `\u` escape. The message includes the line number.
pub fn parse(bytes: &[u8]) -> Result<Vec<Property>, String> {
    logical_lines(&text_encoding::decode(bytes)?).into_iter().map(property).collect()
}

fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

/// Drops comments and blank lines, and joins each line that ends in an odd number of backslashes with the next.
fn logical_lines(text: &str) -> Vec<LogicalLine> {
    let mut lines = Vec::new();
    let mut continued: Option<LogicalLine> = None;
    for (index, natural) in text.replace("\r\n", "\n").split(['\n', '\r']).enumerate() {
        // Strip byte-order marks on every line, because concatenated files have them in the middle.
        let natural = natural.trim_start_matches(|c| is_space(c) || c == '\u{feff}');
        if continued.is_none() && (natural.is_empty() || natural.starts_with(['#', '!'])) {
            continue;
        }
        let mut line = continued.take().unwrap_or(LogicalLine { number: index + 1, text: String::new() });
        let backslashes = natural.len() - natural.trim_end_matches('\\').len();
        if backslashes % 2 == 1 {
            line.text.push_str(&natural[..natural.len() - 1]);
            continued = Some(line);
        } else {
            line.text.push_str(natural);
            lines.push(line);
        }
    }
    lines.extend(continued);
    lines
}

/// Splits at the first `=`, `:` or space that is not escaped. `key = value`, `key:value` and `key value` are the same.
fn property(LogicalLine { number: line, text }: LogicalLine) -> Result<Property, String> {
    let mut escaped = false;
    let end = text.find(|c: char| {
        let ends = !escaped && (is_space(c) || c == '=' || c == ':');
        escaped = c == '\\' && !escaped;
        ends
    });
    let (key, rest) = text.split_at(end.unwrap_or(text.len()));
    let rest = rest.trim_start_matches(is_space);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches(is_space);
    let unescaped = |text| unescape(text).ok_or_else(|| format!("line {line}: a \\u escape requires four hex digits"));
    Ok(Property { key: unescaped(key)?, value: unescaped(rest)?, line })
}

fn unescape(text: &str) -> Option<String> {
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    let mut buffer = [0; 2];
    while let Some(c) = chars.next() {
        let c = match c {
            '\\' => match chars.next() {
                Some('u') => {
                    let digits = chars.as_str().get(..4).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()));
                    units.push(u16::from_str_radix(digits?, 16).ok()?);
                    chars = chars.as_str()[4..].chars();
                    continue;
                }
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some(other) => other,
                None => break,
            },
            c => c,
        };
        units.extend_from_slice(c.encode_utf16(&mut buffer));
    }
    // Escapes are UTF-16 code units, so a character outside the BMP is a surrogate pair.
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: &[(&str, &str)]) {
        let properties = parse(text.as_bytes()).unwrap();
        let pairs: Vec<_> = properties.iter().map(|p| (p.key.as_str(), p.value.as_str())).collect();
        assert_eq!(pairs, expected, "{text:?}");
    }

    #[test]
    fn equals_colon_and_whitespace_separate_key_and_value() {
        for text in ["a=b", "a:b", "a b", "a = b", "a : b", "  a\t=\tb", "a\u{c}b", "a   b"] {
            check(text, &[("a", "b")]);
        }
        check("a==b", &[("a", "=b")]);
        check("a = :b", &[("a", ":b")]);
        check("a", &[("a", "")]);
        check("a=", &[("a", "")]);
        check("=b", &[("", "b")]);
        check("listeners=PLAINTEXT://:9092", &[("listeners", "PLAINTEXT://:9092")]);
        check("a=b  ", &[("a", "b  ")]);
    }

    #[test]
    fn comments_and_blank_lines_are_skipped() {
        check("# a=b\n! c=d\n\n   \n  # e=f\ng=h # not a comment", &[("g", "h # not a comment")]);
        check("# a comment goes on for one line only \\\na=b", &[("a", "b")]);
    }

    #[test]
    fn continuation_lines_are_joined() {
        check("a=b,\\\n   c,\\\r\n\td", &[("a", "b,c,d")]);
        check("a\\\n=b", &[("a", "b")]);
        check("a=b\\\\\nc=d", &[("a", "b\\"), ("c", "d")]);
        check("a=b\\\n# still the value", &[("a", "b# still the value")]);
        check("a=b\\", &[("a", "b")]);
        check("a=b\\\n\nc=d", &[("a", "b"), ("c", "d")]);
    }

    #[test]
    fn escapes_are_decoded() {
        check(r"a\ b=c", &[("a b", "c")]);
        check(r"a\=b=c", &[("a=b", "c")]);
        check(r"a\:b:c", &[("a:b", "c")]);
        check(r"path=C:\\data\tx\q", &[("path", "C:\\data\txq")]);
        check(r"a=\u0041\u00e9\uD83D\uDE00", &[("a", "Aé😀")]);
        assert_eq!(parse(b"x=1\na=\\u00g1").unwrap_err(), "line 2: a \\u escape requires four hex digits");
        assert!(parse("a=\\u00é".as_bytes()).is_err());
    }

    #[test]
    fn combined_syntax_is_parsed_as_in_java() {
        let text = "a=1\\\r\n   2\r\n\u{c} b\t:\t x  \r\n!c\\\r\nd=1\rd=2\n  e\\ f = \\u0041\\\n\n g\\:h=i\\=j\\\\\nk\nl=\\\n# m\n\
                    n=o p \n=q\nr = = s\nt\\\n  \\\n u=v\nw=\\";
        let expected = [("a", "12"), ("b", "x  "), ("d", "1"), ("d", "2"), ("e f", "A"), ("g:h", "i=j\\"), ("k", "")];
        let more = [("l", "# m"), ("n", "o p "), ("", "q"), ("r", "= s"), ("tu", "v"), ("w", "")];
        check(text, &[&expected[..], &more].concat());
    }

    #[test]
    fn line_endings_encodings_and_line_numbers_are_handled() {
        check("a=1\r\nb=2\rc=3\n", &[("a", "1"), ("b", "2"), ("c", "3")]);
        assert_eq!(parse(b"a=1\n# caf\xe9").unwrap_err(), "line 2 is not valid UTF-8: save the file as UTF-8");
        check("\u{feff}a=ü", &[("a", "ü")]);
        check("a=ü\n\u{feff}b=1\n\u{feff}# c=2\n", &[("a", "ü"), ("b", "1")]);
        let lines: Vec<_> = parse(b"\n#\na=\\\n1\nb=2").unwrap().iter().map(|p| p.line).collect();
        assert_eq!(lines, [3, 5]);
    }
}
