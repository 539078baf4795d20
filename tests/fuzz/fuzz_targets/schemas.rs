//! Fuzzes schema parsing, printing, compatibility checks and payload decoding.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::schemas;

fuzz_target!(|bytes: &[u8]| {
    schemas::check(bytes);
});
