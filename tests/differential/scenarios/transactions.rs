//! Transactions: coordinator lookup, adding partitions and offsets, commit and abort, and visibility to consumers.

use std::thread::sleep;
use std::time::{Duration, Instant};

use protocol::ErrorCode;
use protocol::messages::add_partitions_to_txn::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::messages::describe_producers::TopicRequest;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
use protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::*;
use protocol::records::BatchBuilder;

use super::{create_topic, produce_to};
use crate::batch;
use crate::broker_client::{BrokerClient, Outcome};
use crate::broker_pair::BrokerPair;

const TIMEOUT: Duration = Duration::from_secs(20);
const TOPIC: &str = "in.transactions";

/// Runs the transaction scenarios. They must run last, because they make Apache Kafka create the transaction state
/// topic.
pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, TOPIC, 3, &[]);
    super::setup::wait_for_producer_ids(pair);
    super::wait_for_coordinator(pair);
    coordinators(pair);
    init_producer(pair, "first", "first");
    init_producer_id_cases(pair);
    add_partitions_and_offsets(pair);
    invalid_end_txn(pair);
    for (partition, produce_version, end_version) in [(0, 11, 4), (1, 12, 5)] {
        commit_and_abort(pair, partition, produce_version, end_version);
    }
    transactional_offset_commits(pair, "older", 4, 4);
    transactional_offset_commits(pair, "newer", 5, 5);
    transactional_offset_commits(pair, "by-id", 6, 5);
    super::consumer_protocol::transactional_commits(pair);
    admin_apis(pair);
}

fn coordinators(pair: &mut BrokerPair) {
    // Initialize a producer first, to wait for Apache Kafka, which creates the transaction state topic asynchronously.
    init_producer(pair, "transactional", "transactional");
    pair.compare_all_versions("coordinator of a transaction", |_| FindCoordinatorRequest {
        key: "transactional".into(),
        key_type: 1,
        coordinator_keys: vec!["transactional".into()],
    });
    pair.compare_all_versions("coordinator of no transaction", |_| FindCoordinatorRequest {
        key_type: 1,
        coordinator_keys: vec![String::new()],
        ..Default::default()
    });
}

/// Initializes a producer for `id` and stores its producer ID and epoch under `alias`.
pub(crate) fn init_producer(pair: &mut BrokerPair, id: &str, alias: &str) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let keys = vec![id.into()];
            side.send(0, 4, &FindCoordinatorRequest { key_type: 1, coordinator_keys: keys, ..Default::default() });
            drop(side.receive::<FindCoordinatorRequest>(0, 4));
            side.send(0, 4, &init_request(id, 60_000, -1, -1));
            let Outcome::Response(response) = side.receive::<InitProducerIdRequest>(0, 4) else {
                panic!("no response")
            };
            if response.error_code == ErrorCode::NONE {
                side.set_number(alias, response.producer_id);
                side.set_number(&format!("{alias}.epoch"), i64::from(response.producer_epoch));
                break;
            }
            assert!(Instant::now() < deadline, "no producer id: {response:?}");
            sleep(Duration::from_millis(20));
        }
    }
}

fn init_request(id: &str, transaction_timeout_ms: i32, producer_id: i64, producer_epoch: i16) -> InitProducerIdRequest {
    InitProducerIdRequest { transactional_id: Some(id.into()), transaction_timeout_ms, producer_id, producer_epoch }
}

pub(crate) fn epoch(side: &BrokerClient, alias: &str) -> i16 {
    side.number(&format!("{alias}.epoch")) as i16
}

/// Waits until both brokers have written all markers of the transaction of `id`.
fn await_markers(pair: &mut BrokerPair, id: &str) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            side.send(0, 0, &DescribeTransactionsRequest { transactional_ids: vec![id.into()] });
            let found = side.receive::<DescribeTransactionsRequest>(0, 0);
            let Outcome::Response(response) = found else { panic!("no response") };
            if !response.transaction_states[0].transaction_state.starts_with("Prepare") {
                break;
            }
            assert!(Instant::now() < deadline, "the transaction did not end: {response:?}");
            sleep(Duration::from_millis(10));
        }
    }
}

fn init_producer_id_cases(pair: &mut BrokerPair) {
    let cases: &[(&str, &str, i32, i64, i16)] = &[
        ("a timeout of 0", "timed", 0, -1, -1),
        ("a negative timeout", "timed", -1, -1, -1),
        ("a timeout above the maximum", "timed", 900_001, -1, -1),
        ("the maximum timeout", "timed", 900_000, -1, -1),
        ("an id without an epoch", "timed", 1_000, 7, -1),
        ("an epoch without an id", "timed", 1_000, -1, 7),
        ("another producer's ID", "first", 1_000, 123_456, 0),
        ("a future epoch", "first", 1_000, 123_456, 99),
    ];
    for (label, id, timeout_ms, producer_id, producer_epoch) in cases {
        pair.compare_all_versions(&format!("init: {label}"), |_| {
            init_request(id, *timeout_ms, *producer_id, *producer_epoch)
        });
    }
    init_producer(pair, "first", "first");
    pair.compare_latest("init: with the current ID and epoch", |side| {
        init_request("first", 60_000, side.number("first"), epoch(side, "first"))
    });
    init_producer(pair, "first", "first");
}

fn add_partitions_request(
    side: &BrokerClient,
    id: &str,
    alias: &str,
    epoch_delta: i16,
    topics: &[(&str, &[i32])],
) -> AddPartitionsToTxnRequest {
    let topics: Vec<_> = topics
        .iter()
        .map(|(name, partitions)| AddPartitionsToTxnTopic { name: name.to_string(), partitions: partitions.to_vec() })
        .collect();
    let (producer_id, producer_epoch) = (side.number(alias), epoch(side, alias) + epoch_delta);
    let transaction = AddPartitionsToTxnTransaction {
        transactional_id: id.into(),
        producer_id,
        producer_epoch,
        verify_only: false,
        topics: topics.clone(),
    };
    AddPartitionsToTxnRequest {
        transactions: vec![transaction],
        v3_and_below_transactional_id: id.into(),
        v3_and_below_producer_id: producer_id,
        v3_and_below_producer_epoch: producer_epoch,
        v3_and_below_topics: topics,
    }
}

fn add_partitions_and_offsets(pair: &mut BrokerPair) {
    init_producer(pair, "added", "added");
    type Case = (&'static str, &'static str, &'static str, i16, &'static [(&'static str, &'static [i32])]);
    let cases: &[Case] = &[
        ("an unknown topic", "added", "added", 0, &[(TOPIC, &[0]), ("no.such", &[0])]),
        ("an unknown partition", "added", "added", 0, &[(TOPIC, &[0, 9])]),
        ("an unknown id", "nobody", "added", 0, &[(TOPIC, &[0])]),
        ("no id", "", "added", 0, &[(TOPIC, &[0])]),
        ("another producer", "added", "first", 0, &[(TOPIC, &[0])]),
        ("a later epoch", "added", "added", 1, &[(TOPIC, &[0])]),
        ("no partition", "added", "added", 0, &[]),
        ("two partitions", "added", "added", 0, &[(TOPIC, &[0, 1])]),
        ("again", "added", "added", 0, &[(TOPIC, &[1])]),
    ];
    for (label, id, alias, epoch_delta, topics) in cases {
        pair.compare_all_versions(&format!("add: {label}"), |side| {
            add_partitions_request(side, id, alias, *epoch_delta, topics)
        });
    }
    for verified in [0, 2] {
        pair.compare(&format!("verify: partition {verified}"), 4, |side| {
            let mut request = add_partitions_request(side, "added", "added", 0, &[(TOPIC, &[verified])]);
            request.transactions[0].verify_only = true;
            request
        });
    }
    for (label, id, epoch_delta) in
        [("an unknown id", "nobody", 0), ("a later epoch", "added", 1), ("right", "added", 0)]
    {
        pair.compare_all_versions(&format!("add offsets: {label}"), |side| AddOffsetsToTxnRequest {
            transactional_id: id.into(),
            producer_id: side.number("added"),
            producer_epoch: epoch(side, "added") + epoch_delta,
            group_id: "group".into(),
        });
    }
}

fn end_txn_request(side: &BrokerClient, id: &str, alias: &str, epoch_delta: i16, committed: bool) -> EndTxnRequest {
    EndTxnRequest {
        transactional_id: id.into(),
        producer_id: side.number(alias),
        producer_epoch: epoch(side, alias) + epoch_delta,
        committed,
    }
}

fn invalid_end_txn(pair: &mut BrokerPair) {
    init_producer(pair, "ended", "ended");
    let cases = [
        ("an unknown id", "nobody", 0, true),
        ("no id", "", 0, true),
        ("a later epoch", "ended", 1, true),
        ("nothing to commit", "ended", 0, true),
    ];
    for (label, id, epoch_delta, committed) in cases {
        pair.compare_all_versions(&format!("end: {label}"), |side| {
            end_txn_request(side, id, "ended", epoch_delta, committed)
        });
    }
    for version in 0..=4 {
        pair.compare("end: nothing to abort", version, |side| end_txn_request(side, "ended", "ended", 0, false));
    }
}

fn transactional_produce(
    side: &BrokerClient,
    alias: &str,
    partition: i32,
    sequence: i32,
    produce_version: i16,
) -> ProduceRequest {
    let builder = BatchBuilder::new(0).producer(side.number(alias), epoch(side, alias), sequence).transactional();
    let mut request = produce_to(side, TOPIC, partition, &batch::records(builder, 0..2));
    request.transactional_id = Some(alias.into());
    assert!(produce_version < 13, "v13 needs topic ids");
    request
}

/// A commit and an abort, with reads before and after each.
fn commit_and_abort(pair: &mut BrokerPair, partition: i32, produce_version: i16, end_version: i16) {
    let id = format!("whole-{produce_version}");
    init_producer(pair, &id, &id);
    let label = |text: &str| format!("v{produce_version}: {text}");
    pair.compare(&label("records outside a transaction"), 11, |side| {
        transactional_produce(side, &id, partition, 0, 11)
    });
    for committed in [true, false] {
        if produce_version < 12 {
            pair.compare(&label("add"), 3, |side| add_partitions_request(side, &id, &id, 0, &[(TOPIC, &[partition])]));
        }
        // Before Produce v12, ending a transaction does not bump the epoch, so the second transaction continues at
        // sequence 2.
        let sequence = if produce_version < 12 && !committed { 2 } else { 0 };
        pair.compare(&label("records"), produce_version, |side| {
            transactional_produce(side, &id, partition, sequence, produce_version)
        });
        pair.compare(&label("the same records"), produce_version, |side| {
            transactional_produce(side, &id, partition, sequence, produce_version)
        });
        compare_reads(pair, &label("while it is open"), partition);
        let both = pair.compare(&label("end"), end_version, |side| end_txn_request(side, &id, &id, 0, committed));
        await_markers(pair, &id);
        pair.compare(&label("end again"), end_version, |side| end_txn_request(side, &id, &id, 0, committed));
        pair.compare(&label("end with the opposite result"), end_version, |side| {
            end_txn_request(side, &id, &id, 0, !committed)
        });
        compare_reads(pair, &label("when it has ended"), partition);
        if end_version >= 5 {
            for (side, response) in [(&mut pair.kafka, both.kafka), (&mut pair.ottla, both.ottla)] {
                let response = response.expect("both brokers end it");
                side.set_number(&id, response.producer_id);
                side.set_number(&format!("{id}.epoch"), i64::from(response.producer_epoch));
            }
        }
    }
}

fn compare_reads(pair: &mut BrokerPair, label: &str, partition: i32) {
    for isolation_level in [0, 1] {
        pair.compare_latest(&format!("{label}: offsets, isolation {isolation_level}"), |_| ListOffsetsRequest {
            replica_id: -1,
            isolation_level,
            topics: vec![ListOffsetsTopic {
                name: TOPIC.into(),
                partitions: vec![ListOffsetsPartition {
                    partition_index: partition,
                    current_leader_epoch: -1,
                    timestamp: -1,
                    ..Default::default()
                }],
            }],
            ..Default::default()
        });
        pair.compare_latest(&format!("{label}: fetch, isolation {isolation_level}"), |side| {
            let mut request = super::fetch::fetch(side, TOPIC, partition, 0);
            request.isolation_level = isolation_level;
            request
        });
    }
}

/// Transactional offset commits and their visibility to OffsetFetch.
fn transactional_offset_commits(pair: &mut BrokerPair, id: &str, commit_version: i16, end_version: i16) {
    init_producer(pair, id, id);
    let label = |text: &str| format!("offsets v{commit_version}: {text}");
    let commit = |side: &BrokerClient, topic: &str, epoch_delta: i16| TxnOffsetCommitRequest {
        transactional_id: id.into(),
        group_id: format!("group-{id}"),
        producer_id: side.number(id),
        producer_epoch: epoch(side, id) + epoch_delta,
        topics: vec![TxnOffsetCommitRequestTopic {
            name: topic.into(),
            topic_id: side.topic_id(topic),
            partitions: vec![TxnOffsetCommitRequestPartition {
                partition_index: 0,
                committed_offset: 5,
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    pair.compare(&label("not added"), 4, |side| commit(side, TOPIC, 0));
    if commit_version < 5 {
        pair.compare(&label("add"), 3, |side| AddOffsetsToTxnRequest {
            transactional_id: id.into(),
            producer_id: side.number(id),
            producer_epoch: epoch(side, id),
            group_id: format!("group-{id}"),
        });
    }
    pair.compare(&label("an unknown topic"), commit_version, |side| commit(side, "no.such", 0));
    pair.compare(&label("an unknown partition"), commit_version, |side| {
        let mut request = commit(side, TOPIC, 0);
        request.topics[0].partitions[0].partition_index = 99;
        request
    });
    pair.compare(&label("a generation of an unknown group"), commit_version, |side| TxnOffsetCommitRequest {
        generation_id_or_member_epoch: 3,
        member_id: "member".into(),
        ..commit(side, TOPIC, 0)
    });
    pair.compare(&label("a later epoch"), commit_version, |side| commit(side, TOPIC, 1));
    pair.compare(&label("commit"), commit_version, |side| commit(side, TOPIC, 0));
    let fetch = |require_stable| OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: format!("group-{id}"),
            topics: Some(vec![OffsetFetchRequestTopics {
                name: TOPIC.into(),
                partition_indexes: vec![0],
                ..Default::default()
            }]),
            ..Default::default()
        }],
        require_stable,
        ..Default::default()
    };
    for require_stable in [true, false] {
        pair.compare(&label(&format!("pending, stable {require_stable}")), 8, |_| fetch(require_stable));
    }
    pair.compare(&label("end"), end_version, |side| end_txn_request(side, id, id, 0, true));
    await_markers(pair, id);
    pair.compare(&label("committed"), 8, |_| fetch(true));
}

/// The transaction admin APIs.
fn admin_apis(pair: &mut BrokerPair) {
    for id in ["whole-12", "nobody", ""] {
        pair.compare_all_versions(&format!("describe: {id:?}"), |_| DescribeTransactionsRequest {
            transactional_ids: vec![id.into()],
        });
    }
    for (label, states, pattern) in [
        ("all", vec![], None),
        ("some states", vec!["CompleteCommit", "NoSuchState"], None),
        ("only an unknown state", vec!["NoSuchState"], None),
        ("by a pattern", vec![], Some("whole-.*")),
        ("by half a pattern", vec![], Some("whole")),
        ("by an invalid pattern", vec![], Some("(")),
    ] {
        pair.compare_all_versions(&format!("list: {label}"), |_| ListTransactionsRequest {
            state_filters: states.iter().map(|state| state.to_string()).collect(),
            transactional_id_pattern: pattern.map(Into::into),
            ..Default::default()
        });
    }
    pair.compare_all_versions("producers", |_| DescribeProducersRequest {
        topics: vec![
            TopicRequest { name: TOPIC.into(), partition_indexes: vec![0, 1, 9] },
            TopicRequest { name: "no.such".into(), partition_indexes: vec![0] },
        ],
    });
    for (label, topic, epoch_delta) in [("of an unknown topic", "no.such", 0), ("of an epoch before", TOPIC, -1)] {
        pair.compare_all_versions(&format!("markers: {label}"), |side| WriteTxnMarkersRequest {
            markers: vec![WritableTxnMarker {
                producer_id: side.number("whole-12"),
                producer_epoch: epoch(side, "whole-12") + epoch_delta,
                transaction_result: false,
                topics: vec![WritableTxnMarkerTopic { name: topic.into(), partition_indexes: vec![1] }],
                ..Default::default()
            }],
        });
    }
}
