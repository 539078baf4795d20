//! An ID permanently identifies one schema: it is stored before it is acknowledged, is never reused, and survives an
//! upgrade.

use registry::{Operation, Permission, Record, Request};
use schemas::json_parser::{Quoted, Value};

use crate::harness::{TestRegistry, compacted, replayed};

const ID_MAX: u32 = 2_147_483_647;

fn protobuf(text: &str) -> String {
    format!(r#"{{"schemaType":"PROTOBUF","schema":{}}}"#, Quoted(text))
}

fn fixed(size: u32) -> String {
    format!(r#"{{"schema":"{{\"type\":\"fixed\",\"name\":\"F\",\"size\":{size}}}"}}"#)
}

fn id_of(node: &mut TestRegistry, url: &str, body: &str) -> u32 {
    let (status, response) = node.send("POST", url, body);
    assert_eq!(status, 200, "{response}");
    Value::parse(&response).unwrap().get("id").unwrap().to_string().parse().unwrap()
}

fn restarted(node: &TestRegistry) -> TestRegistry {
    let topic = compacted(&node.topic);
    TestRegistry { registry: replayed(&topic), topic }
}

/// Builds a registry whose topic has these SCHEMA record values, each as version 1 of its subject, as an earlier
/// release wrote them.
fn upgraded(values: &[(&str, String)]) -> TestRegistry {
    let record = |(subject, value): &(&str, String)| Record {
        key: format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#).into_bytes(),
        value: Some(value.clone().into_bytes()),
    };
    let topic: Vec<Record> = values.iter().map(record).collect();
    TestRegistry { registry: replayed(&topic), topic }
}

fn with_id(id: u32, body: &str) -> String {
    format!(r#"{{"id":{id},{}"#, &body[1..])
}

#[test]
fn schema_that_cannot_be_read_back_is_rejected() {
    let mut node = TestRegistry::new();
    assert_eq!(id_of(&mut node, "/subjects/f/versions", &fixed(1)), 1);
    let link =
        |at| format!(r#"{{"type":"record","name":"R{at}","fields":[{{"name":"f","type":"R{}"}}]}}"#, (at + 1) % 200);
    let deep_when_printed = format!("[{}]", (0..200).map(link).collect::<Vec<_>>().join(","));
    let nested_groups = format!("message A{{{}{}}}", "optional group G=1{".repeat(1000), "}".repeat(1000));
    let bodies = ["// nothing yet\n", "/* */", ";", "", " \r\n", "\u{feff}", "CgdkZWZhdWx0", "IgA=", &nested_groups]
        .map(protobuf);
    let unnamed_reference = r#"{"schema":"\"int\"","references":[{"name":"","subject":"f","version":1}]}"#.to_owned();
    for body in bodies.into_iter().chain([unnamed_reference, format!(r#"{{"schema":{}}}"#, Quoted(&deep_when_printed))])
    {
        for url in ["/subjects/s/versions", "/subjects/s/versions?normalize=true"] {
            let (status, response) = node.send("POST", url, &body);
            assert!(status == 422 && response.contains("42201"), "{body:.200}: {response}");
        }
    }
    assert_eq!(node.send("POST", "/compatibility/subjects/s/versions", &protobuf(&nested_groups)).0, 422);
    assert_eq!(node.topic.len(), 1);
    // Normalization drops the `syntax` statement, which is all that this schema has. The schema must still be readable
    // after a restart.
    let id = id_of(&mut node, "/subjects/s/versions?normalize=true", &protobuf("syntax = \"proto2\";"));
    assert_eq!(restarted(&node).send("GET", &format!("/schemas/ids/{id}"), "").0, 200);
}

#[test]
fn id_of_an_unreadable_legacy_record_is_not_reused() {
    let mut node =
        upgraded(&[("s", r#"{"subject":"s","version":1,"id":1,"schemaType":"PROTOBUF","deleted":false}"#.to_owned())]);
    assert_eq!(id_of(&mut node, "/subjects/s/versions", &fixed(1)), 2);
}

#[test]
fn a_request_body_may_start_with_a_byte_order_mark() {
    assert_eq!(id_of(&mut TestRegistry::new(), "/subjects/s/versions", &format!("\u{feff}{}\r\n", fixed(1))), 1);
}

#[test]
fn the_highest_id_does_not_block_new_schemas() {
    for imported in [ID_MAX, ID_MAX - 1] {
        let mut node = upgraded(&[("a", with_id(1, &fixed(1))), ("b", with_id(imported, &fixed(2)))]);
        let mut ids = vec![1, imported];
        for size in 3..12 {
            let id = id_of(&mut node, &format!("/subjects/s{size}/versions"), &fixed(size));
            assert!(id <= ID_MAX && !ids.contains(&id), "{id} after {ids:?}");
            ids.push(id);
            let deleted = if size == 7 { "b".to_owned() } else { format!("s{size}") };
            for url in [format!("/subjects/{deleted}"), format!("/subjects/{deleted}?permanent=true")] {
                assert_eq!(node.send("DELETE", &url, "").0, 200);
            }
            if size % 2 == 0 {
                node = restarted(&node);
            }
        }
    }
}

#[test]
fn choosing_ids_needs_a_permission_on_the_whole_registry() {
    let mut node = TestRegistry::new();
    assert_eq!(node.send("PUT", "/mode/s", r#"{"mode":"IMPORT"}"#).0, 200);
    assert_eq!(node.send("PUT", "/config/alias", r#"{"alias":"s"}"#).0, 200);
    let on_registry = |method, path, body: &str| -> Vec<Operation> {
        let request = Request {
            method,
            path,
            query: "",
            accept: None,
            content_type: None,
            accepts_unknown_properties: false,
            body: body.as_bytes(),
            may_read: None,
        };
        let permissions = node.registry.required_permissions(&request).into_iter();
        permissions
            .filter(|permission| permission.subjects.is_empty())
            .map(|Permission { operation, .. }| operation)
            .collect()
    };
    for body in [r#"{"mode":"IMPORT"}"#, r#"{"mode":"import"}"#, r#"{"mode":"READONLY","mode":"IMPORT"}"#] {
        assert_eq!(on_registry("PUT", "/mode/t", body), [Operation::WriteConfig], "{body}");
    }
    assert_eq!(on_registry("PUT", "/mode/t", r#"{"mode":"READONLY"}"#), []);
    for path in ["/subjects/s/versions", "/subjects/alias/versions"] {
        assert_eq!(on_registry("POST", path, &with_id(ID_MAX, &fixed(1))), [Operation::Write], "{path}");
    }
    // Each of these requests is rejected and stores nothing, so it does not need a registry-wide permission.
    let rejected_requests = [
        ("/subjects/s/versions", fixed(1).replacen('{', r#"{"version":9,"#, 1)),
        ("/subjects/t/versions", with_id(7, &fixed(1))),
    ];
    assert!(rejected_requests.iter().all(|(path, body)| on_registry("POST", path, body).is_empty()));
    assert!(rejected_requests.iter().all(|(path, body)| node.send("POST", path, body).0 == 422));
}

#[test]
fn legacy_protobuf_text_keeps_its_id() {
    let source =
        |kind: &str, default: &str| protobuf(&format!("message M {{ optional {kind} a = 1 [default = {default}]; }}"));
    let stored = |kind: &str, default: &str| {
        protobuf(&format!("\nmessage M {{\n  optional {kind} a = 1 [default = {default}];\n}}\n"))
    };
    let mut node = upgraded(&[("b", with_id(1, &stored("bytes", "abc"))), ("d", with_id(2, &stored("double", "0")))]);
    for _ in 0..2 {
        for url in ["/subjects/b/versions", "/subjects/b"] {
            assert_eq!(id_of(&mut node, url, &source("bytes", "\"abc\"")), 1);
        }
        assert_eq!(id_of(&mut node, "/subjects/d/versions?normalize=true", &source("double", "0.0001")), 2);
        // Above, 0.0001 matched the default 0 that an earlier release stored. Schemas first registered by this release
        // are compared exactly, so here 0 and 0.0001 get different IDs.
        assert_eq!(id_of(&mut node, "/subjects/e/versions?normalize=true", &source("float", "0")), 3);
        assert_eq!(id_of(&mut node, "/subjects/e/versions?normalize=true", &source("float", "0.0001")), 4);
        node = restarted(&node);
    }
}
