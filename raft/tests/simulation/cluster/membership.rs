//! Changes the membership of a running cluster, each time with a fault in the middle.

use raft::{QuorumChange, VoterKey};

use super::disk::Volume;
use super::node::{Process, View};
use super::world::World;

const CHANGE_TIMEOUT_MS: u64 = 120_000;

/// Makes one random change, and waits until the cluster has the expected voters and observers again.
pub(super) fn change(world: &mut World) {
    let absent = world.absent_machines();
    match world.random.u8(..5) {
        0..=1 if !absent.is_empty() => join(world, &absent),
        _ if world.members.len() == 1 => join(world, &absent),
        // With an observer to take its place, the promoted node would be a surplus voter.
        2 if world.voters.len() == world.members.len() => demote_and_promote(world),
        _ => remove(world),
    }
    world.heal();
}

/// Starts one or two new nodes, each of which knows the address of only one member.
fn join(world: &mut World, absent: &[usize]) {
    let (count, members) = (world.random.usize(1..=absent.len().min(2)), world.members.clone());
    for node in absent[..count].iter().copied() {
        let (seed, volume) = (*world.random.choice(&members).unwrap(), Volume::new(world.random.u64(..)));
        world.trace_event(&format!("--- join {node} through {seed}"));
        world.machine(node).volume = volume;
        world.machine(node).voter_hosts = vec![format!("n{seed}")];
        world.members.push(node);
        world.start(node);
    }
    interrupt(world);
}

fn remove(world: &mut World) {
    let mut departing = world.members.clone();
    world.random.shuffle(&mut departing);
    if world.random.bool() {
        departing.sort_by_key(|node| *node != world.controller());
    }
    departing.truncate(world.random.usize(1..=(world.members.len() - 1).min(2)));
    world.trace_event(&format!("--- remove {departing:?}"));
    let operator = *world.members.iter().find(|node| !departing.contains(node)).unwrap();
    // A node that is lost for good is removed too, provided that the others still have a majority.
    let lost = (world.voters.len() >= 3 && world.random.bool()).then(|| departing[0]);
    lost.into_iter().for_each(|node| world.kill(node));
    let node_ids: Vec<i32> = departing.iter().map(|node| *node as i32).collect();
    let has_started = |world: &World| {
        world.view(operator).is_some_and(|view| node_ids.iter().all(|id| view.image.node_state(*id).removal.is_some()))
    };
    let change = QuorumChange::RemoveNodes { node_ids: node_ids.clone(), may_lower_factor: false };
    request(world, operator, &change, lost, has_started);
    let has_left = |world: &mut World| {
        world.view(operator).is_some_and(|View { status, .. }| {
            status.voters.iter().chain(&status.observers).all(|member| !node_ids.contains(&member.node_id))
        })
    };
    if !world.run_until(CHANGE_TIMEOUT_MS, has_left) {
        world.fail("the removal does not complete");
    }
    world.members.retain(|node| !departing.contains(node));
    for node in departing {
        check_stays_out(world, node);
    }
}

/// Checks that a removed node learns of its removal, also after a restart, instead of serving.
fn check_stays_out(world: &mut World, node: usize) {
    // The members that the node remembers may all have left since it went down, but an operator knows the current ones.
    world.machine(node).voter_hosts = world.members.iter().map(|member| format!("n{member}")).collect();
    if matches!(world.machine(node).process, Process::Off) {
        world.start(node);
    }
    world.run_until(30_000, |world| world.exit_reason(node).is_some());
    let reason = world.exit_reason(node).unwrap_or_else(|| world.fail(&format!("removed node {node} keeps running")));
    assert!(reason.contains("removed from the cluster"), "{reason}");
    world.kill(node);
}

/// Removes a voter's vote and gives it back, as `kafka-metadata-quorum` does.
fn demote_and_promote(world: &mut World) {
    let node = if world.random.bool() { world.controller() } else { *world.random.choice(&world.voters).unwrap() };
    world.trace_event(&format!("--- demote and promote {node}"));
    let key = VoterKey { node_id: node as i32, directory_id: world.view(node).unwrap().directory_id.0 };
    let is_voter =
        |world: &World| Some(world.view(node)?.status.voters.iter().any(|voter| voter.node_id == key.node_id));
    request(world, node, &QuorumChange::RemoveVoter(key), None, |world| is_voter(world) == Some(false));
    world.expect_progress(CHANGE_TIMEOUT_MS);
    request(world, node, &QuorumChange::AddVoter(key), None, |world| is_voter(world) == Some(true));
}

/// Requests `change` through the `operator` node, injects a fault, and repeats the request until it `has_effect`. The
/// `lost` node stays down.
fn request(
    world: &mut World,
    operator: usize,
    change: &QuorumChange,
    lost: Option<usize>,
    has_effect: impl Fn(&World) -> bool,
) {
    world.machine(operator).requested_change = Some(change.clone());
    interrupt(world);
    world.end_faults_except(lost);
    let is_done = world.run_until(CHANGE_TIMEOUT_MS, |world| {
        let is_done = has_effect(world);
        world.machine(operator).requested_change = (!is_done).then(|| change.clone());
        is_done
    });
    if !is_done {
        world.fail(&format!("{change:?} has no effect"));
    }
}

/// Takes down or isolates a member after a short random delay, so that the fault can hit any step of a change.
fn interrupt(world: &mut World) {
    let delay_ms = world.random.u64(..900);
    world.run_ms(delay_ms);
    let node = if world.random.bool() { world.controller() } else { *world.random.choice(&world.members).unwrap() };
    match world.random.u8(..4) {
        _ if world.exit_reason(node).is_some() || matches!(world.machine(node).process, Process::Off) => {}
        0 => world.isolate(node),
        _ => world.take_down(node),
    }
    let outage_ms = world.random.u64(..3_000);
    world.run_ms(outage_ms);
}
