//! The console's API, called as its pages call it.

use client::Cluster;
use protocol::ErrorCode;
use serde_json::{Value, json};
use test_support::binary_under_test::ottla;
use test_support::broker_process::BrokerProcess;
use test_support::http_client::{HttpResponse, send};
use test_support::topics::create_topic;
use test_support::transactional_producer::{RawTransactionalProducer, TransactionProtocol, await_committed_values};

use crate::share_groups::until_equal;

/// A timeout that is longer than any test.
const LONG_TIMEOUT_MS: i32 = 600_000;

/// Calls an API route.
fn api(broker: &BrokerProcess, method: &str, path: &str, body: &str) -> HttpResponse {
    send(&broker.http_address(), method, &format!("/api/{path}"), body)
}

/// Calls a route and parses its JSON response or error.
fn api_json(broker: &BrokerProcess, method: &str, path: &str, body: &str) -> Value {
    serde_json::from_str(&api(broker, method, path, body).body).unwrap()
}

#[tokio::test]
async fn console_shows_transaction_outcome_of_records() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "t", 1, &[]).await;
    let mut producer = RawTransactionalProducer::init(&cluster, "a", TransactionProtocol::V2, LONG_TIMEOUT_MS).await;
    for (value, is_committed) in [("kept", true), ("void", false)] {
        assert_eq!(producer.send("t", 0, &[value]).await, ErrorCode::NONE);
        assert_eq!(producer.end(is_committed).await, ErrorCode::NONE);
    }
    await_committed_values(&cluster, "t", 0, &["kept"]).await;
    assert_eq!(producer.send("t", 0, &["open"]).await, ErrorCode::NONE);

    let read = |query: &str| {
        let lines = api(&broker, "GET", &format!("topics/t/messages?from=oldest&format=jsonl{query}"), "").body;
        let describe = |line: &str| {
            let message: Value = serde_json::from_str(line).unwrap();
            let marker = message["marker"].as_str().map(str::to_owned);
            marker.unwrap_or_else(|| format!("{} {}", message["value"]["text"], message["transaction"]))
        };
        lines.lines().map(describe).collect::<Vec<_>>()
    };
    assert_eq!(read(""), ["\"kept\" \"committed\""]);
    let all = ["\"kept\" \"committed\"", "commit", "\"void\" \"aborted\"", "abort", "\"open\" \"pending\""];
    assert_eq!(read("&isolation=read_uncommitted"), all);

    let listed = api_json(&broker, "GET", "transactions", "");
    let open = &listed["transactions"][0];
    assert_eq!(
        json!([listed["complete"], open["id"], open["state"], open["partitions"]]),
        json!([true, "a", "Ongoing", {"t": [0]}])
    );
    assert_eq!(producer.end(true).await, ErrorCode::NONE);
    until_equal(json!([]), async || api_json(&broker, "GET", "transactions", "")["transactions"].clone()).await;
}

#[test]
fn console_alters_and_purges_a_topic() {
    let broker = BrokerProcess::start(&[]);
    let change = |method, path, body: Value| api_json(&broker, method, path, &body.to_string());
    change("POST", "topics", json!({ "name": "t", "partitions": 1, "settings": { "retention.ms": "1000000" } }));
    let setting = |topic_json: &Value, name: &str| {
        let found = topic_json["settings"].as_array().unwrap().iter().find(|entry| entry["name"] == name).unwrap();
        json!([found["value"], found["default"], found["source"]])
    };
    let topic = api_json(&broker, "GET", "topics/t", "");
    assert_eq!(setting(&topic, "retention.ms"), json!(["1000000", "604800000", "topic"]));
    let changed =
        change("PATCH", "topics/t/settings", json!({ "retention.ms": null, "cleanup.policy": "compact,delete" }));
    assert_eq!(setting(&changed, "retention.ms"), json!(["604800000", "604800000", "default"]));
    assert_eq!(setting(&changed, "cleanup.policy"), json!(["compact,delete", "delete", "topic"]));
    let rejected = change("PATCH", "topics/t/settings", json!({ "cleanup.policy": null, "retention.ms": "soon" }));
    assert_eq!(rejected["error"], "INVALID_CONFIG");
    assert_eq!(
        setting(&api_json(&broker, "GET", "topics/t", ""), "cleanup.policy")[2],
        "topic",
        "the change is atomic"
    );

    assert_eq!(change("POST", "topics/t/partitions", json!({ "count": 2 }))["partitions"], 2);
    assert_eq!(change("POST", "topics/t/partitions", json!({ "count": 1 }))["error"], "INVALID_PARTITIONS");
    for offset in 0..3 {
        let headers = json!([{ "name": "h", "value": "1" }, { "name": "h", "value": null }]);
        let record = json!({ "key": "k", "value": "v", "headers": headers, "partition": 1 });
        assert_eq!(change("POST", "topics/t/messages", record), json!({ "partition": 1, "offset": offset }));
    }
    let purge = |query: &str| api_json(&broker, "DELETE", &format!("topics/t/messages{query}"), "");
    assert_eq!(purge("?partition=1&before=2")["partitions"], json!([{ "partition": 1, "first_offset": 2 }]));
    for wrong in ["?before=2", "?partition=1&befor=2", "?partition=1&before=-1", "?partition=1&partition=0"] {
        assert_eq!(purge(wrong)["error"], "INVALID_REQUEST", "nothing is deleted by mistake: {wrong}");
    }
    let remaining = api(&broker, "GET", "topics/t/messages?from=oldest&format=csv", "");
    assert!(remaining.head.contains("attachment; filename=\"t.csv\""), "{}", remaining.head);
    assert_eq!(remaining.body.lines().count(), 2, "{}", remaining.body);
    assert_eq!(purge("")["partitions"][1], json!({ "partition": 1, "first_offset": 3 }));
}

/// The records that a query returns.
fn records(broker: &BrokerProcess, query: &str) -> Vec<Value> {
    let response = api(broker, "GET", &format!("topics/t/messages?format=jsonl&{query}"), "");
    assert_eq!(response.status, 200, "{}", response.body);
    response.body.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn logical_types_can_be_read_filtered_and_sent_again() {
    let broker = BrokerProcess::start(&[]);
    let post = |path, body: Value| api_json(&broker, "POST", path, &body.to_string());
    post("topics", json!({ "name": "t", "partitions": 1 }));
    assert_eq!(api_json(&broker, "GET", "topics/t/schemas", ""), json!({ "key": null, "value": null }));
    let schema = json!({ "type": "record", "name": "Order", "fields": [
        { "name": "amount", "type": { "type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2 } },
        { "name": "day", "type": { "type": "int", "logicalType": "date" } },
    ] });
    let id = post("schemas/subjects/t-value/versions", json!({ "schema": schema.to_string() }))["id"].clone();
    let latest = json!({ "subject": "t-value", "id": id, "version": 1, "type": "AVRO" });
    assert_eq!(api_json(&broker, "GET", "topics/t/schemas", ""), json!({ "key": null, "value": latest }));

    let readable = r#"{"amount":19.90,"day":"1970-01-02"}"#;
    for value in [r#"{"amount":"\u0007Æ","day":1}"#, r#"{"amount":5,"day":0}"#, readable] {
        post("topics/t/messages", json!({ "value": value, "value_schema": id }));
    }
    let found = records(&broker, "from=oldest&filter=$.amount%3E10");
    let expected = json!({ "bytes": 9, "cut": false, "json": readable, "schema": "AVRO", "schema_id": id });
    assert_eq!(found.iter().map(|record| &record["value"]).collect::<Vec<_>>(), [&expected, &expected]);
}

#[test]
fn undecodable_record_reports_decode_error() {
    let broker = BrokerProcess::start(&[]);
    let post = |path, body: Value| api_json(&broker, "POST", path, &body.to_string());
    post("topics", json!({ "name": "t", "partitions": 1 }));
    assert_eq!(post("schemas/subjects/t-value/versions", json!({ "schema": "\"string\"" }))["id"], 1);
    let cases = [
        ("00000000010861", Some("expected 4 more bytes, found 1")),
        ("00000000630261", Some("schema 99 was not found")),
        ("000000000000002a", None),
    ];
    for (offset, (hex, reason)) in cases.into_iter().enumerate() {
        let headers = json!([{ "name": "h", "value": "ff", "encoding": "hex" }]);
        post("topics/t/messages", json!({ "value": hex, "value_encoding": "hex", "headers": headers }));
        let record = &records(&broker, &format!("partition=0&offset={offset}"))[0];
        assert_eq!((&record["value"]["hex"], &record["headers"][0]["value"]["hex"]), (&json!(hex), &json!("ff")));
        let error = record["value"]["decode_error"].as_str();
        assert!(reason.map_or(error.is_none(), |reason| error.unwrap().contains(reason)), "{record}");
    }
    for hex in ["f", "zz", "+1"] {
        assert_eq!(
            post("topics/t/messages", json!({ "value": hex, "value_encoding": "hex" }))["error"],
            "INVALID_REQUEST"
        );
    }
}

#[test]
fn single_record_is_fetched_untruncated_by_offset() {
    let broker = BrokerProcess::start(&[]);
    api_json(&broker, "POST", "topics", r#"{"name": "t", "partitions": 1}"#);
    let large = "x".repeat(100_000);
    for value in ["deleted", &large, "last"] {
        api_json(&broker, "POST", "topics/t/messages", &json!({ "value": value }).to_string());
    }
    api_json(&broker, "DELETE", "topics/t/messages?partition=0&before=1", "");
    let found = records(&broker, "partition=0&offset=1");
    assert_eq!((found.len(), &found[0]["value"]["text"]), (1, &json!(large)));
    for offset in [-1, 0, 3, i64::MAX] {
        assert!(records(&broker, &format!("partition=0&offset={offset}")).is_empty(), "{offset}");
    }
    assert_eq!(api(&broker, "GET", "topics/t/messages?offset=1", "").status, 400);
}

#[test]
fn search_finds_text_that_json_has_escaped() {
    let broker = BrokerProcess::start(&[]);
    api(&broker, "POST", "topics", r#"{"name": "t", "partitions": 1}"#);
    api(&broker, "POST", "topics/t/messages", &json!({ "value": r#"{"name": "M\u00fcller"}"# }).to_string());
    assert!(api(&broker, "GET", "topics/t/messages?contains=M%C3%BCller", "").body.contains(r#""offset":0"#));
}

#[test]
fn broker_settings_hide_secrets() {
    let broker = BrokerProcess::start(&["num.partitions=7", "ssl.key.password=hunter2"]);
    let id = &api_json(&broker, "GET", "me", "")["node_id"];
    let response = api(&broker, "GET", &format!("brokers/{id}/settings"), "");
    assert!(!response.body.contains("hunter2"));
    let body: Value = serde_json::from_str(&response.body).unwrap();
    let setting = |name: &str| {
        let found = body["settings"].as_array().unwrap().iter().find(|entry| entry["name"] == name).unwrap();
        json!([found["value"], found["source"], found["sensitive"]])
    };
    assert_eq!(setting("num.partitions"), json!(["7", "static", false]));
    assert_eq!(setting("ssl.key.password"), json!([null, "static", true]));
    assert_eq!(api(&broker, "GET", "brokers/99/settings", "").status, 404);
}

#[test]
fn user_without_cluster_permissions_is_identified_but_cannot_read_broker_settings() {
    let broker =
        BrokerProcess::start(&["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"]);
    let me = api_json(&broker, "GET", "me", "");
    assert_eq!((&me["principal"], &me["can"]["describe_cluster"]), (&json!("User:ANONYMOUS"), &json!(false)), "{me}");
    assert_eq!(api(&broker, "GET", &format!("brokers/{}/settings", me["node_id"]), "").status, 403);
    assert_eq!(api_json(&broker, "GET", "groups", "")["complete"], true);
    for (method, path, body) in [
        ("PATCH", "brokers/1/settings", r#"{"message.max.bytes": "1"}"#),
        ("GET", "groups/g/settings", ""),
        ("PATCH", "groups/g/settings", r#"{"share.delivery.count.limit": "3"}"#),
        ("GET", "storage", ""),
        ("GET", "backup", ""),
        ("GET", "backup/points", ""),
        ("POST", "backup/points", "{}"),
        ("POST", "backup/verify", "{}"),
        ("POST", "backup/restore", r#"{"topic": "t"}"#),
        ("GET", "connectors/0/c", ""),
        ("PUT", "connectors/0/c", "{}"),
        ("POST", "connectors/0", r#"{"name": "c", "config": {}}"#),
    ] {
        assert_eq!(api(&broker, method, path, body).status, 403, "{method} {path}");
    }
    let doctor = ottla().args(["doctor", "--read-only", "-b", &broker.address]).output().unwrap().stdout;
    assert!(String::from_utf8(doctor).unwrap().contains("stalled queues were not checked on broker"));
    assert!(!broker.log().contains("remove nodes"), "{}", broker.log());
}

#[test]
fn settings_of_brokers_and_groups_are_changed_and_reset() {
    let broker = BrokerProcess::start(&[]);
    let own = format!("brokers/{}/settings", api_json(&broker, "GET", "me", "")["node_id"]);
    let cluster_wide = format!("{own}?cluster=true");
    for (path, name, value, expected) in [
        (&*cluster_wide, "message.max.bytes", json!("2000000"), json!(["2000000", "cluster"])),
        (&own, "message.max.bytes", json!("3000000"), json!(["3000000", "broker"])),
        (&own, "message.max.bytes", Value::Null, json!(["2000000", "cluster"])),
        ("groups/g/settings", "share.delivery.count.limit", json!("3"), json!(["3", "group"])),
        ("groups/g/settings", "share.delivery.count.limit", Value::Null, json!(["5", "default"])),
    ] {
        let changed = api_json(&broker, "PATCH", path, &json!({ name: value }).to_string());
        let found =
            changed["settings"].as_array().expect("settings").iter().find(|entry| entry["name"] == name).unwrap();
        assert_eq!(json!([found["value"], found["source"]]), expected, "{path}");
    }
    for (path, body) in [
        (&*own, r#"{"node.id": "7"}"#),
        (&own, r#"{"retention.ms": "1"}"#),
        ("groups/g/settings", r#"{"share.delivery.count.limit": "x"}"#),
    ] {
        assert_eq!(api(&broker, "PATCH", path, body).status, 400, "{body}");
    }
}

#[tokio::test]
async fn storage_names_the_replica_in_which_the_scrubber_found_corruption() {
    let broker = BrokerProcess::start(&["ottla.log.scrub.interval.ms=1000"]);
    api(&broker, "POST", "topics", r#"{"name": "t", "partitions": 1}"#);
    for value in ["needle", "other"] {
        assert_eq!(api(&broker, "POST", "topics/t/messages", &json!({ "value": value }).to_string()).status, 200);
    }
    let status = || api_json(&broker, "GET", "storage", "")["brokers"][0]["status"].clone();
    until_equal(true, async || status()["last_pass_ms"].is_i64()).await;
    assert_eq!(status()["replicas"], json!([]));
    let path = broker.data_dir().join("t-0/00000000000000000000.log");
    let position = std::fs::read(&path).unwrap().windows(6).position(|bytes| bytes == b"needle").unwrap();
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"N", position as u64).unwrap();
    file.sync_all().unwrap();
    until_equal(json!([{ "topic": "t", "partition": 0, "state": "corrupt" }]), async || status()["replicas"].clone())
        .await;
    assert_eq!(status()["corruptions"], 1);
}
