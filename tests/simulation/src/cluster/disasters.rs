//! What may happen to a whole cluster between two rounds. It must then heal again, with all its data.

use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use super::clients::visitor;
use super::damage::replace_disks;
use super::node::Node;
use super::world::World;

/// Longer than restore points are kept.
pub(super) const OUTAGE_TIME: Duration = Duration::from_secs(2 * 60 * 60);
const FAILOVER_TIME: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disaster {
    LongOutage,
    /// All nodes but one lose their disks, and the operator runs `ottla cluster recover`.
    LostMajority,
    /// The operator runs that command on a node of a cluster that works.
    MistakenRecovery,
}

impl Disaster {
    pub(super) const ALL: &[Disaster] = &[Disaster::LongOutage, Disaster::LostMajority, Disaster::MistakenRecovery];
}

/// Returns whether anything has happened.
pub(super) async fn strike(world: &World) -> bool {
    let nodes: Vec<_> = world.nodes().into_iter().chain(world.controller()).collect();
    // Only then does each node have all partitions.
    let is_replicated = world.plan.node_count == 3 && nodes.len() == 3;
    let is_possible = |disaster: &Disaster| match disaster {
        Disaster::LongOutage => true,
        Disaster::LostMajority => is_replicated,
        Disaster::MistakenRecovery => world.has_replicas(),
    };
    let Some(disaster) = world.pick(&world.plan.disasters).filter(|one| is_possible(one) && world.one_in(2)) else {
        return false;
    };
    eprintln!("FAULT {disaster:?}");
    if disaster == Disaster::MistakenRecovery {
        recover_by_mistake(world, &world.any_node()).await;
        return true;
    }
    let cuts_power = world.one_in(2);
    let mut holds: Vec<_> = nodes.iter().map(|node| (node.id, node.crash(cuts_power))).collect();
    let mirror_nodes = if disaster == Disaster::LongOutage { world.mirror.nodes() } else { Vec::new() };
    let _mirror_holds: Vec<_> = mirror_nodes.iter().map(|node| node.crash(cuts_power)).collect();
    // The connections close before time passes.
    sleep(Duration::from_secs(1)).await;
    if disaster == Disaster::LongOutage {
        simos::skip_time(OUTAGE_TIME);
        return true;
    }
    let survivor = world.any_node();
    nodes.iter().filter(|node| node.id != survivor.id).for_each(|node| replace_disks(world, node));
    survivor.machine.power_on();
    recover(world, &survivor).await;
    holds.retain(|(id, _)| *id != survivor.id);
    sleep(Duration::from_secs(5)).await;
    true
}

async fn recover(world: &World, node: &Node) {
    let line = format!("cluster recover {} --execute", world.plan.log_dirs.join(" "));
    if let Err(output) = world.command_on(node.machine, &line).await {
        simos::fail(&format!("node {} cannot be recovered: {output}", node.id));
    }
}

/// The node must refuse to start, and rejoin after the remedy.
async fn recover_by_mistake(world: &World, node: &Node) {
    let hold = node.stop().await;
    sleep(FAILOVER_TIME).await;
    visitor::write_everywhere(world).await;
    recover(world, node).await;
    drop(hold);
    sleep(FAILOVER_TIME).await;
    if !node.take_output().contains("the cluster still works") {
        simos::fail(&format!("node {} has not refused a mistaken recovery: {}", node.id, node.last_lines(1)));
    }
    let _hold = node.stop().await;
    for dir in world.plan.log_dirs {
        let _ = node.machine.tamper(|| std::fs::remove_dir_all(Path::new(dir).join("ottla-metadata")));
    }
}
