//! Regular expressions in schemas. They are validated by Java's syntax rules and matched by `re2` in linear time.
//!
//! `re2` lacks features that need backtracking, such as lookahead. A pattern that uses them is accepted, as in
//! Confluent Schema Registry, but neither matches nor rejects anything.

use super::pattern_cache::{self, Search};

/// A regular expression.
#[derive(Clone, Debug)]
pub(super) struct Pattern {
    pub(super) text: String,
}

impl Pattern {
    /// Validates a pattern against Java's syntax.
    pub(super) fn parse(text: &str) -> Result<Pattern, &'static str> {
        check(text)?;
        Ok(Pattern { text: text.to_owned() })
    }

    /// Prepares to search `text` for this pattern. Compiles the pattern unless it is cached.
    pub(super) fn search<'a>(&self, text: &'a str) -> Search<'a> {
        pattern_cache::search(&self.text, text)
    }
}

/// The previous token, which determines whether a quantifier may follow.
#[derive(Clone, Copy, PartialEq)]
enum PreviousToken {
    Nothing,
    Atom,
    Repetition,
}

/// Scans a pattern in just enough detail to detect Java's syntax errors.
fn check(pattern: &str) -> Result<(), &'static str> {
    let mut rest = pattern;
    let mut groups = 0_usize;
    let mut previous = PreviousToken::Nothing;
    while let Some(letter) = rest.chars().next() {
        rest = &rest[letter.len_utf8()..];
        previous = match letter {
            '\\' => {
                rest = if let Some(quoted) = rest.strip_prefix('Q') { skip_quoted(quoted) } else { skip_escape(rest)? };
                PreviousToken::Atom
            }
            '[' => {
                rest = skip_class(rest)?;
                PreviousToken::Atom
            }
            '(' => match skip_flags(rest) {
                Some(after) => {
                    rest = after;
                    PreviousToken::Nothing
                }
                None => {
                    groups += 1;
                    rest = skip_group_prefix(rest)?;
                    PreviousToken::Nothing
                }
            },
            ')' => {
                groups = groups.checked_sub(1).ok_or("unmatched )")?;
                PreviousToken::Atom
            }
            '|' => PreviousToken::Nothing,
            '*' | '+' | '?' => match previous {
                PreviousToken::Atom => PreviousToken::Repetition,
                PreviousToken::Repetition if letter != '*' => PreviousToken::Nothing,
                _ => return Err("nothing to repeat before *, + or ?"),
            },
            '{' => {
                rest = skip_count(rest)
                    .ok_or("{ starts a repetition count such as {1,3}; write \\{ for a literal brace")?;
                PreviousToken::Repetition
            }
            _ => PreviousToken::Atom,
        };
    }
    if groups == 0 { Ok(()) } else { Err("unclosed group: missing )") }
}

/// Skips quoted text through `\E`.
fn skip_quoted(quoted: &str) -> &str {
    quoted.split_once("\\E").map_or("", |(_, after)| after)
}

fn skip_escape(rest: &str) -> Result<&str, &'static str> {
    let letter = rest.chars().next().ok_or("the pattern ends with a backslash")?;
    let after = &rest[letter.len_utf8()..];
    match letter {
        'p' | 'P' => match after.strip_prefix('{') {
            Some(named) => named.find('}').map(|end| &named[end + 1..]).ok_or("missing } after \\p{"),
            None => {
                after.chars().next().map(|name| &after[name.len_utf8()..]).ok_or("\\p requires a character class name")
            }
        },
        'x' | 'u' => {
            if letter == 'x' && after.starts_with('{') {
                return after.find('}').map(|end| &after[end + 1..]).ok_or("missing } after \\x{");
            }
            let digits = if letter == 'x' { 2 } else { 4 };
            let has_digits = after.as_bytes().get(..digits).is_some_and(|hex| hex.iter().all(u8::is_ascii_hexdigit));
            if has_digits { Ok(&after[digits..]) } else { Err("expected hexadecimal digits after \\x or \\u") }
        }
        '0' if !after.starts_with(|digit: char| digit.is_digit(8)) => Err("expected octal digits after \\0"),
        _ if letter.is_ascii_alphabetic() && !"abcdefhknrstvwxzABDEGHNQRSVWXZ".contains(letter) => {
            Err("invalid escape sequence: remove the backslash to match a literal letter")
        }
        _ => Ok(after),
    }
}

/// Skips a character class after its `[`. Classes may be nested.
fn skip_class(mut rest: &str) -> Result<&str, &'static str> {
    const UNCLOSED_CLASS: &str = "unclosed character class: missing ]";
    let mut open = 1_usize;
    let mut is_first = true;
    rest = rest.strip_prefix('^').unwrap_or(rest);
    while open > 0 {
        let letter = rest.chars().next().ok_or(UNCLOSED_CLASS)?;
        rest = &rest[letter.len_utf8()..];
        match letter {
            '\\' if rest.starts_with('Q') => rest = skip_quoted(&rest[1..]),
            '\\' if rest.starts_with(|digit| matches!(digit, '1'..='9')) => {
                return Err("a backreference is not allowed in a character class");
            }
            '\\' => rest = skip_escape(rest).map_err(|error| if rest.is_empty() { UNCLOSED_CLASS } else { error })?,
            '[' => {
                open += 1;
                rest = rest.strip_prefix('^').unwrap_or(rest);
                is_first = true;
                continue;
            }
            ']' if !is_first => open -= 1,
            _ => {}
        }
        is_first = false;
    }
    Ok(rest)
}

/// Skips standalone flags such as `(?i)`, starting after the `(`.
fn skip_flags(rest: &str) -> Option<&str> {
    rest.strip_prefix('?')?.trim_start_matches(is_flag).strip_prefix(')')
}

fn is_flag(letter: char) -> bool {
    "idmsuxU-".contains(letter)
}

/// Skips the prefix of a special group, if any, starting after the `(`.
fn skip_group_prefix(rest: &str) -> Result<&str, &'static str> {
    let Some(kind) = rest.strip_prefix('?') else { return Ok(rest) };
    for mark in [":", "=", "!", ">", "<=", "<!"] {
        if let Some(after) = kind.strip_prefix(mark) {
            return Ok(after);
        }
    }
    if let Some(named) = kind.strip_prefix('<') {
        let end = named.find('>').ok_or("missing > after a group name")?;
        let is_name = named.starts_with(|first: char| first.is_ascii_alphabetic())
            && named[..end].bytes().all(|byte| byte.is_ascii_alphanumeric());
        return if is_name { Ok(&named[end + 1..]) } else { Err("a group name must contain only letters and digits") };
    }
    let flags = kind.trim_start_matches(is_flag);
    flags.strip_prefix(':').ok_or("unknown group syntax: Java supports forms such as (?: (?= (?! and (?<name>")
}

/// Skips a repetition count, starting after the `{`.
fn skip_count(rest: &str) -> Option<&str> {
    let (count, after) = rest.split_once('}')?;
    let (min, max) = count.split_once(',').unwrap_or((count, ""));
    let min_count: u32 = min.parse().ok()?;
    let is_valid = max.is_empty() || max.parse::<u32>().is_ok_and(|max| max >= min_count);
    is_valid.then_some(after)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_validation_matches_java() {
        let valid = [
            "",
            "^[a-z]+$",
            "^$?",
            "(?:)*",
            "(?i)a",
            "(?<n>a)",
            "(?=a)(?!b)(?<=c)(?<!d)(?>e)",
            "a*+b+?c??",
            "a{2}{3,4}",
            "[]a]",
            "[^]a]",
            "[a[b]]",
            "[a&&b]",
            "\\p{L}\\pL",
            "\\Q[*\\E",
            "\\Q(",
            "\\u00e9\\x41\\x{41}",
            "}",
            "]",
            "\\/\\-\\_",
            "\\01",
        ];
        for pattern in valid {
            assert_eq!(Pattern::parse(pattern).err(), None, "{pattern}");
        }
        let invalid = [
            "[a", "(a", "a)", "*a", "a**", "(?i)*", "a|*", "{a}", "a{", "a{3,1}", "\\", "\\y", "\\xg1", "(?a)",
            "(?<1>a)", "[\\1]", "\\0",
        ];
        for pattern in invalid {
            assert!(Pattern::parse(pattern).is_err(), "{pattern}");
        }
    }

    #[test]
    fn patterns_match_substrings() {
        let finds = |pattern, text| Pattern::parse(pattern).unwrap().search(text).is_match();
        assert_eq!(finds("b+", "abc"), Some(true));
        assert_eq!(finds("^b", "abc"), Some(false));
        assert_eq!(finds("c$", "ab\nc"), Some(true));
        assert_eq!(finds("(?=a)a", "a"), None, "lookahead is not supported");
    }
}
