//! Data compatibility: every later release must read all data that a release has stored.
//!
//! `samples/VERSION` holds that release's data directories, one stopped and one killed, each with a listing of what
//! clients must find in it. `sample.rs` creates them, and `three_nodes.rs` creates and checks the cluster samples.

mod contents;
mod coordinated;
mod filling;
mod groups;
mod sample;
mod settings;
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

use self::contents::{everything, leader};
use self::coordinated::{producers, transaction_of, transactions_settle};
use crate::broker_process::{BrokerProcess, DEADLINE, OTTLA};
use crate::transactional::read;

/// A topic written by an idempotent producer, and a group that has consumed part of it.
const NUMBERED: &str = "numbered";
const CLASSIC: &str = "classic";
/// A transactional topic, and the transactional ID of the open transaction.
const TRANSACTIONS: &str = "transactions";
const OPEN: &str = "open";
/// Sample names, by how the broker was shut down.
const STOPPED: &str = "stopped";
const KILLED: &str = "killed";
/// Keeps a sample's group members alive during the test, and accepts its far-future timestamps.
const PATIENT: [&str; 2] =
    ["group.consumer.session.timeout.ms=600000", "log.message.timestamp.after.max.ms=9223372036854775807"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_stopped_opens_whole() {
    for release in releases() {
        opens_whole(&release.join(STOPPED)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_killed_opens_whole() {
    for release in releases() {
        opens_whole(&release.join(KILLED)).await;
    }
}

/// The sample directory of each release.
fn releases() -> Vec<PathBuf> {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/samples");
    let mut releases: Vec<PathBuf> = fs::read_dir(samples).unwrap().map(|entry| entry.unwrap().path()).collect();
    releases.sort();
    assert!(!releases.is_empty());
    releases
}

async fn opens_whole(sample: &Path) {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    sample::unpack(sample, directory.path());
    let mut broker = BrokerProcess::start_through(patient(Command::new(OTTLA)), directory);
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    let stored = everything(&cluster).await;
    let expected = fs::read_to_string(sample.with_extension("txt")).unwrap();
    compare(&expected.lines().map(str::to_owned).collect::<Vec<_>>(), &stored, sample);

    goes_on(&cluster).await;
    let changed = everything(&cluster).await;
    let records = stored.iter().filter(|line| line.starts_with("record ") || line.starts_with("batch "));
    assert!(records.clone().count() > 100 && records.clone().all(|line| changed.binary_search(line).is_ok()));
    if sample.ends_with(STOPPED) {
        assert_eq!(broker.stop().code(), Some(0));
    }
    let broker = broker.restart();
    let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
    compare(&changed, &everything(&cluster).await, sample);
}

fn patient(mut command: Command) -> Command {
    command.args(PATIENT.iter().flat_map(|setting| ["--set", setting]));
    command
}

fn compare(expected: &[String], found: &[String], sample: &Path) {
    let beyond = |these: &[String], those: &[String], mark: char| -> String {
        let these = these.iter().filter(|line| !those.contains(line));
        these.map(|line| format!("{mark} {line}\n")).collect()
    };
    let differences = beyond(expected, found, '-') + &beyond(found, expected, '+');
    assert!(differences.is_empty(), "{} is read differently:\n{differences}", sample.display());
}

/// Checks that the sample's producers can continue writing.
async fn goes_on(cluster: &Cluster) {
    an_idempotent_producer(cluster).await;
    an_open_transaction(cluster).await;
    let minute = Duration::from_secs(60);
    let mut producer = TransactionalProducer::new(cluster, Codec::None, "first", minute).await.unwrap();
    producer.send(TRANSACTIONS, 1, &[Default::default()]).await.unwrap();
    producer.end(true).await.unwrap();
    transactions_settle(cluster).await;

    let place = TopicPartition::new(NUMBERED, 0);
    let committed = fetch_committed(cluster, CLASSIC, None).await.unwrap()[&place].offset;
    let group = GroupConfig { start: StartOffset::Latest, ..GroupConfig::new(CLASSIC, &[NUMBERED]) };
    let mut member = GroupConsumer::new(cluster, group);
    assert_eq!(member.next(DEADLINE).await.unwrap().expect("there is more").offset, committed);
    member.leave().await.unwrap();
}

/// A resent batch is deduplicated, and the next sequence number is accepted.
async fn an_idempotent_producer(cluster: &Cluster) {
    let place = TopicPartition::new(NUMBERED, 0);
    let producer = producers(cluster, &place).await.remove(0);
    let written = contents::read(&*leader(cluster, &place).await, &place, 0).await;
    let (last, end) = (written.last().unwrap(), Batch::parse(written.last().unwrap()).unwrap().next_offset());
    let sender = Producer::new(cluster, client::Acks::All, Codec::None);
    let mut again = BytesMut::from(&last[..]);
    patch::set_base_offset(&mut again, 0);
    let again = sender.send_batch(NUMBERED, 0, again.freeze()).await.unwrap();
    assert_eq!(again.base_offset, Batch::parse(last).unwrap().base_offset(), "it is there already");
    let epoch = i16::try_from(producer.producer_epoch).unwrap();
    for (skipped, expected) in [(1, None), (0, Some(end))] {
        let sequence = producer.last_sequence + 1 + skipped;
        let batch = one_record(BatchBuilder::new(0).producer(producer.producer_id, epoch, sequence));
        match (sender.send_batch(NUMBERED, 0, batch).await, expected) {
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
async fn an_open_transaction(cluster: &Cluster) {
    let place = TopicPartition::new(TRANSACTIONS, 0);
    let transaction = transaction_of(cluster, OPEN).await;
    let (producer_id, producer_epoch) = (transaction.producer_id, transaction.producer_epoch);
    let known = producers(cluster, &place).await;
    let sequence = known.iter().find(|known| known.producer_id == producer_id).unwrap().last_sequence + 1;
    let batch = one_record(BatchBuilder::new(0).producer(producer_id, producer_epoch, sequence).transactional());
    let data = PartitionProduceData { index: 0, records: Some(Records::from(batch)) };
    let topic = TopicProduceData { name: TRANSACTIONS.into(), partition_data: vec![data], ..Default::default() };
    let transactional_id = Some(OPEN.to_owned());
    let request = ProduceRequest { transactional_id, acks: -1, timeout_ms: 10_000, topic_data: vec![topic] };
    let answer = leader(cluster, &place).await.send_version(&request, 12).await.unwrap();
    assert_eq!(answer.responses[0].partition_responses[0].error_code, ErrorCode::NONE);

    let hidden = read(cluster, TRANSACTIONS, 0, Isolation::ReadCommitted).await;
    let end = EndTxnRequest { transactional_id: OPEN.into(), producer_id, producer_epoch, committed: true };
    let coordinator = cluster.transaction_coordinator(OPEN).await.unwrap();
    assert_eq!(coordinator.send(&end).await.unwrap().error_code, ErrorCode::NONE);
    transactions_settle(cluster).await;
    let shown = read(cluster, TRANSACTIONS, 0, Isolation::ReadCommitted).await;
    assert_eq!(shown[hidden.len()..], [OPEN, "more", "behind what is open", "more"]);
}
