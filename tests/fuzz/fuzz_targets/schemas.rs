//! Fuzzes schema parsing, printing, compatibility checks and payload decoding.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[allow(dead_code)]
#[path = "../src/schemas.rs"]
mod inputs;

fuzz_target!(|bytes: &[u8]| {
    inputs::check(bytes);
});
