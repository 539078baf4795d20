//! The console's API never presents a partial or stale result as complete while brokers are down.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use test_support::broker_process::DEADLINE;
use test_support::http_client::{HttpResponse, send};
use tokio::time::{Duration, Instant, sleep};

use crate::test_cluster::{TestCluster, create_assigned_topic, create_topic};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

fn api(nodes: &TestCluster, method: &str, path: &str, body: &str) -> HttpResponse {
    send(&nodes.up[&1].http_address(), method, &format!("/api/{path}"), body)
}

/// Sends a GET request and parses the last line of the response. For a search, that line is the summary; any other
/// response has only one line.
fn get(nodes: &TestCluster, path: &str) -> Value {
    serde_json::from_str(api(nodes, "GET", path, "").body.lines().last().unwrap()).unwrap()
}

async fn poll_until(nodes: &TestCluster, path: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
    let started = Instant::now();
    loop {
        let response = get(nodes, path);
        if is_ready(&response) {
            return response;
        }
        assert!(started.elapsed() < DEADLINE, "[timeout] {path}: {response}");
        sleep(POLL_INTERVAL).await;
    }
}

/// Sends a POST request, retrying while the leaders and coordinators of new topics are starting.
async fn post(nodes: &TestCluster, path: &str, body: Value) {
    let started = Instant::now();
    loop {
        let response = api(nodes, "POST", path, &body.to_string());
        if response.status == 200 {
            return;
        }
        assert!(started.elapsed() < DEADLINE, "[timeout] {path}: {}", response.body);
        sleep(POLL_INTERVAL).await;
    }
}

fn find<'a>(list: &'a Value, field: &str, value: impl Into<Value>) -> &'a Value {
    let value = value.into();
    list.as_array().unwrap().iter().find(|row| row[field] == value).unwrap_or_else(|| panic!("no {value} in {list}"))
}

/// Creates `orders` with one unreplicated partition on each broker and a record in each. Returns the partition of broker 3.
async fn create_orders(nodes: &TestCluster) -> i64 {
    create_assigned_topic(&nodes.client().await, "orders", &[&[2], &[3], &[1]]).await;
    for partition in 0..3 {
        post(nodes, "topics/orders/messages", json!({ "value": "needle", "partition": partition })).await;
    }
    find(&get(nodes, "topics/orders")["partitions"], "leader", 3)["partition"].as_i64().unwrap()
}

/// Kills broker 3, and waits until broker 1 has learned that from the controller.
async fn kill_broker_3(nodes: &mut TestCluster) {
    nodes.kill(3);
    let is_settled = |cluster: &Value| cluster["stale"] == false && find(&cluster["nodes"], "id", 3)["fenced"] == true;
    poll_until(nodes, "cluster", is_settled).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn searches_exports_and_totals_report_an_offline_partition() {
    let mut nodes = TestCluster::start(3, &[]);
    let lost = create_orders(&nodes).await;
    create_topic(&nodes.client().await, "replicated", 2, 3).await;
    post(&nodes, "groups/g/offsets", json!({ "to": "earliest", "topic": "orders" })).await;
    let search = "topics/orders/messages?contains=needle";
    assert_eq!(get(&nodes, search)["end"], json!({ "scanned": 3, "complete": true }));
    assert_eq!(get(&nodes, "topics/orders/groups")["groups"][0]["lag"], 3);
    let topics = poll_until(&nodes, "topics", |list| find(&list["topics"], "name", "replicated")["bytes"] == 0).await;
    assert_eq!(find(&topics["topics"], "name", "orders")["written"], 3);

    kill_broker_3(&mut nodes).await;
    for (query, scanned) in [(String::new(), 2), ("&since_ms=1".to_owned(), 2), (format!("&partition={lost}"), 0)] {
        let expected = json!({ "scanned": scanned, "complete": false, "unavailable_partitions": [lost] });
        poll_until(&nodes, &format!("{search}{query}"), |last| last["end"] == expected).await;
    }
    for format in ["csv", "jsonl"] {
        let export = api(&nodes, "GET", &format!("{search}&format={format}"), "");
        assert_eq!(export.status, 503, "{}", export.body);
        assert!(export.body.contains(&format!("partition {lost} of topic orders is unavailable")), "{}", export.body);
    }
    let available = api(&nodes, "GET", &format!("{search}&format=csv&partition={}", (lost + 1) % 3), "");
    assert_eq!((available.status, available.body.lines().count()), (200, 2), "{}", available.body);

    let is_lower_bound = |row: &Value| row["lag"].is_null() && row["lag_at_least"] == 2;
    let group = poll_until(&nodes, "groups/g?behind=true", is_lower_bound).await;
    assert!(group["behind_ms"].is_null(), "{group}");
    assert_eq!(find(&group["partitions"], "partition", lost)["available"], false);
    for path in ["groups?lag=true", "topics/orders/groups"] {
        poll_until(&nodes, path, |list| list["complete"] == true && is_lower_bound(&list["groups"][0])).await;
    }
    assert!(is_lower_bound(&get(&nodes, "lag")["topics"]["orders"]));
    let history = get(&nodes, "groups/g/history");
    assert_eq!(history["complete"], false, "{history}");
    assert!(history["moments"].as_array().unwrap().iter().all(|moment| moment["lag"].is_null()), "{history}");

    let topics = get(&nodes, "topics");
    let summary = |name: &str| {
        let row = find(&topics["topics"], "name", name);
        json!([row["offline_partitions"], row["under_replicated_partitions"], row["bytes"], row["written"]])
    };
    assert_eq!((summary("orders"), summary("replicated")), (json!([1, 0, null, null]), json!([0, 2, 0, 0])));
    let findings = get(&nodes, "cluster")["findings"].to_string();
    assert!(findings.contains("replicated-0, replicated-1, __consumer_offsets-0"), "{findings}");

    nodes.restart_all();
    poll_until(&nodes, search, |last| last["end"] == json!({ "scanned": 3, "complete": true })).await;
    poll_until(&nodes, "groups/g", |group| group["lag"] == 3 && group.get("lag_at_least").is_none()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_is_aborted_when_a_partition_is_lost_midway() {
    let mut nodes = TestCluster::start(3, &[]);
    create_orders(&nodes).await;
    // Start an export that waits for the next record, so that it is still running when the broker dies.
    let mut export = TcpStream::connect(nodes.up[&1].http_address()).unwrap();
    export.set_read_timeout(Some(DEADLINE)).unwrap();
    let target = "/api/topics/orders/messages?from=now&limit=1&format=csv";
    write!(export, "GET {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut status = [0; 12];
    export.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");

    kill_broker_3(&mut nodes).await;
    let partition = find(&get(&nodes, "topics/orders")["partitions"], "leader", 1)["partition"].clone();
    post(&nodes, "topics/orders/messages", json!({ "value": "new", "partition": partition })).await;
    nodes.up[&1].await_line(&["record export aborted", "of topic orders is unavailable"]);
    let mut rest = Vec::new();
    // Ignore a read error, because the server may reset the connection.
    let _ = export.read_to_end(&mut rest);
    assert!(!rest.ends_with(b"\r\n0\r\n\r\n"), "the export ended normally: {}", String::from_utf8_lossy(&rest));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_group_list_reports_a_missing_coordinator() {
    let mut nodes = TestCluster::start(3, &["offsets.topic.replication.factor=1", "offsets.topic.num.partitions=3"]);
    create_topic(&nodes.client().await, "events", 1, 3).await;
    post(&nodes, "topics/events/messages", json!({ "value": "v" })).await;
    // These group names have consecutive hash codes, so each broker coordinates one of the groups.
    for group in ["a", "b", "c"] {
        post(&nodes, &format!("groups/{group}/offsets"), json!({ "to": "earliest", "topic": "events" })).await;
    }
    let before = poll_until(&nodes, "groups?lag=true", |list| list["complete"] == true).await;
    let lost = find(&before["groups"], "coordinator", 3)["id"].as_str().unwrap();

    kill_broker_3(&mut nodes).await;
    for path in ["groups", "groups?lag=true", "topics/events/groups"] {
        let list = poll_until(&nodes, path, |list| list["groups"].as_array().unwrap().len() == 2).await;
        assert_eq!((&list["complete"], &list["unavailable_coordinators"]), (&json!(false), &json!(1)), "{list}");
    }
    let lag = poll_until(&nodes, "lag", |lag| lag["topics"]["events"]["lag_at_least"] == 1).await;
    assert!(lag["complete"] == false && lag["topics"]["events"]["lag"].is_null(), "{lag}");
    assert_eq!(api(&nodes, "GET", &format!("groups/{lost}"), "").status, 503);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_quorum_the_metadata_is_marked_stale() {
    let mut nodes = TestCluster::start(3, &[]);
    create_orders(&nodes).await;
    let healthy = |cluster: &Value| cluster["stale"] == false && cluster["unreachable_brokers"] == json!([]);
    poll_until(&nodes, "cluster", healthy).await;
    assert_eq!(get(&nodes, "brokers/2/settings")["id"], 2);

    nodes.kill(2);
    nodes.kill(3);
    poll_until(&nodes, "me", |me| me["stale"] == true).await;
    let cluster = get(&nodes, "cluster");
    assert_eq!(cluster["stale"], true, "{cluster}");
    for id in [2, 3] {
        let node = find(&cluster["nodes"], "id", id);
        assert!(node["in_service"] == false && node["reachable"] == false, "{cluster}");
        // The controller may have fenced the first killed broker before the second one died.
        let is_listed_unreachable = cluster["unreachable_brokers"].as_array().unwrap().contains(&json!(id));
        assert!(is_listed_unreachable || node["fenced"] == true, "{cluster}");
    }
    assert_eq!(find(&cluster["findings"], "check", "metadata")["level"], "fail");
    let is_ok_finding = |finding: &Value| finding["level"] == "ok" && finding["check"] != "disk";
    assert!(!cluster["findings"].as_array().unwrap().iter().any(is_ok_finding), "{cluster}");

    let topics = get(&nodes, "topics");
    let offline = find(&topics["topics"], "name", "orders")["offline_partitions"].as_i64();
    assert!(topics["stale"] == true && offline >= Some(2), "{topics}");
    assert_eq!(get(&nodes, "groups")["complete"], false);
    assert_eq!(get(&nodes, "topics/orders/messages")["end"]["complete"], false);
    assert_eq!(api(&nodes, "GET", "topics/orders/messages?format=csv", "").status, 503);
    assert_eq!(api(&nodes, "GET", "brokers/2/settings", "").status, 503);
}
