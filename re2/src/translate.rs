//! From RE2's syntax to the part of it that `regex-lite` reads.
//!
//! Both put an expression together in the same way, so it is enough to go through it piece by piece and write each
//! anew. What follows for a piece from where it stands (the flags that are on, whether there is something to repeat) is
//! kept along the way.

use std::collections::BTreeSet;

use super::char_set::CharSet;
use super::named;

/// Why an expression is refused, in RE2's words.
type Refusal = &'static str;

const INVALID_RANGE: Refusal = "invalid character class range";
const INVALID_ESCAPE: Refusal = "invalid escape sequence";
const INVALID_NAME: Refusal = "invalid named capture";
const INVALID_FLAGS: Refusal = "invalid or unsupported Perl syntax";
const INVALID_REPETITION: Refusal = "invalid nested repetition operator";
const INVALID_COUNT: Refusal = "invalid repeat count";
const MISSING_BRACKET: Refusal = "missing closing ]";
const MISSING_PAREN: Refusal = "missing closing )";
const UNEXPECTED_PAREN: Refusal = "unexpected )";
const NOTHING_TO_REPEAT: Refusal = "missing argument to repetition operator";
const TRAILING_BACKSLASH: Refusal = "trailing backslash at end of expression";
const NAMED_TWICE: Refusal = "duplicate capture group name";

/// The most that a piece may be repeated.
const COUNT_MAX: u32 = 1000;
/// Digits of a count that is looked at at all.
const COUNT_DIGITS_MAX: usize = 8;

/// What `(?ims)` switches on. Whether a repetition is greedy makes no difference to whether a whole text matches.
#[derive(Clone, Copy, Default)]
struct Flags {
    ignores_case: bool,
    has_lines: bool,
    dot_is_newline: bool,
}

/// The last piece of an expression or a group.
#[derive(Clone, Copy)]
enum Last {
    /// There is none that could be repeated.
    Nothing,
    /// It begins here in what is written.
    Piece(usize),
    /// The same, with a repetition behind it.
    Repeated(usize),
}

/// A group that is open.
struct Group {
    /// Where it begins in what is written.
    start: usize,
    /// What is on after it.
    flags: Flags,
}

struct Translator<'a> {
    rest: &'a str,
    out: String,
    flags: Flags,
    groups: Vec<Group>,
    names: BTreeSet<&'a str>,
    last: Last,
    /// Whether the piece before is a repetition, with nothing in between.
    follows_repetition: bool,
    /// Whether `:]` may still come: it is not to be looked for from every `[:` on.
    has_name_end: bool,
}

/// The same expression for `regex-lite`. Whether its parts fit into the limits is left to that.
///
/// # Errors
/// What is wrong with it, or that the result is longer than `max_bytes`.
pub(super) fn translate(pattern: &str, max_bytes: usize) -> Result<String, Refusal> {
    let mut translator = Translator {
        rest: pattern,
        out: String::with_capacity(pattern.len()),
        flags: Flags::default(),
        groups: Vec::new(),
        names: BTreeSet::new(),
        last: Last::Nothing,
        follows_repetition: false,
        has_name_end: true,
    };
    while let Some(next) = translator.take() {
        translator.follows_repetition = translator.piece(next)?;
        if translator.out.len() > max_bytes {
            return Err(super::TOO_LARGE);
        }
    }
    if translator.groups.is_empty() { Ok(translator.out) } else { Err(MISSING_PAREN) }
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

    /// Takes what stands before `end`, and `end`.
    fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let (before, after) = self.rest.split_once(end)?;
        self.rest = after;
        Some(before)
    }

    /// Writes one piece. Returns whether it counts as a repetition.
    fn piece(&mut self, next: char) -> Result<bool, Refusal> {
        match next {
            '(' => self.open()?,
            ')' => self.close()?,
            '|' => {
                self.out.push('|');
                self.last = Last::Nothing;
            }
            '^' => self.write(if self.flags.has_lines { "(?m:^)" } else { r"\A" }),
            '$' => self.write(if self.flags.has_lines { "(?m:$)" } else { r"\z" }),
            '.' => self.write(if self.flags.dot_is_newline { "(?s:.)" } else { r"[^\n]" }),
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
                    // RE2/J takes it for a repetition all the same, and refuses one behind it.
                    return Ok(true);
                }
            },
            literal => self.literal(literal),
        }
        Ok(false)
    }

    fn write(&mut self, piece: &str) {
        self.last = Last::Piece(self.out.len());
        self.out.push_str(piece);
    }

    fn write_set(&mut self, set: &CharSet) {
        self.last = Last::Piece(self.out.len());
        set.write(&mut self.out);
    }

    fn literal(&mut self, character: char) {
        if character.is_ascii_alphanumeric() && !self.flags.ignores_case {
            self.write(character.encode_utf8(&mut [0; 4]));
        } else {
            let set = self.named(CharSet::range(character.into(), character.into()), false);
            self.write_set(&set);
        }
    }

    /// What a class, or a part of one, stands for where the flags are as they are.
    fn named(&self, set: CharSet, is_negated: bool) -> CharSet {
        let set = if self.flags.ignores_case { set.folded() } else { set };
        if is_negated { set.negated() } else { set }
    }

    fn repeat(&mut self, operator: &str) -> Result<(), Refusal> {
        self.take_if("?");
        if self.follows_repetition {
            return Err(INVALID_REPETITION);
        }
        let start = match self.last {
            Last::Nothing => return Err(NOTHING_TO_REPEAT),
            Last::Piece(start) => start,
            // Flags may stand between two repetitions. What is written has nothing there.
            Last::Repeated(start) => {
                self.out.insert_str(start, "(?:");
                self.out.push(')');
                start
            }
        };
        self.out.push_str(operator);
        self.last = Last::Repeated(start);
        Ok(())
    }

    /// What follows `{`, if that is a count: `{2}`, `{2,}`, `{2,3}`. If not, the brace stands for itself.
    fn count(&mut self) -> Result<Option<String>, Refusal> {
        let end = self.rest.find(|next: char| !next.is_ascii_digit() && next != ',').unwrap_or(self.rest.len());
        let (inside, after) = self.rest.split_at(end);
        let Some(after) = after.strip_prefix('}') else { return Ok(None) };
        let (least, most) = inside.split_once(',').map_or((inside, None), |(least, most)| (least, Some(most)));
        let is_number = |text: &str| {
            let is_plain = text.len() == 1 || !text.starts_with('0');
            !text.is_empty() && is_plain && text.bytes().all(|byte| byte.is_ascii_digit())
        };
        if !is_number(least) || most.is_some_and(|most| !most.is_empty() && !is_number(most)) {
            return Ok(None);
        }
        let value =
            |text: &str| text.parse().ok().filter(|count| text.len() <= COUNT_DIGITS_MAX && *count <= COUNT_MAX);
        let least: u32 = value(least).ok_or(INVALID_COUNT)?;
        if let Some(most) = most.filter(|most| !most.is_empty())
            && value(most).ok_or(INVALID_COUNT)? < least
        {
            return Err(INVALID_COUNT);
        }
        self.rest = after;
        Ok(Some(format!("{{{inside}}}")))
    }

    /// What follows `(`: a group, or flags for the rest of the one that is open.
    fn open(&mut self) -> Result<(), Refusal> {
        let mut within = self.flags;
        if self.take_if("?P<") || self.take_if("?<") {
            let name = self.take_until(">").ok_or(INVALID_NAME)?;
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                return Err(INVALID_NAME);
            }
            if !self.names.insert(name) {
                return Err(NAMED_TWICE);
            }
        } else if self.take_if("?") {
            let opens_group;
            (within, opens_group) = self.flags()?;
            if !opens_group {
                self.flags = within;
                return Ok(());
            }
        }
        self.groups.push(Group { start: self.out.len(), flags: self.flags });
        self.flags = within;
        self.out.push_str("(?:");
        self.last = Last::Nothing;
        Ok(())
    }

    /// What follows `(?`, up to `)` or, where a group begins, `:`.
    fn flags(&mut self) -> Result<(Flags, bool), Refusal> {
        let mut flags = self.flags;
        let (mut is_on, mut is_complete) = (true, true);
        loop {
            match self.take().ok_or(INVALID_FLAGS)? {
                'i' => flags.ignores_case = is_on,
                'm' => flags.has_lines = is_on,
                's' => flags.dot_is_newline = is_on,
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

    fn close(&mut self) -> Result<(), Refusal> {
        let Group { start, flags } = self.groups.pop().ok_or(UNEXPECTED_PAREN)?;
        self.out.push(')');
        (self.last, self.flags) = (Last::Piece(start), flags);
        Ok(())
    }

    /// What follows a backslash outside of a class.
    fn escaped(&mut self) -> Result<(), Refusal> {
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
            let set = self.named(CharSet::range(code, code), false);
            self.write_set(&set);
        }
        Ok(())
    }

    /// `\d` and the like, and `\pL`, of which the backslash has been taken. `None` if it is something else.
    fn escaped_class(&mut self) -> Result<Option<CharSet>, Refusal> {
        let Some(letter) = self.rest.chars().next() else { return Ok(None) };
        let is_negated = letter.is_ascii_uppercase();
        if let Some(set) = named::perl(letter.to_ascii_lowercase()) {
            self.take();
            return Ok(Some(self.named(set, is_negated)));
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
        let set = named::unicode(plain.unwrap_or(name)).ok_or(INVALID_RANGE)?;
        let set = if self.flags.ignores_case { set.folded_in_ascii() } else { set };
        Ok(Some(if is_negated != plain.is_some() { set.negated() } else { set }))
    }

    /// A single character that is escaped, of which the backslash has been taken.
    fn escaped_character(&mut self) -> Result<u32, Refusal> {
        let next = self.take().ok_or(TRAILING_BACKSLASH)?;
        Ok(match next {
            // A single digit is the text of a group, which cannot be had in linear time.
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
            itself => itself.into(),
        })
    }

    /// Two digits, or as many as stand in braces.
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

    /// What follows `[`.
    fn class(&mut self) -> Result<CharSet, Refusal> {
        let is_negated = self.take_if("^");
        let mut all = CharSet::default();
        let mut is_first = true;
        while is_first || !self.take_if("]") {
            is_first = false;
            let part = match self.part_with_name()? {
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
                    self.named(CharSet::range(first, last), false)
                }
            };
            all.add(&part);
        }
        Ok(if is_negated { all.negated() } else { all })
    }

    /// `[:alpha:]`, `\d` or `\pL` within a class.
    fn part_with_name(&mut self) -> Result<Option<CharSet>, Refusal> {
        let before = self.rest;
        if self.has_name_end && self.take_if("[:") {
            // Its colon may begin and end the name.
            if self.rest.starts_with(']') {
                return Err(INVALID_RANGE);
            }
            if let Some(name) = self.take_until(":]") {
                let plain = name.strip_prefix('^');
                let set = named::posix(plain.unwrap_or(name)).ok_or(INVALID_RANGE)?;
                return Ok(Some(self.named(set, plain.is_some())));
            }
            (self.has_name_end, self.rest) = (false, before);
        }
        let set = if self.take_if("\\") { self.escaped_class()? } else { None };
        if set.is_none() {
            self.rest = before;
        }
        Ok(set)
    }

    fn class_character(&mut self) -> Result<u32, Refusal> {
        match self.take().ok_or(MISSING_BRACKET)? {
            '\\' => self.escaped_character(),
            character => Ok(character.into()),
        }
    }
}
