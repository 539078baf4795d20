//! Transactions are atomic for applications, even if the producer or the broker dies.

use std::time::{Duration, Instant};

use client::{Cluster, GroupConfig, GroupConsumer, Isolation, StartOffset};
use protocol::ErrorCode;
use protocol::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use test_support::broker_process::{BrokerProcess, DEADLINE};
use test_support::topics::create_topic;
use test_support::transactional_producer::{
    BOTH_PROTOCOLS, RawTransactionalProducer, TransactionProtocol, await_committed_values, read_visible_values,
    stable_offset,
};

/// A transaction timeout that is longer than any test.
const LONG_TIMEOUT_MS: i32 = 600_000;

async fn start(settings: &[&str]) -> (BrokerProcess, Cluster) {
    let broker = BrokerProcess::start(settings);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "a", 2, &[]).await;
    create_topic(&cluster, "b", 1, &[]).await;
    (broker, cluster)
}

async fn connect(broker: &BrokerProcess) -> Cluster {
    Cluster::connect(&broker.address, "test").await.unwrap()
}

/// `read_committed` consumers see a committed transaction in all partitions, and never an aborted one.
#[tokio::test]
async fn read_committed_sees_committed_and_never_aborted_records() {
    let (_broker, cluster) = start(&[]).await;
    for protocol in BOTH_PROTOCOLS {
        let topic = format!("all-{protocol:?}");
        create_topic(&cluster, &topic, 2, &[]).await;
        let mut producer = RawTransactionalProducer::init(&cluster, &topic, protocol, LONG_TIMEOUT_MS).await;
        let committed =
            async |partition| read_visible_values(&cluster, &topic, partition, Isolation::ReadCommitted).await;
        assert_eq!(producer.send(&topic, 0, &["1", "2"]).await, ErrorCode::NONE);
        assert_eq!(producer.send(&topic, 1, &["3"]).await, ErrorCode::NONE);
        assert_eq!(producer.send(&topic, 0, &["4"]).await, ErrorCode::NONE);
        assert!(committed(0).await.is_empty() && committed(1).await.is_empty(), "before the transaction ends");
        assert_eq!(read_visible_values(&cluster, &topic, 0, Isolation::ReadUncommitted).await, ["1", "2", "4"]);
        assert_eq!(producer.end(true).await, ErrorCode::NONE);
        await_committed_values(&cluster, &topic, 0, &["1", "2", "4"]).await;
        await_committed_values(&cluster, &topic, 1, &["3"]).await;

        assert_eq!(producer.send(&topic, 0, &["no"]).await, ErrorCode::NONE);
        assert_eq!(producer.end(false).await, ErrorCode::NONE);
        assert_eq!(producer.send(&topic, 0, &["5"]).await, ErrorCode::NONE);
        assert_eq!(producer.end(true).await, ErrorCode::NONE);
        await_committed_values(&cluster, &topic, 0, &["1", "2", "4", "5"]).await;
        assert_eq!(
            read_visible_values(&cluster, &topic, 0, Isolation::ReadUncommitted).await,
            ["1", "2", "4", "no", "5"]
        );
    }
}

/// A second producer instance aborts the first one's transaction and fences it.
#[tokio::test]
async fn second_producer_instance_fences_the_first() {
    let (_broker, cluster) = start(&[]).await;
    for (protocol, topic, partition) in [(TransactionProtocol::V1, "a", 0), (TransactionProtocol::V2, "a", 1)] {
        let id = format!("taken-{protocol:?}");
        let mut first = RawTransactionalProducer::init(&cluster, &id, protocol, LONG_TIMEOUT_MS).await;
        assert_eq!(first.send(topic, partition, &["lost"]).await, ErrorCode::NONE);
        let mut second = RawTransactionalProducer::init(&cluster, &id, protocol, LONG_TIMEOUT_MS).await;
        assert_eq!(second.producer_id, first.producer_id);
        assert!(second.epoch > first.epoch, "{} after {}", second.epoch, first.epoch);
        assert_eq!(first.produce(topic, partition, &["late"]).await, ErrorCode::INVALID_PRODUCER_EPOCH);
        assert_eq!(first.end(true).await, ErrorCode::PRODUCER_FENCED);
        assert_eq!(second.send(topic, partition, &["kept"]).await, ErrorCode::NONE);
        assert_eq!(second.end(true).await, ErrorCode::NONE);
        await_committed_values(&cluster, topic, partition, &["kept"]).await;
    }
}

/// A write to a partition that was not added to the transaction is rejected, because no marker would ever end it.
#[tokio::test]
async fn write_to_partition_not_in_transaction_is_rejected() {
    let (_broker, cluster) = start(&[]).await;
    let mut producer =
        RawTransactionalProducer::init(&cluster, "hasty", TransactionProtocol::V1, LONG_TIMEOUT_MS).await;
    assert_eq!(producer.produce("a", 0, &["before"]).await, ErrorCode::TRANSACTION_ABORTABLE);
    assert_eq!(producer.send("a", 1, &["kept"]).await, ErrorCode::NONE);
    assert_eq!(producer.produce("a", 0, &["beside"]).await, ErrorCode::TRANSACTION_ABORTABLE);
    assert_eq!(producer.end(true).await, ErrorCode::NONE);
    // Wait for the marker; until then the partition still has the transaction open.
    await_committed_values(&cluster, "a", 1, &["kept"]).await;
    assert_eq!(producer.produce("a", 1, &["after"]).await, ErrorCode::TRANSACTION_ABORTABLE);
    await_committed_values(&cluster, "a", 1, &["kept"]).await;
    assert!(read_visible_values(&cluster, "a", 0, Isolation::ReadUncommitted).await.is_empty());
}

/// A dead producer blocks consumers only until its transaction timeout.
#[tokio::test]
async fn timed_out_transaction_is_aborted() {
    let interval = "transaction.abort.timed.out.transaction.cleanup.interval.ms=50";
    let (_broker, cluster) = start(&[interval]).await;
    for (protocol, topic) in [(TransactionProtocol::V1, "a"), (TransactionProtocol::V2, "b")] {
        let mut slow = RawTransactionalProducer::init(&cluster, &format!("slow-{topic}"), protocol, 300).await;
        assert_eq!(slow.send(topic, 0, &["lost"]).await, ErrorCode::NONE);
        let mut other =
            RawTransactionalProducer::init(&cluster, &format!("other-{topic}"), protocol, LONG_TIMEOUT_MS).await;
        assert_eq!(other.send(topic, 0, &["kept"]).await, ErrorCode::NONE);
        assert_eq!(other.end(true).await, ErrorCode::NONE);
        await_committed_values(&cluster, topic, 0, &["kept"]).await;
        // The abort after the timeout bumped the producer epoch, but `slow` still commits with the old one. With
        // transaction protocol V2, the coordinator takes that for a retry of the request that ended the transaction,
        // and rejects it because it asks for a commit rather than an abort.
        let expected = match protocol {
            TransactionProtocol::V1 => ErrorCode::PRODUCER_FENCED,
            TransactionProtocol::V2 => ErrorCode::INVALID_TXN_STATE,
        };
        assert_eq!(slow.end(true).await, expected);
    }
}

/// An open transaction survives a broker crash, and a committed one becomes visible in all partitions.
#[tokio::test]
async fn open_and_committed_transactions_survive_broker_crash() {
    for protocol in BOTH_PROTOCOLS {
        let (mut broker, mut cluster) = start(&[]).await;
        let mut producer = RawTransactionalProducer::init(&cluster, "steady", protocol, LONG_TIMEOUT_MS).await;
        let mut expected: Vec<String> = Vec::new();
        for round in 0..4 {
            let (before, after) = (format!("{round} before"), format!("{round} after"));
            assert_eq!(producer.send("a", 0, &[&before]).await, ErrorCode::NONE);
            assert_eq!(producer.send_offset("readers", "b", 0, round).await, ErrorCode::NONE);
            broker.crash();
            broker = broker.restart();
            cluster = connect(&broker).await;
            producer = producer.reconnected(&cluster);
            assert_eq!(stable_offset(&cluster, "readers", "b").await, Err(ErrorCode::UNSTABLE_OFFSET_COMMIT));
            let visible: Vec<&str> = expected.iter().map(String::as_str).collect();
            assert_eq!(read_visible_values(&cluster, "a", 0, Isolation::ReadCommitted).await, visible);
            assert_eq!(producer.send("a", 0, &[&after]).await, ErrorCode::NONE);
            assert_eq!(producer.send("b", 0, &[&after]).await, ErrorCode::NONE);
            assert_eq!(producer.end(true).await, ErrorCode::NONE);
            // The commit is acknowledged, but the markers may not be written yet.
            broker.crash();
            broker = broker.restart();
            cluster = connect(&broker).await;
            producer = producer.reconnected(&cluster);
            expected.extend([before, after]);
            let visible: Vec<&str> = expected.iter().map(String::as_str).collect();
            await_committed_values(&cluster, "a", 0, &visible).await;
            let visible_in_b: Vec<&str> = visible.iter().copied().filter(|value| value.ends_with("after")).collect();
            await_committed_values(&cluster, "b", 0, &visible_in_b).await;
            await_stable_offset(&cluster, Ok(round)).await;
        }
    }
}

async fn await_stable_offset(cluster: &Cluster, expected: Result<i64, ErrorCode>) {
    let started = Instant::now();
    loop {
        let found = stable_offset(cluster, "readers", "b").await;
        if found == expected {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "{found:?} instead of {expected:?}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// A crash during a commit leaves it applied in all partitions or in none, and the producer can retry.
#[tokio::test]
async fn commit_interrupted_by_crash_is_atomic_and_retriable() {
    let (mut broker, mut cluster) = start(&[]).await;
    let mut producer =
        RawTransactionalProducer::init(&cluster, "hurried", TransactionProtocol::V2, LONG_TIMEOUT_MS).await;
    let mut expected: Vec<String> = Vec::new();
    for round in 0..6 {
        let value = format!("{round}");
        for (topic, partition) in [("a", 0), ("a", 1), ("b", 0)] {
            assert_eq!(producer.send(topic, partition, &[&value]).await, ErrorCode::NONE);
        }
        let (request, version) = (producer.end_request(true), producer.end_version());
        let connection = cluster.any().await.unwrap();
        let sent = tokio::spawn(async move { connection.send_version(&request, version).await });
        // Vary the delay from zero to long enough for the whole commit.
        tokio::time::sleep(Duration::from_millis(round * 2)).await;
        broker.crash();
        let _ = sent.await.unwrap();
        broker = broker.restart();
        cluster = connect(&broker).await;
        producer = producer.reconnected(&cluster);
        assert_eq!(producer.end(true).await, ErrorCode::NONE, "round {round}");
        expected.push(value);
        let visible: Vec<&str> = expected.iter().map(String::as_str).collect();
        for (topic, partition) in [("a", 0), ("a", 1), ("b", 0)] {
            await_committed_values(&cluster, topic, partition, &visible).await;
        }
    }
}

/// Deleting a topic during a transaction drops its records. The transaction still completes in the other topics, also
/// after a crash, and a re-created topic has none of its records.
#[tokio::test]
async fn deleting_a_topic_does_not_block_its_transaction() {
    let (mut broker, mut cluster) = start(&[]).await;
    for (protocol, committed) in
        [(TransactionProtocol::V1, true), (TransactionProtocol::V2, true), (TransactionProtocol::V2, false)]
    {
        let name = format!("{protocol:?}-{committed}");
        let (deleted, recreated) = (format!("gone-{name}"), format!("again-{name}"));
        create_topic(&cluster, &name, 1, &[]).await;
        create_topic(&cluster, &deleted, 1, &[]).await;
        create_topic(&cluster, &recreated, 1, &[]).await;
        let mut producer = RawTransactionalProducer::init(&cluster, &name, protocol, LONG_TIMEOUT_MS).await;
        for topic in [&name, &deleted, &recreated] {
            assert_eq!(producer.send(topic, 0, &["1"]).await, ErrorCode::NONE);
        }
        delete_topics(&cluster, &[&deleted, &recreated]).await;
        create_topic(&cluster, &recreated, 1, &[]).await;
        broker.crash();
        broker = broker.restart();
        cluster = connect(&broker).await;
        producer = producer.reconnected(&cluster);
        assert_eq!(producer.end(committed).await, ErrorCode::NONE, "{name}");
        let first: &[&str] = if committed { &["1"] } else { &[] };
        await_committed_values(&cluster, &name, 0, first).await;
        assert!(read_visible_values(&cluster, &recreated, 0, Isolation::ReadUncommitted).await.is_empty(), "{name}");

        assert_eq!(producer.send(&name, 0, &["2"]).await, ErrorCode::NONE, "{name}");
        assert_eq!(producer.end(true).await, ErrorCode::NONE, "{name}");
        await_committed_values(&cluster, &name, 0, &[first, &["2"]].concat()).await;
    }
}

pub(crate) async fn delete_topics(cluster: &Cluster, names: &[&str]) {
    let state = |name: &&str| DeleteTopicState { name: Some(name.to_string()), ..Default::default() };
    let topics = names.iter().map(state).collect();
    let request = DeleteTopicsRequest { topics, timeout_ms: 10_000, ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    assert!(response.responses.iter().all(|topic| topic.error_code == ErrorCode::NONE), "{response:?}");
}

/// Transactional offsets take effect on commit. After an abort, the previous offsets remain.
#[tokio::test]
async fn transactional_offsets_apply_only_on_commit() {
    let (_broker, cluster) = start(&[]).await;
    for (protocol, base) in [(TransactionProtocol::V1, 10), (TransactionProtocol::V2, 20)] {
        let mut producer =
            RawTransactionalProducer::init(&cluster, &format!("offsets-{base}"), protocol, LONG_TIMEOUT_MS).await;
        assert_eq!(producer.send_offset("readers", "b", 0, base).await, ErrorCode::NONE);
        assert_eq!(stable_offset(&cluster, "readers", "b").await, Err(ErrorCode::UNSTABLE_OFFSET_COMMIT));
        assert_eq!(producer.end(true).await, ErrorCode::NONE);
        await_stable_offset(&cluster, Ok(base)).await;
        assert_eq!(producer.send_offset("readers", "b", 0, base + 1).await, ErrorCode::NONE);
        assert_eq!(producer.end(false).await, ErrorCode::NONE);
        await_stable_offset(&cluster, Ok(base)).await;
    }
    let mut first = RawTransactionalProducer::init(&cluster, "fenced", TransactionProtocol::V2, LONG_TIMEOUT_MS).await;
    assert_eq!(first.send_offset("readers", "b", 0, 30).await, ErrorCode::NONE);
    let _second = RawTransactionalProducer::init(&cluster, "fenced", TransactionProtocol::V2, LONG_TIMEOUT_MS).await;
    await_stable_offset(&cluster, Ok(20)).await;
    assert_eq!(first.send_offset("readers", "b", 0, 31).await, ErrorCode::INVALID_PRODUCER_EPOCH);
    assert_eq!(first.end(true).await, ErrorCode::PRODUCER_FENCED);
}

/// A new member waits for pending transactional offsets, so that it does not reprocess their records.
#[tokio::test]
async fn new_member_waits_for_pending_transactional_offsets() {
    let (_broker, cluster) = start(&[]).await;
    let mut producer =
        RawTransactionalProducer::init(&cluster, "taking", TransactionProtocol::V2, LONG_TIMEOUT_MS).await;
    assert_eq!(producer.send("b", 0, &["0", "1", "2", "3"]).await, ErrorCode::NONE);
    assert_eq!(producer.end(true).await, ErrorCode::NONE);
    let config = GroupConfig { start: StartOffset::Earliest, ..GroupConfig::new("readers", &["b"]) };
    for (is_committed, first) in [(true, "2"), (false, "2"), (true, "3")] {
        let offset = if first == "3" { 3 } else { 2 };
        assert_eq!(producer.send_offset("readers", "b", 0, offset).await, ErrorCode::NONE);
        let mut member = GroupConsumer::new(&cluster, GroupConfig { commit_interval: None, ..config.clone() });
        assert_eq!(member.next(Duration::from_millis(300)).await.unwrap(), None, "the transaction is open");
        assert!(!member.is_caught_up());
        assert_eq!(producer.end(is_committed).await, ErrorCode::NONE);
        let record = member.next(DEADLINE).await.unwrap().unwrap();
        assert_eq!(record.value.as_deref(), Some(first.as_bytes()));
        member.leave().await.unwrap();
    }
}
