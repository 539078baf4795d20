//! Restores restore points into new clusters, with power cuts in between, and checks what those have.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{ClientError, Cluster};
use simos::Trigger;
use tokio::time::sleep;

use super::clients::{commits, reader};
use super::ledger::Read;
use super::operator::{insist, note_restore_point};
use super::recovery::persist;
use super::world::{World, ensure};

const FIRST_NODE_ID: u8 = 100;
const BACKUP_TIMEOUT: Duration = Duration::from_secs(300);

pub(super) async fn restore_points(world: &World) {
    let Some(url) = world.bucket_url() else { return };
    let requested_at = simos::elapsed();
    note_restore_point(world, &insist(world, "backup now", BACKUP_TIMEOUT).await, requested_at);
    insist(world, "backup verify", Duration::ZERO).await;
    world.nodes().iter().for_each(|node| node.retire());
    for (id, (name, requested_at)) in (FIRST_NODE_ID..).zip(world.restore_points.take()) {
        eprintln!("node {id} restores {name}");
        let node = world.start_node(id, &format!("--set ottla.restore.bucket={url} --set ottla.restore={name}"));
        for _ in 0..world.number(0..3) {
            let process = node.process();
            process.pause_after(Trigger::DiskWrite, 1 + world.magnitude(400) as u32);
            sleep(Duration::from_secs(1)).await;
            eprintln!("FAULT PowerCut of node {id}");
            node.machine.cut_power();
            sleep(Duration::from_millis(250)).await;
        }
        persist(world, "restoring", async || {
            if node.failures.get() > 0 {
                simos::fail(&format!("{name} cannot be restored: {}", node.last_lines(1)));
            }
            check(world, &Cluster::connect(&format!("{}:9092", world.plan.host(id)), "test").await?, requested_at).await
        })
        .await;
        node.retire();
    }
}

async fn check(world: &World, cluster: &Cluster, requested_at: Duration) -> Result<(), ClientError> {
    let (partitions, mut reads) = (world.ledger().all_partitions(), BTreeMap::new());
    for partition in partitions {
        // The partition may have been added later.
        let exists = partition.partition < cluster.topic(&partition.topic).await?.partition_count();
        let read = if exists { reader::read_leader(world, cluster, &partition).await? } else { Read::default() };
        reads.insert(partition, read);
    }
    let (offset, end_offset) = (commits::fetch(cluster).await?, reads[&commits::partition()].offsets.end);
    let mut ledger = world.ledger();
    ensure(ledger.check_restore(&reads, requested_at, simos::elapsed()));
    let earlier =
        ledger.commits.acknowledged.iter().rfind(|(_, at)| *at < requested_at).map_or(-1, |(offset, _)| *offset);
    if offset > end_offset || offset < earlier && !ledger.commits.in_doubt.contains(&offset) {
        simos::fail(&format!(
            "the restored group is at {offset}; it had committed {earlier}, and the log ends at {end_offset}"
        ));
    }
    Ok(())
}
