//! Encodes JSON lines as payloads with a schema ID.

use std::path::Path;

use bytes::Bytes;
use http_client::percent_encoded;
use schemas::wire_format::encode_with_budget;
use schemas::{Budget, Schema, SchemaKind};
use serde_json::json;
use toolkit::error::Failure;
use toolkit::small_file;

use super::arguments::kind_from_extension;
use super::references::load_schema;
use super::registry_client::{RegisterResponse, RegistryClient};
use super::version_json::{SchemaReference, SchemaVersion};

/// An encoder for one schema.
#[derive(Debug)]
pub struct Encoder {
    id: u32,
    schema: Schema,
}

impl Encoder {
    /// Creates an encoder for `SUBJECT`, `SUBJECT:VERSION` or a schema file. A file is registered under `TOPIC-value`,
    /// as serializers do.
    pub fn find(registry: &RegistryClient, topic: &str, spec: &str) -> Result<Encoder, Failure> {
        let path = Path::new(spec);
        if kind_from_extension(path).is_some() || path.is_file() {
            let text = small_file::read_text(path)?;
            let unknown =
                || format!("{}: a schema file must have the extension .avsc, .json or .proto", path.display());
            let kind = kind_from_extension(path).ok_or_else(|| Failure::Input(unknown()))?;
            return Encoder::from_text(registry, &format!("{topic}-value"), kind, &text, Vec::new());
        }
        let with_version = spec.rsplit_once(':').filter(|(_, version)| version.parse::<u32>().is_ok());
        let (subject, version) = with_version.unwrap_or((spec, "latest"));
        let version = registry.version(subject, version)?;
        Ok(Encoder { id: version.id, schema: load_schema(registry, &version)? })
    }

    /// Creates an encoder for the schema with this ID.
    pub fn from_id(registry: &RegistryClient, id: u32) -> Result<Encoder, Failure> {
        let version: SchemaVersion = registry.get(&format!("/schemas/ids/{id}"))?;
        Ok(Encoder { id, schema: load_schema(registry, &version)? })
    }

    /// Creates an encoder for a schema, registering it unless the subject already has it.
    pub fn from_text(
        registry: &RegistryClient,
        subject: &str,
        kind: SchemaKind,
        text: &str,
        references: Vec<SchemaReference>,
    ) -> Result<Encoder, Failure> {
        let body = json!({"schemaType": kind.name(), "references": references, "schema": text});
        let registered: RegisterResponse =
            registry.send("POST", &format!("/subjects/{}/versions", percent_encoded(subject)), Some(&body))?;
        let schema_type = Some(kind.name().to_owned());
        let version = SchemaVersion {
            subject: subject.into(),
            schema_type,
            references,
            schema: text.into(),
            ..SchemaVersion::default()
        };
        Ok(Encoder { id: registered.id, schema: load_schema(registry, &version)? })
    }

    /// Encodes JSON as a payload prefixed with the schema ID. The error describes what does not match the schema, and
    /// where.
    pub fn encode(&self, json: &[u8]) -> Result<Bytes, String> {
        let json = std::str::from_utf8(json).map_err(|_| "invalid JSON: the input is not UTF-8".to_owned())?;
        encode_with_budget(self.id, &self.schema, json, &Budget::for_tool(json.len()))
            .map(Bytes::from)
            .map_err(|reason| reason.to_string())
    }
}
