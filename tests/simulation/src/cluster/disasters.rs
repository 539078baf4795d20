//! What may happen to a whole cluster between two rounds. It must then heal again, with all its data.

use std::time::Duration;

use super::damage::replace_disks;
use super::world::World;

/// Longer than restore points are kept.
pub(super) const OUTAGE_TIME: Duration = Duration::from_secs(2 * 60 * 60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disaster {
    LongOutage,
    /// All nodes but one lose their disks, and the operator runs `ottla cluster recover`.
    LostMajority,
}

impl Disaster {
    pub(super) const ALL: &[Disaster] = &[Disaster::LongOutage, Disaster::LostMajority];
}

/// Returns whether anything has happened.
pub(super) async fn strike(world: &World) -> bool {
    let nodes: Vec<_> = world.nodes().into_iter().chain(world.controller()).collect();
    // Only then does each node have all partitions.
    let is_replicated = world.plan.node_count == 3 && nodes.len() == 3;
    let is_due = |disaster: &Disaster| world.one_in(2) && (is_replicated || *disaster == Disaster::LongOutage);
    let Some(disaster) = world.pick(&world.plan.disasters).filter(is_due) else { return false };
    eprintln!("FAULT {disaster:?}");
    let cuts_power = world.one_in(2);
    let mut holds: Vec<_> = nodes.iter().map(|node| (node.id, node.crash(cuts_power))).collect();
    let mirror_nodes = if disaster == Disaster::LongOutage { world.mirror.nodes() } else { Vec::new() };
    let _mirror_holds: Vec<_> = mirror_nodes.iter().map(|node| node.crash(cuts_power)).collect();
    // The connections close before time passes.
    tokio::time::sleep(Duration::from_secs(1)).await;
    if disaster == Disaster::LongOutage {
        simos::skip_time(OUTAGE_TIME);
        return true;
    }
    let survivor = world.any_node();
    nodes.iter().filter(|node| node.id != survivor.id).for_each(|node| replace_disks(world, node));
    survivor.machine.power_on();
    let line = format!("cluster recover {} --execute", world.plan.log_dirs.join(" "));
    if let Err(output) = world.command_on(survivor.machine, &line).await {
        simos::fail(&format!("node {} cannot be recovered: {output}", survivor.id));
    }
    holds.retain(|(id, _)| *id != survivor.id);
    tokio::time::sleep(Duration::from_secs(5)).await;
    true
}
