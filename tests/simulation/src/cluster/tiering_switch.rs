//! The operator turns tiered storage off, and perhaps on again. That deletes what is only in the bucket, which depends on the
//! faults. Once the cluster has healed, all replicas must have the rest, and keep it through later rounds.

use std::collections::BTreeMap;

use client::{ClientError, Cluster, StartOffset, list_offsets};

use super::operator::insist;
use super::plan::TIERED;
use super::recovery::{HEALING_TIMEOUT, persist, require};
use super::world::World;

const UNFINISHED_WARNING: &str = "needs tiered storage until";
const STUCK_WARNING: &str = "partition stays in tiered storage";

fn command(is_enabled: bool) -> String {
    format!("config set --topic {TIERED} remote.storage.enable={is_enabled} remote.log.delete.on.disable=true")
}

pub(super) async fn switch(world: &World) -> Option<()> {
    let was_switched = world.ledger().unsettled_topic.replace(TIERED).is_some();
    // The log start offset of an only replica can go back then, which no check could tell from the return of deleted records.
    let is_enabled = was_switched && world.has_replicas() && world.one_in(2);
    world.command(&command(is_enabled)).await.ok().map(drop)
}

/// Decides the setting, and fixes how much may have been deleted.
pub(super) async fn settle(world: &World) {
    insist(world, &command(false), HEALING_TIMEOUT).await;
    let starts = persist(world, "leaving tiered storage", async || -> Result<_, ClientError> {
        purge_as_advised(world).await;
        let report = world.command("doctor --read-only").await;
        require(report.is_ok_and(|report| !report.contains(UNFINISHED_WARNING)), "tiered storage".to_owned())?;
        let partitions = world.ledger().partitions(TIERED);
        list_offsets(&Cluster::connect(&world.bootstrap(), "test").await?, &partitions, StartOffset::Earliest).await
    })
    .await;
    world.ledger().unsettled_topic = None;
    starts.iter().for_each(|(partition, start)| world.ledger().request_deletion(partition, *start));
    if world.one_in(2) {
        insist(world, &command(true), HEALING_TIMEOUT).await;
    }
}

/// The faults may have destroyed the replica with the oldest records, which then stay in the bucket.
async fn purge_as_advised(world: &World) {
    for node in world.nodes() {
        let output = node.process().output();
        let warnings = output.lines().filter(|line| line.contains(STUCK_WARNING));
        let advice = warnings.filter_map(|line| line.rsplit_once('-')?.1.split_once(" offset="));
        for (index, offset) in advice.collect::<BTreeMap<_, _>>() {
            let _ = world.command(&format!("topic purge {TIERED} --partition {index} --before {offset}")).await;
        }
    }
}
