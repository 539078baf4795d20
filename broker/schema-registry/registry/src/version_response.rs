//! Serializes schema versions for REST responses.

use std::sync::Arc;

use schemas::SchemaKind;
use schemas::json_parser::Quoted;

use crate::Registry;
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::ObjectBuilder;
use crate::store::Version;
use crate::stored_schema::{Definition, SchemaType};

/// A schema version to return to the client.
#[derive(Clone, Debug)]
pub(crate) struct VersionView {
    pub(crate) subject: String,
    pub(crate) version: u32,
    pub(crate) id: u32,
    pub(crate) definition: Arc<Definition>,
    /// When the version was written, and whether it is deleted. `None` when echoing a schema that the client sent.
    pub(crate) record: Option<(i64, bool)>,
    /// If the request searches for tags, the parts of the schema that have one of them, each as JSON.
    pub(crate) tags: Vec<String>,
}

impl VersionView {
    pub(crate) fn stored(subject: &str, version: &Version) -> VersionView {
        VersionView {
            subject: subject.to_owned(),
            version: version.number,
            id: version.id,
            definition: Arc::clone(&version.definition),
            record: Some((version.timestamp_ms, !version.is_live())),
            tags: Vec::new(),
        }
    }

    fn write_record(&self, object: &mut ObjectBuilder) {
        if let Some((timestamp_ms, is_deleted)) = self.record {
            object.value("ts", timestamp_ms).value("deleted", is_deleted);
        }
    }

    /// Writes `schemaType`, but omits it for Avro unless the client accepts unknown properties. Clients that predate
    /// other schema types assume Avro when the type is absent, and some reject the field.
    fn write_type(&self, object: &mut ObjectBuilder, request: &Request<'_>) {
        let schema_type = &self.definition.schema_type;
        if *schema_type != SchemaType::Supported(SchemaKind::Avro) || request.accepts_unknown_properties {
            object.text("schemaType", schema_type.name());
        }
    }

    /// Serializes the version with its fields in the same order as Confluent Schema Registry.
    pub(crate) fn json(&self, text: &str, request: &Request<'_>, aliases: &[&str], associations: &[String]) -> String {
        let definition = &self.definition;
        let mut object = ObjectBuilder::new();
        object.text("subject", &self.subject).value("version", self.version).value("id", self.id);
        self.write_type(object.value("guid", Quoted(&definition.guid.to_string())), request);
        object.list("references", &definition.references).optional("metadata", definition.metadata.as_ref());
        self.write_record(object.text("schema", text).list("schemaTags", &self.tags));
        object.list("aliases", aliases.iter().map(|alias| Quoted(alias))).list("associations", associations);
        object.optional("ruleSet", definition.rules.as_ref()).finish()
    }

    /// Serializes the response to a registration.
    pub(crate) fn registration_json(&self, text: &str, request: &Request<'_>) -> String {
        let definition = &self.definition;
        let mut object = ObjectBuilder::new();
        object.value("id", self.id).value("version", self.version);
        self.write_type(object.value("guid", Quoted(&definition.guid.to_string())), request);
        object.list("references", &definition.references).optional("metadata", definition.metadata.as_ref());
        self.write_record(object.optional("ruleSet", definition.rules.as_ref()).text("schema", text));
        object.finish()
    }

    /// Serializes the response to a lookup by ID or GUID. The version is included if the request named a subject.
    pub(crate) fn by_id_json(
        &self,
        text: &str,
        request: &Request<'_>,
        has_subject: bool,
        max_id: Option<u32>,
    ) -> String {
        let definition = &self.definition;
        let mut object = ObjectBuilder::new();
        if has_subject {
            object.text("subject", &self.subject).value("version", self.version);
        }
        self.write_type(object.value("guid", Quoted(&definition.guid.to_string())), request);
        object.text("schema", text).list("references", &definition.references);
        object.optional("metadata", definition.metadata.as_ref()).optional("ruleSet", definition.rules.as_ref());
        self.write_record(object.list("schemaTags", &self.tags).optional("maxId", max_id));
        object.finish()
    }
}

impl Registry {
    /// Returns the schema text in the requested format. A format that the schema type does not support is ignored.
    pub(crate) fn formatted(&self, view: &VersionView, format: Option<&str>) -> Result<String, Error> {
        let text = &view.definition.text;
        let Some(format) = format else { return Ok(text.to_string()) };
        let schema = self.schemas.schema(&self.store, &view.subject, &view.definition);
        let schema = schema.map_err(|error| Error::invalid_schema(&error.to_string()))?;
        Ok(schema.formatted_text(format).unwrap_or_else(|| text.to_string()))
    }

    pub(crate) fn version_response(
        &self,
        view: &VersionView,
        request: &Request<'_>,
        format: Option<&str>,
    ) -> Result<Response, Error> {
        Ok(Response::json(view.json(&self.formatted(view, format)?, request, &[], &[])))
    }
}
