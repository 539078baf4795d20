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
