//! The schema tools against a broker's registry, and records that carry a schema ID.

use std::fs;
use std::time::{Duration, Instant};

use serde_json::json;
use tempfile::TempDir;
use test_support::http_client;
use test_support::tool_broker::ToolBroker;

const SCHEMA_WITH_ID: &str =
    r#"{"type": "record", "name": "Order", "namespace": "com.acme", "fields": [{"name": "id", "type": "long"}]}"#;
const SCHEMA_WITH_ID_AND_NOTE: &str = r#"{"type": "record", "name": "Order", "namespace": "com.acme", "fields": [{"name": "id", "type": "long"},
    {"name": "note", "type": "string"}]}"#;

/// A temporary directory for schema files.
struct SchemaFiles(TempDir);

impl SchemaFiles {
    fn new() -> SchemaFiles {
        SchemaFiles(tempfile::tempdir().unwrap())
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.0.path().join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }
}

#[test]
fn schemas_are_registered_listed_shown_and_checked() {
    let (broker, files) = (ToolBroker::start(&[]), SchemaFiles::new());
    let (id, note) = (files.write("id.avsc", SCHEMA_WITH_ID), files.write("note.avsc", SCHEMA_WITH_ID_AND_NOTE));
    assert_eq!(broker.run(&["schema", "list"]), "SUBJECT  VERSIONS  TYPE  ID\n");
    let first = broker.run(&["schema", "check", "orders-value", &id]);
    assert_eq!(first, "orders-value has no versions yet, so this schema can be registered as its first version\n");
    assert_eq!(broker.run(&["schema", "register", "orders-value", &id]), "orders-value version 1 has id 1\n");
    let again = broker.run(&["schema", "register", "orders-value", &id, "--normalize"]);
    assert_eq!(again, "orders-value version 1 has id 1\n", "the same schema keeps its id");

    let args = ["schema", "check", "orders-value", &note];
    let output = broker.tool(&args).output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(1), "{stdout}");
    for part in ["version 1: with BACKWARD", "note", "READER_FIELD_MISSING_DEFAULT_VALUE", "to fix: "] {
        assert!(stdout.contains(part), "{part}: {stdout}");
    }
    let error = broker.run_failing(&["schema", "register", "orders-value", &note], "");
    assert!(error.contains("note") && error.contains("to fix"), "{error}");
    let compatible =
        files.write("passes.avsc", &SCHEMA_WITH_ID_AND_NOTE.replace("\"string\"", "\"string\", \"default\": \"\""));
    assert_eq!(
        broker.run(&["schema", "check", "orders-value", &compatible]),
        "the schema is compatible with orders-value\n"
    );
    broker.run(&["schema", "register", "orders-value", &compatible]);
    let proto = files.write("x.proto", "syntax = \"proto3\";\nmessage X {\n  int32 a = 1;\n}\n");
    broker.run(&["schema", "register", "x-value", &proto]);

    let listed = "SUBJECT       VERSIONS  TYPE      ID\norders-value  1-2       AVRO       2\nx-value       1         PROTOBUF   3\n";
    assert_eq!(broker.run(&["schema", "list"]), listed);
    let listed = broker.run_json(&["schema", "list", "-o", "json"]);
    let expected = json!({"name": "orders-value", "versions": [1, 2], "type": "AVRO", "id": 2, "deleted": false});
    assert_eq!(listed[0], expected);

    let shown = broker.run(&["schema", "show", "orders-value", "1"]);
    assert!(shown.starts_with("orders-value  version 1  id 1  AVRO\n{\n  \"type\": \"record\",\n"), "{shown}");
    let raw = broker.run(&["schema", "show", "--id", "1", "--raw"]);
    assert_eq!(raw, format!("{}\n", SCHEMA_WITH_ID.replace(", ", ",").replace(": ", ":")));
    assert!(broker.run(&["schema", "show", "x-value"]).contains("message X {\n  int32 a = 1;\n}\n"));
    let missing = broker.run_failing(&["schema", "show", "nobody"], "");
    assert!(missing.contains("not found") && missing.contains("`ottla schema list`"), "{missing}");
}

#[test]
fn invalid_and_oversized_schemas_are_rejected_quickly() {
    let (broker, files) = (ToolBroker::start(&[]), SchemaFiles::new());
    let started = Instant::now();
    for (name, text, reason) in [
        ("broken.avsc", "{\"type\":".to_owned(), "Invalid schema of type AVRO"),
        ("huge.json", format!("{{\"title\":\"{}\"}}", "x".repeat(1 << 20)), "larger than 1048576 bytes"),
        ("what.txt", "\"int\"".to_owned(), "add --type"),
        ("empty.avsc", " \n".to_owned(), "the file is empty"),
        (
            "import.proto",
            "syntax = \"proto3\"; import \"a.proto\"; message X { A a = 1; }".to_owned(),
            "nor in its references",
        ),
    ] {
        let error = broker.run_failing(&["schema", "register", "s", &files.write(name, &text)], "");
        assert!(error.contains(reason), "{name}: {error}");
    }
    assert!(started.elapsed() < Duration::from_secs(30), "{:?}", started.elapsed());
}

#[test]
fn produce_and_consume_encode_and_decode_with_schemas() {
    let (broker, files) = (ToolBroker::start(&[]), SchemaFiles::new());
    let avro = files.write("id.avsc", SCHEMA_WITH_ID);
    let json = files.write("n.json", r#"{"type": "object", "properties": {"n": {"type": "integer"}}}"#);
    let base = files.write("base.proto", "syntax = \"proto3\"; package b; message Id { int32 n = 1; }");
    let proto = files.write("x.proto", "syntax = \"proto3\"; import \"base.proto\"; message X { b.Id id = 1; }");
    broker.run(&["schema", "register", "base", &base]);
    broker.run(&["schema", "register", "proto-value", &proto, "--reference", "base.proto=base:1"]);
    for (topic, schema, line) in [
        ("avro", avro.as_str(), r#"{"id":7}"#),
        ("json", json.as_str(), r#"{"n":7}"#),
        ("proto", "proto-value:1", r#"{"id":{"n":7}}"#),
    ] {
        broker.run_with_stdin(&["produce", topic, "--schema", schema, "-k", "|"], &format!("key|{line}\n"));
        let read = ["consume", topic, "--from-beginning", "-n", "1", "--print-key"];
        assert_eq!(broker.run(&read), format!("key\t{line}\n"), "{topic}");
        let value = broker.run_json(&["consume", topic, "--from-beginning", "-n", "1", "--json"])["value"].clone();
        assert_eq!(value, json!(line));
        let plain = broker.run(&[&read[..], &["--registry", "none"]].concat());
        assert!(plain.starts_with("key\t\0\0\0\0"), "{plain:?}");
    }
    let mismatch = broker.run_failing(&["produce", "avro", "--schema", "avro-value"], "{\"id\":1}\n{\"id\":\"x\"}\n");
    assert!(mismatch.contains("line 2") && mismatch.contains("id"), "{mismatch}");

    // Values that only resemble Confluent's wire format (a zero byte and a schema ID) are printed unchanged.
    let lookalikes = "\0\0\0\0\u{63}x\n\0\0\n\0\0\0\0\u{1}\n";
    broker.run_with_stdin(&["produce", "looks"], lookalikes);
    let output = broker.tool(&["consume", "looks", "--from-beginning", "-n", "3"]).output().unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), lookalikes);
    assert_eq!(String::from_utf8(output.stderr).unwrap().lines().count(), 1, "one record does not match schema 1");
}

#[test]
fn piped_output_has_readable_decimals_and_keeps_timestamps_as_numbers() {
    let (broker, files) = (ToolBroker::start(&[]), SchemaFiles::new());
    let schema = json!({"type": "record", "name": "Payment", "fields": [
        {"name": "amount", "type": {"type": "bytes", "logicalType": "decimal", "precision": 6, "scale": 2}},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
    ]});
    let schema = files.write("payment.avsc", &schema.to_string());
    let line = "{\"amount\":19.90,\"at\":1700000000001}\n";
    broker.run_with_stdin(&["produce", "payments", "--schema", &schema], line);
    for filter in ["$.amount > 10", "$.at == 1700000000001", "$.at > '2023-11-14'"] {
        assert_eq!(broker.run(&["consume", "payments", "-e", "--filter", filter]), line, "{filter}");
    }
}

#[test]
fn schema_diff_delete_config_and_mode_work() {
    let (broker, files) = (ToolBroker::start(&[]), SchemaFiles::new());
    let (id, note) = (files.write("id.avsc", SCHEMA_WITH_ID), files.write("note.avsc", SCHEMA_WITH_ID_AND_NOTE));
    broker.run(&["schema", "register", "s", &id]);
    let diff = broker.run(&["schema", "diff", "s", &note]);
    assert!(diff.starts_with(&format!("--- s version 1\n+++ {note}\n")), "{diff}");
    assert!(diff.lines().any(|line| line.starts_with("+ ") && line.contains("\"note\"")), "{diff}");
    assert!(diff.contains(&format!("{note} cannot read data written with s version 1\n")), "{diff}");
    assert!(diff.ends_with(&format!("s version 1 can read data written with {note}\n")), "{diff}");

    assert_eq!(broker.run(&["schema", "config", "s"]), "s: BACKWARD (global default)\n");
    assert_eq!(
        broker.run(&["schema", "config", "s", "--set", "forward-transitive"]),
        "s: compatibility level set to FORWARD_TRANSITIVE\n"
    );
    broker.run(&["schema", "register", "s", &note]);
    let level = broker.run_json(&["schema", "config", "s", "-o", "json"]);
    assert_eq!(level, json!({"subject": "s", "value": "FORWARD_TRANSITIVE", "own": true}));
    for _ in 0..2 {
        assert_eq!(broker.run(&["schema", "config", "s", "--unset"]), "s: compatibility level reset to the default\n");
    }
    assert_eq!(broker.run(&["schema", "config", "s"]), "s: BACKWARD (global default)\n");
    let error = broker.run_failing(&["schema", "config", "--set", "sideways"], "");
    assert!(error.contains("Valid values are none, backward"), "{error}");
    assert_eq!(broker.run(&["schema", "mode", "--set", "readonly"]), "all subjects: mode set to READONLY\n");
    let error = broker.run_failing(&["schema", "delete", "s"], "");
    assert!(error.contains("read-only") && error.contains("`ottla schema mode`"), "{error}");
    broker.run(&["schema", "mode", "--set", "readwrite"]);

    assert_eq!(broker.run(&["schema", "diff", "s", "1", "1"]), "s version 1 and s version 1 are identical\n");
    assert_eq!(broker.run(&["schema", "delete", "s", "1"]), "deleted s version 1\n");
    assert_eq!(broker.run(&["schema", "delete", "s", "1", "--permanent"]), "deleted s version 1 permanently\n");
    assert_eq!(broker.run(&["schema", "delete", "s", "--permanent"]), "deleted s version 2 permanently\n");
    let missing = broker.run_failing(&["schema", "delete", "s"], "");
    assert!(missing.contains("not found"), "{missing}");
}

#[test]
fn schema_export_and_import_round_trip_idempotently() {
    let (from, to, files) = (ToolBroker::start(&[]), ToolBroker::start(&[]), SchemaFiles::new());
    let base = files.write("base.proto", "syntax = \"proto3\"; package b; message Id { int32 n = 1; }");
    let proto = files.write("x.proto", "syntax = \"proto3\"; import \"base.proto\"; message X { b.Id id = 1; }");
    let (id, note) = (files.write("id.avsc", SCHEMA_WITH_ID), files.write("note.avsc", SCHEMA_WITH_ID_AND_NOTE));
    from.run(&["schema", "register", "z-base", &base]);
    from.run(&["schema", "register", "a/value", &proto, "--reference", "base.proto=z-base:1"]);
    from.run(&["schema", "config", "s", "--set", "none"]);
    from.run(&["schema", "register", "s", &id]);
    from.run(&["schema", "register", "s", &note]);
    from.run(&["schema", "delete", "s", "1"]);

    let directory = files.0.path().join("out");
    let directory = directory.to_str().unwrap();
    assert_eq!(from.run(&["schema", "export", directory]), format!("exported 4 versions to {directory}\n"));
    let all = ["schema", "export", "-"];
    let exported = from.run(&all);
    assert_eq!(to.run(&["schema", "import", directory]), "imported 4 versions; 0 already existed\n");
    let without_times = |text: &str| text.lines().filter(|line| !line.contains("\"ts\"")).collect::<String>();
    assert_eq!(without_times(&to.run(&all)), without_times(&exported));
    assert_eq!(to.run_with_stdin(&["schema", "import", "-"], &exported), "imported 0 versions; 4 already existed\n");
    let listed = to.run(&["schema", "list", "--deleted"]);
    assert_eq!(listed, from.run(&["schema", "list", "--deleted"]));
    // Registration continues normally after the import.
    assert_eq!(to.run(&["schema", "register", "s", &id]), "s version 3 has id 3\n");

    to.run(&["schema", "delete", "a/value", "--permanent"]);
    to.run(&["schema", "register", "a/value", &id]);
    let error = to.run_failing(&["schema", "import", directory], "");
    assert!(
        error.contains("nothing was imported: a/value version 1 already exists with a different schema"),
        "{error}"
    );
}

fn send_to_registry(broker: &ToolBroker, method: &str, path: &str, body: &str) {
    let response = http_client::send(broker.registry.trim_start_matches("http://"), method, path, body);
    assert!(response.status < 300, "{method} {path}: {}", response.body);
}

fn associate(broker: &ToolBroker, topic: &str, id: &str, association: &serde_json::Value) {
    let body =
        json!({"resourceName": topic, "resourceNamespace": "prod", "resourceId": id, "associations": [association]});
    send_to_registry(broker, "POST", "/associations", &body.to_string());
}

#[test]
fn schema_export_and_import_carry_associations() {
    let (from, to, files) = (ToolBroker::start(&[]), ToolBroker::start(&[]), SchemaFiles::new());
    let (export, import) = (["schema", "export", "-"], ["schema", "import", "-"]);
    for subject in ["shared", "owned"] {
        from.run(&["schema", "register", subject, &files.write("id.avsc", SCHEMA_WITH_ID)]);
    }
    assert!(!from.run(&export).contains("associations"), "earlier releases can read an export without associations");
    // More than one page.
    for number in 0..51 {
        associate(&from, &format!("t{number}"), &format!("id{number}"), &json!({"subject": "shared"}));
    }
    associate(&from, "t1", "id1", &json!({"subject": "owned", "associationType": "key", "lifecycle": "STRONG"}));
    associate(&from, "fixed", "fixed-id", &json!({"schema": {"schema": SCHEMA_WITH_ID}}));

    let directory = files.0.path().join("out");
    let directory = directory.to_str().unwrap();
    let summary = from.run(&["schema", "export", directory]);
    assert_eq!(summary, format!("exported 3 versions and 53 associations to {directory}\n"));
    let summary = to.run(&["schema", "import", directory]);
    assert_eq!(summary, "imported 3 versions; 0 already existed\nimported 53 associations; 0 already existed\n");
    let exported = from.run(&export);
    assert!(exported.contains("\"frozen\": true"), "{exported}");
    let without_times = |text: &str| text.lines().filter(|line| !line.contains("\"ts\"")).collect::<String>();
    assert_eq!(without_times(&to.run(&export)), without_times(&exported));

    send_to_registry(&to, "DELETE", "/associations/resources/id0", "");
    for (id, subject) in [("id0", "other"), ("another-id", "shared")] {
        to.run(&["schema", "register", subject, &files.write("id.avsc", SCHEMA_WITH_ID)]);
        associate(&to, "t0", id, &json!({"subject": subject}));
        let error = to.run_failing(&import, &exported);
        assert!(error.contains(&format!("nothing was imported: topic t0 (resource ID {id}) already has")), "{error}");
        send_to_registry(&to, "DELETE", &format!("/associations/resources/{id}"), "");
    }
    let summary = to.run_with_stdin(&import, &exported);
    assert_eq!(summary, "imported 0 versions; 3 already existed\nimported 1 associations; 52 already existed\n");
}

#[test]
fn confluent_console_producers_and_consumers_work() {
    let broker = ToolBroker::start(&[]);
    let url = format!("schema.registry.url={}", broker.registry);
    let common = ["--bootstrap-server", &broker.address, "--property", &url, "--topic"];
    let avro = [&["kafka-avro-console-producer"], &common[..], &["t", "--property", "parse.key=true"]].concat();
    let value = r#"value.schema={"type":"record","name":"R","fields":[{"name":"f","type":["null","string"]}]}"#;
    let schemas = ["--property", "key.schema={\"type\":\"string\"}", "--property", value];
    let error = broker.run_failing(&avro, "");
    assert!(error.contains("Must provide the value schema in either value.schema, value.schema.id"), "{error}");
    broker.run_with_stdin(&[&avro[..], &schemas].concat(), "\"k\"\t{\"f\":{\"string\":\"x\"}}\n\"k\"\t{\"f\":null}\n");
    let read = ["--from-beginning", "--max-messages", "2", "--property", "print.key=true"];
    let consumer = [&["kafka-avro-console-consumer"], &common[..], &["t"], &read].concat();
    assert_eq!(broker.run(&consumer), "\"k\"\t{\"f\":{\"string\":\"x\"}}\n\"k\"\t{\"f\":null}\n");
    let ids = ["--property", "print.schema.ids=true", "--property", "schema.id.separator=:"];
    let with_ids = broker.run(&[&consumer[..], &ids].concat());
    // The value schema was registered first, so it has ID 1 and the key schema has ID 2.
    assert_eq!(with_ids, "\"k\":2\t{\"f\":{\"string\":\"x\"}}:1\n\"k\":2\t{\"f\":null}:1\n");

    for (kind, schema) in [
        ("json-schema", "value.schema={\"type\":\"object\"}"),
        ("protobuf", "value.schema=syntax = \"proto3\"; message M { string f = 1; }"),
    ] {
        let (producer, consumer) = (format!("kafka-{kind}-console-producer"), format!("kafka-{kind}-console-consumer"));
        let args = [&[producer.as_str()], &common[..], &[kind, "--property", schema]].concat();
        broker.run_with_stdin(&args, "{\"f\":\"x\"}\n");
        let args = [&[consumer.as_str()], &common[..], &[kind, "--from-beginning", "--max-messages", "1"]].concat();
        assert_eq!(broker.run(&args), "{\"f\":\"x\"}\n", "{kind}");
    }
    // Use the formatter class names from the scripts in Confluent's image.
    for (topic, class) in [("json-schema", "json.JsonSchema"), ("protobuf", "protobuf.Protobuf"), ("t", "Avro")] {
        let formatter = format!("io.confluent.kafka.formatter.{class}MessageFormatter");
        let args = [&["kafka-console-consumer"], &common[..], &[topic, "--formatter", &formatter]].concat();
        let read = broker.run(&[&args[..], &["--from-beginning", "--max-messages", "1"]].concat());
        assert!(read.starts_with("{\"f\":"), "{class}: {read}");
    }
    broker.run_with_stdin(&["produce", "plain"], "text\n");
    let args = [&["kafka-avro-console-consumer"], &common[..], &["plain", "--from-beginning"]].concat();
    let error = broker.run_failing(&args, "");
    assert!(error.contains("Unknown magic byte"), "{error}");
}
