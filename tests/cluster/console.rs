//! The console of any broker can read and write data on the other brokers.

use test_support::http_client::{HttpResponse, send};

use crate::test_cluster::{TestCluster, create_topic};

/// Calls the console API as a local browser would.
fn api(nodes: &TestCluster, id: i32, method: &str, path: &str, body: &str) -> HttpResponse {
    send(&nodes.up[&id].http_address(), method, &format!("/api/{path}"), body)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_reads_and_writes_partitions_on_other_brokers() {
    let nodes = TestCluster::start(3, &[]);
    create_topic(&nodes.client().await, "spread", 6, 1).await;
    for partition in 0..6 {
        let body = format!(r#"{{"value": "in {partition}", "partition": {partition}}}"#);
        let written = api(&nodes, 1, "POST", "topics/spread/messages", &body);
        assert_eq!(written.status, 200, "{}", written.body);
    }
    for id in 1..=3 {
        let records = api(&nodes, id, "GET", "topics/spread/messages", "").body;
        for partition in 0..6 {
            assert!(records.contains(&format!("\"text\":\"in {partition}\"")), "broker {id}: {records}");
        }
        let health = api(&nodes, id, "GET", "cluster", "").body;
        assert_eq!(health.matches("\"in_service\":true").count(), 3, "broker {id}: {health}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn console_on_any_broker_shows_group_lag_and_resets_offsets() {
    let nodes = TestCluster::start(3, &[]);
    create_topic(&nodes.client().await, "spread", 6, 1).await;
    for partition in 0..6 {
        let body = format!(r#"{{"value": "in {partition}", "partition": {partition}}}"#);
        assert_eq!(api(&nodes, 1, "POST", "topics/spread/messages", &body).status, 200);
    }
    for (id, to, lag) in [(1, "earliest", 6), (2, "latest", 0), (3, "earliest", 6)] {
        let reset = api(&nodes, id, "POST", "groups/g/offsets", &format!(r#"{{"to": "{to}", "topic": "spread"}}"#));
        assert_eq!(reset.status, 200, "broker {id}: {}", reset.body);
        for id in 1..=3 {
            let group: serde_json::Value =
                serde_json::from_str(&api(&nodes, id, "GET", "groups/g?behind=true", "").body).unwrap();
            assert_eq!((&group["lag"], &group["state"]), (&lag.into(), &"Empty".into()), "broker {id}: {group}");
            let lagging = group["partitions"].as_array().unwrap().iter().filter(|partition| partition["lag"] == 1);
            assert_eq!(
                lagging.filter(|partition| partition["behind_ms"].is_u64()).count(),
                lag,
                "broker {id}: {group}"
            );
            let listed = api(&nodes, id, "GET", "groups?lag=true", "").body;
            assert!(listed.contains(&format!(r#""lag":{lag}"#)), "broker {id}: {listed}");
        }
    }
    let history: serde_json::Value = serde_json::from_str(&api(&nodes, 1, "GET", "groups/g/history", "").body).unwrap();
    let lags: Vec<_> = history["moments"].as_array().unwrap().iter().map(|moment| &moment["lag"]).collect();
    assert_eq!(
        (lags[0], lags[lags.len() - 1]),
        (&serde_json::Value::Null, &6.into()),
        "the group did not exist an hour ago"
    );
    assert_eq!(api(&nodes, 2, "DELETE", "groups/g", "").status, 200);
    assert_eq!(api(&nodes, 3, "GET", "groups/g", "").status, 404);
}
