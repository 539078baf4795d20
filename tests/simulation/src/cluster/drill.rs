//! Restores topics into the cluster, and restore points into new clusters with power cuts in between. Checks what they have.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use client::{ClientError, Cluster, StartOffset, TopicPartition, list_offsets};
use protocol::ErrorCode;
use simos::Trigger;
use tokio::time::sleep;

use super::clients::{commits, reader};
use super::disasters::OUTAGE_TIME;
use super::faults::WRONG_DEFAULTS;
use super::ledger::Read;
use super::node::Node;
use super::operator::{insist, insist_with, note_restore_point};
use super::plan::PLAIN;
use super::recovery::persist;
use super::world::{World, ensure};

const FIRST_NODE_ID: u8 = 100;
const BACKUP_TIMEOUT: Duration = Duration::from_secs(300);
const DEFAULT_RETENTION_MS: &str = "604800000";
/// Longer than the interval of retention checks.
const EXPIRY_TIME: Duration = Duration::from_secs(12);

pub(super) async fn restore_topic(world: &World, topic: &str) -> Option<()> {
    let (point, requested_at) = world.pick(&world.restore_points.borrow())?;
    let copy = format!("copy-{}.{topic}", simos::elapsed().as_millis());
    world.restored_topics.borrow_mut().push((copy.clone(), requested_at));
    world.command(&format!("backup restore-topic {topic} --at {point} --as {copy}")).await.ok().map(drop)
}

/// Checks and deletes the copies that `restore_topic` has made.
pub(super) async fn check_restored_topics(world: &World) {
    for (copy, requested_at) in world.restored_topics.take() {
        persist(world, "reading a restored topic", async || {
            let cluster = Cluster::connect(&world.bootstrap(), "test").await?;
            // The command may have failed.
            if partition_count(&cluster, &copy).await? > 0 {
                let reads = read_topic(world, &cluster, &copy).await?;
                ensure(world.ledger().check_restore(&reads, requested_at, simos::elapsed()));
            }
            Ok(())
        })
        .await;
        insist(world, &format!("topic delete {copy} --if-exists"), BACKUP_TIMEOUT).await;
    }
}

pub(super) async fn restore_points(world: &World) {
    let Some(url) = world.bucket_url() else { return };
    let requested_at = simos::elapsed();
    note_restore_point(world, &insist(world, "backup now", BACKUP_TIMEOUT).await, requested_at);
    let (newest, _) = world.restore_points.borrow_mut().pop().expect("it was just noted");
    let start_offsets = async |bootstrap: &str| {
        let (cluster, partitions) = (Cluster::connect(bootstrap, "test").await?, world.ledger().all_partitions());
        list_offsets(&cluster, &partitions, StartOffset::Earliest).await
    };
    let starts = persist(world, "listing offsets", async || start_offsets(&world.bootstrap()).await).await;
    insist(world, "backup verify", Duration::ZERO).await;
    world.retire_cluster();
    let points = pick_earlier_points(world, &url).await;
    if world.one_in(2) {
        simos::skip_time(OUTAGE_TIME);
    }
    for (id, (name, requested_at)) in (FIRST_NODE_ID + 1..).zip(points) {
        restore(world, id, &url, &name, requested_at).await.retire();
    }
    restore(world, FIRST_NODE_ID, &url, &newest, requested_at).await;
    sleep(EXPIRY_TIME).await;
    let bootstrap = world.plan.address(FIRST_NODE_ID);
    for (partition, start) in persist(world, "listing offsets", async || start_offsets(&bootstrap).await).await {
        // A deletion that has failed may have reached the backup, and not the next leader.
        if start > starts[&partition] && !world.ledger().may_be_deleted(&partition, start - 1) {
            simos::fail(&format!("the restored {partition} starts at {start}, and started at {}", starts[&partition]));
        }
    }
}

/// The oldest restore point, which a sweep is most likely to have harmed, a few others, and one that the operator has created.
async fn pick_earlier_points(world: &World, url: &str) -> Vec<(String, Duration)> {
    if world.has_lost_objects.get() {
        return Vec::new();
    }
    let listing = insist(world, &format!("backup list --points --bucket {url}"), Duration::ZERO).await;
    let complete = listing.lines().filter(|line| line.ends_with("complete"));
    let listed: Vec<_> = complete.filter_map(|line| line.split(' ').next()).collect();
    let (kept, expired): (Vec<_>, Vec<_>) =
        world.restore_points.take().into_iter().partition(|(name, _)| listed.contains(&name.as_str()));
    if let Some((name, _)) = expired.first().filter(|_| !world.plan.expires_points) {
        simos::fail(&format!("the restore point {name} has expired early: {listing}"));
    }
    let automatic = listed.first().copied().into_iter().chain((0..3).filter_map(|_| world.pick(&listed)));
    automatic.map(|name| (name.to_owned(), Duration::ZERO)).chain(world.pick(&kept)).collect()
}

pub(super) async fn restore(world: &World, id: u8, url: &str, name: &str, requested_at: Duration) -> Rc<Node> {
    eprintln!("node {id} restores {name}");
    let mut arguments = format!("--set ottla.restore.bucket={url} --set ottla.restore={name}");
    // The restored topics must keep the original's defaults.
    arguments.extend(WRONG_DEFAULTS.iter().filter(|_| !world.one_in(3)).map(|setting| format!(" --set {setting}")));
    let node = world.start_node(id, || Ok(()), &arguments);
    for _ in 0..world.number(0..3) {
        node.process().pause_after(Trigger::DiskWrite, 1 + world.magnitude(400) as u32);
        sleep(Duration::from_secs(1)).await;
        eprintln!("FAULT PowerCut of node {id}");
        node.machine.cut_power();
        sleep(Duration::from_millis(250)).await;
    }
    let has_plain = persist(world, "restoring", async || {
        if node.failures.get() > 0 {
            simos::fail(&format!("{name} cannot be restored: {}", node.last_lines(1)));
        }
        let cluster = Cluster::connect(&world.plan.address(id), "test").await?;
        check(world, &cluster, requested_at).await?;
        Ok(partition_count(&cluster, PLAIN).await? > 0)
    })
    .await;
    if has_plain {
        check_retention(world, id).await;
    }
    node
}

/// A run ends before a wrong setting would remove any record.
async fn check_retention(world: &World, id: u8) {
    let line = format!("config show --topic {PLAIN} --all -b {}", world.plan.address(id));
    let settings = insist_with(&line, BACKUP_TIMEOUT, async || world.command_on(world.machine, &line).await).await;
    let harmless: [(&str, &[&str]); 3] = [
        ("cleanup.policy", &["delete"]),
        ("retention.bytes", &["-1"]),
        ("retention.ms", &["-1", DEFAULT_RETENTION_MS]),
    ];
    for (name, values) in harmless {
        let value = settings.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next());
        if value.is_none_or(|value| !values.contains(&value)) {
            simos::fail(&format!(
                "the restored {PLAIN} would remove records that the original kept: {name} is {value:?}"
            ));
        }
    }
}

async fn partition_count(cluster: &Cluster, topic: &str) -> Result<i32, ClientError> {
    match cluster.topic(topic).await {
        Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => Ok(0),
        found => found.map(|topic| topic.partition_count()),
    }
}

/// Reads a restored topic, by the partitions of its original. Some or all of those may have been created later.
async fn read_topic(
    world: &World,
    cluster: &Cluster,
    topic: &str,
) -> Result<BTreeMap<TopicPartition, Read>, ClientError> {
    let (count, mut reads) = (partition_count(cluster, topic).await?, BTreeMap::new());
    let originals = world.ledger().partitions(reader::original_topic(topic));
    for original in originals {
        let partition = TopicPartition::new(topic, original.partition);
        let exists = partition.partition < count;
        reads.insert(
            original,
            if exists { reader::read_leader(world, cluster, &partition).await? } else { Read::default() },
        );
    }
    Ok(reads)
}

async fn check(world: &World, cluster: &Cluster, requested_at: Duration) -> Result<(), ClientError> {
    let mut reads = BTreeMap::new();
    for topic in &world.plan.topics {
        reads.extend(read_topic(world, cluster, topic).await?);
    }
    let end_offset = reads.get(&commits::partition()).map_or(0, |read| read.offsets.end);
    let offset = commits::fetch(cluster).await?;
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
