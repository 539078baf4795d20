//! What may happen to a whole cluster between two rounds. It must then heal again, with all its data.

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::sleep;

use super::clients::visitor;
use super::damage::{Pending, replace_disks};
use super::full_disk_repair;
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
    /// The in-sync brokers start without their disks, which return one by one.
    AbsentDisks,
    /// Every replica of a partition is damaged, and the one that the others need is repaired on a full disk.
    FullDiskRepair,
}

impl Disaster {
    pub(super) const ALL: &[Disaster] = &[
        Disaster::LongOutage,
        Disaster::LostMajority,
        Disaster::MistakenRecovery,
        Disaster::AbsentDisks,
        Disaster::FullDiskRepair,
    ];
}

/// Returns whether anything has happened.
pub(super) async fn strike(world: &World) -> bool {
    let nodes: Vec<_> = world.nodes().into_iter().chain(world.controller()).collect();
    // Only then does each node have all partitions.
    let is_replicated = world.plan.node_count == 3 && nodes.len() == 3;
    let is_possible = |disaster: &Disaster| match disaster {
        Disaster::LongOutage => true,
        Disaster::LostMajority => is_replicated,
        Disaster::MistakenRecovery | Disaster::FullDiskRepair => world.has_replicas(),
        // The metadata must outlast them.
        Disaster::AbsentDisks => world.plan.has_controller && world.nodes().len() == 3,
    };
    let Some(disaster) = world.pick(&world.plan.disasters).filter(|one| is_possible(one) && world.one_in(2)) else {
        return false;
    };
    eprintln!("FAULT {disaster:?}");
    match disaster {
        Disaster::MistakenRecovery => recover_by_mistake(world, &world.any_node()).await,
        Disaster::AbsentDisks => start_without_disks(world).await,
        Disaster::FullDiskRepair => full_disk_repair::strike(world).await,
        Disaster::LongOutage | Disaster::LostMajority => crash_all(world, &nodes, disaster).await,
    }
    true
}

async fn crash_all(world: &World, nodes: &[Rc<Node>], disaster: Disaster) {
    let cuts_power = world.one_in(2);
    let mut holds: Vec<_> = nodes.iter().map(|node| (node.id, node.crash(cuts_power))).collect();
    let mirror_nodes = if disaster == Disaster::LongOutage { world.mirror.nodes() } else { Vec::new() };
    let _mirror_holds: Vec<_> = mirror_nodes.iter().map(|node| node.crash(cuts_power)).collect();
    // The connections close before time passes.
    sleep(Duration::from_secs(1)).await;
    if disaster == Disaster::LongOutage {
        return simos::skip_time(OUTAGE_TIME);
    }
    let survivor = world.any_node();
    nodes.iter().filter(|node| node.id != survivor.id).for_each(|node| replace_disks(world, node));
    survivor.machine.power_on();
    recover(world, &survivor).await;
    holds.retain(|(id, _)| *id != survivor.id);
    sleep(Duration::from_secs(5)).await;
}

/// No lagging replica or older copy may take over meanwhile, because the records that it lacks would lose their offsets.
async fn start_without_disks(world: &World) {
    let lagging = world.any_node();
    let mut absent: Vec<_> = world.nodes().into_iter().filter(|node| node.id != lagging.id).collect();
    absent.sort_by_cached_key(|_| world.number(0..100));
    let lagging_hold = lagging.crash(false);
    sleep(FAILOVER_TIME).await;
    visitor::write_everywhere(world).await;
    let backup = Pending::backup(world, &absent[0]);
    visitor::write_everywhere(world).await;
    let set_mounted = |node: &Node, is_mounted| {
        world.plan.log_dirs.iter().for_each(|dir| node.machine.set_mounted(dir, is_mounted));
    };
    let holds: Vec<_> = absent.iter().map(|node| node.crash(false)).collect();
    for node in &absent {
        node.is_damaged.set(true);
        set_mounted(node, false);
        // An earlier fault may have left files on the mount points.
        replace_disks(world, node);
    }
    drop((lagging_hold, holds));
    let write = async || {
        sleep(FAILOVER_TIME).await;
        visitor::write_everywhere(world).await;
    };
    write().await;
    if world.one_in(2) {
        backup.inflict(world, &absent[0]).await;
        write().await;
    }
    absent.sort_by_cached_key(|_| world.number(0..100));
    for node in &absent {
        let hold = node.stop().await;
        replace_disks(world, node);
        set_mounted(node, true);
        drop(hold);
        write().await;
    }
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
