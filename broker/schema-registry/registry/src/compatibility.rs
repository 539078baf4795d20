//! Checks a new schema for compatibility with the existing versions of a subject.

use ordered::CollectOrdered;
use std::collections::BTreeSet;

use schemas::json_parser::Value;
use schemas::{Difference, SchemaKind, Strictness};

use crate::Registry;
use crate::config::{CompatibilityLevel, CompatibilityPolicy, Config};
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{ObjectBuilder, string_array};
use crate::query::Query;
use crate::store::Version;
use crate::stored_schema::{Definition, SchemaType};
use crate::submitted_schema::{Candidate, Submission};
use crate::version_param::VersionId;

/// Longer schemas are truncated in messages.
const MESSAGE_SCHEMA_MAX_CHARS: usize = 10 * 1024;
/// The maximum number of differences reported.
const DIFFERENCES_MAX: usize = 1000;
const TYPE_MISMATCH_MESSAGE: &str = "Incompatible because of different schema type";
/// The metadata property that lists reserved field names.
const RESERVED_PROPERTY: &str = "confluent:reserved";

impl Registry {
    /// `POST /compatibility/subjects/{subject}/versions`, with an optional version.
    pub(crate) fn check_compatibility(
        &self,
        subject: &str,
        version: Option<&str>,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        let version = version.map(VersionId::parse).transpose()?;
        let submission = Submission::read(request.body)?;
        let earlier: Vec<&Version> = match version {
            None => self.store.versions(subject).iter().filter(|version| version.is_live()).collect(),
            Some(VersionId::Latest) => self.store.latest(subject).into_iter().collect(),
            Some(VersionId::Number(number)) => {
                let version = self.store.version(subject, number).filter(|version| version.is_live());
                vec![version.ok_or_else(|| Error::version_not_found(number.cast_signed()))?]
            }
        };
        let config = self.effective_config(subject);
        let normalize = query.is_true("normalize") || config.normalize == Some(true);
        let strictness = if config.validate_new_schemas == Some(false) { Strictness::Stored } else { Strictness::New };
        let candidate = self.parse_candidate(subject, &submission, strictness, normalize);
        let messages = candidate.and_then(|candidate| self.incompatibilities(subject, &config, &candidate, &earlier));
        let messages = match messages {
            Err(error) if error.is_invalid_schema() && query.is_true("verbose") => vec![error.message().to_owned()],
            messages => messages?,
        };
        let mut object = ObjectBuilder::new();
        object.value("is_compatible", messages.is_empty());
        if query.is_true("verbose") {
            object.value("messages", string_array(messages.iter().map(String::as_str)));
        }
        Ok(Response::json(object.finish()))
    }

    /// Returns the incompatibilities with the `earlier` versions, which must be in ascending order. Empty if the
    /// schema is compatible.
    pub(crate) fn incompatibilities(
        &self,
        subject: &str,
        config: &Config,
        candidate: &Candidate,
        earlier: &[&Version],
    ) -> Result<Vec<String>, Error> {
        let validates_fields = config.validate_fields == Some(true);
        let mut messages = Vec::new();
        if validates_fields {
            messages =
                reserved_field_violations(&candidate.definition, earlier.last().map(|latest| &*latest.definition));
        }
        let level = config.level.unwrap_or(self.settings.compatibility);
        let group = |definition: &Definition| {
            let properties = definition.metadata.as_ref().map(|metadata| &metadata.properties);
            config.group.as_ref().and_then(|group| properties?.get(group)).cloned()
        };
        let candidate_group = group(&candidate.definition);
        let compared = earlier.iter().rev().filter(|version| group(&version.definition) == candidate_group);
        let compared = compared.take(if level.is_transitive() { usize::MAX } else { 1 });
        if level != CompatibilityLevel::None {
            for version in compared {
                let differences = self.version_incompatibilities(subject, config, level, candidate, version)?;
                if !differences.is_empty() {
                    messages.extend(differences);
                    break;
                }
            }
        }
        if !messages.is_empty() {
            messages.push(format!("{{validateFields: '{validates_fields}', compatibility: '{}'}}", level.name()));
        }
        Ok(messages)
    }

    fn version_incompatibilities(
        &self,
        subject: &str,
        config: &Config,
        level: CompatibilityLevel,
        candidate: &Candidate,
        version: &Version,
    ) -> Result<Vec<String>, Error> {
        let definition = &version.definition;
        if definition.schema_type != candidate.definition.schema_type {
            return Ok(vec![TYPE_MISMATCH_MESSAGE.to_owned()]);
        }
        let old = self.schemas.schema(&self.store, subject, definition).map_err(|error| {
            Error::invalid_schema(&format!("Version {} of subject {subject} cannot be parsed: {error}", version.number))
        })?;
        let compare = |reader: &schemas::Schema, writer: &schemas::Schema| match config.policy {
            Some(CompatibilityPolicy::Lenient) => reader.lenient_differences(writer),
            _ => reader.differences(writer),
        };
        let forward = if level.checks_forward() { compare(&old, &candidate.schema) } else { Vec::new() };
        let backward = if level.checks_backward() { compare(&candidate.schema, &old) } else { Vec::new() };
        let kind = candidate.schema.kind();
        let forward_messages = forward.iter().map(|difference| format_difference(kind, difference, ["old", "new"]));
        let backward_messages = backward.iter().map(|difference| format_difference(kind, difference, ["new", "old"]));
        let mut messages: Vec<String> = forward_messages.chain(backward_messages).take(DIFFERENCES_MAX).collect();
        // Add the old schema to the messages only if the last direction checked found differences. Forward
        // compatibility is checked first, then backward.
        if !backward.is_empty() || !level.checks_backward() && !forward.is_empty() {
            messages.push(format!("{{oldSchemaVersion: {}}}", version.number));
            messages.push(match definition.text.char_indices().nth(MESSAGE_SCHEMA_MAX_CHARS) {
                None => format!("{{oldSchema: '{}'}}", definition.text),
                Some((end, _)) => format!("{{oldSchema: <truncated> '{}...'}}", &definition.text[..end]),
            });
        }
        let mut advice: Vec<&str> =
            forward.iter().chain(&backward).filter_map(|difference| difference.advice.as_deref()).collect();
        advice.dedup();
        messages.extend(advice.first().map(|advice| format!("{{advice: '{advice}'}}")));
        Ok(messages)
    }
}

/// Formats a difference as Confluent's checker for that schema type does.
fn format_difference(kind: SchemaKind, difference: &Difference, [reader, writer]: [&str; 2]) -> String {
    let error_type = difference.error_type;
    let description = difference.description.replacen("%s", reader, 1).replacen("%s", writer, 1);
    match kind {
        SchemaKind::Avro => {
            let info = difference.additional_info.as_deref().unwrap_or("null");
            format!("{{errorType:'{error_type}', description:'{description}', additionalInfo:'{info}'}}")
        }
        SchemaKind::Json => format!("{{errorType:\"{error_type}\", description:\"{description}'}}"),
        SchemaKind::Protobuf => format!("{{errorType:\"{error_type}\", description:\"{description}\"}}"),
    }
}

fn reserved_field_violations(new: &Definition, old: Option<&Definition>) -> Vec<String> {
    let reserved: BTreeSet<&str> = reserved_names(new).collect_set();
    let removed = old.into_iter().flat_map(reserved_names).filter(|name| !reserved.contains(name));
    let removed = removed.map(|name| {
        let suffix = "removed from its metadata which is present in the old schema's metadata.";
        format!("The new schema has reserved field {name} {suffix}")
    });
    let fields = if reserved.is_empty() { BTreeSet::new() } else { top_level_fields(new) };
    let used = reserved_names(new).filter(|name| fields.contains(*name));
    let used = used.map(|name| format!("The new schema has field that conflicts with the reserved field {name}."));
    removed.chain(used).take(DIFFERENCES_MAX).collect()
}

fn reserved_names(definition: &Definition) -> impl Iterator<Item = &str> {
    let names = definition.metadata.as_ref().and_then(|metadata| metadata.properties.get(RESERVED_PROPERTY));
    names.map(String::as_str).unwrap_or_default().split(',').map(str::trim).filter(|name| !name.is_empty())
}

/// Returns the names of the top-level fields. For Protobuf, these are the fields of the first message.
fn top_level_fields(definition: &Definition) -> BTreeSet<String> {
    let document = Value::parse(&definition.text).ok();
    let document = document.as_ref();
    match definition.schema_type {
        SchemaType::Supported(SchemaKind::Avro) => {
            let fields = document.and_then(|document| document.get("fields")?.as_array()).unwrap_or_default();
            fields.iter().filter_map(|field| field.get("name")?.as_str()).map(str::to_owned).collect_set()
        }
        SchemaType::Supported(SchemaKind::Protobuf) => {
            // Scan the lines instead of parsing: the stored text has one field per line, indented by two spaces per
            // level.
            let is_message = |line: &str| {
                ["message ", "export message ", "local message "].iter().any(|start| line.starts_with(start))
            };
            let message_lines = definition.text.lines().skip_while(|line| !is_message(line)).skip(1);
            let lines = message_lines.take_while(|line| *line != "}");
            let fields = lines.filter(|line| !line.starts_with("   ") && !line.starts_with("  option "));
            fields.filter_map(|line| line.split_once(" = ")?.0.rsplit(' ').next()).map(str::to_owned).collect_set()
        }
        _ => {
            let properties = document.and_then(|document| document.get("properties")).map(Value::members);
            properties.unwrap_or_default().iter().map(|(name, _)| name.clone()).collect_set()
        }
    }
}
