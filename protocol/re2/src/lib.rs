//! Regular expressions in RE2 syntax, used for subscriptions (KIP-848) and for listing transactions (KIP-1152). Kafka
//! uses RE2/J.
//!
//! `regex-lite` does the matching, in time linear in the text. It supports a subset of RE2's syntax, so [`translate`]
//! rewrites the rest into that subset (for example, `\pL` as a character class) and rejects what RE2 rejects, with
//! RE2's messages. The translator is a thousandth of the size of the tables in an engine with full Unicode support, and
//! no such engine matches RE2's syntax exactly.

mod char_set;
mod named_classes;
mod translate;

use std::fmt;

use regex_lite::{Regex, RegexBuilder};

/// Limits the compiled size of a pattern, because clients supply patterns.
const MAX_COMPILED_BYTES: usize = 1 << 20;
/// The maximum length of a pattern. Any longer one would exceed the compiled size limit.
const MAX_PATTERN_BYTES: usize = 64 << 10;
/// The maximum nesting depth of groups. RE2 has no limit, but parsing takes a stack frame per level.
const MAX_NESTING: u32 = 250;

/// Why a pattern does not compile. Each variant holds the message for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PatternError {
    /// The pattern exceeds a size limit, so a higher limit might be enough.
    TooLarge(String),
    /// The pattern is malformed or nested too deeply.
    Invalid(String),
}

impl PatternError {
    fn too_large() -> PatternError {
        PatternError::TooLarge("expression too large".to_owned())
    }

    fn from_engine(error: regex_lite::Error) -> PatternError {
        // `regex-lite` has no error kinds, so its message is the only way to recognize the size limit.
        let message = error.to_string();
        if message.contains("size limit") { PatternError::TooLarge(message) } else { PatternError::Invalid(message) }
    }
}

impl fmt::Display for PatternError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (PatternError::TooLarge(message) | PatternError::Invalid(message)) = self;
        f.write_str(message)
    }
}

impl std::error::Error for PatternError {}

/// A pattern that must match the entire text.
#[derive(Clone, Debug)]
pub struct Pattern(Regex);

impl Pattern {
    /// Compiles a pattern with the default size limit.
    pub fn new(pattern: &str) -> Result<Pattern, PatternError> {
        Pattern::with_size_limit(pattern, MAX_COMPILED_BYTES)
    }

    /// Compiles a pattern whose compiled size may be at most `max_bytes`. Matching time is proportional to that size.
    pub fn with_size_limit(pattern: &str, max_bytes: usize) -> Result<Pattern, PatternError> {
        if pattern.len() > MAX_PATTERN_BYTES {
            return Err(PatternError::too_large());
        }
        let max_bytes = max_bytes.min(MAX_COMPILED_BYTES);
        // Limit the translation's length too, because a class such as `\pL` expands to kilobytes. The factor is 3
        // because the text of a character range is less than three times its compiled size.
        let translated = translate::translate(pattern, 3 * max_bytes + 4 * pattern.len())?;
        let whole =
            RegexBuilder::new(&format!(r"\A(?:{translated})\z")).size_limit(max_bytes).nest_limit(MAX_NESTING).build();
        whole.map(Pattern).map_err(PatternError::from_engine)
    }

    /// Whether the whole text matches.
    pub fn matches(&self, text: &str) -> bool {
        self.0.is_match(text)
    }
}

#[cfg(test)]
mod tests;
