//! THE SCHEMAS: Avro, JSON Schema and Protobuf as the Java libraries read, print and compare them.
//!
//! What a schema is printed as decides which id it gets, and ids stay in people's topics for ever. So the texts are those
//! of Java, to the byte, and so are the verdicts on what may follow a schema. Nothing here does I/O.

pub mod avro;
mod budget;
pub mod document;
pub mod framing;
mod java_order;
pub mod json;
pub mod protobuf;
mod tags;

use std::fmt;

pub use avro::LogicalScope;
pub use budget::{Budget, allocation_bytes};
pub use tags::{Entity, Tagged};

/// Larger schemas are refused, bytes: of one text, and of all texts that it refers to.
pub const TEXT_MAX_BYTES: usize = 1024 * 1024;

/// The stack that a thread has to have for the deepest schemas that are taken. A debug build, even with the optimisation that
/// this crate gets in the workspace, needs more.
pub const STACK_BYTES: usize = if cfg!(debug_assertions) { 4 * 1024 * 1024 } else { 1024 * 1024 };

/// The three kinds of schemas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    /// Apache Avro.
    Avro,
    /// JSON Schema.
    Json,
    /// Protocol Buffers.
    Protobuf,
}

impl Kind {
    /// As the registry writes it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Avro => "AVRO",
            Kind::Json => "JSON",
            Kind::Protobuf => "PROTOBUF",
        }
    }

    /// By the registry's name for it.
    pub fn named(name: &str) -> Option<Kind> {
        [Kind::Avro, Kind::Json, Kind::Protobuf].into_iter().find(|kind| kind.name() == name)
    }
}

/// A schema that another refers to. A list of them has all, those of theirs too; whoever is referred to comes first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Import {
    /// The name by which it is referred to: a full name in Avro, a `$ref` in JSON Schema, a path in Protobuf.
    pub name: String,
    /// Its text.
    pub text: String,
}

/// How closely a text is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strictness {
    /// What is registered anew: names and default values have to be right.
    New,
    /// What is looked up or was stored by somebody else: whatever can be understood.
    Known,
}

/// Why a text is no schema: a sentence with the place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalid(pub String);

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Invalid {}

/// One reason why a schema cannot read what another has written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The library's name for it, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub error_type: &'static str,
    /// The library's sentence. Its first `%s` stands for whether the reader is the new schema or the old one, its second
    /// for what the writer is; a property's name may have more of them, which stay.
    pub description: String,
    /// What Avro's library says besides.
    pub additional_info: Option<String>,
    /// Which change would pass, in our words.
    pub advice: Option<String>,
}

/// Whether a text may be as long as it is. The canonical text of a schema may be longer than the one that was read.
///
/// # Errors
/// When it may not.
pub fn check_size(text: &str, imports: &[Import]) -> Result<(), Invalid> {
    let bytes = input_bytes(text, imports);
    if bytes > TEXT_MAX_BYTES {
        let why = format!("the schema has {bytes} bytes with its references; {TEXT_MAX_BYTES} are allowed");
        return Err(Invalid(why));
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

/// Some Windows editors start a file with a byte order mark, which is not part of its content.
pub fn without_bom(text: &str) -> &str {
    text.strip_prefix('\u{feff}').unwrap_or(text)
}

/// A schema that was understood.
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
    /// Reads a text.
    ///
    /// # Errors
    /// When it is no schema of this kind, refers to what `imports` lacks, or passes a limit.
    pub fn parse(kind: Kind, text: &str, imports: &[Import], strictness: Strictness) -> Result<Schema, Invalid> {
        check_size(text, imports)?;
        let text = without_bom(text);
        Ok(match kind {
            Kind::Avro => Schema::Avro(avro::Schema::parse(text, imports, strictness)?),
            Kind::Json => Schema::Json(json::Schema::parse(text, imports, strictness)?),
            Kind::Protobuf => Schema::Protobuf(protobuf::Schema::parse(text, imports, strictness)?),
        })
    }

    /// Which kind it is.
    pub fn kind(&self) -> Kind {
        match self {
            Schema::Avro(_) => Kind::Avro,
            Schema::Json(_) => Kind::Json,
            Schema::Protobuf(_) => Kind::Protobuf,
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

    /// The canonical text, by which schemas are told apart.
    pub fn text(&self) -> String {
        match self {
            Schema::Avro(schema) => schema.text(),
            Schema::Json(schema) => schema.text(),
            Schema::Protobuf(schema) => schema.text(),
        }
    }

    /// The canonical text of the normalized schema, in which what makes no difference has one form.
    pub fn normalized_text(&self) -> String {
        match self {
            Schema::Avro(schema) => schema.normalized_text(),
            Schema::Json(schema) => schema.normalized_text(),
            Schema::Protobuf(schema) => schema.normalized_text(),
        }
    }

    /// The text in a format that clients ask for by name, such as `resolved` or `serialized`; nothing if there is none.
    pub fn formatted_text(&self, format: &str) -> Option<String> {
        match self {
            Schema::Avro(schema) => schema.formatted_text(format),
            Schema::Json(schema) => schema.formatted_text(format),
            Schema::Protobuf(schema) => schema.formatted_text(format),
        }
    }

    /// What has tags in it.
    ///
    /// # Errors
    /// When that is too much.
    pub fn tags(&self) -> Result<Vec<Tagged>, Invalid> {
        match self {
            Schema::Avro(schema) => schema.tags(),
            Schema::Json(schema) => schema.tags(),
            Schema::Protobuf(schema) => schema.tags(),
        }
    }

    /// The text with other tags. What is both added and removed is removed.
    ///
    /// # Errors
    /// When a path leads nowhere, or there are too many.
    pub fn text_with_tags(&self, add: &[Tagged], remove: &[Tagged]) -> Result<String, Invalid> {
        let changes = tags::changes(add, remove)?;
        match self {
            Schema::Avro(schema) => schema.text_with_tags(&changes),
            Schema::Json(schema) => schema.text_with_tags(&changes),
            Schema::Protobuf(schema) => schema.text_with_tags(&changes),
        }
    }

    /// Why this schema, as a reader's, cannot take over from `writer`; nothing if it can.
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

    /// The same under the registry's policy LENIENT, by which JSON Schema's open models may gain optional properties.
    pub fn lenient_differences(&self, writer: &Schema) -> Vec<Difference> {
        match (self, writer) {
            (Schema::Json(reader), Schema::Json(writer)) => reader.lenient_differences(writer),
            _ => self.differences(writer),
        }
    }

    /// A payload as JSON text, without what stands before it in a record. Protobuf's is of the message at `indexes`.
    ///
    /// # Errors
    /// When the payload was not written with this schema, or exceeds [`Budget::for_input`].
    pub fn decode(&self, indexes: &[usize], payload: &[u8]) -> Result<String, Invalid> {
        self.decode_within(indexes, payload, &Budget::for_input(payload.len()))
    }

    /// [`Schema::decode`] with another limit on the JSON text and on the parsed payload.
    ///
    /// # Errors
    /// When the payload was not written with this schema, or exceeds the budget.
    pub fn decode_within(&self, indexes: &[usize], payload: &[u8], budget: &Budget) -> Result<String, Invalid> {
        match self {
            Schema::Avro(schema) => schema.decode(payload, budget),
            Schema::Json(schema) => schema.decode(payload, budget),
            Schema::Protobuf(schema) => schema.decode(indexes, payload, budget),
        }
    }

    /// [`Schema::decode_within`], with Avro's logical types in readable form: decimals as exact numbers, dates and times in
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
    ) -> Result<String, Invalid> {
        match self {
            Schema::Avro(schema) => schema.decode_logical(payload, budget, scope),
            _ => self.decode_within(indexes, payload, budget),
        }
    }

    /// JSON text as a payload, the reverse of [`Schema::decode`].
    ///
    /// # Errors
    /// When the text does not fit the schema: where, and what was wanted.
    pub fn encode(&self, indexes: &[usize], json: &str) -> Result<Vec<u8>, Invalid> {
        self.encode_within(indexes, json, &Budget::for_input(json.len()))
    }

    /// [`Schema::encode`] with another limit on the parsed text and on the payload.
    ///
    /// # Errors
    /// When the text does not fit the schema, or exceeds the budget.
    pub fn encode_within(&self, indexes: &[usize], json: &str, budget: &Budget) -> Result<Vec<u8>, Invalid> {
        match self {
            Schema::Avro(schema) => schema.encode(json, budget),
            Schema::Json(schema) => schema.encode(json, budget),
            Schema::Protobuf(schema) => schema.encode(indexes, json, budget),
        }
    }
}
