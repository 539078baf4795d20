//! Kafka's message schemas, read from their JSON.

use std::collections::BTreeMap;
use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

use serde_json::Value;

/// One schema file: a request, a response or another versioned message.
#[derive(Clone)]
pub(crate) struct Schema {
    pub(crate) name: String,
    pub(crate) is_request: bool,
    pub(crate) api_key: Option<i16>,
    pub(crate) flexible: Versions,
    pub(crate) fields: Vec<SchemaField>,
    valid: Versions,
    newest_is_unstable: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct SchemaField {
    pub(crate) name: String,
    pub(crate) kind: FieldType,
    pub(crate) versions: Versions,
    pub(crate) nullable: Versions,
    pub(crate) tag: Option<u32>,
    pub(crate) default: Option<String>,
    tagged: Versions,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum FieldType {
    Primitive(String),
    Array(Box<FieldType>),
    Struct(String, Vec<SchemaField>),
}

/// The version range `first..=last`; empty if `last` is smaller than `first`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Versions {
    pub(crate) first: i16,
    pub(crate) last: i16,
}

impl PartialEq for SchemaField {
    fn eq(&self, other: &SchemaField) -> bool {
        self.name == other.name && self.kind == other.kind && self.versions == other.versions
    }
}

impl Versions {
    const NONE: Versions = Versions { first: 0, last: -1 };

    fn parse(text: &str) -> Versions {
        let number = |text: &str| text.parse().unwrap_or_else(|_| panic!("invalid version: {text:?}"));
        match (text, text.strip_suffix('+'), text.split_once('-')) {
            ("none", ..) => Versions::NONE,
            (_, Some(first), _) => Versions { first: number(first), last: i16::MAX },
            (_, _, Some((first, last))) => Versions { first: number(first), last: number(last) },
            _ => Versions { first: number(text), last: number(text) },
        }
    }

    pub(crate) fn contains(self, version: i16) -> bool {
        self.first <= version && version <= self.last
    }
}

impl Schema {
    /// Returns the versions that a release serves by default.
    pub(crate) fn stable_versions(&self) -> RangeInclusive<i16> {
        self.valid.first..=self.valid.last - i16::from(self.newest_is_unstable)
    }
}

impl SchemaField {
    pub(crate) fn is_plain_in(&self, version: i16) -> bool {
        self.versions.contains(version) && !self.tagged.contains(version)
    }

    pub(crate) fn is_tagged_in(&self, version: i16) -> bool {
        self.versions.contains(version) && self.tagged.contains(version)
    }

    pub(crate) fn tag_as(&mut self, tag: u32, since: i16) {
        (self.tag, self.tagged) = (Some(tag), Versions { first: since, last: i16::MAX });
    }

    /// The field's default as Rust's `Debug` prints it; `None` for a struct, whose fields have their own defaults.
    pub(crate) fn default_in_rust(&self, optional: bool) -> Option<String> {
        let default = self.default.as_deref();
        // In this crate, a nullable string defaults to null unless the schema has a default. This is the only default
        // that differs from Kafka's.
        if default == Some("null") || (optional && default.is_none() && self.kind.is("string")) {
            return Some("None".to_owned());
        }
        // In Kafka, a nullable records field defaults to null.
        if self.kind.is("records") {
            return Some(if optional { "None" } else { "Records(0 bytes)" }.to_owned());
        }
        let value = match &self.kind {
            FieldType::Struct(..) => return None,
            FieldType::Array(_) => "[]".to_owned(),
            FieldType::Primitive(name) => match name.as_str() {
                "string" => format!("{:?}", default.unwrap_or_default()),
                "bytes" => "b\"\"".to_owned(),
                "uuid" => "A".repeat(22),
                "bool" => default.unwrap_or("false").to_lowercase(),
                "float64" => format!("{:?}", default.unwrap_or("0").parse::<f64>().expect("a number")),
                _ => integer(default.unwrap_or("0")).to_string(),
            },
        };
        Some(if optional { format!("Some({value})") } else { value })
    }
}

impl FieldType {
    fn is(&self, primitive: &str) -> bool {
        matches!(self, FieldType::Primitive(name) if name == primitive)
    }
}

fn integer(text: &str) -> i64 {
    match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).expect("a number"),
        None => text.parse().unwrap_or_else(|_| panic!("invalid number: {text:?}")),
    }
}

/// Every schema of a directory, by name.
pub(crate) fn read_all(dir: &Path) -> BTreeMap<String, Schema> {
    let files = fs::read_dir(dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display())).flatten();
    files
        .map(|file| file.path())
        .filter(|path| path.extension().is_some_and(|end| end == "json"))
        .filter_map(|path| read(&path))
        .map(|schema| (schema.name.clone(), schema))
        .collect()
}

fn read(path: &Path) -> Option<Schema> {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    // Strip the `//` comments, which are not valid JSON. In Kafka's schema files, a comment always takes a whole line.
    let json: String = text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let json: Value = serde_json::from_str(&json).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    // Skip the few files that have no fields, such as those that only list the kinds of control records.
    let fields = json.get("fields")?;
    let structs: BTreeMap<&str, &Value> = array(json.get("commonStructs"))
        .iter()
        .map(|common| (string_field(common, "name").expect("structs have names"), &common["fields"]))
        .collect();
    Some(Schema {
        name: string_field(&json, "name").expect("schemas have names").to_owned(),
        is_request: string_field(&json, "type") == Some("request"),
        api_key: json.get("apiKey").and_then(Value::as_i64).map(|key| key as i16),
        valid: Versions::parse(string_field(&json, "validVersions").expect("schemas have versions")),
        flexible: string_field(&json, "flexibleVersions").map_or(Versions::NONE, Versions::parse),
        newest_is_unstable: json.get("latestVersionUnstable") == Some(&Value::Bool(true)),
        fields: read_fields(fields, &structs),
    })
}

fn read_fields(fields: &Value, structs: &BTreeMap<&str, &Value>) -> Vec<SchemaField> {
    let versions = |field: &Value, key| string_field(field, key).map_or(Versions::NONE, Versions::parse);
    array(Some(fields))
        .iter()
        .map(|field| SchemaField {
            name: string_field(field, "name").expect("fields have names").to_owned(),
            kind: read_type(string_field(field, "type").expect("fields have types"), field, structs),
            // A field without `versions` exists in the versions listed in its `taggedVersions`.
            versions: versions(field, if field.get("versions").is_some() { "versions" } else { "taggedVersions" }),
            nullable: versions(field, "nullableVersions"),
            tagged: versions(field, "taggedVersions"),
            tag: field.get("tag").and_then(Value::as_u64).map(|tag| tag as u32),
            default: field.get("default").map(|default| match default {
                Value::String(text) => text.clone(),
                other => other.to_string(),
            }),
        })
        .collect()
}

fn read_type(name: &str, field: &Value, structs: &BTreeMap<&str, &Value>) -> FieldType {
    if let Some(element) = name.strip_prefix("[]") {
        return FieldType::Array(Box::new(read_type(element, field, structs)));
    }
    if name.starts_with(|first: char| first.is_ascii_lowercase()) {
        return FieldType::Primitive(name.to_owned());
    }
    let fields = field.get("fields").or_else(|| structs.get(name).copied());
    FieldType::Struct(name.to_owned(), read_fields(fields.unwrap_or_else(|| panic!("no struct {name}")), structs))
}

fn array(value: Option<&Value>) -> &[Value] {
    value.and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default()
}

fn string_field<'a>(value: &'a Value, key: &str) -> Option<&'a str> {
    value.get(key).and_then(Value::as_str)
}

/// Converts a Kafka field name to snake case.
pub(crate) fn snake_case(name: &str) -> String {
    let letters: Vec<char> = name.chars().collect();
    let mut snake = String::new();
    for (i, letter) in letters.iter().enumerate() {
        let after_lowercase = i > 0 && !letters[i - 1].is_uppercase();
        let before_lowercase = i > 0 && letters.get(i + 1).is_some_and(|next| next.is_lowercase());
        if letter.is_uppercase() && (after_lowercase || before_lowercase) {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    snake
}
