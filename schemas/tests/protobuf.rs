//! Compares results for schemas, schema pairs and payloads with those of Confluent Schema Registry.
//! `protobuf/golden.jsonl` has one input and its expected results per line.

use schemas::document::Value;
use schemas::protobuf::legacy_text;
use schemas::{Difference, Import, Kind, Schema, Strictness};

const GOLDEN: &str = include_str!("protobuf/golden.jsonl");

fn text<'a>(json: &'a Value, name: &str) -> Option<&'a str> {
    json.get(name).and_then(Value::as_str)
}

fn imports(question: &Value) -> Vec<Import> {
    let imports = question.get("imports").and_then(Value::as_array).unwrap_or_default().iter();
    let import = |import: &Value| Import {
        name: text(import, "name").expect("a name").to_owned(),
        text: text(import, "text").expect("a text").to_owned(),
    };
    imports.map(import).collect()
}

fn parse(question: &Value, strictness: Strictness) -> Result<Schema, schemas::Invalid> {
    Schema::parse(Kind::Protobuf, text(question, "schema").expect("a schema"), &imports(question), strictness)
}

fn base64(bytes: &[u8]) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::new();
    for chunk in bytes.chunks(3) {
        let group = (0..3).fold(0, |group, at| group << 8 | usize::from(chunk.get(at).copied().unwrap_or(0)));
        for at in 0..4 {
            text.push(if at <= chunk.len() { char::from(LETTERS[group >> (18 - 6 * at) & 63]) } else { '=' });
        }
    }
    text
}

fn bytes(text: &str) -> Vec<u8> {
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
fn told(difference: &Difference) -> String {
    assert!(difference.advice.as_ref().is_some_and(|advice| !advice.is_empty()), "{difference:?} has no advice");
    format!("{{errorType:\"{}\", description:\"{}\"}}", difference.error_type, difference.description)
}

/// Where protoc would reject or misread Confluent's result, the members of `ours` override those of `expected`.
/// Confluent's texts must still be reproducible, because they have IDs.
#[test]
fn answers_are_those_of_the_registry() {
    let mut wrong = Vec::new();
    for (number, line) in GOLDEN.lines().enumerate() {
        let question = Value::parse(line).unwrap();
        let theirs = question.get("expected").unwrap();
        let expected = |name| question.get("ours").and_then(|ours| ours.get(name)).or_else(|| theirs.get(name));
        let mut check = |name, ours: Value| {
            if *expected(name).unwrap_or(&Value::Bool(false)) != ours {
                wrong.push(format!("line {}, {name}: {ours}", number + 1));
            }
        };
        let schema = parse(&question, Strictness::Known);
        check("is_refused", Value::Bool(schema.is_err()));
        let Some(schema) = schema.ok().filter(|_| question.get("writer").is_none()) else { continue };
        check("is_new_refused", Value::Bool(parse(&question, Strictness::New).is_err()));
        let texts = [
            ("text", Some(schema.text())),
            ("normalized", Some(schema.normalized_text())),
            ("serialized", schema.formatted_text("serialized")),
            ("ignore_extensions", schema.formatted_text("ignore_extensions")),
        ];
        for (name, ours) in texts.into_iter().filter(|(name, _)| theirs.get(name).is_some()) {
            check(name, ours.map_or(Value::Null, Value::String));
        }
        for (name, normalize) in [("text", false), ("normalized", true)] {
            let legacy = legacy_text(text(&question, "schema").unwrap(), &imports(&question), normalize);
            assert!(theirs.get(name).is_none() || legacy.as_deref() == text(theirs, name), "{legacy:?} of {line}");
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn differences_are_those_of_the_registry() {
    let mut kinds = std::collections::BTreeSet::new();
    for line in GOLDEN.lines() {
        let question = Value::parse(line).unwrap();
        let Some(writer) = question.get("writer") else { continue };
        let reader = parse(&question, Strictness::Known).unwrap();
        let differences = reader.differences(&parse(writer, Strictness::Known).unwrap());
        kinds.extend(differences.iter().map(|difference| difference.error_type));
        let mut told: Vec<String> = differences.iter().map(told).collect();
        let expected = question.get("expected").and_then(|expected| expected.get("differences")?.as_array()).unwrap();
        let mut expected: Vec<&str> = expected.iter().filter_map(Value::as_str).collect();
        told.sort();
        expected.sort_unstable();
        assert_eq!(told, expected, "{line}");
    }
    assert_eq!(kinds.len(), 11, "{kinds:?}");
}

#[test]
fn payloads_are_those_of_the_library() {
    let mut count = 0;
    for line in GOLDEN.lines() {
        let question = Value::parse(line).unwrap();
        let Some(pairs) = question.get("pairs").and_then(Value::as_array) else { continue };
        let schema = parse(&question, Strictness::Known).unwrap();
        let indexes = question.get("indexes").and_then(Value::as_array).unwrap().iter();
        let indexes: Vec<usize> = indexes.map(|index| index.to_string().parse().unwrap()).collect();
        for pair in pairs {
            let payload = text(pair, "payload").unwrap();
            if let Some(json) = text(pair, "json") {
                assert_eq!(base64(&schema.encode(&indexes, json).unwrap()), payload, "{json}");
            }
            let decoded = schema.decode(&indexes, &bytes(payload)).unwrap();
            assert_eq!(Value::parse(&decoded), Value::parse(text(pair, "decoded").unwrap()), "{payload}");
            count += 1;
        }
    }
    assert!(count > 30, "{count}");
}

fn refusal(schema: &str) -> String {
    match Schema::parse(Kind::Protobuf, schema, &[], Strictness::New) {
        Ok(schema) => format!("taken: {}", schema.text()),
        Err(why) => why.0,
    }
}

#[test]
fn refusals_name_the_place_and_what_is_missing() {
    for (schema, why) in [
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
        assert_eq!(refusal(schema), why);
    }
}

#[test]
fn little_text_cannot_make_much_work() {
    for (schema, why) in [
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
        let refusal = refusal(&schema);
        assert!(refusal.contains(why), "{why}: {refusal:.200}");
    }
    let schema = "syntax = \"proto3\"; message M { M m = 1; repeated int32 i = 2; }";
    let schema = Schema::parse(Kind::Protobuf, schema, &[], Strictness::New).unwrap();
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
fn damaged_schemas_and_payloads_are_answered() {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut random = |below: usize| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state % below.max(1) as u64) as usize
    };
    let mut taken = 0;
    for line in GOLDEN.lines() {
        let question = Value::parse(line).unwrap();
        let original = text(&question, "schema").unwrap();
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
            if let Ok(schema) = Schema::parse(Kind::Protobuf, &damaged, &[], Strictness::Known) {
                taken += 1;
                let printed = (schema.normalized_text(), schema.formatted_text("serialized"));
                assert!(schema.differences(&schema).is_empty(), "{damaged}: {printed:?}");
            }
        }
        let schema = parse(&question, Strictness::Known);
        for pair in question.get("pairs").and_then(Value::as_array).unwrap_or_default() {
            let payload = bytes(text(pair, "payload").unwrap());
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
    assert!(taken > 100, "{taken}");
}
