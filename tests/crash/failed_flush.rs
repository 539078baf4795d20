//! After a failed flush, the broker still serves flushed data but acknowledges no writes until a restart has recovered
//! the logs.

use bytes::Bytes;
use client::{Acks, Cluster, Producer};
use protocol::ErrorCode;
use protocol::messages::create_topics::CreatableTopic;
use protocol::messages::{CreateTopicsRequest, DescribeLogDirsRequest};
use protocol::records::{BatchBuilder, Codec};
use test_support::broker_process::BrokerProcess;
use test_support::fault_injection::InjectedFault;
use test_support::partition_reader::read_partition;
use test_support::topics::{create_topic, send_once};

fn single_record_batch(value: &[u8]) -> Bytes {
    let mut batch = BatchBuilder::new(0);
    batch.append(1, None, Some(value), &[]);
    batch.build().freeze()
}

async fn log_dir_error(cluster: &Cluster) -> ErrorCode {
    let request = DescribeLogDirsRequest { topics: None };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    response.results[0].error_code
}

#[tokio::test]
async fn failed_flush_rejects_writes_in_whole_log_directory() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "hit", 1, &[]).await;
    create_topic(&cluster, "beside", 3, &[]).await;
    for topic in ["hit", "beside"] {
        send_once(&cluster, topic, b"before").await.unwrap();
    }
    assert_eq!(log_dir_error(&cluster).await, ErrorCode::NONE);
    let file = broker.data_dir().join("hit-0/00000000000000000000.log");
    let Some(fault) = InjectedFault::inject(&broker, "fdatasync,fsync:error=EIO", Some(&file)) else { return };
    let rejected = send_once(&cluster, "hit", b"refused").await.unwrap_err();
    assert_eq!(rejected.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{rejected}");
    fault.remove();

    // The disk works again, but the whole log directory still rejects writes: at any acks level, and even in a topic
    // whose flush never failed.
    for partition in 0..3 {
        for acks in [Acks::Leader, Acks::All] {
            let batch = single_record_batch(b"refused");
            let rejected = Producer::new(&cluster, acks, Codec::None).send_batch("beside", partition, batch).await;
            assert_eq!(rejected.unwrap_err().code(), Some(ErrorCode::KAFKA_STORAGE_ERROR));
        }
    }
    for topic in ["hit", "beside"] {
        let rejected = send_once(&cluster, topic, b"refused").await.unwrap_err();
        assert_eq!(rejected.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{rejected}");
        let found = read_partition(&cluster, topic, 0).await.unwrap();
        assert_eq!(found.records[0].value.as_deref(), Some(&b"before"[..]), "existing records stay readable");
    }
    assert_eq!(log_dir_error(&cluster).await, ErrorCode::KAFKA_STORAGE_ERROR);
    broker.await_line(&["ERROR", "hit-0", "flush failed", "check the disk (dmesg), then restart"]);
    let log = broker.log();
    let errors: Vec<&str> = log.lines().filter(|line| line.contains("ERROR")).collect();
    assert_eq!(errors.len(), 1, "the error is logged once: {errors:#?}");

    broker.crash();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(log_dir_error(&cluster).await, ErrorCode::NONE);
    for topic in ["hit", "beside"] {
        send_once(&cluster, topic, b"after").await.unwrap();
        let found = read_partition(&cluster, topic, 0).await.unwrap();
        assert_eq!(found.records[0].value.as_deref(), Some(&b"before"[..]));
        assert_eq!(found.records.last().unwrap().value.as_deref(), Some(&b"after"[..]));
    }
}

#[tokio::test]
async fn failed_metadata_log_flush_stops_the_broker() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "before", 1, &[]).await;
    send_once(&cluster, "before", b"value").await.unwrap();
    let dir = broker.data_dir().join("ottla-metadata");
    let names = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let wal = names.filter(|path| path.to_string_lossy().contains("wal-")).max().unwrap();
    let Some(fault) = InjectedFault::inject(&broker, "fdatasync,fsync:error=EIO", Some(&wal)) else { return };
    let topic =
        CreatableTopic { name: "refused".into(), num_partitions: 1, replication_factor: 1, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await;
    assert!(response.is_err() || response.unwrap().topics[0].error_code.is_error(), "the change was not committed");
    broker.await_line(&["ERROR", "failed to write the metadata log", "check the disk (dmesg)"]);
    broker.await_line(&["ERROR", "the metadata log stopped"]);
    // The broker exits by itself, and strace exits with it.
    assert_eq!(broker.stop().code(), Some(1), "the exit code reports the failure to the supervisor");
    fault.remove();
    assert!(!broker.data_dir().join(".kafka_cleanshutdown").exists());

    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let found = read_partition(&cluster, "before", 0).await.unwrap();
    assert_eq!(found.records[0].value.as_deref(), Some(&b"value"[..]));
    create_topic(&cluster, "after", 1, &[]).await;
}
