//! The second phase of a round: the cluster heals, and all its data is checked.

use std::rc::Rc;
use std::time::Duration;

use client::{ClientError, Cluster, Producer};
use protocol::ErrorCode;
use protocol::records::Codec;
use tokio::time::sleep;

use super::clients::{commits, queue, reader};
use super::damage::replace_disks;
use super::node::Node;
use super::operator::{check_setting, insist};
use super::plan::{QUEUE, TIERED};
use super::world::{World, ensure};
use super::{drill, mirror, producer_state, tiering_switch};

pub(super) const HEALING_TIMEOUT: Duration = Duration::from_secs(300);
/// Why the controller elects no lagging replica, even if that happens to have all records.
const IN_SYNC_REPLICAS_LOST: &str = "have lost their data, and what remains may lack committed records";
/// Why the controller elects no leader for an empty partition whose last in-sync replica has lost its disk.
const NO_RECORDS_LEFT: &str = "a replica lost its data, and no other replica has any records";
pub(super) const UNCLEAN_ELECTION: &str = "kafka-leader-election --election-type unclean --all-topic-partitions";
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
const STARTED_ON_FULL_DISK: &str = "its replicas are unavailable; free some space and restart";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Long enough for a pass of the scrubber and the repairs that it causes.
const SCRUB_TIME: Duration = Duration::from_secs(15);
/// Longer than the interval of retention checks.
const EVICTION_TIME: Duration = Duration::from_secs(12);
/// The operator gives a damaged node new disks once it has refused to start this often.
const REFUSALS_MAX: u32 = 3;

pub(super) async fn heal_and_check(world: &World) {
    world.nodes().iter().for_each(|node| node.failures.set(0));
    await_health(world).await;
    // Damage to a file that is read only at startup must show now, and not while the next round damages another node.
    for node in world.nodes().iter().filter(|node| node.is_damaged.get()) {
        eprintln!("restarting the damaged node {}", node.id);
        drop(node.stop().await);
        sleep(SCRUB_TIME).await;
        await_health(world).await;
        node.is_damaged.set(false);
    }
    for node in world.nodes().iter().filter(|node| node.is_leaving.get()) {
        insist(world, &format!("cluster remove {} --if-present", node.id), HEALING_TIMEOUT).await;
        node.retire();
        await_health(world).await;
    }
    if world.ledger().unsettled_topic.is_some() {
        tiering_switch::settle(world).await;
        await_health(world).await;
    }
    // Brokers look for lost objects when they restart, and a full backup replaces all objects.
    let restarts = world.has_lost_objects.get() && world.one_in(2);
    if restarts {
        for node in world.nodes() {
            drop(node.stop().await);
        }
        await_health(world).await;
        evict_tiered_records(world).await;
    }
    if world.has_lost_objects.get() {
        world.restore_points.borrow_mut().clear();
        insist(world, "backup now --full", HEALING_TIMEOUT).await;
    }
    if !restarts {
        evict_tiered_records(world).await;
    }
    note_unclean_elections(world);
    persist(world, "doctor", async || check_doctor(world).await).await;
    persist(world, "reading all data", async || check_data(world).await).await;
    persist(world, "forgetting reported losses", async || check_no_doubt_is_left(world)).await;
    check_setting(world).await;
    mirror::heal_and_check(world).await;
    drill::check_restored_topics(world).await;
}

pub(super) fn note_unclean_elections(world: &World) {
    if world.nodes().iter().filter(|node| node.take_output().contains("unclean=true")).count() > 0 {
        world.ledger().forget_confirmed_deletions();
    }
}

async fn evict_tiered_records(world: &World) {
    if world.plan.topics.contains(&TIERED) && !world.plan.evicts_early {
        for (local_ms, wait) in [(1, EVICTION_TIME), (-2, Duration::ZERO)] {
            insist(world, &format!("config set --topic {TIERED} local.retention.ms={local_ms}"), HEALING_TIMEOUT).await;
            sleep(wait).await;
        }
    }
}

/// Repeats `attempt` until it succeeds. Leaders may still move, and retention may overtake a reader.
pub(super) async fn persist<T>(world: &World, goal: &str, attempt: impl AsyncFn() -> Result<T, ClientError>) -> T {
    let deadline = simos::elapsed() + HEALING_TIMEOUT;
    loop {
        match attempt().await {
            Ok(result) => return result,
            Err(error) if simos::elapsed() > deadline => {
                let down = world.nodes().into_iter().filter(|node| node.failures.get() > 0);
                let logs: String = down.map(|node| format!("\nnode {}: {}", node.id, node.last_lines(1))).collect();
                simos::fail(&format!("{goal} keeps failing: {error}{logs}"))
            }
            Err(error) => eprintln!("{goal}: {error}"),
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn await_health(world: &World) {
    let started = simos::elapsed();
    persist(world, "healing", async || {
        if simos::elapsed() > started + ELECTION_TIMEOUT {
            resolve_refused_elections(world).await;
        }
        restart_nodes_that_had_no_space(&world.nodes()).await;
        for node in world.nodes().iter().filter(|node| node.is_damaged.get() && refuses_to_start(node)) {
            if !world.has_replicas() {
                simos::fail(&format!(
                    "node {} has all its records, but refuses to start: {}",
                    node.id,
                    node.last_lines(1)
                ));
            }
            eprintln!("node {} refuses to start, and gets new disks", node.id);
            let _hold = node.stop().await;
            replace_disks(world, node);
            node.failures.set(0);
        }
        check_health(world).await
    })
    .await;
}

/// The journal cannot be replayed onto a full disk, so the operator restarts such a node once it has space.
pub(super) async fn restart_nodes_that_had_no_space(nodes: &[Rc<Node>]) {
    for node in nodes.iter().filter(|node| node.process().output().contains(STARTED_ON_FULL_DISK)) {
        drop(node.stop().await);
    }
}

/// Handles the two cases in which faults on two nodes rightly keep a partition offline.
async fn resolve_refused_elections(world: &World) {
    let is_logged = |text: &str| world.nodes().iter().any(|node| node.process().output().contains(text));
    // The third replica has the rotted records, but it lags, so no replica has everything.
    let rotted_id = world.settled_segments.borrow().0;
    let is_rotted_best = is_logged(&format!("the most complete log, on broker {rotted_id}, is damaged"));
    if world.has_rotted.get()
        && (is_rotted_best || world.node(rotted_id).is_some_and(|node| has_leaderless_damage(&node)))
    {
        eprintln!("no intact replica is left, so the run ends");
        world.is_unrecoverable.notify_one();
        std::future::pending::<()>().await;
    }
    // The other replicas may have lost records too, as after a torn write or a failed flush. The controller cannot know that
    // they have all that was committed. The checks that follow do.
    let is_victim_best = is_logged(&format!("the most complete log, on broker {}, is damaged", world.victim.get()));
    if is_victim_best || waits_for_lost_disk(&world.nodes()) {
        let _ = world.command(UNCLEAN_ELECTION).await;
    }
}

/// Whether an election has waited for an in-sync replica's disk. One that is still absent is lost, so the operator must elect.
pub(super) fn waits_for_lost_disk(nodes: &[Rc<Node>]) -> bool {
    let is_logged = |text: &str| nodes.iter().any(|node| node.process().output().contains(text));
    is_logged(NO_RECORDS_LEFT) || is_logged(IN_SYNC_REPLICAS_LOST)
}

/// Whether the node cannot open its replica of a partition whose most complete log is damaged too.
fn has_leaderless_damage(node: &Node) -> bool {
    let output = node.process().output();
    let refusals = output.lines().filter(|line| line.contains("the most complete log"));
    let mut partitions = refusals.filter_map(|line| Some(line.rsplit_once(" partition=")?.1));
    partitions.any(|partition| output.contains(&format!("its files are kept partition={partition} ")))
}

fn refuses_to_start(node: &Node) -> bool {
    // A node whose cluster ID is damaged keeps waiting for its cluster, and logs this remedy. So do its peers.
    let has_wrong_id = node.last_lines(20).contains("give it an empty data directory")
        && !node.process().output().contains(" INFO ready ");
    // A node that had lost all else has used a bare mount point, and an empty disk now hides that. Or both files that
    // identify a directory are damaged.
    let has_unusable_dir = ["an empty file system is mounted over it", "an ID is missing"]
        .iter()
        .any(|reason| node.is_running() && node.process().output().contains(reason));
    node.failures.get() >= REFUSALS_MAX || has_wrong_id || has_unusable_dir
}

pub(super) fn require(is_met: bool, what: String) -> Result<(), ClientError> {
    let code = if is_met { ErrorCode::NONE } else { ErrorCode::UNKNOWN_SERVER_ERROR };
    ClientError::check(what, code, Some("not healthy".to_owned()))
}

async fn check_doctor(world: &World) -> Result<(), ClientError> {
    let Err(output) = world.command("doctor").await else { return Ok(()) };
    let failures: Vec<_> = output.lines().filter(|line| line.starts_with("FAIL")).collect();
    // An earlier restore point that lacks an object cannot be repaired, and doctor rightly says so until it expires.
    let is_expected = |line: &&str| world.has_lost_objects.get() && line.contains("cannot delete expired objects");
    require(!failures.is_empty() && failures.iter().all(is_expected), failures.join("\n"))
}

/// Succeeds if all nodes are brokers of the cluster, and all replicas are in sync.
pub(super) async fn check_health(world: &World) -> Result<(), ClientError> {
    let cluster = Cluster::connect(&world.bootstrap(), "test").await?;
    for topic in cluster.topics(None).await? {
        let topic = topic?;
        for partition in &topic.partitions {
            require(
                partition.leader.is_some() && partition.isr.len() == partition.replicas.len(),
                format!("{} {partition:?}", topic.name),
            )?;
        }
    }
    for node in world.nodes().iter().filter(|node| !node.is_leaving.get()) {
        require(cluster.broker_ids().contains(&node.id.into()), format!("node {}", node.id))?;
    }
    Producer::idempotent(&cluster, Codec::None).await.map(drop)
}

/// With this marker, a node's next start would distrust all its logs.
fn check_no_doubt_is_left(world: &World) -> Result<(), ClientError> {
    world.nodes().iter().try_for_each(|node| {
        let marker = node.paths(&world.plan).into_iter().find(|path| path.ends_with(".unreported-truncation"));
        require(marker.is_none(), format!("node {} with {marker:?}", node.id))
    })
}

pub(super) async fn check_replicas(world: &World) -> Result<(), ClientError> {
    let cluster = Cluster::connect(&world.bootstrap(), "test").await?;
    let partitions = world.ledger().all_partitions();
    for partition in partitions {
        let topic = cluster.topic(&partition.topic).await?;
        let metadata = topic.partitions.get(partition.partition as usize);
        let metadata = metadata.unwrap_or_else(|| simos::fail(&format!("{partition} no longer exists")));
        for broker in &metadata.isr {
            let read = match reader::read_replica(world, &cluster, &partition, *broker).await {
                // Only a leader reads from tiered storage.
                Err(_) if metadata.leader != Some(*broker) && world.plan.is_tiered(&partition.topic) => continue,
                read => read?,
            };
            let checked = world.ledger().check_replica(&partition, &read, simos::elapsed());
            ensure(checked.map_err(|violation| format!("doctor is content, but on node {broker}, {violation}")));
        }
        producer_state::compare(&cluster, &partition, &metadata.isr).await?;
    }
    Ok(())
}

async fn check_data(world: &World) -> Result<(), ClientError> {
    check_replicas(world).await?;
    let cluster = Cluster::connect(&world.bootstrap(), "test").await?;
    if let Some(sample) = &world.sample {
        sample.check(&cluster).await?;
    }
    let offset = commits::fetch(&cluster).await?;
    ensure(world.ledger().commits.check(offset));
    if world.plan.topics.contains(&QUEUE) {
        queue::drain(world, &cluster).await?;
    }
    Ok(())
}
