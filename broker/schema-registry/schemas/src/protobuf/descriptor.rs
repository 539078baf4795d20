//! Serializes a schema as a `FileDescriptorProto`, the binary form that generated code embeds.

use super::encode;
use super::escapes::escaped_bytes;
use super::message_layout::Layouts;
use super::model::{
    Enum, EnumValue, Field, File, Label, Members, Message, Method, Oneof, ProtoOption, Reserved, Service, Syntax, Type,
    Value, feature,
};
use super::option_merge;
use super::parser::is_scalar;
use super::symbol_table::{Scope, SymbolTable};
use super::well_known_files;
use crate::SchemaError;
use crate::json_parser::Value as Json;
use std::sync::LazyLock;

/// The field number of Confluent's `Meta` option extensions.
const META_NUMBER: i32 = 1088;
/// The messages of `descriptor.proto` that Confluent extends with its `Meta` option.
const OPTIONS_WITH_META: [&str; 5] =
    ["FileOptions", "MessageOptions", "FieldOptions", "EnumOptions", "EnumValueOptions"];

/// The message layouts (fields and their types) of `descriptor.proto`, with Confluent's `Meta` extensions added as
/// fields named `meta`.
pub(super) static LAYOUTS: LazyLock<Result<Layouts, SchemaError>> = LazyLock::new(|| {
    let mut file = well_known_files::file("google/protobuf/descriptor.proto").cloned().unwrap_or_default();
    for kind in &mut file.types {
        if let Type::Message(message) = kind
            && OPTIONS_WITH_META.contains(&message.name.as_str())
        {
            message.fields.push(Field {
                label: Some(Label::Optional),
                type_name: ".confluent.Meta".to_owned(),
                name: "meta".to_owned(),
                number: META_NUMBER,
                default: None,
                json_name: None,
                options: Vec::new(),
            });
        }
    }
    Layouts::new(&file, &[])
});

pub(super) const FILE_DESCRIPTOR_TYPE: &str = "google.protobuf.FileDescriptorProto";

/// The file options, in the order in which Confluent prints them.
pub(super) const FILE_OPTIONS: [&str; 20] = [
    "java_package",
    "java_outer_classname",
    "java_multiple_files",
    "java_generate_equals_and_hash",
    "java_string_check_utf8",
    "optimize_for",
    "go_package",
    "cc_generic_services",
    "java_generic_services",
    "py_generic_services",
    "deprecated",
    "cc_enable_arenas",
    "objc_class_prefix",
    "csharp_namespace",
    "swift_prefix",
    "php_class_prefix",
    "php_namespace",
    "php_metadata_namespace",
    "ruby_package",
    "features",
];
const FIELD_OPTIONS: [&str; 8] =
    ["ctype", "packed", "jstype", "deprecated", "debug_redact", "retention", "features", "feature_support"];
/// The built-in Protobuf Editions features, which `descriptor.proto` itself defines.
const FEATURES: [&str; 8] = [
    "field_presence",
    "enum_type",
    "repeated_field_encoding",
    "utf8_validation",
    "message_encoding",
    "json_format",
    "enforce_naming_style",
    "default_symbol_visibility",
];

/// Encodes a file as a binary `FileDescriptorProto`, for requests with `format=serialized`.
///
/// # Errors
/// An option has an invalid value.
pub(super) fn serialize(file: &File, imports: &[(String, File)]) -> Result<Vec<u8>, SchemaError> {
    let symbols = SymbolTable::new(file, imports);
    let writer = DescriptorWriter { symbols: &symbols, is_proto3: file.syntax == Some(Syntax::Proto3) };
    let json = writer.file(file, imports);
    let layouts = LAYOUTS.as_ref().map_err(Clone::clone)?;
    match layouts.message_index(FILE_DESCRIPTOR_TYPE) {
        Some(message) => encode::encode(layouts, message, &json),
        None => Err(SchemaError("descriptors have no layout".to_owned())),
    }
}

/// Builds an object, omitting absent members and empty arrays.
fn object<const N: usize>(members: [(&str, Option<Json>); N]) -> Json {
    let is_written = |value: &Json| value.as_array().is_none_or(|items| !items.is_empty());
    let members = members.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value.filter(is_written)?)));
    let mut members: Vec<_> = members.collect();
    members.shrink_to_fit();
    Json::Object(members)
}

fn text(text: &str) -> Option<Json> {
    Some(Json::String(text.to_owned()))
}

fn number(number: i32) -> Option<Json> {
    Some(Json::Number(number.to_string()))
}

fn list<T>(items: impl IntoIterator<Item = T>, json: impl FnMut(T) -> Json) -> Option<Json> {
    Some(Json::Array(items.into_iter().map(json).collect()))
}

/// The attributes of a field that depend on where it is declared.
#[derive(Clone, Copy, Default)]
struct FieldContext<'a> {
    label: Option<Label>,
    oneof: Option<usize>,
    extendee: Option<&'a str>,
}

struct DescriptorWriter<'a> {
    symbols: &'a SymbolTable<'a>,
    is_proto3: bool,
}

impl DescriptorWriter<'_> {
    fn file(&self, file: &File, imports: &[(String, File)]) -> Json {
        let is_available =
            |path: &&String| well_known_files::file(path).is_some() || imports.iter().any(|(name, _)| name == *path);
        let mut paths: Vec<&String> = Vec::new();
        let mut public = Vec::new();
        for (path, is_public) in
            file.imports.iter().map(|path| (path, false)).chain(file.public_imports.iter().map(|path| (path, true)))
        {
            if !is_available(&path) {
                continue;
            }
            let at = paths.iter().position(|other| *other == path).unwrap_or_else(|| {
                paths.push(path);
                paths.len() - 1
            });
            if is_public {
                public.push(at);
            }
        }
        let scope = self.symbols.package(file);
        let extensions =
            file.extends.iter().flat_map(|extend| extend.fields.iter().map(|field| (extend.name.as_str(), field)));
        object([
            ("name", text("default")),
            ("package", file.package.as_deref().and_then(text)),
            ("dependency", list(paths, |path| Json::String(path.clone()))),
            ("public_dependency", list(public, |at| Json::Number(at.to_string()))),
            (
                "message_type",
                list(file.types.iter().filter_map(Type::as_message), |message| self.message(scope, message)),
            ),
            ("enum_type", list(enums(&file.types), enumeration)),
            ("service", list(&file.services, service)),
            ("extension", list(extensions, |(extendee, field)| self.extension(scope, extendee, field))),
            ("options", options(&file.options, &FILE_OPTIONS, "confluent.file_meta")),
            ("syntax", file.syntax.and_then(|syntax| text(syntax.name()))),
            (
                "edition",
                if let Some(Syntax::Edition(year)) = file.syntax { text(&format!("EDITION_{year}")) } else { None },
            ),
        ])
    }

    fn message(&self, outer: Scope, message: &Message) -> Json {
        let scope = self.symbols.lookup_child(outer, &message.name).unwrap_or(outer);
        let mut fields = Vec::new();
        let mut oneofs: Vec<Json> = message.oneofs.iter().map(oneof).collect();
        let mut nested: Vec<Json> =
            message.types.iter().filter_map(Type::as_message).map(|message| self.message(scope, message)).collect();
        let mut oneof_fields = std::collections::HashSet::new();
        for (at, oneof) in message.oneofs.iter().enumerate() {
            for field in &oneof.fields {
                oneof_fields.insert(field.name.as_str());
                fields.push(self.field(
                    scope,
                    field,
                    &field.type_name,
                    FieldContext { label: Some(Label::Optional), oneof: Some(at), extendee: None },
                ));
            }
        }
        for field in message.fields.iter().filter(|field| !oneof_fields.contains(field.name.as_str())) {
            let map = field.type_name.strip_prefix("map<").and_then(|kind| kind.strip_suffix('>')?.split_once(", "));
            if let Some((key, value)) = map {
                let entry = entry_name(&field.name);
                nested.push(self.map_entry(scope, &entry, key, value));
                fields.push(self.field(
                    scope,
                    field,
                    &entry,
                    FieldContext { label: Some(Label::Repeated), ..FieldContext::default() },
                ));
            } else if self.is_proto3 && field.label == Some(Label::Optional) {
                oneofs.push(object([("name", text(&format!("_{}", field.name))), ("options", Some(object([])))]));
                fields.push(self.field(
                    scope,
                    field,
                    &field.type_name,
                    FieldContext { label: field.label, oneof: Some(oneofs.len() - 1), extendee: None },
                ));
            } else {
                fields.push(self.field(
                    scope,
                    field,
                    &field.type_name,
                    FieldContext { label: field.label, ..FieldContext::default() },
                ));
            }
        }
        let extensions =
            message.extends.iter().flat_map(|extend| extend.fields.iter().map(|field| (extend.name.as_str(), field)));
        let ranges =
            message.extensions.iter().flat_map(|item| item.numbers.iter().map(|number| (number, &item.options)));
        const OPTIONS: [&str; 4] = ["no_standard_descriptor_accessor", "deprecated", "map_entry", "features"];
        object([
            ("name", text(&message.name)),
            ("field", Some(Json::Array(fields))),
            ("nested_type", Some(Json::Array(nested))),
            ("enum_type", list(enums(&message.types), enumeration)),
            ("extension_range", list(ranges, |(range, options)| extension_range(range, options))),
            ("extension", list(extensions, |(extendee, field)| self.extension(scope, extendee, field))),
            ("options", options(&message.options, &OPTIONS, "confluent.message_meta")),
            ("oneof_decl", Some(Json::Array(oneofs))),
            ("reserved_range", reserved_ranges(&message.reserved, 1)),
            ("reserved_name", reserved_names(&message.reserved)),
        ])
    }

    fn map_entry(&self, scope: Scope, name: &str, key: &str, value: &str) -> Json {
        let part = |kind: &str, name: &str, at| {
            let [kind, type_name_member] = self.field_type(scope, kind);
            object([("name", text(name)), ("number", number(at)), kind, type_name_member])
        };
        object([
            ("name", text(name)),
            ("field", Some(Json::Array(vec![part(key, "key", 1), part(value, "value", 2)]))),
            ("options", Some(object([("map_entry", Some(Json::Bool(true)))]))),
        ])
    }

    fn extension(&self, scope: Scope, extendee: &str, field: &Field) -> Json {
        self.field(
            scope,
            field,
            &field.type_name,
            FieldContext { label: field.label, oneof: None, extendee: Some(extendee) },
        )
    }

    fn field(&self, scope: Scope, field: &Field, kind: &str, context: FieldContext<'_>) -> Json {
        let FieldContext { label, oneof, extendee } = context;
        let [kind, type_name_member] = self.field_type(scope, kind);
        let is_proto3_optional = self.is_proto3 && field.label == Some(Label::Optional) && oneof.is_some();
        object([
            ("name", text(&field.name)),
            ("number", number(field.number)),
            ("label", label.and_then(|label| text(&format!("LABEL_{}", label.name().to_uppercase())))),
            kind,
            type_name_member,
            ("extendee", extendee.and_then(text)),
            ("default_value", default_value(field).map(Json::String)),
            ("oneof_index", oneof.map(|at| Json::Number(at.to_string()))),
            ("json_name", field.json_name.as_deref().and_then(text)),
            ("options", field_options(&field.options)),
            ("proto3_optional", is_proto3_optional.then_some(Json::Bool(true))),
        ])
    }

    fn field_type(&self, scope: Scope, type_name: &str) -> [(&'static str, Option<Json>); 2] {
        if is_scalar(type_name) {
            return [("type", text(&format!("TYPE_{}", type_name.to_uppercase()))), ("type_name", None)];
        }
        let found = self.symbols.resolve(scope, type_name).map(|(_, found)| match found.definition {
            Type::Message(_) => "TYPE_MESSAGE",
            Type::Enum(_) => "TYPE_ENUM",
        });
        [("type", found.and_then(text)), ("type_name", text(type_name))]
    }
}

fn default_value(field: &Field) -> Option<String> {
    let bytes = field.default.as_ref()?.as_bytes()?;
    Some(if field.type_name == "bytes" { escaped_bytes(bytes) } else { String::from_utf8_lossy(bytes).into_owned() })
}

/// Returns the name that Confluent gives to a map's entry message.
fn entry_name(field: &str) -> String {
    if !field.contains('_') {
        return format!("{field}Entry");
    }
    let words = field.split('_').map(|word| {
        let mut letters = word.chars();
        let first = letters.next().map(|first| first.to_ascii_uppercase());
        first.into_iter().chain(letters.map(|letter| letter.to_ascii_lowercase())).collect::<String>()
    });
    words.chain(["Entry".to_owned()]).collect()
}

fn enums(types: &[Type]) -> impl Iterator<Item = &Enum> {
    types.iter().filter_map(|item| if let Type::Enum(enum_type) = item { Some(enum_type) } else { None })
}

fn enumeration(enum_type: &Enum) -> Json {
    const OPTIONS: [&str; 3] = ["allow_alias", "deprecated", "features"];
    const VALUE_OPTIONS: [&str; 4] = ["deprecated", "debug_redact", "features", "feature_support"];
    let value = |constant: &EnumValue| {
        object([
            ("name", text(&constant.name)),
            ("number", number(constant.number)),
            ("options", options(&constant.options, &VALUE_OPTIONS, "confluent.enum_value_meta")),
        ])
    };
    object([
        ("name", text(&enum_type.name)),
        ("value", list(&enum_type.constants, value)),
        ("options", options(&enum_type.options, &OPTIONS, "confluent.enum_meta")),
        ("reserved_range", reserved_ranges(&enum_type.reserved, 0)),
        ("reserved_name", reserved_names(&enum_type.reserved)),
    ])
}

fn oneof(oneof: &Oneof) -> Json {
    let options = options(&oneof.options, &["features"], "");
    object([("name", text(&oneof.name)), ("options", options.or_else(|| Some(object([]))))])
}

/// Converts reserved ranges to descriptor form. `end_offset` is 1 for messages, whose range ends are exclusive in a
/// descriptor, and 0 for enums, whose range ends are inclusive.
fn reserved_ranges(reserved: &[Vec<Reserved>], end_offset: i32) -> Option<Json> {
    let ranges = reserved.iter().flatten().filter_map(|value| range(value, end_offset));
    list(ranges, |[start, end]| object([("start", number(start)), ("end", number(end))]))
}

fn range(value: &Reserved, end_offset: i32) -> Option<[i32; 2]> {
    match value {
        Reserved::Number(only) => Some([*only, only.wrapping_add(end_offset)]),
        Reserved::Range(first, last) => Some([*first, last.wrapping_add(end_offset)]),
        Reserved::Name(_) => None,
    }
}

fn reserved_names(reserved: &[Vec<Reserved>]) -> Option<Json> {
    let names = reserved.iter().flatten();
    list(names.filter_map(|value| if let Reserved::Name(name) = value { Some(name) } else { None }), |name| {
        Json::String(name.clone())
    })
}

fn extension_range(value: &Reserved, proto_options: &[ProtoOption]) -> Json {
    let [start, end] = range(value, 1).unwrap_or_default();
    let declarations = proto_options.iter().filter(|option| option.name == "declaration");
    let mut members = match options(proto_options, &["features", "verification"], "") {
        Some(Json::Object(members)) => members,
        _ => Vec::new(),
    };
    members.push(("declaration".to_owned(), Json::Array(declarations.map(|option| json(&option.value)).collect())));
    object([("start", number(start)), ("end", number(end)), ("options", Some(Json::Object(members)))])
}

fn service(service: &Service) -> Json {
    const METHOD_OPTIONS: [&str; 3] = ["deprecated", "idempotency_level", "features"];
    let method = |method: &Method| {
        object([
            ("name", text(&method.name)),
            ("input_type", text(&method.request)),
            ("output_type", text(&method.response)),
            ("options", options(&method.options, &METHOD_OPTIONS, "")),
            ("client_streaming", Some(Json::Bool(method.is_request_stream))),
            ("server_streaming", Some(Json::Bool(method.is_response_stream))),
        ])
    };
    object([
        ("name", text(&service.name)),
        ("method", list(&service.methods, method)),
        ("options", options(&service.options, &["deprecated", "features"], "")),
    ])
}

/// Converts a field's options to descriptor form. Unlike `options`, it also handles the two options that can repeat,
/// `targets` and `edition_defaults`.
fn field_options(proto_options: &[ProtoOption]) -> Option<Json> {
    let mut members = match options(proto_options, &FIELD_OPTIONS, "confluent.field_meta") {
        Some(Json::Object(members)) => members,
        _ => Vec::new(),
    };
    for name in ["targets", "edition_defaults"] {
        let values: Vec<Json> =
            proto_options.iter().filter(|option| option.name == name).map(|option| json(&option.value)).collect();
        if !values.is_empty() {
            members.push((name.to_owned(), Json::Array(values)));
        }
    }
    (!members.is_empty()).then_some(Json::Object(members))
}

/// Converts the built-in options in `option_names` and Confluent's `Meta` option. Drops others, as Confluent does.
fn options(proto_options: &[ProtoOption], option_names: &[&str], meta: &str) -> Option<Json> {
    if proto_options.is_empty() {
        return None;
    }
    // Drop custom options other than `Meta` first, because one may have the same name as a built-in option.
    let is_wanted = |option: &&ProtoOption| !option.is_custom || option_merge::plain_name(option) == meta;
    let wanted: Vec<ProtoOption> = proto_options.iter().filter(is_wanted).cloned().collect();
    let values = option_merge::by_name(&wanted);
    let mut members_out: Vec<(String, Json)> =
        option_names.iter().filter_map(|name| Some(((*name).to_owned(), json(values.get(name)?)))).collect();
    let features = FEATURES.iter().filter_map(|name| Some(((*name).to_owned(), text(feature(proto_options, name)?)?)));
    let features: Vec<(String, Json)> = features.collect();
    // Replace `features` with only the built-in features. Language-specific ones are extensions, and are dropped.
    members_out.retain(|(name, _)| name != "features");
    if !features.is_empty() {
        members_out.push(("features".to_owned(), Json::Object(features)));
    }
    if let Some(Value::Map(members)) = values.get(meta) {
        members_out.extend(meta_json(members).map(|meta_json| ("meta".to_owned(), meta_json)));
    }
    (!members_out.is_empty()).then_some(Json::Object(members_out))
}

fn meta_json(members: &Members) -> Option<Json> {
    let as_list = |name| match members.get(name) {
        Some(Value::List(items)) => (!items.is_empty()).then(|| items.iter().map(json).collect::<Vec<_>>()),
        item => item.map(|item| vec![json(item)]),
    };
    let pair = |pair: Json| {
        let part = |name| pair.get(name).and_then(Json::as_str).unwrap_or_default().to_owned();
        (part("key"), Json::String(part("value")))
    };
    let params = as_list("params").map(|pairs| Json::Object(pairs.into_iter().map(pair).collect()));
    let meta_json = object([
        ("doc", members.get("doc").map(json)),
        ("params", params),
        ("tags", as_list("tags").map(Json::Array)),
        ("rules", as_list("rules").map(Json::Array)),
    ]);
    (!meta_json.members().is_empty()).then_some(meta_json)
}

fn json(value: &Value) -> Json {
    match value {
        Value::Text(text) => Json::String(text.clone()),
        Value::Bytes(bytes) => Json::String(String::from_utf8_lossy(bytes).into_owned()),
        Value::Number(number) => Json::Number(number.clone()),
        Value::Identifier(word) if word == "true" || word == "false" => Json::Bool(word == "true"),
        Value::Identifier(word) => Json::String(word.clone()),
        Value::List(items) => Json::Array(items.iter().map(json).collect()),
        Value::Map(members) => {
            let member = |(name, value): &(String, Value)| match value {
                // An edition may be written in its older form, as a string such as "2023". Convert it to the enum name.
                Value::Text(text) if name == "edition" => (name.clone(), Json::String(format!("EDITION_{text}"))),
                _ => (name.clone(), json(value)),
            };
            Json::Object(members.entries().iter().map(member).collect())
        }
        Value::SubField(part) => Json::Object(vec![(part.name.clone(), json(&part.value))]),
    }
}
