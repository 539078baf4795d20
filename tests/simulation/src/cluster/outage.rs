//! A crash of all brokers. While some broker keeps running, it covers for what the others get wrong. After an outage, a
//! replica is elected by its files alone, so this combines the outage with lag, recent changes and damage.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::clients::visitor;
use super::damage::{Damage, Pending};
use super::faults::await_busy_moment;
use super::operator;
use super::recovery::check_health;
use super::world::World;

const SETTLING_TIMEOUT: Duration = Duration::from_secs(10);
/// Long enough for an election without the missing brokers.
const ELECTION_TIME_MS: std::ops::Range<u64> = 4_000..8_000;

pub(super) async fn strike(world: &World, cuts_power: bool) {
    // Outages that overlap would leave no time to commit anything.
    let Ok(_turn) = world.outage.try_lock() else { return };
    if !world.one_in(4) {
        let settle = async { while check_health(world).await.is_err() && world.pause(2_000).await {} };
        let _ = timeout(SETTLING_TIMEOUT, settle).await;
    }
    let intact: Vec<_> = world.nodes().into_iter().filter(|node| node.id != world.victim.get()).collect();
    let lagging = world.pick(&intact).filter(|_| !world.one_in(4));
    let crash_early = || {
        lagging.as_ref().map(|node| {
            eprintln!("FAULT node {} crashes before all others", node.id);
            node.crash(cuts_power && world.one_in(3))
        })
    };
    // The lagging node may have less than an old copy of the victim's files, or more.
    let early_hold = if world.one_in(2) { crash_early() } else { None };
    let kind = world.pick(&match world.number(0..3) {
        // Only several disks can be of different ages.
        0 if world.plan.log_dirs.len() > 1 => vec![Damage::OldCopy],
        _ if world.one_in(2) => Damage::ALL.to_vec(),
        _ => world.plan.damages(),
    });
    let damage = match (kind, world.node(world.victim.get())) {
        (Some(kind), Some(victim)) if !world.one_in(5) => Some((Pending::prepare(world, &victim, kind).await, victim)),
        _ => None,
    };
    let early_hold = early_hold.or_else(crash_early);
    make_last_changes(world).await;

    eprintln!("FAULT all nodes {}", if cuts_power { "lose power" } else { "are killed" });
    let nodes = world.nodes();
    let mut holds: Vec<_> = nodes.iter().map(|node| (node.id, node.crash(cuts_power))).collect();
    drop((early_hold, world.controller().filter(|_| world.one_in(2)).as_ref().map(|node| node.crash(cuts_power))));
    let partitions = world.ledger().all_partitions();
    let ends: BTreeMap<_, _> =
        partitions.into_iter().map(|name| (name.clone(), world.ledger().end_offset(&name))).collect();
    if let Some((damage, victim)) = damage {
        damage.inflict(world, &victim).await;
    }

    // Often the nodes that lack records return first.
    let lacks_records = |id: u8| lagging.as_ref().is_some_and(|node| node.id == id) || id == world.victim.get();
    let is_adverse = !world.one_in(3);
    holds.sort_by_cached_key(|(id, _)| (is_adverse && lacks_records(*id), world.number(0..100)));
    while holds.pop().is_some() && !holds.is_empty() {
        let has_quorum = world.plan.has_controller || 2 * holds.len() < nodes.len();
        if !has_quorum || world.one_in(4) {
            world.pause(1_000).await;
            continue;
        }
        sleep(Duration::from_millis(world.number(ELECTION_TIME_MS) * if world.one_in(6) { 3 } else { 1 })).await;
        for node in nodes.iter().filter(|node| node.is_running()) {
            visitor::check_leader(world, node, &ends).await;
            visitor::read_everywhere(world, node).await;
        }
        if world.one_in(2) {
            visitor::write_everywhere(world).await;
        }
    }
}

/// What was acknowledged last is in no checkpoint yet.
async fn make_last_changes(world: &World) {
    world.pause(if world.one_in(4) { 15_000 } else { 1_000 }).await;
    for _ in 0..world.number(0..3) {
        operator::act_once(world).await;
    }
    match world.number(0..6) {
        0 => {}
        1 | 2 => {
            let node = world.any_node();
            let write = async {
                loop {
                    visitor::write_everywhere(world).await;
                    sleep(Duration::from_millis(500)).await;
                }
            };
            tokio::select! {
                biased;
                () = await_busy_moment(world, &node) => {}
                () = write => {}
            }
        }
        _ => visitor::write_everywhere(world).await,
    }
}
