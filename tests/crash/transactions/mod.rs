//! Exactly-once semantics when the broker is killed in every phase of a transaction.
//!
//! Realistic applications (`lists`, `pipeline`, `bank`) run against the real binary with both transaction protocol
//! versions, while producer instances are dropped, replaced and abandoned. All requests and responses go into a
//! `history`, which `checker` compares with the logs after the last kill.
//!
//! `OTTLA_SEED=n` replays one seed, with the same decisions but not the same timing. `OTTLA_CYCLES=n` runs n kills.

mod bank;
mod checker;
#[cfg(test)]
mod checker_tests;
mod history;
mod lists;
mod pipeline;
mod producer;
mod stage;
mod tally;
mod watchers;
mod world;

use std::sync::Mutex;
use std::time::Instant;

use crate::{FIRST_SEED, in_lanes, number};
use tally::Tally;

/// Number of kills in the default run.
const KILLS: u64 = 96;
/// Kills per seed.
const KILLS_PER_WORLD: u64 = 16;
/// Number of seeds that run concurrently. They mostly wait for the disk or for the kill.
const LANES: usize = 4;

#[test]
fn exactly_once_through_every_kill() {
    let seed = number("OTTLA_SEED");
    let kills = number("OTTLA_CYCLES").unwrap_or(if seed.is_some() { KILLS_PER_WORLD } else { KILLS });
    let (worlds, seed) = (kills.div_ceil(KILLS_PER_WORLD), seed.unwrap_or(FIRST_SEED));
    let begun = Instant::now();
    let total = Mutex::new(Tally::default());
    in_lanes(LANES, seed..seed + worlds, run, |tally| {
        let mut total = total.lock().unwrap();
        total.add(&tally);
        eprintln!("{} of {} kills after {:.0?}", total.kills(), kills, begun.elapsed());
    });
    let total = total.into_inner().unwrap();
    eprintln!("{total:?}");
    total.was_worth_it(worlds);
}

fn run(seed: u64) -> Tally {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
    runtime.block_on(async {
        let mut world = world::World::new(seed).await;
        for _ in 0..KILLS_PER_WORLD {
            world.life().await;
        }
        world.end().await
    })
}
