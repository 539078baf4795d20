//! A single node with several log directories: placement, moves, and directories that fail or go missing.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};

use client::{Acks, Cluster, Producer};
use protocol::ErrorCode;
use protocol::records::Codec;
use tempfile::TempDir;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::http_client::get;
use test_support::log_dirs::{describe, log_dirs_setting, placement, replicas_of, request_move, until_dirs};
use test_support::topics::{create_topic, read_values, record, send_once};

const THROTTLE_KEY: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

fn three_dirs() -> (TempDir, [PathBuf; 3]) {
    let root = tempfile::tempdir().unwrap();
    let dirs = ["a", "b", "c"].map(|name| root.path().join(name));
    (root, dirs)
}

async fn connect(broker: &BrokerProcess) -> Cluster {
    Cluster::connect(&broker.address, "test").await.unwrap()
}

/// Creates topics of one partition each, with the topic's name as their only record.
async fn create_with_record(cluster: &Cluster, topics: &[&str]) {
    for topic in topics {
        create_topic(cluster, topic, 1, &[]).await;
        send_once(cluster, topic, topic.as_bytes()).await.unwrap();
    }
}

async fn assert_offline(cluster: &Cluster, topic: &str) {
    let error = send_once(cluster, topic, b"rejected").await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{error}");
}

/// Starts a broker that must refuse to start, and returns its log.
fn refusal(settings: &[&str]) -> String {
    let mut command = Command::new(ottla_path());
    for setting in ["listeners=PLAINTEXT://127.0.0.1:0", "ottla.http.listener=none"].iter().chain(settings) {
        command.args(["--set", setting]);
    }
    let output = command.output().unwrap();
    assert!(!output.status.success());
    String::from_utf8(output.stderr).unwrap()
}

fn tool(broker: &BrokerProcess, args: &[&str]) -> String {
    let output = Command::new(ottla_path()).args(args).args(["--bootstrap-server", &broker.address]).output().unwrap();
    let Output { status, stdout, stderr } = output;
    assert!(status.success(), "{}{}", String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    String::from_utf8(stdout).unwrap()
}

fn subdirs(dir: &Path, prefix: &str) -> Vec<String> {
    let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.starts_with(prefix)).collect()
}

#[tokio::test]
async fn new_replicas_go_to_the_uncordoned_directory_with_the_fewest() {
    let (_root, [a, b, c]) = three_dirs();
    let mut broker = BrokerProcess::start(&[&log_dirs_setting(&[&a])]);
    create_with_record(&connect(&broker).await, &["old1", "old2"]).await;
    assert!(!a.join("ottla-replica-dirs").exists());
    broker.crash();
    let broker = broker.restart_with(&[&log_dirs_setting(&[&b, &a, &c])]);
    let cluster = connect(&broker).await;
    assert_eq!(read_values(&cluster, "old1", 0).await, ["old1"]);
    create_topic(&cluster, "spread", 4, &[]).await;
    assert_eq!(placement(&describe(&cluster, 1).await, "spread"), [vec![0, 2], vec![], vec![1, 3]]);
    for (dir, version) in [(&a, "version=5"), (&b, "version=4"), (&c, "version=4")] {
        assert!(fs::read_to_string(dir.join("ottla-format")).unwrap().starts_with(version));
    }

    let cordon = format!("cordoned.log.dirs={}", b.display());
    tool(&broker, &["kafka-configs", "--alter", "--broker", "1", "--add-config", &cordon]);
    assert_eq!(request_move(&cluster, 1, "old1", 0, &b).await, ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    assert_eq!(request_move(&cluster, 1, "later", 0, &c).await, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    create_topic(&cluster, "later", 2, &[]).await;
    let dirs = describe(&cluster, 1).await;
    assert_eq!(placement(&dirs, "later"), [vec![], vec![1], vec![0]]);
    assert_eq!(dirs.iter().map(|dir| dir.is_cordoned).collect::<Vec<_>>(), [true, false, false]);
}

#[tokio::test]
async fn directories_that_do_not_belong_together_are_refused() {
    let (root, [a, b, c]) = three_dirs();
    let mut broker = BrokerProcess::start(&[&log_dirs_setting(&[&a, &b])]);
    create_with_record(&connect(&broker).await, &["in-a", "in-b"]).await;
    assert!(broker.stop().success());
    let link = root.path().join("link");
    std::os::unix::fs::symlink(&b, &link).unwrap();
    assert!(refusal(&[&log_dirs_setting(&[&a, &b, &link])]).contains("are the same directory"));
    assert!(refusal(&[&log_dirs_setting(&[&a, &b, &link.join("inner")])]).contains("are nested"));
    assert!(refusal(&[&log_dirs_setting(&[&c, &b])]).contains("but no ottla-metadata"));
    fs::create_dir(&c).unwrap();
    let identity = fs::read_to_string(b.join("meta.properties")).unwrap();
    for (identity, message) in
        [(identity.replace("node.id=1", "node.id=2"), "belongs to node 2"), (identity, "a copy of it")]
    {
        fs::write(c.join("meta.properties"), identity).unwrap();
        assert!(refusal(&[&log_dirs_setting(&[&a, &b, &c])]).contains(message), "{message}");
    }

    let copy_partition =
        || assert!(Command::new("cp").arg("-r").args([&b.join("in-b-0"), &a]).status().unwrap().success());
    copy_partition();
    let mut broker = broker.restart();
    broker.await_line(&["stray partition directory set aside", "belongs to another log directory"]);
    assert_eq!(placement(&describe(&connect(&broker).await, 1).await, "in-b"), [vec![], vec![0]]);
    assert!(broker.stop().success());
    copy_partition();
    fs::remove_file(a.join("ottla-replica-dirs")).unwrap();
    assert!(refusal(&[&log_dirs_setting(&[&a, &b])]).contains("partition in-b-0 is also in"));
}

#[tokio::test]
async fn replica_of_an_absent_directory_is_never_recreated_empty() {
    let (_root, [a, b, away]) = three_dirs();
    let both = log_dirs_setting(&[&a, &b]);
    let broker = BrokerProcess::start(&[&both]);
    let cluster = connect(&broker).await;
    create_with_record(&cluster, &["in-a", "in-b"]).await;
    fs::rename(&b, &away).unwrap();
    until_dirs(&cluster, 1, |dirs| dirs[1].error_code == ErrorCode::KAFKA_STORAGE_ERROR).await;
    assert_offline(&cluster, "in-b").await;
    send_once(&cluster, "in-a", b"while b fails").await.unwrap();

    let broker = broker.restart();
    let cluster = connect(&broker).await;
    assert_offline(&cluster, "in-b").await;
    create_with_record(&cluster, &["new"]).await;
    assert_eq!(get(&broker.http_address(), "/readyz").status, 200);
    let metrics = get(&broker.http_address(), "/metrics").body;
    assert!(metrics.contains(&format!("ottla_log_dir_offline{{dir=\"{}\"}} 1", b.display())), "{metrics}");
    assert!(metrics.contains(&format!("ottla_log_dir_offline{{dir=\"{}\"}} 0", a.display())), "{metrics}");

    let broker = broker.restart_with(&[&log_dirs_setting(&[&a])]);
    assert_offline(&connect(&broker).await, "in-b").await;

    let mut broker = broker.restart_with(&[&log_dirs_setting(&[&a, &away])]);
    assert_eq!(read_values(&connect(&broker).await, "in-b", 0).await, ["in-b"]);

    broker.crash();
    fs::remove_dir_all(&away).unwrap();
    fs::create_dir(&away).unwrap();
    let broker = broker.restart();
    assert_offline(&connect(&broker).await, "in-b").await;
    let broker = broker.restart();
    assert_offline(&connect(&broker).await, "in-b").await;
    fs::write(away.join("missing-partitions.accept-loss"), "").unwrap();
    let broker = broker.restart();
    let cluster = connect(&broker).await;
    send_once(&cluster, "in-b", b"after the loss").await.unwrap();
    assert_eq!(read_values(&cluster, "in-b", 0).await, ["after the loss"]);
    assert_eq!(read_values(&cluster, "in-a", 0).await, ["in-a", "while b fails"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_do_not_fail_while_their_replica_moves() {
    let (_root, [a, b, _]) = three_dirs();
    let mut broker = BrokerProcess::start(&[&log_dirs_setting(&[&a, &b]), "ottla.log.journal.bytes=1048576"]);
    let cluster = connect(&broker).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    let is_done = AtomicBool::new(false);
    let write = async {
        let mut values = Vec::new();
        while !is_done.load(Ordering::Relaxed) {
            values.push(values.len().to_string());
            send_once(&cluster, "orders", values.last().unwrap().as_bytes()).await.unwrap();
        }
        values
    };
    let move_repeatedly = async {
        for (position, dir) in [(1, &b), (0, &a)].repeat(5) {
            assert_eq!(request_move(&cluster, 1, "orders", 0, dir).await, ErrorCode::NONE);
            until_dirs(&cluster, 1, |dirs| placement(dirs, "orders")[position] == [0]).await;
        }
        is_done.store(true, Ordering::Relaxed);
    };
    let (values, ()) = tokio::join!(write, move_repeatedly);
    broker.crash();
    let broker = broker.restart();
    assert_eq!(read_values(&connect(&broker).await, "orders", 0).await, values);
    assert_eq!((subdirs(&a, "orders"), subdirs(&b, "orders")), (vec!["orders-0".to_owned()], vec![]));
}

#[tokio::test]
async fn throttled_move_resumes_after_a_kill_and_can_be_cancelled() {
    let (root, [a, b, _]) = three_dirs();
    let mut broker = BrokerProcess::start(&[&log_dirs_setting(&[&a, &b])]);
    let cluster = connect(&broker).await;
    create_topic(&cluster, "orders", 1, &[]).await;
    let values = vec!["x".repeat(100_000); 10];
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for value in &values {
        producer.send("orders", 0, &[record(value)]).await.unwrap();
    }
    let plan = root.path().join("plan.json");
    let moved = format!(r#"{{"topic":"orders","partition":0,"replicas":[1],"log_dirs":["{}"]}}"#, b.display());
    fs::write(&plan, format!(r#"{{"version":1,"partitions":[{moved}]}}"#)).unwrap();
    let reassign = |broker: &BrokerProcess, args: &[&str]| {
        tool(
            broker,
            &[&["kafka-reassign-partitions", "--reassignment-json-file", plan.to_str().unwrap()], args].concat(),
        )
    };
    let execute = ["--execute", "--replica-alter-log-dirs-throttle", "1000"];
    assert!(reassign(&broker, &execute).contains("Successfully started moving log directory"));
    assert!(reassign(&broker, &["--verify"]).contains("replica orders-0-1 is still in progress"));
    reassign(&broker, &["--cancel", "--preserve-throttles"]);
    assert!(reassign(&broker, &["--verify", "--preserve-throttles"]).contains("is not being moved"));

    reassign(&broker, &execute);
    until_dirs(&cluster, 1, |dirs| {
        let future = replicas_of(&dirs[1], "orders").first();
        future.is_some_and(|future| future.is_future_key && future.partition_size > 0 && future.offset_lag > 0)
    })
    .await;
    broker.crash();
    let broker = broker.restart();
    let cluster = connect(&broker).await;
    assert_eq!(placement(&describe(&cluster, 1).await, "orders"), [vec![0], vec![]]);
    tool(&broker, &["kafka-configs", "--alter", "--broker", "1", "--delete-config", THROTTLE_KEY]);
    broker.await_line(&["replica moved to another log directory"]);
    assert!(reassign(&broker, &["--verify"]).contains("replica orders-0-1 completed successfully"));
    assert_eq!(read_values(&cluster, "orders", 0).await, values);
    assert_eq!(subdirs(&b, "orders"), ["orders-0"]);
    assert!(!a.join("orders-0").exists());
}

#[tokio::test]
async fn only_directory_cannot_be_dropped_while_it_has_partitions() {
    let (_root, [a, b, c]) = three_dirs();
    let mut broker = BrokerProcess::start(&[&log_dirs_setting(&[&a])]);
    create_with_record(&connect(&broker).await, &["orders"]).await;
    assert!(broker.stop().success());
    for dirs in [&[&b][..], &[&b, &c]] {
        let log = refusal(&[&log_dirs_setting(dirs), &format!("metadata.log.dir={}", a.display())]);
        assert!(log.contains("such as orders-0, but is not in log.dirs"), "{log}");
    }
    assert_eq!(read_values(&connect(&broker.restart()).await, "orders", 0).await, ["orders"]);
}

#[tokio::test]
async fn damaged_journal_takes_only_its_directory_offline() {
    let (_root, [a, b, _]) = three_dirs();
    let mut broker = BrokerProcess::start(&[&log_dirs_setting(&[&a, &b])]);
    create_with_record(&connect(&broker).await, &["in-a", "in-b"]).await;
    assert!(broker.stop().success());
    // The directory now claims a journal that it does not have.
    fs::write(b.join("ottla-format"), "version=4\njournal=true\n").unwrap();
    let mut broker = broker.restart();
    broker.await_line(&["log directory offline", "ottla-journal.accept-loss"]);
    let cluster = connect(&broker).await;
    assert_offline(&cluster, "in-b").await;
    send_once(&cluster, "in-a", b"more").await.unwrap();
    assert!(broker.stop().success());
    fs::write(b.join("ottla-journal.accept-loss"), "").unwrap();
    assert_eq!(read_values(&connect(&broker.restart()).await, "in-b", 0).await, ["in-b"]);
}
