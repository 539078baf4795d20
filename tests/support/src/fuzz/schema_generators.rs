//! Generators for schemas and payloads that are deeply nested or expand far beyond their length. Random mutation never
//! produces such inputs.

use schemas::SchemaKind;

/// Generates a schema and a payload that grow with a size parameter.
pub struct Generator {
    pub name: &'static str,
    pub kind: SchemaKind,
    pub schema: fn(usize) -> String,
    /// Generates a payload to decode, and also to encode if it is JSON.
    pub payload: fn(usize) -> Vec<u8>,
}

const DRAFT_2020_12: &str = r#""$schema":"https://json-schema.org/draft/2020-12/schema""#;
const PROTO3: &str = r#"syntax="proto3";"#;

fn nested(open: &str, inner: &str, close: &str, n: usize) -> String {
    [&open.repeat(n), inner, &close.repeat(n)].concat()
}

fn joined(n: usize, separator: &str, item: impl Fn(usize) -> String) -> String {
    (0..n).map(item).collect::<Vec<_>>().join(separator)
}

fn list(n: usize, item: impl Fn(usize) -> String) -> String {
    joined(n, ",", item)
}

fn repeated(n: usize, item: &str) -> String {
    vec![item; n].join(",")
}

fn long_name(n: usize) -> String {
    "x".repeat(10 * n)
}

fn small_object(_: usize) -> Vec<u8> {
    br#"{"a":"b"}"#.to_vec()
}

fn payload_of_twos(n: usize) -> Vec<u8> {
    vec![2; 10 * n]
}

fn wide_object(n: usize) -> Vec<u8> {
    format!("{{{}}}", list(n, |at| format!(r#""p{at}":"a""#))).into_bytes()
}

fn varint(mut value: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while value >= 128 {
        bytes.push(value as u8 | 128);
        value >>= 7;
    }
    bytes.push(value as u8);
    bytes
}

/// Returns `n` nested Protobuf messages, each in the field with `tag`.
fn nested_messages(tag: u8, n: usize) -> Vec<u8> {
    let mut reversed = Vec::new();
    for _ in 0..n {
        reversed.extend(varint(reversed.len()).into_iter().rev().chain([tag]));
    }
    reversed.reverse();
    reversed
}

fn base64(bytes: &[u8]) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let letters = |chunk: &[u8]| -> String {
        let group = (0..3).fold(0, |group, at| group << 8 | usize::from(chunk.get(at).copied().unwrap_or(0)));
        (0..4)
            .map(|at| if at > chunk.len() { '=' } else { char::from(ALPHABET[group >> (18 - 6 * at) & 63]) })
            .collect()
    };
    bytes.chunks(3).map(letters).collect()
}

fn record(name: &str, fields: &str) -> String {
    format!(r#"{{"type":"record","name":"{name}","fields":[{fields}]}}"#)
}

fn field(name: &str, field_type: &str) -> String {
    format!(r#"{{"name":"{name}","type":{field_type}}}"#)
}

/// Definitions `d0` to `dn`, each referring to the next.
fn definition_chain(draft: &str, n: usize, link: impl Fn(&str) -> String) -> String {
    let links = list(n, |at| format!(r#""d{at}":{}"#, link(&format!(r##"{{"$ref":"#/$defs/d{}"}}"##, at + 1))));
    format!(r##"{{{draft},"$ref":"#/$defs/d0","$defs":{{{links},"d{n}":{{"type":"string"}}}}}}"##)
}

/// A chain of schemas that each include the previous one through a reference that the parser inlines.
fn inlined_chain(n: usize, link: impl Fn(&str) -> String) -> String {
    let reference = |at: usize| format!(r##"{{"$dynamicRef":"#/x/{at}"}}"##);
    let links = list(n, |at| link(&reference(at)));
    format!(r#"{{{DRAFT_2020_12},"x":[{{"type":"string"}},{links}],"anyOf":[{}]}}"#, list(n + 1, reference))
}

const fn avro(name: &'static str, schema: fn(usize) -> String, payload: fn(usize) -> Vec<u8>) -> Generator {
    Generator { name, kind: SchemaKind::Avro, schema, payload }
}

const fn json(name: &'static str, schema: fn(usize) -> String, payload: fn(usize) -> Vec<u8>) -> Generator {
    Generator { name, kind: SchemaKind::Json, schema, payload }
}

const fn protobuf(name: &'static str, schema: fn(usize) -> String, payload: fn(usize) -> Vec<u8>) -> Generator {
    Generator { name, kind: SchemaKind::Protobuf, schema, payload }
}

pub const GENERATORS: &[Generator] = &[
    protobuf(
        "nested groups",
        |n| format!("message A{{{}}}", nested("optional group G=1{", "", "}", n)),
        payload_of_twos,
    ),
    protobuf(
        "groups in oneofs",
        |n| format!("message A{{{}}}", nested("oneof o{group G=1{", "", "}}", n)),
        payload_of_twos,
    ),
    protobuf("groups in extensions", |n| nested("extend A{optional group A=1{", "", "}}", n), payload_of_twos),
    protobuf("nested messages", |n| nested("message A{", "optional int32 a=1;", "}", n), payload_of_twos),
    protobuf(
        "nested maps",
        |n| format!("message A{{{} m=1;}}", nested("map<int32,", "int32", ">", n)),
        payload_of_twos,
    ),
    protobuf(
        "deep option in deep messages",
        |n| nested("message A{", &format!("option(o)={};", nested("{a<b:[", "1", "]>}", n / 2)), "}", n.min(32)),
        payload_of_twos,
    ),
    protobuf("long option name", |n| format!("option(a){}=1;", ".b.(c)".repeat(n)), payload_of_twos),
    protobuf(
        "map entry of itself",
        |_| {
            format!(
                "{PROTO3}message M{{repeated E e=2;}}message E{{option map_entry=true;string key=1;repeated E value=2;}}"
            )
        },
        |n| nested_messages(0x12, n),
    ),
    protobuf(
        "map entry without fields",
        |_| format!("{PROTO3}message M{{repeated E e=2;}}message E{{option map_entry=true;}}"),
        |n| nested_messages(0x12, n),
    ),
    protobuf(
        "nested Struct",
        |_| format!("{PROTO3}message M{{google.protobuf.Value a=1;M m=2;}}"),
        |n| format!(r#"{{"a":{}}}"#, nested(r#"[{"a":"#, "1", "}]", n)).into_bytes(),
    ),
    protobuf(
        "nested Any",
        |_| format!("{PROTO3}message M{{google.protobuf.Any a=1;string s=2;}}"),
        |n| {
            format!(
                r#"{{"a":{}}}"#,
                nested(r#"{"@type":"/M","a":"#, &format!(r#"{{"@type":"/M","s":"{}"}}"#, long_name(n)), "}", 90)
            )
            .into_bytes()
        },
    ),
    protobuf(
        "nested descriptor",
        |n| base64(&[&[0x22], &*varint(nested_messages(0x1a, n).len()), &nested_messages(0x1a, n)].concat()),
        payload_of_twos,
    ),
    protobuf("descriptor of empty messages", |n| base64(&[0x22, 0].repeat(n)), payload_of_twos),
    protobuf("many messages", |n| joined(n, "", |at| format!("message a{at}{{}}")), payload_of_twos),
    protobuf(
        "many fields",
        |n| format!("{PROTO3}message a{{repeated a r=1;{}}}", joined(n, "", |at| format!("bool b{at}={};", at + 2))),
        |n| [0x0a, 0].repeat(n),
    ),
    protobuf(
        "many maps",
        |n| format!("message a{{{}}}", joined(n, "", |at| format!("map<bool,a>b={at};"))),
        payload_of_twos,
    ),
    protobuf("many list items", |n| format!("option a=[{}];", repeated(n, "1")), payload_of_twos),
    protobuf(
        "options of many ranges",
        |n| {
            format!(
                r#"message a{{extensions {}[declaration={{type:"{}"}}];}}"#,
                repeated(n.min(9000), "1"),
                long_name(n)
            )
        },
        payload_of_twos,
    ),
    protobuf(
        "long package",
        |n| format!("{PROTO3}package {};message a{{{}}}", long_name(49), "a b=1;".repeat(n)),
        payload_of_twos,
    ),
    protobuf(
        "long constant",
        |n| format!("{PROTO3}message a{{repeated e b=1;}}enum e{{{}=2;}}", long_name(n)),
        |n| [vec![0x0a], varint(10 * n), payload_of_twos(n)].concat(),
    ),
    protobuf(
        "many map keys",
        |_| format!("{PROTO3}message a{{map<int32,bool>b=1;}}"),
        |n| (0..n).flat_map(|key| [vec![0x0a, varint(key).len() as u8 + 1, 8], varint(key)].concat()).collect(),
    ),
    avro(
        "nested arrays",
        |n| nested(r#"{"type":"array","items":"#, r#""int""#, "}", n),
        |n| nested("[", "1", "]", n).into_bytes(),
    ),
    avro("recursive list", |_| record("R", &field("f", r#"["null","R"]"#)), payload_of_twos),
    avro(
        "chain of names",
        |n| {
            format!(
                "[{},{}]",
                list(n, |at| record(&format!("R{at}"), &field("f", &format!(r#""R{}""#, at + 1)))),
                record(&format!("R{n}"), "")
            )
        },
        payload_of_twos,
    ),
    avro(
        "chain of repeated definitions",
        |n| {
            let link = |at: usize, field_type: &str| record(&format!("R{at}"), &field("f", field_type));
            let by_name =
                |at: usize| if at == 0 { link(0, r#""int""#) } else { link(at, &format!(r#""R{}""#, at - 1)) };
            format!("[{},{}]", by_name(0), list(n, |at| link(at + 1, &by_name(at))))
        },
        payload_of_twos,
    ),
    avro(
        "doubling records",
        |n| {
            let two = |at: usize| list(2, |which| field(&format!("f{which}"), &format!(r#""R{at}""#)));
            format!(
                r#"["null",{},{}]"#,
                list(n, |at| record(&format!("R{at}"), &two(at + 1))),
                record(&format!("R{n}"), "")
            )
        },
        payload_of_twos,
    ),
    avro(
        "fields that alias one member",
        |_| record("R", r#"{"name":"a","type":["null","R"]},{"name":"b","type":["null","R"],"aliases":["a"]}"#),
        |n| nested(r#"{"a":{"R":"#, r#"{"a":null}"#, "}}", n).into_bytes(),
    ),
    avro(
        "items of no size",
        |_| r#"{"type":"array","items":"null"}"#.to_owned(),
        |n| [varint(n << 20), payload_of_twos(n)].concat(),
    ),
    avro(
        "long namespace",
        |n| record(&format!("{}.R", long_name(n)), &list(n, |at| field(&format!("f{at}"), r#"["int","R"]"#))),
        payload_of_twos,
    ),
    avro(
        "many aliases",
        |n| {
            format!(
                r#"{{"type":"fixed","size":1,"name":"{}.F","aliases":[{}]}}"#,
                long_name(n),
                list(n, |at| format!(r#""a{at}""#))
            )
        },
        payload_of_twos,
    ),
    avro(
        "many numbers",
        |n| format!(r#"{{"type":"array","items":"int","x":[{}]}}"#, repeated(n, "[0]")),
        |n| format!("[{}]", repeated(n, "0")).into_bytes(),
    ),
    json(
        "nested items",
        |n| nested(r#"{"enum":[1],"type":["array"],"items":"#, "{}", "}", n),
        |n| nested("[", "", "]", n).into_bytes(),
    ),
    json(
        "nested items in a branch",
        |n| {
            format!(
                r#"{{"anyOf":[{}]}}"#,
                nested(r#"{"minimum":1,"type":["array"],"items":"#, r#"{"type":"string"}"#, "}", n)
            )
        },
        |n| nested("[", "", "]", n).into_bytes(),
    ),
    json(
        "nested items of a later draft",
        |n| format!(r#"{{{DRAFT_2020_12},"items":{}}}"#, nested(r#"{"items":"#, "{}", "}", n)),
        small_object,
    ),
    json("chain of references", |n| definition_chain(r#""title":"t""#, n, str::to_owned), small_object),
    json(
        "chain of branches",
        |n| definition_chain(r#""title":"t""#, n, |next| format!(r#"{{"anyOf":[{next},{next}]}}"#)),
        small_object,
    ),
    json(
        "chain of allOf",
        |n| definition_chain(DRAFT_2020_12, n, |next| format!(r#"{{"allOf":[{next},{next}]}}"#)),
        |_| br#""a""#.to_vec(),
    ),
    json(
        "chain of unevaluated",
        |n| {
            definition_chain(DRAFT_2020_12, n, |next| {
                format!(r#"{{"unevaluatedProperties":true,"if":false,"else":{next}}}"#)
            })
            .replace("string", "object")
        },
        small_object,
    ),
    json(
        "chain of dependencies",
        |n| definition_chain(DRAFT_2020_12, n.min(190), |next| format!(r#"{{"dependentSchemas":{{"p0":{next}}}}}"#)),
        wide_object,
    ),
    json("chain of inlined references", |n| inlined_chain(n, |before| format!(r#"{{"not":{before}}}"#)), small_object),
    json(
        "doubling inlined references",
        |n| inlined_chain(n, |before| format!(r#"{{"oneOf":[{before},{before}]}}"#)),
        small_object,
    ),
    json(
        "deep definitions that refer to each other",
        |n| {
            let bottom = |at: usize| format!(r##"{{"$defs":{{"d":{{"$ref":"#/x/{}"}}}}}}"##, at + 1);
            format!(
                r##"{{{DRAFT_2020_12},"$ref":"#/x/0","x":[{},{{}}]}}"##,
                list(5, |at| nested(r#"{"items":"#, &bottom(at), "}", n))
            )
        },
        small_object,
    ),
    json(
        "repeated types",
        |n| nested(r#"{"type":["array","array"],"items":"#, &format!(r#"{{"title":"{}"}}"#, long_name(n)), "}", 17),
        small_object,
    ),
    json(
        "many references to a large enum",
        |n| {
            format!(
                r#"{{{DRAFT_2020_12},"$defs":{{"e":{{"enum":[{}]}},{}}}}}"#,
                list(n, |at| at.to_string()),
                list(n, |at| format!(r##""d{at}":{{"$ref":"#/$defs/e"}}"##))
            )
        },
        small_object,
    ),
    json(
        "many names for one schema",
        |n| {
            format!(
                r#"{{"x":{{"title":"{}"}},"anyOf":[{}]}}"#,
                long_name(10 * n),
                list(n, |at| format!(r##"{{"$ref":"#{at}/x"}}"##))
            )
        },
        small_object,
    ),
    json(
        "long base URI",
        |n| {
            format!(
                r#"{{"$id":"http://h/{}/","anyOf":[{}]}}"#,
                long_name(400),
                list(n, |at| format!(r#"{{"$id":"{at}"}}"#))
            )
        },
        small_object,
    ),
    json(
        "many patterns",
        |n| format!(r#"{{"patternProperties":{{{}}}}}"#, list(n, |at| format!(r#""^{at}.{{1000}}.{{1000}}$":{{}}"#))),
        small_object,
    ),
    json(
        "pattern of many classes",
        |n| format!(r#"{{"patternProperties":{{"{0}":{{}},"[{0}]":{{}}}}}}"#, r"\\pL".repeat(n)),
        small_object,
    ),
    json(
        "deep pattern in a deep value",
        |n| format!(r##"{{"items":{{"$ref":"#"}},"pattern":"{}"}}"##, nested("(", "a", ")*", n)),
        |_| nested("[", r#""a""#, "]", 195).into_bytes(),
    ),
    json(
        "long name above many differences",
        |n| {
            format!(
                r#"{{"properties":{{"{}":{{"properties":{{{}}}}}}}}}"#,
                long_name(n),
                list(n, |at| format!(r#""p{at}":{{"type":"string"}}"#))
            )
        },
        small_object,
    ),
    json(
        "many branches",
        |n| {
            format!(r#"{{"oneOf":[{}]}}"#, list(n, |at| format!(r#"{{"properties":{{"p{at}":{{"type":"string"}}}}}}"#)))
        },
        wide_object,
    ),
    json(
        "many numbers",
        |n| format!(r#"{{"enum":[{}]}}"#, repeated(n, "[0]")),
        |n| format!("[{}]", repeated(n, "[0]")).into_bytes(),
    ),
];
