//! Seeded simulation of transactional producers.
//!
//! In each schedule a few producers, from before and after KIP-890, begin, write, commit, abort, stall and restart as
//! new instances. Meanwhile requests, records and markers are lost, delayed and duplicated, the log commits late, and
//! the coordinator is replaced, sometimes without the tail of its log. Once the faults stop, every transaction must
//! complete, with the same outcome in every partition.
//!
//! `world` runs a schedule, `client` simulates a producer, `partition` simulates a partition and `checker` checks the
//! invariants.
//!
//! `TRANSACTION_SIM_SEED=n` runs one schedule; `TRANSACTION_SIM_RUNS=n` runs `n` schedules.

mod checker;
mod client;
mod partition;
mod world;

use test_support::seeds::{Simulation, run_schedules};

use world::{Outcome, World};

const SIMULATION: Simulation =
    Simulation { env_prefix: "TRANSACTION_SIM", test: "transaction_simulation", runs: 2_000 };

fn run(seed: u64) -> Outcome {
    World::new(seed).run()
}

#[test]
fn random_schedules_preserve_all_invariants() {
    let Some((total, runs)) = run_schedules(&SIMULATION, run) else { return };
    assert!(total.reloads > 5 * runs && total.records_lost > 2 * runs, "{total:?}");
    assert!(total.commits > 3 * runs && total.aborts > 4 * runs && total.timeouts > runs, "{total:?}");
    assert!(total.stale_markers > runs && total.marker_retries > runs / 2, "{total:?}");
    assert!(total.rotations > runs / 2 && total.fenced > 2 * runs, "{total:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..50 {
        assert_eq!(run(seed), run(seed));
    }
}
