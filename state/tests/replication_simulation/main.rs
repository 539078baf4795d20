//! Seeded simulation of a replicated partition.
//!
//! Each schedule has three to five brokers, one partition, producers that retry until acknowledged, and consumers.
//! Brokers are killed, paused, partitioned, rolled back, stopped and restarted, and lose power or their disk. Fetches
//! are lost, delayed and duplicated, metadata arrives late, proposals may be applied long after they timed out, and
//! replicas are reassigned. Once the faults stop, no acknowledged or consumed record may be lost, duplicated or
//! changed, and the partition must be fully available again.
//!
//! `world` runs a schedule, `process` simulates a broker, `reports` sends its log reports, `controller` simulates the
//! quorum, `client` produces and consumes, `faults` injects faults, `log` simulates a disk and `checker` checks the
//! invariants.
//!
//! `REPLICATION_SIM_SEED=n` runs one schedule; `REPLICATION_SIM_RUNS=n` runs `n` schedules.

mod broker_process;
mod checker;
mod client;
mod controller;
mod faults;
mod log;
mod log_reports;
mod world;

use test_support::seeds::{Simulation, run_schedules};

use world::{Outcome, Setup, World};

const SIMULATION: Simulation =
    Simulation { env_prefix: "REPLICATION_SIM", test: "replication_simulation", runs: 1_500 };

fn run(seed: u64) -> Outcome {
    World::new(seed, Setup::random(seed)).run()
}

#[test]
fn random_schedules_preserve_all_invariants() {
    let Some((total, runs)) = run_schedules(&SIMULATION, run) else { return };
    assert!(total.acknowledged > 20 * runs && total.leader_epochs > 2 * runs, "{total:?}");
    assert!(total.truncations > runs / 2 && total.isr_changes > 5 * runs, "{total:?}");
    assert!(
        total.disks_damaged > runs / 2 && total.reassigned > runs / 8 && total.elections_from_elr > runs / 4,
        "{total:?}"
    );
    assert!(
        total.elections_by_log > runs / 4 && total.rollbacks > runs / 8 && total.disputes > runs / 100,
        "{total:?}"
    );
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..20 {
        assert_eq!(run(seed), run(seed));
    }
}

/// Kills a random broker, which may be the leader, a follower or the controller, and measures the gap in
/// acknowledgements.
#[test]
fn failover_after_a_broker_kill_takes_less_than_a_second() {
    for seed in 0..100 {
        let gap_ms = World::new(seed, Setup::three_brokers(seed)).ack_gap_after_kill_ms();
        assert!(gap_ms < 1_000, "seed {seed}: {gap_ms} ms without an acknowledgement");
    }
}

/// Records acknowledged with acks=1 survive a planned leadership transfer.
#[test]
fn planned_leadership_transfers_lose_no_records() {
    for seed in 0..50 {
        World::new(seed, Setup::three_brokers(seed)).run_leadership_transfers();
    }
}
