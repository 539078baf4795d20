//! Runs the fuzz target on a bounded number of randomly mutated records and requests.

use test_support::fuzz::registry as inputs;

const COUNT: u64 = 1000;
const BYTES: &[u8] = b"{}[]\"\\:,0-1 \n\t/?&=%.an\x80";

#[test]
fn mutated_records_and_requests_keep_invariants() {
    let seeds = inputs::seeds();
    let succeeded: usize = seeds.iter().map(|seed| inputs::check(seed)).sum();
    assert!(succeeded > 10 * seeds.len(), "only {succeeded} requests succeeded");
    let mut succeeded = 0;
    for seed in 0..COUNT {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut lines: Vec<&[u8]> = seeds[random.usize(..seeds.len())].split(|byte| *byte == b'\n').collect();
        for _ in 0..random.usize(1..4) {
            let [one, other] = [(); 2].map(|()| random.usize(..lines.len()));
            lines.swap(one, other);
        }
        let mut bytes = lines.join(&b'\n');
        for _ in 0..random.usize(1..8) {
            let at = random.usize(..bytes.len());
            bytes[at] = BYTES[random.usize(..BYTES.len())];
        }
        succeeded += inputs::check(&bytes);
    }
    assert!(succeeded > COUNT as usize, "only {succeeded} succeeded");
}
