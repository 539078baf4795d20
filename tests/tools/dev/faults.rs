//! Fault rules and the list of requests.

use std::time::{Duration, Instant};

use client::Connection;
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::*;
use protocol::records::BatchBuilder;
use serde_json::{Value, json};

use super::Dev;

const INJECTED: ErrorCode = ErrorCode::POLICY_VIOLATION;

async fn connection(dev: &Dev, client_id: &str) -> Connection {
    Connection::connect(dev.field("bootstrap_servers"), client_id).await.unwrap()
}

fn produce_request(topics: &[&str], value: &str, acks: i16) -> ProduceRequest {
    let topic = |name: &&str| {
        let mut batch = BatchBuilder::new(0);
        batch.append(client::now_ms(), None, Some(value.as_bytes()), &[]);
        let partition_data = vec![PartitionProduceData { index: 0, records: Some(batch.build().freeze().into()) }];
        TopicProduceData { name: (*name).to_owned(), partition_data, ..Default::default() }
    };
    ProduceRequest { acks, timeout_ms: 10_000, topic_data: topics.iter().map(topic).collect(), ..Default::default() }
}

/// Returns the error code of each topic, or `None` if the connection is closed.
async fn produce(dev: &Dev, client_id: &str, topics: &[&str], value: &str) -> Option<Vec<ErrorCode>> {
    let response = connection(dev, client_id).await.send_version(&produce_request(topics, value, -1), 12).await.ok()?;
    let code = |name: &&str| {
        response.responses.iter().find(|topic| topic.name == *name).unwrap().partition_responses[0].error_code
    };
    Some(topics.iter().map(code).collect())
}

#[tokio::test]
async fn request_is_applied_only_if_the_fault_comes_after_it() {
    let dev = Dev::start("--topic a --topic b");
    let failed = Some(vec![INJECTED, ErrorCode::NONE]);
    for (value, rule, expected) in [
        ("1", "error POLICY_VIOLATION", &failed),
        ("2", "error POLICY_VIOLATION --after", &failed),
        ("3", "disconnect", &None),
        ("4", "drop-response", &None),
    ] {
        dev.fault(&format!("{rule} --api Produce --topic a --client-id chosen --count 1"));
        assert_eq!(produce(&dev, "other", &["a"], "x").await, Some(vec![ErrorCode::NONE]), "{rule}");
        assert_eq!(&produce(&dev, "chosen", &["a", "b"], value).await, expected, "{rule}");
    }
    assert_eq!(produce(&dev, "chosen", &["a"], "5").await, Some(vec![ErrorCode::NONE]));
    assert_eq!(dev.values("a"), ["x", "x", "2", "x", "x", "4", "5"]);
    assert_eq!(dev.values("b"), ["1", "2", "4"]);
    let listed = dev.fault("requests --api produce --client-id chosen");
    let rules: Vec<&Value> = listed["requests"].as_array().unwrap().iter().map(|request| &request["fault"]).collect();
    assert_eq!(json!(rules), json!([1, 2, 3, 4, null]));
    assert_eq!((&dev.fault("list")[3]["hits"], &dev.fault("clear")["removed"]), (&json!(1), &json!(4)));
    dev.fault("requests --clear");
    assert_eq!(dev.fault("requests"), json!({ "requests": [], "dropped": 0 }));
}

#[tokio::test]
async fn responses_stay_in_order_around_delays_errors_and_requests_without_a_response() {
    let dev = Dev::start("--topic slow --topic bad --topic good");
    dev.fault("delay 300ms --after --api Produce --topic slow");
    dev.fault("error POLICY_VIOLATION --api Produce --topic bad");
    let (connection, started) = (connection(&dev, "test").await, Instant::now());
    for topic in ["bad", "slow", "good"] {
        connection.send_without_response(&produce_request(&[topic], "0", 0), 12).await.unwrap();
    }
    let send = async |topic| {
        let response = connection.send_version(&produce_request(&[topic], "1", -1), 12).await.unwrap();
        (response.responses[0].partition_responses[0].error_code, started.elapsed() >= Duration::from_millis(300))
    };
    let responses = tokio::join!(biased; send("slow"), send("bad"), send("good"));
    assert_eq!(responses, ((ErrorCode::NONE, true), (INJECTED, true), (ErrorCode::NONE, true)));
    assert_eq!(["slow", "bad", "good"].map(|topic| dev.values(topic).join("")), ["01", "", "01"]);
}

#[test]
fn clearing_a_rule_releases_its_delayed_request() {
    let dev = Dev::start("--topic orders");
    dev.fault("delay 1h --api Produce");
    std::thread::scope(|scope| {
        let producer = scope.spawn(|| dev.try_run("produce orders", "a\n"));
        assert!((0..3000).any(|_| dev.fault("list")[0]["hits"] == 1));
        assert_eq!(dev.values("orders"), [""; 0]);
        dev.fault("clear");
        producer.join().unwrap().unwrap();
    });
    assert_eq!(dev.values("orders"), ["a"]);
}

#[test]
fn topics_are_matched_in_requests_that_have_only_their_ids() {
    let dev = Dev::start("--topic orders --topic other");
    ["orders", "other"].iter().for_each(|topic| drop(dev.try_run(&format!("produce {topic}"), "a\n").unwrap()));
    dev.fault("error TOPIC_AUTHORIZATION_FAILED --api Fetch --topic orders");
    assert!(dev.try_run("consume orders --exit-at-end", "").unwrap_err().contains("TOPIC_AUTHORIZATION_FAILED"));
    assert_eq!(dev.values("other"), ["a"]);
    let request = &dev.fault("requests --api Fetch")["requests"][0];
    assert!(request["version"].as_i64() >= Some(13) && request["topics"] == json!(["orders"]), "{request}");
}

/// Checks that each version of a request gets the error if a rule for `filter` exists.
async fn assert_fails<R: Request>(dev: &Dev, filter: &str, request: R) {
    dev.fault(&format!("error POLICY_VIOLATION --api {} {filter}", R::NAME));
    let connection = connection(dev, "test").await;
    // Later versions name topics by ID, or are for brokers.
    let newest =
        [("Produce", 12), ("Fetch", 12), ("OffsetCommit", 9), ("TxnOffsetCommit", 5), ("AddPartitionsToTxn", 3)];
    let newest =
        newest.iter().find(|(name, _)| *name == R::NAME).map_or(connection.version_of::<R>().unwrap(), |found| found.1);
    for version in (*R::VERSIONS.start()).max(newest.min(1))..=newest {
        let mut codes = Vec::new();
        connection.send_version(&request, version).await.unwrap().visit_errors(&mut |code| codes.push(code));
        assert!(codes.contains(&INJECTED), "{} v{version}: {codes:?}", R::NAME);
    }
}

#[tokio::test]
async fn every_supported_api_returns_the_error() {
    let dev = Dev::start("--topic t");
    macro_rules! value {
        ($($type:ident)::+ { $($field:ident: $value:expr),* }) => {{
            #[allow(clippy::needless_update, reason = "only some of the types have more fields")]
            let value = $($type)::+ { $($field: $value,)* ..Default::default() };
            value
        }};
    }
    macro_rules! by_group {
        ($($type:ident),*) => { $(assert_fails(&dev, "--group g", value!($type { group_id: "g".to_owned().into() })).await;)* };
    }
    by_group!(JoinGroupRequest, HeartbeatRequest, LeaveGroupRequest, SyncGroupRequest, AddOffsetsToTxnRequest);
    by_group!(ConsumerGroupHeartbeatRequest, ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest);
    by_group!(ShareFetchRequest, ShareAcknowledgeRequest);
    assert_fails(&dev, "", InitProducerIdRequest::default()).await;
    assert_fails(&dev, "", EndTxnRequest::default()).await;
    assert_fails(&dev, "--topic t", produce_request(&["t"], "a", 1)).await;
    macro_rules! by_topic {
        ($($request:ident.$list:ident: $($entry:ident)::+.$name:ident;)*) => {$({
            let topic = value!($($entry)::+ { $name: "t".into(), partitions: vec![Default::default()] });
            assert_fails(&dev, "--topic t", value!($request { $list: vec![topic] })).await;
        })*};
    }
    by_topic! {
        FetchRequest.topics: fetch::FetchTopic.topic;
        ListOffsetsRequest.topics: list_offsets::ListOffsetsTopic.name;
        OffsetCommitRequest.topics: offset_commit::OffsetCommitRequestTopic.name;
        TxnOffsetCommitRequest.topics: txn_offset_commit::TxnOffsetCommitRequestTopic.name;
        AddPartitionsToTxnRequest.v3_and_below_topics: add_partitions_to_txn::AddPartitionsToTxnTopic.name;
    }
    let topics = vec![value!(create_topics::CreatableTopic { name: "new".into() })];
    assert_fails(&dev, "--topic new", value!(CreateTopicsRequest { topics: topics })).await;
    let topics = Some(vec![value!(metadata::MetadataRequestTopic { name: Some("new".into()) })]);
    assert_fails(&dev, "--topic new", value!(MetadataRequest { topics: topics })).await;
    assert_fails(
        &dev,
        "--group g",
        value!(FindCoordinatorRequest { key: "g".into(), coordinator_keys: vec!["g".into()] }),
    )
    .await;
    let topics = Some(vec![offset_fetch::OffsetFetchRequestTopic { name: "t".into(), partition_indexes: vec![0] }]);
    let groups = vec![value!(offset_fetch::OffsetFetchRequestGroup { group_id: "g".into() })];
    assert_fails(
        &dev,
        "--group g",
        value!(OffsetFetchRequest { group_id: "g".into(), topics: topics, groups: groups }),
    )
    .await;
    assert!(!dev.run("topic list").contains("new"));
}

#[test]
fn bad_commands_get_a_reason() {
    let dev = Dev::start("--topic orders");
    for (line, reason) in [
        ("error NO_SUCH_ERROR --api Produce", "not a Kafka error"),
        ("error 6", "needs one of these APIs"),
        ("disconnect --api Produce --group g", "cannot be matched by group"),
        ("disconnect --node 2", "there is no node 2"),
        ("clear 5", "there is no rule 5"),
        ("stop 4", "there is no node 4"),
        ("move-leader orders", "--nodes 3"),
        ("move-leader orders -p 1", "has no partition 1"),
        ("compact orders", "lacks compact"),
        ("retention missing", "there is no topic missing"),
        ("requests --api Nothing", "not a Kafka API"),
        (&format!("list --dev-url {}", dev.field("console_url")), "dev"),
    ] {
        let error = dev.try_run(&format!("fault {line}"), "").expect_err(line);
        assert!(error.contains(reason), "{line}: {error}");
    }
    assert_eq!(dev.fault("list"), json!([]));
}
