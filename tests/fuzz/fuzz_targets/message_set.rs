//! Fuzzes legacy (v0 and v1) message sets.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::protocol;

fuzz_target!(|bytes: &[u8]| {
    protocol::check_messages(bytes);
});
