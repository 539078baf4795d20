//! The stored form of a schema: its text and everything else that determines its identity.

use std::fmt;
use std::sync::OnceLock;

use md5::{Digest as _, Md5};
use schemas::json_parser::Value;
use schemas::{Schema, SchemaError, SchemaKind, allocation_bytes};

use crate::data_contract_rules::RuleSet;
use crate::error::Error;
use crate::heap_size::text_bytes;
use crate::json::{Fields, ObjectBuilder};
use crate::metadata::Metadata;

/// The hash that identifies a schema, displayed as a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Guid(pub(crate) [u8; 16]);

impl Guid {
    pub(crate) fn parse(text: &str) -> Option<Guid> {
        let digits: Vec<u8> = text.bytes().filter(|byte| *byte != b'-').collect();
        let mut bytes = [0; 16];
        if digits.len() != 32 {
            return None;
        }
        for (byte, pair) in bytes.iter_mut().zip(digits.as_chunks::<2>().0) {
            let pair = std::str::from_utf8(pair).ok().filter(|pair| !pair.starts_with('+'))?;
            *byte = u8::from_str_radix(pair, 16).ok()?;
        }
        Some(Guid(bytes))
    }
}

impl fmt::Display for Guid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digits = u128::from_be_bytes(self.0);
        let [second, third, fourth] = [80, 64, 48].map(|from| digits >> from & 0xffff);
        write!(f, "{:08x}-{second:04x}-{third:04x}-{fourth:04x}-{:012x}", digits >> 96, digits & 0xffff_ffff_ffff)
    }
}

/// The schema language. Registries with plugins support other types, and their topics must still be readable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SchemaType {
    Supported(SchemaKind),
    Unsupported(Box<str>),
}

impl SchemaType {
    pub(crate) fn from_name(name: Option<&str>) -> SchemaType {
        match name {
            None | Some("") => SchemaType::Supported(SchemaKind::Avro),
            Some(name) => {
                SchemaKind::from_name(name).map_or_else(|| SchemaType::Unsupported(name.into()), SchemaType::Supported)
            }
        }
    }

    /// Returns the error for text that is not a valid schema of this type.
    pub(crate) fn invalid_schema_error(&self, error: &SchemaError) -> Error {
        match self {
            SchemaType::Supported(kind) => {
                Error::invalid_schema(&format!("Invalid schema of type {}, details: {error}", kind.name()))
            }
            SchemaType::Unsupported(name) => Error::invalid_schema(&format!("Invalid schema type {name}")),
        }
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            SchemaType::Supported(kind) => kind.name(),
            SchemaType::Unsupported(name) => name,
        }
    }
}

/// A reference to a version of another schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Reference {
    pub(crate) subject: String,
    /// -1 means the latest version, and is resolved before the schema is stored.
    pub(crate) version: i32,
    pub(crate) name: String,
}

impl Reference {
    pub(crate) fn read(value: &Value) -> Result<Reference, Error> {
        let fields = Fields::from_value(value, "a reference")?;
        match (fields.text("name")?, fields.text("subject")?, fields.number("version")?) {
            (Some(name), Some(subject), Some(version)) => Ok(Reference { subject, version, name }),
            _ => Err(Error::invalid_schema("Invalid reference: name, subject and version are required")),
        }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut object = ObjectBuilder::new();
        f.write_str(
            &object.text("name", &self.name).text("subject", &self.subject).value("version", self.version).finish(),
        )
    }
}

/// A schema independent of any subject. Versions with the same schema share one definition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Definition {
    pub(crate) guid: Guid,
    pub(crate) schema_type: SchemaType,
    pub(crate) text: Box<str>,
    pub(crate) references: Box<[Reference]>,
    pub(crate) metadata: Option<Box<Metadata>>,
    pub(crate) rules: Option<Box<RuleSet>>,
    pub(crate) normalized_hash: NormalizedHash,
}

/// The lazily computed hash of the normalized text. It is cached because computing it parses the schema, and a subject
/// can have thousands of versions. As derived data, it is ignored in comparisons.
#[derive(Clone, Debug, Default)]
pub(crate) struct NormalizedHash(pub(crate) OnceLock<[u8; 16]>);

impl PartialEq for NormalizedHash {
    fn eq(&self, _: &NormalizedHash) -> bool {
        true
    }
}

impl Eq for NormalizedHash {}

impl NormalizedHash {
    pub(crate) fn hash(schema: &Schema) -> [u8; 16] {
        Md5::digest(schema.normalized_text()).into()
    }
}

impl Definition {
    /// The memory of a definition in an `Arc`.
    pub(crate) fn retained_bytes(&self) -> usize {
        let names =
            self.references.iter().map(|reference| text_bytes(&reference.name) + text_bytes(&reference.subject));
        let references = allocation_bytes(size_of_val(&*self.references)) + names.sum::<usize>();
        let metadata =
            self.metadata.as_ref().map_or(0, |value| allocation_bytes(size_of::<Metadata>()) + value.heap_bytes());
        let rules = self.rules.as_ref().map_or(0, |value| allocation_bytes(size_of::<RuleSet>()) + value.heap_bytes());
        let texts = text_bytes(&self.text) + text_bytes(self.schema_type.name());
        allocation_bytes(16 + size_of::<Definition>()) + texts + references + metadata + rules
    }

    pub(crate) fn new(
        schema_type: SchemaType,
        text: String,
        references: Vec<Reference>,
        metadata: Option<Metadata>,
        rules: Option<RuleSet>,
    ) -> Definition {
        let mut hash = Md5::new();
        hash.update(&text);
        for reference in &references {
            hash.update(&reference.name);
            hash.update(&reference.subject);
            hash.update(reference.version.to_be_bytes());
        }
        if let Some(metadata) = &metadata {
            hash.update([1]);
            metadata.hash(&mut hash);
        }
        if let Some(rules) = &rules {
            hash.update([1]);
            rules.hash(&mut hash);
        }
        Definition {
            guid: Guid(hash.finalize().into()),
            schema_type,
            text: text.into(),
            references: references.into(),
            metadata: metadata.map(Box::new),
            rules: rules.map(Box::new),
            normalized_hash: NormalizedHash::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guids_match_confluent() {
        let definition = Definition::new(SchemaType::from_name(None), "\"string\"".to_owned(), Vec::new(), None, None);
        assert_eq!(definition.guid.to_string(), "095d71cf-1255-6b9d-5e33-0ad575b3df5d");
        assert_eq!(Guid::parse("095d71cf-1255-6b9d-5e33-0ad575b3df5d"), Some(definition.guid));
        assert_eq!(Guid::parse("095d71cf12556b9d5e330ad575b3df5d"), Some(definition.guid));
        for wrong in ["", "095d71cf", "+95d71cf12556b9d5e330ad575b3df5d", "é95d71cf12556b9d5e330ad575b3df5"] {
            assert_eq!(Guid::parse(wrong), None, "{wrong}");
        }
    }
}
