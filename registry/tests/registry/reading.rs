//! Tests topics written by other registries, and requests to a broker that is not the leader.

use std::time::{Duration, Instant};

use registry::{Operation, Outcome, Record, Registry, Request, Right, SchemaId};

use crate::node::{Node, ask, replayed};

fn record(key: &str, value: &str) -> Record {
    Record { key: key.into(), value: (value != "null").then(|| value.into()) }
}

fn get(registry: &Registry, url: &str) -> String {
    match ask(registry, "GET", url, "", false) {
        Outcome::Answer(answer) => answer.body,
        other => panic!("{url}: {other:?}"),
    }
}

#[test]
fn a_topic_of_karapace_with_its_old_keys() {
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
    let mut node = Node { registry: replayed(&topic), topic: topic.to_vec() };
    assert_eq!(get(&node.registry, "/subjects?deleted=true"), r#"["s"]"#);
    assert_eq!(get(&node.registry, "/config"), r#"{"compatibilityLevel":"FULL"}"#);
    // The same schema in Java's formatting does not create a new version.
    let (status, body) = node.send("POST", "/subjects/s/versions", r#"{"schema":"\"string\""}"#);
    assert_eq!((status, body.starts_with(r#"{"id":1,"version":1,"#)), (200, true), "{body}");
    // Deletion must tombstone every form of the key, or the version would reappear after compaction.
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
fn what_karapace_has_reworded_is_known_by_what_clients_send() {
    let schema = |subject: &str, id: u32, kind: &str, text: &str| {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        let value = format!(r#"{{"subject":"{subject}","version":1,"id":{id},"schema":{text},"deleted":false"#);
        record(&key, &format!(r#"{value},"schemaType":"{kind}"}}"#))
    };
    let topic = [
        schema("j", 1, "JSON", r#""{\"properties\":{\"a\":{\"type\":\"string\"}},\"type\":\"object\"}""#),
        schema("p", 2, "PROTOBUF", r#""syntax = \"proto3\";\nmessage P {\n string a = 1;\n}""#),
    ];
    let mut node = Node { registry: replayed(&topic), topic: topic.to_vec() };
    let sent = [
        ("j", "JSON", r#"{\"type\":\"object\",\"properties\":{\"a\":{\"type\":\"string\"}}}"#, "number"),
        ("p", "PROTOBUF", r#"syntax = \"proto3\"; message P { string a = 1; }"#, "bytes"),
    ];
    for (id, (subject, kind, text, other)) in (1..).zip(sent) {
        let body = format!(r#"{{"schemaType":"{kind}","schema":"{text}"}}"#);
        for url in [format!("/subjects/{subject}"), format!("/subjects/{subject}/versions")] {
            let (status, answer) = node.send("POST", &url, &body);
            let is_it = answer.contains(&format!(r#""id":{id},"#)) && answer.contains(r#""version":1,"#);
            assert!(status == 200 && is_it, "{url}: {answer}");
        }
        let (status, answer) = node.send("POST", &format!("/subjects/{subject}"), &body.replace("string", other));
        assert_eq!(status, 404, "{answer}");
    }
}

#[test]
fn an_id_keeps_the_text_that_came_first() {
    let schema = |subject: &str, text: &str| {
        let key = format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":1,"magic":1}}"#);
        record(&key, &format!(r#"{{"subject":"{subject}","version":1,"id":7,"schema":"\"{text}\"","deleted":false}}"#))
    };
    let registry = replayed(&[schema("a", "string"), schema("b", "int")]);
    assert_eq!(get(&registry, "/schemas/ids/7/schema"), "\"string\"");
    assert_eq!(get(&registry, "/subjects"), r#"["a"]"#);
}

#[test]
fn a_broker_that_does_not_lead_answers_what_is_known() {
    let mut node = Node::new();
    let (string, int) = (r#"{"schema":"\"string\""}"#, r#"{"schema":"\"int\""}"#);
    node.send("POST", "/subjects/s/versions", string);
    let other = replayed(&node.topic);
    let known = ask(&other, "POST", "/subjects/s/versions", string, false);
    assert!(matches!(known, Outcome::Answer(answer) if answer.status == 200));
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
        assert_eq!(ask(&other, method, url, body, false), Outcome::Leader, "{method} {url}");
    }
    let wrong = ask(&other, "POST", "/subjects/s/versions", "{", false);
    assert!(matches!(wrong, Outcome::Answer(answer) if answer.status == 400));
}

#[test]
fn consumers_find_schemas_by_number_and_guid() {
    let mut node = Node::new();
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
fn callers_see_what_they_may_read() {
    let mut node = Node::new();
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
    let answer = |url| match node.registry.handle(&request("GET", url), false) {
        Outcome::Answer(answer) => answer.body,
        other => panic!("{other:?}"),
    };
    assert_eq!(answer("/subjects"), r#"["a"]"#);
    assert_eq!(answer("/schemas/ids/1/subjects"), r#"["a"]"#);
    assert_eq!(answer("/schemas/ids/1/versions"), r#"[{"subject":"a","version":1}]"#);
    assert_eq!(answer("/subjects/x/versions/1"), r#"{"error_code":40401,"message":"Subject 'x' not found."}"#);
    let rights = |method, url| node.registry.rights(&request(method, url));
    let right = |operation, subjects: &[&str]| {
        vec![Right { operation, subjects: subjects.iter().map(|subject| (*subject).to_owned()).collect() }]
    };
    assert_eq!(rights("GET", "/subjects"), []);
    assert_eq!(rights("GET", "/schemas/ids/1?subject=q"), right(Operation::Read, &["a", "b"]));
    assert_eq!(rights("GET", "/subjects/alias/versions/1"), right(Operation::Read, &["b"]));
    assert_eq!(rights("POST", "/contexts/.c/subjects/x/versions"), right(Operation::Write, &[":.c:x"]));
    assert_eq!(rights("DELETE", "/subjects/a%2Fb"), right(Operation::Delete, &["a/b"]));
    assert_eq!(rights("PUT", "/config"), right(Operation::WriteConfig, &[]));
    assert_eq!(rights("GET", "/mode/a"), right(Operation::ReadConfig, &["a"]));
}

#[test]
fn what_clients_of_newer_registries_and_older_ones_are_told() {
    let mut node = Node::new();
    let rules = r#"{"domainRules":[{"name":"secret","type":"ENCRYPT","tags":["PII"],"params":{"k":"v"}}]}"#;
    let body = format!(r#"{{"schema":"\"string\"","ruleSet":{rules}}}"#);
    let (status, answer) = node.send("POST", "/subjects/s/versions", &body);
    let kept = r#""ruleSet":{"domainRules":[{"name":"secret","kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT","tags":["PII"],"params":{"k":"v"},"disabled":false}]}"#;
    assert_eq!((status, answer.contains(kept)), (200, true), "{answer}");
    let wrong = body.replace("secret", "1");
    let refused = r#"{"error_code":42210,"message":"Illegal initial character in rule name: 1"}"#;
    assert_eq!(node.send("POST", "/subjects/s/versions", &wrong), (422, refused.to_owned()));
    assert_eq!(node.send("POST", "/subjects/s/versions", r#"{"schema":"\"int\""}"#).0, 409);
    assert_eq!(node.send("POST", "/subjects/s/versions?force=true", r#"{"schema":"\"int\""}"#).0, 200);
}

#[test]
fn paths_that_could_be_read_in_two_ways_are_refused() {
    let registry = Node::new().registry;
    for (path, why) in
        [("//subjects", "empty segment"), ("/subjects/a%0Ab/versions", "Character"), ("/mode/%7F", "Character")]
    {
        let answer = get(&registry, path);
        assert!(answer.starts_with(r#"{"error_code":400,"#) && answer.contains(why), "{answer}");
    }
}

/// Each new version is compared with all earlier ones regardless of attribute order, without parsing them again.
#[test]
fn a_subject_has_thousands_of_versions() {
    let mut node = Node::new();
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
