//! Running a test over many seeds.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Parses the environment variable `name` as a number, if it is set.
pub fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// Calls `run` for each of `seeds` seeds and prints the sum of its results, the number of crash states checked.
///
/// `OTTLA_SEED=<seed>` runs a single seed, and `OTTLA_SEEDS=<count>` overrides the number of seeds.
///
/// # Panics
/// If a run panics, after printing its seed. Also if fewer than `states_min` states were checked and neither variable
/// is set.
pub fn run_seeds(label: &str, seeds: u64, states_min: u64, run: impl Fn(u64) -> u64) {
    if let Some(seed) = env_number("OTTLA_SEED") {
        let states = run(seed);
        return println!("{label}: seed {seed}, {states} crash states");
    }
    let seed_count_override = env_number("OTTLA_SEEDS");
    let mut states = 0;
    for seed in 0..seed_count_override.unwrap_or(seeds) {
        match catch_unwind(AssertUnwindSafe(|| run(seed))) {
            Ok(checked_states) => states += checked_states,
            Err(panic) => {
                eprintln!("{label}: seed {seed} failed; OTTLA_SEED={seed} runs it alone");
                resume_unwind(panic);
            }
        }
    }
    println!("{label}: {states} crash states");
    assert!(seed_count_override.is_some() || states >= states_min, "{label}: only {states} crash states");
}
