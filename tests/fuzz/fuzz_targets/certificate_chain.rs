//! Fuzzes the verification of client certificate chains.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[allow(dead_code)]
#[path = "../src/certificate_chain.rs"]
mod certificate_chain;

fuzz_target!(|bytes: &[u8]| {
    certificate_chain::check(bytes);
});
