//! `-o json` on the commands that change something or work offline.

use serde_json::{Value, json};
use test_support::binary_under_test::run_to_completion;
use test_support::tool_broker::ToolBroker;

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[test]
fn standard_output_is_one_json_document_with_the_result() {
    let broker = ToolBroker::start(&["--set", AUTHORIZER, "--set", "super.users=User:ANONYMOUS"]);
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("int.avsc"), r#""int""#).unwrap();
    std::fs::write(directory.path().join("long.avsc"), r#""long""#).unwrap();
    for (line, code, pointer, expected) in [
        ("healthcheck", 0, "/healthy", json!(true)),
        ("topic create t -p 1", 0, "/partitions", json!(1)),
        ("topic create t --if-not-exists", 0, "/created", json!(false)),
        ("topic grow t -p 2", 0, "/partitions", json!(2)),
        ("topic alter t -p 3 -c retention.ms=-1 -r 1", 0, "/configs/retention.ms", json!("-1")),
        ("produce t -p 1", 0, "/records", json!(2)),
        ("topic purge t", 0, "/1", json!({"topic": "t", "partition": 1, "first_offset": 2})),
        ("config set --topic t retention.ms=1d", 0, "/changed", json!(["retention.ms"])),
        ("config unset --topic t retention.ms", 0, "/changed", json!(["retention.ms"])),
        ("group reset g --topic t --to earliest", 0, "/no-such-field", Value::Null),
        ("group delete-offsets g t:1", 0, "", json!([{"topic": "t", "partition": 1}])),
        ("group delete missing g", 1, "", json!([{"group": "g"}])),
        ("user create alice", 0, "/name", json!("alice")),
        ("acl allow alice read topic:t", 0, "/0/resource", json!("topic:t")),
        ("acl check alice write topic:t", 1, "/0/allowed", json!(false)),
        ("acl check ANONYMOUS write topic:t", 0, "/0/allowed", json!(true)),
        ("acl remove alice", 0, "/0/operation", json!("read")),
        ("user delete alice", 0, "", json!([{"name": "alice"}])),
        ("quota set --user * producer-byte-rate=1KiB", 0, "/limits/producer_byte_rate", json!(1024.0)),
        ("quota unset --user * producer-byte-rate", 0, "/entity", json!({"user": null})),
        ("snippet kcat", 0, "/client", json!("kcat")),
        ("schema register s int.avsc", 0, "/id", json!(1)),
        ("schema diff s long.avsc", 0, "/forward_compatible", json!(false)),
        ("schema export saved", 0, "/versions", json!(1)),
        ("schema import saved", 0, "/versions", json!({"imported": 0, "existing": 1})),
        ("schema delete s", 0, "/versions", json!([1])),
        ("cert server", 0, "/files/pem", json!("certs/server.pem")),
        ("cert client bob", 0, "/common_name", json!("bob")),
        ("cluster remove 9 --if-present", 0, "/state", json!("unchanged")),
        ("topic delete t gone --if-exists", 0, "/1", json!({"name": "gone", "deleted": false})),
    ] {
        let mut command = broker.tool(&line.split(' ').chain(["-o", "json"]).collect::<Vec<_>>());
        command.current_dir(&directory);
        let output = run_to_completion(command, "a\nb\n");
        let printed: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{line}: {output:?}"));
        let found = printed.pointer(pointer).unwrap_or(&Value::Null);
        assert_eq!((output.status.code(), found), (Some(code), &expected), "{line}: {printed}");
    }
}
