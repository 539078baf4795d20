//! What an operator does beside the faults, with the real command-line tools. A command may fail, or be cut off.

use std::rc::Rc;
use std::time::Duration;

use client::{ClientError, Cluster, TopicPartition};
use protocol::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};

use super::clients::{DEAD_LETTERS, SHARE_GROUP, queue, visitor};
use super::plan::{EXPIRING, PLAIN, QUEUE, QUIET, TIERED, TRANSACTIONAL};
use super::world::{World, ensure};
use super::{drill, mirror, tiering_switch};

const NODE_COUNT_MAX: u8 = 6;
const PARTITION_COUNT_MAX: i32 = 5;
/// A setting whose changes the ledger follows. These values have no effect.
const TRACKED_SETTING: &str = "max.message.bytes";
const TRACKED_VALUE_MIN: i64 = 10_000_000;
pub(super) const PREFERRED_ELECTION: &str = "kafka-leader-election --election-type preferred --all-topic-partitions";
const SETUP_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    AddPartitions,
    ChangeSetting,
    DeleteRecords,
    RecreateTopic,
    MoveBetweenDirs,
    Balance,
    Drain,
    ElectLeaders,
    Join,
    Remove,
    BackUp,
    RestoreTopic,
    SwitchTiering,
    FinalizeUpgrade,
    PauseMirror,
    Promote,
    FailOver,
}

impl Action {
    /// Those that a seed may leave out.
    pub(super) const ALL: &[Action] = &[
        Action::AddPartitions,
        Action::ChangeSetting,
        Action::DeleteRecords,
        Action::RecreateTopic,
        Action::MoveBetweenDirs,
        Action::Balance,
        Action::Drain,
        Action::ElectLeaders,
        Action::Join,
        Action::Remove,
        Action::RestoreTopic,
        Action::SwitchTiering,
    ];
    pub(super) const ON_MIRROR: &[Action] = &[Action::PauseMirror, Action::Promote, Action::FailOver];
}

pub(super) async fn create_topics(world: &World) {
    let create = |topic, count, options: &str| format!("topic create {topic} --if-not-exists -p {count} {options}");
    let mut lines = Vec::new();
    for topic in &world.plan.topics {
        let count = if *topic == QUIET { 3 } else { world.number(1..3) as i32 };
        lines.push(create(*topic, count, &world.plan.topic_options(topic)));
        world.ledger().add_partitions(topic, count);
    }
    if world.plan.topics.contains(&QUEUE) {
        let reset = if world.one_in(2) { "earliest" } else { "latest" };
        lines.push(create(DEAD_LETTERS, 1, "-c errors.deadletterqueue.group.enable=true -c retention.ms=-1"));
        lines.push(format!(
            "config set --group {SHARE_GROUP} share.auto.offset.reset={reset} share.record.lock.duration.ms=15000 \
             errors.deadletterqueue.topic.name={DEAD_LETTERS} errors.deadletterqueue.copy.record.enable=true"
        ));
    }
    for line in lines {
        insist(world, &line, SETUP_TIMEOUT).await;
    }
    if world.plan.topics.contains(&QUEUE) {
        ensure(queue::subscribe(world).await.map_err(|error| format!("the share group cannot subscribe: {error}")));
    }
}

/// Has the share group start over, so that it must deliver every record again, whatever the next round does.
pub(super) async fn reset_share_group(world: &World) {
    // A member that has lost its connection stays for its session timeout.
    insist(world, &format!("group reset {SHARE_GROUP} --topic {QUEUE} --to earliest"), 2 * SETUP_TIMEOUT).await;
    let queue = &mut world.ledger().queue;
    (queue.accepted, queue.finished) = Default::default();
}

/// Checks that the metadata has lost no acknowledged change.
pub(super) async fn check_setting(world: &World) {
    let output = insist(world, &format!("config show --topic {PLAIN}"), SETUP_TIMEOUT).await;
    let line = output.lines().find(|line| line.starts_with(TRACKED_SETTING)).unwrap_or_default();
    let value = line.split_whitespace().filter_map(|word| word.parse().ok()).find(|value| *value >= TRACKED_VALUE_MIN);
    ensure(world.ledger().settings.check(value.unwrap_or(-1)).map_err(|error| format!("{TRACKED_SETTING}: {error}")));
}

/// Repeats a command until it succeeds.
pub(super) async fn insist(world: &World, line: &str, timeout: Duration) -> String {
    insist_with(line, timeout, async || world.command(line).await).await
}

pub(super) async fn insist_with(
    line: &str,
    timeout: Duration,
    run: impl AsyncFn() -> Result<String, String>,
) -> String {
    let deadline = simos::elapsed() + timeout;
    loop {
        match run().await {
            Ok(output) => return output,
            Err(output) if simos::elapsed() > deadline => simos::fail(&format!("ottla {line} keeps failing: {output}")),
            Err(_) => tokio::time::sleep(Duration::from_secs(2)).await,
        }
    }
}

pub(super) async fn act(world: Rc<World>) {
    while world.pause(world.plan.action_pause_ms).await {
        if act_once(&world).await.is_some() && world.one_in(2) {
            world.action_done.notify_waiters();
        }
    }
}

pub(super) async fn act_once(world: &World) -> Option<()> {
    let (action, topic) = (world.pick(&world.plan.actions)?, world.pick(&world.plan.topics)?);
    let run = async |line: String| world.command(&line).await.ok();
    match action {
        Action::AddPartitions => {
            let count = Some(world.ledger().partitions(topic).len() as i32 + 1)
                .filter(|count| *count <= PARTITION_COUNT_MAX)?;
            run(format!("topic grow {topic} --partitions {count}")).await?;
            world.ledger().add_partitions(topic, count);
        }
        Action::ChangeSetting => change_settings(world, topic).await?,
        Action::DeleteRecords => {
            let topic = if [PLAIN, EXPIRING, TIERED, TRANSACTIONAL].contains(&topic) { topic } else { QUIET };
            let partitions = world.ledger().partitions(topic);
            for partition in partitions {
                delete_records(world, &partition).await?;
            }
        }
        Action::RecreateTopic => {
            run("topic create temporary -p 2".to_owned()).await;
            run("topic delete temporary".to_owned()).await;
        }
        Action::MoveBetweenDirs => {
            let partition = world.pick(&world.ledger().partitions(topic))?;
            world.during_round(move_between_dirs(world, &partition)).await;
        }
        Action::Balance => drop(run("cluster balance --execute --no-wait".to_owned()).await),
        Action::Drain if world.nodes().len() > 3 => {
            run(format!("cluster balance --drain {} --execute --no-wait", world.any_node().id)).await;
        }
        Action::ElectLeaders => drop(run(PREFERRED_ELECTION.to_owned()).await),
        Action::Join if world.next_node_id() <= NODE_COUNT_MAX => {
            eprintln!("node {} joins", world.next_node_id());
            world.add_member(world.next_node_id(), true);
        }
        // The first nodes stay, because the others and the clients name them.
        Action::Remove => {
            let node = Some(world.any_node()).filter(|node| node.id > world.plan.node_count)?;
            node.is_leaving.set(true);
            run(format!("cluster remove {} --no-wait", node.id)).await;
        }
        Action::BackUp => {
            let requested_at = simos::elapsed();
            let output = run("backup now".to_owned()).await?;
            note_restore_point(world, &output, requested_at);
        }
        Action::RestoreTopic => drill::restore_topic(world, topic).await?,
        Action::SwitchTiering => tiering_switch::switch(world).await?,
        Action::FinalizeUpgrade => {
            drop(run("kafka-features upgrade --feature ottla.metadata.version=4".to_owned()).await)
        }
        Action::PauseMirror => mirror::pause(world).await,
        Action::Promote | Action::FailOver => mirror::end_topic(world, topic, action == Action::Promote).await,
        Action::Drain | Action::Join => {}
    }
    Some(())
}

async fn change_settings(world: &World, topic: &str) -> Option<()> {
    let _turn = world.changing_setting.try_lock().ok()?;
    let settings =
        ["segment.ms=2000", "segment.ms=60000", "flush.messages=1", "compression.type=lz4", "index.interval.bytes=64"];
    world.command(&format!("config set --topic {topic} {}", world.pick(&settings)?)).await.ok()?;
    let value = TRACKED_VALUE_MIN + simos::elapsed().as_millis() as i64;
    world.ledger().settings.in_doubt.insert(value);
    world.command(&format!("config set --topic {PLAIN} {TRACKED_SETTING}={value}")).await.ok()?;
    let settings = &mut world.ledger().settings;
    settings.in_doubt.remove(&value);
    settings.acknowledged.push((value, simos::elapsed()));
    Some(())
}

pub(super) fn note_restore_point(world: &World, output: &str, requested_at: Duration) {
    let name = output.lines().find(|line| line.ends_with('Z') && !line.contains(' '));
    let name = name.unwrap_or_else(|| simos::fail(&format!("ottla backup now named no restore point: {output}")));
    world.restore_points.borrow_mut().push((name.to_owned(), requested_at));
}

pub(super) async fn delete_records(world: &World, partition: &TopicPartition) -> Option<()> {
    let undeleted = world.ledger().undeleted_offsets(partition);
    let choices = (undeleted.end - undeleted.start) as u64 + 1;
    // The replicas differ near the end.
    let offset =
        undeleted.end - if world.one_in(2) { world.magnitude(choices) } else { world.number(0..choices) } as i64;
    world.ledger().request_deletion(partition, offset);
    let line = format!("topic purge {} --partition {} --before {offset}", partition.topic, partition.partition);
    world.command(&line).await.ok()?;
    world.ledger().confirm_deletion(partition, offset);
    if let Some(isr) = visitor::agreed_isr(world, partition).await {
        world.ledger().note_saved_start(partition, &isr);
    }
    Some(())
}

async fn move_between_dirs(world: &World, partition: &TopicPartition) -> Result<(), ClientError> {
    let (node, path) = (world.any_node(), world.pick(world.plan.log_dirs).unwrap_or_default().to_owned());
    eprintln!("node {} moves {partition} to {path}", node.id);
    let topics =
        vec![AlterReplicaLogDirTopic { name: partition.topic.to_string(), partitions: vec![partition.partition] }];
    let request = AlterReplicaLogDirsRequest { dirs: vec![AlterReplicaLogDir { path, topics }] };
    let cluster = Cluster::connect(&world.bootstrap(), "test").await?;
    cluster.broker(node.id.into()).await?.send(&request).await.map(drop)
}
