//! The record format of `_schemas`. Records are written byte for byte as Confluent Schema Registry writes them, and
//! read leniently so that other registries' topics work too.

use schemas::json_parser::Value;

use crate::Record;
use crate::associations::AssociationKey;
use crate::config::{Config, Mode};
use crate::context::IdRecord;
use crate::data_contract_rules::RuleSet;
use crate::json::{Fields, ObjectBuilder};
use crate::metadata::Metadata;
use crate::stored_schema::{Definition, Reference, SchemaType};
use crate::subject::normalized;

/// A record key. A scope is the name of a subject or a context; the empty scope is the default context.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    Schema {
        subject: String,
        version: u32,
    },
    Config {
        scope: String,
    },
    Mode {
        scope: String,
    },
    DeleteSubject {
        subject: String,
    },
    ClearSubject {
        scope: String,
    },
    Context {
        context: String,
    },
    Association(Box<AssociationKey>),
    /// The highest ID assigned in a context, stored in case no remaining schema has that ID. The record uses the NOOP
    /// key type, which other registries write to find the end of the topic and otherwise ignore.
    LastId {
        scope: String,
    },
}

impl Key {
    /// Returns `None` for a malformed or unrecognized key.
    pub(crate) fn read(bytes: &[u8]) -> Option<Key> {
        let value = Value::parse(std::str::from_utf8(bytes).ok()?).ok()?;
        let fields = Fields::from_value(&value, "a key").ok()?;
        let subject = fields.text("subject").ok()?;
        let scope = normalized(subject.as_deref().unwrap_or_default());
        Some(match fields.text("keytype").ok()??.as_str() {
            "SCHEMA" => {
                let version = fields.number("version").ok()??;
                Key::Schema { subject: scope, version: u32::try_from(version).ok().filter(|version| *version > 0)? }
            }
            "CONFIG" => Key::Config { scope },
            "MODE" => Key::Mode { scope },
            "DELETE_SUBJECT" => Key::DeleteSubject { subject: scope },
            "CLEAR_SUBJECT" => Key::ClearSubject { scope },
            "CONTEXT" => Key::Context { context: fields.text("context").ok()?? },
            "ASSOC" => Key::Association(Box::new(AssociationKey::read(fields, scope)?)),
            "NOOP" if subject.is_some() => Key::LastId { scope },
            _ => return None,
        })
    }

    pub(crate) fn bytes(&self) -> Vec<u8> {
        let mut object = ObjectBuilder::new();
        match self {
            Key::Schema { subject, version } => {
                object.text("keytype", "SCHEMA").text("subject", subject).value("version", version).value("magic", 1)
            }
            Key::Config { scope } => object.text("keytype", "CONFIG").text("subject", scope).value("magic", 0),
            Key::Mode { scope } => object.text("keytype", "MODE").text("subject", scope).value("magic", 0),
            Key::DeleteSubject { subject } => {
                object.text("keytype", "DELETE_SUBJECT").text("subject", subject).value("magic", 0)
            }
            Key::ClearSubject { scope } => {
                object.text("keytype", "CLEAR_SUBJECT").text("subject", scope).value("magic", 0)
            }
            Key::Context { context } => {
                object.text("keytype", "CONTEXT").text("tenant", "default").text("context", context).value("magic", 0)
            }
            Key::Association(key) => {
                key.write(object.text("keytype", "ASSOC").text("tenant", "default")).value("magic", 0)
            }
            Key::LastId { scope } => {
                let scope = schemas::json_parser::Quoted(scope);
                object.text("keytype", "NOOP").value("subject", scope).value("magic", 0)
            }
        };
        object.finish().into_bytes()
    }

    pub(crate) fn with_value(&self, value: String) -> Record {
        Record { key: self.bytes(), value: Some(value.into_bytes()) }
    }

    pub(crate) fn tombstone(&self) -> Record {
        Record { key: self.bytes(), value: None }
    }
}

/// The value of a SCHEMA record.
pub(crate) struct SchemaValue {
    pub(crate) id: u32,
    pub(crate) definition: Definition,
    pub(crate) is_deleted: bool,
    /// Whether Karapace, another registry implementation, wrote the record. Its records are recognized by their JSON
    /// field order: `schemaType` comes after `schema`.
    pub(crate) is_from_karapace: bool,
}

impl SchemaValue {
    pub(crate) fn read(fields: Fields<'_>) -> Option<SchemaValue> {
        let references = fields.list("references").ok()?.iter().map(Reference::read).collect::<Result<_, _>>().ok()?;
        let metadata = fields.object("metadata").ok()?.map(Metadata::read).transpose().ok()?;
        let rules = fields.object("ruleSet").ok()?.map(RuleSet::read).transpose().ok()?;
        let schema_type = SchemaType::from_name(fields.text("schemaType").ok()?.as_deref());
        let position = |name: &str| fields.members().iter().position(|(member, _)| member == name);
        Some(SchemaValue {
            id: u32::try_from(fields.number("id").ok()??).ok()?,
            definition: Definition::new(schema_type, fields.text("schema").ok()??, references, metadata, rules),
            is_deleted: fields.flag("deleted").ok()?.unwrap_or(false),
            is_from_karapace: position("schemaType") > position("schema"),
        })
    }
}

/// Builds a SCHEMA record.
pub(crate) fn schema(subject: &str, version: u32, id: u32, definition: &Definition, is_deleted: bool) -> Record {
    let mut object = ObjectBuilder::new();
    object.text("subject", subject).value("version", version).value("id", id);
    object.text("schemaType", definition.schema_type.name()).list("references", &definition.references);
    object.optional("metadata", definition.metadata.as_ref()).optional("ruleSet", definition.rules.as_ref());
    let value = object.text("schema", &definition.text).value("deleted", is_deleted).finish();
    Key::Schema { subject: subject.to_owned(), version }.with_value(value)
}

/// Builds a CONFIG record.
pub(crate) fn config(scope: &str, config: &Config) -> Record {
    let mut object = ObjectBuilder::new();
    config.write(object.text("subject", scope), "compatibilityLevel");
    Key::Config { scope: scope.to_owned() }.with_value(object.finish())
}

/// Builds a MODE record.
pub(crate) fn mode(scope: &str, mode: Mode) -> Record {
    let value = ObjectBuilder::new().text("subject", scope).text("mode", mode.name()).finish();
    Key::Mode { scope: scope.to_owned() }.with_value(value)
}

/// Builds the record that soft-deletes a subject's versions up to `last_version`.
pub(crate) fn delete_subject(subject: &str, last_version: u32) -> Record {
    let value = ObjectBuilder::new().text("subject", subject).value("version", last_version).finish();
    Key::DeleteSubject { subject: subject.to_owned() }.with_value(value)
}

/// Builds the record that purges the soft-deleted versions of a subject or context.
pub(crate) fn clear_subject(scope: &str) -> Record {
    let value = ObjectBuilder::new().text("subject", scope).finish();
    Key::ClearSubject { scope: scope.to_owned() }.with_value(value)
}

/// Builds the record that declares a context.
pub(crate) fn context(context: &str) -> Record {
    let value = ObjectBuilder::new().text("tenant", "default").text("context", context).finish();
    Key::Context { context: context.to_owned() }.with_value(value)
}

/// Builds the record that stores a context's highest schema ID, so that IDs are not reused after compaction.
pub(crate) fn ids(scope: &str, record: IdRecord) -> Record {
    let mut object = ObjectBuilder::new();
    object.value("lastId", record.last_id).optional("wrappedId", record.wrapped_id);
    Key::LastId { scope: scope.to_owned() }
        .with_value(object.optional("exactProtobufFrom", record.exact_protobuf_from).finish())
}

/// Parses the value of a record built by [`ids`], which stores a context's highest schema ID.
pub(crate) fn read_ids(fields: Fields<'_>) -> IdRecord {
    IdRecord {
        last_id: read_id(fields, "lastId").unwrap_or(0),
        wrapped_id: read_id(fields, "wrappedId"),
        exact_protobuf_from: read_id(fields, "exactProtobufFrom"),
    }
}

pub(crate) fn read_id(fields: Fields<'_>, name: &str) -> Option<u32> {
    fields.number(name).ok()??.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> Option<Key> {
        Key::read(text.as_bytes())
    }

    #[test]
    fn keys_are_written_in_confluent_format_and_read_leniently() {
        let schema = Key::Schema { subject: "s".to_owned(), version: 1 };
        let written = r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}"#;
        assert_eq!(schema.bytes(), written.as_bytes());
        assert_eq!(key(written), Some(schema.clone()));
        assert_eq!(key(r#"{ "subject": "s", "magic": 0, "version": 1, "keytype": "SCHEMA" }"#), Some(schema));
        let global = Key::Config { scope: String::new() };
        assert_eq!(global.bytes(), br#"{"keytype":"CONFIG","magic":0}"#);
        assert_eq!(key(r#"{"keytype":"CONFIG","subject":null,"magic":0}"#), Some(global));
        let context = Key::Context { context: ".c".to_owned() };
        assert_eq!(context.bytes(), br#"{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}"#);
        for foreign in ["", "{}", "[]", r#"{"keytype":"NOOP","magic":0}"#, r#"{"keytype":"NEW"}"#, "\u{ff}"] {
            assert_eq!(key(foreign), None, "{foreign}");
        }
        assert_eq!(key(r#"{"keytype":"SCHEMA","subject":"s","version":0,"magic":1}"#), None);
    }
}
