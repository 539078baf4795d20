//! Tests of a running broker's write-ahead journal: when the broker uses one, and which records it restores after a
//! power loss.

use std::fs;
use std::process::Command;

use client::{Acks, Cluster, Producer};
use protocol::ErrorCode;
use protocol::records::Codec;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::fault_injection::InjectedFault;
use test_support::http_client::get;
use test_support::journal_power_loss::{JOURNAL_FILE, erase_journaled_records};
use test_support::skips::{Missing, skip};
use test_support::topics::{create_topic, read_values, record, send_once};

const SMALL_JOURNAL: &str = "ottla.log.journal.bytes=1048576";
const PARTITIONS: i32 = 4;
const ROUNDS_MAX: usize = 5_000;

/// Produces numbered records to all partitions until some have been written to the write-ahead journal. Returns each
/// partition's values, or `None` if the broker uses no journal on the temporary directory's file system.
async fn produce_until_journaled(broker: &BrokerProcess) -> Option<Vec<String>> {
    if !storage::Disk::benefits_from_journal(&storage::OsDisk, &broker.data_dir()) {
        skip(Missing::FileSystem, "the broker uses no journal on this file system");
        return None;
    }
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "orders", PARTITIONS, &[]).await;
    let (mut producer, mut values) = (Producer::new(&cluster, Acks::All, Codec::None), Vec::new());
    for round in 0..ROUNDS_MAX {
        let was_created = broker.log().contains("journal created");
        for partition in 0..PARTITIONS {
            producer.send("orders", partition, &[record(&round.to_string())]).await.unwrap();
        }
        values.push(round.to_string());
        if was_created {
            return Some(values);
        }
    }
    panic!("no journal was created:\n{}", broker.log());
}

async fn assert_all_partitions_have(broker: &BrokerProcess, values: &[String]) {
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    for partition in 0..PARTITIONS {
        assert_eq!(read_values(&cluster, "orders", partition).await, values);
    }
}

fn format_file(broker: &BrokerProcess) -> String {
    fs::read_to_string(broker.data_dir().join("ottla-format")).unwrap()
}

#[tokio::test]
async fn light_load_or_a_size_of_zero_creates_no_journal() {
    for settings in [&[][..], &["ottla.log.journal.bytes=0"]] {
        let broker = BrokerProcess::start(settings);
        let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
        create_topic(&cluster, "orders", 1, &[]).await;
        for _ in 0..200 {
            send_once(&cluster, "orders", b"value").await.unwrap();
        }
        assert!(!broker.data_dir().join(JOURNAL_FILE).exists());
        assert_eq!(format_file(&broker), "version=5\n");
    }
}

#[tokio::test]
async fn journal_restores_records_that_a_power_loss_dropped() {
    // Try several times, because on a slow machine the broker may flush its segments and empty the journal before it is
    // killed.
    for _ in 0..5 {
        let mut broker = BrokerProcess::start(&[SMALL_JOURNAL]);
        let Some(values) = produce_until_journaled(&broker).await else { return };
        let metrics = get(&broker.http_address(), "/metrics").body;
        broker.crash();
        let written = metrics.lines().find_map(|line| line.strip_prefix("ottla_journal_written_bytes_total "));
        assert_eq!(format_file(&broker), "version=5\njournal=true\n");
        if erase_journaled_records(&broker.data_dir()) == 0 {
            continue;
        }
        assert!(written.is_some_and(|bytes| bytes != "0"), "{written:?}");
        let broker = broker.restart();
        broker.await_line(&["INFO", "journal replayed"]);
        return assert_all_partitions_have(&broker, &values).await;
    }
    panic!("the journal never had entries when the broker was killed");
}

#[tokio::test]
async fn only_small_batches_are_written_twice() {
    let broker = BrokerProcess::start(&[SMALL_JOURNAL]);
    let Some(_) = produce_until_journaled(&broker).await else { return };
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let journaled_bytes = || {
        let metrics = get(&broker.http_address(), "/metrics").body;
        let value = metrics.lines().find_map(|line| line.strip_prefix("ottla_journal_written_bytes_total "));
        value.unwrap().parse::<usize>().unwrap()
    };
    for (value_bytes, is_journaled) in [(16 << 10, true), (64 << 10, false)] {
        let before = journaled_bytes();
        send_once(&cluster, "orders", &vec![b'x'; value_bytes]).await.unwrap();
        assert_eq!(journaled_bytes() - before >= value_bytes, is_journaled, "{value_bytes} bytes");
    }
}

#[tokio::test]
async fn clean_shutdown_removes_the_journal() {
    let mut broker = BrokerProcess::start(&[SMALL_JOURNAL]);
    let Some(values) = produce_until_journaled(&broker).await else { return };
    assert_eq!(broker.stop().code(), Some(0));
    assert!(!broker.data_dir().join(JOURNAL_FILE).exists());
    assert_eq!(format_file(&broker), "version=5\n");
    assert_all_partitions_have(&broker.restart(), &values).await;
}

#[tokio::test]
async fn journal_deleted_while_running_is_noticed_and_loses_nothing() {
    let mut broker = BrokerProcess::start(&[SMALL_JOURNAL]);
    let Some(values) = produce_until_journaled(&broker).await else { return };
    fs::remove_file(broker.data_dir().join(JOURNAL_FILE)).unwrap();
    broker.await_line(&["WARN", "the journal was deleted while in use"]);
    assert_eq!(broker.stop().code(), Some(0));
    assert_all_partitions_have(&broker.restart(), &values).await;
}

#[tokio::test]
async fn journal_replaced_by_a_copy_while_running_is_no_longer_trusted() {
    let mut broker = BrokerProcess::start(&[SMALL_JOURNAL]);
    let Some(values) = produce_until_journaled(&broker).await else { return };
    let (journal, copy) = (broker.data_dir().join(JOURNAL_FILE), broker.data_dir().join("copy"));
    fs::copy(&journal, &copy).unwrap();
    fs::rename(&copy, &journal).unwrap();
    broker.await_line(&["WARN", "the journal was deleted while in use, or replaced"]);
    assert_eq!(broker.stop().code(), Some(0));
    assert_all_partitions_have(&broker.restart(), &values).await;
}

#[tokio::test]
async fn single_node_without_its_journal_starts_only_with_consent() {
    let mut broker = BrokerProcess::start(&[SMALL_JOURNAL]);
    let Some(values) = produce_until_journaled(&broker).await else { return };
    broker.crash();
    fs::remove_file(broker.data_dir().join(JOURNAL_FILE)).unwrap();

    let consent = broker.data_dir().join("ottla-journal.accept-loss");
    let mut command = Command::new(ottla_path());
    command.args(["--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", "ottla.http.listener=127.0.0.1:0"]);
    let output = command.args(["--set", &format!("log.dirs={}", broker.data_dir().display())]).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{log}");
    assert!(log.contains(&format!("create the empty file {}", consent.display())), "{log}");
    fs::write(&consent, "").unwrap();
    assert_all_partitions_have(&broker.restart(), &values).await;
    assert!(!consent.exists());
}

#[tokio::test]
async fn failed_journal_flush_is_not_acknowledged_and_stops_writes() {
    let mut broker = BrokerProcess::start(&[SMALL_JOURNAL]);
    let Some(values) = produce_until_journaled(&broker).await else { return };
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let journal = broker.data_dir().join(JOURNAL_FILE);
    let Some(fault) = InjectedFault::inject(&broker, "fdatasync:error=EIO", Some(&journal)) else { return };
    let rejected = send_once(&cluster, "orders", b"rejected").await.unwrap_err();
    assert_eq!(rejected.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{rejected}");
    fault.remove();
    broker.await_line(&["ERROR", JOURNAL_FILE, "flush failed"]);
    assert!(send_once(&cluster, "orders", b"rejected").await.is_err());

    broker.crash();
    erase_journaled_records(&broker.data_dir());
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert!(read_values(&cluster, "orders", 0).await.starts_with(&values));
}

#[tokio::test]
async fn deleted_records_leave_the_journal_once_it_is_idle() {
    let broker = BrokerProcess::start(&[SMALL_JOURNAL]);
    if produce_until_journaled(&broker).await.is_none() {
        return;
    }
    test_support::backup::run(&broker.address, "topic purge orders");
    test_support::backup::wait_until("the journal is removed", || !broker.data_dir().join(JOURNAL_FILE).exists());
}
