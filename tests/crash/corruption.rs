//! Corruption of durable data: the partition stays offline and reports the error, other partitions keep serving, and
//! nothing is truncated.

use std::fs;
use std::path::{Path, PathBuf};

use client::{Acks, Cluster, Producer};
use protocol::ErrorCode;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::fetch::{FetchPartition, FetchTopic};
use protocol::messages::{DeleteRecordsRequest, FetchRequest};
use protocol::records::Codec;
use test_support::broker_process::BrokerProcess;
use test_support::partition_reader::read_partition;
use test_support::topics::{create_topic, record_of_size, send_once};

/// Large enough that only one batch fits in a segment.
const BATCH_BYTES: usize = 600_000;
const BATCHES: usize = 4;
/// Position of the magic byte in a batch.
const MAGIC_POSITION: usize = 16;

async fn start_with_records() -> BrokerProcess {
    let broker = BrokerProcess::start(&["log.segment.bytes=1048576"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for topic in ["struck", "spared"] {
        create_topic(&cluster, topic, 1, &[]).await;
        for _ in 0..BATCHES {
            producer.send(topic, 0, &[record_of_size(BATCH_BYTES)]).await.unwrap();
        }
    }
    broker
}

/// Makes the broker checkpoint its recovery points, which it does as a side effect of a DeleteRecords request.
async fn checkpoint(cluster: &Cluster) {
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset: 0 }];
    let topics = vec![DeleteRecordsTopic { name: "spared".into(), partitions }];
    let request = DeleteRecordsRequest { topics, timeout_ms: 10_000 };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(!response.topics[0].partitions[0].error_code.is_error(), "{response:?}");
}

fn flip_middle_bit(path: &Path) {
    flip_bit(path, usize::try_from(fs::metadata(path).unwrap().len()).unwrap() / 2);
}

fn flip_bit(path: &Path, position: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[position] ^= 1;
    fs::write(path, bytes).unwrap();
}

/// Corrupts a segment between a crash and a restart and checks the broker's behavior, then repairs the file and checks
/// again.
async fn assert_corruption_takes_partition_offline(mut broker: BrokerProcess, segment: i64) {
    let path: PathBuf = broker.data_dir().join(format!("struck-0/{segment:020}.log"));
    broker.crash();
    flip_middle_bit(&path);
    let corrupted = fs::read(&path).unwrap();
    let mut broker = broker.restart();

    broker.await_line(&["ERROR", "struck-0", "is damaged at byte", "restore the file from a backup"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let rejected = send_once(&cluster, "struck", b"more").await.unwrap_err();
    assert_eq!(rejected.code(), Some(ErrorCode::KAFKA_STORAGE_ERROR), "{rejected}");
    assert_eq!(read_partition(&cluster, "spared", 0).await.unwrap().records.len(), BATCHES);
    send_once(&cluster, "spared", b"more").await.unwrap();
    // A graceful stop must not mark the directory clean, because the next start would skip recovery.
    broker.stop();
    assert!(
        !broker.data_dir().join(".kafka_cleanshutdown").exists(),
        "a damaged log prevents the clean shutdown marker"
    );
    assert!(fs::read(&path).unwrap() == corrupted, "the damaged file was changed");

    flip_middle_bit(&path);
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(read_partition(&cluster, "struck", 0).await.unwrap().records.len(), BATCHES);
    assert_eq!(send_once(&cluster, "struck", b"more").await.unwrap().base_offset, BATCHES as i64);
}

#[tokio::test]
async fn corruption_in_older_segment_takes_partition_offline() {
    assert_corruption_takes_partition_offline(start_with_records().await, 1).await;
}

#[tokio::test]
async fn corruption_below_recovery_point_takes_partition_offline() {
    let broker = start_with_records().await;
    checkpoint(&Cluster::connect(&broker.address, "test").await.unwrap()).await;
    assert_corruption_takes_partition_offline(broker, BATCHES as i64 - 1).await;
}

/// Segments below the recovery point are not read at startup, so this corruption is detected by a fetch.
#[tokio::test]
async fn corruption_found_by_fetch_returns_storage_error() {
    let mut broker = start_with_records().await;
    checkpoint(&Cluster::connect(&broker.address, "test").await.unwrap()).await;
    let path = broker.data_dir().join("struck-0/00000000000000000001.log");
    broker.crash();
    flip_bit(&path, MAGIC_POSITION);
    let corrupted = fs::read(&path).unwrap();
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let rejected = fetch_error_code(&cluster, "struck", 1).await;
    assert_eq!(rejected, ErrorCode::KAFKA_STORAGE_ERROR);
    broker.await_line(&["ERROR", "struck-0", "is damaged at byte"]);
    assert_eq!(fetch_error_code(&cluster, "struck", 0).await, ErrorCode::NONE, "the other records stay readable");
    assert_eq!(fetch_error_code(&cluster, "spared", 1).await, ErrorCode::NONE);
    assert!(fs::read(&path).unwrap() == corrupted, "the damaged file was changed");
}

async fn fetch_error_code(cluster: &Cluster, topic: &str, fetch_offset: i64) -> ErrorCode {
    let partition = FetchPartition { fetch_offset, partition_max_bytes: 1 << 20, ..Default::default() };
    let topics = vec![FetchTopic { topic: topic.into(), partitions: vec![partition], ..Default::default() }];
    let request = FetchRequest { max_wait_ms: 0, min_bytes: 1, max_bytes: 1 << 20, topics, ..Default::default() };
    let response = cluster.any().await.unwrap().send_version(&request, 12).await.unwrap();
    response.responses[0].partitions[0].error_code
}
