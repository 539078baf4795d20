//! Fuzzes record batch parsing.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::protocol;

fuzz_target!(|bytes: &[u8]| {
    protocol::check_batches(bytes);
});
