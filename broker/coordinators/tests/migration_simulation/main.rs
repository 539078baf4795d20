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
#[path = "../simulation/group_broker.rs"]
mod group_broker;
mod world;

use test_support::seeds::{Simulation, run_schedules};

use world::{Outcome, World};

const SIMULATION: Simulation = Simulation { env_prefix: "MIGRATION_SIM", test: "migration_simulation", runs: 2_000 };

fn run(seed: u64) -> Outcome {
    World::new(seed).run()
}

#[test]
fn random_schedules_preserve_all_invariants() {
    let Some((total, runs)) = run_schedules(&SIMULATION, run) else { return };
    assert!(total.crashes > 3 * runs && total.migrations_lost > runs / 20, "{total:?}");
    assert!(total.upgrades > runs / 2 && total.downgrades > runs / 2, "{total:?}");
    assert!(total.rejoins_requested > 3 * runs && total.revocations > runs / 2, "{total:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..20 {
        assert_eq!(run(seed), run(seed));
    }
}
