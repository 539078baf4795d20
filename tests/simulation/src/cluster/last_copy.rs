//! Ends a run by damaging a single node's only copy of the records. They are lost, but that must not go unnoticed: a
//! partition is either whole or unreadable, and then `ottla doctor` must fail.

use std::time::Duration;

use client::Cluster;
use tokio::time::{sleep, timeout};

use super::clients::{reader, visitor};
use super::damage::{Damage, Pending};
use super::operator::insist;
use super::plan::PLAIN;
use super::world::{World, ensure};

/// The node that takes the place of a cluster with several, or of one that was restored elsewhere.
const NODE_ID: u8 = 110;
/// Longer than a start and the scrubber's first pass.
const DETECTION_TIME: Duration = Duration::from_secs(10);
const READ_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn destroy(world: &World) {
    if world.nodes().len() != 1 {
        world.replace_cluster(NODE_ID..=NODE_ID, |_| String::new());
        let count = world.number(1..4) as i32;
        insist(world, &format!("topic create {PLAIN} --if-not-exists -p {count}"), DETECTION_TIME).await;
        world.ledger().add_partitions(PLAIN, count);
    }
    let node = &world.any_node();
    // A broker creates its journal only under load.
    visitor::write(world, |topic| topic == PLAIN, 70).await;
    sleep(Duration::from_secs(1)).await;
    visitor::write_everywhere(world).await;
    let has_journal = node.paths(&world.plan).iter().any(|path| path.ends_with("ottla-journal"));
    // Other damage can look exactly like an interrupted write.
    let (damage, suffix, cuts_power) = match world.number(0..5) {
        0 => (Damage::MissingFile, ".log", world.one_in(2)),
        1..=3 if has_journal => (Damage::ZeroedBlocks, "journal", true),
        _ => (Damage::FlippedBit, ".log", false),
    };
    let hold = node.crash(cuts_power);
    Pending::aimed_at(world, node, damage, suffix).inflict(world, node).await;
    drop(hold);
    sleep(DETECTION_TIME).await;
    let Ok(cluster) = Cluster::connect(&world.bootstrap(), "test").await else { return };
    let (partitions, mut unreadable) = (world.ledger().all_partitions(), None);
    for partition in partitions {
        match timeout(READ_TIMEOUT, reader::read_leader(world, &cluster, &partition)).await {
            Ok(Ok(read)) => {
                let checked = world.ledger().check_replica(&partition, &read, simos::elapsed());
                ensure(checked.map_err(|violation| format!("the loss of the last copy is unnoticed: {violation}")));
            }
            _ => unreadable = Some(partition),
        }
    }
    if let Some(partition) = unreadable
        && world.command("doctor").await.is_ok()
    {
        simos::fail(&format!("doctor is content, but {partition} is unreadable"));
    }
}
