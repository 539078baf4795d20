//! Fuzzes response decoding. The input starts with the API key and version.

#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    fuzz::check_response(bytes);
});
