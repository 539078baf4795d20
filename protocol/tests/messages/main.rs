//! Wire format tests: comparisons with Apache Kafka's bytes, schemas and error codes, and round trips of every
//! message.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod error_codes;
mod fuzz_bounded;
mod golden_batches;
mod golden_frames;
mod golden_messages;
mod roundtrip;
mod schema;
mod schema_oracle;

fn from_hex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|i| u8::from_str_radix(&text[i..i + 2], 16).unwrap()).collect()
}
