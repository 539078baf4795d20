//! Random lives of a replicated partition, from seeds.
//!
//! Each schedule is a cluster of three to five brokers with one partition, producers that ask again until they are
//! acknowledged, and consumers. Brokers are killed, lose their memory or their disk, are rolled back,
//! are paused, cut off, stopped and
//! started again; fetches get lost, late and twice; metadata arrives late, and what is asked of the controller may
//! happen long after nobody waits for it; replicas move. Then the storm ends: nothing that was acknowledged or shown
//! may be lost, doubled or another, and everything must work again.
//!
//! `world` runs a schedule, `process` is what a broker does, `reports` what it tells the controller about its log,
//! `controller` the quorum and its leader, `client` writes
//! and reads, `storm` makes trouble, `log` is a disk, `checker` holds what must be true.
//!
//! `REPLICATION_SIM_SEED=n` runs one schedule, `REPLICATION_SIM_RUNS=n` that many.

mod checker;
mod client;
mod controller;
mod log;
mod process;
mod reports;
#[path = "../seeds/mod.rs"]
mod seeds;
mod storm;
mod world;

use seeds::Simulation;
use world::{Outcome, Setup, World};

const SIMULATION: Simulation = Simulation { variables: "REPLICATION_SIM", test: "replication_simulation", runs: 1_500 };

fn run(seed: u64) -> Outcome {
    World::new(seed, Setup::random(seed)).run()
}

#[test]
fn random_schedules_keep_every_promise() {
    let outcomes = SIMULATION.outcomes(run);
    let runs = outcomes.len() as u64;
    let mut total = Outcome::default();
    outcomes.iter().for_each(|outcome| total.add(outcome));
    println!("{} schedules: {total:?}", outcomes.len());
    if runs >= SIMULATION.runs {
        // A storm in a teacup proves nothing: what the checker watches must have happened, and often.
        assert!(total.acknowledged > 20 * runs && total.leader_epochs > 2 * runs, "{total:?}");
        assert!(total.truncations > runs / 2 && total.isr_changes > 5 * runs, "{total:?}");
        assert!(total.disks_hurt > runs / 2 && total.reassigned > runs / 8 && total.from_elr > runs / 4, "{total:?}");
        assert!(total.by_log > runs / 4 && total.rollbacks > runs / 8 && total.disputes > runs / 100, "{total:?}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..20 {
        assert_eq!(run(seed), run(seed));
    }
}

/// Whoever of them is killed, and whatever it was: leader, follower or controller.
#[test]
fn a_killed_broker_stops_acknowledgements_for_less_than_a_second() {
    for seed in 0..100 {
        let gap_ms = World::new(seed, Setup::quiet(seed)).gap_after_a_kill_ms();
        assert!(gap_ms < 1_000, "seed {seed}: {gap_ms} ms without an acknowledgement");
    }
}

/// Records that were acknowledged by the leader alone are still there after it has handed over.
#[test]
fn planned_moves_lose_nothing() {
    for seed in 0..50 {
        World::new(seed, Setup::quiet(seed)).move_leaders_about();
    }
}
