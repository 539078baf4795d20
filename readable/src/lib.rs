//! Records as people read them and look for them.
//!
//! `filter.rs` reads conditions such as `$.customer.id == 17`, and `sought.rs` says whether a record fulfils one.
//! `coordinator_records.rs` knows what coordinators keep in their topics, `csv.rs` writes records for spreadsheets. The console
//! and the tools mean the same by all of these. Nothing here reads a topic.

mod coordinator_records;
pub mod csv;
mod filter;
mod json_text;
mod record_json;
mod sought;

/// Bytes as the text that they are. One with a null character is none: so begin numbers.
pub fn text(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

/// Bytes in digits, two each.
pub fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let digits = |byte: &u8| [DIGITS[usize::from(byte >> 4)], DIGITS[usize::from(byte & 15)]].map(char::from);
    bytes.iter().flat_map(digits).collect()
}

pub use coordinator_records::{Coordinator, Printed};
pub use filter::{FILTER_MAX_BYTES, Filter, FilterError};
pub use sought::{Part, Sought};
