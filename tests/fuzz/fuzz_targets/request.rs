//! Fuzzes the decoding of request headers and bodies.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::protocol;

fuzz_target!(|frame: &[u8]| {
    protocol::check_request(frame);
});
