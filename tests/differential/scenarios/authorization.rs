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
use super::{classic_groups, create_topic, fetch, offset_commits, produce, produce_to};
use crate::batch;
use crate::broker_client::Outcome;
use crate::broker_pair::BrokerPair;

const TIMEOUT: Duration = Duration::from_secs(20);
const ANONYMOUS: &str = "User:ANONYMOUS";
/// A topic, group and transactional ID that are denied to all users.
const DENIED: &str = "access.closed";
/// A topic, group and transactional ID that are allowed for all users.
const ALLOWED: &str = "access.open";
/// A denied topic that does not exist.
const DENIED_MISSING: &str = "access.absent";
const TOPICS: [&str; 3] = [DENIED, ALLOWED, DENIED_MISSING];

const CLUSTER_NAME: &str = "kafka-cluster";

const CREATE: i8 = 5;
const DELETE: i8 = 6;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;

pub(crate) fn run(pair: &mut BrokerPair) {
    create_topic(pair, DENIED, 1, &[]);
    create_topic(pair, ALLOWED, 1, &[]);
    let denied = [(TOPIC, DENIED), (TOPIC, DENIED_MISSING), (GROUP, DENIED), (TRANSACTIONAL_ID, DENIED)];
    let all = AclCreation { principal: "User:*".into(), operation: ALL, ..acl(CLUSTER, CLUSTER_NAME) };
    let mut creations = vec![AclCreation { permission_type: ALLOW, ..all }];
    creations.extend(denied.map(|(kind, name)| deny_acl(kind, name, ALL)));
    // Deny Create and Delete on the cluster, because they would permit the operation on every topic, including denied
    // topics.
    creations.extend([CREATE, DELETE].map(|operation| deny_acl(CLUSTER, CLUSTER_NAME, operation)));
    apply_to_both(pair, &CreateAclsRequest { creations }, 3);
    await_acl_result(pair, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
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
    apply_to_both(pair, &DeleteAclsRequest { filters: vec![filter] }, 3);
    await_acl_result(pair, ErrorCode::NONE);
}

fn deny_acl(resource_type: i8, name: &str, operation: i8) -> AclCreation {
    AclCreation { principal: ANONYMOUS.into(), operation, permission_type: DENY, ..acl(resource_type, name) }
}

fn apply_to_both<R: Request>(pair: &mut BrokerPair, request: &R, version: i16) {
    for side in [&mut pair.kafka, &mut pair.ottla] {
        side.send(0, version, request);
        assert!(matches!(side.receive::<R>(0, version), Outcome::Response(_)), "no response");
    }
}

/// Waits until both brokers return `code` for the denied topic. Kafka's broker and controller apply ACLs
/// independently.
fn await_acl_result(pair: &mut BrokerPair, code: ErrorCode) {
    let new_partitions = CreatePartitionsTopic { name: DENIED.into(), count: 2, assignments: None };
    let grow = CreatePartitionsRequest { topics: vec![new_partitions], timeout_ms: 5000, validate_only: true };
    let metadata_request = MetadataRequest { topics: Some(vec![metadata_topic(DENIED)]), ..Default::default() };
    for side in [&mut pair.kafka, &mut pair.ottla] {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            side.send(0, 3, &grow);
            let Outcome::Response(grown) = side.receive::<CreatePartitionsRequest>(0, 3) else { panic!("no response") };
            side.send(0, 12, &metadata_request);
            let Outcome::Response(seen) = side.receive::<MetadataRequest>(0, 12) else { panic!("no response") };
            if grown.results[0].error_code == code && seen.topics[0].error_code == code {
                break;
            }
            assert!(Instant::now() < deadline, "the ACLs were not applied: {grown:?} {seen:?}");
            sleep(Duration::from_millis(20));
        }
    }
}

fn metadata_topic(name: &str) -> MetadataRequestTopic {
    MetadataRequestTopic { name: Some(name.into()), ..Default::default() }
}

fn records(pair: &mut BrokerPair) {
    let batch = batch::plain(1);
    for topic in TOPICS {
        produce::compare_batch_versions(pair, &format!("produce to {topic}"), |side| {
            produce_to(side, topic, 0, &batch)
        });
        pair.compare_all_versions(&format!("fetch from {topic}"), |side| fetch::fetch(side, topic, 0, 0));
    }
    let list = |name: &str| {
        let partition = ListOffsetsPartition { timestamp: -1, ..Default::default() };
        ListOffsetsTopic { name: name.into(), partitions: vec![partition] }
    };
    pair.compare_all_versions("list offsets", |_| ListOffsetsRequest {
        replica_id: -1,
        topics: TOPICS.map(list).into(),
        ..Default::default()
    });
    let epoch = |topic: &str| OffsetForLeaderTopic {
        topic: topic.into(),
        partitions: vec![OffsetForLeaderPartition::default()],
    };
    pair.compare_all_versions("epoch end offsets", |_| OffsetForLeaderEpochRequest {
        topics: TOPICS.map(epoch).into(),
        ..Default::default()
    });
    let producers = |name: &str| describe_producers::TopicRequest { name: name.into(), partition_indexes: vec![0] };
    pair.compare_all_versions("producers", |_| DescribeProducersRequest { topics: TOPICS.map(producers).into() });
    let delete =
        |name: &str| DeleteRecordsTopic { name: name.into(), partitions: vec![DeleteRecordsPartition::default()] };
    pair.compare_all_versions("delete records", |_| DeleteRecordsRequest {
        topics: TOPICS.map(delete).into(),
        timeout_ms: 5000,
    });
}

fn metadata(pair: &mut BrokerPair) {
    for flag in [false, true] {
        pair.compare_all_versions(&format!("metadata by name, operations {flag}"), |_| MetadataRequest {
            topics: Some(TOPICS.map(metadata_topic).into()),
            allow_auto_topic_creation: flag,
            include_cluster_authorized_operations: flag,
            include_topic_authorized_operations: flag,
        });
    }
    pair.compare_all_versions("metadata of all", |_| MetadataRequest { topics: None, ..Default::default() });
    for version in 12..=pair.latest_version::<MetadataRequest>() {
        pair.compare("metadata by id", version, |side| {
            let topic = |name: &str| MetadataRequestTopic { topic_id: side.topic_id(name), name: None };
            MetadataRequest { topics: Some(TOPICS.map(topic).into()), ..Default::default() }
        });
    }
    let topic = |name: &str| describe_topic_partitions::TopicRequest { name: name.into() };
    pair.compare_all_versions("describe partitions", |_| DescribeTopicPartitionsRequest {
        topics: TOPICS.map(topic).into(),
        response_partition_limit: 100,
        cursor: None,
    });
}

fn topics(pair: &mut BrokerPair) {
    let new = |name: &str| CreatableTopic {
        name: name.into(),
        num_partitions: 1,
        replication_factor: 1,
        ..Default::default()
    };
    let new_partitions = |name: &str| CreatePartitionsTopic { name: name.into(), count: 2, assignments: None };
    pair.compare_all_versions("more partitions", |_| CreatePartitionsRequest {
        topics: TOPICS.map(new_partitions).into(),
        timeout_ms: 5000,
        validate_only: true,
    });
    for version in 0..=5 {
        if pair.versions::<DeleteTopicsRequest>().contains(&version) {
            let topic_names = || vec![DENIED.into(), DENIED_MISSING.into()];
            pair.compare("delete by name", version, |_| DeleteTopicsRequest {
                topic_names: topic_names(),
                timeout_ms: 5000,
                ..Default::default()
            });
        }
    }
    pair.compare_latest("delete by name", |_| DeleteTopicsRequest {
        topics: [DENIED, DENIED_MISSING]
            .map(|name| DeleteTopicState { name: Some(name.into()), ..Default::default() })
            .into(),
        timeout_ms: 5000,
        ..Default::default()
    });
    pair.compare_latest("delete by id", |side| DeleteTopicsRequest {
        topics: vec![DeleteTopicState { name: None, topic_id: side.topic_id(DENIED) }],
        timeout_ms: 5000,
        ..Default::default()
    });
    let resource = |resource_name: &str| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: resource_name.into(),
        configuration_keys: Some(vec!["retention.ms".into()]),
    };
    pair.compare_all_versions("describe configurations", |_| DescribeConfigsRequest {
        resources: TOPICS.map(resource).into(),
        ..Default::default()
    });
    let alter = |resource_name: &str| incremental_alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: resource_name.into(),
        configs: Vec::new(),
    };
    pair.compare_all_versions("alter configurations", |_| IncrementalAlterConfigsRequest {
        resources: TOPICS.map(alter).into(),
        validate_only: true,
    });
    let replace = |resource_name: &str| alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: resource_name.into(),
        configs: Vec::new(),
    };
    pair.compare_all_versions("replace configurations", |_| AlterConfigsRequest {
        resources: TOPICS.map(replace).into(),
        validate_only: true,
    });
    pair.compare_all_versions("create, validation only", |_| CreateTopicsRequest {
        topics: vec![new(DENIED_MISSING), new(DENIED)],
        timeout_ms: 5000,
        validate_only: true,
    });
}

fn members(pair: &mut BrokerPair) {
    let group = || DENIED.to_owned();
    pair.compare_all_versions("join", |side| classic_groups::join(side, DENIED, ""));
    pair.compare_all_versions("sync", |_| SyncGroupRequest { group_id: group(), ..Default::default() });
    pair.compare_all_versions("beat", |_| HeartbeatRequest { group_id: group(), ..Default::default() });
    pair.compare_all_versions("leave", |_| LeaveGroupRequest { group_id: group(), ..Default::default() });
    for (key_type, kind) in [(0, "group"), (1, "transaction")] {
        pair.compare_all_versions(&format!("coordinator of a {kind}"), |_| FindCoordinatorRequest {
            key: group(),
            key_type,
            coordinator_keys: vec![group()],
        });
    }
    pair.compare_all_versions("describe groups", |_| DescribeGroupsRequest {
        groups: vec![group(), ALLOWED.into()],
        include_authorized_operations: true,
    });
    pair.compare_all_versions("describe groups of consumers", |_| ConsumerGroupDescribeRequest {
        group_ids: vec![group(), ALLOWED.into()],
        include_authorized_operations: true,
    });
    pair.compare_all_versions("delete groups", |_| DeleteGroupsRequest { groups_names: vec![group(), ALLOWED.into()] });
    for (id, topic) in [(DENIED, ALLOWED), (ALLOWED, DENIED), (ALLOWED, DENIED_MISSING)] {
        pair.compare_all_versions(&format!("heartbeat of {id} for {topic}"), |_| ConsumerGroupHeartbeatRequest {
            group_id: id.into(),
            member_id: "member".into(),
            rebalance_timeout_ms: 30_000,
            subscribed_topic_names: Some(vec![topic.into()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        });
    }
}

fn offsets(pair: &mut BrokerPair) {
    for (group, topic) in [(DENIED, ALLOWED), (ALLOWED, DENIED), (ALLOWED, DENIED_MISSING)] {
        pair.compare_all_versions(&format!("commit of {group} for {topic}"), |side| {
            offset_commits::commit(side, group, topic, 0, 1)
        });
        pair.compare_all_versions(&format!("offsets of {group} for {topic}"), |side| {
            let older = OffsetFetchRequestTopic { name: topic.into(), partition_indexes: vec![0] };
            let newer = OffsetFetchRequestTopics {
                name: topic.into(),
                topic_id: side.topic_id(topic),
                partition_indexes: vec![0],
            };
            let request_group =
                OffsetFetchRequestGroup { group_id: group.into(), topics: Some(vec![newer]), ..Default::default() };
            let topics = Some(vec![older]);
            OffsetFetchRequest { group_id: group.into(), topics, groups: vec![request_group], require_stable: false }
        });
        let topics = vec![OffsetDeleteRequestTopic {
            name: topic.into(),
            partitions: vec![OffsetDeleteRequestPartition { partition_index: 0 }],
        }];
        pair.compare_all_versions(&format!("delete offsets of {group} for {topic}"), |_| OffsetDeleteRequest {
            group_id: group.into(),
            topics: topics.clone(),
        });
    }
}

fn transactions(pair: &mut BrokerPair) {
    let id = || DENIED.to_owned();
    pair.compare_all_versions("producer", |_| InitProducerIdRequest {
        transactional_id: Some(id()),
        transaction_timeout_ms: 60_000,
        ..Default::default()
    });
    pair.compare_all_versions("end", |_| EndTxnRequest { transactional_id: id(), ..Default::default() });
    for (transactional_id, group_id) in [(DENIED, ALLOWED), (ALLOWED, DENIED)] {
        pair.compare_all_versions(&format!("add offsets of {group_id} to {transactional_id}"), |_| {
            AddOffsetsToTxnRequest {
                transactional_id: transactional_id.into(),
                group_id: group_id.into(),
                ..Default::default()
            }
        });
    }
    for version in 0..=3 {
        for (transactional_id, topics) in [(DENIED, &[ALLOWED][..]), (ALLOWED, &TOPICS)] {
            let topic = |name: &&str| AddPartitionsToTxnTopic { name: name.to_string(), partitions: vec![0] };
            pair.compare(&format!("add partitions to {transactional_id}"), version, |_| AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: transactional_id.into(),
                v3_and_below_topics: topics.iter().map(topic).collect(),
                ..Default::default()
            });
        }
    }
    for (transactional_id, group, topic) in
        [(DENIED, ALLOWED, ALLOWED), (ALLOWED, DENIED, ALLOWED), (ALLOWED, ALLOWED, DENIED)]
    {
        let label = format!("commit in {transactional_id} of {group} for {topic}");
        let partition = TxnOffsetCommitRequestPartition { committed_offset: 1, ..Default::default() };
        pair.compare_all_versions(&label, |side| TxnOffsetCommitRequest {
            transactional_id: transactional_id.into(),
            group_id: group.into(),
            topics: vec![TxnOffsetCommitRequestTopic {
                name: topic.into(),
                topic_id: side.topic_id(topic),
                partitions: vec![partition.clone()],
            }],
            ..Default::default()
        });
    }
    pair.compare_all_versions("describe", |_| DescribeTransactionsRequest {
        transactional_ids: vec![id(), ALLOWED.into()],
    });
}

/// Denies describing the cluster and accessing its configs, while other operations stay allowed.
fn cluster(pair: &mut BrokerPair) {
    let denials =
        [DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS].map(|operation| deny_acl(CLUSTER, CLUSTER_NAME, operation));
    apply_to_both(pair, &CreateAclsRequest { creations: denials.into() }, 3);
    pair.compare_all_versions("rules", |_| DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: 3,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    });
    pair.compare_all_versions("the cluster", |_| DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        ..Default::default()
    });
    pair.compare_all_versions("the cluster, by metadata", |_| MetadataRequest {
        topics: Some(Vec::new()),
        include_cluster_authorized_operations: true,
        ..Default::default()
    });
    pair.compare_all_versions("log directories", |_| DescribeLogDirsRequest { topics: None });
    pair.compare_all_versions("reassignments", |_| ListPartitionReassignmentsRequest {
        timeout_ms: 5000,
        ..Default::default()
    });
    pair.compare_all_versions("quotas", |_| DescribeClientQuotasRequest::default());
    pair.compare_all_versions("new quotas", |_| AlterClientQuotasRequest::default());
    pair.compare_all_versions("resources", |_| ListConfigResourcesRequest::default());
    pair.compare_all_versions("groups", |_| ListGroupsRequest::default());
    let broker = DescribeConfigsResource { resource_type: 4, resource_name: "1".into(), configuration_keys: None };
    pair.compare_all_versions("configuration of a broker", |_| DescribeConfigsRequest {
        resources: vec![broker.clone()],
        ..Default::default()
    });
}
