//! Tests topics written by other registries, and requests to a broker that is not the leader.

use std::time::{Duration, Instant};

use registry::{Operation, Outcome, Permission, Record, Registry, Request, SchemaId};

use crate::harness::{TestRegistry, handle_request, replayed};

fn record(key: &str, value: &str) -> Record {
    Record { key: key.into(), value: (value != "null").then(|| value.into()) }
}

fn get(registry: &Registry, url: &str) -> String {
    match handle_request(registry, "GET", url, "", false) {
        Outcome::Respond(response) => response.body,
        other => panic!("{url}: {other:?}"),
    }
}

#[test]
fn karapace_topic_is_read_and_all_key_encodings_are_tombstoned() {
    let topic = [
        record(
            r#"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#,
            r#"{"subject":"s","version":1,"id":1,"schema":"{\"type\": \"string\"}","deleted":false}"#,
        ),
        record(r#"{"keytype":"CONFIG","subject":null,"magic":0}"#, r#"{"compatibilityLevel":"FULL"}"#),
        record(
            r#"{"keytype":"SCHEMA","subject":"t","version":1,"magic":1}"#,
            r#"{"subject":"t","version":1,"id":2,"schema":"\"int\"","deleted":false}"#,
        ),
        record(r#"{"keytype":"SCHEMA","subject":"t","version":1,"magic":1}"#, ""),
        record("no JSON", "{}"),
        record(r#"{"keytype":"SCHEMA","subject":"u","version":1,"magic":1}"#, "no JSON"),
    ];
    let mut node = TestRegistry { registry: replayed(&topic), topic: topic.to_vec() };
    assert_eq!(get(&node.registry, "/subjects?deleted=true"), r#"["s"]"#);
    assert_eq!(get(&node.registry, "/config"), r#"{"compatibilityLevel":"FULL"}"#);
    // The same schema in Java's formatting does not create a new version.
    let (status, body) = node.send("POST", "/subjects/s/versions", r#"{"schema":"\"string\""}"#);
    assert_eq!((status, body.starts_with(r#"{"id":1,"version":1,"#)), (200, true), "{body}");
    // Karapace orders the JSON fields of a record key differently, so compaction sees two distinct keys. Deletion must
    // write a tombstone for both, or the version would reappear after compaction.
    node.send("DELETE", "/subjects/s", "");
    node.send("DELETE", "/subjects/s?permanent=true", "");
    let tombstones: Vec<String> =
        node.written(topic.len()).into_iter().filter(|record| record.ends_with("\tnull")).collect();
    let forms = [
        "{\"keytype\":\"SCHEMA\",\"subject\":\"s\",\"version\":1,\"magic\":1}\tnull",
        "{\"subject\":\"s\",\"version\":1,\"magic\":1,\"keytype\":\"SCHEMA\"}\tnull",
    ];
    assert_eq!(tombstones, forms);
}

#[test]
fn schema_reformatted_by_karapace_matches_client_text() {
    let schema = |subject: &str, id: u32, kind: &str, text: &str| {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        let value = format!(r#"{{"subject":"{subject}","version":1,"id":{id},"schema":{text},"deleted":false"#);
        record(&key, &format!(r#"{value},"schemaType":"{kind}"}}"#))
    };
    let topic = [
        schema("j", 1, "JSON", r#""{\"properties\":{\"a\":{\"type\":\"string\"}},\"type\":\"object\"}""#),
        schema("p", 2, "PROTOBUF", r#""syntax = \"proto3\";\nmessage P {\n string a = 1;\n}""#),
    ];
    let mut node = TestRegistry { registry: replayed(&topic), topic: topic.to_vec() };
    let sent = [
        ("j", "JSON", r#"{\"type\":\"object\",\"properties\":{\"a\":{\"type\":\"string\"}}}"#, "number"),
        ("p", "PROTOBUF", r#"syntax = \"proto3\"; message P { string a = 1; }"#, "bytes"),
    ];
    for (id, (subject, kind, text, other)) in (1..).zip(sent) {
        let body = format!(r#"{{"schemaType":"{kind}","schema":"{text}"}}"#);
        for url in [format!("/subjects/{subject}"), format!("/subjects/{subject}/versions")] {
            let (status, response) = node.send("POST", &url, &body);
            let is_match = response.contains(&format!(r#""id":{id},"#)) && response.contains(r#""version":1,"#);
            assert!(status == 200 && is_match, "{url}: {response}");
        }
        let (status, response) = node.send("POST", &format!("/subjects/{subject}"), &body.replace("string", other));
        assert_eq!(status, 404, "{response}");
    }
}

#[test]
fn conflicting_id_keeps_its_first_schema() {
    let schema = |subject: &str, text: &str| {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        record(&key, &format!(r#"{{"subject":"{subject}","version":1,"id":7,"schema":"\"{text}\"","deleted":false}}"#))
    };
    let registry = replayed(&[schema("a", "string"), schema("b", "int")]);
    assert_eq!(get(&registry, "/schemas/ids/7/schema"), "\"string\"");
    assert_eq!(get(&registry, "/subjects"), r#"["a"]"#);
}

#[test]
fn non_leader_serves_existing_schemas_and_forwards_writes() {
    let mut node = TestRegistry::new();
    let (string, int) = (r#"{"schema":"\"string\""}"#, r#"{"schema":"\"int\""}"#);
    node.send("POST", "/subjects/s/versions", string);
    let other = replayed(&node.topic);
    let known = handle_request(&other, "POST", "/subjects/s/versions", string, false);
    assert!(matches!(known, Outcome::Respond(response) if response.status == 200));
    for (method, url, body) in [
        ("POST", "/subjects/s/versions", int),
        ("POST", "/subjects/t/versions", string),
        ("DELETE", "/subjects/s", ""),
        ("DELETE", "/subjects/s/versions/1", ""),
        ("PUT", "/config", r#"{"compatibility":"NONE"}"#),
        ("PUT", "/mode/s", r#"{"mode":"READONLY"}"#),
        ("DELETE", "/config/s", ""),
        ("DELETE", "/mode/s", ""),
    ] {
        assert_eq!(handle_request(&other, method, url, body, false), Outcome::ForwardToLeader, "{method} {url}");
    }
    let invalid = handle_request(&other, "POST", "/subjects/s/versions", "{", false);
    assert!(matches!(invalid, Outcome::Respond(response) if response.status == 400));
}

#[test]
fn consumers_find_schemas_by_number_and_guid() {
    let mut node = TestRegistry::new();
    node.send("POST", "/subjects/s/versions", r#"{"schema":"\"string\""}"#);
    node.send("POST", "/subjects/:.c:s/versions", r#"{"schema":"\"long\""}"#);
    let guid = |digits: u128| SchemaId::Guid(digits.to_be_bytes());
    let string = guid(0x095d_71cf_1255_6b9d_5e33_0ad5_75b3_df5d);
    let text = |id| node.registry.schema(id).map(|schema| schema.text());
    assert_eq!(text(SchemaId::Number(1)).as_deref(), Some("\"string\""));
    assert_eq!(text(string).as_deref(), Some("\"string\""));
    assert_eq!(text(guid(0xe1dd_9a1e_f98b_451b_5369_0370_b393_966b)).as_deref(), Some("\"long\""));
    assert_eq!((text(SchemaId::Number(2)), text(guid(1))), (None, None));
    assert!(node.registry.is_registered("s", SchemaId::Number(1)) && node.registry.is_registered("s", string));
    assert!(!node.registry.is_registered("t", SchemaId::Number(1)));
}

#[test]
fn responses_are_filtered_by_read_permission() {
    let mut node = TestRegistry::new();
    for subject in ["a", "b", ":.c:x"] {
        node.send("POST", &format!("/subjects/{subject}/versions"), r#"{"schema":"\"string\""}"#);
    }
    node.send("PUT", "/config/alias", r#"{"alias":"b"}"#);
    let may_read = |subject: &str| subject == "a";
    let request = |method, url: &'static str| {
        let (path, query) = url.split_once('?').unwrap_or((url, ""));
        Request {
            method,
            path,
            query,
            accept: None,
            content_type: None,
            accepts_unknown_properties: false,
            body: b"",
            may_read: Some(&may_read),
        }
    };
    let response = |url| match node.registry.handle(&request("GET", url), false) {
        Outcome::Respond(response) => response.body,
        other => panic!("{other:?}"),
    };
    assert_eq!(response("/subjects"), r#"["a"]"#);
    assert_eq!(response("/schemas/ids/1/subjects"), r#"["a"]"#);
    assert_eq!(response("/schemas/ids/1/versions"), r#"[{"subject":"a","version":1}]"#);
    assert_eq!(response("/subjects/x/versions/1"), r#"{"error_code":40401,"message":"Subject 'x' not found."}"#);
    let permissions = |method, url| node.registry.required_permissions(&request(method, url));
    let permission = |operation, subjects: &[&str]| {
        vec![Permission { operation, subjects: subjects.iter().map(|subject| (*subject).to_owned()).collect() }]
    };
    assert_eq!(permissions("GET", "/subjects"), []);
    assert_eq!(permissions("GET", "/schemas/ids/1?subject=q"), permission(Operation::Read, &["a", "b"]));
    assert_eq!(permissions("GET", "/subjects/alias/versions/1"), permission(Operation::Read, &["b"]));
    assert_eq!(permissions("POST", "/contexts/.c/subjects/x/versions"), permission(Operation::Write, &[":.c:x"]));
    assert_eq!(permissions("DELETE", "/subjects/a%2Fb"), permission(Operation::Delete, &["a/b"]));
    assert_eq!(permissions("PUT", "/config"), permission(Operation::WriteConfig, &[]));
    assert_eq!(permissions("GET", "/mode/a"), permission(Operation::ReadConfig, &["a"]));
}

#[test]
fn rule_sets_are_validated_and_force_skips_compatibility() {
    let mut node = TestRegistry::new();
    let rules = r#"{"domainRules":[{"name":"secret","type":"ENCRYPT","tags":["PII"],"params":{"k":"v"}}]}"#;
    let body = format!(r#"{{"schema":"\"string\"","ruleSet":{rules}}}"#);
    let (status, response) = node.send("POST", "/subjects/s/versions", &body);
    let kept = r#""ruleSet":{"domainRules":[{"name":"secret","kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT","tags":["PII"],"params":{"k":"v"},"disabled":false}]}"#;
    assert_eq!((status, response.contains(kept)), (200, true), "{response}");
    let invalid = body.replace("secret", "1");
    let rejection = r#"{"error_code":42210,"message":"Illegal initial character in rule name: 1"}"#;
    assert_eq!(node.send("POST", "/subjects/s/versions", &invalid), (422, rejection.to_owned()));
    assert_eq!(node.send("POST", "/subjects/s/versions", r#"{"schema":"\"int\""}"#).0, 409);
    assert_eq!(node.send("POST", "/subjects/s/versions?force=true", r#"{"schema":"\"int\""}"#).0, 200);
}

#[test]
fn ambiguous_paths_are_rejected() {
    let registry = TestRegistry::new().registry;
    for (path, reason) in
        [("//subjects", "empty segment"), ("/subjects/a%0Ab/versions", "Character"), ("/mode/%7F", "Character")]
    {
        let response = get(&registry, path);
        assert!(response.starts_with(r#"{"error_code":400,"#) && response.contains(reason), "{response}");
    }
}

/// Registers thousands of versions within a time limit. Each is compared with all earlier ones regardless of attribute
/// order, which must not parse the earlier ones again.
#[test]
fn registration_scales_to_thousands_of_versions() {
    let mut node = TestRegistry::new();
    node.send("PUT", "/config", r#"{"compatibility":"NONE"}"#);
    let fields = |order: [&str; 2], number: usize| {
        let field = |at: usize| {
            let part = |name: &str| {
                if name == "name" { format!(r#"\"name\":\"f{at}\""#) } else { r#"\"type\":\"int\""#.to_owned() }
            };
            format!("{{{},{}}}", part(order[0]), part(order[1]))
        };
        let list: Vec<String> = (number..number + 20).map(field).collect();
        format!(r#"{{"schema":"{{\"type\":\"record\",\"name\":\"R\",\"fields\":[{}]}}"}}"#, list.join(","))
    };
    let started = Instant::now();
    for number in 1000..4000 {
        assert_eq!(node.send("POST", "/subjects/s/versions", &fields(["name", "type"], number)).0, 200);
    }
    let (status, found) = node.send("POST", "/subjects/s", &fields(["type", "name"], 1500));
    assert!(status == 200 && found.contains(r#""version":501,"#), "{found}");
    assert!(started.elapsed() < Duration::from_secs(120), "{:?}", started.elapsed());
}
