//! The Schema Registry is consistent across brokers and survives the loss of any broker.

use std::collections::BTreeSet;

use test_support::http_client::{get, send};

use crate::test_cluster::TestCluster;

/// The address of a broker's Schema Registry.
fn registry_address(nodes: &TestCluster, id: i32) -> String {
    format!("{}:8081", nodes.host(id))
}

/// The first registration arrives while most brokers are down and the schemas topic does not exist. It must wait for
/// them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_registry_write_waits_for_other_brokers() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    assert_eq!(get(&registry_address(&nodes, 3), "/subjects").body, "[]");
    nodes.kill(1);
    nodes.kill(2);
    let url = registry_address(&nodes, 3);
    let writes = ["/config/a", "/config"].map(|target| {
        let url = url.clone();
        std::thread::spawn(move || send(&url, "PUT", target, r#"{"compatibility":"FULL"}"#))
    });
    nodes.restart_all();
    for write in writes {
        let response = write.join().unwrap();
        assert_eq!((response.status, response.body.as_str()), (200, r#"{"compatibility":"FULL"}"#));
    }
}

/// Registers a new schema under `subject` and returns its ID.
pub(crate) fn register(nodes: &TestCluster, broker: i32, subject: &str, number: usize) -> u64 {
    let body = format!(r#"{{"schema":"{{\"type\":\"fixed\",\"name\":\"F{number}\",\"size\":1}}"}}"#);
    let response = send(&registry_address(nodes, broker), "POST", &format!("/subjects/{subject}/versions"), &body);
    assert_eq!(response.status, 200, "{}", response.body);
    let response: serde_json::Value = serde_json::from_str(&response.body).unwrap();
    response["id"].as_u64().unwrap()
}

/// Associates a topic with a key schema and a value schema, which takes two writes.
fn associate(nodes: &TestCluster, broker: i32, topic: &str) {
    let association = |kind, schema| serde_json::json!({"associationType": kind, "schema": {"schema": schema}});
    let associations = [association("key", r#""int""#), association("value", r#""long""#)];
    let body = serde_json::json!({"resourceName": topic, "resourceNamespace": "n", "associations": associations});
    let target = format!("/associations/resources/{topic}");
    let response = send(&registry_address(nodes, broker), "PUT", &target, &body.to_string());
    assert_eq!(response.status, 200, "{}", response.body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schemas_are_visible_on_all_brokers_and_survive_failover() {
    let mut nodes = TestCluster::start(3, &["min.insync.replicas=2"]);
    let mut ids = BTreeSet::new();
    for round in 0..9 {
        let broker = round % 3 + 1;
        let id = register(&nodes, broker as i32, &format!("s{round}"), round);
        assert!(ids.insert(id), "id {id} was assigned twice");
        for other in 1..=3 {
            let found = get(&registry_address(&nodes, other), &format!("/schemas/ids/{id}"));
            assert!(found.body.contains(&format!("F{round}")), "broker {other} lacks {id}: {}", found.body);
            let subjects = get(&registry_address(&nodes, other), "/subjects").body;
            assert!(subjects.contains(&format!("\"s{round}\"")), "broker {other} lists {subjects}");
        }
    }
    for dead in 1..=3 {
        let other = dead % 3 + 1;
        associate(&nodes, other, &format!("t{dead}"));
        nodes.kill(dead);
        let number = 100 + dead as usize;
        let id = register(&nodes, other, &format!("after{dead}"), number);
        assert!(ids.insert(id), "id {id} was assigned twice");
        // Registering the same schema again returns the same ID.
        assert_eq!(register(&nodes, other, &format!("after{dead}"), number), id);
        assert_eq!(get(&registry_address(&nodes, other), "/subjects").body.matches("\"s").count(), 9);
        let associations = get(&registry_address(&nodes, other), "/associations/resources/n/-").body;
        assert_eq!(associations.matches("STRONG").count(), 2 * dead as usize, "{associations}");
        nodes.restart_all();
        nodes.until_in_sync(other, "_schemas").await;
    }
}
