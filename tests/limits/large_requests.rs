//! Large requests that real tools send get complete responses.

use std::io::Read;

use protocol::ErrorCode;
use protocol::messages::describe_configs::DescribeConfigsResource;
use protocol::messages::join_group::JoinGroupRequestProtocol;
use protocol::messages::metadata::MetadataRequestTopic;
use protocol::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::*;

use crate::limited_broker::{LimitedBroker, all_ok, in_parallel, new_topic};

const TOPIC_RESOURCE: i8 = 2;

#[test]
fn six_thousand_topics_are_created_and_described_in_one_request_each() {
    let broker = LimitedBroker::start(&[]);
    let names: Vec<String> = (0..6000).map(|index| format!("topic-{index}")).collect();
    let topics = names.iter().map(|name| new_topic(name, 1)).collect();
    let created = broker.connect().send(&CreateTopicsRequest { topics, ..Default::default() }, 7).topics;
    assert_eq!(created.iter().filter(|topic| topic.error_code == ErrorCode::NONE).count(), names.len());
    broker.assert_within_limit("CreateTopics");

    let resource = |name: &String| DescribeConfigsResource {
        resource_type: TOPIC_RESOURCE,
        resource_name: name.clone(),
        configuration_keys: None,
    };
    let resources = names.iter().map(resource).collect();
    let request = DescribeConfigsRequest { resources, include_synonyms: true, include_documentation: true };
    let results = broker.connect().send(&request, 4).results;
    assert!(results.iter().map(|result| &result.resource_name).eq(&names));
    assert!(results[0].configs.len() > 30 && results.iter().all(|result| result.configs == results[0].configs));
    broker.assert_within_limit("DescribeConfigs");

    in_parallel(20, || {
        let all = broker.connect().send(&MetadataRequest { topics: None, ..Default::default() }, 12);
        assert_eq!(all.topics.len(), names.len());
    });
    broker.assert_within_limit("Metadata");
}

#[test]
fn metadata_request_for_a_million_topics_succeeds() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("name-0999999", 3, &[]);
    let topic = |index| MetadataRequestTopic { name: Some(format!("name-{index:07}")), ..Default::default() };
    let topics = Some((0..1_000_000).map(topic).collect());
    let response = client.send(&MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() }, 8);
    assert_eq!((response.brokers.len(), response.topics.len()), (1, 1_000_000));
    assert_eq!(response.topics[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(response.topics[999_999].partitions.len(), 3);
    broker.assert_within_limit("Metadata");
}

#[test]
fn offset_fetch_may_name_one_partition_many_times() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 1, &[]);
    let metadata = "m".repeat(4096);
    assert!(all_ok(&client.commit("g", "t", 0..1, &metadata)));
    let topic =
        OffsetFetchRequestTopics { name: "t".into(), partition_indexes: vec![0; 100_000], ..Default::default() };
    let groups =
        vec![OffsetFetchRequestGroup { group_id: "g".into(), topics: Some(vec![topic]), ..Default::default() }];
    let response = client.send(&OffsetFetchRequest { groups, ..Default::default() }, 9);
    let [group] = &response.groups[..] else { panic!("{} groups", response.groups.len()) };
    let [topic] = &group.topics[..] else { panic!("{} topics", group.topics.len()) };
    assert_eq!(topic.partitions.len(), 100_000);
    assert!(
        topic
            .partitions
            .iter()
            .all(|partition| partition.committed_offset == 7 && partition.metadata.as_ref() == Some(&metadata))
    );
    broker.assert_within_limit("OffsetFetch");
}

#[test]
fn clients_that_do_not_read_their_responses_hold_no_memory() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    let protocols = vec![JoinGroupRequestProtocol { name: "p".into(), metadata: vec![1; 900_000].into() }];
    let join = JoinGroupRequest {
        group_id: "g".into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "other".into(),
        protocols,
        ..Default::default()
    };
    let joined = client.send(&join, 3);
    let (generation_id, member_id) = (joined.generation_id, joined.member_id);
    let sync = SyncGroupRequest { group_id: "g".into(), generation_id, member_id, ..Default::default() };
    assert_eq!(client.send(&sync, 3).error_code, ErrorCode::NONE);

    // Each response is 9 MB, more than the socket buffers hold.
    let describe = DescribeGroupsRequest { groups: vec!["g".into(); 10], ..Default::default() };
    let mut stalled: Vec<_> = (0..20).map(|_| broker.connect()).collect();
    stalled.iter_mut().for_each(|client| client.write(&describe, 5));
    for client in &mut stalled {
        let mut length = [0; 4];
        client.0.read_exact(&mut length).unwrap();
        assert!(u32::from_be_bytes(length) > 9_000_000);
    }
    assert_eq!(client.send(&describe, 5).groups[9].members[0].member_metadata.len(), 900_000);
    broker.assert_within_limit("DescribeGroups");
}
