//! Checks that the deepest accepted schemas fit in the stack of a broker thread.

use schemas::{Entity, Import, STACK_BYTES, Schema, SchemaKind, Strictness, TaggedEntity};

/// Schema operations get half of the stack. The other half is reserved for their callers.
const STACK_FOR_SCHEMAS_BYTES: usize = STACK_BYTES / 2;

/// Wraps `inner` in `depth` levels of `open` and `close`.
fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    [&open.repeat(depth), inner, &close.repeat(depth)].concat()
}

/// Runs every operation on two schemas. Returns whether both were accepted.
fn run_all_operations(kind: SchemaKind, old: &str, new: &str) -> bool {
    let parse = |text: &str| Schema::parse(kind, text, &[] as &[Import], Strictness::New);
    let (Ok(old), Ok(new)) = (parse(old), parse(new)) else { return false };
    for schema in [&old, &new] {
        schema.normalized_text();
        let _ = (schema.formatted_text("resolved"), schema.formatted_text("serialized"));
        let tag = TaggedEntity { entity: Entity::Record, path: "R0".to_owned(), tags: vec!["T".to_owned()] };
        let _ = (schema.tags(), schema.text_with_tags(&[tag], &[]));
        let _ = (schema.decode(&[], &[2; 10_000]), schema.encode(&[], "{}"));
    }
    let _ = (new.differences(&old), new.lenient_differences(&old), old.differences(&new));
    true
}

/// Tests a schema at the maximum accepted depth, with a difference at the innermost level.
fn check_deepest(kind: SchemaKind, schema: impl Fn(&str, usize) -> String + Send + 'static, inner: [&'static str; 2]) {
    let thread = std::thread::Builder::new().stack_size(STACK_FOR_SCHEMAS_BYTES).spawn(move || {
        let is_accepted = |depth| run_all_operations(kind, &schema(inner[0], depth), &schema(inner[1], depth));
        let (mut accepted, mut rejected) = (20, 1100);
        assert!(is_accepted(accepted) && !is_accepted(rejected), "{}", schema(inner[0], 1));
        while accepted + 1 < rejected {
            let depth = usize::midpoint(accepted, rejected);
            if is_accepted(depth) { accepted = depth } else { rejected = depth }
        }
    });
    thread.expect("a thread").join().expect("the deepest schemas fit into the stack");
}

#[test]
fn deepest_avro_schemas_fit_the_stack() {
    let types = [r#""int""#, r#""string""#];
    check_deepest(SchemaKind::Avro, |inner, depth| nested(r#"{"type":"array","items":"#, inner, "}", depth), types);
    check_deepest(
        SchemaKind::Avro,
        |inner, depth| nested(r#"["null",{"type":"map","values":"#, inner, "}]", depth),
        types,
    );
    let record = |at: usize, field_type: &str| {
        format!(r#"{{"type":"record","name":"R{at}","fields":[{{"name":"f","type":{field_type}}}]}}"#)
    };
    let nested_records =
        move |inner: &str, depth| (0..depth).rev().fold(inner.to_owned(), |field_type, at| record(at, &field_type));
    check_deepest(SchemaKind::Avro, nested_records, types);
    // A flat union of records, each referring to the next by name. Printing it nests the records deeply.
    let flat = move |inner: &str, depth| {
        let named = (0..depth).map(|at| record(at, &format!("\"R{}\"", at + 1)));
        format!("[{},{}]", named.collect::<Vec<_>>().join(","), record(depth, inner))
    };
    check_deepest(SchemaKind::Avro, flat, types);
}

#[test]
fn deepest_json_schemas_fit_the_stack() {
    let types = [r#"{"type":"integer"}"#, r#"{"type":"string"}"#];
    for open in [r#"{"type":"object","properties":{"f":"#, r#"{"definitions":{"f":"#] {
        check_deepest(SchemaKind::Json, |inner, depth| nested(open, inner, "}}", depth), types);
    }
    for open in [r#"{"type":"array","items":"#, r#"{"not":"#, r#"{"additionalProperties":"#] {
        check_deepest(SchemaKind::Json, |inner, depth| nested(open, inner, "}", depth), types);
    }
    for open in [r#"{"oneOf":[{"type":"null"},"#, r#"{"properties":{},"allOf":["#, r#"{"type":"string","anyOf":["#] {
        check_deepest(SchemaKind::Json, |inner, depth| nested(open, inner, "]}", depth), types);
    }
    let draft2020_schema = |inner: &str, depth| {
        let inner = nested(r#"{"properties":{"f":"#, inner, "}}", depth);
        format!(
            r##"{{"$schema":"https://json-schema.org/draft/2020-12/schema","$defs":{{"a":{inner}}},"$ref":"#/$defs/a"}}"##
        )
    };
    check_deepest(SchemaKind::Json, draft2020_schema, types);
}

#[test]
fn deepest_protobuf_schemas_fit_the_stack() {
    let fields = ["int32 f = 1;", "string f = 1;"];
    let messages = |inner: &str, depth| format!("syntax = \"proto3\"; {}", nested("message M { ", inner, "}", depth));
    check_deepest(SchemaKind::Protobuf, messages, fields);
    let groups = |inner: &str, depth| {
        format!("message M {{ {} }}", nested("optional group G = 1 { ", &format!("optional {inner}"), "}", depth))
    };
    check_deepest(SchemaKind::Protobuf, groups, fields);
    let options = |inner: &str, depth| {
        let value = nested("{ a: ", "1", "}", depth);
        format!("syntax = \"proto3\"; message M {{ option (o) = {value}; {inner} }}")
    };
    check_deepest(SchemaKind::Protobuf, options, fields);
}
