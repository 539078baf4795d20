//! Damage on a running leader reaches neither consumers nor other replicas.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use client::{
    Acks, Cluster, Consumer, Isolation, OutgoingRecord, Producer, StartOffset, TopicPartition, TransactionalProducer,
};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use protocol::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use protocol::messages::{CreateTopicsRequest, IncrementalAlterConfigsRequest};
use protocol::records::{Codec, batches};
use test_support::backup::run;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::{self, record_of_size};

use crate::direct_requests::{eventually, metric};
use crate::test_cluster::{TestCluster, create_assigned_topic};

const NO_SCRUB_PASSES: &str = "ottla.log.scrub.bytes.per.second=0";
const FREQUENT_PASSES: &str = "ottla.log.scrub.interval.ms=200";
/// Makes every read go to the files.
const NO_TAIL_CACHE: &str = "ottla.tail.cache.bytes=0";
const SMALL_SEGMENTS: &str = "log.segment.bytes=1048576";

/// Creates a topic that broker 1 leads, with brokers 2 and 3 as its successors in that order.
async fn create_topic(nodes: &TestCluster, name: &str, cleanup_policy: &str) {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![1, 2, 3] }],
        configs: vec![CreatableTopicConfig { name: "cleanup.policy".into(), value: Some(cleanup_policy.into()) }],
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    let response = nodes.client().await.any().await.unwrap().send(&request).await.unwrap();
    assert_eq!(response.topics[0].error_code, ErrorCode::NONE);
    nodes.until_in_sync(1, name).await;
}

/// Writes batches of four records. All batches differ, and have the same keys. A repair can make a write retry.
async fn produce(nodes: &TestCluster, topic: &str, count: u8, batch_bytes: usize) {
    let mut producer = Producer::new(&nodes.client().await, Acks::All, Codec::None);
    for number in 0..count {
        let (value, timestamp_ms) = (Some(vec![number; batch_bytes / 4].into()), topics::now_ms());
        let template = OutgoingRecord { value, timestamp_ms, ..Default::default() };
        let records = [0, 1, 2, 3].map(|key| OutgoingRecord { key: Some(vec![key].into()), ..template.clone() });
        producer.send(topic, 0, &records).await.unwrap();
    }
}

fn files(data_dir: &Path, topic: &str, extension: &str) -> Vec<PathBuf> {
    let listed = fs::read_dir(data_dir.join(format!("{topic}-0"))).into_iter().flatten().flatten();
    let mut paths: Vec<_> = listed.map(|file| file.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    paths.sort();
    paths
}

fn log_bytes(data_dir: &Path, topic: &str) -> Vec<u8> {
    files(data_dir, topic, "log").iter().flat_map(|path| fs::read(path).unwrap_or_default()).collect()
}

fn flip(path: &Path, position: u64, mask: u8) {
    let (file, mut byte) = (OpenOptions::new().read(true).write(true).open(path).unwrap(), [0]);
    file.read_exact_at(&mut byte, position).unwrap();
    file.write_all_at(&[byte[0] ^ mask], position).unwrap();
}

/// Flips bits in a byte of the batch with this number.
fn flip_in_batch(data_dir: &Path, topic: &str, number: usize, byte: u64, mask: u8) {
    let batch_bytes = batches(&log_bytes(data_dir, topic)).next().unwrap().unwrap().size_bytes() as u64;
    let positions = |path: PathBuf| {
        let count = fs::metadata(&path).unwrap().len() / batch_bytes;
        (0..count).map(move |index| (path.clone(), index * batch_bytes))
    };
    let (path, position) = files(data_dir, topic, "log").into_iter().flat_map(positions).nth(number).unwrap();
    flip(&path, position + byte, mask);
}

/// Waits until every replica has exactly these bytes and is in the ISR.
async fn until_all_have(nodes: &TestCluster, topic: &str, intact: &[u8]) {
    let has_them = |node: &BrokerProcess| log_bytes(&node.data_dir(), topic) == intact;
    eventually(&format!("all replicas of {topic} are intact"), async || nodes.up.values().all(has_them)).await;
    nodes.until_in_sync(1, topic).await;
}

fn corruptions(nodes: &TestCluster) -> Vec<f64> {
    nodes.up.values().map(|node| metric(node, "ottla_scrub_corruptions_total")).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_base_offset_or_leader_epoch_stays_on_the_leader_and_is_repaired() {
    let mut nodes =
        TestCluster::start(3, &[NO_SCRUB_PASSES, NO_TAIL_CACHE, SMALL_SEGMENTS, "log.cleaner.enable=false"]);
    // The topic, its batch size, and the batch, byte and bits to flip. A fetch holds one large batch, or all small ones.
    let cases = [
        ("onto-the-next", 300_000, 4, 7, 4),
        ("into-the-next", 300_000, 2, 7, 2),
        ("downward", 300_000, 4, 7, 16),
        ("far-upward", 300_000, 5, 2, 1),
        ("last-batch", 300_000, 7, 7, 64),
        ("compacted", 300_000, 2, 7, 4),
        ("among-others", 10_000, 4, 7, 4),
        ("higher-epoch", 10_000, 4, 15, 8),
        ("lower-epoch", 10_000, 4, 12, 128),
        ("length", 10_000, 4, 10, 1),
        ("magic", 10_000, 4, 16, 1),
    ];
    for (topic, ..) in cases {
        create_topic(&nodes, topic, if topic == "compacted" { "compact" } else { "delete" }).await;
    }
    nodes.stop(2);
    let (leader_dir, mut intact) = (nodes.up[&1].data_dir(), Vec::new());
    for (topic, batch_bytes, number, byte, mask) in cases {
        produce(&nodes, topic, 8, batch_bytes).await;
        intact.push((topic, log_bytes(&leader_dir, topic)));
        flip_in_batch(&leader_dir, topic, number, byte, mask);
    }
    nodes.restart_all();
    for (topic, bytes) in intact {
        until_all_have(&nodes, topic, &bytes).await;
    }
    assert_eq!(corruptions(&nodes), [cases.len() as f64, 0.0, 0.0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_replica_replaces_a_leader_whose_uncommitted_records_are_damaged() {
    let mut nodes = TestCluster::start(3, &[NO_SCRUB_PASSES, NO_TAIL_CACHE, SMALL_SEGMENTS, "min.insync.replicas=2"]);
    // The topic and the damaged batch. A segment holds three.
    let cases = [("closed-segment", 1), ("active-segment", 3), ("last-batch", 4)];
    for (topic, _) in cases {
        create_assigned_topic(&nodes.client().await, topic, &[&[1, 2]]).await;
        nodes.until_partitions(1, topic, |seen| seen[0].leader == 1 && seen[0].isr.len() == 2).await;
        let mut producer = Producer::new(&nodes.client().await, Acks::All, Codec::None);
        producer.send(topic, 0, &[topics::current_record_of_size(300_000)]).await.unwrap();
    }
    nodes.stop(2);
    let (dirs, mut intact) = (nodes.data_dirs(), Vec::new());
    for (topic, number) in cases {
        nodes.until_partitions(1, topic, |seen| seen[0].isr == [1]).await;
        let mut producer = Producer::new(&nodes.client().await, Acks::Leader, Codec::None);
        for _ in 0..4 {
            producer.send(topic, 0, &[topics::current_record_of_size(300_000)]).await.unwrap();
        }
        let bytes = log_bytes(&dirs[&1], topic);
        intact.push((topic, bytes[..bytes.len() / 5 * number].to_vec()));
    }
    // A follower must reach the start of the leader's epoch to join the ISR, and the restart moves that beyond the damage.
    nodes.stop(1);
    cases.into_iter().for_each(|(topic, number)| flip_in_batch(&dirs[&1], topic, number, 1_000, 1));
    nodes.restart_all();
    for (topic, bytes) in intact {
        let have_them = async || [1, 2].iter().all(|id| log_bytes(&dirs[id], topic) == bytes);
        eventually(&format!("both replicas of {topic} end before the damage"), have_them).await;
        nodes.until_partitions(1, topic, |seen| seen[0].isr.len() == 2).await;
    }
}

/// An earlier release copied a moved batch in place of the next one, which left a gap and no overlap.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_gap_that_another_replica_contradicts_is_not_copied_and_is_repaired() {
    let mut nodes = TestCluster::start(3, &[NO_SCRUB_PASSES, NO_TAIL_CACHE]);
    create_topic(&nodes, "orders", "delete").await;
    produce(&nodes, "orders", 8, 10_000).await;
    let dirs = nodes.data_dirs();
    let intact = log_bytes(&dirs[&1], "orders");
    (1..=3).rev().for_each(|id| nodes.stop(id));
    let (batch_bytes, mut damaged) = (intact.len() / 8, intact.clone());
    damaged.drain(5 * batch_bytes..6 * batch_bytes);
    damaged[4 * batch_bytes + 7] ^= 4;
    fs::write(&files(&dirs[&1], "orders", "log")[0], damaged).unwrap();
    fs::remove_file(&files(&dirs[&1], "orders", "index")[0]).unwrap();
    fs::remove_file(dirs[&1].join("orders-0/segment-manifest")).unwrap();
    nodes.restart_all();
    nodes.until_in_sync(1, "orders").await;
    // Make broker 1 the source from which broker 2 is repaired.
    nodes.stop(3);
    nodes.stop(2);
    nodes.restart_some(&[3]);
    nodes.until_partitions(1, "orders", |seen| seen[0].leader == 1 && seen[0].isr.len() == 2).await;
    fs::remove_dir_all(dirs[&2].join("orders-0")).unwrap();
    nodes.restart_all();
    nodes.up[&1].await_line(&["corrupt records found", "first_offset=16"]);
    until_all_have(&nodes, "orders", &intact).await;
    assert_eq!(corruptions(&nodes), [1.0, 0.0, 0.0]);
}

/// Waits until a replica's closed segments hold only their last batch.
async fn until_compacted(node: &BrokerProcess, topic: &str) {
    let is_compacted = async || batches(&log_bytes(&node.data_dir(), topic)).count() <= 3;
    eventually("the replica is compacted", is_compacted).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gaps_of_a_topic_that_is_no_longer_compacted_are_replicated() {
    let mut nodes = TestCluster::start(3, &[FREQUENT_PASSES, SMALL_SEGMENTS, "log.cleaner.backoff.ms=50"]);
    create_topic(&nodes, "prices", "compact").await;
    nodes.stop(2);
    produce(&nodes, "prices", 7, 300_000).await;
    until_compacted(&nodes.up[&1], "prices").await;
    let policy = AlterableConfig { name: "cleanup.policy".into(), value: Some("delete".into()), ..Default::default() };
    let resource = AlterConfigsResource { resource_type: 2, resource_name: "prices".into(), configs: vec![policy] };
    let request = IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let response = nodes.client().await.any().await.unwrap().send(&request).await.unwrap();
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
    nodes.restart_all();
    nodes.until_in_sync(1, "prices").await;

    // An earlier release did not record that a follower has copied gaps.
    let checkpoint = nodes.data_dirs()[&2].join("cleaner-offset-checkpoint");
    nodes.stop(2);
    fs::remove_file(&checkpoint).unwrap();
    nodes.restart_all();
    eventually("the gaps are accepted", async || checkpoint.exists()).await;
    nodes.until_in_sync(1, "prices").await;
    assert_eq!(corruptions(&nodes), [0.0; 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_that_the_cleaner_finds_is_repaired_and_the_replica_is_compacted_again() {
    let nodes = TestCluster::start(3, &[NO_SCRUB_PASSES, SMALL_SEGMENTS, "log.cleaner.backoff.ms=50"]);
    create_topic(&nodes, "prices", "compact").await;
    produce(&nodes, "prices", 3, 300_000).await;
    flip_in_batch(&nodes.up[&2].data_dir(), "prices", 1, 1_000, 1);
    produce(&nodes, "prices", 1, 300_000).await;
    nodes.up[&2].await_line(&["log compaction failed"]);
    nodes.up[&2].await_line(&["replica repaired"]);
    produce(&nodes, "prices", 12, 300_000).await;
    let dir = nodes.up[&2].data_dir();
    eventually("the replica is compacted", async || batches(&log_bytes(&dir, "prices")).count() <= 7).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_among_deleted_records_is_repaired_before_a_recovery_reads_it() {
    let nodes = TestCluster::start(3, &[FREQUENT_PASSES, "min.insync.replicas=2"]);
    create_topic(&nodes, "orders", "delete").await;
    produce(&nodes, "orders", 4, 1_000).await;
    run(&nodes.up[&1].address, "topic purge orders --partition 0 --before 8");
    let dir = nodes.up[&2].data_dir();
    let intact = log_bytes(&dir, "orders");
    flip_in_batch(&dir, "orders", 0, 1, 8);
    nodes.up[&2].await_line(&["replica repaired"]);
    assert!(log_bytes(&dir, "orders") == intact[intact.len() / 2..]);
}

/// Writes six transactions over two segments, and returns the offsets of the committed records.
async fn write_transactions(cluster: &Cluster, topic: &str) -> Vec<i64> {
    let mut producer = TransactionalProducer::new(cluster, Codec::None, topic, DEADLINE).await.unwrap();
    let mut committed = Vec::new();
    for is_committed in [true, false, true, false, false, true] {
        for _ in 0..5 {
            let ack = producer.send(topic, 0, &[record_of_size(50_000)]).await.unwrap();
            committed.extend(is_committed.then_some(ack.base_offset));
        }
        producer.end(is_committed).await.unwrap();
    }
    committed
}

/// Reads as a `read_committed` consumer that retries every error, up to the offset `last`.
async fn read_committed(cluster: &Cluster, topic: &str, last: i64) -> Vec<i64> {
    let mut consumer = Consumer::new(cluster).isolation(Isolation::ReadCommitted);
    consumer.assign(&[TopicPartition::new(topic, 0)], StartOffset::Earliest).await.unwrap();
    let (started, mut offsets) = (std::time::Instant::now(), Vec::new());
    while offsets.last() < Some(&last) {
        assert!(started.elapsed() < DEADLINE, "[timeout] {topic} is readable only as far as {offsets:?}");
        offsets.extend(consumer.next(Duration::from_millis(200)).await.ok().flatten().map(|record| record.offset));
    }
    offsets
}

fn halve(path: &Path) {
    OpenOptions::new().write(true).open(path).unwrap().set_len(fs::metadata(path).unwrap().len() / 2).unwrap();
}

/// A topic's name, and the file of its first segment to damage, and how.
type FileFault = (&'static str, &'static str, fn(&Path));

const INDEX_FAULTS: [FileFault; 5] = [
    ("txnindex-flipped", "txnindex", |path| flip(path, 9, 1)),
    ("txnindex-emptied", "txnindex", |path| fs::write(path, []).unwrap()),
    ("txnindex-deleted", "txnindex", |path| fs::remove_file(path).unwrap()),
    ("index-halved", "index", halve),
    ("index-deleted", "index", |path| fs::remove_file(path).unwrap()),
];

#[tokio::test]
async fn the_only_replica_rebuilds_an_index_that_is_damaged_under_a_consumer() {
    let broker = BrokerProcess::start(&[NO_SCRUB_PASSES, NO_TAIL_CACHE, SMALL_SEGMENTS]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    for (topic, extension, damage) in INDEX_FAULTS {
        topics::create_topic(&cluster, topic, 1, &[]).await;
        let committed = write_transactions(&cluster, topic).await;
        let path = files(&broker.data_dir(), topic, extension).remove(0);
        let intact = fs::read(&path).unwrap();
        damage(&path);
        assert_eq!(read_committed(&cluster, topic, committed[14]).await, committed, "{topic}");
        eventually("the index is rebuilt", async || fs::read(&path).is_ok_and(|bytes| bytes == intact)).await;
    }
    assert_eq!(metric(&broker, "ottla_partitions_corrupt"), 0.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_segment_is_truncated_or_deleted_under_a_consumer_fails_over() {
    let nodes = TestCluster::start(3, &[NO_SCRUB_PASSES, NO_TAIL_CACHE, SMALL_SEGMENTS]);
    let cluster = nodes.client().await;
    let faults: [FileFault; 2] = [("halved", "log", halve), ("deleted", "log", |path| fs::remove_file(path).unwrap())];
    for (topic, extension, damage) in faults {
        create_topic(&nodes, topic, "delete").await;
        let committed = write_transactions(&cluster, topic).await;
        assert_eq!(read_committed(&cluster, topic, committed[14]).await, committed, "{topic}");
        let intact = log_bytes(&nodes.up[&1].data_dir(), topic);
        damage(&files(&nodes.up[&1].data_dir(), topic, extension)[0]);
        assert_eq!(read_committed(&cluster, topic, committed[14]).await, committed, "{topic}");
        until_all_have(&nodes, topic, &intact).await;
    }
}
