//! Runs the fuzz target on a bounded number of random mutations of the golden files.

use test_support::fuzz::schemas as inputs;

/// The number of mutations, chosen so that the test takes one or two seconds in total.
const COUNT: u64 = 8000;
/// Bytes for mutations: schema syntax and invalid UTF-8.
const BYTES: &[u8] = b"{}[]\"\\:,0-1e.#/ \n;=<>anrsy\x80\xc3\xff";

#[test]
fn mutated_schemas_keep_invariants() {
    let seeds = inputs::seeds();
    let schemas = seeds.iter().filter(|seed| inputs::check(seed)).count();
    assert!(schemas > seeds.len() / 2, "of {} seed inputs only {schemas} begin with a schema", seeds.len());
    let mut parsed = 0;
    for seed in 0..COUNT {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut bytes = seeds[random.usize(..seeds.len())].clone();
        for _ in 0..random.usize(1..4) {
            let at = random.usize(..bytes.len());
            let end = (at + random.usize(1..32)).min(bytes.len());
            match random.u8(..4) {
                0 => bytes[at] = BYTES[random.usize(..BYTES.len())],
                1 => bytes.insert(at, BYTES[random.usize(..BYTES.len())]),
                2 if end - at < bytes.len() => drop(bytes.drain(at..end)),
                _ => drop(bytes.splice(at..at, bytes[at..end].to_vec())),
            }
        }
        parsed += u64::from(inputs::check(&bytes));
    }
    assert!(parsed > COUNT / 10, "only {parsed} were schemas");
}
