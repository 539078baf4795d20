//! Fuzzes legacy (v0 and v1) message sets.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    fuzz::check_messages(bytes);
});
