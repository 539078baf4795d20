//! Compares JSON Schema results with those of Confluent Schema Registry. `golden/json_schema.jsonl` has one case per
//! line, generated from seeds and selected to cover every kind of result.

use std::time::{Duration, Instant};

use schemas::json_parser::Value;
use schemas::{Difference, Import, Schema, SchemaError, SchemaKind, Strictness};

const GOLDEN: &str = include_str!("golden/json_schema.jsonl");

fn parse(text: &str, imports: &[Import]) -> Result<Schema, SchemaError> {
    Schema::parse(SchemaKind::Json, text, imports, Strictness::New)
}

fn schema(text: &str) -> Schema {
    parse(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Formats differences as Confluent does.
fn printed(differences: &[Difference]) -> Vec<String> {
    let print =
        |found: &Difference| format!("{{errorType:\"{}\", description:\"{}'}}", found.error_type, found.description);
    differences.iter().map(print).collect()
}

fn texts(value: &Value) -> Vec<String> {
    let Value::Array(items) = value else { panic!("{value} is not an array") };
    items.iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

#[test]
fn results_match_confluent() {
    let mut counts = [0; 3];
    for line in GOLDEN.lines() {
        let case = Value::parse(line).unwrap();
        let text = |name| case.get(name).and_then(Value::as_str);
        let imports = case.get("imports").map(Value::members).unwrap_or_default().iter();
        let imports: Vec<Import> = imports
            .map(|(name, text)| Import { name: name.clone(), text: text.as_str().unwrap().to_owned() })
            .collect();
        let new = parse(text("new").unwrap(), &imports);
        if case.get("refused").is_some() {
            assert!(new.is_err(), "accepted: {line}");
            counts[0] += 1;
            continue;
        }
        let new = new.unwrap_or_else(|error| panic!("{error}: {line}"));
        if let Some(canonical) = text("text") {
            assert_eq!(new.text(), canonical);
            assert_eq!(Some(new.normalized_text().as_str()), text("normalized"));
            counts[1] += 1;
            continue;
        }
        let old = parse(text("old").unwrap(), &imports).unwrap();
        let messages = case.get("messages").unwrap();
        assert_eq!(printed(&new.differences(&old)), texts(messages), "{line}");
        assert_eq!(printed(&new.lenient_differences(&old)), texts(case.get("lenient").unwrap_or(messages)), "{line}");
        counts[2] += 1;
    }
    assert!(counts[0] > 40 && counts[1] > 5 && counts[2] > 200, "{counts:?}");
}

#[test]
fn adding_a_property_to_an_open_schema_gives_advice() {
    let old = schema(r#"{"type":"object","properties":{"a":{"type":"string"}}}"#);
    let new = schema(r#"{"type":"object","properties":{"a":{"type":"string"},"b":{"type":"string"}}}"#);
    let found = new.differences(&old);
    assert_eq!(found[0].error_type, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL");
    let advice = found[0].advice.as_deref().unwrap();
    for word in ["open", "\"additionalProperties\": false", "LENIENT"] {
        assert!(advice.contains(word), "{advice}");
    }
    assert!(new.lenient_differences(&old).is_empty());
}

#[test]
fn invalid_schema_errors_give_location_and_remedy() {
    let cases = [
        (r#"{"properties":{"a":{"type":"strnig"}}}"#, "#/properties/a/type: unknown type strnig"),
        (
            r#"{"properties":{"a":{"type":"string","required":true}}}"#,
            "#/properties/a/required: since draft 4, this must be an array",
        ),
        (
            r##"{"properties":{"a":{"$ref":"#/definitions/b"}}}"##,
            "#/properties/a/$ref: #/definitions/b cannot be resolved",
        ),
        (r#"{"properties":{"a":{"$ref":"http://example.com/b.json"}}}"#, "not among the references; register that"),
        (
            r#"{"minimum":1,"exclusiveMinimum":true}"#,
            "#/exclusiveMinimum: since draft 6, this must be the numeric bound",
        ),
        (r#"[1]"#, "#: expected a schema (an object, true or false), found an array"),
        (r#"{"a":1,}"#, "line 1, column 8"),
    ];
    for (text, expected) in cases {
        let error = parse(text, &[]).unwrap_err().0;
        assert!(error.contains(expected), "{text}: {error}");
    }
    let stored = Schema::parse(SchemaKind::Json, r#"{"type": "strnig"}"#, &[], Strictness::Stored).unwrap();
    assert_eq!(stored.text(), r#"{"type":"strnig"}"#);
    assert_eq!(schema("true").differences(&stored)[0].error_type, "SCHEMA_UNREADABLE");
}

#[test]
fn payloads_are_checked_and_keep_their_digits() {
    let order = schema(
        r##"{"type":"object","required":["id"],"additionalProperties":false,"properties":{
            "id":{"type":"integer","minimum":1},"price":{"type":"number","multipleOf":0.01},
            "next":{"$ref":"#"},"kind":{"enum":["a","b"]},"name":{"type":"string","pattern":"^[A-Z]"}}}"##,
    );
    let payload = br#"{ "id": 12345678901234567890, "price": 1.10, "next": {"id": 1} }"#;
    assert_eq!(order.decode(&[], payload).unwrap().as_bytes(), payload);
    let encoded = order.encode(&[], r#"{ "id": 1.0, "price": 1.10 }"#).unwrap();
    assert_eq!(encoded, br#"{"id":1.0,"price":1.10}"#);
    let cases = [
        (r#"{"price":1}"#, "#: the property id is missing"),
        (r#"{"id":0}"#, "#/id: expected a number of at least 1, found 0"),
        (r#"{"id":1,"price":0.005}"#, "#/price: expected a multiple of 0.01, found 0.005"),
        (r#"{"id":1,"next":{"id":"1"}}"#, "#/next/id: expected a number, found \"1\""),
        (r#"{"id":1,"kind":"c"}"#, "#/kind: expected one of \"a\", \"b\", found \"c\""),
        (r#"{"id":1,"name":"c"}"#, "#/name: expected a string that matches the pattern ^[A-Z]"),
        (r#"{"id":1,"other":1}"#, "#/other: additional properties are not allowed, found 1"),
        (r#"{"id":1"#, "not valid JSON: line 1"),
    ];
    for (json, expected) in cases {
        let error = order.encode(&[], json).unwrap_err().0;
        assert!(error.contains(expected), "{json}: {error}");
        assert_eq!(order.decode(&[], json.as_bytes()).unwrap_err().0, error);
    }
}

#[test]
fn unevaluated_properties_can_be_forbidden() {
    let schema = schema(
        r##"{"$schema":"https://json-schema.org/draft/2020-12/schema","allOf":[{"properties":{"a":{}}}],
            "anyOf":[{"properties":{"b":{"type":"integer"}},"required":["b"]},true],"unevaluatedProperties":false}"##,
    );
    assert!(schema.encode(&[], r#"{"a":1,"b":2}"#).is_ok());
    assert!(schema.encode(&[], r#"{"a":1,"b":"2"}"#).is_err(), "the branch with b does not match, so b is unevaluated");
    assert!(schema.encode(&[], r#"{"c":1}"#).is_err());
}

/// Parses schemas that would make a naive parser hang or overflow its stack.
#[test]
fn pathological_schemas_use_bounded_time_and_stack() {
    let started = Instant::now();
    let branches = |at: usize, extra: &str| {
        let refs: Vec<String> = (0..30).map(|to| format!(r##"{{"$ref":"#/definitions/d{to}"}}"##)).collect();
        format!(r#""d{at}":{{"properties":{{"p{at}":{{"oneOf":[{}]}}{extra}}}}}"#, refs.join(","))
    };
    let mutual = |extra: &str| {
        let all: Vec<String> = (0..30).map(|at| branches(at, if at == 29 { extra } else { "" })).collect();
        schema(&format!(r##"{{"$ref":"#/definitions/d0","definitions":{{{}}}}}"##, all.join(",")))
    };
    let (old, new) = (mutual(""), mutual(r#","x":{"type":"string"}"#));
    assert!(old.differences(&old).is_empty());
    let _ = new.differences(&old);
    for (keyword, draft) in [
        ("definitions", "http://json-schema.org/draft-07/schema#"),
        ("$defs", "https://json-schema.org/draft/2020-12/schema"),
    ] {
        let link = |at: usize| {
            format!(r##""d{at}":{{"type":"object","properties":{{"n":{{"$ref":"#/{keyword}/d{}"}}}}}}"##, at + 1)
        };
        let chain: Vec<String> = (0..5000).map(link).collect();
        let text = format!(
            r##"{{"$schema":"{draft}","$ref":"#/{keyword}/d0","{keyword}":{{{},"d5000":{{"type":"string"}}}}}}"##,
            chain.join(",")
        );
        let chain = schema(&text);
        assert_eq!(chain.differences(&chain)[0].error_type, "SCHEMAS_TOO_LARGE_TO_COMPARE");
        let deep = format!("{}1{}", r#"{"n":"#.repeat(200), "}".repeat(200));
        assert!(chain.encode(&[], &deep).is_err());
    }
    let nested = format!("{}{{}}{}", r#"{"type":["object","array"],"properties":{"a":"#.repeat(100), "}}".repeat(100));
    schema(&nested);
    let doubled =
        format!("{}{{}}{}", r#"{"type":["object","object"],"properties":{"a":"#.repeat(100), "}}".repeat(100));
    assert!(parse(&doubled, &[]).unwrap_err().0.contains("more than 250000 subschemas"));
    let cycle = schema(
        r##"{"$ref":"#/definitions/a","definitions":{"a":{"anyOf":[{"$ref":"#"},{"$ref":"#/definitions/a"}]}}}"##,
    );
    assert!(cycle.encode(&[], "1").is_err());
    assert!(started.elapsed() < Duration::from_secs(600), "{:?}", started.elapsed());
}

/// Compares `oneOf`, `anyOf` and `allOf` lists of 3000 branches in which most branches are unchanged or in the same
/// position. Comparing every pair would take nine million steps and exceed the compatibility check's step limit.
#[test]
fn long_lists_of_branches_are_compared() {
    let list = |keyword: &str, indexes: &mut dyn Iterator<Item = usize>, title: &str, last: &str| {
        let branch = |at: usize| {
            let property_type = if at == 2999 { last } else { "string" };
            format!(r#"{{"title":"{title}","type":"object","properties":{{"p{at}":{{"type":"{property_type}"}}}}}}"#)
        };
        schema(&format!(r#"{{"{keyword}":[{}]}}"#, indexes.map(branch).collect::<Vec<_>>().join(",")))
    };
    for keyword in ["oneOf", "anyOf", "allOf"] {
        let old = list(keyword, &mut (0..3000), "a", "string");
        for same in [list(keyword, &mut (0..3000).rev(), "a", "string"), list(keyword, &mut (0..3000), "b", "string")] {
            assert_eq!(printed(&same.differences(&old)), Vec::<String>::new());
        }
        let changed = list(keyword, &mut (0..3000), "a", "integer");
        assert_eq!(changed.differences(&old)[0].error_type, "COMBINED_TYPE_SUBSCHEMAS_CHANGED");
    }
}

/// Pattern matching must count against the work limit, because the client controls the patterns, their number, and the
/// property names that they are matched against.
#[test]
fn pattern_matching_counts_against_the_step_limit() {
    let object = |patterns: usize, properties: usize, expression: &str| {
        let list = |count: usize, name: &dyn Fn(usize) -> String| {
            (0..count).map(|at| format!(r#""{}":{{"type":"string"}}"#, name(at))).collect::<Vec<_>>().join(",")
        };
        let patterns = list(patterns, &|at| format!("^{expression}{at}$"));
        let properties = list(properties, &|at| format!("p{at}"));
        schema(&format!(r#"{{"type":"object","patternProperties":{{{patterns}}},"properties":{{{properties}}}}}"#))
    };
    let (old, new) = (object(60, 0, "p"), object(60, 60, "p"));
    assert_eq!(printed(&new.differences(&old)), Vec::<String>::new(), "a pattern covers each property");
    for expression in ["x.*", r"\\p{L}{0,250}", r"(a|b?)*"] {
        let found = object(2500, 2500, expression).differences(&object(2500, 0, expression));
        assert_eq!(found[0].error_type, "SCHEMAS_TOO_LARGE_TO_COMPARE", "{expression}");
    }
    let text = format!("\"{}\"", "a".repeat(1_000_000));
    let slow = schema(r#"{"type":"string","pattern":"^[a-z]{1000}x"}"#);
    assert!(slow.encode(&[], &text).unwrap_err().0.contains("too expensive"));
    schema(r#"{"type":"string","pattern":"^[a-z]+$"}"#).encode(&[], &text).unwrap();
}
