//! Compares results with those of Avro's Java library 1.12.1, and tests Ottla's own limits and advice.

use crate::{Difference, Import, Schema, SchemaError, SchemaKind, Strictness};

fn parse(text: &str) -> Result<Schema, SchemaError> {
    Schema::parse(SchemaKind::Avro, text, &[], Strictness::New)
}

fn schema(text: &str) -> Schema {
    parse(text).expect(text)
}

fn parse_error(text: &str) -> String {
    parse(text).expect_err(text).0
}

fn import(text: &str) -> Import {
    Import { name: "reference".to_owned(), text: text.to_owned() }
}

fn differences(reader: &str, writer: &str) -> Vec<Difference> {
    schema(reader).differences(&schema(writer))
}

#[test]
fn canonical_texts_match_java() {
    let cases = [
        (r#"{"type":"string"}"#, r#""string""#),
        (
            r#"/* a */ {"type":"record","name":"com.acme.User","doc":"é","fields":[
                {"name":"id","type":"long","aliases":["key"]},{"name":"score","type":"double","default":1e7},
                {"name":"rate","type":"float","default":"NaN"},{"name":"friend","type":["null","User"],"default":null},
                {"name":"color","order":"ignore","type":{"type":"enum","name":"Color","namespace":"com.acme",
                    "symbols":["RED","BLUE"],"default":"RED"}}],
                "zeta":1.50,"alpha":[1,{"b":-0}],"aliases":["Person","org.Person"]}"#,
            r#"{"type":"record","name":"User","namespace":"com.acme","doc":"é","fields":[{"name":"id","type":"long","aliases":["key"]},{"name":"score","type":"double","default":1.0E7},{"name":"rate","type":"float","default":"NaN"},{"name":"friend","type":["null","User"],"default":null},{"name":"color","type":{"type":"enum","name":"Color","symbols":["RED","BLUE"],"default":"RED"},"order":"ignore"}],"zeta":1.5,"alpha":[1,{"b":0}],"aliases":["Person","org.Person"]}"#,
        ),
        // A name may be used before its type is defined, which is then printed at its first use.
        (
            r#"{"type":"record","name":"A","fields":[{"name":"b","type":"B"},{"name":"c","type":{"type":"fixed","name":"B","size":2}}]}"#,
            r#"{"type":"record","name":"A","fields":[{"name":"b","type":{"type":"fixed","name":"B","size":2}},{"name":"c","type":"B"}]}"#,
        ),
        (
            r#"{"type":"record","name":"x.A","fields":[{"name":"b","type":{"type":"fixed","name":"string","size":1}},{"name":"c","type":"x.string"},{"name":"d","type":{"type":"enum","name":"N","namespace":"","symbols":[]}}]}"#,
            r#"{"type":"record","name":"A","namespace":"x","fields":[{"name":"b","type":{"type":"fixed","name":"string","size":1}},{"name":"c","type":"x.string"},{"name":"d","type":{"type":"enum","name":"N","namespace":"","symbols":[]}}]}"#,
        ),
    ];
    for (text, java) in cases {
        assert_eq!(schema(text).text(), java);
        assert_eq!(schema(java).text(), java);
    }
}

/// When a schema references another, only the referenced schema's root type is printed as a name. Types nested in that
/// root type are inlined.
#[test]
fn referenced_root_types_are_printed_by_name() {
    let imports = [import(
        r#"{"type":"record","name":"x.B","fields":[{"name":"c","type":{"type":"fixed","name":"C","size":2}}]}"#,
    )];
    let parse = |text| Schema::parse(SchemaKind::Avro, text, &imports, Strictness::New).expect(text);
    let array = parse(r#"{"type":"array","items":"x.B","logicalType":"l"}"#);
    assert_eq!(array.text(), r#"{"type":"array","items":"x.B","logicalType":"l"}"#);
    assert_eq!(
        array.formatted_text("resolved").as_deref(),
        Some(
            r#"{"type":"array","items":{"type":"record","name":"B","namespace":"x","fields":[{"name":"c","type":{"type":"fixed","name":"C","size":2}}]},"logicalType":"l"}"#
        )
    );
    assert_eq!(parse(r#"["x.C","x.B"]"#).text(), r#"[{"type":"fixed","name":"C","namespace":"x","size":2},"x.B"]"#);
    assert_eq!(array.formatted_text("serialized"), None);
}

#[test]
fn mismatches_match_java() {
    let reader = r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":"string"},{"name":"e","type":{"type":"enum","name":"E","symbols":["A"]}},{"name":"f","type":{"type":"fixed","name":"F","size":1}},{"name":"u","type":["null","int"]}]}"#;
    let writer = r#"{"type":"record","name":"S","fields":[{"name":"a","type":"string"},{"name":"e","type":{"type":"enum","name":"E","symbols":["C","B","A"]}},{"name":"f","type":{"type":"fixed","name":"F","size":2}},{"name":"u","type":["null","string"]}]}"#;
    let found = differences(reader, writer);
    let found: Vec<_> = found
        .iter()
        .map(|found| {
            (found.error_type, found.description.as_str(), found.additional_info.as_deref().unwrap_or_default())
        })
        .collect();
    assert_eq!(
        found,
        [
            ("NAME_MISMATCH", "The name of the schema has changed (path '/name')", "expected: S"),
            (
                "TYPE_MISMATCH",
                "The type (path '/fields/0/type') of a field in the %s schema does not match with the %s schema",
                "reader type: INT not compatible with writer type: STRING"
            ),
            (
                "READER_FIELD_MISSING_DEFAULT_VALUE",
                "The field 'b' at path '/fields/1' in the %s schema has no default value and is missing in the %s schema",
                "b"
            ),
            (
                "MISSING_ENUM_SYMBOLS",
                "The %s schema is missing enum symbols '[B, C]' at path '/fields/2/type/symbols' in the %s schema",
                "[B, C]"
            ),
            (
                "FIXED_SIZE_MISMATCH",
                "The size of FIXED type field at path '/fields/3/type/size' in the %s schema does not match with the %s \
                 schema",
                "expected: 2, found: 1"
            ),
            (
                "MISSING_UNION_BRANCH",
                "The %s schema is missing a type inside a union field at path '/fields/4/type/1' in the %s schema",
                "reader union lacking writer type: STRING"
            ),
        ]
    );
}

#[test]
fn advice_names_the_field_and_a_change_that_passes() {
    let old = r#"{"type":"record","name":"User","fields":[{"name":"id","type":"string"}]}"#;
    let new = r#"{"type":"record","name":"User","fields":[{"name":"id","type":"int"},{"name":"age","type":"int"}]}"#;
    let advice: Vec<_> = differences(new, old).into_iter().filter_map(|difference| difference.advice).collect();
    assert_eq!(
        advice,
        [
            "data written as string cannot be read as int: keep the type of the field \"id\" of User, or use a union of both types",
            "give the field \"age\" of User a default, such as 0, or include it in both schemas"
        ]
    );
    let passes = r#"{"type":"record","name":"User","fields":[{"name":"id","type":["int","string"]},{"name":"age","type":"int","default":0}]}"#;
    assert_eq!(differences(passes, old), []);
}

#[test]
fn aliases_match_and_ambiguous_fields_are_rejected() {
    let old = r#"{"type":"record","name":"x.Old","fields":[{"name":"a","type":"int"},{"name":"b","type":"int"}]}"#;
    let new =
        r#"{"type":"record","name":"x.New","aliases":["Old"],"fields":[{"name":"c","aliases":["a"],"type":"long"}]}"#;
    assert_eq!(differences(new, old), []);
    let several = r#"{"type":"record","name":"x.Old","fields":[{"name":"a","aliases":["b"],"type":"long"}]}"#;
    assert_eq!(differences(several, old)[0].error_type, "AMBIGUOUS_FIELD");
}

/// A payload that the Java library wrote, and its JSON.
#[test]
fn payload_encoding_matches_java() {
    let schema = schema(
        r#"{"type":"record","name":"a.R","fields":[{"name":"u","type":["null","R"]},{"name":"b","type":"bytes"},{"name":"m","type":{"type":"map","values":["long","boolean"]}},{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]}},{"name":"d","type":"double"},{"name":"f","type":"float"},{"name":"x","type":{"type":"fixed","name":"F","size":3}},{"name":"l","type":{"type":"array","items":"string"}}]}"#,
    );
    let hex = "020022e1c4d39791fdfaa4bae9e7834ef42520860000000000e236b28dc10080c9c3fe0f94002025d5f998f4ea3f4579ef005b80ed1d6906046b300200046b310201046b32009abdd79297df210000000000002067e440006087448bc6a80206efbfbd00";
    let payload: Vec<u8> =
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect();
    let json = schema.decode(&[], &payload).unwrap();
    assert!(json.starts_with(r#"{"u":{"a.R":{"u":null,"b":"áÄÓ"#), "{json}");
    assert!(json.ends_with("\"d\":41785.0,\"f\":1083.0,\"x\":\"\u{8b}Æ¨\",\"l\":[\"�\"]}"), "{json}");
    assert_eq!(schema.encode(&[], &json).unwrap(), payload);
}

/// Confluent's serializers write top-level bytes without a length prefix.
#[test]
fn top_level_bytes_have_no_length_prefix() {
    let schema = schema(r#""bytes""#);
    assert_eq!(schema.decode(&[], &[0x41, 0xff]).unwrap(), "\"A\u{ff}\"");
    assert_eq!(schema.encode(&[], "\"A\u{ff}\"").unwrap(), [0x41, 0xff]);
}

#[test]
fn new_schemas_are_validated_more_strictly() {
    let cases = [
        (
            r#"{"type":"record","name":"R","fields":[{"name":"a","type":"int","default":1.5}]}"#,
            "field \"a\" of R: the default 1.5 does not match the type int: change the default or the type",
        ),
        (
            r#"{"type":"record","name":"R","fields":[{"name":"a-b","type":"int"}]}"#,
            "field \"a-b\" of R: the name \"a-b\" is not valid: it must start with a letter or _ and contain only letters, digits and _",
        ),
        (
            r#"{"type":"fixed","name":"R","namespace":"a-b","size":1}"#,
            "the namespace component \"a-b\" is not valid: it must start with a letter or _ and contain only letters, digits and _",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(parse_error(text), expected);
        assert!(Schema::parse(SchemaKind::Avro, text, &[], Strictness::Stored).is_ok(), "{text}");
    }
}

#[test]
fn parse_errors_give_location_and_remedy() {
    let field =
        |field_type: &str| format!(r#"{{"type":"record","name":"x.R","fields":[{{"name":"a","type":{field_type}}}]}}"#);
    let cases = [
        ("{", "the schema is not valid JSON: line 1, column 2: expected a quoted property name"),
        ("7", "7 is not a valid type: use a quoted name, an object or a union"),
        (
            &field("\"Order\""),
            "field \"a\" of x.R: the type x.Order is not defined: define it, or add a reference to the subject that defines it",
        ),
        (
            &field("{\"type\":[\"null\"]}"),
            "field \"a\" of x.R: \"type\" must be a quoted name here: remove the enclosing object",
        ),
        (&field("[\"int\",\"int\"]"), "field \"a\" of x.R: the union contains int twice: remove one"),
        (
            r#"[{"type":"fixed","name":"F","size":1},{"type":"array","items":{"type":"fixed","name":"F","size":2}}]"#,
            "F is defined twice: use its name the second time, or rename one",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(parse_error(text), expected);
    }
}

#[test]
fn invalid_payloads_are_rejected() {
    let record = schema(r#"{"type":"record","name":"R","fields":[{"name":"a","type":["null","int"]}]}"#);
    for (json, expected) in [
        (r#"{"a":5}"#, "a: a union value must name its type; use null or {\"int\": …}"),
        (r#"{"a":{"int":"5"}}"#, "a: expected int, found a string"),
        ("{}", "field \"a\" of R is missing"),
        (r#"{"a":null,"b":1}"#, "R has no field \"b\"; remove it"),
    ] {
        assert_eq!(record.encode(&[], json).expect_err(json).0, expected);
    }
    // These bytes encode a length of about 2^62. A string of that length must not be allocated, and that many zero-size
    // array items must stop at the output limit.
    let long = [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f];
    assert!(schema(r#""string""#).decode(&[], &long).unwrap_err().0.contains("more bytes, found"));
    assert!(schema(r#"{"type":"array","items":"null"}"#).decode(&[], &long).unwrap_err().0.contains("longer than"));
    let list = schema(r#"{"type":"record","name":"L","fields":[{"name":"n","type":["null","L"]}]}"#);
    assert!(list.decode(&[], &[2; 100_000]).unwrap_err().0.contains("levels deep"));
}

/// Compares two recursive schemas whose cycles have coprime lengths. The comparison nests as deeply as the product of
/// the lengths, and must not overflow the stack.
#[test]
fn comparison_of_cyclic_schemas_terminates() {
    let cycle = |length: usize| {
        let record = |at: usize| {
            let next = (at + 1) % length;
            format!(r#"{{"type":"record","name":"R{at}","fields":[{{"name":"next","type":["null","R{next}"]}}]}}"#)
        };
        let records: Vec<String> = (0..length).map(record).collect();
        format!("[{}]", records.join(","))
    };
    let (reader, writer) = (cycle(101), cycle(100));
    assert!(!differences(&reader, &writer).is_empty());
}

/// Each record has two fields of the previous record's type, so the number of paths is exponential.
#[test]
fn exponential_paths_are_compared_and_reported_in_bounded_time() {
    let doubling = |leaf: &str| {
        let record = |at: usize| {
            let field_type = if at == 0 { leaf.to_owned() } else { format!("\"R{}\"", at - 1) };
            format!(
                r#"{{"type":"record","name":"R{at}","fields":[{{"name":"a","type":{field_type}}},{{"name":"b","type":{field_type}}}]}}"#
            )
        };
        format!("[{}]", (0..60).map(record).collect::<Vec<_>>().join(","))
    };
    assert_eq!(differences(&doubling("\"int\""), &doubling("\"int\"")), []);
    let found = schema(&doubling("\"int\"")).differences(&schema(&doubling("\"string\"")));
    assert!(!found.is_empty() && found.len() <= 1000);
}

#[test]
fn deeply_inlined_definitions_are_rejected() {
    let record =
        |at: usize| format!(r#"{{"type":"record","name":"R{at}","fields":[{{"name":"n","type":"R{}"}}]}}"#, at + 1);
    let records: Vec<String> =
        (0..5000).map(record).chain([r#"{"type":"fixed","name":"R5000","size":1}"#.to_owned()]).collect();
    assert!(parse_error(&format!("[{}]", records.join(","))).contains("levels deep"));
}

/// Union branches are looked up by simple name, so large unions compare quickly. If all branches share one simple name,
/// the comparison is quadratic and must stop with `TOO_LARGE`.
#[test]
fn large_unions_are_compared_unless_all_types_have_one_name() {
    let union = |length: usize, name: fn(usize) -> String| {
        let record = |at: usize| {
            let (name, field) = (name(at), r#""type":"int""#);
            format!(
                r#"{{"type":"record","name":"{name}","fields":[{{"name":"id",{field}}},{{"name":"f{at}",{field}}}]}}"#
            )
        };
        format!("[{}]", (0..length).map(record).collect::<Vec<_>>().join(","))
    };
    let (own, common) = (|at| format!("R{at}"), |at| format!("n{at}.R"));
    assert_eq!(differences(&union(6000, own), &union(6000, own)), []);
    let found = differences(&union(6000, own), &union(6001, own));
    assert_eq!(found.iter().map(|difference| difference.error_type).collect::<Vec<_>>(), ["MISSING_UNION_BRANCH"]);
    assert_eq!(differences(&union(100, common), &union(100, common)), []);
    assert_eq!(differences(&union(3000, common), &union(3000, common))[0].error_type, "TOO_LARGE");
}

/// Aliases and unnamed types match in a large union just as in a small one.
#[test]
fn large_union_matches_like_a_small_one() {
    let filler =
        (0..50).map(|at| format!(r#"{{"type":"fixed","name":"F{at}","size":1}}"#)).collect::<Vec<_>>().join(",");
    let with = |types: &str| format!("[{filler},{types}]");
    let renamed = r#"{"type":"record","name":"b.New","aliases":["a.Old"],"fields":[]}"#;
    let written = r#"{"type":"record","name":"a.Old","fields":[]}"#;
    assert_eq!(differences(&with(renamed), written), []);
    assert_eq!(
        differences(
            &with(r#""long",{"type":"array","items":"string"}"#),
            r#"["int",{"type":"array","items":"bytes"}]"#
        ),
        []
    );
    assert!(!differences(&with(r#""long""#), r#""string""#).is_empty());
}

/// The expected texts are normalized schemas from Confluent Schema Registry 8.3.
#[test]
fn normalized_texts_match_confluent() {
    let cases = [
        (
            r#"{"type":"array","a":1,"items":{"type":"record","name":"KV","b":2,"logicalType":"variant","fields":[{"name":"metadata","type":"bytes"},{"name":"value","type":"bytes"}]}}"#,
            r#"{"type":"array","items":{"type":"record","name":"KV","fields":[{"name":"metadata","type":"bytes"},{"name":"value","type":"bytes"}],"logicalType":"variant","b":2},"a":1}"#,
        ),
        (
            r#"{"type":"record","name":"x.y.T1","fields":[{"name":"f1","type":"double","default":1,"zeta":1.50,"eq":{"p1":null,"p0":{}}},{"name":"f2","type":["null","string"],"default":"a"}],"doc":"","aliases":["x.y.Old","Older"]}"#,
            // A union's default is kept only if it matches the first branch.
            r#"{"type":"record","name":"T1","namespace":"x.y","fields":[{"name":"f1","type":"double","default":1.0,"eq":{"p0":{},"p1":null},"zeta":1.5},{"name":"f2","type":["null","string"]}],"aliases":["Old","Older"]}"#,
        ),
        // An `error` type becomes a `record`, and its nested types take its namespace.
        (
            r#"{"type":"error","name":"x.E","fields":[{"name":"a","type":{"type":"enum","name":"Inner","namespace":"","symbols":["B","A"],"default":"A"}},{"name":"d","type":{"type":"bytes","scale":0,"precision":4,"logicalType":"decimal","a":1}}]}"#,
            r#"{"type":"record","name":"E","namespace":"x","fields":[{"name":"a","type":{"type":"enum","name":"Inner","symbols":["B","A"],"default":"A"}},{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":4,"a":1,"scale":0}}]}"#,
        ),
    ];
    for (text, normalized) in cases {
        assert_eq!(schema(text).normalized_text(), normalized);
    }
}

#[test]
fn default_of_the_enclosing_record_type_is_rejected() {
    let field = |field_type: &str| {
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"a","type":{field_type},"default":{{}}}}]}}"#)
    };
    assert!(parse_error(&field(r#""R""#)).contains("does not match the type"));
    assert!(parse_error(&field(r#"["R",{"type":"map","values":"string"}]"#)).contains("does not match the type"));
    assert!(parse(&field(r#"[{"type":"map","values":"string"},"R"]"#)).is_ok());
}
