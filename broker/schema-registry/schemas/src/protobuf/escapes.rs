//! Escapes the content of string literals.

use super::model::Dialect;

pub(super) fn escaped(text: &str, dialect: Dialect) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\u{7}' => escaped.push_str("\\a"),
            '\u{8}' => escaped.push_str("\\b"),
            '\u{c}' => escaped.push_str("\\f"),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            '\u{b}' => escaped.push_str("\\v"),
            '\\' | '\'' | '"' => escaped.extend(['\\', letter]),
            // protoc rejects a literal NUL.
            '\0' if dialect == Dialect::Protoc => escaped.push_str("\\000"),
            _ => escaped.push(letter),
        }
    }
    escaped
}

/// Escapes bytes as ASCII, which is also how a descriptor holds the default of a `bytes` field.
pub(super) fn escaped_bytes(bytes: &[u8]) -> String {
    let mut escaped = String::with_capacity(bytes.len());
    for byte in bytes {
        match byte {
            b'\\' | b'\'' | b'"' => escaped.extend(['\\', char::from(*byte)]),
            b' '..=b'~' => escaped.push(char::from(*byte)),
            _ => escaped.push_str(&format!("\\{byte:03o}")),
        }
    }
    escaped
}
