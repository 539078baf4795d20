//! Runs the fuzz target on a bounded number of randomly mutated records and requests.

#[path = "../../../fuzz/src/registry.rs"]
mod inputs;

const COUNT: u64 = 1000;
const BYTES: &[u8] = b"{}[]\"\\:,0-1 \n\t/?&=%.an\x80";

#[test]
fn changed_records_and_requests_do_no_harm() {
    let seeds = inputs::seeds();
    let answered: usize = seeds.iter().map(|seed| inputs::check(seed)).sum();
    assert!(answered > 10 * seeds.len(), "only {answered} requests got what they wanted");
    let mut answered = 0;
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
        answered += inputs::check(&bytes);
    }
    assert!(answered > COUNT as usize, "only {answered}");
}
