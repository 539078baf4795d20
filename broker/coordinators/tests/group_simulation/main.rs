//! Seeded simulation of classic consumer groups.
//!
//! In each schedule a few consumers join, commit, crash, restart and leave. Meanwhile requests and responses are lost,
//! clocks jump, the log commits late, and the coordinator is replaced, sometimes without the tail of its log. Once the
//! faults stop, the groups must stabilize, and after all members have left, no state may remain.
//!
//! `world` runs a schedule, `client` simulates a consumer and `checker` checks the invariants.
//!
//! `GROUP_SIM_SEED=n` runs one schedule; `GROUP_SIM_RUNS=n` runs `n` schedules.

mod checker;
mod client;
mod world;

use test_support::seeds::{Simulation, run_schedules};

use world::{Outcome, World};

const SIMULATION: Simulation = Simulation { env_prefix: "GROUP_SIM", test: "group_simulation", runs: 5_000 };

fn run(seed: u64) -> Outcome {
    World::new(seed).run()
}

#[test]
fn random_schedules_preserve_all_invariants() {
    let Some((total, runs)) = run_schedules(&SIMULATION, run) else { return };
    assert!(total.reloads > 2 * runs && total.records_lost > runs / 2, "{total:?}");
    assert!(total.commits_acknowledged > 4 * runs && total.offsets_seen > 10 * runs, "{total:?}");
    assert!(total.assignments > 8 * runs && total.fenced > runs / 20, "{total:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    for seed in 0..50 {
        assert_eq!(run(seed), run(seed));
    }
}
