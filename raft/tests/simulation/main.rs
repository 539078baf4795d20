//! Runs the production quorum code (openraft, the write-ahead log, admission, elections and membership) on a simulated
//! network, disk and clock. Each seed determines one cluster and a sequence of faults, every third seed with nodes
//! that join and leave. After every fault the cluster must heal without an operator.
//!
//! `cargo xtask simulate quorum` builds this test with the required flags, and its option `--seed N` replays one
//! seed exactly. `OTTLA_LOG=info` adds the logs of all nodes, openraft's included.

#![cfg(simulation)]
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod disk;
mod faults;
mod membership;
mod node;
mod world;

use std::process::{Command, Output};

use simdisk::env_number;
use world::World;

const SEEDS: u64 = 21;
const FAULTS_PER_SEED: usize = 6;
const CHANGES_PER_SEED: usize = 6;

/// Runs one seed and prints its events with their simulated times.
fn run(seed: u64) {
    if seed % 3 == 2 { run_with_membership_changes(seed) } else { run_with_listed_voters(seed) }
}

fn run_with_membership_changes(seed: u64) {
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
}

fn run_with_listed_voters(seed: u64) {
    let mut world = World::listed(seed);
    world.heal();
    for _ in 0..FAULTS_PER_SEED {
        faults::inject(&mut world);
        world.heal();
    }
}

/// Runs one seed in a new process, as `--seed` does. Tokio numbers tasks process-wide and drops a killed node's tasks in
/// an order that depends on those numbers, so a seed that shares its process with others would not replay exactly.
fn run_in_own_process(seed: u64) -> Output {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "committed_metadata_survives_every_fault", "--nocapture"]);
    command.env("OTTLA_SEED", seed.to_string()).output().unwrap()
}

#[test]
fn committed_metadata_survives_every_fault() {
    if let Some(seed) = env_number("OTTLA_SEED") {
        if let Some(level) = std::env::var("OTTLA_LOG").ok().and_then(|level| level.parse::<tracing::Level>().ok()) {
            tracing_subscriber::fmt().without_time().with_max_level(level).init();
        }
        return run(seed);
    }
    let mut failed = Vec::new();
    for seed in 0..env_number("OTTLA_SEEDS").unwrap_or(SEEDS) {
        let output = run_in_own_process(seed);
        if !output.status.success() {
            eprintln!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
            failed.push(format!("cargo xtask simulate quorum --seed {seed}"));
        }
    }
    assert!(failed.is_empty(), "replay with:\n{}", failed.join("\n"));
}

#[test]
fn a_seed_replays_exactly() {
    if env_number("OTTLA_SEED").is_some() {
        return;
    }
    let trace = || -> Vec<String> {
        let stdout = String::from_utf8(run_in_own_process(1).stdout).unwrap();
        stdout.lines().filter(|line| line.contains(" ms: ")).map(str::to_owned).collect()
    };
    let first = trace();
    assert!(first.len() > FAULTS_PER_SEED, "{first:?}");
    assert_eq!(first, trace());
}
