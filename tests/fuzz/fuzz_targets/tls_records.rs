//! Fuzzes the server's TLS record layer differentially against rustls.

#![no_main]

use libfuzzer_sys::fuzz_target;
use test_support::fuzz::tls_records;

fuzz_target!(|bytes: &[u8]| {
    tls_records::check(bytes);
});
