//! Converts a binary descriptor to the file model, as Confluent does for a schema registered in that form.

use super::base64;
use super::decode::{self, OutputStyle};
use super::descriptor::{FILE_DESCRIPTOR_TYPE, FILE_OPTIONS, LAYOUTS};
use super::model::{
    Dialect, Enum, EnumValue, Extend, Extensions, Field, File, Label, Members, Message, Method, Oneof, ProtoOption,
    Reserved, Service, Syntax, Type, Value,
};
use super::tokenizer::Tokenizer;
use crate::json_parser::Value as Json;
use crate::{Budget, SchemaError};

/// The options with string values. All others are numbers or unquoted identifiers.
const STRING_OPTIONS: [&str; 14] = [
    "java_package",
    "java_outer_classname",
    "go_package",
    "objc_class_prefix",
    "csharp_namespace",
    "swift_prefix",
    "php_class_prefix",
    "php_namespace",
    "php_metadata_namespace",
    "ruby_package",
    "deprecation_warning",
    "value",
    "full_name",
    "type",
];
const FIELD_OPTIONS: [&str; 10] = [
    "ctype",
    "packed",
    "jstype",
    "deprecated",
    "debug_redact",
    "retention",
    "targets",
    "edition_defaults",
    "features",
    "feature_support",
];
/// The members of message-valued options, in print order.
const OPTION_MEMBERS: [&str; 17] = [
    "field_presence",
    "enum_type",
    "repeated_field_encoding",
    "utf8_validation",
    "message_encoding",
    "json_format",
    "edition_introduced",
    "edition_deprecated",
    "deprecation_warning",
    "edition_removed",
    "edition",
    "value",
    "number",
    "full_name",
    "type",
    "reserved",
    "repeated",
];

/// Parses a Base64 descriptor, which may be line-wrapped. Returns `None` if the text is not one.
pub(super) fn parse(text: &str, dialect: Dialect, budget: &Budget) -> Option<Result<File, SchemaError>> {
    let bytes = base64::decode(&text.trim().replace(['\r', '\n'], ""), false)?;
    let layouts = LAYOUTS.as_ref().ok()?;
    let text = decode::decode(
        layouts,
        layouts.message_index(FILE_DESCRIPTOR_TYPE)?,
        &bytes,
        OutputStyle::Plain,
        budget.limit_bytes(),
    )
    .ok()?;
    // Allow extra memory for the parsed JSON: a field takes a dozen bytes in a descriptor but several hundred as JSON.
    let json = Json::parse_with_budget(&text, &Budget::new(budget.limit_bytes() * 3 / 2));
    drop(text);
    Some(json.map_err(|error| SchemaError(error.reason)).and_then(|json| {
        budget.spend(model_bytes("", &json))?;
        Ok(file(&json, dialect))
    }))
}

/// Returns an upper estimate of the memory that `json`, the descriptor member called `name`, takes once converted to a
/// `File`.
fn model_bytes(name: &str, json: &Json) -> usize {
    match json {
        Json::Array(items) => items.iter().map(|item| size_of::<ProtoOption>() + model_bytes(name, item)).sum(),
        Json::Object(_) if name == "source_code_info" => 0,
        Json::Object(members) => {
            let own = if name.ends_with("_type") { size_of::<Type>() } else { size_of::<ProtoOption>() * 2 };
            own + members.iter().map(|(name, member)| model_bytes(name, member)).sum::<usize>()
        }
        Json::String(text) => text.len() + 16,
        _ => 0,
    }
}

fn items<'j>(json: &'j Json, name: &str) -> &'j [Json] {
    json.get(name).and_then(Json::as_array).unwrap_or_default()
}

fn text(json: &Json, name: &str) -> Option<String> {
    json.get(name).and_then(Json::as_str).map(str::to_owned)
}

fn number(json: &Json, name: &str) -> i32 {
    if let Some(Json::Number(digits)) = json.get(name) { digits.parse().unwrap_or_default() } else { 0 }
}

fn is_true(json: &Json, name: &str) -> bool {
    json.get(name) == Some(&Json::Bool(true))
}

/// The settings that determine how a file's fields are interpreted.
#[derive(Clone, Copy)]
struct FileContext {
    syntax: Syntax,
    dialect: Dialect,
}

fn file(json: &Json, dialect: Dialect) -> File {
    let syntax = match text(json, "syntax").as_deref() {
        Some("proto2") => Some(Syntax::Proto2),
        Some("proto3") => Some(Syntax::Proto3),
        Some("editions") if dialect == Dialect::Protoc => {
            text(json, "edition").and_then(|edition| Syntax::edition(edition.strip_prefix("EDITION_")?))
        }
        _ => None,
    };
    let file_context = FileContext { syntax: syntax.unwrap_or(Syntax::Proto2), dialect };
    let indexes = |name| items(json, name).iter().map(Json::to_string).collect::<std::collections::HashSet<_>>();
    let (public, weak) = (indexes("public_dependency"), indexes("weak_dependency"));
    let mut file = File {
        dialect,
        syntax,
        package: text(json, "package").filter(|package| !package.is_empty()),
        services: items(json, "service").iter().map(service).collect(),
        extends: extends(json, file_context),
        options: options(json, &FILE_OPTIONS, "confluent.file_meta"),
        types: types(json, "message_type", file_context),
        ..File::default()
    };
    for (at, path) in items(json, "dependency").iter().enumerate() {
        let path = path.as_str().unwrap_or_default().to_owned();
        if public.contains(&at.to_string()) {
            file.public_imports.push(path);
        } else if weak.contains(&at.to_string()) {
            file.weak_imports.push(path);
        } else {
            file.imports.push(path);
        }
    }
    file
}

fn types(json: &Json, name: &str, file_context: FileContext) -> Vec<Type> {
    let messages = items(json, name).iter().map(|json| Type::Message(message(json, file_context)));
    messages.chain(items(json, "enum_type").iter().map(|json| Type::Enum(enumeration(json)))).collect()
}

fn extends(json: &Json, file_context: FileContext) -> Vec<Extend> {
    let mut extends: Vec<Extend> = Vec::new();
    let mut indexes = std::collections::HashMap::new();
    for json in items(json, "extension") {
        let name = text(json, "extendee").unwrap_or_default();
        let index = *indexes.entry(name.clone()).or_insert(extends.len());
        if index == extends.len() {
            extends.push(Extend { name, fields: Vec::new(), groups: Vec::new() });
        }
        extends[index].fields.push(field(json, file_context, false));
    }
    extends
}

fn message(json: &Json, file_context: FileContext) -> Message {
    const OPTIONS: [&str; 4] = ["no_standard_descriptor_accessor", "deprecated", "map_entry", "features"];
    let oneof = |json: &Json| Oneof {
        name: text(json, "name").unwrap_or_default(),
        fields: Vec::new(),
        groups: Vec::new(),
        options: options(json, &["features"], ""),
    };
    let mut oneofs: Vec<Oneof> = items(json, "oneof_decl").iter().map(oneof).collect();
    let mut fields = Vec::new();
    for json in items(json, "field") {
        let has_oneof = json.get("oneof_index").is_some() && !is_true(json, "proto3_optional");
        let index = usize::try_from(number(json, "oneof_index")).unwrap_or(usize::MAX);
        match oneofs.get_mut(index).filter(|_| has_oneof) {
            Some(oneof) => oneof.fields.push(field(json, file_context, true)),
            None => fields.push(field(json, file_context, false)),
        }
    }
    oneofs.retain(|oneof| !oneof.fields.is_empty());
    let extensions = |json: &Json| Extensions { numbers: vec![range(json, 1)], options: range_options(json) };
    Message {
        visibility: None,
        name: text(json, "name").unwrap_or_default(),
        types: types(json, "nested_type", file_context),
        options: options(json, &OPTIONS, "confluent.message_meta"),
        reserved: reserved(json, 1),
        fields,
        oneofs,
        extensions: items(json, "extension_range").iter().map(extensions).collect(),
        groups: Vec::new(),
        extends: extends(json, file_context),
    }
}

fn range_options(json: &Json) -> Vec<ProtoOption> {
    let declarations = json.get("options").map(|options| items(options, "declaration")).unwrap_or_default();
    let declarations = declarations.iter().map(|json| ProtoOption::new("declaration", value("declaration", json)));
    declarations.chain(options(json, &["features", "verification"], "")).collect()
}

/// Converts a range from descriptor form. `end_offset` is 1 for messages, whose range ends are exclusive in a
/// descriptor, and 0 for enums, whose range ends are inclusive.
fn range(json: &Json, end_offset: i32) -> Reserved {
    let (first, last) = (number(json, "start"), number(json, "end").wrapping_sub(end_offset));
    if first == last { Reserved::Number(first) } else { Reserved::Range(first, last) }
}

fn reserved(json: &Json, end_offset: i32) -> Vec<Vec<Reserved>> {
    let ranges = items(json, "reserved_range").iter().map(|json| vec![range(json, end_offset)]);
    let names = items(json, "reserved_name").iter().filter_map(Json::as_str);
    ranges.chain(names.map(|name| vec![Reserved::Name(name.to_owned())])).collect()
}

fn enumeration(json: &Json) -> Enum {
    const VALUE_OPTIONS: [&str; 4] = ["deprecated", "debug_redact", "features", "feature_support"];
    let constant = |json: &Json| EnumValue {
        name: text(json, "name").unwrap_or_default(),
        number: number(json, "number"),
        options: options(json, &VALUE_OPTIONS, "confluent.enum_value_meta"),
    };
    Enum {
        visibility: None,
        name: text(json, "name").unwrap_or_default(),
        options: options(json, &["allow_alias", "deprecated", "features"], "confluent.enum_meta"),
        constants: items(json, "value").iter().map(constant).collect(),
        reserved: reserved(json, 0),
    }
}

fn service(json: &Json) -> Service {
    let method = |json: &Json| Method {
        name: text(json, "name").unwrap_or_default(),
        request: text(json, "input_type").unwrap_or_default(),
        response: text(json, "output_type").unwrap_or_default(),
        is_request_stream: is_true(json, "client_streaming"),
        is_response_stream: is_true(json, "server_streaming"),
        options: options(json, &["deprecated", "idempotency_level", "features"], ""),
    };
    Service {
        name: text(json, "name").unwrap_or_default(),
        methods: items(json, "method").iter().map(method).collect(),
        options: options(json, &["deprecated", "features"], ""),
    }
}

fn field(json: &Json, file_context: FileContext, is_in_oneof: bool) -> Field {
    let label = match text(json, "label").as_deref() {
        _ if is_in_oneof => None,
        _ if is_true(json, "proto3_optional") => Some(Label::Optional),
        Some("LABEL_REPEATED") => Some(Label::Repeated),
        _ if file_context.syntax != Syntax::Proto2 => None,
        Some("LABEL_REQUIRED") => Some(Label::Required),
        _ => Some(Label::Optional),
    };
    let scalar = || {
        let kind = text(json, "type").unwrap_or_else(|| "TYPE_DOUBLE".to_owned());
        kind.trim_start_matches("TYPE_").to_lowercase()
    };
    Field {
        label,
        type_name: text(json, "type_name").unwrap_or_else(scalar),
        name: text(json, "name").unwrap_or_default(),
        number: number(json, "number"),
        default: default(json, file_context).map(Box::new),
        json_name: text(json, "json_name"),
        options: options(json, &FIELD_OPTIONS, "confluent.field_meta"),
    }
}

fn default(field: &Json, file_context: FileContext) -> Option<Value> {
    let written = text(field, "default_value").filter(|_| file_context.syntax != Syntax::Proto3)?;
    if file_context.dialect == Dialect::Confluent || text(field, "type").as_deref() != Some("TYPE_BYTES") {
        return Some(Value::Identifier(written));
    }
    // A descriptor stores the default of a `bytes` field in escaped form.
    let bytes = Tokenizer::new(&format!("\"{written}\";"), file_context.dialect, &Budget::new(0)).quoted_bytes();
    Some(bytes.map_or(Value::Text(written), Value::from_literal))
}

/// Returns the options of a declaration that are listed in `names`, in that order. Confluent's `Meta` option comes
/// last, under the name `meta`; it is omitted if `meta` is empty.
fn options(json: &Json, names: &[&str], meta: &str) -> Vec<ProtoOption> {
    let Some(options_json) = json.get("options") else { return Vec::new() };
    let mut options = Vec::new();
    for name in names {
        match options_json.get(name) {
            // Each value of a repeated option becomes a separate option.
            Some(Json::Array(items)) => {
                options.extend(items.iter().map(|json| ProtoOption::new(name, value(name, json))))
            }
            Some(json) => options.push(ProtoOption::new(name, value(name, json))),
            None => {}
        }
    }
    if let Some(meta_option) = options_json.get("meta").filter(|_| !meta.is_empty()).and_then(meta_option) {
        options.push(ProtoOption { name: meta.to_owned(), is_custom: true, value: meta_option });
    }
    options
}

fn value(name: &str, json: &Json) -> Value {
    match json {
        Json::Object(_) => {
            let present =
                OPTION_MEMBERS.iter().filter_map(|part| Some(((*part).to_owned(), value(part, json.get(part)?))));
            Value::Map(present.collect())
        }
        Json::String(text) if STRING_OPTIONS.contains(&name) => Value::Text(text.clone()),
        Json::String(text) => Value::Identifier(text.clone()),
        Json::Number(digits) => Value::Number(digits.clone()),
        other => Value::Identifier(other.to_string()),
    }
}

/// Converts Confluent's `Meta` option.
fn meta_option(json: &Json) -> Option<Value> {
    let non_empty_members = |json: &Json, names: &[&str]| -> Members {
        let present = names.iter().filter_map(|name| Some(((*name).to_owned(), text(json, name)?)));
        present.filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name, Value::Text(text))).collect()
    };
    let mut meta_option = non_empty_members(json, &["doc"]);
    let params = json.get("params").map(Json::members).unwrap_or_default();
    let pair = |(key, value): &(String, Json)| {
        let key_part = ("key".to_owned(), Value::Text(key.clone()));
        let value_part = ("value".to_owned(), Value::Text(value.as_str().unwrap_or_default().to_owned()));
        let is_value_first = key == "precision" || key == "scale";
        let parts = if is_value_first { [value_part, key_part] } else { [key_part, value_part] };
        Value::Map(parts.into_iter().collect())
    };
    let tag = |json: &Json| Value::Text(json.as_str().unwrap_or_default().to_owned());
    let rules = items(json, "rules").iter().map(|rule| non_empty_members(rule, &["name", "doc", "expr", "sql"]));
    let rules = rules.filter(|rule| !rule.entries().is_empty()).map(Value::Map);
    for (name, values) in [
        ("params", params.iter().map(pair).collect::<Vec<_>>()),
        ("tags", items(json, "tags").iter().map(tag).collect()),
        ("rules", rules.collect()),
    ] {
        if !values.is_empty() {
            meta_option.set(name.to_owned(), Value::List(values));
        }
    }
    (!meta_option.entries().is_empty()).then_some(Value::Map(meta_option))
}
