//! Fuzzes SASL exchanges and JAAS parsing.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[allow(dead_code)]
#[path = "../src/login.rs"]
mod login;

fuzz_target!(|bytes: &[u8]| {
    login::check(bytes);
});
