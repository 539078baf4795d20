//! Compares tag editing and listing with Confluent Schema Registry. `golden/tags.jsonl` has one case per line; a case
//! without a schema reuses the previous one. The `package null;` that Confluent adds to Protobuf files without a
//! package is omitted.

use schemas::json_parser::Value;
use schemas::{Entity, Schema, SchemaKind, Strictness, TaggedEntity};

const GOLDEN: &str = include_str!("golden/tags.jsonl");

/// Parses entries such as `sr_field Order.id PII,PRIVATE`.
fn tagged(case: &Value, name: &str) -> Vec<TaggedEntity> {
    let list = case.get(name).and_then(Value::as_array).unwrap_or_default().iter();
    list.map(|entry| {
        let parts: Vec<&str> = entry.as_str().expect("a string").splitn(3, ' ').collect();
        let tags = parts[2].split(',').filter(|tag| !tag.is_empty()).map(str::to_owned).collect();
        TaggedEntity { entity: Entity::from_name(parts[0]).expect("an entity"), path: parts[1].to_owned(), tags }
    })
    .collect()
}

fn printed(tagged: &[TaggedEntity]) -> Vec<String> {
    tagged.iter().map(|entry| format!("{} {} {}", entry.entity.name(), entry.path, entry.tags.join(","))).collect()
}

#[test]
fn tag_editing_and_listing_match_confluent() {
    let (mut changed, mut rejected) = (0, 0);
    let (mut kind, mut before) = (SchemaKind::Avro, String::new());
    for line in GOLDEN.lines() {
        let case = Value::parse(line).unwrap();
        let text = |name| case.get(name).and_then(Value::as_str);
        if let Some(schema) = text("schema") {
            (kind, before) = (SchemaKind::from_name(text("type").unwrap()).unwrap(), schema.to_owned());
        }
        let parse = |text: &str| Schema::parse(kind, text, &[], Strictness::Stored).unwrap();
        let result = parse(&before).text_with_tags(&tagged(&case, "add"), &tagged(&case, "remove"));
        if let Some(error) = case.get("refused") {
            let result = result.expect_err(line).0;
            assert!(error.as_str().is_none_or(|error| error == result), "{result}: {line}");
            rejected += 1;
            continue;
        }
        let schema = parse(&result.unwrap_or_else(|error| panic!("{error}: {line}")));
        assert_eq!(Some(schema.text().as_str()), text("text"), "{line}");
        assert_eq!(printed(&schema.tags().unwrap()), printed(&tagged(&case, "tags")), "{line}");
        changed += 1;
    }
    assert!(changed > 80 && rejected > 25, "{changed} changed, {rejected} rejected");
}

/// Applies the maximum number of changes to a message with very many fields, which must not need a linear search per
/// change.
#[test]
fn thousands_of_fields_are_tagged_in_one_request() {
    let fields: Vec<String> = (0..18_000).map(|at| format!("  int32 f{at} = {};", at + 1)).collect();
    let text =
        format!("syntax = \"proto3\";\nmessage M {{\n{}\n  oneof o {{ int32 x = 20000; }}\n}}", fields.join("\n"));
    let schema = Schema::parse(SchemaKind::Protobuf, &text, &[], Strictness::New).unwrap();
    let path = |path: String| TaggedEntity { entity: Entity::Field, path, tags: vec!["T".to_owned()] };
    let mut tags: Vec<TaggedEntity> = (14_000..18_000).map(|at| path(format!("M.f{at}"))).collect();
    tags.push(path(".M.o.x".to_owned()));
    let changed =
        Schema::parse(SchemaKind::Protobuf, &schema.text_with_tags(&tags, &[]).unwrap(), &[], Strictness::Stored);
    assert_eq!(changed.unwrap().tags().unwrap().len(), 4001);
    tags.push(path("M.f18000".to_owned()));
    assert!(schema.text_with_tags(&tags, &[]).unwrap_err().0.contains("f18000"));
}

#[test]
fn too_many_tags_are_rejected() {
    let schema = Schema::parse(SchemaKind::Avro, r#""string""#, &[], Strictness::New).unwrap();
    let path = |at| TaggedEntity { entity: Entity::Record, path: format!("R{at}"), tags: vec!["T".to_owned()] };
    let many: Vec<TaggedEntity> = (0..5000).map(path).collect();
    assert!(schema.text_with_tags(&many, &[]).unwrap_err().0.contains("4096"));
    let name = "n".repeat(500_000);
    let fields: Vec<String> =
        (0..50).map(|at| format!(r#"{{"name":"f{at}","type":"int","confluent:tags":["T"]}}"#)).collect();
    let text = format!(r#"{{"type":"record","name":"{name}","fields":[{}]}}"#, fields.join(","));
    let schema = Schema::parse(SchemaKind::Avro, &text, &[], Strictness::New).unwrap();
    assert!(schema.tags().unwrap_err().0.contains("bytes"));
}

fn tag(path: String) -> Vec<TaggedEntity> {
    vec![TaggedEntity { entity: Entity::Field, path, tags: vec!["T".to_owned()] }]
}

#[test]
fn a_property_may_have_the_name_of_a_keyword() {
    let text = r#"{"oneOf":[{"type":"string"},{"type":"object","properties":{"$ref":{"type":"string"}}}]}"#;
    let schema = Schema::parse(SchemaKind::Json, text, &[], Strictness::New).unwrap();
    let text = schema.text_with_tags(&tag("oneof.0.object.$ref".to_owned()), &[]).unwrap();
    assert!(text.contains(r#""$ref":{"type":"string","confluent:tags":["T"]}"#), "{text}");
}

#[test]
fn reparsing_of_large_nested_combinations_is_bounded() {
    let properties: Vec<String> = (0..20_000).map(|at| format!(r#""p{at}":{{"type":"null"}}"#)).collect();
    let object = format!(r#"{{"type":"object","properties":{{{}}}}}"#, properties.join(","));
    let nested = |depth: usize| {
        let text = format!("{}{object}{}", r#"{"oneOf":["#.repeat(depth), r#",{"type":"string"}]}"#.repeat(depth));
        let schema = Schema::parse(SchemaKind::Json, &text, &[], Strictness::New).unwrap();
        schema.text_with_tags(&tag(format!("{}object.p7", "oneof.0.".repeat(depth))), &[])
    };
    let tagged = Schema::parse(SchemaKind::Json, &nested(3).unwrap(), &[], Strictness::New).unwrap();
    assert_eq!(printed(&tagged.tags().unwrap()), ["sr_field oneof.0.oneof.0.oneof.0.object.p7 T"]);
    assert!(nested(100).unwrap_err().0.contains("too many large nested arrays"));
}
