//! Runs the SASL fuzz target's checks a bounded number of times, on random mutations of valid messages and settings.

use test_support::fuzz::sasl;

#[test]
fn mutated_sasl_messages_and_settings_never_panic() {
    const SPECIAL_BYTES: &[u8] = b"\0\x01 \"'\\/*=,;{}$.\n\x80\xff";
    let seeds = sasl::seeds();
    let good = seeds.iter().filter(|seed| sasl::check(seed)).count();
    assert_eq!(good, 6, "the other seeds have no valid password");
    for seed in 0..100_000 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut bytes = seeds[random.usize(..seeds.len())].clone();
        for _ in 0..random.usize(1..5) {
            let index = random.usize(1..=bytes.len());
            match random.u8(..4) {
                0 => bytes.insert(index, SPECIAL_BYTES[random.usize(..SPECIAL_BYTES.len())]),
                1 => bytes.insert(index, random.u8(..)),
                2 => bytes.truncate(index),
                _ => drop(bytes.splice(1..index, bytes[index..].to_vec())),
            }
        }
        let result = std::panic::catch_unwind(|| sasl::check(&bytes));
        assert!(result.is_ok(), "seed {seed}: {:?}", String::from_utf8_lossy(&bytes));
    }
}
