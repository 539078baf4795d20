//! The built-in Schema Registry: durability, and protection against accidental data loss.

use std::process::Command;

use test_support::binary_under_test::{ottla_path, run_to_completion};
use test_support::broker_process::BrokerProcess;
use test_support::http_client::{get, send};

const SCHEMA: &str = r#"{"schema":"\"string\""}"#;

/// Runs a Kafka-compatible tool and returns its output.
fn run_tool(broker: &BrokerProcess, args: &[&str]) -> String {
    let output = Command::new(ottla_path()).args(args).args(["--bootstrap-server", &broker.address]).output().unwrap();
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[test]
fn schemas_survive_crash_and_schemas_topic_is_protected() {
    let broker = BrokerProcess::start(&["offsets.topic.num.partitions=1"]);
    assert_eq!(get(&broker.registry_address(), "/subjects").body, "[]");
    assert!(!run_tool(&broker, &["kafka-topics", "--list"]).contains("_schemas"), "reads do not create the topic");
    let first = send(&broker.registry_address(), "POST", "/subjects/a-value/versions", SCHEMA);
    assert!(first.status == 200 && first.body.contains("\"id\":1"), "{}", first.body);
    let association = r#"{"resourceName":"t","resourceNamespace":"n","associations":[{"subject":"a-value"}]}"#;
    assert_eq!(send(&broker.registry_address(), "PUT", "/associations/resources/id", association).status, 200);
    let associations = get(&broker.registry_address(), "/associations/resources/-/t").body;
    assert!(associations.contains("a-value"), "{associations}");

    let broker = broker.restart();
    assert_eq!(get(&broker.registry_address(), "/associations/resources/-/t").body, associations);
    let known = send(&broker.registry_address(), "POST", "/subjects/a-value/versions", SCHEMA);
    assert_eq!(known.body, first.body);
    let next = send(&broker.registry_address(), "POST", "/subjects/a-value/versions", r#"{"schema":"\"bytes\""}"#);
    assert!(next.body.contains("\"id\":2"), "{}", next.body);

    let deleted = run_tool(&broker, &["kafka-topics", "--delete", "--topic", "_schemas"]);
    assert!(deleted.contains("ottla.registry.listener=none"), "{deleted}");
    let alter = ["kafka-configs", "--alter", "--entity-type", "topics", "--entity-name", "_schemas"];
    for change in [["--add-config", "cleanup.policy=delete"], ["--delete-config", "cleanup.policy"]] {
        let altered = run_tool(&broker, &[&alter[..], &change].concat());
        assert!(altered.contains("must retain schemas indefinitely"), "{altered}");
    }
    assert_eq!(get(&broker.registry_address(), "/subjects/a-value/versions").body, "[1,2]");
}

/// Sends one record with the console producer and returns the tool's output.
fn produce(broker: &BrokerProcess, topic: &str, value: &str) -> String {
    let args = ["kafka-console-producer", "--topic", topic, "--bootstrap-server", &broker.address];
    let mut tool = Command::new(ottla_path());
    tool.args(args);
    let output = run_to_completion(tool, value);
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[test]
fn topic_schema_validation_rejects_unregistered_ids() {
    let broker = BrokerProcess::start(&["offsets.topic.num.partitions=1"]);
    let config = "confluent.value.schema.validation=true";
    let created = run_tool(&broker, &["kafka-topics", "--create", "--topic", "orders", "--config", config]);
    assert!(created.contains("Created topic orders"), "{created}");
    let plain = produce(&broker, "orders", "no schema\n");
    assert!(plain.contains("does not start with a schema id"), "{plain}");
    broker.await_line(&["schema validation rejected records for orders", "use a Schema Registry serializer"]);
    let unknown = produce(&broker, "orders", "\0\0\0\0\u{1}\u{2}a\n");
    assert!(unknown.contains("the schema id of the value is not registered for orders"), "{unknown}");
    assert_eq!(send(&broker.registry_address(), "POST", "/subjects/orders-value/versions", SCHEMA).status, 200);
    let known = produce(&broker, "orders", "\0\0\0\0\u{1}\u{2}a\n");
    assert!(!known.contains("schema"), "{known}");
    let offsets = run_tool(&broker, &["kafka-get-offsets", "--topic", "orders"]);
    assert!(offsets.contains("orders:0:1"), "{offsets}");

    run_tool(&broker, &["kafka-topics", "--create", "--topic", "returns", "--config", config]);
    assert!(produce(&broker, "returns", "\0\0\0\0\u{1}\u{2}a\n").contains("is not registered for returns"));
    let association = r#"{"resourceName": "returns", "resourceNamespace": "prod", "resourceId": "1",
        "associations": [{"associationType": "value", "subject": "orders-value"}]}"#;
    assert_eq!(send(&broker.registry_address(), "POST", "/associations", association).status, 200);
    let associated = produce(&broker, "returns", "\0\0\0\0\u{1}\u{2}a\n");
    assert!(!associated.contains("schema"), "{associated}");
    assert!(produce(&broker, "returns", "\0\0\0\0\u{2}\u{2}a\n").contains("is not registered for returns"));
}
