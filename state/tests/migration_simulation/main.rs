//! Seeded simulation of a group with members of both protocols, which is upgraded and downgraded online.
//!
//! Clients join, receive and revoke partitions, leave, crash and return. Requests and responses are lost, topics grow,
//! and the coordinator crashes after any record. Two clients must never own the same partition. Once the faults stop,
//! the group must use the protocol that its members require and have a balanced assignment. After all members leave
//! and the group is deleted, no state may remain.
//!
//! `world` runs a schedule and `client` simulates a consumer of either protocol.
//!
//! `MIGRATION_SIM_SEED=n` runs one schedule; `MIGRATION_SIM_RUNS=n` runs `n` schedules.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client;
mod world;

use test_support::seeds::Simulation;

use world::{Outcome, World};

const SIMULATION: Simulation = Simulation { env_prefix: "MIGRATION_SIM", test: "migration_simulation", runs: 2_000 };

fn run(seed: u64) -> Outcome {
    World::new(seed).run()
}

#[test]
fn random_schedules_preserve_all_invariants() {
    let outcomes = SIMULATION.outcomes(run);
    let runs = outcomes.len() as u64;
    let mut total = Outcome::default();
    outcomes.iter().for_each(|outcome| total.add(outcome));
    println!("{runs} schedules: {total:?}");
    if runs >= SIMULATION.runs {
        // Verify that the scenarios under test occurred often enough.
        assert!(total.crashes > 3 * runs && total.migrations_lost > runs / 20, "{total:?}");
        assert!(total.upgrades > runs / 2 && total.downgrades > runs / 2, "{total:?}");
        assert!(total.rejoins_requested > 3 * runs && total.revocations > runs / 2, "{total:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..20 {
        assert_eq!(run(seed), run(seed));
    }
}
