//! One run. The seed draws a cluster and its mix of faults and actions (`plan.rs`). Each round then has two phases:
//!
//! 1. Clients work (`clients/`) while faults strike (`faults.rs`, `damage.rs`, `outage.rs`) and the operator acts (`operator.rs`).
//! 2. The faults stop, and the cluster must heal. Once `ottla doctor` is content, all data must be there (`recovery.rs`).
//!    The same holds after each of `disasters.rs`, which may follow.
//!
//! A second cluster may mirror the first, with faults of its own, and is promoted after the last round (`mirror.rs`).
//! Finally, restore points are restored into new clusters (`drill.rs`), and a single node loses its records (`last_copy.rs`).
//! Some runs then import a directory of Kafka (`import.rs`), or give up records (`unclean_elections.rs`).
//! `ledger.rs` knows what each read must return.

mod clients;
mod damage;
mod disasters;
mod drill;
mod faults;
mod full_disk_repair;
mod import;
mod last_copy;
mod ledger;
mod losable_objects;
mod mirror;
mod node;
mod operator;
mod outage;
mod plan;
mod producer_state;
mod recovery;
mod tiering_switch;
mod unclean_elections;
mod upgrade;
mod world;

use std::rc::Rc;

use simos::Summary;
use simos::campaign::{ABANDONED, PASSED, REACHED};
use tokio::task::{JoinSet, LocalSet};

use world::{TEST_ADDRESS, World};

/// Several times what the busiest healthy run makes, with up to five nodes.
const CALLS_PER_SECOND_MAX: u64 = 40_000;
/// While they wait for their quorum, all nodes poll each other every 25 and 50 ms, which takes about three quarters of this.
const CALLS_PER_SECOND_AND_PEER_MAX: u64 = 2_000;
/// A broker that limits its log this often in one window has a loop, because the clients are too slow to cause that.
const LOG_FLOODS_MAX: usize = 20;

pub(crate) fn run(seed: u64, log_level: Option<&str>) -> (&'static str, Summary) {
    let samples = upgrade::Sample::read_all().expect("cannot read the samples of earlier releases");
    let mut outcome = PASSED;
    let summary = simos::run(seed, TEST_ADDRESS, log_level.is_some(), |machine| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("no runtime");
        let world = Rc::new(World::new(seed, machine, samples, log_level.unwrap_or("info")));
        LocalSet::new().block_on(&runtime, async {
            tokio::select! {
                biased;
                () = scenario(&world) => {}
                () = world.is_unrecoverable.notified() => outcome = ABANDONED,
            }
        });
    });
    (outcome, summary)
}

async fn scenario(world: &Rc<World>) {
    eprintln!("{:?}", world.plan);
    world.sample.iter().for_each(|sample| eprintln!("the nodes start on {}", sample.name));
    // The end of the message about a violated invariant or a refused deletion.
    simos::forbid_output("report it as a bug");
    simos::forward_output(REACHED);
    let controller = world.plan.has_controller.then_some(plan::CONTROLLER_ID);
    (1..=world.plan.node_count).chain(controller).for_each(|id| world.add_member(id, false));
    tokio::task::spawn_local(watch_for_busy_loops(Rc::clone(world)));
    if world.plan.has_controller {
        // A topic gets no more replicas than there are brokers.
        recovery::await_health(world).await;
    }
    operator::create_topics(world).await;
    mirror::create(world).await;
    for round in 1..=world.plan.round_count {
        let mut tasks = JoinSet::new();
        clients::visitor::write(world, |topic| topic == plan::QUIET, 12).await;
        if round > 1 && world.plan.topics.contains(&plan::QUEUE) && world.one_in(3) {
            operator::reset_share_group(world).await;
        }
        world.begin_round(round);
        clients::start(world, &mut tasks);
        tasks.spawn_local(faults::inject(Rc::clone(world)));
        tasks.spawn_local(faults::inject_into_mirror(Rc::clone(world)));
        tasks.spawn_local(operator::act(Rc::clone(world)));
        tokio::time::sleep(world.plan.round_time).await;
        world.end_round();
        tasks.join_all().await;
        recovery::heal_and_check(world).await;
        if disasters::strike(world).await {
            recovery::heal_and_check(world).await;
        }
    }
    mirror::promote(world).await;
    drill::restore_points(world).await;
    eprintln!("{}", world.ledger().summary());
    last_copy::destroy(world).await;
    world.retire_cluster();
    match world.number(0..3) {
        0 => import::move_from_kafka(world).await,
        1 => unclean_elections::give_up_records(world).await,
        _ => {}
    }
}

async fn watch_for_busy_loops(world: Rc<World>) {
    const WINDOW_S: u64 = 5;
    loop {
        let nodes = [world.nodes(), world.mirror.nodes()].concat();
        let processes: Vec<_> = nodes.iter().map(|node| (node.process(), node.process().output().len())).collect();
        let before = simos::call_count();
        tokio::time::sleep(std::time::Duration::from_secs(WINDOW_S)).await;
        let calls_per_second = (simos::call_count() - before) / WINDOW_S;
        let peer_count = (world.nodes().len() * world.nodes().len().saturating_sub(1)) as u64;
        if calls_per_second > CALLS_PER_SECOND_MAX.max(peer_count * CALLS_PER_SECOND_AND_PEER_MAX) {
            simos::fail(&format!("something retries without a pause: {calls_per_second} system calls a second"));
        }
        for (process, seen_bytes) in processes {
            let output = process.output();
            if let Some(line) = output[seen_bytes..].split("log lines like the next one\n").nth(LOG_FLOODS_MAX) {
                simos::fail(&format!("something retries without a pause: {}", line.lines().next().unwrap_or_default()));
            }
        }
    }
}
