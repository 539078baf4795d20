//! Calls every route of the console and the Schema Registry, with long names, queries and bodies, on a broker that has
//! thousands of partitions and committed offsets. The console's routes are read from `docs/http-api.md`, so a new route
//! is covered without a change here.

use protocol::ErrorCode;
use protocol::messages::CreateTopicsRequest;
use serde_json::{Value, json};
use test_support::http_client::{exchange, send};
use test_support::http_routes;

use crate::limited_broker::{AUTHORIZER_SETTINGS, LimitedBroker, all_ok, in_parallel, new_topic};

/// Routes for which `docs/http-api.md` gives only the HTTP method, so they cannot be extracted from it.
const EXTRA_ROUTES: [&str; 4] =
    ["http POST /api/acls:", "http DELETE /api/acls:", "http PUT /api/quotas:", "http DELETE /api/users/*:"];
const BODY_BYTES: usize = 900_000;

/// Request bodies that take far more memory once parsed. The large values are in JSON fields that the routes read.
fn bodies() -> Vec<String> {
    let list = |item: &str| format!("[{}{item}]", format!("{item},").repeat(BODY_BYTES / (item.len() + 1)));
    let map = Value::Object((0..BODY_BYTES / 14).map(|index| (format!("k{index}"), json!("1"))).collect());
    let record = format!(r#"{{"type":"record","name":"r","fields":[],"extra":{}}}"#, list("[0]"));
    vec![
        list(r#"{"a":0}"#),
        "[".repeat(BODY_BYTES),
        map.to_string(),
        format!(r#"{{"name":"new","settings":{map}}}"#),
        format!(r#"{{"value":"v","headers":{}}}"#, list(r#"{"name":"","value":null}"#)),
        format!(r#"{{"schema":"\"int\"","references":{}}}"#, list(r#"{"name":"a","subject":"t","version":1}"#)),
        format!(r#"{{"schema":"\"int\"","metadata":{{"properties":{map}}}}}"#),
        json!({ "schema": record }).to_string(),
        json!({ "schemaType": "JSON", "schema": format!(r#"{{"allOf":{}}}"#, list("{}")) }).to_string(),
    ]
}

#[test]
fn every_route_stays_within_the_limit_with_amplified_input() {
    let broker = LimitedBroker::start(&AUTHORIZER_SETTINGS);
    let mut all = http_routes::lines(&broker.process);
    all.extend(EXTRA_ROUTES.map(str::to_owned));
    // Call the DELETE routes last, so that they do not remove what the other routes use.
    all.sort_by_key(|route| route.contains("DELETE"));

    let mut client = broker.connect();
    assert_eq!(client.create_topic("t", 2000, &[]), ErrorCode::NONE);
    let topics = (0..2000).map(|index| new_topic(&format!("topic-{index}"), 1)).collect();
    client.send(&CreateTopicsRequest { topics, ..Default::default() }, 7);
    assert!(all_ok(&client.commit("t", "t", 0..2000, &"m".repeat(1000))));
    (0..200).for_each(|index| assert!(all_ok(&client.commit(&format!("group-{index}"), "t", 0..50, ""))));
    let (http, registry) = (broker.process.http_address(), broker.process.registry_address());
    assert_eq!(send(&registry, "POST", "/subjects/t/versions", r#"{"schema":"\"int\""}"#).status, 200);

    let bodies = bodies();
    for line in &all {
        let [service, method, path] = line.trim_end_matches(':').split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let address = if service == "http" { &http } else { &registry };
        let call = |path: &str, body: &str| {
            let head = format!(
                "{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json"
            );
            let response =
                exchange(address, format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes());
            assert!(response.starts_with(b"HTTP/1.1 "), "{line} got no response");
        };
        let existing = path.replace('*', "t");
        call(&path.replace('*', &"x".repeat(4000)), "");
        call(&format!("{existing}?{}", "subject=t&".repeat(1000)), "");
        match method {
            "GET" | "DELETE" => in_parallel(4, || call(&existing, "")),
            _ => bodies.iter().for_each(|body| in_parallel(2, || call(&existing, body))),
        }
        broker.assert_within_limit(line);
    }
    for path in ["/metrics", "/public_metrics", "/api/groups?lag=true", "/readyz"] {
        in_parallel(2, || assert!(!broker.get(path).is_empty()));
        broker.assert_within_limit(path);
    }
}
