//! Uses a slow fdatasync to check which acknowledgements wait for a flush.

use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{Acks, Cluster, GroupConfig, GroupConsumer, Producer, StartOffset};
use protocol::records::Codec;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::skips::{Missing, skip};
use test_support::topics::{create_topic, record};

const FSYNC_DELAY: Duration = Duration::from_millis(700);

/// Starts a broker whose fdatasync takes `delay`. Returns `None` if strace is missing.
fn start_with_slow_fsync(delay: Duration) -> Option<BrokerProcess> {
    if Command::new("strace").arg("-V").output().is_err() {
        skip(Missing::Program, "strace is not installed");
        return None;
    }
    let directory = Arc::new(tempfile::tempdir().unwrap());
    let mut command = Command::new("strace");
    let inject = format!("inject=fdatasync:delay_enter={}", delay.as_micros());
    // With `-D`, the broker remains a direct child, so the test can kill it.
    command.args(["-D", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", &inject, ottla_path()]);
    Some(BrokerProcess::start_in_directory(command, directory))
}

async fn time_to_produce(cluster: &Cluster, topic: &str, acks: Acks) -> Duration {
    let mut producer = Producer::new(cluster, acks, Codec::None);
    // The first batch creates the files, which needs a one-time directory flush.
    producer.send(topic, 0, &[record("first")]).await.unwrap();
    let started = Instant::now();
    producer.send(topic, 0, &[record("second")]).await.unwrap();
    started.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acks_all_waits_for_fsync_unless_topic_overrides_durability() {
    let Some(broker) = start_with_slow_fsync(FSYNC_DELAY) else { return };
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "safe", 1, &[]).await;
    create_topic(&cluster, "fast", 1, &[("ottla.durability", "kafka")]).await;
    create_topic(&cluster, "counted", 1, &[("flush.messages", "1")]).await;
    assert!(time_to_produce(&cluster, "safe", Acks::All).await >= FSYNC_DELAY);
    assert!(time_to_produce(&cluster, "safe", Acks::Leader).await < FSYNC_DELAY);
    assert!(time_to_produce(&cluster, "fast", Acks::All).await < FSYNC_DELAY);
    assert!(time_to_produce(&cluster, "counted", Acks::Leader).await >= FSYNC_DELAY);
}

#[tokio::test]
async fn lone_producer_on_a_slow_disk_gets_a_journal() {
    let Some(broker) = start_with_slow_fsync(Duration::from_millis(6)) else { return };
    if !storage::Disk::benefits_from_journal(&storage::OsDisk, &broker.data_dir()) {
        return skip(Missing::FileSystem, "the broker uses no journal on this file system");
    }
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "orders", 1, &[]).await;
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for _ in 0..5_000 {
        producer.send("orders", 0, &[record("value")]).await.unwrap();
        if broker.log().contains("journal created") {
            return;
        }
    }
    panic!("no journal was created:\n{}", broker.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offset_commit_waits_for_fsync() {
    let Some(broker) = start_with_slow_fsync(FSYNC_DELAY) else { return };
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "read", 1, &[("ottla.durability", "kafka")]).await;
    Producer::new(&cluster, Acks::All, Codec::None).send("read", 0, &[record("a")]).await.unwrap();
    let config =
        GroupConfig { start: StartOffset::Earliest, commit_interval: None, ..GroupConfig::new("slow", &["read"]) };
    let mut member = GroupConsumer::new(&cluster, config);
    member.next(Duration::from_secs(30)).await.unwrap().unwrap();
    let started = Instant::now();
    member.commit().await.unwrap();
    assert!(started.elapsed() >= FSYNC_DELAY);
}
