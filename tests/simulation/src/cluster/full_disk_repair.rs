//! A repair on a disk without room for a second log, while the damaged log has the only intact copy of one batch. The broker
//! must free that log piece by piece as it fetches the records again, and never lose the piece that it still needs.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use client::{ClientError, Cluster, TopicPartition};
use protocol::records::batches;
use simos::Trigger;
use tokio::time::sleep;

use super::clients::visitor;
use super::node::Node;
use super::plan::PLAIN;
use super::recovery::{persist, require};
use super::world::World;

/// The default of `ottla.log.reserve.bytes` on a node's volumes.
const RESERVE_BYTES: u64 = 64 << 20;
const ROOM_MAX_BYTES: u64 = 32 << 10;
/// Longer than the interval at which a broker looks for copies to free.
const STEP_TIME: Duration = Duration::from_secs(6);

pub(super) async fn strike(world: &World) {
    let Some(partition) = world.pick(&world.ledger().partitions(PLAIN)) else { return };
    visitor::write(world, |topic| topic == PLAIN, 20).await;
    let node = &world.any_node();
    // A broker keeps the damaged log of a replica that was reassigned before its repair.
    if !persist(world, "listing the replicas", async || replicas(world, &partition).await)
        .await
        .contains(&node.id.into())
    {
        return;
    }
    let mut offsets: Vec<_> = batch_ends(world, node, &partition).into_keys().collect();
    // Damage to the last batch can look like a torn write.
    offsets.pop();
    let Some(own_offset) = world.pick(&offsets) else { return };
    offsets.retain(|offset| *offset != own_offset);

    let hold = node.stop().await;
    corrupt(world, node, &partition, own_offset);
    // With one batch in each fetch, the repair can stop anywhere in a segment.
    node.mistake.replace("--set replica.fetch.max.bytes=1".to_owned());
    let fill = |free_bytes| world.plan.log_dirs.iter().for_each(|dir| node.machine.fill(dir, free_bytes));
    fill(Some(RESERVE_BYTES));
    drop(hold);
    let is_set_aside = || node.is_running() && node.process().output().contains("damaged log set aside");
    persist(world, "starting the repair", async || require(is_set_aside(), partition.to_string())).await;
    if let Some(offset) = world.pick(&offsets) {
        world.has_live_damage.set(true);
        for peer in world.nodes().iter().filter(|peer| peer.id != node.id) {
            corrupt(world, peer, &partition, offset);
        }
    }
    for _ in 0..world.number(1..4) {
        fill(Some(RESERVE_BYTES + world.number(0..ROOM_MAX_BYTES)));
        run_or_crash(world, node).await;
    }
    node.mistake.take();
    fill(None);
}

async fn replicas(world: &World, partition: &TopicPartition) -> Result<Vec<i32>, ClientError> {
    let topic = Cluster::connect(&world.bootstrap(), "test").await?.topic(&partition.topic).await?;
    let state = topic.partitions.iter().find(|state| state.index == partition.partition);
    Ok(state.map(|state| state.replicas.clone()).unwrap_or_default())
}

/// Lets the repair run for a while. Half of the time, the broker then crashes at a rename, such as those of a split.
async fn run_or_crash(world: &World, node: &Node) {
    let (process, deadline) = (node.process(), simos::elapsed() + STEP_TIME);
    let crashes = world.one_in(2);
    if crashes {
        process.pause_after(Trigger::Rename, 1 + world.magnitude(16) as u32);
    }
    while !process.is_paused() && simos::elapsed() < deadline {
        sleep(Duration::from_millis(100)).await;
    }
    if crashes {
        eprintln!("FAULT crash of node {} during its repair", node.id);
        let _hold = node.crash(world.one_in(2));
        sleep(Duration::from_secs(1)).await;
    }
}

/// The segment and the last byte of each undeleted batch that the node has, by base offset. Damage among deleted records
/// is not repaired on a full disk, and an unclean election leaves it open whether a deletion has lasted.
fn batch_ends(world: &World, node: &Node, partition: &TopicPartition) -> BTreeMap<i64, (PathBuf, u64)> {
    let (mut ends, undeleted) = (BTreeMap::new(), world.ledger().undeleted_offsets(partition));
    let mut segments = node.segments(&world.plan);
    segments.retain(|(path, _)| path.parent().is_some_and(|dir| dir.ends_with(partition.to_string())));
    for (path, _) in segments {
        let (bytes, mut end) = (node.machine.tamper(|| fs::read(&path)).unwrap_or_default(), 0);
        for batch in batches(&bytes).map_while(Result::ok) {
            end += batch.size_bytes() as u64;
            let may_be_deleted = world.ledger().may_be_deleted(partition, batch.base_offset());
            if undeleted.contains(&batch.base_offset()) && !may_be_deleted {
                ends.insert(batch.base_offset(), (path.clone(), end - 1));
            }
        }
    }
    ends
}

/// Flips a bit that the checksum of the batch at `offset` covers, if the node has that batch.
fn corrupt(world: &World, node: &Node, partition: &TopicPartition, offset: i64) {
    let Some((path, position)) = batch_ends(world, node, partition).remove(&offset) else { return };
    eprintln!("FAULT FlippedBit of node {} at {path:?}, offset {offset}", node.id);
    node.is_damaged.set(true);
    let flip = || {
        let (file, bytes) = (fs::File::options().write(true).open(&path)?, fs::read(&path)?);
        file.write_all_at(&[bytes[position as usize] ^ 1], position)?;
        file.sync_all()
    };
    node.machine.tamper(flip).expect("cannot damage a segment");
}
