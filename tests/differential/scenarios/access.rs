//! Each API's authorization errors: for a denied topic, group and transactional ID, for a denied topic that does not
//! exist, and for the cluster.

use std::thread::sleep;
use std::time::{Duration, Instant};

use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::add_partitions_to_txn::AddPartitionsToTxnTopic;
use protocol::messages::create_acls::AclCreation;
use protocol::messages::create_partitions::CreatePartitionsTopic;
use protocol::messages::create_topics::CreatableTopic;
use protocol::messages::delete_acls::DeleteAclsFilter;
use protocol::messages::delete_records::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::metadata::MetadataRequestTopic;
use protocol::messages::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics};
use protocol::messages::offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use protocol::messages::txn_offset_commit::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
use protocol::messages::*;

use super::security::{ALL, ALLOW, ANY, CLUSTER, DENY, GROUP, TOPIC, TRANSACTIONAL_ID, acl};
use super::{commits, create, fetch, groups, produce, produce_to};
use crate::batch;
use crate::pair::Pair;
use crate::side::Answer;

const LIMIT: Duration = Duration::from_secs(20);
const ANONYMOUS: &str = "User:ANONYMOUS";
/// A topic, group and transactional ID that are denied to all users.
const CLOSED: &str = "access.closed";
/// The same resources, allowed for all users.
const OPEN: &str = "access.open";
/// A denied topic that does not exist.
const ABSENT: &str = "access.absent";
const TOPICS: [&str; 3] = [CLOSED, OPEN, ABSENT];

const THE_CLUSTER: &str = "kafka-cluster";

const CREATE: i8 = 5;
const DELETE: i8 = 6;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;

pub(crate) fn run(pair: &mut Pair) {
    create(pair, CLOSED, 1, &[]);
    create(pair, OPEN, 1, &[]);
    let closed = [(TOPIC, CLOSED), (TOPIC, ABSENT), (GROUP, CLOSED), (TRANSACTIONAL_ID, CLOSED)];
    let all = AclCreation { principal: "User:*".into(), operation: ALL, ..acl(CLUSTER, THE_CLUSTER) };
    let mut creations = vec![AclCreation { permission_type: ALLOW, ..all }];
    creations.extend(closed.map(|(kind, name)| denial(kind, name, ALL)));
    // Create or Delete on the cluster would permit the operation on every topic, including denied ones.
    creations.extend([CREATE, DELETE].map(|what| denial(CLUSTER, THE_CLUSTER, what)));
    change(pair, &CreateAclsRequest { creations }, 3);
    wait(pair, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    records(pair);
    metadata(pair);
    topics(pair);
    members(pair);
    offsets(pair);
    transactions(pair);
    cluster(pair);
    let filter = DeleteAclsFilter {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    };
    change(pair, &DeleteAclsRequest { filters: vec![filter] }, 3);
    wait(pair, ErrorCode::NONE);
}

fn denial(resource_type: i8, name: &str, operation: i8) -> AclCreation {
    AclCreation { principal: ANONYMOUS.into(), operation, permission_type: DENY, ..acl(resource_type, name) }
}

fn change<R: Request>(pair: &mut Pair, request: &R, version: i16) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        side.send(0, version, request);
        assert!(matches!(side.receive::<R>(0, version), Answer::Response(_)), "no answer");
    }
}

/// Waits until both brokers return `code` for the denied topic. Kafka's broker and controller apply ACLs
/// independently.
fn wait(pair: &mut Pair, code: ErrorCode) {
    let more = CreatePartitionsTopic { name: CLOSED.into(), count: 2, assignments: None };
    let grow = CreatePartitionsRequest { topics: vec![more], timeout_ms: 5000, validate_only: true };
    let see = MetadataRequest { topics: Some(vec![named(CLOSED)]), ..Default::default() };
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + LIMIT;
        loop {
            side.send(0, 3, &grow);
            let Answer::Response(grown) = side.receive::<CreatePartitionsRequest>(0, 3) else { panic!("no answer") };
            side.send(0, 12, &see);
            let Answer::Response(seen) = side.receive::<MetadataRequest>(0, 12) else { panic!("no answer") };
            if grown.results[0].error_code == code && seen.topics[0].error_code == code {
                break;
            }
            assert!(Instant::now() < deadline, "the rules are not in force: {grown:?} {seen:?}");
            sleep(Duration::from_millis(20));
        }
    }
}

fn named(name: &str) -> MetadataRequestTopic {
    MetadataRequestTopic { name: Some(name.into()), ..Default::default() }
}

fn records(pair: &mut Pair) {
    let batch = batch::plain(1);
    for topic in TOPICS {
        produce::every_version(pair, &format!("produce to {topic}"), |side| produce_to(side, topic, 0, &batch));
        pair.every_version(&format!("fetch from {topic}"), |side| fetch::fetch(side, topic, 0, 0));
    }
    let list = |name: &str| {
        let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
        ListOffsetsTopic { name: name.into(), partitions: vec![partition] }
    };
    pair.every_version("list offsets", |_| ListOffsetsRequest {
        replica_id: -1,
        topics: TOPICS.map(list).into(),
        ..Default::default()
    });
    let epoch = |topic: &str| OffsetForLeaderTopic {
        topic: topic.into(),
        partitions: vec![OffsetForLeaderPartition::default()],
    };
    pair.every_version("ends of epochs", |_| OffsetForLeaderEpochRequest {
        topics: TOPICS.map(epoch).into(),
        ..Default::default()
    });
    let producers = |name: &str| describe_producers::TopicRequest { name: name.into(), partition_indexes: vec![0] };
    pair.every_version("producers", |_| DescribeProducersRequest { topics: TOPICS.map(producers).into() });
    let delete =
        |name: &str| DeleteRecordsTopic { name: name.into(), partitions: vec![DeleteRecordsPartition::default()] };
    pair.every_version("delete records", |_| DeleteRecordsRequest {
        topics: TOPICS.map(delete).into(),
        timeout_ms: 5000,
    });
}

fn metadata(pair: &mut Pair) {
    for asked in [false, true] {
        pair.every_version(&format!("metadata by name, operations {asked}"), |_| MetadataRequest {
            topics: Some(TOPICS.map(named).into()),
            allow_auto_topic_creation: asked,
            include_cluster_authorized_operations: asked,
            include_topic_authorized_operations: asked,
        });
    }
    pair.every_version("metadata of all", |_| MetadataRequest { topics: None, ..Default::default() });
    for version in 12..=pair.latest::<MetadataRequest>() {
        pair.ask("metadata by id", version, |side| {
            let topic = |name: &str| MetadataRequestTopic { topic_id: side.topic_id(name), name: None };
            MetadataRequest { topics: Some(TOPICS.map(topic).into()), ..Default::default() }
        });
    }
    let topic = |name: &str| describe_topic_partitions::TopicRequest { name: name.into() };
    pair.every_version("describe partitions", |_| DescribeTopicPartitionsRequest {
        topics: TOPICS.map(topic).into(),
        response_partition_limit: 100,
        cursor: None,
    });
}

fn topics(pair: &mut Pair) {
    let new = |name: &str| CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let more = |name: &str| CreatePartitionsTopic { name: name.into(), count: 2, assignments: None };
    pair.every_version("more partitions", |_| CreatePartitionsRequest {
        topics: TOPICS.map(more).into(),
        timeout_ms: 5000,
        validate_only: true,
    });
    for version in 0..=5 {
        if pair.versions::<DeleteTopicsRequest>().contains(&version) {
            let topic_names = || vec![CLOSED.into(), ABSENT.into()];
            pair.ask("delete by name", version, |_| DeleteTopicsRequest {
                topic_names: topic_names(),
                timeout_ms: 5000,
                ..Default::default()
            });
        }
    }
    pair.once("delete by name", |_| DeleteTopicsRequest {
        topics: [CLOSED, ABSENT].map(|name| DeleteTopicState { name: Some(name.into()), ..Default::default() }).into(),
        timeout_ms: 5000,
        ..Default::default()
    });
    pair.once("delete by id", |side| DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: None, topic_id: side.topic_id(CLOSED) }],
        timeout_ms: 5000,
        ..Default::default()
    });
    let resource = |resource_name: &str| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: resource_name.into(),
        configuration_keys: Some(vec!["retention.ms".into()]),
    };
    pair.every_version("describe configurations", |_| DescribeConfigsRequest {
        resources: TOPICS.map(resource).into(),
        ..Default::default()
    });
    let alter = |resource_name: &str| incremental_alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: resource_name.into(),
        configs: Vec::new(),
    };
    pair.every_version("alter configurations", |_| IncrementalAlterConfigsRequest {
        resources: TOPICS.map(alter).into(),
        validate_only: true,
    });
    let replace = |resource_name: &str| alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: resource_name.into(),
        configs: Vec::new(),
    };
    pair.every_version("replace configurations", |_| AlterConfigsRequest {
        resources: TOPICS.map(replace).into(),
        validate_only: true,
    });
    pair.every_version("create, only to see", |_| CreateTopicsRequest {
        topics: vec![new(ABSENT), new(CLOSED)],
        timeout_ms: 5000,
        validate_only: true,
    });
}

fn members(pair: &mut Pair) {
    let group = || CLOSED.to_owned();
    pair.every_version("join", |side| groups::join(side, CLOSED, ""));
    pair.every_version("sync", |_| SyncGroupRequest { group_id: group(), ..Default::default() });
    pair.every_version("beat", |_| HeartbeatRequest { group_id: group(), ..Default::default() });
    pair.every_version("leave", |_| LeaveGroupRequest { group_id: group(), ..Default::default() });
    for (key_type, kind) in [(0, "group"), (1, "transaction")] {
        pair.every_version(&format!("coordinator of a {kind}"), |_| FindCoordinatorRequest {
            key: group(),
            key_type,
            coordinator_keys: vec![group()],
        });
    }
    pair.every_version("describe groups", |_| DescribeGroupsRequest {
        groups: vec![group(), OPEN.into()],
        include_authorized_operations: true,
    });
    pair.every_version("describe groups of consumers", |_| ConsumerGroupDescribeRequest {
        group_ids: vec![group(), OPEN.into()],
        include_authorized_operations: true,
    });
    pair.every_version("delete groups", |_| DeleteGroupsRequest { groups_names: vec![group(), OPEN.into()] });
    for (id, topic) in [(CLOSED, OPEN), (OPEN, CLOSED), (OPEN, ABSENT)] {
        pair.every_version(&format!("heartbeat of {id} for {topic}"), |_| ConsumerGroupHeartbeatRequest {
            group_id: id.into(),
            member_id: "member".into(),
            rebalance_timeout_ms: 30_000,
            subscribed_topic_names: Some(vec![topic.into()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        });
    }
}

fn offsets(pair: &mut Pair) {
    for (group, topic) in [(CLOSED, OPEN), (OPEN, CLOSED), (OPEN, ABSENT)] {
        pair.every_version(&format!("commit of {group} for {topic}"), |side| commits::commit(side, group, topic, 0, 1));
        pair.every_version(&format!("offsets of {group} for {topic}"), |side| {
            let older = OffsetFetchRequestTopic { name: topic.into(), partition_indexes: vec![0] };
            let newer = OffsetFetchRequestTopics {
                name: topic.into(),
                topic_id: side.topic_id(topic),
                partition_indexes: vec![0],
            };
            let of_group =
                OffsetFetchRequestGroup { group_id: group.into(), topics: Some(vec![newer]), ..Default::default() };
            let topics = Some(vec![older]);
            OffsetFetchRequest { group_id: group.into(), topics, groups: vec![of_group], require_stable: false }
        });
        let topics = vec![OffsetDeleteRequestTopic {
            name: topic.into(),
            partitions: vec![OffsetDeleteRequestPartition { partition_index: 0 }],
        }];
        pair.every_version(&format!("delete offsets of {group} for {topic}"), |_| OffsetDeleteRequest {
            group_id: group.into(),
            topics: topics.clone(),
        });
    }
}

fn transactions(pair: &mut Pair) {
    let id = || CLOSED.to_owned();
    pair.every_version("producer", |_| InitProducerIdRequest {
        transactional_id: Some(id()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    });
    pair.every_version("end", |_| EndTxnRequest { transactional_id: id(), ..Default::default() });
    for (transactional_id, group_id) in [(CLOSED, OPEN), (OPEN, CLOSED)] {
        pair.every_version(&format!("add offsets of {group_id} to {transactional_id}"), |_| AddOffsetsToTxnRequest {
            transactional_id: transactional_id.into(),
            group_id: group_id.into(),
            ..Default::default()
        });
    }
    for version in 0..=3 {
        for (transactional_id, topics) in [(CLOSED, &[OPEN][..]), (OPEN, &TOPICS)] {
            let topic = |name: &&str| AddPartitionsToTxnTopic { name: name.to_string(), partitions: vec![0] };
            pair.ask(&format!("add partitions to {transactional_id}"), version, |_| AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: transactional_id.into(),
                v3_and_below_topics: topics.iter().map(topic).collect(),
                ..Default::default()
            });
        }
    }
    for (transactional_id, group, topic) in [(CLOSED, OPEN, OPEN), (OPEN, CLOSED, OPEN), (OPEN, OPEN, CLOSED)] {
        let label = format!("commit in {transactional_id} of {group} for {topic}");
        let partition = TxnOffsetCommitRequestPartition { committed_offset: 1, ..Default::default() };
        pair.every_version(&label, |_| TxnOffsetCommitRequest {
            transactional_id: transactional_id.into(),
            group_id: group.into(),
            topics: vec![TxnOffsetCommitRequestTopic { name: topic.into(), partitions: vec![partition.clone()] }],
            ..Default::default()
        });
    }
    pair.every_version("describe", |_| DescribeTransactionsRequest { transactional_ids: vec![id(), OPEN.into()] });
}

/// Denies describing the cluster and accessing its configs, while other operations stay allowed.
fn cluster(pair: &mut Pair) {
    let denials = [DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS].map(|what| denial(CLUSTER, THE_CLUSTER, what));
    change(pair, &CreateAclsRequest { creations: denials.into() }, 3);
    pair.every_version("rules", |_| DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: 3,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    });
    pair.every_version("the cluster", |_| DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    });
    pair.every_version("the cluster, by metadata", |_| MetadataRequest {
        topics: Some(Vec::new()),
        include_cluster_authorized_operations: true,
        ..Default::default()
    });
    pair.every_version("log directories", |_| DescribeLogDirsRequest { topics: None });
    pair.every_version("reassignments", |_| ListPartitionReassignmentsRequest {
        timeout_ms: 5000,
        ..Default::default()
    });
    pair.every_version("quotas", |_| DescribeClientQuotasRequest::default());
    pair.every_version("new quotas", |_| AlterClientQuotasRequest::default());
    pair.every_version("resources", |_| ListConfigResourcesRequest::default());
    pair.every_version("groups", |_| ListGroupsRequest::default());
    let broker = DescribeConfigsResource { resource_type: 4, resource_name: "1".into(), configuration_keys: None };
    pair.every_version("configuration of a broker", |_| DescribeConfigsRequest {
        resources: vec![broker.clone()],
        ..Default::default()
    });
}
