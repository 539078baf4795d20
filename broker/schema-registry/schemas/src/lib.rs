//! Parses, prints and compares Avro, JSON Schema and Protobuf schemas as the Java libraries do. Does no I/O.
//!
//! A schema's printed form determines its ID, and IDs are stored in records permanently. Printed texts must therefore
//! match Java's byte for byte, and compatibility results must match too.

pub mod avro;
mod java_hashmap_order;
pub mod json;
pub mod json_parser;
mod memory_budget;
pub mod protobuf;
mod schema_id;
mod tags;
mod varint;
pub mod wire_format;

use std::fmt;

pub use avro::LogicalScope;
pub use memory_budget::{Budget, allocation_bytes};
pub use tags::{Entity, TaggedEntity};

/// The maximum size of a schema, including all schemas that it references.
pub const TEXT_MAX_BYTES: usize = 1024 * 1024;

/// The stack size that a thread needs for the deepest accepted schemas. Debug builds need more, even with the
/// optimization that the workspace enables for this crate.
pub const STACK_BYTES: usize = if cfg!(debug_assertions) { 4 * 1024 * 1024 } else { 1024 * 1024 };

/// A schema language.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum SchemaKind {
    /// Apache Avro.
    Avro,
    /// JSON Schema.
    Json,
    /// Protocol Buffers.
    Protobuf,
}

impl SchemaKind {
    /// The `schemaType` name in the REST API.
    pub fn name(self) -> &'static str {
        match self {
            SchemaKind::Avro => "AVRO",
            SchemaKind::Json => "JSON",
            SchemaKind::Protobuf => "PROTOBUF",
        }
    }

    /// Parses a `schemaType` name.
    pub fn from_name(name: &str) -> Option<SchemaKind> {
        [SchemaKind::Avro, SchemaKind::Json, SchemaKind::Protobuf].into_iter().find(|kind| kind.name() == name)
    }
}

/// A referenced schema. A list of imports includes transitive references, with dependencies before their dependents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Import {
    /// The reference name: a full name in Avro, a `$ref` in JSON Schema, a path in Protobuf.
    pub name: String,
    /// The text of the referenced schema.
    pub text: String,
}

/// How strictly a schema is validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strictness {
    /// For new registrations: names and default values must be valid.
    New,
    /// For lookups and already stored schemas: accepts anything that can be parsed.
    Stored,
}

/// An error in a schema or payload: a message that includes the location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaError(pub String);

impl fmt::Display for SchemaError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for SchemaError {}

/// One reason why a reader schema cannot read data written with a writer schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The Java library's error type, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub error_type: &'static str,
    /// The Java library's message. The caller replaces the first `%s` with "new" or "old" to name the reader's schema,
    /// and the second `%s` likewise for the writer's. Any further `%s` comes from a property name and must stay.
    pub description: String,
    /// The additional detail that Avro's library reports.
    pub additional_info: Option<String>,
    /// A suggested fix. Confluent has no equivalent.
    pub advice: Option<String>,
}

/// Checks a schema and its imports against the size limit. Parsing checks only the original text, so callers must check
/// the canonical text too, which may be longer.
pub fn check_size(text: &str, imports: &[Import]) -> Result<(), SchemaError> {
    let bytes = input_bytes(text, imports);
    if bytes > TEXT_MAX_BYTES {
        let reason = format!("the schema has {bytes} bytes with its references; {TEXT_MAX_BYTES} are allowed");
        return Err(SchemaError(reason));
    }
    Ok(())
}

/// The length of a schema with its references.
fn input_bytes(text: &str, imports: &[Import]) -> usize {
    text.len() + imports.iter().map(|import| import.text.len()).sum::<usize>()
}

/// The heap memory of a copy of these references.
fn imports_heap_bytes(imports: &[Import]) -> usize {
    let texts = imports.iter().map(|import| allocation_bytes(import.name.len()) + allocation_bytes(import.text.len()));
    allocation_bytes(size_of_val(imports)) + texts.sum::<usize>()
}

/// Strips the byte order mark with which some Windows editors start a file.
pub fn without_bom(text: &str) -> &str {
    text.strip_prefix('\u{feff}').unwrap_or(text)
}

/// A parsed schema.
#[derive(Clone, Debug)]
pub enum Schema {
    /// Apache Avro.
    Avro(avro::Schema),
    /// JSON Schema.
    Json(json::Schema),
    /// Protocol Buffers.
    Protobuf(protobuf::Schema),
}

impl Schema {
    /// Parses a schema.
    ///
    /// # Errors
    /// The text is not a valid schema of this kind, refers to something missing from `imports`, or exceeds a limit.
    pub fn parse(
        kind: SchemaKind,
        text: &str,
        imports: &[Import],
        strictness: Strictness,
    ) -> Result<Schema, SchemaError> {
        check_size(text, imports)?;
        let text = without_bom(text);
        Ok(match kind {
            SchemaKind::Avro => Schema::Avro(avro::Schema::parse(text, imports, strictness)?),
            SchemaKind::Json => Schema::Json(json::Schema::parse(text, imports, strictness)?),
            SchemaKind::Protobuf => Schema::Protobuf(protobuf::Schema::parse(text, imports, strictness)?),
        })
    }

    /// The schema's language.
    pub fn kind(&self) -> SchemaKind {
        match self {
            Schema::Avro(_) => SchemaKind::Avro,
            Schema::Json(_) => SchemaKind::Json,
            Schema::Protobuf(_) => SchemaKind::Protobuf,
        }
    }

    /// An upper estimate of the memory that the schema holds, including the parts that are built on first use.
    pub fn retained_bytes(&self) -> usize {
        size_of::<Schema>()
            + match self {
                Schema::Avro(schema) => schema.heap_bytes(),
                Schema::Json(schema) => schema.heap_bytes(),
                Schema::Protobuf(schema) => schema.heap_bytes(),
            }
    }

    /// The canonical text, which determines the schema's identity.
    pub fn text(&self) -> String {
        match self {
            Schema::Avro(schema) => schema.text(),
            Schema::Json(schema) => schema.text(),
            Schema::Protobuf(schema) => schema.text(),
        }
    }

    /// The normalized text, in which cosmetic differences are removed.
    pub fn normalized_text(&self) -> String {
        match self {
            Schema::Avro(schema) => schema.normalized_text(),
            Schema::Json(schema) => schema.normalized_text(),
            Schema::Protobuf(schema) => schema.normalized_text(),
        }
    }

    /// Returns the text in a named format such as `resolved` or `serialized`, or `None` if the format is not
    /// available.
    pub fn formatted_text(&self, format: &str) -> Option<String> {
        match self {
            Schema::Avro(schema) => schema.formatted_text(format),
            Schema::Json(schema) => schema.formatted_text(format),
            Schema::Protobuf(schema) => schema.formatted_text(format),
        }
    }

    /// Lists the tagged records and fields.
    ///
    /// # Errors
    /// The result exceeds a size limit.
    pub fn tags(&self) -> Result<Vec<TaggedEntity>, SchemaError> {
        match self {
            Schema::Avro(schema) => schema.tags(),
            Schema::Json(schema) => schema.tags(),
            Schema::Protobuf(schema) => schema.tags(),
        }
    }

    /// Returns the text with tags added and removed. A tag in both lists is removed.
    ///
    /// # Errors
    /// A path matches nothing, or there are too many changes.
    pub fn text_with_tags(&self, add: &[TaggedEntity], remove: &[TaggedEntity]) -> Result<String, SchemaError> {
        let changes = tags::changes(add, remove)?;
        match self {
            Schema::Avro(schema) => schema.text_with_tags(&changes),
            Schema::Json(schema) => schema.text_with_tags(&changes),
            Schema::Protobuf(schema) => schema.text_with_tags(&changes),
        }
    }

    /// Returns the reasons why this schema cannot read data written with `writer`. Empty if it can.
    pub fn differences(&self, writer: &Schema) -> Vec<Difference> {
        match (self, writer) {
            (Schema::Avro(reader), Schema::Avro(writer)) => reader.differences(writer),
            (Schema::Json(reader), Schema::Json(writer)) => reader.differences(writer),
            (Schema::Protobuf(reader), Schema::Protobuf(writer)) => reader.differences(writer),
            _ => vec![Difference {
                error_type: "SCHEMA_TYPE",
                description: format!("{} cannot follow {}", self.kind().name(), writer.kind().name()),
                additional_info: None,
                advice: Some("register it under another subject".to_owned()),
            }],
        }
    }

    /// Like `differences`, but with the LENIENT policy, under which an open JSON Schema content model may gain
    /// optional properties.
    pub fn lenient_differences(&self, writer: &Schema) -> Vec<Difference> {
        match (self, writer) {
            (Schema::Json(reader), Schema::Json(writer)) => reader.lenient_differences(writer),
            _ => self.differences(writer),
        }
    }

    /// Decodes a payload, without its wire format prefix, to JSON. For Protobuf, `indexes` selects the message.
    ///
    /// # Errors
    /// The payload does not match this schema, or exceeds [`Budget::for_input`].
    pub fn decode(&self, indexes: &[usize], payload: &[u8]) -> Result<String, SchemaError> {
        self.decode_with_budget(indexes, payload, &Budget::for_input(payload.len()))
    }

    /// [`Schema::decode`] with the caller's memory budget for the JSON text and the parsed payload.
    ///
    /// # Errors
    /// The payload was not written with this schema, or exceeds the budget.
    pub fn decode_with_budget(
        &self,
        indexes: &[usize],
        payload: &[u8],
        budget: &Budget,
    ) -> Result<String, SchemaError> {
        match self {
            Schema::Avro(schema) => schema.decode(payload, budget),
            Schema::Json(schema) => schema.decode(payload, budget),
            Schema::Protobuf(schema) => schema.decode(indexes, payload, budget),
        }
    }

    /// [`Schema::decode_with_budget`], with Avro's logical types in readable form: decimals as exact numbers, dates and times in
    /// ISO 8601. [`Schema::encode`] accepts both forms.
    ///
    /// # Errors
    /// When the payload was not written with this schema, or exceeds the budget.
    pub fn decode_logical(
        &self,
        indexes: &[usize],
        payload: &[u8],
        budget: &Budget,
        scope: LogicalScope,
    ) -> Result<String, SchemaError> {
        match self {
            Schema::Avro(schema) => schema.decode_logical(payload, budget, scope),
            _ => self.decode_with_budget(indexes, payload, budget),
        }
    }

    /// Encodes JSON as a payload. The inverse of [`Schema::decode`].
    ///
    /// # Errors
    /// The JSON does not match the schema. The message gives the location and what was expected.
    pub fn encode(&self, indexes: &[usize], json: &str) -> Result<Vec<u8>, SchemaError> {
        self.encode_with_budget(indexes, json, &Budget::for_input(json.len()))
    }

    /// [`Schema::encode`] with the caller's memory budget for the parsed JSON and the payload.
    ///
    /// # Errors
    /// The JSON does not match the schema, or exceeds the budget.
    pub fn encode_with_budget(&self, indexes: &[usize], json: &str, budget: &Budget) -> Result<Vec<u8>, SchemaError> {
        match self {
            Schema::Avro(schema) => schema.encode(json, budget),
            Schema::Json(schema) => schema.encode(json, budget),
            Schema::Protobuf(schema) => schema.encode(indexes, json, budget),
        }
    }
}
