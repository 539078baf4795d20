//! Associations between topics and subjects: the scenarios in `associations.txt`, their records, and authorization.

use registry::{MemoryLimits, Operation, Outcome, Progress, Registry, Request};

use crate::harness::{TestRegistry, compacted, handle_request, replayed, request};

const SCENARIOS: &str = include_str!("associations.txt");
const STRING: &str = r#"{"schema":"\"string\""}"#;

fn body(topic: &str, associations: &str) -> String {
    format!(
        r#"{{"resourceName":"{topic}","resourceNamespace":"n","resourceId":"id-{topic}","associations":[{associations}]}}"#
    )
}

fn respond(registry: &Registry, request: &Request<'_>) -> String {
    match registry.handle(request, false) {
        Outcome::Respond(response) => response.body,
        other => panic!("{other:?}"),
    }
}

/// Whether `text` equals `pattern`, in which `…` stands for any text.
fn is_match(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('…') else { return pattern == text };
    text.strip_prefix(start)
        .is_some_and(|text| (0..=text.len()).any(|at| text.get(at..).is_some_and(|end| is_match(rest, end))))
}

#[test]
fn scenarios_get_their_responses_and_survive_compaction() {
    let mut differences = Vec::new();
    for scenario in SCENARIOS.split("\n\n") {
        let mut node = TestRegistry::new();
        let mut lines = scenario.lines().filter(|line| !line.starts_with('#'));
        while let Some(line) = lines.next() {
            if let Some((key, value)) = line.split_once('\t') {
                node.registry.apply(node.registry.next_offset(), 0, key.as_bytes(), Some(value.as_bytes()));
                node.topic.push(registry::Record { key: key.into(), value: Some(value.into()) });
                continue;
            }
            let mut parts = line.splitn(3, ' ');
            let (method, url) = (parts.next().unwrap(), parts.next().unwrap());
            let (status, response) = node.send(method, url, parts.next().unwrap_or_default());
            let (actual, expected) = (format!("{status} {response}"), lines.next().unwrap());
            if !is_match(expected, actual.trim_end()) {
                differences.push(format!("{line}\n  expected {expected}\n  actual   {actual}"));
            }
        }
        let reloaded = replayed(&compacted(&node.topic));
        for url in ["/associations/resources/-/-", "/schemas?subjectPrefix=:*:&deleted=true"] {
            let get = request("GET", url, "");
            assert_eq!(respond(&reloaded, &get), respond(&node.registry, &get), "{scenario}");
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn records_have_confluents_format_and_keep_the_creation_time() {
    let mut node = TestRegistry::new();
    node.send("POST", "/subjects/s/versions", STRING);
    let mut write_at = |timestamp_ms, method, url, body: &str| {
        let (Outcome::WriteStep { records, .. } | Outcome::Write { records, .. }) =
            handle_request(&node.registry, method, url, body, true)
        else {
            panic!("{method} {url} wrote nothing");
        };
        let [record] = records.try_into().unwrap();
        node.registry.apply(node.registry.next_offset(), timestamp_ms, &record.key, record.value.as_deref());
        node.topic.push(record.clone());
        record
    };
    write_at(1_700_000_000_000, "POST", "/associations", &body("t", r#"{"subject":"s"}"#));
    let update =
        write_at(1_800_000_000_000, "PUT", "/associations/resources/id-t", &body("t", r#"{"lifecycle":"STRONG"}"#));
    write_at(0, "DELETE", "/associations/resources/id-t", "");
    let key = r#"{"keytype":"ASSOC","tenant":"default","resourceName":"t","resourceNamespace":"n","resourceType":"topic","associationType":"value","subject":"s","magic":0}"#;
    let start = r#"{"guid":"…-…-3…-…-…","tenant":"default","resourceName":"t","resourceNamespace":"n","resourceId":"id-t","resourceType":"topic","associationType":"value","subject":"s""#;
    let expected = [
        format!(r#"{start},"lifecycle":"WEAK","frozen":false}}"#),
        format!(r#"{start},"lifecycle":"STRONG","frozen":false,"createTs":1700000000000}}"#),
        "null".to_owned(),
    ];
    for (written, value) in node.written(1).iter().zip(expected) {
        assert!(is_match(&format!("{key}\t{value}"), written), "{written}");
    }
    let mut reloaded = replayed(&[]);
    reloaded.apply(0, 1_800_000_000_000, &update.key, update.value.as_deref());
    let found = respond(&reloaded, &request("GET", "/associations/subjects/s", ""));
    assert!(found.ends_with(r#""createTs":1700000000000,"updateTs":1800000000000}]"#), "{found}");
}

#[test]
fn request_that_a_leader_change_interrupts_can_start_over() {
    let both =
        body("t", &format!(r#"{{"associationType":"key","schema":{STRING}}},{{"schema":{{"schema":"\"int\""}}}}"#));
    let mut uninterrupted = TestRegistry::new();
    assert_eq!(uninterrupted.send("POST", "/associations", &both).0, 200);
    let Outcome::WriteStep { records, progress } = handle_request(&replayed(&[]), "POST", "/associations", &both, true)
    else {
        panic!("no step was written");
    };
    let mut node = TestRegistry { registry: replayed(&records), topic: records };
    let as_follower =
        node.registry.handle_with_limits(&request("POST", "/associations", &both), false, MemoryLimits::NONE, progress);
    assert_eq!(as_follower, Outcome::ForwardToLeader);
    assert_eq!(node.send("POST", "/associations", &both).0, 200);
    assert_eq!(node.written(0), uninterrupted.written(0));
}

#[test]
fn changes_need_permission_on_the_topic_and_the_subject() {
    use Operation::{Delete, Read, Write, WriteConfig};
    let mut node = TestRegistry::new();
    node.send("POST", "/subjects/owned/versions", STRING);
    node.send("PUT", "/config/alias", r#"{"alias":"target"}"#);
    node.send("POST", "/associations", &body("t", r#"{"subject":"owned","lifecycle":"STRONG"}"#));
    let check = |method, url, body: &str, expected: &[(Operation, &str)]| {
        let permissions = node.registry.required_permissions(&request(method, url, body));
        let actual: Vec<_> = permissions.iter().map(|each| (each.operation, each.subjects[0].as_str())).collect();
        assert_eq!(actual, expected, "{method} {url} {body}");
    };
    let (t, u) = ((WriteConfig, "t-value"), (WriteConfig, "u-value"));
    check("POST", "/associations", &body("u", r#"{"subject":"alias"}"#), &[u, (Read, "target")]);
    check(
        "POST",
        "/associations?context=c",
        &body("u", r#"{"subject":"s","lifecycle":"STRONG"}"#),
        &[u, (Write, ":.c:s")],
    );
    let referring = r#"{"schema":{"schema":"\"R\"","references":[{"name":"R","subject":"r","version":1}]}}"#;
    check("POST", "/associations", &body("u", referring), &[u, (Read, ":.n:r"), (Write, ":.n:u-value")]);
    check("PUT", "/associations/resources/id-t", &body("t", referring), &[t, (Read, "r"), (Write, "owned")]);
    check("DELETE", "/associations/resources/id-t", "", &[t]);
    check("DELETE", "/associations/resources/id-t?cascadeLifecycle=true", "", &[t, (Delete, "owned")]);
    let batch = format!(r#"{{"requests":[{}]}}"#, body("t", r#"{"opType":"DELETE","cascadeLifecycle":true}"#));
    check("POST", "/associations:batchMutate", &batch, &[t, (Delete, "owned")]);
}

#[test]
fn lookups_omit_the_topics_and_schemas_that_the_caller_may_not_read() {
    let mut node = TestRegistry::new();
    node.send("POST", "/subjects/s/versions", STRING);
    for topic in ["open", "secret"] {
        node.send("POST", "/associations", &body(topic, r#"{"subject":"s"}"#));
    }
    let batch = r#"{"requests":[{"resourceId":"id-open"},{"resourceName":"a","resourceNamespace":"n","resourceId":"id-secret"}]}"#;
    let read = |readable: &[&str], method, url, body| {
        let may_read = |subject: &str| readable.contains(&subject);
        respond(&node.registry, &Request { may_read: Some(&may_read), ..request(method, url, body) })
    };
    for url in ["/associations/subjects/s", "/associations/resources/-/-", "/schemas?lifecycle=WEAK"] {
        let response = read(&["open-value", "s"], "GET", url, "");
        assert!(response.contains("id-open") && !response.contains("secret"), "{response}");
    }
    let response = read(&["open-value"], "POST", "/associations:batchGet?includeSchemas=true", batch);
    assert!(response.matches("WEAK").count() == 1 && !response.contains("string"), "{response}");
}

#[test]
fn oversized_requests_and_responses_are_rejected() {
    let mut node = TestRegistry::new();
    node.send("POST", "/subjects/s/versions", STRING);
    let batch = |count| {
        let requests: Vec<_> =
            (0..count).map(|at| body(&format!("t{at}"), r#"{"opType":"CREATE","subject":"s"}"#)).collect();
        format!(r#"{{"requests":[{}]}}"#, requests.join(","))
    };
    for (url, body, reason) in [
        ("/associations:batchMutate", batch(201), "more than 200 operations"),
        ("/associations:batchGet", batch(1001), "more than 1000 lookups"),
        ("/associations", body(&"t".repeat(257), r#"{"subject":"s"}"#), "max length of 256"),
        ("/associations", body("t", &format!(r#"{{"subject":"{}"}}"#, "s".repeat(4097))), "max length of 4096"),
    ] {
        let (status, response) = node.send("POST", url, &body);
        assert!(status == 422 && response.contains(reason), "{response}");
    }
    assert_eq!(node.send("POST", "/associations:batchMutate", &batch(200)).1.matches("WEAK").count(), 200);
    let limits = MemoryLimits { list_bytes: 1000, ..MemoryLimits::NONE };
    for (method, url, status) in [
        ("GET", "/associations/subjects/s?limit=3", 200),
        ("GET", "/associations/subjects/s", 400),
        ("POST", "/associations:batchGet", 400),
    ] {
        let outcome =
            node.registry.handle_with_limits(&request(method, url, &batch(200)), false, limits, Progress::default());
        assert!(matches!(&outcome, Outcome::Respond(response) if response.status == status), "{url}: {outcome:?}");
    }
}
