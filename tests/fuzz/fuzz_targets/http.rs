//! Fuzzes HTTP request framing: headers, and fixed-length or chunked bodies.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[allow(dead_code)]
#[path = "../../../broker/http-api/src/framing.rs"]
mod framing;
#[allow(dead_code)]
#[path = "../src/http.rs"]
mod http;

fuzz_target!(|bytes: &[u8]| {
    http::check(bytes);
});
