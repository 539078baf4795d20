//! No Schema Registry request can stop the broker or block other users' registrations.

use client::Connection;
use protocol::ErrorCode;
use protocol::messages::CreateAclsRequest;
use protocol::messages::create_acls::AclCreation;
use serde_json::json;
use test_support::broker_process::BrokerProcess;
use test_support::http_client::send;

#[test]
fn deeply_nested_and_empty_schemas_are_rejected() {
    let broker = BrokerProcess::start(&["offsets.topic.num.partitions=1"]);
    let address = broker.registry_address();
    let post =
        |path, text: &str| send(&address, "POST", path, &json!({"schemaType": "PROTOBUF", "schema": text}).to_string());
    let groups = format!("message A{{{}{}}}", "optional group G=1{".repeat(5000), "}".repeat(5000));
    for text in [&groups, "// nothing yet\n"] {
        for path in ["/compatibility/subjects/s/versions", "/subjects/s/versions"] {
            assert_eq!(post(path, text).status, 422, "{path}");
        }
    }
    let recursive_map_entry = "syntax = 'proto3'; message E { option map_entry = true; string key = 1; E value = 2; }";
    assert!(post("/subjects/s/versions", recursive_map_entry).body.contains("\"id\":1,"));
    assert_eq!(post("/compatibility/subjects/s/versions", recursive_map_entry).body, r#"{"is_compatible":true}"#);
}

#[tokio::test]
async fn topic_permissions_do_not_allow_importing_schema_ids() {
    const CLUSTER: i8 = 4;
    const ALTER: i8 = 7;
    const DENY: i8 = 2;
    let broker = BrokerProcess::start(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
        "offsets.topic.num.partitions=1",
    ]);
    let address = broker.registry_address();
    let status = |method, path, body: serde_json::Value| send(&address, method, path, &body.to_string()).status;
    assert_eq!(status("PUT", "/mode/a-value", json!({"mode": "IMPORT"})), 200);
    assert_eq!(status("POST", "/subjects/a-value/versions", json!({"schema": "\"int\"", "id": i32::MAX})), 200);

    // Once the cluster resource has an ACL, all other operations on it are denied. Topics still have no ACLs.
    let acl = AclCreation {
        resource_type: CLUSTER,
        resource_name: "kafka-cluster".into(),
        resource_pattern_type: 3,
        principal: "User:*".into(),
        host: "*".into(),
        operation: ALTER,
        permission_type: DENY,
    };
    let connection = Connection::connect(&broker.address, "test").await.unwrap();
    let created = connection.send(&CreateAclsRequest { creations: vec![acl] }).await.unwrap();
    assert_eq!(created.results[0].error_code, ErrorCode::NONE);

    assert_eq!(status("POST", "/subjects/a-value/versions", json!({"schema": "\"long\"", "id": 7})), 403);
    assert_eq!(status("PUT", "/mode/b-value", json!({"mode": "IMPORT"})), 403);
    assert_eq!(status("PUT", "/mode/b-value", json!({"mode": "READWRITE"})), 200);
    assert_eq!(status("POST", "/subjects/b-value/versions", json!({"schema": "\"long\""})), 200);
}
