//! Regular expressions in RE2's syntax: clients subscribe with them (KIP-848) and list transactions by them (KIP-1152),
//! and Kafka has them read by RE2/J.
//!
//! `regex-lite` matches, in time linear in the text. It knows a part of that syntax; [`translate`] writes the rest out in
//! that part, `\pL` as a class of characters, say, and refuses what RE2 refuses, in its words. That is a thousandth of the
//! tables that an engine with all of Unicode brings along, and none has RE2's syntax to the letter.

mod char_set;
mod named;
mod translate;

use regex_lite::{Regex, RegexBuilder};

/// What a compiled expression may take, bytes: a client chooses it.
const PATTERN_BYTES_MAX: usize = 1 << 20;
/// A longer text would take more than that, whatever it says.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// Groups within groups. RE2 has no limit; its reader, like ours, takes a frame of the stack for each.
const NEST_MAX: u32 = 250;

const TOO_LARGE: &str = "expression too large";

/// Whether an error of [`Pattern::within`] says that a higher limit might be enough.
pub fn is_too_large(error: &str) -> bool {
    error == TOO_LARGE || error.contains("size limit")
}

/// An expression that has to match a whole text.
#[derive(Clone, Debug)]
pub struct Pattern(Regex);

impl Pattern {
    /// Reads an expression.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn new(pattern: &str) -> Result<Pattern, String> {
        Pattern::within(pattern, PATTERN_BYTES_MAX)
    }

    /// The same for one that takes no more than so many bytes when it is compiled. Matching takes time in proportion to them.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn within(pattern: &str, bytes_max: usize) -> Result<Pattern, String> {
        if pattern.len() > TEXT_BYTES_MAX {
            return Err(TOO_LARGE.to_owned());
        }
        let bytes_max = bytes_max.min(PATTERN_BYTES_MAX);
        // A class such as `\pL` is written out in kilobytes. A range takes less than three times its compiled size as text.
        let translated = translate::translate(pattern, 3 * bytes_max + 4 * pattern.len())?;
        let whole =
            RegexBuilder::new(&format!(r"\A(?:{translated})\z")).size_limit(bytes_max).nest_limit(NEST_MAX).build();
        whole.map(Pattern).map_err(|error| error.to_string())
    }

    /// Whether the whole text matches.
    pub fn matches(&self, text: &str) -> bool {
        self.0.is_match(text)
    }
}

#[cfg(test)]
mod tests;
