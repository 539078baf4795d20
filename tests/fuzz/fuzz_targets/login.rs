//! Fuzzes SASL exchanges and JAAS parsing.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::sasl;

fuzz_target!(|bytes: &[u8]| {
    sasl::check(bytes);
});
