//! Converts a binary descriptor to the file model, as Confluent does for a schema registered in that form.

use super::base64;
use super::decode::{self, Look};
use super::descriptor::{FILE, FILE_OPTIONS, LAYOUTS};
use super::model::{
    Constant, Dialect, Enum, Extend, Extensions, Field, File, Label, Members, Message, Method, Oneof, Reserved,
    Service, Setting, Syntax, Type, Value,
};
use super::reader::Reader;
use crate::document::Value as Json;
use crate::{Budget, Invalid};

/// The options with string values. All others are numbers or unquoted identifiers.
const TEXTS: [&str; 14] = [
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
const PARTS: [&str; 17] = [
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
pub(super) fn parse(text: &str, dialect: Dialect, budget: &Budget) -> Option<Result<File, Invalid>> {
    let bytes = base64::decode(&text.trim().replace(['\r', '\n'], ""), false)?;
    let layouts = LAYOUTS.as_ref().ok()?;
    let text = decode::decode(layouts, layouts.named(FILE)?, &bytes, Look::Plain, budget.limit_bytes()).ok()?;
    // A field takes a dozen bytes in a descriptor and several hundred as JSON.
    let json = Json::parse_within(&text, &Budget::new(budget.limit_bytes() * 3 / 2));
    drop(text);
    Some(json.map_err(|error| Invalid(error.why)).and_then(|json| {
        budget.spend(model_bytes("", &json))?;
        Ok(file(&json, dialect))
    }))
}

/// An upper estimate of the model's memory for a part of a descriptor.
fn model_bytes(name: &str, json: &Json) -> usize {
    match json {
        Json::Array(items) => items.iter().map(|item| size_of::<Setting>() + model_bytes(name, item)).sum(),
        Json::Object(_) if name == "source_code_info" => 0,
        Json::Object(members) => {
            let own = if name.ends_with("_type") { size_of::<Type>() } else { size_of::<Setting>() * 2 };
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
struct Rules {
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
    let rules = Rules { syntax: syntax.unwrap_or(Syntax::Proto2), dialect };
    let places = |name| items(json, name).iter().map(Json::to_string).collect::<std::collections::HashSet<_>>();
    let (public, weak) = (places("public_dependency"), places("weak_dependency"));
    let mut file = File {
        dialect,
        syntax,
        package: text(json, "package").filter(|package| !package.is_empty()),
        services: items(json, "service").iter().map(service).collect(),
        extends: extends(json, rules),
        options: options(json, &FILE_OPTIONS, "confluent.file_meta"),
        types: types(json, "message_type", rules),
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

fn types(json: &Json, name: &str, rules: Rules) -> Vec<Type> {
    let messages = items(json, name).iter().map(|json| Type::Message(message(json, rules)));
    messages.chain(items(json, "enum_type").iter().map(|json| Type::Enum(enumeration(json)))).collect()
}

fn extends(json: &Json, rules: Rules) -> Vec<Extend> {
    let mut extends: Vec<Extend> = Vec::new();
    let mut places = std::collections::HashMap::new();
    for json in items(json, "extension") {
        let name = text(json, "extendee").unwrap_or_default();
        let place = *places.entry(name.clone()).or_insert(extends.len());
        if place == extends.len() {
            extends.push(Extend { name, fields: Vec::new(), groups: Vec::new() });
        }
        extends[place].fields.push(field(json, rules, false));
    }
    extends
}

fn message(json: &Json, rules: Rules) -> Message {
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
        let place = usize::try_from(number(json, "oneof_index")).unwrap_or(usize::MAX);
        match oneofs.get_mut(place).filter(|_| has_oneof) {
            Some(oneof) => oneof.fields.push(field(json, rules, true)),
            None => fields.push(field(json, rules, false)),
        }
    }
    oneofs.retain(|oneof| !oneof.fields.is_empty());
    let extensions = |json: &Json| Extensions { numbers: vec![range(json, 1)], options: range_options(json) };
    Message {
        visibility: None,
        name: text(json, "name").unwrap_or_default(),
        types: types(json, "nested_type", rules),
        options: options(json, &OPTIONS, "confluent.message_meta"),
        reserved: reserved(json, 1),
        fields,
        oneofs,
        extensions: items(json, "extension_range").iter().map(extensions).collect(),
        groups: Vec::new(),
        extends: extends(json, rules),
    }
}

fn range_options(json: &Json) -> Vec<Setting> {
    let declarations = json.get("options").map(|options| items(options, "declaration")).unwrap_or_default();
    let declarations = declarations.iter().map(|json| Setting::new("declaration", value("declaration", json)));
    declarations.chain(options(json, &["features", "verification"], "")).collect()
}

/// `after` is 1 for messages, whose range ends are exclusive, and 0 for enums, whose range ends are inclusive.
fn range(json: &Json, after: i32) -> Reserved {
    let (first, last) = (number(json, "start"), number(json, "end").wrapping_sub(after));
    if first == last { Reserved::Number(first) } else { Reserved::Range(first, last) }
}

fn reserved(json: &Json, after: i32) -> Vec<Vec<Reserved>> {
    let ranges = items(json, "reserved_range").iter().map(|json| vec![range(json, after)]);
    let names = items(json, "reserved_name").iter().filter_map(Json::as_str);
    ranges.chain(names.map(|name| vec![Reserved::Name(name.to_owned())])).collect()
}

fn enumeration(json: &Json) -> Enum {
    const VALUE_OPTIONS: [&str; 4] = ["deprecated", "debug_redact", "features", "feature_support"];
    let constant = |json: &Json| Constant {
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

fn field(json: &Json, rules: Rules, is_in_oneof: bool) -> Field {
    let label = match text(json, "label").as_deref() {
        _ if is_in_oneof => None,
        _ if is_true(json, "proto3_optional") => Some(Label::Optional),
        Some("LABEL_REPEATED") => Some(Label::Repeated),
        _ if rules.syntax != Syntax::Proto2 => None,
        Some("LABEL_REQUIRED") => Some(Label::Required),
        _ => Some(Label::Optional),
    };
    let scalar = || {
        let kind = text(json, "type").unwrap_or_else(|| "TYPE_DOUBLE".to_owned());
        kind.trim_start_matches("TYPE_").to_lowercase()
    };
    Field {
        label,
        kind: text(json, "type_name").unwrap_or_else(scalar),
        name: text(json, "name").unwrap_or_default(),
        number: number(json, "number"),
        default: default(json, rules).map(Box::new),
        json_name: text(json, "json_name"),
        options: options(json, &FIELD_OPTIONS, "confluent.field_meta"),
    }
}

fn default(field: &Json, rules: Rules) -> Option<Value> {
    let written = text(field, "default_value").filter(|_| rules.syntax != Syntax::Proto3)?;
    if rules.dialect == Dialect::Confluent || text(field, "type").as_deref() != Some("TYPE_BYTES") {
        return Some(Value::Word(written));
    }
    // A descriptor stores the default of a `bytes` field in escaped form.
    let bytes = Reader::new(&format!("\"{written}\";"), rules.dialect, &Budget::new(0)).quoted_bytes();
    Some(bytes.map_or(Value::Text(written), Value::of_literal))
}

/// Returns a declaration's options in the order of `names`, followed by Confluent's `Meta` option.
fn options(json: &Json, names: &[&str], meta: &str) -> Vec<Setting> {
    let Some(said) = json.get("options") else { return Vec::new() };
    let mut options = Vec::new();
    for name in names {
        match said.get(name) {
            // Each value of a repeated option becomes a separate option.
            Some(Json::Array(items)) => options.extend(items.iter().map(|json| Setting::new(name, value(name, json)))),
            Some(json) => options.push(Setting::new(name, value(name, json))),
            None => {}
        }
    }
    if let Some(notes) = said.get("meta").filter(|_| !meta.is_empty()).and_then(notes) {
        options.push(Setting { name: meta.to_owned(), is_custom: true, value: notes });
    }
    options
}

fn value(name: &str, json: &Json) -> Value {
    match json {
        Json::Object(_) => {
            let there = PARTS.iter().filter_map(|part| Some(((*part).to_owned(), value(part, json.get(part)?))));
            Value::Map(there.collect())
        }
        Json::String(text) if TEXTS.contains(&name) => Value::Text(text.clone()),
        Json::String(text) => Value::Word(text.clone()),
        Json::Number(digits) => Value::Number(digits.clone()),
        other => Value::Word(other.to_string()),
    }
}

/// Converts Confluent's `Meta` option.
fn notes(json: &Json) -> Option<Value> {
    let filled = |json: &Json, names: &[&str]| -> Members {
        let there = names.iter().filter_map(|name| Some(((*name).to_owned(), text(json, name)?)));
        there.filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name, Value::Text(text))).collect()
    };
    let mut notes = filled(json, &["doc"]);
    let params = json.get("params").map(Json::members).unwrap_or_default();
    let pair = |(key, value): &(String, Json)| {
        let key_part = ("key".to_owned(), Value::Text(key.clone()));
        let value_part = ("value".to_owned(), Value::Text(value.as_str().unwrap_or_default().to_owned()));
        let is_value_first = key == "precision" || key == "scale";
        let parts = if is_value_first { [value_part, key_part] } else { [key_part, value_part] };
        Value::Map(parts.into_iter().collect())
    };
    let tag = |json: &Json| Value::Text(json.as_str().unwrap_or_default().to_owned());
    let rules = items(json, "rules").iter().map(|rule| filled(rule, &["name", "doc", "expr", "sql"]));
    let rules = rules.filter(|rule| !rule.entries().is_empty()).map(Value::Map);
    for (name, values) in [
        ("params", params.iter().map(pair).collect::<Vec<_>>()),
        ("tags", items(json, "tags").iter().map(tag).collect()),
        ("rules", rules.collect()),
    ] {
        if !values.is_empty() {
            notes.set(name.to_owned(), Value::List(values));
        }
    }
    (!notes.entries().is_empty()).then_some(Value::Map(notes))
}
