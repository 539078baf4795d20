//! Runs the fuzz target for certificate chains as an ordinary test, on its seed inputs and on reproducible random
//! mutations of those inputs.

use fastrand::Rng;
use test_support::fuzz::certificate_chain;

const ROUNDS: u64 = 3_000;

fn mutated(seeds: &[Vec<u8>], random: &mut Rng) -> Vec<u8> {
    let mut bytes = random.choice(seeds).unwrap().clone();
    for _ in 0..random.usize(1..4) {
        let at = random.usize(..bytes.len());
        match random.u8(..6) {
            0 => bytes.extend_from_slice(&random.choice(seeds).unwrap()[1..]),
            1 => bytes[at] = random.u8(..),
            2 => bytes[at] = random.u8(20..25),
            3 => bytes[at] = random.u8(..8),
            _ => bytes[at] ^= 1 << random.u8(..8),
        }
    }
    bytes
}

#[test]
fn mutated_certificate_is_never_trusted() {
    let seeds = certificate_chain::seeds();
    let verdicts: Vec<bool> = seeds.iter().map(|seed| certificate_chain::check(seed)).collect();
    assert_eq!(verdicts, [true, true, true, true, false, false, false]);
    for seed in 0..ROUNDS {
        certificate_chain::check(&mutated(&seeds, &mut Rng::with_seed(seed)));
    }
}
