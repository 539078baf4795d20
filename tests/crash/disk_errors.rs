//! Disk errors: the affected partition returns an error code, and other partitions keep working.

use std::path::PathBuf;

use client::Cluster;
use protocol::ErrorCode;
use test_support::broker_process::BrokerProcess;
use test_support::fault_injection::InjectedFault;
use test_support::http_client::get;
use test_support::partition_reader::read_partition;
use test_support::topics::{create_topic, send_once};

const INITIAL_RECORDS: i64 = 3;

/// Starts a broker with records in two partitions, one that will fail and one that will not. Also returns the failing
/// partition's segment file.
async fn start_with_records() -> (BrokerProcess, Cluster, PathBuf) {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    for topic in ["sick", "well"] {
        create_topic(&cluster, topic, 1, &[]).await;
        for index in 0..INITIAL_RECORDS {
            send_once(&cluster, topic, format!("before {index}").as_bytes()).await.unwrap();
        }
    }
    let file = broker.data_dir().join("sick-0/00000000000000000000.log");
    (broker, cluster, file)
}

async fn assert_write_rejected(cluster: &Cluster) {
    let rejected = send_once(cluster, "sick", b"refused").await.unwrap_err();
    assert_eq!(rejected.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{rejected}");
}

async fn values(cluster: &Cluster, topic: &str) -> Vec<String> {
    let contents = read_partition(cluster, topic, 0).await.unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    contents.records.iter().map(|record| text(record.value.as_deref().unwrap_or_default())).collect()
}

fn expected(last: &str) -> Vec<String> {
    (0..INITIAL_RECORDS).map(|index| format!("before {index}")).chain([last.to_string()]).collect()
}

/// Writes fail temporarily, possibly leaving a partial batch on disk, and then succeed again.
async fn assert_recovers_from_write_errors(error: &str, message: &str) {
    let (mut broker, cluster, file) = start_with_records().await;
    let injection = format!("pwrite64:error={error}");
    let Some(fault) = InjectedFault::inject(&broker, &injection, Some(&file)) else { return };
    for _ in 0..3 {
        assert_write_rejected(&cluster).await;
    }
    broker.await_line(&["ERROR", "sick-0", message]);
    send_once(&cluster, "well", b"meanwhile").await.unwrap();
    assert_eq!(values(&cluster, "sick").await.len() as i64, INITIAL_RECORDS, "existing records stay readable");
    fault.remove();
    assert_eq!(send_once(&cluster, "sick", b"after").await.unwrap().base_offset, INITIAL_RECORDS);
    assert_eq!(values(&cluster, "sick").await, expected("after"));
    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(values(&cluster, "sick").await, expected("after"));
    assert_eq!(values(&cluster, "well").await, expected("meanwhile"));
}

#[tokio::test]
async fn writes_are_rejected_until_disk_space_is_freed() {
    assert_recovers_from_write_errors("ENOSPC", "No space left").await;
}

#[tokio::test]
async fn writes_are_rejected_until_io_errors_stop() {
    assert_recovers_from_write_errors("EIO", "Input/output error").await;
}

/// The broker must not trust a retried fsync: after a failed fsync, the kernel may drop the dirty pages and report
/// success the next time.
#[tokio::test]
async fn after_a_failed_flush_nothing_is_acknowledged_until_a_restart() {
    let (mut broker, cluster, file) = start_with_records().await;
    let Some(fault) = InjectedFault::inject(&broker, "fdatasync,fsync:error=EIO", Some(&file)) else { return };
    assert_write_rejected(&cluster).await;
    broker.await_line(&["ERROR", "sick-0", "flush failed", "until the broker restarts"]);
    fault.remove();
    for _ in 0..3 {
        assert_write_rejected(&cluster).await;
    }
    let ready = get(&broker.http_address(), "/readyz");
    assert!(ready.status == 503 && ready.body.contains("log directory offline"), "{} {}", ready.status, ready.body);
    for prefix in [
        "kafka_log_logmanager_offlinelogdirectorycount 1",
        "ottla_log_dir_offline{",
        "ottla_flush_failures_total ",
        "kafka_server_kafkaserver_brokerstate 3",
    ] {
        let metrics = get(&broker.http_address(), "/metrics").body;
        let line = metrics.lines().find(|line| line.starts_with(prefix)).unwrap_or_else(|| panic!("no {prefix}"));
        assert!(!line.ends_with(" 0"), "{line}");
    }
    // Writes to the other topic are rejected too, because all partitions share the failed disk.
    let rejected = send_once(&cluster, "well", b"meanwhile").await.unwrap_err();
    assert_eq!(rejected.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{rejected}");
    assert_eq!(values(&cluster, "sick").await[..INITIAL_RECORDS as usize], expected("")[..INITIAL_RECORDS as usize]);
    broker.stop();
    assert!(!broker.data_dir().join(".kafka_cleanshutdown").exists(), "a failed flush prevents a clean shutdown");
    let broker = broker.restart();
    assert_eq!(get(&broker.http_address(), "/readyz").status, 200);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let found = values(&cluster, "sick").await;
    assert_eq!(found[..INITIAL_RECORDS as usize], expected("")[..INITIAL_RECORDS as usize]);
    let written = send_once(&cluster, "sick", b"after").await.unwrap();
    assert_eq!(written.base_offset, found.len() as i64);
    send_once(&cluster, "well", b"afterwards").await.unwrap();
    assert_eq!(values(&cluster, "well").await, expected("afterwards"));
}
