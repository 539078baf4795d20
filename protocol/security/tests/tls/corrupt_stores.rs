//! Accidentally or maliciously corrupted stores must not cause a panic, or use memory out of proportion to their size.
//! The allocator counts each thread's memory.

use fastrand::Rng;
use security::{CertificateInfo, KeystoreInfo, Secret};
use test_support::allocator::{CountingAllocator, Scope};

use super::file;

/// The memory limit: a multiple of the store's size plus a fixed allowance, both above what any test store needs.
const MEMORY_PER_BYTE: usize = 64;
const BASE_MEMORY_BYTES: usize = 256 << 10;
/// The number of mutations per store, some read with a password and some without.
const MUTATIONS: usize = 300;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Thread).with_realloc_as_copy();

fn check(bytes: &[u8], password: Option<&Secret>, describe: &dyn Fn() -> String) {
    let (peak, ()) = ALLOCATOR.peak_bytes(|| {
        let _ = KeystoreInfo::read(bytes, password);
        let _ = CertificateInfo::read(bytes);
    });
    let allowed = BASE_MEMORY_BYTES + MEMORY_PER_BYTE * bytes.len();
    assert!(peak <= allowed, "{} held {peak} of {allowed} bytes", describe());
}

#[test]
fn corrupt_stores_are_parsed_in_bounded_memory() {
    let password = Secret::new("changeit");
    let names = [
        "trust.jks",
        "own-password.jks",
        "trust-openssl.p12",
        "openssl-old.p12",
        "keytool-ec.p12",
        "certificate.pem",
        "certificate.der",
        "certificates.p7b",
        "key-aes.pem",
        "key-sec1.pem",
        "key-pkcs1.pem",
    ];
    for (seed, name) in (0..).zip(names) {
        let original = std::fs::read(file(name)).unwrap();
        let mut random = Rng::with_seed(seed);
        for mutation in 0..MUTATIONS {
            let mut bytes = original.clone();
            // Favor the start of the file, where the length fields have the most effect.
            for _ in 0..random.usize(1..4) {
                let end = if random.bool() { bytes.len().min(80) } else { bytes.len() };
                let at = random.usize(..end);
                match random.u8(..8) {
                    0 => bytes.truncate(at.max(1)),
                    1 => drop(bytes.remove(at)),
                    2 => bytes[at] = *random.choice([0, 1, 0x7f, 0x80, 0x84, 0xff].iter()).unwrap(),
                    _ => bytes[at] ^= 1 << random.u8(..8),
                }
                if bytes.len() < 2 {
                    break;
                }
            }
            // Usually pass no password: the MAC check is then skipped, so the parser gets further into the corrupt
            // store.
            let password = (mutation % 4 == 0).then_some(&password);
            check(&bytes, password, &|| format!("{name}, seed {seed}, change {mutation}"));
        }
    }
}
