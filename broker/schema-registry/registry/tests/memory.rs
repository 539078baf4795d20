//! Checks the registry's memory estimates against a counting allocator, and tests its memory limits.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use registry::{CompatibilityLevel, MemoryLimits, Registry, Request, Response, SchemaId, Settings};
use schemas::json_parser::Quoted;
use test_support::allocator::{CountingAllocator, Scope};
use test_support::fuzz::registry::handle_and_apply;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator::new(Scope::Thread).with_block_bytes(schemas::allocation_bytes);

const MIB: usize = 1 << 20;

fn empty_registry() -> Registry {
    Registry::new(Settings { cluster_id: String::new(), compatibility: CompatibilityLevel::Backward })
}

/// Sends a request such as `PUT /config`, and applies what it writes.
fn send_with_limits(registry: &mut Registry, line: &str, body: &str, limits: MemoryLimits) -> Response {
    let (method, url) = line.split_once(' ').unwrap();
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let (accept, content_type, body) = (None, None, body.as_bytes());
    let request =
        Request { method, path, query, accept, content_type, accepts_unknown_properties: false, body, may_read: None };
    handle_and_apply(registry, &request, limits, drop)
}

fn send(registry: &mut Registry, line: &str, body: &str) {
    let response = send_with_limits(registry, line, body, MemoryLimits::NONE);
    assert_eq!(response.status, 200, "{line}: {:.300}", response.body);
}

fn joined(count: usize, separator: &str, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(separator)
}

fn body(kind: &str, schema: &str, more: &str) -> String {
    format!(r#"{{"schemaType":"{kind}","schema":{}{more}}}"#, Quoted(schema))
}

fn titled_schema_body(at: usize, more: &str) -> String {
    body("JSON", &format!(r#"{{"title":"{at}"}}"#), more)
}

fn metadata(count: usize) -> String {
    let (tags, properties) =
        (joined(count, ",", |at| format!(r#""t{at}":["a"]"#)), joined(count, ",", |at| format!(r#""p{at}":"a""#)));
    format!(r#"{{"tags":{{{tags}}},"properties":{{{properties}}},"sensitive":["p0"]}}"#)
}

fn rules(count: usize) -> String {
    let rule = |at| format!(r#"{{"name":"r{at}","type":"CEL","tags":["a"],"params":{{"a":"b"}}}}"#);
    format!(r#"{{"domainRules":[{}]}}"#, joined(count, ",", rule))
}

/// Each function builds the nth request that adds one kind of registry state, such as a schema, a context or a mode.
const WRITES: [fn(usize) -> (String, String); 10] = [
    |at| (format!("POST /subjects/s{at}/versions"), titled_schema_body(at, "")),
    |at| (format!("POST /subjects/s{at}/versions"), titled_schema_body(0, "")),
    |at| ("POST /subjects/s/versions?force=true".to_owned(), titled_schema_body(at, "")),
    |at| (format!("POST /subjects/:.c{at}:s/versions"), titled_schema_body(0, "")),
    |at| {
        (
            format!("POST /subjects/s{at}/versions"),
            titled_schema_body(at, &format!(r#","metadata":{},"ruleSet":{}"#, metadata(at % 30), rules(at % 7))),
        )
    },
    |at| {
        let reference = format!(r#","references":[{{"name":"a","subject":"s{}","version":1}}]"#, at / 2);
        (format!("POST /subjects/s{at}/versions"), titled_schema_body(at, if at == 0 { "" } else { &reference }))
    },
    |at| {
        (
            format!("PUT /config/s{at}"),
            format!(r#"{{"alias":"a","defaultMetadata":{},"overrideRuleSet":{}}}"#, metadata(at % 30), rules(at % 3)),
        )
    },
    |at| (format!("PUT /mode/s{at}"), r#"{"mode":"READONLY"}"#.to_owned()),
    |at| match at {
        0 => ("POST /subjects/shared/versions".to_owned(), titled_schema_body(0, "")),
        _ => association_request(at, r#""subject":"shared""#),
    },
    |at| association_request(at, &format!(r#""schema":{}"#, titled_schema_body(at, ""))),
];

fn association_request(at: usize, association: &str) -> (String, String) {
    let body = format!(r#"{{"resourceName":"t{at}","resourceNamespace":"n","associations":[{{{association}}}]}}"#);
    (format!("PUT /associations/resources/r{at}"), body)
}

#[test]
fn memory_estimate_is_a_close_upper_bound() {
    for (kind, write) in WRITES.iter().enumerate() {
        for (count, deleted) in [(1, 0), (900, 0), (900, 700)] {
            let mut registry = empty_registry();
            for (line, body) in (0..count).map(write) {
                send(&mut registry, &line, &body);
            }
            for at in (count - deleted..count).rev() {
                for line in [
                    format!("DELETE /associations/resources/r{at}?cascadeLifecycle=true"),
                    format!("DELETE /subjects/s{at}"),
                    format!("DELETE /subjects/s{at}?permanent={}", at % 8 > 0),
                ] {
                    send_with_limits(&mut registry, &line, "", MemoryLimits::NONE);
                }
            }
            let estimate = registry.retained_bytes() + registry.cached_bytes();
            let real = ALLOCATOR.freed_bytes(registry);
            assert!(
                (real..2 * real + 32 * 1024).contains(&estimate),
                "{kind}, {count}: {real} estimated as {estimate}"
            );
        }
    }
}

#[test]
fn no_write_exceeds_the_available_memory() {
    for write in WRITES {
        let (mut registry, share_bytes) = (empty_registry(), 100_000);
        let rejection = (0..5000).map(write).find_map(|(line, body)| {
            let limits = MemoryLimits { growth_bytes: share_bytes - registry.retained_bytes(), ..MemoryLimits::NONE };
            Some(send_with_limits(&mut registry, &line, &body, limits)).filter(|response| response.status != 200)
        });
        let rejection = rejection.unwrap();
        assert!(rejection.is_over_memory_limit() && rejection.body.contains("ottla.memory.limit"), "{rejection:?}");
        assert!((share_bytes * 3 / 4..=share_bytes).contains(&registry.retained_bytes()));
    }
}

#[test]
fn full_registry_still_serves_lookups_updates_and_deletes() {
    let mut registry = empty_registry();
    send(&mut registry, "POST /subjects/first/versions", &titled_schema_body(0, ""));
    let before = registry.retained_bytes();
    send(&mut registry, "POST /subjects/s/versions", &titled_schema_body(1, ""));
    send(&mut registry, "PUT /config/s", r#"{"compatibility":"FULL"}"#);
    let full = MemoryLimits { growth_bytes: 0, list_bytes: 0 };
    assert!(
        send_with_limits(&mut registry, "POST /subjects/t/versions", &titled_schema_body(2, ""), full)
            .is_over_memory_limit()
    );
    assert!(send_with_limits(&mut registry, "GET /schemas", "", full).body.contains("limit and offset"));
    for (line, body) in [
        ("POST /subjects/s/versions", titled_schema_body(1, "")),
        ("POST /subjects/s", titled_schema_body(1, "")),
        ("GET /schemas?limit=1", String::new()),
        ("PUT /config/s", r#"{"compatibility":"NONE"}"#.to_owned()),
        ("DELETE /subjects/s/versions/1", String::new()),
        ("DELETE /subjects/s?permanent=true", String::new()),
    ] {
        assert_eq!(send_with_limits(&mut registry, line, &body, full).status, 200, "{line}");
    }
    assert_eq!(registry.retained_bytes(), before);
}

/// Builds ordinary schemas of about 50 × `count` bytes each.
fn large_schemas(count: usize) -> [(&'static str, String); 5] {
    let avro = joined(count, ",", |at| format!(r#"{{"name":"field_{at}","type":["null","string"]}}"#));
    let properties = joined(count, ",", |at| format!(r#""property_{at}":{{"type":"string","maxLength":10}}"#));
    let definition = |at| {
        format!(
            r#""Type{at}":{{"type":"object","description":"An entity","properties":{{"id":{{"type":"string"}},"n":{{"type":"integer"}}}},"required":["id"]}}"#
        )
    };
    let references = joined(count / 4, ",", |at| format!(r##""property_{at}":{{"$ref":"#/$defs/Type{at}"}}"##));
    let definitions = format!(r#""properties":{{{references}}},"$defs":{{{}}}"#, joined(count / 4, ",", definition));
    let fields = joined(count * 3 / 2, "", |at| format!("string field_{at} = {};", at + 20_000));
    [
        ("AVRO", format!(r#"{{"type":"record","name":"R","fields":[{avro}]}}"#)),
        ("JSON", format!(r#"{{"type":"object","properties":{{{properties}}}}}"#)),
        ("JSON", format!("{{{definitions}}}")),
        ("JSON", format!(r#"{{"$schema":"https://json-schema.org/draft/2020-12/schema",{definitions}}}"#)),
        ("PROTOBUF", format!(r#"syntax = "proto3"; message M {{ {fields} }}"#)),
    ]
}

#[test]
fn the_largest_ordinary_schemas_are_registered_and_compared() {
    for ((kind, old), (_, new)) in large_schemas(20_000).into_iter().zip(large_schemas(19_996)) {
        let (mut registry, length) = (empty_registry(), old.len());
        let (old, new) = (body(kind, &old, ""), body(kind, &new, ""));
        let (first, ()) = ALLOCATOR.peak_bytes(|| send(&mut registry, "POST /subjects/s/versions", &old));
        let (second, ()) =
            ALLOCATOR.peak_bytes(|| send(&mut registry, "POST /subjects/s/versions?normalize=true", &new));
        println!("{kind}, {length} bytes: {} MiB, then {} MiB", first / MIB, second / MIB);
        assert!(first.max(second) < 40 * MIB, "{kind}: {first}, {second}");
    }
}

#[test]
fn the_cache_of_parsed_schemas_is_bounded_by_bytes() {
    let mut registry = empty_registry();
    for at in 0..40 {
        let numbers = joined(12_000, ",", |_| (at % 10).to_string());
        send(
            &mut registry,
            &format!("POST /subjects/s{at}/versions"),
            &body("JSON", &format!(r#"{{"enum":[{at},{numbers}]}}"#), ""),
        );
        assert!(registry.schema(SchemaId::Number(at + 1)).unwrap().decode(&[], at.to_string().as_bytes()).is_ok());
    }
    assert!(ALLOCATOR.freed_bytes(registry) < 8 * MIB);
}

#[test]
fn dense_request_body_is_rejected_before_using_much_memory() {
    let list = |count, item: &str| vec![item; count].join(",");
    for (line, body) in [
        ("POST /subjects/s", titled_schema_body(0, &format!(r#","x":[{}]"#, list(500_000, "[0]")))),
        (
            "POST /subjects/s/versions",
            titled_schema_body(0, &format!(r#","ruleSet":{{"domainRules":[{}]}}"#, list(600_000, "{}"))),
        ),
        ("POST /subjects/s/versions", titled_schema_body(0, &format!(r#","metadata":{}"#, metadata(13_000)))),
        ("PUT /config/s", format!(r#"{{"defaultMetadata":{}}}"#, metadata(13_000))),
    ] {
        let (peak, response) =
            ALLOCATOR.peak_bytes(|| send_with_limits(&mut empty_registry(), line, &body, MemoryLimits::NONE));
        assert!(
            matches!(response.status, 400 | 422) && peak < 20 * MIB,
            "{line}: {peak} bytes, {:.200}",
            response.body
        );
    }
}
