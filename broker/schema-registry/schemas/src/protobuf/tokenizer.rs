//! The tokenizer for `.proto` files.

use super::model::Dialect;
use crate::{Budget, SchemaError};

pub(super) type ParseResult<T> = Result<T, SchemaError>;

/// Reads tokens from the text of a `.proto` file. It accepts everything that either protoc or Confluent's Java parser
/// accepts.
pub(super) struct Tokenizer<'a> {
    text: &'a str,
    position: usize,
    /// The character that ends a line: a line feed, as in protoc, unless the file's lines end with carriage returns
    /// alone.
    line_end: char,
    dialect: Dialect,
    budget: &'a Budget,
    /// The length of the full name of the package or message that is being read. The parser uses it to charge `budget`
    /// for the full names of the elements inside.
    pub(super) scope_bytes: usize,
}

impl<'a> Tokenizer<'a> {
    pub(super) fn new(text: &'a str, dialect: Dialect, budget: &'a Budget) -> Tokenizer<'a> {
        let lines = text.trim_end();
        let line_end = if lines.contains('\r') && !lines.contains('\n') { '\r' } else { '\n' };
        Tokenizer { text, position: 0, line_end, dialect, budget, scope_bytes: 0 }
    }

    /// Charges the memory budget for a part of the parsed file.
    pub(super) fn spend(&self, bytes: usize) -> ParseResult<()> {
        self.budget.spend(bytes)
    }

    pub(super) fn spent_bytes(&self) -> usize {
        self.budget.spent_bytes()
    }

    pub(super) fn position(&self) -> usize {
        self.position
    }

    pub(super) fn error<T>(&self, reason: &str) -> ParseResult<T> {
        self.error_at(self.position, reason)
    }

    pub(super) fn error_at<T>(&self, position: usize, reason: &str) -> ParseResult<T> {
        let before = &self.text[..self.text.floor_char_boundary(position)];
        let line_start = before.rfind(self.line_end).map_or(0, |position| position + 1);
        let line = before.matches(self.line_end).count() + 1;
        Err(SchemaError(format!("line {line}, column {}: {reason}", before[line_start..].chars().count() + 1)))
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.position).copied()
    }

    /// Skips whitespace and comments. Returns true at the end of the text.
    pub(super) fn is_at_end(&mut self) -> ParseResult<bool> {
        while let Some(byte) = self.byte() {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' | 0x0b | 0x0c => self.position += 1,
                b'/' => self.skip_comment()?,
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    fn skip_comment(&mut self) -> ParseResult<()> {
        let rest = &self.text[self.position..];
        if rest.starts_with("//") {
            self.position += rest.find(self.line_end).map_or(rest.len(), |end| end + 1);
        } else if let Some(body) = rest.strip_prefix("/*") {
            match body.find("*/") {
                Some(end) => self.position += end + 4,
                None => return self.error("unterminated comment"),
            }
        } else {
            return self.error("a comment must start with // or /*");
        }
        Ok(())
    }

    /// Skips whitespace and comments, and returns the next byte without consuming it.
    pub(super) fn peek(&mut self) -> ParseResult<u8> {
        if self.is_at_end()? {
            return self.error("unexpected end of input");
        }
        Ok(self.text.as_bytes()[self.position])
    }

    pub(super) fn take(&mut self) -> ParseResult<u8> {
        let byte = self.peek()?;
        self.position += 1;
        Ok(byte)
    }

    pub(super) fn take_if(&mut self, expected: u8) -> ParseResult<bool> {
        let is_match = self.peek()? == expected;
        self.position += usize::from(is_match);
        Ok(is_match)
    }

    pub(super) fn expect_byte(&mut self, expected: u8) -> ParseResult<()> {
        if self.take_if(expected)? {
            return Ok(());
        }
        let found = self.text[self.position..].chars().next().unwrap_or_default();
        self.error(&format!("expected '{}', found '{found}'", char::from(expected)))
    }

    pub(super) fn word(&mut self) -> ParseResult<&'a str> {
        self.is_at_end()?;
        let rest = &self.text[self.position..];
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
        let length = rest.bytes().take_while(|byte| is_part(byte)).count();
        if length == 0 {
            return self.error("expected an identifier");
        }
        self.position += length;
        Ok(&rest[..length])
    }

    /// Whether one of these words comes next. Nothing is consumed.
    pub(super) fn is_at_word(&mut self, words: &[&str]) -> bool {
        let position = self.position;
        // Check for a letter before calling `word`, because building its error scans the text for the line number.
        let is_match = self.is_at_end() == Ok(false)
            && self.byte().is_some_and(|byte| byte.is_ascii_alphabetic())
            && self.word().is_ok_and(|word| words.contains(&word));
        self.position = position;
        is_match
    }

    /// Reads the rest of a dotted name. Whitespace and comments may surround the dots.
    pub(super) fn dotted_name(&mut self, first: &str) -> ParseResult<String> {
        let mut name = first.to_owned();
        while name.ends_with('.') || self.peek()? == b'.' {
            name.push_str(self.word()?);
        }
        Ok(name)
    }

    /// Reads a word, or a name in parentheses or brackets. A name in brackets may be the type URL of an `Any`.
    pub(super) fn name(&mut self) -> ParseResult<String> {
        let close = match self.peek()? {
            b'(' => b')',
            b'[' => b']',
            _ => return self.word().map(str::to_owned),
        };
        self.position += 1;
        let mut name = String::new();
        loop {
            name.push_str(self.word()?);
            let rest = self.text[self.position..].trim_start();
            if close == b']' && rest.starts_with('/') && !rest[1..].starts_with(['/', '*']) {
                self.position = self.text.len() - rest.len() + 1;
                name.push('/');
            } else if !name.ends_with('.') && self.peek()? != b'.' {
                self.expect_byte(close)?;
                return Ok(name);
            }
        }
    }

    /// Reads a number or identifier as written, dropping any whitespace after its sign.
    pub(super) fn literal(&mut self) -> ParseResult<String> {
        let mut text = self.word()?.to_owned();
        if text == "-" && matches!(self.peek()?, b'.' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z') {
            text.push_str(self.word()?);
        }
        let is_number = text.trim_start_matches(['-', '.']).starts_with(|first: char| first.is_ascii_digit());
        if is_number && text.ends_with(['e', 'E']) && self.byte() == Some(b'+') {
            self.position += 1;
            text.push('+');
            text.push_str(self.word()?);
        }
        Ok(text)
    }

    pub(super) fn number(&mut self) -> ParseResult<i32> {
        let position = self.position;
        let word = self.literal()?;
        let (sign, digits) = word.strip_prefix('-').map_or(("", word.as_str()), |digits| ("-", digits));
        let is_octal = digits.starts_with('0') && digits.bytes().all(|digit| matches!(digit, b'0'..=b'7'));
        let number = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
            Some(digits) => i32::from_str_radix(&format!("{sign}{digits}"), 16),
            None if is_octal && self.dialect == Dialect::Protoc => i32::from_str_radix(&word, 8),
            None => word.parse(),
        };
        number.or_else(|_| self.error_at(position, &format!("expected an integer, found {word}")))
    }

    pub(super) fn is_at_quote(&mut self) -> ParseResult<bool> {
        Ok(matches!(self.peek()?, b'"' | b'\''))
    }

    /// Reads a string literal that is used as a name.
    pub(super) fn quoted(&mut self) -> ParseResult<String> {
        Ok(String::from_utf8_lossy(&self.quoted_bytes()?).into_owned())
    }

    /// Reads a string literal, concatenating adjacent ones.
    pub(super) fn quoted_bytes(&mut self) -> ParseResult<Vec<u8>> {
        let start = self.position;
        let mut bytes = Vec::new();
        if !self.is_at_quote()? {
            return self.error("expected a quoted string");
        }
        while self.is_at_quote()? {
            let quote = self.take()?;
            loop {
                let rest = &self.text.as_bytes()[self.position..];
                let Some(end) = rest.iter().position(|byte| *byte == quote || *byte == b'\\') else {
                    return self.error_at(start, "unterminated string");
                };
                bytes.extend_from_slice(&rest[..end]);
                self.position += end + 1;
                if rest[end] == quote {
                    break;
                }
                self.escape(&mut bytes)?;
            }
        }
        bytes.shrink_to_fit();
        Ok(bytes)
    }

    /// Reads an escape sequence and appends the bytes that it stands for. The caller has already consumed the
    /// backslash.
    fn escape(&mut self, bytes: &mut Vec<u8>) -> ParseResult<()> {
        let Some(letter) = self.text[self.position..].chars().next() else {
            return self.error("unexpected end of input");
        };
        let character = match letter {
            'x' | 'X' | '0'..='7' => {
                let code = self.numeric_escape(!letter.is_ascii_digit())?;
                if self.dialect == Dialect::Protoc {
                    bytes.push(code as u8);
                    return Ok(());
                }
                // Unlike protoc, Confluent's Java parser treats the escaped value as a code point instead of a byte.
                char::from_u32(code).unwrap_or_default()
            }
            _ => {
                self.position += letter.len_utf8();
                match letter {
                    'u' | 'U' if self.dialect == Dialect::Protoc => match self.unicode_escape(letter) {
                        Some(code) => {
                            push_code_point(bytes, code);
                            return Ok(());
                        }
                        None => letter,
                    },
                    'a' => '\u{7}',
                    'b' => '\u{8}',
                    'f' => '\u{c}',
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    'v' => '\u{b}',
                    other => other,
                }
            }
        };
        push_code_point(bytes, character.into());
        Ok(())
    }

    fn numeric_escape(&mut self, is_hexadecimal: bool) -> ParseResult<u32> {
        let (radix, digits_max) = if is_hexadecimal { (16, 2) } else { (8, 3) };
        self.position += usize::from(is_hexadecimal);
        let digits = self.text[self.position..].chars().take(digits_max);
        let digits: Vec<u32> = digits.map_while(|digit| digit.to_digit(radix)).collect();
        self.position += digits.len();
        if digits.is_empty() {
            return self.error("expected hexadecimal digits after \\x");
        }
        Ok(digits.iter().fold(0, |code, digit| code * radix + digit))
    }

    /// Reads the code point after `\u` or `\U`. If it is a high surrogate that is followed by an escaped low surrogate,
    /// combines the two. Returns `None` if no valid digits follow.
    fn unicode_escape(&mut self, letter: char) -> Option<u32> {
        let text = self.text;
        let code_at = |position: usize, length: usize| {
            let digits = text
                .get(position..position + length)
                .filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
            u32::from_str_radix(digits?, 16).ok()
        };
        let length = if letter == 'u' { 4 } else { 8 };
        let code = code_at(self.position, length).filter(|code| *code <= u32::from(char::MAX))?;
        self.position += length;
        let is_high_surrogate = (0xd800..0xdc00).contains(&code) && text[self.position..].starts_with("\\u");
        match code_at(self.position + 2, 4).filter(|low| is_high_surrogate && (0xdc00..0xe000).contains(low)) {
            Some(low) => {
                self.position += 6;
                Some(0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00))
            }
            None => Some(code),
        }
    }
}

/// Appends a code point as UTF-8. An unpaired surrogate is encoded in three bytes, as protoc does.
fn push_code_point(bytes: &mut Vec<u8>, code: u32) {
    match char::from_u32(code) {
        Some(character) => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        None => bytes.extend([0xe0 | code >> 12, 0x80 | code >> 6 & 0x3f, 0x80 | code & 0x3f].map(|byte| byte as u8)),
    }
}
