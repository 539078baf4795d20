//! Any bytes as a script of TLS records, for the server's record layer and for rustls.

#![no_main]

use libfuzzer_sys::fuzz_target;

#[allow(dead_code)]
#[path = "../src/tls_records.rs"]
mod tls_records;

fuzz_target!(|bytes: &[u8]| {
    tls_records::check(bytes);
});
