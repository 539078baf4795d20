//! A second cluster that mirrors the first. Its topics must have the source's records at the same offsets, and one that is
//! promoted or failed over must keep a prefix of them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use client::mirror::{Action, MirrorStatus, PartitionStatus, State, Verb};
use client::{ClientError, Cluster, OutgoingRecord, Producer, StartOffset, TopicPartition, list_offsets};
use protocol::records::Codec;
use tokio::time::sleep;

use super::clients::{commits, reader};
use super::faults::await_busy_moment;
use super::node::Node;
use super::operator::insist_with;
use super::plan::PLAIN;
use super::recovery::{
    HEALING_TIMEOUT, UNCLEAN_ELECTION, persist, require, restart_nodes_that_had_no_space, waits_for_lost_disk,
};
use super::world::{World, ensure};

const FIRST_NODE_ID: u8 = 110;
const NAME: &str = "copy";

#[derive(Default)]
pub(super) struct Mirror {
    nodes: RefCell<Vec<Rc<Node>>>,
    /// The offsets up to which a consumer has read the copy, or a promotion has promised that it is complete.
    kept_ends: RefCell<BTreeMap<TopicPartition, i64>>,
    /// The topics that the operator has tried to promote or fail over.
    ending: RefCell<BTreeSet<String>>,
}

impl Mirror {
    pub(super) fn nodes(&self) -> Vec<Rc<Node>> {
        self.nodes.borrow().clone()
    }

    pub(super) fn kept_end(&self, partition: &TopicPartition) -> i64 {
        self.kept_ends.borrow().get(partition).copied().unwrap_or(0)
    }

    pub(super) fn must_keep(&self, partition: &TopicPartition, end_offset: i64) {
        let end_offset = end_offset.max(self.kept_end(partition));
        self.kept_ends.borrow_mut().insert(partition.clone(), end_offset);
    }

    pub(super) fn may_have_ended(&self, topic: &str) -> bool {
        self.ending.borrow().contains(topic)
    }
}

fn node_ids(world: &World) -> std::ops::Range<u8> {
    FIRST_NODE_ID..FIRST_NODE_ID + world.plan.mirror_node_count
}

pub(super) fn bootstrap(world: &World) -> String {
    node_ids(world).map(|id| world.plan.address(id)).collect::<Vec<_>>().join(",")
}

async fn command(world: &World, line: &str) -> Result<String, String> {
    world.command_on(world.machine, &format!("{line} -b {}", bootstrap(world))).await
}

async fn insist(world: &World, line: &str) {
    insist_with(line, HEALING_TIMEOUT, async || command(world, line).await).await;
}

pub(super) async fn create(world: &World) {
    let voters: Vec<_> = node_ids(world).map(|id| format!("{id}@{}:9093", world.plan.host(id))).collect();
    let arguments = match voters.len() {
        0 => return,
        1 => String::new(),
        _ => format!("--set controller.quorum.voters={}", voters.join(",")),
    };
    world.mirror.nodes.replace(node_ids(world).map(|id| world.start_node(id, || Ok(()), &arguments)).collect());
    persist(world, "starting the mirror's cluster", async || connect_if_healthy(world).await).await;
    let topics = world.plan.topics.join("|");
    insist(world, &format!("mirror create {NAME} --from {} --topics {topics}", world.bootstrap())).await;
}

/// The mirror may stay paused until the round ends.
pub(super) async fn pause(world: &World) {
    let _ = command(world, &format!("mirror {} {NAME}", if world.one_in(2) { "pause" } else { "resume" })).await;
}

/// Promotes or fails over one topic, whatever its producers are doing.
pub(super) async fn end_topic(world: &World, topic: &str, is_planned: bool) {
    // This one stays, for the group that commits its offsets.
    if topic == PLAIN {
        return;
    }
    let is_first = world.mirror.ending.borrow_mut().insert(topic.to_owned());
    let partitions = world.ledger().partitions(topic);
    let ends: Vec<_> = partitions.iter().map(|partition| world.ledger().end_offset(partition)).collect();
    let verb = if is_planned { "promote --idle-time 1s" } else { "failover" };
    let result = command(world, &format!("mirror {verb} {NAME} --topics {topic} --timeout 5s")).await;
    if result.is_ok() && is_planned && is_first {
        partitions.iter().zip(ends).for_each(|(partition, end)| world.mirror.must_keep(partition, end));
    }
}

async fn connect_if_healthy(world: &World) -> Result<Cluster, ClientError> {
    let cluster = Cluster::connect(&bootstrap(world), "test").await?;
    require(cluster.broker_ids().len() == node_ids(world).len(), "the mirror's brokers".to_owned())?;
    for topic in cluster.topics(None).await? {
        let topic = topic?;
        let is_in_sync = topic.partitions.iter().all(|one| one.leader.is_some() && one.isr.len() == one.replicas.len());
        require(is_in_sync, format!("the mirror's {topic:?}"))?;
    }
    Ok(cluster)
}

/// Call this once the source has healed.
pub(super) async fn heal_and_check(world: &World) {
    if world.plan.mirror_node_count == 0 {
        return;
    }
    persist(world, "mirroring", async || {
        restart_nodes_that_had_no_space(&world.mirror.nodes()).await;
        let cluster = connect_if_healthy(world).await;
        if cluster.is_err() && waits_for_lost_disk(&world.mirror.nodes()) {
            let _ = command(world, UNCLEAN_ELECTION).await;
        }
        let cluster = cluster?;
        let describe = Action { name: NAME.to_owned(), verb: Verb::Describe };
        let status = describe.send(&*cluster.any().await?).await?.remove(0);
        apply_remedies(world, &status).await?;
        check(world, &cluster, &status).await
    })
    .await;
    insist(world, "doctor").await;
}

/// Does what doctor tells the operator.
async fn apply_remedies(world: &World, status: &MirrorStatus) -> Result<(), ClientError> {
    if status.state == State::Paused {
        insist(world, &format!("mirror resume {NAME}")).await;
    }
    let mut problems = Vec::new();
    for topic in status.topics.iter().filter(|topic| !topic.state.has_ended()) {
        let found: Vec<_> = topic.partitions.iter().filter_map(|partition| partition.problem.clone()).collect();
        // Any other problem must pass by itself, because the source never loses a committed record.
        let causes = ["has compacted records that the mirror had not read", "has deleted or lost all offsets"];
        if found.iter().any(|problem| causes.iter().any(|cause| problem.contains(cause)))
            || topic.partitions.iter().any(|partition| cannot_abort_in_gap(world, &topic.name, partition))
        {
            world.mirror.kept_ends.borrow_mut().retain(|partition, _| *partition.topic != *topic.name);
            let _ = command(world, &format!("topic delete {}", topic.name)).await;
        }
        problems.extend(found);
    }
    problems.extend(status.problems.iter().filter(|_| !status.state.has_ended()).map(ToString::to_string));
    let is_complete = world.plan.topics.iter().all(|name| status.topics.iter().any(|topic| topic.name == *name));
    let is_settled = status.topics.iter().all(|topic| matches!(topic.state, State::Mirroring | State::Promoted));
    require(is_complete && is_settled && problems.is_empty(), format!("{problems:?}"))
}

/// Whether the copy has stopped because the source has deleted fewer unread offsets than its open transactions need for markers.
fn cannot_abort_in_gap(world: &World, topic: &str, status: &PartitionStatus) -> bool {
    let (Some(end_offset), Some(problem)) = (status.end_offset, &status.problem) else { return false };
    problem.contains("has deleted records that the mirror had not read")
        && status.open_transactions.len() > 1
        && world.ledger().may_be_deleted(&TopicPartition::new(topic, status.partition), end_offset)
}

async fn check(world: &World, cluster: &Cluster, status: &MirrorStatus) -> Result<(), ClientError> {
    let source = Cluster::connect(&world.bootstrap(), "test").await?;
    for topic in &status.topics {
        let partitions = world.ledger().partitions(&topic.name);
        for partition in partitions {
            match (topic.state, topic.partitions.get(partition.partition as usize)) {
                (State::Promoted, status) => check_prefix(world, cluster, &partition, status).await?,
                _ => check_copy(world, &source, cluster, &partition).await?,
            }
        }
    }
    let (offset, expected) = (commits::fetch(cluster).await?, commits::fetch(&source).await?);
    require(offset == expected, format!("the mirrored group at {offset}, not {expected}"))
}

async fn check_copy(
    world: &World,
    source: &Cluster,
    cluster: &Cluster,
    partition: &TopicPartition,
) -> Result<(), ClientError> {
    for which in [StartOffset::Earliest, StartOffset::Latest] {
        let offset =
            async |cluster| Ok(list_offsets(cluster, std::slice::from_ref(partition), which).await?[partition]);
        let (theirs, ours): (Result<i64, ClientError>, _) = (offset(source).await, offset(cluster).await?);
        require(ours >= theirs?, format!("the mirror's {partition} at {which:?} offset {ours}"))?;
    }
    for broker in &cluster.topic(&partition.topic).await?.partitions[partition.partition as usize].isr {
        let read = reader::read_replica(world, cluster, partition, *broker).await?;
        // A follower learns the log start offset with its next fetch.
        let deleted_below = world.ledger().undeleted_offsets(partition).start;
        require(read.offsets.start >= deleted_below, format!("the start of {partition} on node {broker}"))?;
        let checked = world.ledger().check_replica(partition, &read, simos::elapsed());
        ensure(checked.map_err(|violation| format!("on node {broker} of the mirror, {violation}")));
    }
    Ok(())
}

/// Checks a promoted partition up to the first offset that the mirror reports as possibly lost.
async fn check_prefix(
    world: &World,
    cluster: &Cluster,
    partition: &TopicPartition,
    status: Option<&PartitionStatus>,
) -> Result<(), ClientError> {
    let (end_offset, kept_end) = (status.and_then(|one| one.end_offset).unwrap_or(0), world.mirror.kept_end(partition));
    if end_offset < kept_end {
        simos::fail(&format!("the promoted {partition} ends at {end_offset}, but must reach {kept_end}"));
    }
    let Some(status) = status else { return Ok(()) };
    let aborted_from = status.open_transactions.iter().map(|(_, offset)| *offset).min();
    let mut read = reader::read_leader(world, cluster, partition).await?;
    if read.offsets.end < end_offset {
        simos::fail(&format!("the promoted {partition} has {:?}, and reports {status:?}", read.offsets));
    }
    ensure(world.ledger().check_start(partition, read.offsets.start, simos::elapsed()));
    read.offsets.end = aborted_from.unwrap_or(end_offset).max(read.offsets.start);
    ensure(world.ledger().check_mirrored_read(partition, read, simos::elapsed()));
    Ok(())
}

/// Promotes the whole mirror while its nodes lose power. It must then have everything, and accept writes.
pub(super) async fn promote(world: &World) {
    let nodes = world.mirror.nodes();
    let Some(node) = world.pick(&nodes) else { return };
    let partitions = world.ledger().all_partitions();
    for partition in partitions.iter().filter(|partition| !world.mirror.may_have_ended(&partition.topic)) {
        world.mirror.must_keep(partition, world.ledger().end_offset(partition));
    }
    let line = format!("mirror promote {NAME} --idle-time 1s");
    let cut_power = async {
        sleep(Duration::from_millis(world.number(500..1_500))).await;
        await_busy_moment(world, &node).await;
        sleep(Duration::from_millis(world.magnitude(500))).await;
        eprintln!("FAULT PowerCut of node {}", node.id);
        drop(node.crash(true));
    };
    // The command also fails if the source has more records in a topic that was promoted earlier.
    let promote = async || {
        command(world, &line)
            .await
            .or_else(|output| if output.contains("the topics are writable") { Ok(output) } else { Err(output) })
    };
    tokio::join!(cut_power, insist_with(&line, HEALING_TIMEOUT, promote));
    heal_and_check(world).await;
    let write = async || {
        let mut producer = Producer::idempotent(&connect_if_healthy(world).await?, Codec::None).await?;
        producer.send(PLAIN, 0, &[OutgoingRecord { timestamp_ms: client::now_ms(), ..OutgoingRecord::default() }]).await
    };
    persist(world, "writing to the promoted mirror", write).await;
    world.mirror.nodes.take().iter().for_each(|node| node.retire());
}
