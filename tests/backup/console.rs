//! The console's routes for the backup and tiered storage, and the JSON output of `ottla backup`.

use serde_json::{Value, json};
use test_support::backup::{TIERED, await_eviction, run, try_run, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::fake_s3::Mode;
use test_support::http_client::send;
use test_support::topics::create_topic;

use crate::fixture::*;

/// Returns the last line of the response.
fn api(broker: &BrokerProcess, method: &str, path: &str, body: Value) -> Value {
    let body = if method == "GET" { String::new() } else { body.to_string() };
    let response = send(&broker.http_address(), method, &format!("/api/{path}"), &body).body;
    serde_json::from_str(response.lines().last().unwrap()).unwrap()
}

fn take_point(broker: &BrokerProcess) -> Value {
    let after_ms = api(broker, "POST", "backup/points", json!({}))["after_ms"].as_i64().unwrap();
    let newest = || api(broker, "GET", "backup/points", Value::Null)["points"][0].clone();
    wait_until("there is a new point", || {
        let status = api(broker, "GET", "backup", Value::Null);
        status["newest_point_ms"].as_i64() > Some(after_ms) && newest()["time_ms"] == status["newest_point_ms"]
    });
    newest()
}

#[tokio::test]
async fn a_point_is_taken_verified_and_restored() {
    let (_store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "orders", 1, &[("retention.ms", "-1")]).await;
    produce(&cluster, "orders", 0, 0..10).await;
    run(&broker.address, "backup now");
    let earlier = take_point(&broker);
    produce(&cluster, "orders", 0, 10..30).await;
    let time: Value = serde_json::from_str(&run(&broker.address, "backup now -o json")).unwrap();
    assert_eq!(time["generation"], earlier["generation"]);
    for (time_ms, records) in [(&earlier["time_ms"], 10), (&Value::Null, 30)] {
        let end = &api(&broker, "POST", "backup/verify", json!({ "time_ms": time_ms }))["end"];
        assert_eq!(json!([end["intact"], end["records"]]), json!([true, records]), "{end}");
    }
    let restore = |name: Value| {
        api(&broker, "POST", "backup/restore", json!({ "topic": "orders", "as": name, "time_ms": earlier["time_ms"] }))
    };
    assert_eq!(restore(Value::Null)["error"], "TOPIC_ALREADY_EXISTS");
    assert_eq!(restore(json!("copy")), json!({ "name": "copy", "time_ms": earlier["time_ms"] }));
    wait_until("the topic is restored", || api(&broker, "GET", "backup", Value::Null)["restoring_topics"] == json!([]));
    assert_records(&cluster, "copy", 0..10).await;
    assert!(run(&broker.address, "backup restore-topic orders --as second -o json").contains(r#""name": "second""#));
}

#[tokio::test]
async fn tiered_sizes_are_shown_and_a_lost_object_fails_the_verification() {
    let (store, url) = store();
    let (broker, cluster) = start(&url, &[]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    produce(&cluster, "events", 0, 0..300).await;
    await_eviction(&broker, "events");
    run(&broker.address, "backup now");
    let topic = &api(&broker, "GET", "storage", Value::Null)["tiered_topics"][0];
    assert!(topic["local_bytes"] == 0 && topic["tiered_bytes"].as_i64() > Some(3_000_000), "{topic}");
    assert_eq!(
        api(&broker, "GET", "topics/events", Value::Null)["partitions"][0]["tiered_bytes"],
        topic["tiered_bytes"]
    );

    store.remove(&first_slice(&store));
    let tool: Value = serde_json::from_slice(&try_run(&broker.address, "backup verify -o json", "").stdout).unwrap();
    for end in [&api(&broker, "POST", "backup/verify", json!({}))["end"], &tool] {
        assert_eq!(
            json!([end["intact"], end["damage"][0]["topic"], end["damage"][0]["first_offset"]]),
            json!([false, "events", 0]),
            "{end}"
        );
    }
    store.set_mode(Mode::Denying);
    assert!(api(&broker, "POST", "backup/verify", json!({}))["error"].is_string(), "no verdict without the bucket");
}
