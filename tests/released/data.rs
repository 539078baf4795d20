//! Data compatibility: every later release must read all data that a release has stored.
//!
//! `samples/VERSION` holds that release's data directories, one stopped and one killed, each with a listing of what
//! clients must find in it. `sample.rs` creates them, and `three_nodes.rs` creates and checks the cluster samples.

mod backup;
mod coordinator_state;
mod finalization;
mod groups;
mod mirrors;
mod populate;
mod rollback;
mod sample;
mod settings;
mod share_groups;
mod state_listing;
mod streams_groups;
mod three_nodes;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use client::{
    Cluster, GroupConfig, GroupConsumer, Isolation, Producer, StartOffset, TopicPartition, TransactionalProducer,
    fetch_committed,
};
use protocol::ErrorCode;
use protocol::messages::end_txn::EndTxnRequest;
use protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use protocol::records::{Batch, BatchBuilder, Codec, patch};
use protocol::wire::Records;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::transactional_producer::read_visible_values;

use self::coordinator_state::{await_transaction_markers, describe_transaction, producers};
use self::state_listing::{leader_connection, list_state};

/// In each sample: a topic written by an idempotent producer, and a group that has consumed part of it.
const IDEMPOTENT_TOPIC: &str = "numbered";
const CLASSIC_GROUP: &str = "classic";
/// A transactional topic, and the transactional ID of the open transaction.
const TRANSACTIONAL_TOPIC: &str = "transactions";
const OPEN_TRANSACTION_ID: &str = "open";
/// Sample names, by how the broker was shut down.
const STOPPED: &str = "stopped";
const KILLED: &str = "killed";
/// Broker settings that keep a sample's group members alive during the test, and accept its far-future timestamps.
const LENIENT_SETTINGS: [&str; 2] =
    ["group.consumer.session.timeout.ms=600000", "log.message.timestamp.after.max.ms=9223372036854775807"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cleanly_stopped_data_of_every_release_loads_completely() {
    for release in releases() {
        assert_sample_loads(&release.join(STOPPED)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashed_data_of_every_release_loads_completely() {
    for release in releases() {
        assert_sample_loads(&release.join(KILLED)).await;
    }
}

/// The sample directory of each release.
fn releases() -> Vec<PathBuf> {
    sample::directories("samples")
}

async fn assert_sample_loads(sample: &Path) {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    sample::unpack(sample, directory.path());
    let mut broker = BrokerProcess::start_in_directory(with_lenient_settings(Command::new(ottla_path())), directory);
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    let stored = list_state(&cluster).await;
    let expected = fs::read_to_string(sample.with_extension("txt")).unwrap();
    assert_same_state(&expected.lines().map(str::to_owned).collect::<Vec<_>>(), &stored, sample);

    assert_clients_continue(&cluster).await;
    let changed = list_state(&cluster).await;
    let records = stored.iter().filter(|line| line.starts_with("record ") || line.starts_with("batch "));
    assert!(records.clone().count() > 100 && records.clone().all(|line| changed.binary_search(line).is_ok()));
    if sample.ends_with(STOPPED) {
        assert_eq!(broker.stop().code(), Some(0));
    }
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    assert_same_state(&changed, &list_state(&cluster).await, sample);
}

fn with_lenient_settings(mut command: Command) -> Command {
    command.args(LENIENT_SETTINGS.iter().flat_map(|setting| ["--set", setting]));
    command
}

fn assert_same_state(expected: &[String], found: &[String], sample: &Path) {
    let missing_from = |lines: &[String], others: &[String], mark: char| -> String {
        let lines = lines.iter().filter(|line| !others.contains(line));
        lines.map(|line| format!("{mark} {line}\n")).collect()
    };
    let differences = missing_from(expected, found, '-') + &missing_from(found, expected, '+');
    assert!(differences.is_empty(), "{} is read differently:\n{differences}", sample.display());
}

/// Checks that the sample's producers can continue writing.
async fn assert_clients_continue(cluster: &Cluster) {
    assert_idempotent_producer_continues(cluster).await;
    assert_open_transaction_commits(cluster).await;
    let minute = Duration::from_secs(60);
    let mut producer = TransactionalProducer::new(cluster, Codec::None, "first", minute).await.unwrap();
    producer.send(TRANSACTIONAL_TOPIC, 1, &[Default::default()]).await.unwrap();
    producer.end(true).await.unwrap();
    await_transaction_markers(cluster).await;

    let topic_partition = TopicPartition::new(IDEMPOTENT_TOPIC, 0);
    let committed = fetch_committed(cluster, CLASSIC_GROUP, None).await.unwrap()[&topic_partition].offset;
    let group = GroupConfig { start: StartOffset::Latest, ..GroupConfig::new(CLASSIC_GROUP, &[IDEMPOTENT_TOPIC]) };
    let mut member = GroupConsumer::new(cluster, group);
    assert_eq!(member.next(DEADLINE).await.unwrap().expect("another record").offset, committed);
    member.leave().await.unwrap();
}

/// A resent batch is deduplicated, and the next sequence number is accepted.
async fn assert_idempotent_producer_continues(cluster: &Cluster) {
    let topic_partition = TopicPartition::new(IDEMPOTENT_TOPIC, 0);
    let producer = producers(cluster, &topic_partition).await.remove(0);
    let written =
        state_listing::read_batches(&*leader_connection(cluster, &topic_partition).await, &topic_partition, 0).await;
    let (last, end) = (written.last().unwrap(), Batch::parse(written.last().unwrap()).unwrap().next_offset());
    let sender = Producer::new(cluster, client::Acks::All, Codec::None);
    let mut resent = BytesMut::from(&last[..]);
    patch::set_base_offset(&mut resent, 0);
    let resent = sender.send_batch(IDEMPOTENT_TOPIC, 0, resent.freeze()).await.unwrap();
    assert_eq!(resent.base_offset, Batch::parse(last).unwrap().base_offset(), "the retry is deduplicated");
    let epoch = i16::try_from(producer.producer_epoch).unwrap();
    for (skipped, expected) in [(1, None), (0, Some(end))] {
        let sequence = producer.last_sequence + 1 + skipped;
        let batch = one_record(BatchBuilder::new(0).producer(producer.producer_id, epoch, sequence));
        match (sender.send_batch(IDEMPOTENT_TOPIC, 0, batch).await, expected) {
            (Ok(written), Some(offset)) => assert_eq!(written.base_offset, offset),
            (Err(error), None) => assert_eq!(error.code(), Some(ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER)),
            (outcome, expected) => panic!("{outcome:?} instead of {expected:?}"),
        }
    }
}

fn one_record(mut batch: BatchBuilder) -> Bytes {
    batch.append(1, None, Some(b"more"), &[]);
    batch.build().freeze()
}

/// The open transaction's producer writes one more record and commits.
async fn assert_open_transaction_commits(cluster: &Cluster) {
    let topic_partition = TopicPartition::new(TRANSACTIONAL_TOPIC, 0);
    let transaction = describe_transaction(cluster, OPEN_TRANSACTION_ID).await;
    let (producer_id, producer_epoch) = (transaction.producer_id, transaction.producer_epoch);
    let known = producers(cluster, &topic_partition).await;
    let sequence = known.iter().find(|known| known.producer_id == producer_id).unwrap().last_sequence + 1;
    let batch = one_record(BatchBuilder::new(0).producer(producer_id, producer_epoch, sequence).transactional());
    let data = PartitionProduceData { index: 0, records: Some(Records::from(batch)) };
    let topic = TopicProduceData { name: TRANSACTIONAL_TOPIC.into(), partition_data: vec![data], ..Default::default() };
    let transactional_id = Some(OPEN_TRANSACTION_ID.to_owned());
    let request = ProduceRequest { transactional_id, acks: -1, timeout_ms: 10_000, topic_data: vec![topic] };
    let response = leader_connection(cluster, &topic_partition).await.send_version(&request, 12).await.unwrap();
    assert_eq!(response.responses[0].partition_responses[0].error_code, ErrorCode::NONE);

    let before_commit = read_visible_values(cluster, TRANSACTIONAL_TOPIC, 0, Isolation::ReadCommitted).await;
    let end =
        EndTxnRequest { transactional_id: OPEN_TRANSACTION_ID.into(), producer_id, producer_epoch, committed: true };
    let coordinator = cluster.transaction_coordinator(OPEN_TRANSACTION_ID).await.unwrap();
    assert_eq!(coordinator.send(&end).await.unwrap().error_code, ErrorCode::NONE);
    await_transaction_markers(cluster).await;
    let after_commit = read_visible_values(cluster, TRANSACTIONAL_TOPIC, 0, Isolation::ReadCommitted).await;
    assert_eq!(after_commit[before_commit.len()..], [OPEN_TRANSACTION_ID, "more", "behind what is open", "more"]);
}
