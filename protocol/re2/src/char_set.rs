//! The set of characters that a character class matches.

use std::fmt::Write;

/// The distance from an uppercase ASCII letter to its lowercase form.
const CASE_OFFSET: u8 = b'a' - b'A';
/// The highest Unicode code point.
const MAX_CODE_POINT: u32 = 0x10_ffff;
const FIRST_NON_ASCII: u32 = 0x80;
/// The non-ASCII characters that case-fold to ASCII letters: the Kelvin sign and the long s.
const FOLDS_INTO_ASCII: [(u32, char); 2] = [(0x212a, 'k'), (0x17f, 's')];
/// Duplicate ranges are removed once a set has more ranges than this, because a character class can repeat `\pL`
/// thousands of times. No pattern can list this many distinct ranges, so removing duplicates always gets below the
/// threshold.
const DEDUP_THRESHOLD: usize = 100_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CharSet {
    /// One bit per ASCII character.
    ascii: u128,
    /// Inclusive non-ASCII ranges, unsorted.
    non_ascii: Vec<(u32, u32)>,
}

impl CharSet {
    /// Creates a set of the ASCII characters that satisfy `contains`, plus all non-ASCII characters if `has_non_ascii`.
    pub(super) fn new(contains: impl Fn(u8) -> bool, has_non_ascii: bool) -> CharSet {
        let ascii = (0..0x80).filter(|byte| contains(*byte)).fold(0u128, |bits, byte| bits | 1 << byte);
        let non_ascii = if has_non_ascii { vec![(FIRST_NON_ASCII, MAX_CODE_POINT)] } else { Vec::new() };
        CharSet { ascii, non_ascii }
    }

    pub(super) fn range(first: u32, last: u32) -> CharSet {
        let mut set = CharSet::new(|byte| (first..=last).contains(&u32::from(byte)), false);
        if last >= FIRST_NON_ASCII {
            set.non_ascii.push((first.max(FIRST_NON_ASCII), last));
        }
        set
    }

    pub(super) fn add(&mut self, other: &CharSet) {
        self.ascii |= other.ascii;
        self.non_ascii.extend(&other.non_ascii);
        if self.non_ascii.len() > DEDUP_THRESHOLD {
            self.non_ascii.sort_unstable();
            self.non_ascii.dedup();
        }
    }

    /// Adds case variants. Outside ASCII, only single characters are folded, not ranges.
    pub(super) fn folded(mut self) -> CharSet {
        for (non_ascii, letter) in FOLDS_INTO_ASCII {
            if self.non_ascii.iter().any(|(first, last)| (*first..=*last).contains(&non_ascii)) {
                self.ascii |= 1 << u32::from(letter);
            }
        }
        for index in 0..self.non_ascii.len() {
            let (first, last) = self.non_ascii[index];
            if let Some(character) = char::from_u32(first).filter(|_| first == last) {
                let others = character.to_lowercase().chain(character.to_uppercase()).map(u32::from);
                self.non_ascii.extend(others.filter(|other| *other >= FIRST_NON_ASCII).map(|other| (other, other)));
            }
        }
        self.folded_in_ascii()
    }

    /// Adds the other case of each ASCII letter.
    pub(super) fn folded_in_ascii(mut self) -> CharSet {
        let upper = (b'A'..=b'Z').fold(0u128, |bits, letter| bits | 1 << letter);
        self.ascii |= (self.ascii & upper) << CASE_OFFSET | (self.ascii & upper << CASE_OFFSET) >> CASE_OFFSET;
        self
    }

    /// Returns the complement.
    pub(super) fn negated(mut self) -> CharSet {
        self.non_ascii.sort_unstable();
        let mut others = Vec::with_capacity(self.non_ascii.len() + 1);
        let mut next = FIRST_NON_ASCII;
        for (first, last) in self.non_ascii {
            if first > next {
                others.push((next, first - 1));
            }
            next = next.max(last + 1);
        }
        if next <= MAX_CODE_POINT {
            others.push((next, MAX_CODE_POINT));
        }
        CharSet { ascii: !self.ascii, non_ascii: others }
    }

    /// Writes the set as a class in `regex-lite` syntax.
    pub(super) fn write(&self, out: &mut String) {
        let start = out.len();
        out.push('[');
        let mut rest = self.ascii;
        while rest != 0 {
            let first = rest.trailing_zeros();
            let count = (rest >> first).trailing_ones();
            write_range(out, first, first + count - 1);
            rest &= u128::MAX.checked_shl(first + count).unwrap_or(0);
        }
        for (first, last) in &self.non_ascii {
            // Surrogates never occur in a string and are not valid range bounds.
            let first = if (0xd800..0xe000).contains(first) { 0xe000 } else { *first };
            let last = if (0xd800..0xe000).contains(last) { 0xd7ff } else { *last };
            if first <= last {
                write_range(out, first, last);
            }
        }
        if out.len() == start + 1 {
            // An empty class is a syntax error, so write an expression that never matches.
            out.truncate(start);
            out.push_str(r"(?:\z\A.)");
        } else {
            out.push(']');
        }
    }
}

fn write_range(out: &mut String, first: u32, last: u32) {
    // Writing to a `String` cannot fail.
    let _ =
        if first == last { write!(out, r"\x{{{first:x}}}") } else { write!(out, r"\x{{{first:x}}}-\x{{{last:x}}}") };
}
