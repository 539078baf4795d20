//! Ends a run with a new cluster whose replicas start and stop in any order, so that the operator often has to give up records.
//! Their offsets are then used again. What is acknowledged after such an election must stay, whatever the returning replicas
//! had written or deleted at those offsets.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use client::{ClientError, Cluster, TopicPartition};
use tokio::time::sleep;

use super::clients::{reader, visitor};
use super::drill;
use super::ledger::Read;
use super::operator::{PREFERRED_ELECTION, delete_records, insist, note_restore_point};
use super::plan::{EXPIRING, PLAIN, RETENTION, TIERED};
use super::recovery::{
    HEALING_TIMEOUT, UNCLEAN_ELECTION, await_health, check_replicas, note_unclean_elections, persist, require,
};
use super::world::{World, ensure};

/// The only controller. It has no replica and never stops, so that any replica can lead alone.
const CONTROLLER_ID: u8 = 130;
const REPLICA_IDS: RangeInclusive<u8> = 131..=133;
/// How long the operator waits for a clean election, if an in-sync replica runs.
const PATIENCE: Duration = Duration::from_secs(20);

pub(super) async fn give_up_records(world: &World) {
    let partition = &create_cluster(world).await;
    let replicas: Vec<_> = REPLICA_IDS.filter_map(|id| world.node(id)).collect();
    let mut stopped = BTreeMap::new();
    for _ in 0..world.number(4..10) {
        let (_, isr) = persist(world, "describing the partition", async || describe(world, partition).await).await;
        let first = REPLICA_IDS.start() + world.number(0..replicas.len() as u64) as u8;
        let running: Vec<u8> = REPLICA_IDS.filter(|id| *id == first || world.one_in(3)).collect();
        eprintln!("FAULT only nodes {running:?} run, and {isr:?} were in sync");
        for node in replicas.iter().filter(|node| !running.contains(&node.id) || world.one_in(4)) {
            let hold = match world.number(0..5) {
                0 => {
                    node.process().pause();
                    node.hold()
                }
                1 | 2 => node.stop().await,
                _ => node.crash(world.one_in(2)),
            };
            stopped.insert(node.id, hold);
        }
        stopped.retain(|id, _| !running.contains(id));
        replicas.iter().filter(|node| running.contains(&node.id)).for_each(|node| node.process().resume());
        elect(world, partition, &running, running.iter().any(|id| isr.contains(&i32::from(*id)))).await;
        for _ in 0..world.number(1..4) {
            act(world, partition).await;
        }
        let read = read(world, partition).await;
        note_unclean_elections(world);
        ensure(world.ledger().check_replica(partition, &read, simos::elapsed()));
    }
    drop(stopped);
    replicas.iter().for_each(|node| node.process().resume());
    await_health(world).await;
    note_unclean_elections(world);
    persist(world, "reading all replicas", async || check_replicas(world).await).await;
    if let Some(url) = bucket_url(world) {
        let requested_at = simos::elapsed();
        note_restore_point(world, &insist(world, "backup now", HEALING_TIMEOUT).await, requested_at);
        let (name, _) = world.restore_points.borrow_mut().pop().expect("it was just noted");
        world.retire_cluster();
        drill::restore(world, REPLICA_IDS.end() + 1, &url, &name, requested_at).await;
    }
}

fn bucket_url(world: &World) -> Option<String> {
    world.bucket.as_ref().map(|bucket| bucket.url("unclean"))
}

async fn create_cluster(world: &World) -> TopicPartition {
    let voter = format!("{CONTROLLER_ID}@{}:9093", world.plan.host(CONTROLLER_ID));
    let bucket = bucket_url(world).map(|url| format!("--set ottla.bucket={url}"));
    world.replace_cluster(CONTROLLER_ID..=*REPLICA_IDS.end(), |id| {
        let roles = if id == CONTROLLER_ID { "broker,controller" } else { "broker" };
        let bucket = bucket.as_deref().unwrap_or_default();
        format!("--set process.roles={roles} --set controller.quorum.voters={voter} {bucket}")
    });
    let topics: Vec<_> = [PLAIN, EXPIRING, TIERED].into_iter().filter(|it| world.plan.topics.contains(it)).collect();
    let topic = world.pick(&topics).unwrap_or(PLAIN);
    let options = world.plan.topic_options(topic).replace("-c ", "--config ");
    let assignment = REPLICA_IDS.map(|id| id.to_string()).collect::<Vec<_>>().join(":");
    let line = format!(
        "kafka-topics --create --if-not-exists --topic {topic} --replica-assignment {assignment} \
         --config min.insync.replicas=1 {options}"
    );
    insist(world, &line, HEALING_TIMEOUT).await;
    world.ledger().add_partitions(topic, 1);
    await_health(world).await;
    TopicPartition::new(topic, 0)
}

/// The leader and the ISR, according to the controller.
async fn describe(world: &World, partition: &TopicPartition) -> Result<(i32, Vec<i32>), ClientError> {
    let cluster = Cluster::connect(&world.plan.address(CONTROLLER_ID), "test").await?;
    let topic = cluster.topic_from_connected_broker(&partition.topic).await?;
    Ok((topic.leader(0)?, topic.partitions[0].isr.clone()))
}

/// Waits until one of the `running` replicas leads. Only if none `is_complete` may that lose records.
async fn elect(world: &World, partition: &TopicPartition, running: &[u8], is_complete: bool) {
    let forced_after = simos::elapsed() + if is_complete { PATIENCE } else { Duration::ZERO };
    let end_offset = persist(world, "electing a leader", async || {
        if simos::elapsed() >= forced_after {
            let _ = world.command(UNCLEAN_ELECTION).await;
        }
        let (leader, _) = describe(world, partition).await?;
        require(running.iter().any(|id| i32::from(*id) == leader), format!("leader {leader}"))?;
        Ok(read_once(world, partition).await?.offsets.end)
    })
    .await;
    if !is_complete {
        world.ledger().give_up_records(partition, end_offset);
    }
}

async fn act(world: &World, partition: &TopicPartition) {
    match world.number(0..9) {
        0 => drop(world.command(PREFERRED_ELECTION).await),
        1 if *partition.topic != *PLAIN => sleep(RETENTION + Duration::from_secs(world.number(0..15))).await,
        2..=4 => drop(delete_records(world, partition).await),
        5 if world.bucket.is_some() => drop(world.command("backup now").await),
        _ => visitor::write_everywhere(world).await,
    }
}

async fn read(world: &World, partition: &TopicPartition) -> Read {
    persist(world, "reading from the leader", async || read_once(world, partition).await).await
}

async fn read_once(world: &World, partition: &TopicPartition) -> Result<Read, ClientError> {
    reader::read_leader(world, &Cluster::connect(&world.plan.address(CONTROLLER_ID), "test").await?, partition).await
}
