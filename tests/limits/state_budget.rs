//! State that would exceed its memory budget is rejected with an error and a log line. Existing state keeps working.

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::messages::alter_user_scram_credentials::ScramCredentialUpsertion;
use protocol::messages::create_acls::AclCreation;
use protocol::messages::fetch::{FetchPartition, FetchTopic};
use protocol::messages::join_group::JoinGroupRequestProtocol;
use protocol::messages::offset_fetch::OffsetFetchRequestGroup;
use protocol::messages::*;
use protocol::records::BatchBuilder;
use test_support::broker_process::BrokerProcess;
use test_support::http_client::{get, send};

use crate::limited_broker::{AUTHORIZER_SETTINGS, LimitedBroker, all_ok, in_parallel};

/// Calls `add` until the broker rejects a request with `code`. Returns the number of calls that succeeded.
#[track_caller]
fn fill_until_rejected(
    broker: &LimitedBroker,
    kind: &str,
    code: ErrorCode,
    mut add: impl FnMut(usize) -> Vec<ErrorCode>,
) -> usize {
    let rejected = (0..5000).find_map(|round| Some((round, add(round).into_iter().find(|code| code.is_error())?)));
    let (accepted, rejection) = rejected.expect("no request was rejected");
    assert_eq!(rejection, code, "{kind}");
    broker.process.await_line(&["no memory for more", kind, "ottla.memory.limit"]);
    broker.assert_within_limit(&format!("{accepted} rounds of {kind}"));
    accepted
}

fn batch(producer_id: i64, sequence: i32) -> Bytes {
    let mut batch = BatchBuilder::new(0).producer(producer_id, 0, sequence);
    batch.append(1, None, Some(b"value"), &[]);
    batch.build().freeze()
}

fn acls(range: std::ops::Range<usize>) -> CreateAclsRequest {
    let acl = |index| AclCreation {
        resource_type: 2,
        resource_name: format!("topic-{index}"),
        resource_pattern_type: 3,
        principal: format!("User:user-{index}"),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
    };
    CreateAclsRequest { creations: range.map(acl).collect() }
}

fn users(range: std::ops::Range<usize>) -> AlterUserScramCredentialsRequest {
    let user = |index| ScramCredentialUpsertion {
        name: format!("user-{index}"),
        mechanism: 1,
        iterations: 4096,
        salt: vec![1; 24].into(),
        salted_password: vec![2; 32].into(),
    };
    AlterUserScramCredentialsRequest { upsertions: range.map(user).collect(), ..Default::default() }
}

#[test]
fn offsets_are_limited_by_bytes_and_all_of_them_load_under_a_lower_limit() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 200, &[]);
    let metadata = "m".repeat(4096);
    let commit = |round| client.commit(&format!("g{}", round / 5), "t", partitions_for_round(round), &metadata);
    fn partitions_for_round(round: usize) -> std::ops::Range<i32> {
        (round % 5) as i32 * 40..(round % 5 + 1) as i32 * 40
    }
    let groups = fill_until_rejected(&broker, "offsets", ErrorCode::POLICY_VIOLATION, commit) / 5;
    assert!(groups >= 10, "{groups} groups");
    assert!(all_ok(&client.commit("g0", "t", 0..200, &metadata)), "existing offsets can be replaced");
    assert_eq!(client.create_topic("other", 10, &[]), ErrorCode::NONE, "other kinds of state have capacity");

    let group = |index| OffsetFetchRequestGroup { group_id: format!("g{index}"), topics: None, ..Default::default() };
    let fetch_all = OffsetFetchRequest { groups: (0..groups).map(group).collect(), ..Default::default() };
    let assert_complete = |broker: &LimitedBroker| {
        let fetched = broker.connect().send(&fetch_all, 9).groups;
        assert!(fetched.len() == groups && fetched.iter().all(|group| group.topics[0].partitions.len() == 200));
    };
    in_parallel(8, || assert_complete(&broker));
    broker.assert_within_limit("OffsetFetch of everything");

    let broker = broker.restart_with(&["ottla.memory.limit=32MiB"]);
    assert_complete(&broker);
    let mut client = broker.connect();
    assert!(all_ok(&client.commit("g1", "t", 0..200, &metadata)));
    assert_eq!(client.commit("new", "t", 0..1, ""), [ErrorCode::POLICY_VIOLATION]);
    let groups_names = (1..groups).map(|index| format!("g{index}")).collect();
    client.send(&DeleteGroupsRequest { groups_names }, 2);
    assert!(all_ok(&client.commit("new", "t", 0..1, "")), "deleting frees capacity");
}

#[test]
fn group_members_are_limited_by_bytes() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    let join = |round: usize, member_id: String| JoinGroupRequest {
        group_id: format!("g{round}"),
        member_id,
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "other".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "p".into(), metadata: vec![1; 900_000].into() }],
        ..Default::default()
    };
    let first = client.send(&join(9999, String::new()), 3).member_id;
    let add = |round| vec![client.send(&join(round, String::new()), 3).error_code];
    assert!(fill_until_rejected(&broker, "group members", ErrorCode::GROUP_MAX_SIZE_REACHED, add) >= 10);
    assert_eq!(client.send(&join(9999, first), 3).error_code, ErrorCode::NONE, "a member can rejoin");
}

#[test]
fn subscriptions_of_the_consumer_protocol_are_limited_by_bytes() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    let add = |round| {
        let join = ConsumerGroupHeartbeatRequest {
            group_id: format!("g{round}"),
            member_id: "member".into(),
            rebalance_timeout_ms: 600_000,
            subscribed_topic_names: Some((0..2000).map(|index| format!("{index:0200}")).collect()),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        vec![client.send(&join, 1).error_code]
    };
    assert!(fill_until_rejected(&broker, "group members", ErrorCode::GROUP_MAX_SIZE_REACHED, add) >= 10);
}

#[test]
fn transactional_ids_are_limited_by_bytes() {
    let broker = LimitedBroker::start(&["transaction.state.log.num.partitions=2"]);
    let mut client = broker.connect();
    client.send(&FindCoordinatorRequest { key: "id".into(), key_type: 1, ..Default::default() }, 3);
    let add = |round| {
        let transactional_id = Some(format!("{round:032000}"));
        let init = InitProducerIdRequest { transactional_id, transaction_timeout_ms: 1000, ..Default::default() };
        vec![client.send(&init, 4).error_code]
    };
    let ids = fill_until_rejected(&broker, "transactional ids", ErrorCode::POLICY_VIOLATION, add);
    in_parallel(8, || {
        assert_eq!(broker.connect().send(&ListTransactionsRequest::default(), 0).transaction_states.len(), ids);
    });
    broker.assert_within_limit("ListTransactions");
}

#[test]
fn partitions_are_limited_so_that_all_of_them_can_be_used() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    let topics = fill_until_rejected(&broker, "partitions", ErrorCode::POLICY_VIOLATION, |round| {
        vec![client.create_topic(&format!("t{round}"), 500, &[])]
    });
    assert!(topics >= 12, "{topics} topics of 500 partitions");
    for topic in 0..topics {
        assert!(all_ok(&client.produce(&format!("t{topic}"), 0..500, &batch(1, 0))));
    }
    assert!(all_ok(&client.commit("g", "t0", 0..500, "")), "the offsets topic is still created");
    broker.assert_within_limit("a record in each partition");
    client.send(
        &DeleteTopicsRequest {
            topic_names: vec!["t0".into(), "t1".into(), "t2".into(), "t3".into()],
            ..Default::default()
        },
        5,
    );
    assert_eq!(client.create_topic("new", 500, &[]), ErrorCode::NONE, "deleting frees capacity");
}

#[test]
fn one_request_cannot_create_millions_of_partitions() {
    let broker = LimitedBroker::start(&[]);
    let topics = (0..200).map(|index| crate::limited_broker::new_topic(&format!("t{index}"), 10_000)).collect();
    let created = broker.connect().send(&CreateTopicsRequest { topics, ..Default::default() }, 7).topics;
    assert!(created.iter().all(|topic| topic.error_code == ErrorCode::POLICY_VIOLATION));
    assert!(created.iter().any(|topic| topic.error_message.as_ref().unwrap().contains("ottla.memory.limit")));
    broker.assert_within_limit("CreateTopics");
}

#[test]
fn acls_are_limited_by_bytes() {
    let broker = LimitedBroker::start(&AUTHORIZER_SETTINGS);
    let mut client = broker.connect();
    let results = client.send(&acls(0..100_000), 3).results;
    let created = results.iter().filter(|result| result.error_code == ErrorCode::NONE).count();
    assert!(created > 20_000 && results[99_999].error_code == ErrorCode::POLICY_VIOLATION, "{created} ACLs");
    broker.assert_within_limit("CreateAcls");
    let all = DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    in_parallel(4, || assert_eq!(broker.connect().send(&all, 3).resources.len(), created));
    broker.assert_within_limit("DescribeAcls");
    in_parallel(4, || assert_eq!(broker.get("/api/acls").matches("principal").count(), created));
    broker.assert_within_limit("the console's list of ACLs");
}

#[test]
fn users_are_limited_by_bytes() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    let add = |round: usize| {
        let results = client.send(&users(round * 5000..(round + 1) * 5000), 0).results;
        results.iter().map(|result| result.error_code).collect()
    };
    assert!(fill_until_rejected(&broker, "users", ErrorCode::POLICY_VIOLATION, add) >= 2);
    assert_eq!(client.send(&users(0..1), 0).results[0].error_code, ErrorCode::NONE, "a password can be changed");
    in_parallel(4, || assert!(broker.get("/api/users").matches("user-").count() >= 10_000));
    broker.assert_within_limit("the console's list of users");
}

#[test]
fn without_a_limit_the_documented_numbers_of_users_and_acls_are_accepted() {
    let broker = LimitedBroker::watch(BrokerProcess::start(&AUTHORIZER_SETTINGS));
    let mut client = broker.connect();
    assert!(client.send(&acls(0..100_000), 3).results.iter().all(|result| result.error_code == ErrorCode::NONE));
    assert!(client.send(&users(0..100_000), 0).results.iter().all(|result| result.error_code == ErrorCode::NONE));
}

#[test]
fn producer_ids_are_limited_and_known_producers_continue() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 100, &[]);
    client.create_topic("quiet", 1, &[]);
    let add = |round| client.produce("t", 0..100, &batch(round as i64, 0));
    assert!(fill_until_rejected(&broker, "idempotent producers", ErrorCode::THROTTLING_QUOTA_EXCEEDED, add) > 100);
    assert!(all_ok(&client.produce("t", 0..100, &batch(0, 1))));
    assert!(all_ok(&client.produce("quiet", 0..1, &batch(9999, 0))));
}

#[test]
fn fetch_sessions_and_long_polls_are_limited_by_bytes() {
    let broker = LimitedBroker::start(&[]);
    let mut client = broker.connect();
    client.create_topic("t", 1000, &[]);
    let partitions =
        (0..1000).map(|partition| FetchPartition { partition, partition_max_bytes: 1000, ..Default::default() });
    let topics = vec![FetchTopic { topic: "t".into(), partitions: partitions.collect(), ..Default::default() }];
    let fetch = FetchRequest { session_epoch: 0, min_bytes: 1, max_bytes: 1000, topics, ..Default::default() };
    let sessions = (0..400).filter(|_| client.send(&fetch, 12).session_id != 0).count();
    assert!((1..100).contains(&sessions), "{sessions} sessions");

    let long_poll = FetchRequest { max_wait_ms: 600_000, session_epoch: -1, ..fetch.clone() };
    let mut waiting: Vec<_> = (0..40).map(|_| broker.connect()).collect();
    waiting.iter_mut().for_each(|client| (0..2).for_each(|_| client.write(&long_poll, 12)));
    assert_eq!(client.send(&fetch, 12).responses[0].partitions.len(), 1000);
    broker.assert_within_limit("Fetch");
}

#[test]
fn schemas_are_limited_by_bytes() {
    let broker = LimitedBroker::start(&[]);
    let address = broker.process.registry_address();
    let register = |round: usize| {
        let schema = format!(r#"{{"type":"record","name":"r{round}","doc":"{}","fields":[]}}"#, "d".repeat(500_000));
        let body = serde_json::json!({ "schema": schema }).to_string();
        send(&address, "POST", &format!("/subjects/s{round}/versions"), &body)
    };
    let (accepted, rejected) = (0..100).map(register).enumerate().find(|(_, response)| response.status != 200).unwrap();
    assert!(accepted >= 10 && rejected.body.contains("ottla.memory.limit"), "{accepted}: {}", rejected.body);
    broker.process.await_line(&["no memory for more schemas", "ottla.memory.limit"]);
    assert_eq!(register(0).status, 200, "a schema that exists is found");
    in_parallel(4, || assert!(get(&address, "/schemas").status < 500));
    broker.assert_within_limit("schemas");
}

#[test]
fn schema_that_would_leave_no_memory_for_the_kernel_is_refused() {
    let broker = LimitedBroker::start(&["ottla.memory.limit=40MiB"]);
    let register = |count: usize| {
        let schema = format!(r#"{{"allOf":[{}{{}}]}}"#, "{},".repeat(count));
        let body = serde_json::json!({ "schemaType": "JSON", "schema": schema }).to_string();
        send(&broker.process.registry_address(), "POST", &format!("/subjects/of-{count}/versions"), &body)
    };
    // The estimate for this size is 33 MiB, which fits beside an idle broker only if nothing is kept in reserve.
    let refusal = register(290_000);
    assert!(refusal.status == 422 && refusal.body.contains("too little free memory"), "{}", refusal.body);
    assert_eq!(register(30_000).status, 200);
}

#[test]
fn schemas_that_are_produced_directly_count_against_the_same_budget() {
    let broker = LimitedBroker::start(&[]);
    let address = broker.process.registry_address();
    assert_eq!(send(&address, "POST", "/subjects/first/versions", r#"{"schema":"\"int\""}"#).status, 200);
    let record = |round: usize, has_value: bool| {
        let (subject, id) = (format!("s{round}"), round + 2);
        let schema = format!(r#"{{"type":"record","name":"r{round}","doc":"{}","fields":[]}}"#, "d".repeat(500_000));
        let key = serde_json::json!({ "keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1 }).to_string();
        let value = serde_json::json!({ "subject": subject, "version": 1, "id": id, "schema": schema }).to_string();
        let mut batch = BatchBuilder::new(0);
        batch.append(1, Some(key.as_bytes()), has_value.then_some(value.as_bytes()), &[]);
        batch.build().freeze()
    };
    let mut client = broker.connect();
    let add = |round| client.produce("_schemas", 0..1, &record(round, true));
    let accepted = fill_until_rejected(&broker, "schemas", ErrorCode::POLICY_VIOLATION, add);
    assert!((10..64).contains(&accepted), "{accepted}");
    assert_eq!(get(&address, "/subjects/s0/versions").body, "[1]");
    assert!(all_ok(&client.produce("_schemas", 0..1, &record(0, false))), "a tombstone is accepted");
}
