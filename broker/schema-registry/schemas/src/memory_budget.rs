//! Memory accounting for parsed input.
//!
//! A few bytes of a schema or a payload can stand for a large structure. Parsers charge what they allocate to a [`Budget`]
//! that is proportional to their input, and stop when it is exhausted.

use std::cell::Cell;
use std::fmt::{self, Write as _};

use crate::SchemaError;

/// The minimum budget, regardless of input size.
const BASE_BYTES: usize = 4 << 20;
/// The memory allowed per byte of input. Ordinary schemas and records need 2 to 6 bytes.
const BYTES_PER_INPUT_BYTE: usize = 8;

/// An upper bound on the memory of one structure that is built from untrusted input.
#[derive(Debug)]
pub struct Budget {
    limit_bytes: usize,
    spent_bytes: Cell<usize>,
}

impl Budget {
    /// A budget of exactly this size.
    pub fn new(limit_bytes: usize) -> Budget {
        Budget { limit_bytes, spent_bytes: Cell::new(0) }
    }

    /// The budget for parsing `input_bytes` of input in a broker.
    pub fn for_input(input_bytes: usize) -> Budget {
        Budget::new(input_bytes.saturating_mul(BYTES_PER_INPUT_BYTE).saturating_add(BASE_BYTES))
    }

    /// The budget for parsing a record of `input_bytes` in a command-line tool. It is larger than in a broker, where
    /// all clients share the memory.
    pub fn for_tool(input_bytes: usize) -> Budget {
        Budget::new(input_bytes.saturating_mul(64).saturating_add(64 << 20))
    }

    pub(crate) fn limit_bytes(&self) -> usize {
        self.limit_bytes
    }

    pub(crate) fn spent_bytes(&self) -> usize {
        self.spent_bytes.get()
    }

    /// Charges an allocation. Once a charge has failed, all later ones fail.
    pub(crate) fn spend(&self, bytes: usize) -> Result<(), SchemaError> {
        self.spent_bytes.set(self.spent_bytes.get().saturating_add(bytes));
        if self.spent_bytes.get() <= self.limit_bytes {
            return Ok(());
        }
        Err(SchemaError(format!(
            "the schema is too complex: parsing it takes more than {} bytes of memory",
            self.limit_bytes
        )))
    }
}

/// An upper bound on the memory that the allocator reserves for an allocation of this size.
pub fn allocation_bytes(bytes: usize) -> usize {
    match bytes {
        0 => 0,
        1..=8 => 8,
        9..=128 => bytes.next_multiple_of(16),
        _ => bytes.next_multiple_of(bytes.next_power_of_two() / 8),
    }
}

/// The size of a vector's buffer, excluding heap memory owned by its items.
pub(crate) fn vec_bytes<T>(items: &Vec<T>) -> usize {
    allocation_bytes(items.capacity() * size_of::<T>())
}

/// The first `max_bytes` of a formatted value, with an ellipsis if there is more. The rest is never formatted.
pub(crate) fn truncate_display(value: impl fmt::Display, max_bytes: usize) -> String {
    struct TruncatingWriter {
        text: String,
        max_bytes: usize,
    }

    impl fmt::Write for TruncatingWriter {
        fn write_str(&mut self, piece: &str) -> fmt::Result {
            let end = piece.floor_char_boundary(self.max_bytes - self.text.len());
            self.text.push_str(&piece[..end]);
            if end == piece.len() { Ok(()) } else { Err(fmt::Error) }
        }
    }

    let mut out = TruncatingWriter { text: String::new(), max_bytes };
    if write!(out, "{value}").is_err() {
        out.text.push('…');
    }
    out.text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_budget_stays_exhausted() {
        let budget = Budget::new(10);
        assert!(budget.spend(10).is_ok());
        assert!(budget.spend(usize::MAX).is_err());
        assert!(budget.spend(0).is_err());
    }

    #[test]
    fn allocations_are_rounded_up_to_size_classes() {
        assert_eq!([0, 1, 9, 128, 129, 4097].map(allocation_bytes), [0, 8, 16, 128, 160, 5120]);
    }

    #[test]
    fn truncation_keeps_whole_characters() {
        assert_eq!(truncate_display("abc", 3), "abc");
        assert_eq!(truncate_display(format_args!("{}{}", 1, "éé"), 4), "1é…");
    }
}
