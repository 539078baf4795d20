//! Fuzzes keystore parsing, with and without a password.

#![no_main]

use libfuzzer_sys::fuzz_target;
use security::{KeystoreInfo, Secret};

fuzz_target!(|bytes: &[u8]| {
    for password in [None, Some(Secret::new("changeit"))] {
        let _ = KeystoreInfo::read(bytes, password.as_ref());
    }
});
