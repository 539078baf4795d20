//! Fuzzes the Schema Registry with `_schemas` records and HTTP requests.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[allow(dead_code)]
#[path = "../src/registry.rs"]
mod inputs;

fuzz_target!(|bytes: &[u8]| {
    inputs::check(bytes);
});
