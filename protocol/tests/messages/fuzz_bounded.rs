//! Runs the fuzzer's checks a bounded number of times, on random mutations of frames and batches from Kafka's own
//! classes.
//!
//! Each mutation has its own seed. A failure prints it, and `OTTLA_SEED` runs only that seed.

use std::env;
use std::ops::Range;

use test_support::fuzz::protocol as checks;
use test_support::golden::corpus;
use test_support::seeds::env_number;

/// The seeds for the frame, batch and message tests. Together they take a few seconds.
const FRAMES: Range<u64> = 0..300_000;
const BATCHES: Range<u64> = 0..60_000;
const MESSAGES: Range<u64> = 0..60_000;

/// The longest input, in bytes.
const MAX_BYTES: usize = 16 * 1024;

/// One fuzz input. If it is dropped during a panic, it prints its seed and bytes.
struct Case {
    seed: u64,
    input: Vec<u8>,
}

impl Drop for Case {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("OTTLA_SEED={} made {:02x?}", self.seed, self.input);
        }
    }
}

fn seeds(all: Range<u64>) -> Range<u64> {
    match env_number("OTTLA_SEED") {
        Some(seed) => seed..seed + 1,
        None => all,
    }
}

/// Runs `check` on mutated inputs, and returns how often it returned true.
fn run(corpus: &[Vec<u8>], all: Range<u64>, mut check: impl FnMut(&[u8]) -> bool) -> u64 {
    let mut accepted = 0;
    for seed in seeds(all) {
        let mut random = fastrand::Rng::with_seed(seed);
        let case = Case { seed, input: mutated(corpus, &mut random) };
        accepted += u64::from(check(&case.input));
    }
    accepted
}

/// Returns a corpus input with a few mutations: mostly small edits, sometimes a splice from another input.
fn mutated(corpus: &[Vec<u8>], random: &mut fastrand::Rng) -> Vec<u8> {
    const EDGES: [u8; 10] = [0, 1, 2, 0x0f, 0x3f, 0x40, 0x7f, 0x80, 0xfe, 0xff];
    let any = |random: &mut fastrand::Rng| &corpus[random.usize(..corpus.len())];
    let mut bytes = any(random).clone();
    for _ in 0..random.usize(1..6) {
        if bytes.is_empty() {
            break;
        }
        let at = random.usize(..bytes.len());
        let end = (at + random.usize(1..64)).min(bytes.len());
        match random.u8(0..12) {
            0..4 => bytes[at] = EDGES[random.usize(..EDGES.len())],
            4..6 => bytes[at] ^= 1 << random.u8(0..8),
            6 => bytes[at] = bytes[at].wrapping_add(random.u8(..3)).wrapping_sub(1),
            7 => bytes.insert(at, random.u8(..)),
            8 => drop(bytes.drain(at..end)),
            9 => drop(bytes.splice(at..at, bytes[at..end].to_vec())),
            10 => bytes.truncate(at),
            _ => {
                let other = any(random);
                bytes.truncate(at);
                bytes.extend(&other[at.min(other.len())..]);
            }
        }
    }
    bytes.truncate(MAX_BYTES);
    bytes
}

#[test]
fn mutated_requests_pass_fuzz_checks() {
    let corpus = corpus::requests();
    assert!(corpus.iter().all(|frame| checks::check_request(frame)), "every corpus entry is a request");
    let decoded_count = run(&corpus, FRAMES, checks::check_request);
    assert!(
        env::var_os("OTTLA_SEED").is_some() || decoded_count > FRAMES.end / 10,
        "only {decoded_count} frames decoded"
    );
}

#[test]
fn mutated_responses_pass_fuzz_checks() {
    let corpus = corpus::responses();
    assert!(corpus.iter().all(|frame| checks::check_response(frame)), "every corpus entry is a response");
    let decoded_count = run(&corpus, FRAMES, checks::check_response);
    assert!(
        env::var_os("OTTLA_SEED").is_some() || decoded_count > FRAMES.end / 10,
        "only {decoded_count} frames decoded"
    );
}

#[test]
fn mutated_batches_pass_fuzz_checks() {
    let corpus = corpus::batches();
    assert!(corpus.iter().all(|run| checks::check_batches(run) > 0), "every corpus entry has batches");
    let decoded_count = run(&corpus, BATCHES, |bytes| checks::check_batches(bytes) > 0);
    assert!(
        env::var_os("OTTLA_SEED").is_some() || decoded_count > BATCHES.end / 10,
        "only {decoded_count} frames decoded"
    );
}

#[test]
fn mutated_message_sets_pass_fuzz_checks() {
    let corpus = corpus::message_sets();
    assert!(
        corpus.len() > 16 && corpus.iter().all(|set| checks::check_messages(set)),
        "every corpus entry is a message set"
    );
    let decoded_count = run(&corpus, MESSAGES, checks::check_messages);
    assert!(
        env::var_os("OTTLA_SEED").is_some() || decoded_count > MESSAGES.end / 20,
        "only {decoded_count} frames decoded"
    );
}
