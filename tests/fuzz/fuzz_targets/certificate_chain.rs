//! Fuzzes the verification of client certificate chains.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::certificate_chain;

fuzz_target!(|bytes: &[u8]| {
    certificate_chain::check(bytes);
});
