//! Fuzzes the Schema Registry with `_schemas` records and HTTP requests.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::registry;

fuzz_target!(|bytes: &[u8]| {
    registry::check(bytes);
});
