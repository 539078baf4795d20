//! Durability of acknowledged writes when the broker is killed, and behavior on a slow or failing disk.
//!
//! `repeated_kills_lose_no_acknowledged_data` runs the real binary under load, kills it at seeded moments, damages file tails as a crash
//! would, restarts it and compares all readable data with what was acknowledged. `transactions/` does the same for
//! transactional applications, with its own history checker.
//!
//! `OTTLA_SEED=n` replays one seed, with the same decisions but not the same timing. `OTTLA_CYCLES=n` runs n kills
//! starting from that seed. `cargo xtask crash 10000` is the long run.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod clients;
mod compacted_topic;
mod corruption;
mod crash_damage;
mod disk_errors;
mod failed_flush;
mod full_disk;
mod ledger;
mod record_value;
mod schema_ids;
mod seed_run;
mod topic_lifecycle;
mod transactions;

use std::any::Any;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use test_support::seeds::env_number;

use seed_run::{RunStats, SeedRun};

/// Number of kills in the default run.
const CYCLES: u64 = 180;
/// Kills per data directory. All data is read back after each kill.
const CYCLES_PER_SEED: u64 = 12;
/// Number of seeds that run concurrently. They mostly wait for the disk or for the kill.
const PARALLEL_SEEDS: usize = 8;
const FIRST_SEED: u64 = 1;
/// How many times the number of seeds may run to reach the required coverage.
const ROUNDS_MAX: u64 = 5;

#[test]
fn repeated_kills_lose_no_acknowledged_data() {
    let seed = env_number("OTTLA_SEED");
    let cycles = env_number("OTTLA_CYCLES").unwrap_or(if seed.is_some() { CYCLES_PER_SEED } else { CYCLES });
    let (seed_count, seed) = (cycles.div_ceil(CYCLES_PER_SEED), seed.unwrap_or(FIRST_SEED));
    let (started, done) = (Instant::now(), AtomicU64::new(0));
    let total = Mutex::new(RunStats::default());
    let is_covered = run_until_covered(seed..seed + seed_count, |seeds| {
        run_seeds_in_parallel(PARALLEL_SEEDS, seeds, run, |stats| {
            total.lock().unwrap().add(&stats);
            let done = done.fetch_add(CYCLES_PER_SEED, Ordering::Relaxed) + CYCLES_PER_SEED;
            eprintln!("{done} of {} kills after {:.0?}", seed_count * CYCLES_PER_SEED, started.elapsed());
        });
        total.lock().unwrap().has_sufficient_coverage(seed_count)
    });
    let total = total.into_inner().unwrap();
    eprintln!("{total:?}");
    assert!(is_covered, "low coverage: {total:?}");
}

/// Runs `seeds`, and then as many of the following ones again, until `run_seeds` reports that the clients have done enough
/// in total. On a slow disk, they get less done between kills.
fn run_until_covered(seeds: Range<u64>, run_seeds: impl Fn(Range<u64>) -> bool) -> bool {
    let count = seeds.end - seeds.start;
    (0..ROUNDS_MAX).any(|round| run_seeds(seeds.start + round * count..seeds.end + round * count))
}

/// Runs `run_seed` for each seed on `threads` threads and passes each result to `on_result`. A failure is reported again at
/// the end, because a report shows only the last lines of a test's output.
fn run_seeds_in_parallel<T>(
    threads: usize,
    seeds: Range<u64>,
    run_seed: impl Fn(u64) -> T + Sync,
    on_result: impl Fn(T) + Sync,
) {
    let (next, failures) = (AtomicU64::new(seeds.start), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end {
                        return;
                    }
                    match catch_unwind(AssertUnwindSafe(|| run_seed(seed))) {
                        Ok(result) => on_result(result),
                        Err(panic) => return failures.lock().unwrap().push(describe_failure(seed, &*panic)),
                    }
                }
            });
        }
    });
    let failures = failures.into_inner().unwrap();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn describe_failure(seed: u64, panic: &(dyn Any + Send)) -> String {
    let message = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    let start: Vec<&str> = message.unwrap_or_default().lines().take(3).collect();
    format!("OTTLA_SEED={seed}: {}", start.join(" "))
}

fn run(seed: u64) -> RunStats {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    runtime.block_on(async {
        let mut seed_run = SeedRun::new(seed).await;
        for _ in 0..CYCLES_PER_SEED {
            seed_run.cycle().await;
        }
        seed_run.finish().await
    })
}
