//! Committing, fetching and deleting the offsets of a group with active members.

use protocol::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
use protocol::messages::*;

use super::{SimulatedMember, TOPIC, delete};
use crate::broker_client::BrokerClient;
use crate::broker_pair::BrokerPair;
use crate::scenarios::{create_topic, offset_commits, transactions};

const UNSUBSCRIBED_TOPIC: &str = "unconsumed";
/// The topic for transactional commits. They cannot share the consumer scenarios' topic, because the
/// `DIFFERENTIAL_ONLY` filter can run the transaction scenarios alone.
const TRANSACTIONAL_TOPIC: &str = "consumed.in.transactions";

pub(super) fn run(pair: &mut BrokerPair) {
    create_topic(pair, UNSUBSCRIBED_TOPIC, 1, &[]);
    single_member(pair);
    during_reconciliation(pair);
    offset_deletes(pair);
}

fn test_member<'a>(group: &'a str, member: &'a str) -> SimulatedMember<'a> {
    SimulatedMember { group, member, topics: &[TOPIC] }
}

/// The identities to try offset commits with, as (label, member ID, epoch delta). The delta is added to the real
/// member's current epoch; `i32::MIN` sends no epoch (-1) instead.
const COMMITTERS: &[(&str, &str, i32)] = &[
    ("the member", "one", 0),
    ("the member, an epoch ahead", "one", 1),
    ("the member, an epoch behind", "one", -1),
    ("the member without an epoch", "one", i32::MIN),
    ("an unknown member", "unknown", 0),
    ("an unknown member without an epoch", "unknown", i32::MIN),
    ("no member ID", "", i32::MIN),
    ("no member ID, with the epoch", "", 0),
];

fn relative_epoch(test_member: &SimulatedMember<'_>, side: &BrokerClient, epoch_delta: i32) -> i32 {
    if epoch_delta == i32::MIN { -1 } else { test_member.epoch(side) + epoch_delta }
}

fn commit(
    test_member: &SimulatedMember<'_>,
    side: &BrokerClient,
    member: &str,
    epoch_delta: i32,
    partition: (&str, i32),
) -> OffsetCommitRequest {
    OffsetCommitRequest {
        generation_id_or_member_epoch: relative_epoch(test_member, side, epoch_delta),
        member_id: member.into(),
        ..offset_commits::commit(side, test_member.group, partition.0, partition.1, 3)
    }
}

fn fetch(
    test_member: &SimulatedMember<'_>,
    side: &BrokerClient,
    member: Option<&str>,
    epoch_delta: i32,
) -> OffsetFetchRequest {
    OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: test_member.group.into(),
            member_id: member.map(Into::into),
            member_epoch: relative_epoch(test_member, side, epoch_delta),
            topics: Some(vec![OffsetFetchRequestTopics {
                name: TOPIC.into(),
                topic_id: side.topic_id(TOPIC),
                partition_indexes: vec![0, 1],
            }]),
        }],
        ..offset_commits::fetch(side, test_member.group, Some(&[(TOPIC, &[0, 1])]))
    }
}

fn try_all_committers(pair: &mut BrokerPair, stage: &str, test_member: &SimulatedMember<'_>) {
    for (label, member, epoch_delta) in COMMITTERS {
        for partition in [(TOPIC, 0), (TOPIC, 1), (UNSUBSCRIBED_TOPIC, 0)] {
            let label = format!("{stage}: commit of {}-{} by {label}", partition.0, partition.1);
            pair.compare_all_versions(&label, |side| commit(test_member, side, member, *epoch_delta, partition));
        }
        let id = (!member.is_empty()).then_some(*member);
        let label = format!("{stage}: fetch by {label}");
        pair.compare_all_versions(&label, |side| fetch(test_member, side, id, *epoch_delta));
    }
}

fn single_member(pair: &mut BrokerPair) {
    let one = test_member("consumer.offsets", "one");
    one.join(pair, "offsets: join");
    try_all_committers(pair, "offsets", &one);
    one.leave(pair, "offsets: leave", -1);
    try_all_committers(pair, "offsets: empty", &one);
}

/// A member commits during reconciliation, including for partitions that it has released.
fn during_reconciliation(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.offsets.moved";
    let (one, two) = (test_member(GROUP, "one"), test_member(GROUP, "two"));
    one.join(pair, "moved: join");
    two.join(pair, "moved: another joins");
    try_all_committers(pair, "moved: before its next heartbeat", &one);
    one.heartbeat(pair, "moved: revocation received");
    try_all_committers(pair, "moved: revocation received", &one);
    one.acknowledge(pair, "moved: revocation acknowledged");
    try_all_committers(pair, "moved: revocation acknowledged", &one);
    // Commit two partitions in one request, of which the member still owns only one.
    pair.compare_latest("moved: revocation acknowledged: commit of both an epoch behind", |side| {
        let mut request = commit(&one, side, "one", -1, (TOPIC, 0));
        let other = commit(&one, side, "one", -1, (TOPIC, 1)).topics.remove(0);
        request.topics[0].partitions.extend(other.partitions);
        request
    });
    pair.compare_latest("moved: revocation acknowledged: after it", |side| offset_commits::fetch(side, GROUP, None));
    two.heartbeat(pair, "moved: assigned");
    try_all_committers(pair, "moved: assigned to the other", &one);
    for test_member in [one, two] {
        test_member.leave(pair, "moved: leave", -1);
    }
}

fn offset_deletes(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.offsets.deleted";
    let one = test_member(GROUP, "one");
    one.join(pair, "deleted: join");
    for partition in [(TOPIC, 0), (TOPIC, 1), (UNSUBSCRIBED_TOPIC, 0)] {
        pair.compare_latest("deleted: commit", |side| commit(&one, side, "one", 0, partition));
    }
    let compare_offsets = |pair: &mut BrokerPair, label: &str| {
        pair.compare_latest(label, |side| offset_commits::fetch(side, GROUP, None));
    };
    let cases: &[(&str, offset_commits::Topics<'_>)] = &[
        ("of a topic that is read", &[(TOPIC, &[0])]),
        ("of a topic that is not read", &[(UNSUBSCRIBED_TOPIC, &[0])]),
        ("of both", &[(TOPIC, &[1]), (UNSUBSCRIBED_TOPIC, &[0])]),
        ("of a missing topic", &[("missing", &[0])]),
        ("of a missing partition", &[(TOPIC, &[9])]),
    ];
    for (label, topics) in cases {
        pair.compare_latest(&format!("deleted: {label}"), |_| offset_commits::delete(GROUP, topics));
        compare_offsets(pair, &format!("deleted: after {label}"));
    }
    delete(pair, "deleted: the group with a member", GROUP);
    compare_offsets(pair, "deleted: the group is there");
    one.leave(pair, "deleted: leave", -1);
    pair.compare_latest("deleted: of an empty group", |_| offset_commits::delete(GROUP, &[(TOPIC, &[0])]));
    compare_offsets(pair, "deleted: after of an empty group");
    delete(pair, "deleted: the group", GROUP);
    compare_offsets(pair, "deleted: the group is gone");
}

/// Compares transactional offset commits of a group member. This is a separate scenario because it has a side effect:
/// the first transaction makes Apache Kafka create its transaction state topic.
pub(crate) fn transactional_commits(pair: &mut BrokerPair) {
    const GROUP: &str = "consumer.offsets.transactional";
    const ID: &str = "moves.offsets";
    let test_member = |member| SimulatedMember { group: GROUP, member, topics: &[TRANSACTIONAL_TOPIC] };
    let (one, two) = (test_member("one"), test_member("two"));
    let commit = |side: &BrokerClient, member: &str, epoch_delta: i32| TxnOffsetCommitRequest {
        transactional_id: ID.into(),
        group_id: GROUP.into(),
        producer_id: side.number(ID),
        producer_epoch: transactions::epoch(side, ID),
        generation_id_or_member_epoch: relative_epoch(&one, side, epoch_delta),
        member_id: member.into(),
        topics: vec![TxnOffsetCommitRequestTopic {
            name: TRANSACTIONAL_TOPIC.into(),
            topic_id: side.topic_id(TRANSACTIONAL_TOPIC),
            partitions: vec![TxnOffsetCommitRequestPartition {
                partition_index: 1,
                committed_offset: 5,
                ..Default::default()
            }],
        }],
        ..Default::default()
    };
    let try_all_committers = |pair: &mut BrokerPair, stage: &str| {
        for (label, member, epoch_delta) in COMMITTERS {
            for version in [5, 6] {
                pair.compare(&format!("{stage}: commit by {label}"), version, |side| {
                    commit(side, member, *epoch_delta)
                });
            }
        }
    };
    create_topic(pair, TRANSACTIONAL_TOPIC, 2, &[]);
    one.join(pair, "of a group: join");
    transactions::init_producer(pair, ID, ID);
    try_all_committers(pair, "of a group");
    two.join(pair, "of a group: another joins");
    try_all_committers(pair, "of a group: before its next heartbeat");
    one.heartbeat(pair, "of a group: revocation received");
    one.acknowledge(pair, "of a group: revocation acknowledged");
    two.heartbeat(pair, "of a group: assigned");
    try_all_committers(pair, "of a group: assigned to the other");
    for test_member in [one, two] {
        test_member.leave(pair, "of a group: leave", -1);
    }
    try_all_committers(pair, "of a group: empty");
    transactions::init_producer(pair, ID, ID);
}
