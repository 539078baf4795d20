//! The tokenizer for `.proto` files.

use super::model::Dialect;
use crate::{Budget, Invalid};

pub(super) type Read<T> = Result<T, Invalid>;

/// A position in a text. The reader accepts what protoc accepts, and what Java's library accepts.
pub(super) struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// A line feed, as for protoc, unless the file's lines end with carriage returns alone.
    line_end: char,
    dialect: Dialect,
    budget: &'a Budget,
    /// The length of the full name of the package or message that is being read.
    pub(super) scope_bytes: usize,
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str, dialect: Dialect, budget: &'a Budget) -> Reader<'a> {
        let lines = text.trim_end();
        let line_end = if lines.contains('\r') && !lines.contains('\n') { '\r' } else { '\n' };
        Reader { text, at: 0, line_end, dialect, budget, scope_bytes: 0 }
    }

    /// Charges the memory of a part of the model.
    pub(super) fn spend(&self, bytes: usize) -> Read<()> {
        self.budget.spend(bytes)
    }

    pub(super) fn spent_bytes(&self) -> usize {
        self.budget.spent_bytes()
    }

    pub(super) fn at(&self) -> usize {
        self.at
    }

    pub(super) fn wrong<T>(&self, why: &str) -> Read<T> {
        self.wrong_at(self.at, why)
    }

    pub(super) fn wrong_at<T>(&self, at: usize, why: &str) -> Read<T> {
        let before = &self.text[..self.text.floor_char_boundary(at)];
        let line_start = before.rfind(self.line_end).map_or(0, |at| at + 1);
        let line = before.matches(self.line_end).count() + 1;
        Err(Invalid(format!("line {line}, column {}: {why}", before[line_start..].chars().count() + 1)))
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Skips whitespace and comments. Returns true at the end of the text.
    pub(super) fn is_at_end(&mut self) -> Read<bool> {
        while let Some(byte) = self.byte() {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' | 0x0b | 0x0c => self.at += 1,
                b'/' => self.skip_comment()?,
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    fn skip_comment(&mut self) -> Read<()> {
        let rest = &self.text[self.at..];
        if rest.starts_with("//") {
            self.at += rest.find(self.line_end).map_or(rest.len(), |end| end + 1);
        } else if let Some(body) = rest.strip_prefix("/*") {
            match body.find("*/") {
                Some(end) => self.at += end + 4,
                None => return self.wrong("unterminated comment"),
            }
        } else {
            return self.wrong("a comment must start with // or /*");
        }
        Ok(())
    }

    /// Returns the next significant byte without consuming it.
    pub(super) fn peek(&mut self) -> Read<u8> {
        if self.is_at_end()? {
            return self.wrong("unexpected end of input");
        }
        Ok(self.text.as_bytes()[self.at])
    }

    pub(super) fn take(&mut self) -> Read<u8> {
        let byte = self.peek()?;
        self.at += 1;
        Ok(byte)
    }

    pub(super) fn take_if(&mut self, wanted: u8) -> Read<bool> {
        let is_there = self.peek()? == wanted;
        self.at += usize::from(is_there);
        Ok(is_there)
    }

    pub(super) fn require(&mut self, wanted: u8) -> Read<()> {
        if self.take_if(wanted)? {
            return Ok(());
        }
        let found = self.text[self.at..].chars().next().unwrap_or_default();
        self.wrong(&format!("expected '{}', found '{found}'", char::from(wanted)))
    }

    pub(super) fn word(&mut self) -> Read<&'a str> {
        self.is_at_end()?;
        let rest = &self.text[self.at..];
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
        let length = rest.bytes().take_while(|byte| is_part(byte)).count();
        if length == 0 {
            return self.wrong("expected an identifier");
        }
        self.at += length;
        Ok(&rest[..length])
    }

    /// Whether one of these words comes next. Nothing is consumed.
    pub(super) fn is_at_word(&mut self, words: &[&str]) -> bool {
        let at = self.at;
        // Check first, because a failed read scans the text for its line number.
        let is_there = self.is_at_end() == Ok(false)
            && self.byte().is_some_and(|byte| byte.is_ascii_alphabetic())
            && self.word().is_ok_and(|word| words.contains(&word));
        self.at = at;
        is_there
    }

    /// Reads the rest of a dotted name. Whitespace and comments may surround the dots.
    pub(super) fn rest_of_dotted(&mut self, first: &str) -> Read<String> {
        let mut name = first.to_owned();
        while name.ends_with('.') || self.peek()? == b'.' {
            name.push_str(self.word()?);
        }
        Ok(name)
    }

    /// A word, or a name in parentheses or brackets. In brackets it may be the type URL of an `Any`.
    pub(super) fn name(&mut self) -> Read<String> {
        let close = match self.peek()? {
            b'(' => b')',
            b'[' => b']',
            _ => return self.word().map(str::to_owned),
        };
        self.at += 1;
        let mut name = String::new();
        loop {
            name.push_str(self.word()?);
            let rest = self.text[self.at..].trim_start();
            if close == b']' && rest.starts_with('/') && !rest[1..].starts_with(['/', '*']) {
                self.at = self.text.len() - rest.len() + 1;
                name.push('/');
            } else if !name.ends_with('.') && self.peek()? != b'.' {
                self.require(close)?;
                return Ok(name);
            }
        }
    }

    /// Reads a number or identifier as written, dropping any whitespace after its sign.
    pub(super) fn literal(&mut self) -> Read<String> {
        let mut text = self.word()?.to_owned();
        if text == "-" && matches!(self.peek()?, b'.' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z') {
            text.push_str(self.word()?);
        }
        let is_number = text.trim_start_matches(['-', '.']).starts_with(|first: char| first.is_ascii_digit());
        if is_number && text.ends_with(['e', 'E']) && self.byte() == Some(b'+') {
            self.at += 1;
            text.push('+');
            text.push_str(self.word()?);
        }
        Ok(text)
    }

    pub(super) fn number(&mut self) -> Read<i32> {
        let at = self.at;
        let word = self.literal()?;
        let (sign, digits) = word.strip_prefix('-').map_or(("", word.as_str()), |digits| ("-", digits));
        let is_octal = digits.starts_with('0') && digits.bytes().all(|digit| matches!(digit, b'0'..=b'7'));
        let number = match digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
            Some(digits) => i32::from_str_radix(&format!("{sign}{digits}"), 16),
            None if is_octal && self.dialect == Dialect::Protoc => i32::from_str_radix(&word, 8),
            None => word.parse(),
        };
        number.or_else(|_| self.wrong_at(at, &format!("expected an integer, found {word}")))
    }

    pub(super) fn is_at_quote(&mut self) -> Read<bool> {
        Ok(matches!(self.peek()?, b'"' | b'\''))
    }

    /// A string literal that is used as a name.
    pub(super) fn quoted(&mut self) -> Read<String> {
        Ok(String::from_utf8_lossy(&self.quoted_bytes()?).into_owned())
    }

    /// Reads a string literal, concatenating adjacent ones.
    pub(super) fn quoted_bytes(&mut self) -> Read<Vec<u8>> {
        let start = self.at;
        let mut bytes = Vec::new();
        if !self.is_at_quote()? {
            return self.wrong("expected a quoted string");
        }
        while self.is_at_quote()? {
            let quote = self.take()?;
            loop {
                let rest = &self.text.as_bytes()[self.at..];
                let Some(end) = rest.iter().position(|byte| *byte == quote || *byte == b'\\') else {
                    return self.wrong_at(start, "unterminated string");
                };
                bytes.extend_from_slice(&rest[..end]);
                self.at += end + 1;
                if rest[end] == quote {
                    break;
                }
                self.escape(&mut bytes)?;
            }
        }
        bytes.shrink_to_fit();
        Ok(bytes)
    }

    /// Appends the bytes of the escape sequence whose backslash was read.
    fn escape(&mut self, bytes: &mut Vec<u8>) -> Read<()> {
        let Some(letter) = self.text[self.at..].chars().next() else {
            return self.wrong("unexpected end of input");
        };
        let character = match letter {
            'x' | 'X' | '0'..='7' => {
                let code = self.numeric_escape(!letter.is_ascii_digit())?;
                if self.dialect == Dialect::Protoc {
                    bytes.push(code as u8);
                    return Ok(());
                }
                // Java's library treats the byte as a code point.
                char::from_u32(code).unwrap_or_default()
            }
            _ => {
                self.at += letter.len_utf8();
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

    fn numeric_escape(&mut self, is_hexadecimal: bool) -> Read<u32> {
        let (radix, digits_max) = if is_hexadecimal { (16, 2) } else { (8, 3) };
        self.at += usize::from(is_hexadecimal);
        let digits = self.text[self.at..].chars().take(digits_max);
        let digits: Vec<u32> = digits.map_while(|digit| digit.to_digit(radix)).collect();
        self.at += digits.len();
        if digits.is_empty() {
            return self.wrong("expected hexadecimal digits after \\x");
        }
        Ok(digits.iter().fold(0, |code, digit| code * radix + digit))
    }

    /// The code point after `\u` or `\U`, joined with a following low surrogate. `None` if no valid digits follow.
    fn unicode_escape(&mut self, letter: char) -> Option<u32> {
        let text = self.text;
        let code_at = |at: usize, length: usize| {
            let digits =
                text.get(at..at + length).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
            u32::from_str_radix(digits?, 16).ok()
        };
        let length = if letter == 'u' { 4 } else { 8 };
        let code = code_at(self.at, length).filter(|code| *code <= u32::from(char::MAX))?;
        self.at += length;
        let is_high_surrogate = (0xd800..0xdc00).contains(&code) && text[self.at..].starts_with("\\u");
        match code_at(self.at + 2, 4).filter(|low| is_high_surrogate && (0xdc00..0xe000).contains(low)) {
            Some(low) => {
                self.at += 6;
                Some(0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00))
            }
            None => Some(code),
        }
    }
}

/// Appends UTF-8. An unpaired surrogate gets three bytes, as from protoc.
fn push_code_point(bytes: &mut Vec<u8>, code: u32) {
    match char::from_u32(code) {
        Some(character) => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        None => bytes.extend([0xe0 | code >> 12, 0x80 | code >> 6 & 0x3f, 0x80 | code & 0x3f].map(|byte| byte as u8)),
    }
}
