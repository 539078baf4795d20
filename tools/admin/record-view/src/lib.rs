//! Record formatting and filtering, shared by the console and the CLI. Nothing here reads a topic.
//!
//! `filter.rs` parses filters such as `$.customer.id == 17`, and `evaluate.rs` evaluates them. `coordinator_records.rs`
//! decodes the coordinators' internal topics, and `csv.rs` exports records for spreadsheets.

mod coordinator_records;
pub mod csv;
mod evaluate;
mod filter;
mod internal_record_json;
mod lazy_json;

/// Returns the bytes as a string if they are UTF-8 without NUL. The NUL check keeps binary integers from being treated
/// as text: they often start with a zero byte and are otherwise valid UTF-8.
pub fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

/// Encodes bytes as lowercase hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digits = |byte: &u8| [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]].map(char::from);
    bytes.iter().flat_map(digits).collect()
}

pub use coordinator_records::{Coordinator, DecodedRecord};
pub use evaluate::{FilterInput, Part, json_contains};
pub use filter::{FILTER_MAX_BYTES, Filter, FilterError};
