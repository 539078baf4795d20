//! Backup, restore and tiered storage with several nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{
    Acks, ClientError, Cluster, Consumer, Isolation, OutgoingRecord, Producer, StartOffset, TopicPartition,
    TransactionalProducer, fetch_committed, list_offsets,
};
use protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::records::{BatchBuilder, Codec};
use serde_json::Value;
use test_support::backup::{
    assert_fails, await_tiered_reads, broker_command, offset_at, run, run_with_input, try_run, wait_until,
};
use test_support::broker_process::BrokerProcess;
use test_support::fake_s3::{FakeS3, Mode};
use test_support::partition_reader::read_partition;
use test_support::seeds::env_number;
use test_support::topics::{current_record_of_size, now_ms};

use crate::acked_record_checks::check_replicas;
use crate::test_cluster::TestCluster;

const TIERED: &str = "-c remote.storage.enable=true -c local.retention.ms=1 -c segment.bytes=1048576";
/// Every transaction writes one record to each of these.
const PARTITIONS: [(&str, i32); 5] = [("plain", 0), ("plain", 1), ("plain", 2), ("tiered", 0), ("tiered", 1)];

fn start(settings: &[&str]) -> TestCluster {
    TestCluster::prepared_with(3, |_| broker_command()).start_all(3, settings)
}

/// What the producers know about a transaction.
#[derive(Clone, Debug, Default)]
struct Transaction {
    offsets: Vec<i64>,
    commit_sent_ms: Option<i64>,
    commit_acknowledged_ms: Option<i64>,
}

#[derive(Default)]
struct History {
    /// Indexed by the key of the transaction's records.
    transactions: Mutex<Vec<Transaction>>,
    is_stopped: AtomicBool,
}

impl History {
    fn await_commits(&self, count: usize) {
        let commits =
            || self.transactions.lock().unwrap().iter().filter(|txn| txn.commit_acknowledged_ms.is_some()).count();
        let target = commits() + count;
        wait_until("transactions are committed", || commits() >= target);
    }

    /// Runs transactions until one fails. After each commit, the group `name` commits the offset after its first record.
    async fn produce(&self, cluster: &Cluster, name: &str) -> Result<(), ClientError> {
        let mut producer = TransactionalProducer::new(cluster, Codec::None, name, Duration::from_secs(60)).await?;
        while !self.is_stopped.load(Ordering::Relaxed) {
            let number = {
                let mut transactions = self.transactions.lock().unwrap();
                transactions.push(Transaction::default());
                transactions.len() - 1
            };
            let (record, mut offsets) =
                ([OutgoingRecord { key: Some(number.to_string().into()), ..current_record_of_size(8000) }], Vec::new());
            for (topic, partition) in PARTITIONS {
                offsets.push(producer.send(topic, partition, &record).await?.base_offset);
            }
            if number % 4 == 0 {
                producer.end(false).await?;
                continue;
            }
            let partitions =
                vec![OffsetCommitRequestPartition { committed_offset: offsets[0] + 1, ..Default::default() }];
            self.transactions.lock().unwrap()[number] =
                Transaction { offsets, commit_sent_ms: Some(now_ms()), commit_acknowledged_ms: None };
            producer.end(true).await?;
            self.transactions.lock().unwrap()[number].commit_acknowledged_ms = Some(now_ms());
            let topics = vec![OffsetCommitRequestTopic { name: "plain".into(), partitions, ..Default::default() }];
            let commit = OffsetCommitRequest { group_id: name.into(), topics, ..Default::default() };
            cluster.coordinator(name).await?.send_version(&commit, 8).await?;
        }
        Ok(())
    }

    /// Checks a cluster that was restored from a point that started after `after_ms` and was completed at `time_ms`.
    async fn check(&self, cluster: &Cluster, after_ms: i64, time_ms: i64) {
        let mut visible = BTreeMap::<usize, Vec<i64>>::new();
        for (topic, partition) in PARTITIONS {
            let (mut consumer, partitions) =
                (Consumer::new(cluster).isolation(Isolation::ReadCommitted), [TopicPartition::new(topic, partition)]);
            consumer.assign(&partitions, StartOffset::Earliest).await.unwrap();
            while !consumer.is_caught_up() {
                if let Some(record) = consumer.next(Duration::from_millis(50)).await.unwrap() {
                    visible
                        .entry(str::from_utf8(&record.key.unwrap()).unwrap().parse().unwrap())
                        .or_default()
                        .push(record.offset);
                }
            }
            assert_eq!(
                consumer.positions(),
                list_offsets(cluster, &partitions, StartOffset::Latest).await.unwrap(),
                "a transaction is open"
            );
        }
        for (number, txn) in self.transactions.lock().unwrap().iter().enumerate() {
            match visible.get(&number) {
                Some(offsets) => {
                    assert!(*offsets == txn.offsets && txn.commit_sent_ms <= Some(time_ms), "{txn:?} is at {offsets:?}")
                }
                None => assert!(txn.commit_acknowledged_ms.is_none_or(|ms| ms >= after_ms), "{txn:?} is lost"),
            }
        }
        let positions: BTreeSet<i64> = visible.values().map(|offsets| offsets[0] + 1).collect();
        for group in GROUPS {
            let committed = fetch_committed(cluster, group, None).await.unwrap();
            assert!(
                committed.values().all(|committed| positions.contains(&committed.offset)),
                "{group} is ahead of the data"
            );
            assert!(!committed.is_empty(), "{group} has lost its offset");
        }
    }
}

const GROUPS: [&str; 4] = ["a", "b", "c", "d"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_points_under_faults_hold_whole_transactions() {
    let seed = env_number("OTTLA_SEED").unwrap_or(1);
    let (store, mut random, history) = (FakeS3::start(seed), fastrand::Rng::with_seed(seed), Arc::<History>::default());
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let mut nodes = start(&[&bucket, "ottla.backup.interval.ms=200"]);
    run(&nodes.bootstrap, "topic create plain --partitions 3");
    run(&nodes.bootstrap, &format!("topic create tiered --partitions 2 {TIERED}"));
    let mut producers = tokio::task::JoinSet::new();
    for name in GROUPS {
        let (history, cluster) = (Arc::clone(&history), nodes.client().await);
        producers.spawn(async move {
            while history.produce(&cluster, name).await.is_err() && !history.is_stopped.load(Ordering::Relaxed) {}
        });
    }
    wait_until("all groups have offsets", || {
        run(&nodes.bootstrap, "kafka-consumer-groups --list").lines().count() == GROUPS.len()
    });
    let (first_time, mut victims) = (run(&nodes.bootstrap, "backup now"), [1, 2, 3]);
    random.shuffle(&mut victims);
    for (victim, mode) in victims.into_iter().zip([Mode::Flaky, Mode::Down, Mode::Hanging]) {
        store.set_mode(mode);
        history.await_commits(random.usize(5..20));
        nodes.kill(victim);
        history.await_commits(10);
        store.set_mode(Mode::Flaky);
        run(&nodes.bootstrap, "backup now");
        nodes.restart_all();
        wait_in_sync(&nodes);
    }
    store.set_mode(Mode::Healthy);
    history.await_commits(40);
    run(&nodes.bootstrap, "backup now");
    history.is_stopped.store(true, Ordering::Relaxed);
    drop((nodes, producers));

    let points: Vec<Value> = serde_json::from_str(&run(
        "127.0.0.1:1",
        &format!("backup list --points -o json --bucket {}", store.url("backup")),
    ))
    .unwrap();
    let complete = points.iter().filter(|point| point["partial"] == false);
    let times: Vec<&str> =
        complete.map(|point| point["time"].as_str().unwrap()).skip_while(|time| *time < &*first_time).collect();
    let ms = |time| archive::parse_time(time).unwrap();
    // Two attempts can overlap after a failover, so only the point before the previous one is certain to be earlier.
    let mut earlier: Vec<&[&str]> = times.windows(3).collect();
    let latest = earlier.pop().unwrap();
    store.set_mode(Mode::Flaky);
    let restored = start(&[&bucket, "ottla.restore=latest"]);
    history.check(&restored.client().await, ms(latest[1]), ms(latest[2])).await;
    check_replicas(&restored.data_dirs(), "plain", 3);
    drop(restored);

    store.set_mode(Mode::Healthy);
    for times in random.choose_multiple(earlier, 8) {
        let settings = [bucket.replace("ottla.", "ottla.restore."), format!("ottla.restore={}", times[2])];
        let single = BrokerProcess::start_with_command(broker_command(), &settings.each_ref().map(String::as_str));
        history.check(&Cluster::connect(&single.address, "test").await.unwrap(), ms(times[0]), ms(times[2])).await;
    }
    assert_eq!(store.overwritten_keys(), [""; 0]);
}

fn wait_in_sync(nodes: &TestCluster) {
    wait_until("all replicas are in sync", || {
        run(&nodes.bootstrap, "kafka-topics --describe --under-replicated-partitions").is_empty()
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_node_starts_at_the_tiered_end() {
    let store = FakeS3::start(1);
    let mut nodes = start(&[&format!("ottla.bucket={}", store.url("backup"))]);
    let tiered = TIERED.replace("-c ", "--config ");
    run(&nodes.bootstrap, &format!("kafka-topics --create --topic replicated --replica-assignment 2:3:1 {tiered}"));
    run(&nodes.bootstrap, &format!("kafka-topics --create --topic single --replica-assignment 3 {tiered}"));
    let mut batch = BatchBuilder::new(0).producer(77, 0, 0);
    batch.append(now_ms(), None, Some(b"idempotent"), &[]);
    let (batch, mut producer) = (batch.build().freeze(), Producer::new(&nodes.client().await, Acks::All, Codec::None));
    for topic in ["replicated", "single"] {
        producer.send_batch(topic, 0, batch.clone()).await.unwrap();
        for _ in 0..10 {
            producer.send(topic, 0, &[current_record_of_size(300_000)]).await.unwrap();
        }
        await_tiered_reads(&nodes.bootstrap, topic);
    }
    nodes.kill(3);
    std::fs::remove_dir_all(&nodes.data_dirs()[&3]).unwrap();
    nodes.restart_all();
    nodes.up[&3].await_line(&["replica starts at the end of tiered storage", "offset=11"]);
    nodes.until_in_sync(1, "replicated").await;
    wait_until("node 3 votes again", || {
        run(&nodes.bootstrap, "kafka-metadata-quorum describe --replication").matches("Follower").count() == 2
    });
    nodes.stop(2);
    nodes.until_partitions(3, "replicated", |seen| seen[0].leader == 3).await;

    let cluster = nodes.client().await;
    let retried = Producer::new(&cluster, Acks::All, Codec::None).send_batch("replicated", 0, batch).await.unwrap();
    assert_eq!(retried.base_offset, 0, "the new leader recognizes the retry");
    // Even the topic that lost its only replica still has what was uploaded.
    try_run(&nodes.bootstrap, "kafka-leader-election --election-type unclean --topic single --partition 0", "");
    for topic in ["replicated", "single"] {
        assert_eq!(read_partition(&cluster, topic, 0).await.unwrap().records.len(), 11, "{topic}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_without_its_producer_snapshots_recognizes_the_retry_of_an_evicted_batch() {
    let store = FakeS3::start(1);
    let mut nodes = start(&[&format!("ottla.bucket={}", store.url("backup"))]);
    let tiered = TIERED.replace("-c ", "--config ");
    run(&nodes.bootstrap, &format!("kafka-topics --create --topic t --replica-assignment 3:2:1 {tiered}"));
    let mut batch = BatchBuilder::new(0).producer(77, 0, 0);
    batch.append(now_ms(), None, Some(b"idempotent"), &[]);
    let (batch, mut producer) = (batch.build().freeze(), Producer::new(&nodes.client().await, Acks::All, Codec::None));
    producer.send_batch("t", 0, batch.clone()).await.unwrap();
    for _ in 0..10 {
        producer.send("t", 0, &[current_record_of_size(300_000)]).await.unwrap();
    }
    await_tiered_reads(&nodes.bootstrap, "t");
    let dir = nodes.data_dirs()[&3].join("t-0");
    wait_until("node 3 has evicted the batch", || !dir.join("00000000000000000000.log").exists());
    nodes.stop(3);
    let remove_snapshots = || {
        let files = std::fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
        let snapshots = files.filter(|path| path.extension().is_some_and(|extension| extension == "snapshot"));
        snapshots.for_each(|path| std::fs::remove_file(path).unwrap());
    };
    remove_snapshots();
    nodes.restart_all();
    nodes.until_in_sync(1, "t").await;
    nodes.stop(2);
    nodes.until_partitions(3, "t", |seen| seen[0].leader == 3).await;
    let retry = async |cluster: Cluster| {
        Producer::new(&cluster, Acks::All, Codec::None).send_batch("t", 0, batch.clone()).await.unwrap().base_offset
    };
    assert_eq!(retry(nodes.client().await).await, 0);

    // Without a running leader to ask, it must leave the election to another replica.
    nodes.kill(1);
    nodes.kill(3);
    remove_snapshots();
    nodes.restart_all();
    nodes.up[&3].await_line(&["WARN", "the producer snapshot is missing or damaged"]);
    nodes.until_in_sync(1, "t").await;
    assert_eq!(retry(nodes.client().await).await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_is_restored_onto_three_which_restore_a_topic() {
    let store = FakeS3::start(1);
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let single = BrokerProcess::start_with_command(broker_command(), &[&bucket]);
    run(&single.address, "topic create orders --partitions 1");
    run_with_input(&single.address, "produce orders", "a\nb\n");
    run(&single.address, "backup now");
    drop(single);

    let mut nodes = start(&[&bucket, "ottla.restore=latest"]);
    nodes.until_in_sync(1, "orders").await;
    run(&nodes.bootstrap, "backup now");
    nodes.kill(1);
    nodes.until_leader_replaced(1, "orders").await;
    run(&nodes.bootstrap, "backup restore-topic orders --as copy");
    run_with_input(&nodes.bootstrap, "produce copy", "c\n");
    nodes.restart_all();
    nodes.until_in_sync(2, "copy").await;
    assert_eq!(offset_at(&nodes.bootstrap, "copy", "latest"), Some(3));
    check_replicas(&nodes.data_dirs(), "copy", 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_whose_restore_point_is_gone_does_not_hold_up_an_election() {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = start(&[&format!("ottla.bucket=file://{}", directory.path().display())]);
    run(&nodes.bootstrap, "topic create orders --partitions 1");
    run_with_input(&nodes.bootstrap, "produce orders", "a\nb\n");
    run(&nodes.bootstrap, "backup now");
    nodes.kill(1);
    nodes.until_leader_replaced(1, "orders").await;
    run(&nodes.bootstrap, "backup restore-topic orders --as copy");
    [2, 3].into_iter().for_each(|id| nodes.kill(id));
    std::fs::remove_dir_all(directory.path().join("points")).unwrap();
    nodes.restart_all();
    nodes.until_in_sync(2, "copy").await;
    check_replicas(&nodes.data_dirs(), "copy", 1);
    assert_eq!(run(&nodes.bootstrap, "consume copy --exit-at-end"), "a\nb");
}

/// Backs up two records in partition 0 of `orders`, takes the bucket away from node 3 alone, and starts to restore the topic
/// as `copy`. Another node leads that partition.
fn restore_with_node_3_unable_to_download(directory: &Path, topic_flags: &str) -> TestCluster {
    let [bucket, empty, link] = ["bucket", "empty", "link"].map(|name| directory.join(name));
    [&bucket, &empty].into_iter().for_each(|path| std::fs::create_dir(path).unwrap());
    symlink(&bucket, &link).unwrap();
    let nodes = TestCluster::prepared_with(3, |_| broker_command());
    let voters = [1, 2, 3].map(|id| format!("{id}@{}:9093", nodes.host(id))).join(",");
    let voters = format!("controller.quorum.voters={voters}");
    let buckets = [&bucket, &bucket, &link].map(|path| format!("ottla.bucket=file://{}", path.display()));
    let nodes = nodes.add_nodes((1..).zip(&buckets).map(|(id, bucket)| (id, vec![&*voters, bucket])).collect());
    run(&nodes.bootstrap, &format!("kafka-topics --create --topic orders {topic_flags}"));
    run_with_input(&nodes.bootstrap, "produce orders --partition 0", "a\nb\n");
    run(&nodes.bootstrap, "backup now");
    // Without its generation, node 3 would stop all restore points.
    symlink(bucket.join("generations"), empty.join("generations")).unwrap();
    std::fs::remove_file(&link).unwrap();
    symlink(&empty, &link).unwrap();
    let first = format!("{}:9092", nodes.host(1));
    try_run(&first, "backup restore-topic orders --as copy --stall-timeout-ms 1", "");
    let placement = run(&first, "kafka-topics --describe --topic copy");
    assert!(!placement.contains("Partition: 0\tLeader: 3"), "{placement}");
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_cannot_download_replicates_even_if_the_minimum_isr_needs_it() {
    let (directory, flags) =
        (tempfile::tempdir().unwrap(), "--replica-assignment 1:2:3 --config min.insync.replicas=3");
    let nodes = restore_with_node_3_unable_to_download(directory.path(), flags);
    wait_until("node 3 has given up the download", || {
        !String::from_utf8_lossy(&try_run(&nodes.bootstrap, "doctor --read-only", "").stdout).contains("being restored")
    });
    nodes.until_in_sync(1, "copy").await;
    run_with_input(&nodes.bootstrap, "produce copy", "c\n");
    assert_eq!(run(&nodes.bootstrap, "consume copy --exit-at-end"), "a\nb\nc");
    check_replicas(&nodes.data_dirs(), "copy", 1);
}

#[test]
fn backup_now_fails_if_it_leaves_out_a_restored_topic_that_takes_writes() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = restore_with_node_3_unable_to_download(directory.path(), "--replica-assignment 1,2,3");
    let first = format!("{}:9092", nodes.host(1));
    wait_until("the copy takes writes", || try_run(&first, "produce copy --partition 0", "c\n").status.success());
    assert_fails(&first, "backup now", "topic copy is still being restored");
}

#[test]
fn nodes_with_different_buckets_are_reported() {
    let (directories, nodes) = (tempfile::tempdir().unwrap(), TestCluster::prepared(2));
    let voters = format!("controller.quorum.voters=1@{}:9093,2@{}:9093", nodes.host(1), nodes.host(2));
    let buckets = [1, 2].map(|id| format!("ottla.bucket=file://{}/{id}", directories.path().display()));
    let nodes = nodes.add_nodes(vec![
        (1, vec![&voters, &buckets[0], "ottla.backup.interval.ms=200"]),
        (2, vec![&voters, &buckets[1]]),
    ]);
    wait_until("a node reports it", || {
        nodes.up.values().any(|node| node.log().contains("give all nodes the same bucket"))
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offline_partition_gives_points_that_are_restored_only_on_request() {
    let store = FakeS3::start(1);
    let source = format!("ottla.restore.bucket={}", store.url("backup"));
    let mut nodes = start(&[&format!("ottla.bucket={}", store.url("backup")), "ottla.backup.interval.ms=200"]);
    run(&nodes.bootstrap, "kafka-topics --create --topic online --replica-assignment 1:2");
    run(&nodes.bootstrap, "kafka-topics --create --topic offline --replica-assignment 3");
    run_with_input(&nodes.bootstrap, "produce offline", "a\n");
    run(&nodes.bootstrap, "backup now");
    nodes.stop(3);
    run_with_input(&nodes.bootstrap, "produce online", "b\n");
    assert_fails(&nodes.bootstrap, "backup now", "lacks unavailable partitions");
    assert_fails(&nodes.bootstrap, "backup verify", "lacks the newest records of offline-0");
    assert_fails(&nodes.bootstrap, "backup restore-topic offline --as copy", "The last complete one");

    let restore = |settings: &[&str]| {
        BrokerProcess::start_with_command(broker_command(), &[&[&source, "ottla.restore=latest"], settings].concat())
    };
    let refusal = std::panic::catch_unwind(|| drop(restore(&[]))).unwrap_err().downcast::<String>().unwrap();
    assert!(refusal.contains("lacks the newest records of offline-0"), "{refusal}");
    let partial = restore(&["ottla.restore.skip.damaged=true"]);
    assert_eq!(
        ["offline", "online"].map(|topic| run(&partial.address, &format!("consume {topic} --exit-at-end"))),
        ["a", "b"]
    );

    nodes.restart_all();
    wait_until("points are complete again", || try_run(&nodes.bootstrap, "backup now", "").status.success());
    run(&nodes.bootstrap, "backup verify");
}

#[test]
fn a_node_that_comes_too_late_for_its_restore_refuses_to_start() {
    let (store, nodes) = (FakeS3::start(1), TestCluster::prepared_with(2, |_| broker_command()));
    let bucket = format!("ottla.bucket={}", store.url("backup"));
    let single = BrokerProcess::start_with_command(broker_command(), &[&bucket]);
    run(&single.address, "backup now");
    let id = run(&single.address, "kafka-cluster cluster-id").replace("Cluster ID: ", "ottla.cluster.id=");
    drop(single);
    let voters = format!("controller.quorum.voters=1@{}:9093", nodes.host(1));
    let nodes = nodes.add_nodes(vec![(1, vec![&voters, &bucket, &id])]);
    run(&nodes.up[&1].address, "topic create early");
    let listeners = format!("listeners=PLAINTEXT://{}:9092", nodes.host(2));
    let own = ["node.id=2", "process.roles=broker", "controller.listener.names=CONTROLLER", "ottla.restore=latest"];
    let settings = [&own[..], &[&listeners, &voters, &bucket]].concat();
    let refusal = std::panic::catch_unwind(|| drop(BrokerProcess::start_with_command(broker_command(), &settings)));
    let refusal = refusal.unwrap_err().downcast::<String>().unwrap();
    assert!(refusal.contains("put to use before the restore could start"), "{refusal}");
}

#[test]
fn a_node_with_a_copy_of_the_bucket_stops_all_uploads() {
    let (store, nodes) = (FakeS3::start(1), TestCluster::prepared_with(2, |_| broker_command()));
    let voters = format!("controller.quorum.voters=1@{}:9093,2@{}:9093", nodes.host(1), nodes.host(2));
    let [old, new] = ["old", "new"].map(|prefix| format!("ottla.bucket={}", store.url(prefix)));
    let mut nodes = nodes.add_nodes(vec![(1, vec![&voters, &old]), (2, vec![&voters, &old])]);
    let tiered = TIERED.replace("-c ", "--config ");
    run(&nodes.up[&1].address, &format!("kafka-topics --create --topic events --replica-assignment 1,2 {tiered}"));
    run(&nodes.up[&1].address, "backup now");
    for key in store.keys() {
        store.set_object(&key.replacen("old/", "new/", 1), store.object(&key).unwrap());
    }
    let mut moved = nodes.up.remove(&2).unwrap();
    moved.stop();
    nodes.up.insert(2, moved.restart_with(&[&new]));
    for partition in [1, 0] {
        run_with_input(&nodes.up[&1].address, &format!("produce events --partition {partition}"), "a\n");
        nodes.up[&(partition + 1)].await_line(&["ERROR", "one of them uses a copy of the backup"]);
    }
    assert!(store.keys().iter().all(|key| !key.contains("/slices/")));
}

#[test]
fn a_full_backup_does_not_accept_an_older_copy_of_the_bucket_that_only_one_node_sees() {
    let (directory, nodes) = (tempfile::tempdir().unwrap(), TestCluster::prepared_with(2, |_| broker_command()));
    let [volume, copy, link, new_link] = ["volume", "copy", "link", "new"].map(|name| directory.path().join(name));
    std::fs::create_dir(&volume).unwrap();
    symlink(&volume, &link).unwrap();
    let voters = format!("controller.quorum.voters=1@{}:9093,2@{}:9093", nodes.host(1), nodes.host(2));
    let [first, second] = [&link, &volume].map(|path| format!("ottla.bucket=file://{}", path.display()));
    let nodes = nodes.add_nodes(vec![(1, vec![&voters, &first]), (2, vec![&voters, &second])]);
    let (address, tiered) = (&nodes.up[&1].address, TIERED.replace("-c ", "--config "));
    run(address, &format!("kafka-topics --create --topic events --replica-assignment 1 {tiered}"));
    run(address, "backup now");
    crate::runbook::copy(&volume, &copy);
    run(address, "backup now");
    symlink(&copy, &new_link).unwrap();
    std::fs::rename(&new_link, &link).unwrap();
    run_with_input(address, "produce events", "a\n");
    assert!(!try_run(address, "backup now --full --stall-timeout-ms 1000", "").status.success());
    nodes.up[&1].await_line(&["ERROR", "one of them uses a copy of the backup"]);
    assert!(!copy.join("slices").exists());
}
