//! Fuzzes response decoding. The input starts with the API key and version.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::protocol;

fuzz_target!(|bytes: &[u8]| {
    protocol::check_response(bytes);
});
