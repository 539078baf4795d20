//! Translates RE2 syntax to the subset that `regex-lite` supports.
//!
//! Both syntaxes have the same structure, so a single pass rewrites the pattern token by token. The translator tracks
//! the context that a token depends on: the active flags and whether there is an operand to repeat.

use std::collections::BTreeSet;

use super::PatternError;
use super::char_set::CharSet;
use super::named_classes;

/// An error message, worded as in RE2.
type SyntaxError = &'static str;

const INVALID_RANGE: SyntaxError = "invalid character class range";
const INVALID_ESCAPE: SyntaxError = "invalid escape sequence";
const INVALID_NAME: SyntaxError = "invalid named capture";
const INVALID_FLAGS: SyntaxError = "invalid or unsupported Perl syntax";
const INVALID_REPETITION: SyntaxError = "invalid nested repetition operator";
const INVALID_COUNT: SyntaxError = "invalid repeat count";
const MISSING_BRACKET: SyntaxError = "missing closing ]";
const MISSING_PAREN: SyntaxError = "missing closing )";
const UNEXPECTED_PAREN: SyntaxError = "unexpected )";
const NOTHING_TO_REPEAT: SyntaxError = "missing argument to repetition operator";
const TRAILING_BACKSLASH: SyntaxError = "trailing backslash at end of expression";
const DUPLICATE_NAME: SyntaxError = "duplicate capture group name";

/// The maximum repetition count.
const MAX_COUNT: u32 = 1000;
/// The maximum number of digits in a repetition count.
const MAX_COUNT_DIGITS: usize = 8;

/// The flags set by `(?ims)`. Greediness is not tracked, because it does not affect whether the entire text matches.
#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    is_multiline: bool,
    dot_matches_newline: bool,
}

/// The last operand in the current expression or group.
#[derive(Clone, Copy)]
enum LastOperand {
    /// There is no operand to repeat.
    Nothing,
    /// An operand that starts at this output position.
    Atom(usize),
    /// An operand that starts at this output position and already has a repetition operator.
    Repeated(usize),
}

/// A parenthesized group whose `)` has not been reached yet.
struct Group {
    /// The group's start position in the output.
    start: usize,
    /// The flags to restore when the group closes.
    flags: Flags,
}

struct Translator<'a> {
    rest: &'a str,
    out: String,
    flags: Flags,
    groups: Vec<Group>,
    names: BTreeSet<&'a str>,
    last: LastOperand,
    /// Whether the immediately preceding token is a repetition operator.
    follows_repetition: bool,
    /// Whether the remaining input may contain `:]`. Avoids rescanning it for every `[:`.
    may_contain_posix_class_end: bool,
}

/// Translates a pattern for `regex-lite`, which enforces the limits on compiled size and nesting.
///
/// # Errors
/// The pattern is invalid, or the translation is longer than `max_bytes`.
pub(super) fn translate(pattern: &str, max_bytes: usize) -> Result<String, PatternError> {
    let mut translator = Translator {
        rest: pattern,
        out: String::with_capacity(pattern.len()),
        flags: Flags::default(),
        groups: Vec::new(),
        names: BTreeSet::new(),
        last: LastOperand::Nothing,
        follows_repetition: false,
        may_contain_posix_class_end: true,
    };
    let invalid = |message: SyntaxError| PatternError::Invalid(message.to_owned());
    while let Some(next) = translator.take() {
        translator.follows_repetition = translator.token(next).map_err(invalid)?;
        if translator.out.len() > max_bytes {
            return Err(PatternError::too_large());
        }
    }
    if translator.groups.is_empty() { Ok(translator.out) } else { Err(invalid(MISSING_PAREN)) }
}

impl<'a> Translator<'a> {
    fn take(&mut self) -> Option<char> {
        let mut rest = self.rest.chars();
        let next = rest.next()?;
        self.rest = rest.as_str();
        Some(next)
    }

    fn take_if(&mut self, expected: &str) -> bool {
        let rest = self.rest.strip_prefix(expected);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Consumes the input through `end` and returns the text before it.
    fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let (before, after) = self.rest.split_once(end)?;
        self.rest = after;
        Some(before)
    }

    /// Translates one token. Returns whether it counts as a repetition operator.
    fn token(&mut self, next: char) -> Result<bool, SyntaxError> {
        match next {
            '(' => self.open_group()?,
            ')' => self.close_group()?,
            '|' => {
                self.out.push('|');
                self.last = LastOperand::Nothing;
            }
            '^' => self.write(if self.flags.is_multiline { "(?m:^)" } else { r"\A" }),
            '$' => self.write(if self.flags.is_multiline { "(?m:$)" } else { r"\z" }),
            '.' => self.write(if self.flags.dot_matches_newline { "(?s:.)" } else { r"[^\n]" }),
            '[' => {
                let class = self.class()?;
                self.write_set(&class);
            }
            '\\' => self.escaped()?,
            '*' | '+' | '?' => {
                self.repeat(next.encode_utf8(&mut [0; 4]))?;
                return Ok(true);
            }
            '{' => match self.count()? {
                Some(count) => {
                    self.repeat(&count)?;
                    return Ok(true);
                }
                None => {
                    self.literal('{');
                    // Count the literal `{` as a repetition operator. RE2/J does so too, and therefore rejects a
                    // repetition that follows it.
                    return Ok(true);
                }
            },
            literal => self.literal(literal),
        }
        Ok(false)
    }

    fn write(&mut self, atom: &str) {
        self.last = LastOperand::Atom(self.out.len());
        self.out.push_str(atom);
    }

    fn write_set(&mut self, set: &CharSet) {
        self.last = LastOperand::Atom(self.out.len());
        set.write(&mut self.out);
    }

    fn literal(&mut self, character: char) {
        if character.is_ascii_alphanumeric() && !self.flags.ignores_case {
            self.write(character.encode_utf8(&mut [0; 4]));
        } else {
            let set = self.fold_and_negate(CharSet::range(character.into(), character.into()), false);
            self.write_set(&set);
        }
    }

    /// Adds the other-case characters to `set` if the `i` flag is on, and then negates the set if `is_negated`.
    fn fold_and_negate(&self, set: CharSet, is_negated: bool) -> CharSet {
        let set = if self.flags.ignores_case { set.folded() } else { set };
        if is_negated { set.negated() } else { set }
    }

    fn repeat(&mut self, operator: &str) -> Result<(), SyntaxError> {
        self.take_if("?");
        if self.follows_repetition {
            return Err(INVALID_REPETITION);
        }
        let start = match self.last {
            LastOperand::Nothing => return Err(NOTHING_TO_REPEAT),
            LastOperand::Atom(start) => start,
            // RE2 allows two repetition operators with flags between them, as in `a*(?i)*`. The output omits the flags,
            // so the first repetition must be wrapped in a group.
            LastOperand::Repeated(start) => {
                self.out.insert_str(start, "(?:");
                self.out.push(')');
                start
            }
        };
        self.out.push_str(operator);
        self.last = LastOperand::Repeated(start);
        Ok(())
    }

    /// Parses a count such as `{2}`, `{2,}` or `{2,3}` after `{`. Returns `None` if the brace is a literal.
    fn count(&mut self) -> Result<Option<String>, SyntaxError> {
        let end = self.rest.find(|next: char| !next.is_ascii_digit() && next != ',').unwrap_or(self.rest.len());
        let (inside, after) = self.rest.split_at(end);
        let Some(after) = after.strip_prefix('}') else { return Ok(None) };
        let (min, max) = inside.split_once(',').map_or((inside, None), |(min, max)| (min, Some(max)));
        let is_number = |text: &str| {
            let is_plain = text.len() == 1 || !text.starts_with('0');
            !text.is_empty() && is_plain && text.bytes().all(|byte| byte.is_ascii_digit())
        };
        if !is_number(min) || max.is_some_and(|max| !max.is_empty() && !is_number(max)) {
            return Ok(None);
        }
        let value =
            |text: &str| text.parse().ok().filter(|count| text.len() <= MAX_COUNT_DIGITS && *count <= MAX_COUNT);
        let min: u32 = value(min).ok_or(INVALID_COUNT)?;
        if let Some(max) = max.filter(|max| !max.is_empty())
            && value(max).ok_or(INVALID_COUNT)? < min
        {
            return Err(INVALID_COUNT);
        }
        self.rest = after;
        Ok(Some(format!("{{{inside}}}")))
    }

    /// Parses what follows `(`: the start of a group, or flags for the rest of the enclosing group.
    fn open_group(&mut self) -> Result<(), SyntaxError> {
        let mut inner_flags = self.flags;
        if self.take_if("?P<") || self.take_if("?<") {
            let name = self.take_until(">").ok_or(INVALID_NAME)?;
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                return Err(INVALID_NAME);
            }
            if !self.names.insert(name) {
                return Err(DUPLICATE_NAME);
            }
        } else if self.take_if("?") {
            let opens_group;
            (inner_flags, opens_group) = self.flags()?;
            if !opens_group {
                self.flags = inner_flags;
                return Ok(());
            }
        }
        self.groups.push(Group { start: self.out.len(), flags: self.flags });
        self.flags = inner_flags;
        self.out.push_str("(?:");
        self.last = LastOperand::Nothing;
        Ok(())
    }

    /// Parses the flags after `(?`. Also returns whether they end in `:`, which opens a group, rather than `)`.
    fn flags(&mut self) -> Result<(Flags, bool), SyntaxError> {
        let mut flags = self.flags;
        let (mut is_on, mut is_complete) = (true, true);
        loop {
            match self.take().ok_or(INVALID_FLAGS)? {
                'i' => flags.ignores_case = is_on,
                'm' => flags.is_multiline = is_on,
                's' => flags.dot_matches_newline = is_on,
                'U' => {}
                '-' if is_on => {
                    (is_on, is_complete) = (false, false);
                    continue;
                }
                end @ (':' | ')') if is_complete => return Ok((flags, end == ':')),
                _ => return Err(INVALID_FLAGS),
            }
            is_complete = true;
        }
    }

    fn close_group(&mut self) -> Result<(), SyntaxError> {
        let Group { start, flags } = self.groups.pop().ok_or(UNEXPECTED_PAREN)?;
        self.out.push(')');
        (self.last, self.flags) = (LastOperand::Atom(start), flags);
        Ok(())
    }

    /// Translates an escape sequence outside a class.
    fn escaped(&mut self) -> Result<(), SyntaxError> {
        if self.take_if("Q") {
            let quoted = self.take_until(r"\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
            quoted.chars().for_each(|character| self.literal(character));
        } else if self.take_if("A") {
            self.write(r"\A");
        } else if self.take_if("z") {
            self.write(r"\z");
        } else if self.take_if("b") {
            self.write(r"\b");
        } else if self.take_if("B") {
            self.write(r"\B");
        } else if let Some(set) = self.escaped_class()? {
            self.write_set(&set);
        } else {
            let code = self.escaped_character()?;
            let set = self.fold_and_negate(CharSet::range(code, code), false);
            self.write_set(&set);
        }
        Ok(())
    }

    /// Parses a class escape such as `\d` or `\pL` after the backslash. Returns `None` for any other escape.
    fn escaped_class(&mut self) -> Result<Option<CharSet>, SyntaxError> {
        let Some(letter) = self.rest.chars().next() else { return Ok(None) };
        let is_negated = letter.is_ascii_uppercase();
        if let Some(set) = named_classes::perl(letter.to_ascii_lowercase()) {
            self.take();
            return Ok(Some(self.fold_and_negate(set, is_negated)));
        }
        if !matches!(letter, 'p' | 'P') {
            return Ok(None);
        }
        self.take();
        let name = if self.take_if("{") {
            self.take_until("}")
        } else {
            let rest = self.rest;
            self.take().map(|letter| &rest[..letter.len_utf8()])
        };
        let name = name.ok_or(INVALID_RANGE)?;
        let plain = name.strip_prefix('^');
        let set = named_classes::unicode(plain.unwrap_or(name)).ok_or(INVALID_RANGE)?;
        let set = if self.flags.ignores_case { set.folded_in_ascii() } else { set };
        Ok(Some(if is_negated != plain.is_some() { set.negated() } else { set }))
    }

    /// Parses a single-character escape after the backslash.
    fn escaped_character(&mut self) -> Result<u32, SyntaxError> {
        let next = self.take().ok_or(TRAILING_BACKSLASH)?;
        Ok(match next {
            // Reject a single digit such as `\1`: it is a backreference, which cannot be matched in linear time.
            '1'..='7' if !self.rest.starts_with(|digit: char| digit.is_digit(8)) => return Err(INVALID_ESCAPE),
            '0'..='7' => {
                let mut code = next.to_digit(8).unwrap_or(0);
                for _ in 0..2 {
                    let Some(digit) = self.rest.chars().next().and_then(|digit| digit.to_digit(8)) else { break };
                    self.take();
                    code = code * 8 + digit;
                }
                code
            }
            'x' => return self.hexadecimal().ok_or(INVALID_ESCAPE),
            'a' => 0x07,
            'f' => 0x0c,
            'n' => 0x0a,
            'r' => 0x0d,
            't' => 0x09,
            'v' => 0x0b,
            letter if letter.is_ascii_alphanumeric() => return Err(INVALID_ESCAPE),
            literal => literal.into(),
        })
    }

    /// Parses two hex digits, or any number of them in braces.
    fn hexadecimal(&mut self) -> Option<u32> {
        let digits = if self.take_if("{") {
            self.take_until("}")?
        } else {
            let (digits, after) = self.rest.split_at_checked(2)?;
            self.rest = after;
            digits
        };
        let is_hexadecimal = !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
        let significant = digits.trim_start_matches('0');
        let code = if significant.is_empty() { Ok(0) } else { u32::from_str_radix(significant, 16) };
        code.ok().filter(|code| is_hexadecimal && *code <= u32::from(char::MAX))
    }

    /// Parses a character class after `[`.
    fn class(&mut self) -> Result<CharSet, SyntaxError> {
        let is_negated = self.take_if("^");
        let mut all = CharSet::default();
        let mut is_first = true;
        while is_first || !self.take_if("]") {
            is_first = false;
            let part = match self.named_class_item()? {
                Some(set) => set,
                None => {
                    let first = self.class_character()?;
                    let has_end = self.rest.starts_with('-') && !self.rest.starts_with("-]");
                    let last = if has_end {
                        self.take();
                        self.class_character()?
                    } else {
                        first
                    };
                    if last < first {
                        return Err(INVALID_RANGE);
                    }
                    self.fold_and_negate(CharSet::range(first, last), false)
                }
            };
            all.add(&part);
        }
        Ok(if is_negated { all.negated() } else { all })
    }

    /// Parses `[:alpha:]`, `\d` or `\pL` within a character class.
    fn named_class_item(&mut self) -> Result<Option<CharSet>, SyntaxError> {
        let before = self.rest;
        if self.may_contain_posix_class_end && self.take_if("[:") {
            // Reject `[:]`: the same colon both opens and closes the class name, so there is no valid name.
            if self.rest.starts_with(']') {
                return Err(INVALID_RANGE);
            }
            if let Some(name) = self.take_until(":]") {
                let plain = name.strip_prefix('^');
                let set = named_classes::posix(plain.unwrap_or(name)).ok_or(INVALID_RANGE)?;
                return Ok(Some(self.fold_and_negate(set, plain.is_some())));
            }
            (self.may_contain_posix_class_end, self.rest) = (false, before);
        }
        let set = if self.take_if("\\") { self.escaped_class()? } else { None };
        if set.is_none() {
            self.rest = before;
        }
        Ok(set)
    }

    fn class_character(&mut self) -> Result<u32, SyntaxError> {
        match self.take().ok_or(MISSING_BRACKET)? {
            '\\' => self.escaped_character(),
            character => Ok(character.into()),
        }
    }
}
