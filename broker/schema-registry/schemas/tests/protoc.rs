//! Files that protoc accepts, with the canonical and the normalized text of each: `protobuf/protoc.jsonl`.
//!
//! To add a case, add its name and schema, run this test with `UPDATE=1`, and then `protobuf/compare_with_protoc.py`, which
//! checks that protoc reads all three texts alike.

use schemas::json_parser::{Quoted, Value};
use schemas::{Entity, Import, Schema, SchemaKind, Strictness, TaggedEntity};

const CASES_PATH: &str = "tests/protobuf/protoc.jsonl";
const RULES: &str = include_str!("protobuf/rules.proto");

fn try_parse(text: &str) -> Result<Schema, schemas::SchemaError> {
    let imports = [Import { name: "rules.proto".to_owned(), text: RULES.to_owned() }];
    Schema::parse(SchemaKind::Protobuf, text, &imports, Strictness::New)
}

fn parse(text: &str) -> Schema {
    try_parse(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn cases() -> Vec<Value> {
    let lines = std::fs::read_to_string(CASES_PATH).expect("the cases file is readable");
    lines.lines().map(|line| Value::parse(line).expect("a line of JSON")).collect()
}

fn member<'a>(case: &'a Value, name: &str) -> &'a str {
    case.get(name).and_then(Value::as_str).unwrap_or_default()
}

#[test]
fn printed_texts_match_those_verified_with_protoc() {
    let cases = cases();
    assert!(cases.len() > 80);
    let line = |case: &Value| {
        let (name, source) = (member(case, "name"), member(case, "schema"));
        let (text, normalized) = match try_parse(source) {
            Ok(schema) => (schema.text(), schema.normalized_text()),
            Err(error) => (format!("refused: {error}"), String::new()),
        };
        let [name, source, text, normalized] = [name, source, &text, &normalized].map(Quoted);
        format!(r#"{{"name":{name},"schema":{source},"text":{text},"normalized":{normalized}}}"#)
    };
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(CASES_PATH, cases.iter().map(|case| line(case) + "\n").collect::<String>())
            .expect("the cases file is writable");
        return;
    }
    for case in &cases {
        assert_eq!(line(case), case.to_string());
    }
}

#[test]
fn stored_texts_are_read_back_unchanged() {
    for case in cases() {
        let (name, schema) = (member(&case, "name"), parse(member(&case, "schema")));
        assert_eq!(parse(&schema.text()).text(), schema.text(), "{name}");
        assert_eq!(parse(&schema.text()).normalized_text(), schema.normalized_text(), "{name}");
        assert_eq!(parse(&schema.normalized_text()).normalized_text(), schema.normalized_text(), "{name}");
        assert!(schema.formatted_text("serialized").is_some(), "{name}");
        assert_eq!(parse(&schema.normalized_text()).differences(&schema), [], "{name}");
    }
}

#[test]
fn line_endings_and_a_byte_order_mark_do_not_change_a_schema() {
    let sources = [
        (
            SchemaKind::Protobuf,
            "// Orders\nsyntax = \"proto3\";\nmessage M {\n  int32 a = 1; /* id */\n  int32 b = 2; // n\n}",
        ),
        (SchemaKind::Protobuf, "CgdkZWZhdWx0IgwKAU0SBwoB\ncxgBKAliBnByb3RvMw=="),
        (SchemaKind::Avro, "// Orders\n{\"type\": \"array\", // of ids\n \"items\": \"long\"}"),
        (SchemaKind::Json, "{\n  \"type\": \"object\"\n}"),
    ];
    for (kind, source) in sources {
        let text = |source: &str| Schema::parse(kind, source, &[], Strictness::New).map(|schema| schema.text());
        let expected = text(source).unwrap();
        for ending in ["\n", "\r\n", "\r"] {
            for (start, end) in [("", ""), ("", "\n"), ("", "\n\n"), ("\u{feff}", "\n \n")] {
                let saved = format!("{start}{source}{end}").replace('\n', ending);
                assert_eq!(text(&saved).as_ref(), Ok(&expected), "{saved:?}");
            }
        }
    }
}

#[test]
fn payloads_follow_the_features_of_an_edition() {
    let schema = parse(
        r#"edition = "2023"; message M { int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT];
           repeated int32 c = 3; repeated int32 d = 4 [features = { repeated_field_encoding: EXPANDED }]; }
           message D { M m = 1 [features.message_encoding = DELIMITED]; }"#,
    );
    let json = r#"{"a":0,"b":0,"c":[1,2],"d":[1,2]}"#;
    let payload = schema.encode(&[0], json).unwrap();
    assert_eq!(payload, [0x08, 0, 0x1a, 2, 1, 2, 0x20, 1, 0x20, 2]);
    assert_eq!(schema.decode(&[0], &payload).unwrap(), json);
    assert!(schema.encode(&[1], r#"{"m":{}}"#).unwrap_err().0.contains("DELIMITED"));
    assert!(schema.decode(&[1], &[0x0b, 0x0c]).unwrap_err().0.contains("DELIMITED"));
    let from_descriptor = parse(&schema.formatted_text("serialized").unwrap());
    assert_eq!(from_descriptor.encode(&[0], json).unwrap(), payload);
}

#[test]
fn adding_a_tag_keeps_the_rules_of_a_field() {
    let rules = ["(rules.field).string.min_len = 1", "(rules.field).string.(rules.slug) = true"];
    let schema = parse(&format!(r#"syntax = "proto3"; message M {{ string a = 1 [{}]; }}"#, rules.join(", ")));
    let tag = TaggedEntity { entity: Entity::Field, path: "M.a".to_owned(), tags: vec!["PII".to_owned()] };
    let text = schema.text_with_tags(&[tag], &[]).unwrap();
    assert!(text.contains("PII") && rules.iter().all(|rule| text.contains(rule)), "{text}");
}
