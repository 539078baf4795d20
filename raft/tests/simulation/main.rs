//! Runs the production quorum code (openraft, the write-ahead log, admission, elections and membership) on a simulated
//! network, disk and clock. Each seed determines one cluster and a sequence of faults, every third seed with nodes
//! that join and leave. After every fault the cluster must heal without an operator.
//!
//! `cargo xtask simulate` builds this test with the required flags, and `cargo xtask simulate --seed N` replays one
//! seed exactly. `OTTLA_LOG=info` adds the logs of all nodes, openraft's included.

#![cfg(simulation)]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod disk;
mod faults;
mod membership;
mod node;
mod world;

use std::panic::{AssertUnwindSafe, catch_unwind};

use simdisk::env_number;
use world::World;

const SEEDS: u64 = 21;
const FAULTS_PER_SEED: usize = 6;
const CHANGES_PER_SEED: usize = 6;

/// Runs one seed and returns the trace of events with their simulated times.
fn run(seed: u64) -> Vec<String> {
    if seed % 3 == 2 { run_with_membership_changes(seed) } else { run_with_listed_voters(seed) }
}

fn run_with_membership_changes(seed: u64) -> Vec<String> {
    let mut world = World::resizable(seed);
    world.heal();
    for _ in 0..CHANGES_PER_SEED {
        membership::change(&mut world);
        if world.voters.len() >= 3 && world.random.u8(..3) == 0 {
            world.update_lists();
            faults::inject(&mut world);
            world.heal();
        }
    }
    world.into_trace()
}

fn run_with_listed_voters(seed: u64) -> Vec<String> {
    let mut world = World::listed(seed);
    world.heal();
    for _ in 0..FAULTS_PER_SEED {
        faults::inject(&mut world);
        world.heal();
    }
    world.into_trace()
}

#[test]
fn committed_metadata_survives_every_fault() {
    if let Some(level) = std::env::var("OTTLA_LOG").ok().and_then(|level| level.parse::<tracing::Level>().ok()) {
        tracing_subscriber::fmt().without_time().with_max_level(level).init();
    }
    let seeds = env_number("OTTLA_SEED").map_or(0..env_number("OTTLA_SEEDS").unwrap_or(SEEDS), |seed| seed..seed + 1);
    let failed: Vec<String> = seeds
        .filter(|seed| catch_unwind(AssertUnwindSafe(|| run(*seed))).is_err())
        .map(|seed| format!("cargo xtask simulate --seed {seed}"))
        .collect();
    assert!(failed.is_empty(), "replay with:\n{}", failed.join("\n"));
}

#[test]
fn a_seed_replays_exactly() {
    if env_number("OTTLA_SEED").is_none() {
        assert_eq!(run(1), run(1));
    }
}
