//! One node's wrong clock or retention setting expires nothing.

use client::{ClientError, OutgoingRecord, Producer, fetch_committed};
use protocol::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use protocol::records::Codec;
use test_support::binary_under_test::ottla;
use test_support::clock_shim::ShiftedClock;
use test_support::partition_reader::read_partition;
use test_support::supervisor::{Node, Supervisor, request};
use test_support::topics::{current_record_of_size, now_ms};

use crate::one_partition::{self, RECORD_BYTES, TOPIC, offsets, produce, run, until_logged, until_state};

const SETTINGS: [&str; 4] = [
    "log.retention.check.interval.ms=100",
    "offsets.retention.check.interval.ms=100",
    "offsets.topic.num.partitions=3",
    "log.segment.bytes=1048576",
];
/// Enough groups that each node coordinates one.
const GROUPS: [&str; 3] = ["a", "b", "c"];

/// Restarts node 1 with a shifted clock, and makes it the leader of its partitions again.
async fn restart_with_clock(nodes: &mut Supervisor, stop: fn(&mut Node), days_ahead: i64) -> ShiftedClock {
    let clock = ShiftedClock::build(nodes.root(), days_ahead);
    let node = nodes.node(1);
    stop(node);
    node.preload = Some(clock.library.clone());
    node.start();
    nodes.wait_until_healthy().await;
    run(nodes, "kafka-leader-election --election-type preferred --all-topic-partitions").await;
    until_state(nodes, 1, |leader, _| leader == 1).await;
    clock
}

/// The gap since their last run would keep the nodes from expiring anything, and so hide records that are dated too early.
fn forget_last_run(nodes: &mut Supervisor) {
    (1..=3).for_each(|id| std::fs::remove_file(nodes.node(id).data_dir.join("ottla-last-run")).unwrap());
}

async fn commit_offsets(nodes: &mut Supervisor) {
    for group in GROUPS {
        run(
            nodes,
            &format!("kafka-consumer-groups --group {group} --topic {TOPIC} --reset-offsets --to-latest --execute"),
        )
        .await;
    }
}

async fn assert_offsets_are_kept(nodes: &Supervisor) -> Result<(), ClientError> {
    for group in GROUPS {
        assert_eq!(fetch_committed(&nodes.client().await, group, None).await?.len(), 1, "group {group}");
    }
    Ok(())
}

/// Waits until each node has checked retention: `leader` deletes a new topic's records by size, and its followers do the same.
async fn await_retention_checks(nodes: &mut Supervisor, topic: &str, leader: i32) {
    let replicas = format!("{leader}:{}:{}", leader % 3 + 1, (leader + 1) % 3 + 1);
    run(
        nodes,
        &format!("kafka-topics --create --topic {topic} --replica-assignment {replicas} --config retention.bytes=2 --config cleanup.policy=delete"),
    )
    .await;
    produce(nodes, topic, 2, 600_000).await;
    until_first_segment_is_deleted(nodes, topic).await;
}

async fn until_first_segment_is_deleted(nodes: &mut Supervisor, topic: &str) {
    let check = async |nodes: &Supervisor| {
        (1..=3).find(|id| has_first_segment(nodes, *id, topic)).map_or(Ok(()), |id| Err(format!("node {id} has it")))
    };
    nodes.wait_until("every replica deletes its first segment", check).await;
}

fn has_first_segment(nodes: &Supervisor, id: i32, topic: &str) -> bool {
    nodes.nodes[&id].data_dir.join(format!("{topic}-0/00000000000000000000.log")).exists()
}

/// The lines of `ottla doctor` about clocks.
fn clock_findings(nodes: &Supervisor) -> Vec<String> {
    let output = ottla().args(["doctor", "--read-only", "-b", &nodes.nodes[&2].client_address()]).output().unwrap();
    String::from_utf8_lossy(&output.stdout).lines().filter(|line| line.contains(" clock ")).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_whose_clock_is_ahead_expires_nothing_until_it_is_corrected() {
    let mut nodes = one_partition::prepare(&SETTINGS);
    one_partition::start(&mut nodes).await;
    let end = produce(&nodes, TOPIC, 5, RECORD_BYTES).await;
    commit_offsets(&mut nodes).await;
    let clock = restart_with_clock(&mut nodes, Node::stop, 30).await;
    until_logged(&mut nodes, 1, "nothing expires on this node").await;
    await_retention_checks(&mut nodes, "probe", 1).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end);
    assert_offsets_are_kept(&nodes).await.unwrap();
    let findings = clock_findings(&nodes);
    assert!(
        findings.len() == 1 && findings[0].contains("broker 1 expires no") && findings[0].contains("days ahead"),
        "{findings:?}"
    );

    clock.set_days_ahead(0);
    until_logged(&mut nodes, 1, "clock agrees with the majority's again").await;
    assert_eq!((clock_findings(&nodes), offsets(&mut nodes, TOPIC).await), (Vec::new(), 0..end));
    run(&mut nodes, &format!("kafka-configs --alter --topic {TOPIC} --add-config retention.ms=1")).await;
    until_first_segment_is_deleted(&mut nodes, TOPIC).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_node_does_not_confirm_a_clock_that_goes_wrong_later() {
    let mut nodes = one_partition::prepare(&SETTINGS);
    one_partition::start(&mut nodes).await;
    // The controller remembers the clocks, so it keeps running.
    let first = nodes.controller().await % 3 + 1;
    let second = first % 3 + 1;
    let create = format!("kafka-topics --create --topic kept --replica-assignment {second}");
    run(&mut nodes, &format!("{create} --config min.insync.replicas=1")).await;
    let end = produce(&nodes, "kept", 5, RECORD_BYTES).await;
    let clock = ShiftedClock::build(nodes.root(), 30);
    for id in [first, second] {
        nodes.node(id).stop();
        nodes.node(id).preload = Some(clock.library.clone());
        nodes.node(id).start();
        until_logged(&mut nodes, id, "nothing expires on this node").await;
        if id == first {
            nodes.node(id).kill();
        }
    }
    assert_eq!(offsets(&mut nodes, "kept").await, 0..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_node_stores_while_its_clock_is_behind_does_not_expire_early() {
    let mut nodes = one_partition::prepare(&[&SETTINGS[..], &["log.message.timestamp.type=LogAppendTime"]].concat());
    one_partition::start(&mut nodes).await;
    commit_offsets(&mut nodes).await;
    // Recovery will date this producer. Its own timestamp is too old to keep it.
    let create =
        "kafka-topics --create --topic old --replica-assignment 1:2:3 --config message.timestamp.type=CreateTime";
    run(&mut nodes, create).await;
    let record = OutgoingRecord { timestamp_ms: now_ms() - 2 * 86_400_000, ..OutgoingRecord::default() };
    let mut producer = Producer::idempotent(&nodes.client().await, Codec::None).await.unwrap();
    producer.send("old", 0, &[record]).await.unwrap();
    let _clock = restart_with_clock(&mut nodes, Node::kill, -30).await;
    until_logged(&mut nodes, 1, "days behind").await;
    let end = produce(&nodes, TOPIC, 5, RECORD_BYTES).await;
    commit_offsets(&mut nodes).await;
    let records = read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().records;
    assert!(records.iter().all(|record| record.timestamp_ms.abs_diff(now_ms()) < 600_000), "{records:?}");

    nodes.node(1).stop();
    nodes.node(1).start();
    nodes.wait_until_healthy().await;
    await_retention_checks(&mut nodes, "probe", 2).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end);
    assert_offsets_are_kept(&nodes).await.unwrap();
    let topics = vec![TopicRequest { name: "old".to_owned(), partition_indexes: vec![0] }];
    let described = request(&nodes.nodes[&1].client_address(), &DescribeProducersRequest { topics }).await.unwrap();
    assert_eq!(described.topics[0].partitions[0].active_producers.len(), 1, "{described:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_without_timestamps_do_not_expire_by_a_clock_that_was_behind() {
    let mut nodes = one_partition::prepare(&SETTINGS);
    // The kernel's clock dates the files and cannot be shifted, so the others are set ahead of it.
    let clock = ShiftedClock::build(nodes.root(), 30);
    [2, 3].into_iter().for_each(|id| nodes.node(id).preload = Some(clock.library.clone()));
    one_partition::start(&mut nodes).await;
    until_logged(&mut nodes, 1, "days behind").await;
    let record = OutgoingRecord { timestamp_ms: -1, value: Some(vec![0; 600_000].into()), ..OutgoingRecord::default() };
    let mut producer = Producer::idempotent(&nodes.client().await, Codec::None).await.unwrap();
    for _ in 0..3 {
        producer.send(TOPIC, 0, std::slice::from_ref(&record)).await.unwrap();
    }

    nodes.node(1).stop();
    nodes.node(1).preload = Some(clock.library.clone());
    forget_last_run(&mut nodes);
    nodes.node(1).start();
    nodes.wait_until_healthy().await;
    run(&mut nodes, "kafka-leader-election --election-type preferred --all-topic-partitions").await;
    until_state(&mut nodes, 1, |leader, _| leader == 1).await;
    await_retention_checks(&mut nodes, "probe", 1).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timestamps_do_not_follow_a_clock_that_goes_back_without_a_majority_to_correct_it() {
    let mut nodes = one_partition::prepare(&["log.message.timestamp.type=LogAppendTime"]);
    one_partition::start(&mut nodes).await;
    let clock = restart_with_clock(&mut nodes, Node::stop, 0).await;
    nodes.node(3).stop();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 2).await;
    clock.set_days_ahead(-30);
    produce(&nodes, TOPIC, 2, RECORD_BYTES).await;

    // After this restart, no node remembers the clock of node 3.
    [2, 1].into_iter().for_each(|id| nodes.node(id).kill());
    [1, 2].into_iter().for_each(|id| nodes.node(id).start());
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    produce(&nodes, TOPIC, 2, RECORD_BYTES).await;
    let records = read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().records;
    assert!(records.iter().all(|record| record.timestamp_ms.abs_diff(now_ms()) < 600_000), "{records:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_defaults_of_one_node_remove_nothing_whether_it_follows_or_leads() {
    let own = [
        "log.retention.ms=1",
        "log.retention.bytes=1",
        "ottla.log.retention.total.bytes=1",
        "log.cleanup.policy=compact,delete",
    ];
    let shared = [
        "log.cleaner.backoff.ms=20",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let mut nodes = one_partition::prepare(&[&SETTINGS[..], &shared].concat());
    nodes.node(2).settings.extend(own.map(str::to_owned));
    one_partition::start(&mut nodes).await;
    // Brokers must not need more than Kafka's do.
    for rule in ["--allow-principal User:* --operation All", "--deny-principal User:* --operation DescribeConfigs"] {
        run(&mut nodes, &format!("kafka-acls --add --cluster {rule}")).await;
    }
    let end = produce(&nodes, TOPIC, 3, 600_000).await;
    until_logged(&mut nodes, 2, "another broker has other retention defaults").await;
    await_retention_checks(&mut nodes, "as-follower", 2).await;

    nodes.node(1).stop();
    until_state(&mut nodes, 2, |leader, _| leader == 2).await;
    nodes.node(1).start();
    nodes.wait_until_healthy().await;
    await_retention_checks(&mut nodes, "as-leader", 2).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..end);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_state_no_retention_time_do_not_outvote_one_that_keeps_everything() {
    let mut nodes = one_partition::prepare(&SETTINGS);
    nodes.node(3).settings.push("log.retention.hours=-1".to_owned());
    one_partition::start(&mut nodes).await;
    until_logged(&mut nodes, 1, "another broker has other retention defaults").await;
    let mut producer = Producer::idempotent(&nodes.client().await, Codec::None).await.unwrap();
    for _ in 0..3 {
        let old = OutgoingRecord { timestamp_ms: 1_000, ..current_record_of_size(600_000) };
        producer.send(TOPIC, 0, &[old]).await.unwrap();
    }
    await_retention_checks(&mut nodes, "probe", 1).await;
    assert_eq!(offsets(&mut nodes, TOPIC).await, 0..3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_leaves_retention_to_the_leader() {
    let mut nodes = one_partition::prepare(&SETTINGS);
    [2, 3].into_iter().for_each(|id| nodes.node(id).settings.push("log.retention.ms=1".to_owned()));
    one_partition::start(&mut nodes).await;
    produce(&nodes, TOPIC, 3, 600_000).await;
    await_retention_checks(&mut nodes, "probe", 2).await;
    assert!(has_first_segment(&nodes, 2, TOPIC));

    nodes.node(1).stop();
    let is_expired =
        async |nodes: &Supervisor| (!has_first_segment(nodes, 3, TOPIC)).then_some(()).ok_or_else(String::new);
    nodes.wait_until("the new leader applies the majority's retention", is_expired).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_applies_a_total_limit_that_most_replicas_have() {
    let mut nodes = one_partition::prepare(&[&SETTINGS[..], &["ottla.log.retention.total.bytes=3MiB"]].concat());
    one_partition::start(&mut nodes).await;
    run(&mut nodes, "kafka-topics --create --topic other --replica-assignment 3:2").await;
    // Only nodes 2 and 3 exceed the limit, and their oldest segment belongs to a partition that they follow.
    produce(&nodes, TOPIC, 3, 600_000).await;
    produce(&nodes, "other", 6, 600_000).await;
    let is_trimmed =
        async |nodes: &Supervisor| (!has_first_segment(nodes, 2, TOPIC)).then_some(()).ok_or_else(String::new);
    nodes.wait_until("the follower deletes its oldest segment", is_trimmed).await;
    assert!(has_first_segment(&nodes, 1, TOPIC));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_starts_with_a_stopped_clock_and_one_peer_dates_nothing_in_the_past() {
    let mut nodes = one_partition::prepare(&[&SETTINGS[..], &["log.message.timestamp.type=LogAppendTime"]].concat());
    one_partition::start(&mut nodes).await;
    commit_offsets(&mut nodes).await;
    nodes.node(3).stop();
    until_state(&mut nodes, 1, |_, isr| isr.len() == 2).await;
    [2, 1].into_iter().for_each(|id| nodes.node(id).kill());
    // Ten days pass, but not for node 1.
    let clock = ShiftedClock::build(nodes.root(), 10);
    [2, 3].into_iter().for_each(|id| nodes.node(id).preload = Some(clock.library.clone()));
    [1, 2].into_iter().for_each(|id| nodes.node(id).start());
    until_state(&mut nodes, 1, |leader, isr| leader == 1 && isr.len() == 2).await;
    until_logged(&mut nodes, 1, "days behind").await;
    let end = produce(&nodes, TOPIC, 5, RECORD_BYTES).await;
    commit_offsets(&mut nodes).await;

    nodes.node(1).stop();
    nodes.node(1).preload = Some(clock.library.clone());
    forget_last_run(&mut nodes);
    [3, 1].into_iter().for_each(|id| nodes.node(id).start());
    nodes.wait_until_healthy().await;
    run(&mut nodes, "kafka-leader-election --election-type preferred --all-topic-partitions").await;
    let records = read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().records;
    assert_eq!(records.len() as i64, end);
    assert!(records.iter().all(|record| record.timestamp_ms > now_ms() + 9 * 86_400_000), "{records:?}");
    await_retention_checks(&mut nodes, "probe", 1).await;
    assert_offsets_are_kept(&nodes).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_whose_clock_goes_back_dates_records_by_it_at_once_but_not_offsets() {
    let settings = [&SETTINGS[..], &["log.message.timestamp.type=LogAppendTime"]].concat();
    let mut nodes = Supervisor::new(1, test_support::binary_under_test::ottla_path().as_ref(), &settings);
    let clock = ShiftedClock::build(nodes.root(), 0);
    nodes.node(1).preload = Some(clock.library.clone());
    nodes.start_all();
    nodes.wait_until_healthy().await;
    run(&mut nodes, &format!("kafka-topics --create --topic {TOPIC} --partitions 1")).await;
    clock.set_days_ahead(-10);
    produce(&nodes, TOPIC, 5, RECORD_BYTES).await;
    commit_offsets(&mut nodes).await;
    until_logged(&mut nodes, 1, "the system clock jumped back").await;
    let new_time_ms = now_ms() - 10 * 86_400_000;
    let records = read_partition(&nodes.client().await, TOPIC, 0).await.unwrap().records;
    assert!(records.len() == 5 && records.iter().all(|record| record.timestamp_ms.abs_diff(new_time_ms) < 600_000));

    clock.set_days_ahead(0);
    nodes.node(1).stop();
    nodes.node(1).start();
    nodes.wait_until_healthy().await;
    assert_offsets_are_kept(&nodes).await.unwrap();
}
