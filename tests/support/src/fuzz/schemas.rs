//! Invariants of schema parsing, comparison and payload decoding for arbitrary input.

use schemas::json_parser::Value;
use schemas::{Schema, SchemaKind, Strictness};

use super::schema_generators;

/// Separates the parts of an input. This byte never occurs in UTF-8.
const SEPARATOR: u8 = 0xff;
/// The first byte of an input that describes a generated schema. The next byte selects one of
/// [`schema_generators::GENERATORS`], and two more bytes give the size.
const GENERATED: u8 = b'G';
const JSON: &str = include_str!("../../../../broker/schema-registry/schemas/tests/golden/json_schema.jsonl");
const PROTOBUF: &str = include_str!("../../../../broker/schema-registry/schemas/tests/protobuf/golden.jsonl");
const AVRO: [&str; 7] = [
    r#"{"type":"record","name":"Order","namespace":"com.acme","fields":[{"name":"id","type":"long"},
        {"name":"next","type":["null","Order"],"default":null},{"name":"n","type":"int","default":-1,"aliases":["m"]}]}"#,
    r#"{"type":"record","name":"com.acme.Order","aliases":["O"],"fields":[{"name":"id","type":["double","string"]}]}"#,
    r#"{"type":"enum","name":"E","symbols":["A","B"],"default":"A","doc":"é"}"#,
    r#"{"type":"fixed","name":"F","size":12,"logicalType":"decimal","precision":20,"scale":2}"#,
    r#"{"type":"map","values":{"type":"array","items":["null","bytes",{"type":"float"},"boolean"]}}"#,
    r#"{"type":"bytes","logicalType":"decimal","precision":4}"#,
    r#""string""#,
];

/// Returns the seed corpus. An input consists of a letter for the schema type, two schemas and a payload.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut seeds = Vec::new();
    for (letter, lines) in [(b'J', JSON), (b'P', PROTOBUF)] {
        for line in lines.lines() {
            let line = Value::parse(line).expect("a line of JSON");
            let texts: Vec<&str> = line.members().iter().filter_map(|(_, value)| value.as_str()).collect();
            seeds.push(input(letter, &texts));
        }
    }
    seeds.extend(AVRO.windows(2).map(|texts| input(b'A', texts)));
    seeds.push(vec![GENERATED, 0, 0, 20]);
    seeds
}

fn input(letter: u8, texts: &[&str]) -> Vec<u8> {
    let [first, second] = [0, 1].map(|at| texts.get(at).copied().unwrap_or_default().as_bytes());
    [&[letter], first, &[SEPARATOR], second, &[SEPARATOR], b"\x02\x04ab\x00\x08"].concat()
}

/// Parses both schemas, compares them in both directions and decodes the payload with the first. Returns whether the
/// first is valid.
pub fn check(bytes: &[u8]) -> bool {
    if let [GENERATED, generator, high, low] = *bytes {
        let generator = &schema_generators::GENERATORS[usize::from(generator) % schema_generators::GENERATORS.len()];
        return check_generated(generator, usize::from(u16::from_be_bytes([high, low])) % 2000 + 1);
    }
    let Some((letter, rest)) = bytes.split_first() else { return false };
    let kind = match letter {
        b'J' => SchemaKind::Json,
        b'P' => SchemaKind::Protobuf,
        _ => SchemaKind::Avro,
    };
    let mut parts = rest.splitn(3, |byte| *byte == SEPARATOR);
    let first = parts.next().and_then(|text| parse_checked(kind, text));
    let second = parts.next().and_then(|text| parse_checked(kind, text));
    let Some(schema) = first else { return false };
    if let Some(other) = second {
        for (reader, writer) in [(&schema, &other), (&other, &schema)] {
            reader.differences(writer);
            reader.lenient_differences(writer);
        }
    }
    if let Ok(tags) = schema.tags()
        && let Ok(text) = schema.text_with_tags(&tags, &[])
    {
        let again = Schema::parse(kind, &text, &[], Strictness::Stored);
        assert!(again.is_ok(), "the schema is invalid after its own tags are applied: {again:?}: {text}");
    }
    if let Ok(json) = schema.decode(&[0], parts.next().unwrap_or_default()) {
        Value::parse(&json).expect("a decoded payload is valid JSON");
        // Check only that re-encoding does not panic. It may fail if the JSON fits several branches of a union.
        let _ = schema.encode(&[0], &json);
    }
    true
}

/// Checks only that each operation terminates without panicking.
fn check_generated(generator: &schema_generators::Generator, size: usize) -> bool {
    let parse = |text: &str| Schema::parse(generator.kind, text, &[], Strictness::New);
    let (text, payload) = ((generator.schema)(size), (generator.payload)(size));
    let Ok(schema) = parse(&text) else { return false };
    assert!(!schema.normalized_text().is_empty(), "{}", generator.name);
    if let Ok(other) = parse(&text.replace("string", "integer")) {
        schema.differences(&other);
    }
    let _ = (schema.tags(), schema.decode(&[0], &payload), schema.encode(&[0], &String::from_utf8_lossy(&payload)));
    true
}

/// Parses a schema. If it is valid for registration, also checks that its printed text is unchanged by parsing and
/// printing it again, because the schema ID depends on that text.
fn parse_checked(kind: SchemaKind, text: &[u8]) -> Option<Schema> {
    let text = std::str::from_utf8(text).ok()?;
    let stored = Schema::parse(kind, text, &[], Strictness::Stored);
    if let Ok(schema) = Schema::parse(kind, text, &[], Strictness::New) {
        assert!(stored.is_ok(), "valid as a new schema but not as a stored one: {stored:?}");
        for written in [schema.text(), schema.normalized_text()] {
            let again = Schema::parse(kind, &written, &[], Strictness::Stored);
            let again = again.unwrap_or_else(|error| panic!("{error}: {written}"));
            // Protobuf is exempt: the Java Protobuf library moves some options each time it parses and prints a schema,
            // and Ottla does the same.
            assert!(kind == SchemaKind::Protobuf || again.text() == written, "{} was {written}", again.text());
        }
    }
    let schema = stored.ok()?;
    for format in ["resolved", "serialized", "ignore_extensions", "no_metadata"] {
        schema.formatted_text(format);
    }
    Some(schema)
}
