//! A JSON parser that preserves member order and the original digits of numbers.
//!
//! `serde_json` can do both, but only through Cargo features that apply to the whole program and would change how
//! numbers in the metadata log are parsed.

use std::collections::{HashMap, HashSet};
use std::fmt::{self, Write as _};

use crate::memory_budget::{Budget, allocation_bytes};

/// The maximum nesting depth, which bounds the stack use of recursive traversals.
pub const DEPTH_MAX: usize = 256;
/// Objects with more members than this use a hash table to find duplicate names.
const LINEAR_SEARCH_MAX: usize = 16;

/// A JSON value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// `null`
    Null,
    /// `true`, `false`
    Bool(bool),
    /// A valid JSON number, exactly as written.
    Number(String),
    /// A string, with its escape sequences decoded.
    String(String),
    /// An array.
    Array(Vec<Value>),
    /// An object, with its members in source order. For a duplicate name, the last value takes the first position.
    Object(Vec<(String, Value)>),
}

/// A JSON syntax error and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyntaxError {
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    /// A description of the error.
    pub reason: String,
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: {}", self.line, self.column, self.reason)
    }
}

impl std::error::Error for SyntaxError {}

impl Value {
    /// Parses a document without a memory limit.
    ///
    /// # Errors
    /// The text is not JSON, or is nested deeper than [`DEPTH_MAX`].
    pub fn parse(text: &str) -> Result<Value, SyntaxError> {
        Value::parse_with_budget(text, &Budget::new(usize::MAX))
    }

    /// Reads an untrusted document, and charges its memory to a budget.
    ///
    /// # Errors
    /// When it is not JSON, is nested deeper than [`DEPTH_MAX`], or exceeds the budget.
    pub fn parse_with_budget(text: &str, budget: &Budget) -> Result<Value, SyntaxError> {
        read(Parser { text, position: 0, allows_comments: false, budget })
    }

    /// Like `parse_with_budget`, but allows Java-style comments, as Avro's library does.
    pub fn parse_with_comments(text: &str, budget: &Budget) -> Result<Value, SyntaxError> {
        read(Parser { text, position: 0, allows_comments: true, budget })
    }

    /// The heap memory of a copy of this value.
    pub(crate) fn heap_bytes(&self) -> usize {
        match self {
            Value::Null | Value::Bool(_) => 0,
            Value::Number(text) | Value::String(text) => allocation_bytes(text.len()),
            Value::Array(items) => items_heap_bytes(items),
            Value::Object(members) => members_heap_bytes(members),
        }
    }

    /// Returns the named member of an object.
    pub fn get(&self, name: &str) -> Option<&Value> {
        self.members().iter().find(|(other, _)| other == name).map(|(_, value)| value)
    }

    /// Returns the members of an object, or an empty slice for other values.
    pub fn members(&self) -> &[(String, Value)] {
        if let Value::Object(members) = self { members } else { &[] }
    }

    /// The text of a string.
    pub fn as_str(&self) -> Option<&str> {
        if let Value::String(text) = self { Some(text) } else { None }
    }

    /// The items of an array.
    pub fn as_array(&self) -> Option<&[Value]> {
        if let Value::Array(items) = self { Some(items) } else { None }
    }
}

/// The heap memory of a copy of an array's items.
pub(crate) fn items_heap_bytes(items: &[Value]) -> usize {
    let mut bytes = allocation_bytes(size_of_val(items));
    for item in items {
        bytes += item.heap_bytes();
    }
    bytes
}

/// The heap memory of a copy of an object's members.
pub(crate) fn members_heap_bytes(members: &[(String, Value)]) -> usize {
    let mut bytes = allocation_bytes(size_of_val(members));
    for (name, value) in members {
        bytes += allocation_bytes(name.len()) + value.heap_bytes();
    }
    bytes
}

/// Prints compact JSON, with numbers as they were written.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Null => f.write_str("null"),
            Value::Bool(value) => write!(f, "{value}"),
            Value::Number(digits) => f.write_str(digits),
            Value::String(text) => write!(f, "{}", Quoted(text)),
            Value::Array(items) => {
                f.write_char('[')?;
                for (at, item) in items.iter().enumerate() {
                    if at > 0 {
                        f.write_char(',')?;
                    }
                    write!(f, "{item}")?;
                }
                f.write_char(']')
            }
            Value::Object(members) => {
                f.write_char('{')?;
                for (at, (name, value)) in members.iter().enumerate() {
                    if at > 0 {
                        f.write_char(',')?;
                    }
                    write!(f, "{}:{value}", Quoted(name))?;
                }
                f.write_char('}')
            }
        }
    }
}

/// Displays a JSON string with only the required escapes, as Jackson does.
pub struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_char('"')?;
        let mut plain_from = 0;
        for (at, byte) in self.0.bytes().enumerate().filter(|(_, byte)| *byte < 0x20 || matches!(byte, b'"' | b'\\')) {
            f.write_str(&self.0[plain_from..at])?;
            plain_from = at + 1;
            match byte {
                b'"' => f.write_str("\\\"")?,
                b'\\' => f.write_str("\\\\")?,
                0x08 => f.write_str("\\b")?,
                b'\t' => f.write_str("\\t")?,
                b'\n' => f.write_str("\\n")?,
                0x0c => f.write_str("\\f")?,
                b'\r' => f.write_str("\\r")?,
                _ => write!(f, "\\u{byte:04X}")?,
            }
        }
        f.write_str(&self.0[plain_from..])?;
        f.write_char('"')
    }
}

fn read(mut parser: Parser<'_>) -> Result<Value, SyntaxError> {
    let result = parser.value(0).and_then(|value| {
        parser.skip_space()?;
        if parser.position == parser.text.len() {
            Ok(value)
        } else {
            Err("unexpected characters after the JSON value".to_owned())
        }
    });
    result.map_err(|reason| parser.error(reason))
}

struct Parser<'a> {
    text: &'a str,
    position: usize,
    allows_comments: bool,
    budget: &'a Budget,
}

impl Parser<'_> {
    fn error(&self, reason: String) -> SyntaxError {
        let before = &self.text[..self.text.floor_char_boundary(self.position)];
        let line_start = before.rfind('\n').map_or(0, |position| position + 1);
        let line = before.bytes().filter(|byte| *byte == b'\n').count() + 1;
        SyntaxError { line, column: before[line_start..].chars().count() + 1, reason }
    }

    fn spend(&self, bytes: usize) -> Result<(), String> {
        self.budget.spend(bytes).map_err(|reason| reason.0)
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    fn skip_space(&mut self) -> Result<(), String> {
        loop {
            match self.peek() {
                Some(b' ' | b'\t' | b'\n' | b'\r') => self.position += 1,
                Some(b'/') if self.allows_comments => self.skip_comment()?,
                _ => return Ok(()),
            }
        }
    }

    fn skip_comment(&mut self) -> Result<(), String> {
        let rest = &self.text[self.position..];
        let length = if rest.starts_with("//") {
            rest.find(['\n', '\r']).unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            rest.find("*/").ok_or("unterminated comment")? + 2
        } else {
            return Err("expected a value, found /".to_owned());
        };
        self.position += length;
        Ok(())
    }

    fn value(&mut self, depth: usize) -> Result<Value, String> {
        if depth > DEPTH_MAX {
            return Err(format!("the JSON is nested more than {DEPTH_MAX} levels deep"));
        }
        self.skip_space()?;
        match self.peek() {
            Some(b'{') => self.object(depth),
            Some(b'[') => self.array(depth),
            Some(b'"') => Ok(Value::String(self.string()?)),
            Some(b'-' | b'0'..=b'9') => self.number(),
            Some(_) => self.literal(),
            None => Err("expected a value, found the end of the input".to_owned()),
        }
    }

    fn literal(&mut self) -> Result<Value, String> {
        for (literal, value) in [("null", Value::Null), ("true", Value::Bool(true)), ("false", Value::Bool(false))] {
            let rest = &self.text.as_bytes()[self.position..];
            let continues = rest.get(literal.len()).is_some_and(|byte| byte.is_ascii_alphanumeric() || *byte == b'_');
            if rest.starts_with(literal.as_bytes()) && !continues {
                self.position += literal.len();
                return Ok(value);
            }
        }
        Err("invalid JSON value".to_owned())
    }

    fn array(&mut self, depth: usize) -> Result<Value, String> {
        self.position += 1;
        let mut items = Vec::new();
        self.skip_space()?;
        if self.peek() == Some(b']') {
            self.position += 1;
            return Ok(Value::Array(items));
        }
        loop {
            self.spend(size_of::<Value>())?;
            items.push(self.value(depth + 1)?);
            self.skip_space()?;
            match self.peek() {
                Some(b',') => self.position += 1,
                Some(b']') => {
                    self.position += 1;
                    items.shrink_to_fit();
                    return Ok(Value::Array(items));
                }
                _ => return Err("expected a comma or ]".to_owned()),
            }
        }
    }

    fn object(&mut self, depth: usize) -> Result<Value, String> {
        self.position += 1;
        let mut members = Vec::new();
        self.skip_space()?;
        if self.peek() == Some(b'}') {
            self.position += 1;
            return Ok(Value::Object(members));
        }
        loop {
            self.skip_space()?;
            if self.peek() != Some(b'"') {
                return Err("expected a quoted property name".to_owned());
            }
            let name = self.string()?;
            self.skip_space()?;
            if self.peek() != Some(b':') {
                return Err("expected a colon".to_owned());
            }
            self.position += 1;
            self.spend(size_of::<(String, Value)>())?;
            members.push((name, self.value(depth + 1)?));
            self.skip_space()?;
            match self.peek() {
                Some(b',') => self.position += 1,
                Some(b'}') => {
                    self.position += 1;
                    return Ok(Value::Object(dedup_members(members)));
                }
                _ => return Err("expected a comma or }".to_owned()),
            }
        }
    }

    fn number(&mut self) -> Result<Value, String> {
        let start = self.position;
        if self.peek() == Some(b'-') {
            self.position += 1;
        }
        let leading_zero = self.peek() == Some(b'0');
        let whole = self.digits();
        if whole == 0 || leading_zero && whole > 1 {
            return Err("invalid number".to_owned());
        }
        if self.peek() == Some(b'.') {
            self.position += 1;
            if self.digits() == 0 {
                return Err("expected digits after the decimal point".to_owned());
            }
        }
        if let Some(b'e' | b'E') = self.peek() {
            self.position += 1;
            if let Some(b'+' | b'-') = self.peek() {
                self.position += 1;
            }
            if self.digits() == 0 {
                return Err("expected digits in the exponent".to_owned());
            }
        }
        self.spend(allocation_bytes(self.position - start))?;
        Ok(Value::Number(self.text[start..self.position].to_owned()))
    }

    fn digits(&mut self) -> usize {
        let start = self.position;
        while self.peek().is_some_and(|byte| byte.is_ascii_digit()) {
            self.position += 1;
        }
        self.position - start
    }

    fn string(&mut self) -> Result<String, String> {
        self.position += 1;
        let mut text = String::new();
        loop {
            let rest = &self.text[self.position..];
            let end = rest.bytes().position(|byte| byte < 0x20 || matches!(byte, b'"' | b'\\'));
            let end = end.ok_or("unterminated string")?;
            text.push_str(&rest[..end]);
            self.position += end;
            match self.peek() {
                Some(b'"') => {
                    self.position += 1;
                    text.shrink_to_fit();
                    self.spend(allocation_bytes(text.len()))?;
                    return Ok(text);
                }
                Some(b'\\') => text.push(self.escape()?),
                _ => return Err("control characters in a string must be escaped".to_owned()),
            }
        }
    }

    fn escape(&mut self) -> Result<char, String> {
        let letter = self.text.as_bytes().get(self.position + 1).copied();
        self.position += 2;
        Ok(match letter {
            Some(letter @ (b'"' | b'\\' | b'/')) => char::from(letter),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => {
                let first = self.utf16_unit()?;
                let is_high_surrogate = (0xd800..0xdc00).contains(&first);
                if is_high_surrogate && self.text.as_bytes()[self.position..].starts_with(b"\\u") {
                    self.position += 2;
                    let second = self.utf16_unit()?;
                    let pair = char::decode_utf16([first, second]).next().and_then(Result::ok);
                    return pair.ok_or_else(|| "unpaired surrogate in a Unicode escape".to_owned());
                }
                char::from_u32(u32::from(first)).ok_or("unpaired surrogate in a Unicode escape")?
            }
            _ => {
                self.position -= 1;
                return Err("invalid escape sequence".to_owned());
            }
        })
    }

    fn utf16_unit(&mut self) -> Result<u16, String> {
        let digits = self.text.as_bytes().get(self.position..self.position + 4);
        let digits = digits.filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let digits = digits.and_then(|digits| std::str::from_utf8(digits).ok());
        let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
        let unit = unit.ok_or("expected four hexadecimal digits")?;
        self.position += 4;
        Ok(unit)
    }
}

/// Removes duplicate names as an insertion-ordered map would: the last value takes the first position.
fn dedup_members(mut members: Vec<(String, Value)>) -> Vec<(String, Value)> {
    if members.len() > LINEAR_SEARCH_MAX {
        // Return early in the common case of a large object without duplicates, to avoid copying its members.
        let names: HashSet<&str> = members.iter().map(|(name, _)| name.as_str()).collect();
        if names.len() == members.len() {
            members.shrink_to_fit();
            return members;
        }
    }
    let mut kept: Vec<(String, Value)> = Vec::with_capacity(members.len());
    if members.len() <= LINEAR_SEARCH_MAX {
        for (name, value) in members {
            match kept.iter_mut().find(|(other, _)| *other == name) {
                Some((_, earlier)) => *earlier = value,
                None => kept.push((name, value)),
            }
        }
        return kept;
    }
    let mut indexes = HashMap::with_capacity(members.len());
    for (name, value) in members {
        match indexes.get(&name) {
            Some(index) => {
                let (_, earlier): &mut (String, Value) = &mut kept[*index];
                *earlier = value;
            }
            None => {
                indexes.insert(name.clone(), kept.len());
                kept.push((name, value));
            }
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(text: &str) -> String {
        Value::parse(text).unwrap().to_string()
    }

    #[test]
    fn member_order_and_number_digits_are_preserved() {
        assert_eq!(
            printed(" { \"b\" : 1.10 , \"a\" : [ -0 , 1e2, true , null ] } "),
            r#"{"b":1.10,"a":[-0,1e2,true,null]}"#
        );
        assert_eq!(printed(r#"{"a":1,"b":2,"a":3}"#), r#"{"a":3,"b":2}"#);
    }

    #[test]
    fn only_required_escapes_are_printed() {
        assert_eq!(printed(r#""\u00e9\/\u0001\n\ud83d\ude00\"""#), "\"é/\\u0001\\n😀\\\"\"");
    }

    #[test]
    fn duplicate_names_are_removed_in_large_objects() {
        let many: Vec<String> = (0..40).map(|at| format!("\"{}\":{at}", at % 20)).collect();
        let value = Value::parse(&format!("{{{}}}", many.join(","))).unwrap();
        assert_eq!(value.members().len(), 20);
        assert_eq!(value.get("3"), Some(&Value::Number("23".to_owned())));
    }

    #[test]
    fn invalid_json_is_rejected_with_line_and_column() {
        let cases = [
            ("", 1, 1),
            ("{", 1, 2),
            ("[1,]", 1, 4),
            ("{\"a\":01}", 1, 8),
            ("nul", 1, 1),
            ("nullx", 1, 1),
            ("1 2", 1, 3),
            ("[\n 'a']", 2, 2),
            ("\"\\x\"", 1, 3),
            ("\"\\ud800\"", 1, 8),
            ("\"é", 1, 2),
            ("/* a */ 1", 1, 1),
            ("1.", 1, 3),
        ];
        for (text, line, column) in cases {
            let error = Value::parse(text).expect_err(text);
            assert_eq!((error.line, error.column), (line, column), "{text}: {error}");
        }
        let deep = "[".repeat(100_000);
        assert!(Value::parse(&deep).unwrap_err().reason.contains("levels"));
    }

    #[test]
    fn comments_are_skipped_when_allowed() {
        let parse = |text| Value::parse_with_comments(text, &Budget::for_input(0));
        assert_eq!(parse("/* a */ [1, // one\n 2]").unwrap().to_string(), "[1,2]");
        assert_eq!(parse("// a\r[1, // one\r\n 2]").unwrap().to_string(), "[1,2]");
        assert!(parse("/* a").is_err());
    }
}
