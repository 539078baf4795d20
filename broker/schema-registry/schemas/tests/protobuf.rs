//! Compares results for schemas, schema pairs and payloads with those of Confluent Schema Registry.
//! `protobuf/golden.jsonl` has one input and its expected results per line.

use schemas::json_parser::Value;
use schemas::protobuf::legacy_text;
use schemas::{Difference, Import, Schema, SchemaKind, Strictness};

const GOLDEN: &str = include_str!("protobuf/golden.jsonl");

fn text<'a>(json: &'a Value, name: &str) -> Option<&'a str> {
    json.get(name).and_then(Value::as_str)
}

fn imports(case: &Value) -> Vec<Import> {
    let imports = case.get("imports").and_then(Value::as_array).unwrap_or_default().iter();
    let import = |import: &Value| Import {
        name: text(import, "name").expect("a name").to_owned(),
        text: text(import, "text").expect("the import has a text").to_owned(),
    };
    imports.map(import).collect()
}

fn parse(case: &Value, strictness: Strictness) -> Result<Schema, schemas::SchemaError> {
    Schema::parse(SchemaKind::Protobuf, text(case, "schema").expect("a schema"), &imports(case), strictness)
}

fn base64(bytes: &[u8]) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let group = (0..3).fold(0, |group, at| group << 8 | usize::from(chunk.get(at).copied().unwrap_or(0)));
        for at in 0..4 {
            text.push(if at <= chunk.len() { char::from(ALPHABET[group >> (18 - 6 * at) & 63]) } else { '=' });
        }
    }
    text
}

fn decode_base64(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    let (mut group, mut bits) = (0_u32, 0);
    for letter in text.trim_end_matches('=').bytes() {
        let value = match letter {
            b'A'..=b'Z' => letter - b'A',
            b'a'..=b'z' => letter - b'a' + 26,
            b'0'..=b'9' => letter - b'0' + 52,
            b'+' => 62,
            _ => 63,
        };
        (group, bits) = (group << 6 | u32::from(value), bits + 6);
        if bits >= 8 {
            bits -= 8;
            bytes.push((group >> bits) as u8);
        }
    }
    bytes
}

/// Formats a difference as Confluent does, leaving the `%s` placeholders.
fn format_difference(difference: &Difference) -> String {
    assert!(difference.advice.as_ref().is_some_and(|advice| !advice.is_empty()), "{difference:?} has no advice");
    format!("{{errorType:\"{}\", description:\"{}\"}}", difference.error_type, difference.description)
}

/// Compares the schema texts that Ottla prints with Confluent's. Where protoc would reject or misread Confluent's text,
/// Ottla prints a different one, given in the case's "ours" field instead of "expected". Ottla must still be able to
/// reproduce Confluent's text, because existing registries have assigned IDs to it.
#[test]
fn texts_match_confluent() {
    let mut mismatches = Vec::new();
    for (number, line) in GOLDEN.lines().enumerate() {
        let case = Value::parse(line).unwrap();
        let confluent = case.get("expected").unwrap();
        let expected = |name| case.get("ours").and_then(|actual| actual.get(name)).or_else(|| confluent.get(name));
        let mut check = |name, actual: Value| {
            if *expected(name).unwrap_or(&Value::Bool(false)) != actual {
                mismatches.push(format!("line {}, {name}: {actual}", number + 1));
            }
        };
        let schema = parse(&case, Strictness::Stored);
        check("is_refused", Value::Bool(schema.is_err()));
        let Some(schema) = schema.ok().filter(|_| case.get("writer").is_none()) else { continue };
        check("is_new_refused", Value::Bool(parse(&case, Strictness::New).is_err()));
        let texts = [
            ("text", Some(schema.text())),
            ("normalized", Some(schema.normalized_text())),
            ("serialized", schema.formatted_text("serialized")),
            ("ignore_extensions", schema.formatted_text("ignore_extensions")),
        ];
        for (name, actual) in texts.into_iter().filter(|(name, _)| confluent.get(name).is_some()) {
            check(name, actual.map_or(Value::Null, Value::String));
        }
        for (name, normalize) in [("text", false), ("normalized", true)] {
            let legacy = legacy_text(text(&case, "schema").unwrap(), &imports(&case), normalize);
            assert!(
                confluent.get(name).is_none() || legacy.as_deref() == text(confluent, name),
                "{legacy:?} of {line}"
            );
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn differences_match_confluent() {
    let mut kinds = std::collections::BTreeSet::new();
    for line in GOLDEN.lines() {
        let case = Value::parse(line).unwrap();
        let Some(writer) = case.get("writer") else { continue };
        let reader = parse(&case, Strictness::Stored).unwrap();
        let differences = reader.differences(&parse(writer, Strictness::Stored).unwrap());
        kinds.extend(differences.iter().map(|difference| difference.error_type));
        let mut actual: Vec<String> = differences.iter().map(format_difference).collect();
        let expected = case.get("expected").and_then(|expected| expected.get("differences")?.as_array()).unwrap();
        let mut expected: Vec<&str> = expected.iter().filter_map(Value::as_str).collect();
        actual.sort();
        expected.sort_unstable();
        assert_eq!(actual, expected, "{line}");
    }
    assert_eq!(kinds.len(), 11, "{kinds:?}");
}

#[test]
fn payloads_match_the_protobuf_library() {
    let mut count = 0;
    for line in GOLDEN.lines() {
        let case = Value::parse(line).unwrap();
        let Some(pairs) = case.get("pairs").and_then(Value::as_array) else { continue };
        let schema = parse(&case, Strictness::Stored).unwrap();
        let indexes = case.get("indexes").and_then(Value::as_array).unwrap().iter();
        let indexes: Vec<usize> = indexes.map(|index| index.to_string().parse().unwrap()).collect();
        for pair in pairs {
            let payload = text(pair, "payload").unwrap();
            if let Some(json) = text(pair, "json") {
                assert_eq!(base64(&schema.encode(&indexes, json).unwrap()), payload, "{json}");
            }
            let decoded = schema.decode(&indexes, &decode_base64(payload)).unwrap();
            assert_eq!(Value::parse(&decoded), Value::parse(text(pair, "decoded").unwrap()), "{payload}");
            count += 1;
        }
    }
    assert!(count > 30, "{count}");
}

fn parse_error(schema: &str) -> String {
    match Schema::parse(SchemaKind::Protobuf, schema, &[], Strictness::New) {
        Ok(schema) => format!("taken: {}", schema.text()),
        Err(error) => error.0,
    }
}

#[test]
fn parse_errors_give_location_and_cause() {
    for (schema, expected) in [
        ("syntax = \"proto3\";\nmessage M {\n  int32 a 1;\n}", "line 3, column 11: expected '=', found '1'"),
        (
            "message M {\n  string a = 1;\n}",
            "line 2, column 3: string must be preceded by optional, required or repeated, unless the file declares syntax = \"proto3\"",
        ),
        ("message M {", "line 1, column 12: unexpected end of input"),
        ("option a = \"b;", "line 1, column 12: unterminated string"),
        (
            "syntax = \"proto3\"; message M { Gone g = 1; }",
            "Gone, which is used in M, is neither in the schema nor in its references",
        ),
    ] {
        assert_eq!(parse_error(schema), expected);
    }
}

#[test]
fn small_inputs_cannot_cause_unbounded_work() {
    for (schema, expected) in [
        ("message A {".repeat(50_000), "nested"),
        (format!("option a = {};", "{a: ".repeat(50_000)), "nested"),
        (format!("option a = {};", "[".repeat(50_000)), "nested"),
        (format!("option (a){} = 1;", ".a".repeat(50_000)), "too many parts"),
        (format!("package {}a;", "a.".repeat(50_000)), "more than 500 bytes"),
        (
            format!("message M {{ extensions {}1 [{}a = 1]; }}", "1, ".repeat(9_000), "a = 1, ".repeat(9_000)),
            "too many options",
        ),
    ] {
        let error = parse_error(&schema);
        assert!(error.contains(expected), "{expected}: {error:.200}");
    }
    let schema = "syntax = \"proto3\"; message M { M m = 1; repeated int32 i = 2; }";
    let schema = Schema::parse(SchemaKind::Protobuf, schema, &[], Strictness::New).unwrap();
    let nested = (0..60).fold(Vec::new(), |inner: Vec<u8>, _| [vec![10, inner.len() as u8], inner].concat());
    assert!(schema.decode(&[0], &nested).is_ok());
    let nested = (0..2000).fold(nested, |inner: Vec<u8>, _| {
        let length = inner.len();
        [vec![10, length as u8 | 128, (length >> 7) as u8], inner].concat()
    });
    assert!(schema.decode(&[0], &nested).unwrap_err().0.contains("nested"));
    for claimed in [&b"\x0a\xff\xff\xff\xff\x7f"[..], b"\x12\xff\xff\xff\xff\xff\xff\xff\xff\x7f\x01", b"\x1b\x1b"] {
        assert!(schema.decode(&[0], claimed).is_err(), "{claimed:?}");
    }
}

/// Mutates a few bytes of every case and checks that nothing panics or hangs.
#[test]
fn mutated_schemas_and_payloads_do_not_panic() {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut random = |below: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state % below.max(1) as u64) as usize
    };
    let mut accepted = 0;
    for line in GOLDEN.lines() {
        let case = Value::parse(line).unwrap();
        let original = text(&case, "schema").unwrap();
        for _ in 0..20 {
            let mut letters: Vec<char> = original.chars().collect();
            for _ in 0..=random(3) {
                let (at, other) = (random(letters.len()), random(letters.len()));
                match random(3) {
                    0 if !letters.is_empty() => drop(letters.remove(at)),
                    1 if !letters.is_empty() => letters.swap(at, other),
                    _ => letters.insert(at, ['{', '}', '"', ';', '.', '=', '[', '0', '-', 'é'][random(10)]),
                }
            }
            let damaged: String = letters.into_iter().collect();
            if let Ok(schema) = Schema::parse(SchemaKind::Protobuf, &damaged, &[], Strictness::Stored) {
                accepted += 1;
                let printed = (schema.normalized_text(), schema.formatted_text("serialized"));
                assert!(schema.differences(&schema).is_empty(), "{damaged}: {printed:?}");
            }
        }
        let schema = parse(&case, Strictness::Stored);
        for pair in case.get("pairs").and_then(Value::as_array).unwrap_or_default() {
            let payload = decode_base64(text(pair, "payload").unwrap());
            for _ in 0..20 {
                let mut damaged = payload.clone();
                let at = random(damaged.len());
                damaged[at] = random(256) as u8;
                if let Ok(json) = schema.as_ref().unwrap().decode(&[0], &damaged) {
                    assert!(Value::parse(&json).is_ok(), "{json}");
                }
            }
        }
    }
    assert!(accepted > 100, "{accepted}");
}
