//! Exactly-once semantics when the broker is killed in every phase of a transaction.
//!
//! Realistic applications (`list_append`, `pipeline`, `bank`) run against the real binary with both transaction protocol
//! versions, while producer instances are dropped, replaced and abandoned. All requests and responses go into a
//! `history`, which `checker` compares with the logs after the last kill.
//!
//! `OTTLA_SEED=n` replays one seed, with the same decisions but not the same timing. `OTTLA_CYCLES=n` runs n kills.

mod bank;
mod checker;
#[cfg(test)]
mod checker_tests;
mod context;
mod history;
mod list_append;
mod observers;
mod pipeline;
mod producer;
mod seed_run;
mod stats;

use std::sync::Mutex;
use std::time::Instant;

use test_support::seeds::env_number;

use crate::{FIRST_SEED, run_seeds_in_parallel, run_until_covered};
use stats::RunStats;

/// Number of kills in the default run.
const KILLS: u64 = 96;
/// Kills per seed.
const KILLS_PER_SEED: u64 = 16;
/// Number of seeds that run concurrently. They mostly wait for the disk or for the kill.
const PARALLEL_SEEDS: usize = 4;

#[test]
fn exactly_once_holds_when_killed_in_every_transaction_phase() {
    let seed = env_number("OTTLA_SEED");
    let kills = env_number("OTTLA_CYCLES").unwrap_or(if seed.is_some() { KILLS_PER_SEED } else { KILLS });
    let (seed_count, seed) = (kills.div_ceil(KILLS_PER_SEED), seed.unwrap_or(FIRST_SEED));
    let started = Instant::now();
    let total = Mutex::new(RunStats::default());
    let is_covered = run_until_covered(seed..seed + seed_count, |seeds| {
        run_seeds_in_parallel(PARALLEL_SEEDS, seeds, run_seed, |stats| {
            let mut total = total.lock().unwrap();
            total.add(&stats);
            eprintln!("{} of {} kills after {:.0?}", total.kills(), kills, started.elapsed());
        });
        total.lock().unwrap().has_sufficient_coverage(seed_count)
    });
    let total = total.into_inner().unwrap();
    eprintln!("{total:?}");
    assert!(is_covered, "low coverage: {total:?}");
}

fn run_seed(seed: u64) -> RunStats {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    runtime.block_on(async {
        let mut run = seed_run::SeedRun::new(seed).await;
        for _ in 0..KILLS_PER_SEED {
            run.cycle().await;
        }
        run.finish().await
    })
}
