//! One run. The seed determines a cluster and a sequence of faults, every third seed with nodes that join and leave. After
//! every fault the cluster must heal without an operator.

mod disk;
mod faults;
mod membership;
mod node;
mod world;

use std::net::Ipv4Addr;

use simos::Summary;
use simos::campaign::PASSED;
use tracing::Level;

use world::World;

const TEST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 1, 1);
const FAULTS_PER_SEED: usize = 6;
const CHANGES_PER_SEED: usize = 6;

pub(crate) fn committed_metadata_survives_every_fault(seed: u64, log_level: Option<&str>) -> (&'static str, Summary) {
    let log_level = log_level.map(|level| level.parse().unwrap());
    let run = if seed % 3 == 2 { run_with_membership_changes } else { run_with_listed_voters };
    (PASSED, simos::run(seed, TEST_ADDRESS, log_level.is_some(), |_| run(seed, log_level)))
}

fn run_with_membership_changes(seed: u64, log_level: Option<Level>) {
    let mut world = World::resizable(seed, log_level);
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

fn run_with_listed_voters(seed: u64, log_level: Option<Level>) {
    let mut world = World::listed(seed, log_level);
    world.heal();
    for _ in 0..FAULTS_PER_SEED {
        faults::inject(&mut world);
        world.heal();
    }
}
