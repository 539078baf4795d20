//! Parses and validates the schema in a register, lookup or compatibility request.

use ordered::OrderBy;
use std::sync::Arc;

use schemas::json_parser::Value;
use schemas::{Budget, Schema, SchemaError, SchemaKind, Strictness, check_size, without_bom};

use crate::Registry;
use crate::data_contract_rules::RuleSet;
use crate::error::Error;
use crate::json::Fields;
use crate::metadata::Metadata;
use crate::schema_cache::{imports, parse, resolve_reference};
use crate::store::Version;
use crate::stored_schema::{Definition, Reference, SchemaType};
use crate::tag_changes::TagChanges;

/// The maximum number of JSON values in a request body. The schema counts as one; each reference, tag, property and
/// rule adds a few.
const BODY_VALUES_MAX: usize = 40_000;
/// The memory limit for the metadata and rules in one request.
const METADATA_AND_RULES_MAX_BYTES: usize = 2 << 20;

/// A parsed request body.
#[derive(Clone, Debug)]
pub(crate) struct Submission {
    /// The requested version number. 0 lets the registry choose, and -1 means the latest.
    pub(crate) version: i32,
    pub(crate) id: Option<u32>,
    pub(crate) schema_type: SchemaType,
    pub(crate) references: Vec<Reference>,
    pub(crate) metadata: Option<Metadata>,
    pub(crate) rules: Option<RuleSet>,
    pub(crate) text: String,
    /// The tag changes to apply to the text before registration.
    pub(crate) tags: TagChanges,
    /// Whether to also copy the tags of the latest version.
    pub(crate) propagates_tags: bool,
}

/// Parses a required JSON request body.
pub(crate) fn parse_body(bytes: &[u8]) -> Result<Value, Error> {
    if bytes.trim_ascii().is_empty() {
        return Err(Error::no_body());
    }
    let text = std::str::from_utf8(bytes).map_err(|_| Error::bad_request("The body is not UTF-8"))?;
    let budget = Budget::new(2 * text.len() + 128 * BODY_VALUES_MAX);
    let value = Value::parse_with_budget(without_bom(text), &budget);
    match value.map_err(|error| Error::bad_request(&format!("The body is not JSON: {error}")))? {
        Value::Null => Err(Error::no_body()),
        value if count_values(&value) > BODY_VALUES_MAX => {
            Err(Error::bad_request(&format!("The body has more than {BODY_VALUES_MAX} JSON values")))
        }
        value => Ok(value),
    }
}

fn count_values(value: &Value) -> usize {
    let members = value.members().iter().map(|(_, member)| member);
    1 + value.as_array().unwrap_or_default().iter().chain(members).map(count_values).sum::<usize>()
}

/// Rejects oversized metadata and rules, because handling a request copies them several times.
pub(crate) fn check_metadata_and_rules_size(bytes: usize) -> Result<(), Error> {
    if bytes > METADATA_AND_RULES_MAX_BYTES {
        Err(Error::metadata_and_rules_too_large(METADATA_AND_RULES_MAX_BYTES))
    } else {
        Ok(())
    }
}

impl Submission {
    pub(crate) fn read(bytes: &[u8]) -> Result<Submission, Error> {
        Submission::from_fields(Fields::from_value(&parse_body(bytes)?, "the body")?)
    }

    pub(crate) fn from_fields(fields: Fields<'_>) -> Result<Submission, Error> {
        let tags = TagChanges::read(fields, "schemaTagsToAdd", "schemaTagsToRemove")?;
        let rules = fields.object("ruleSet")?.map(RuleSet::read).transpose()?.filter(|rules| !rules.is_empty());
        rules.as_ref().map_or(Ok(()), RuleSet::check)?;
        let submission = Submission {
            // If the request changes tags, the version defaults to -1, which makes the registry record
            // `confluent:version` in the metadata.
            version: fields.number("version")?.unwrap_or(if tags.is_empty() { 0 } else { -1 }),
            id: fields.number("id")?.and_then(|id| u32::try_from(id).ok()),
            schema_type: match fields.text("schemaType")?.as_deref() {
                // An empty type is invalid. Only an absent type defaults to Avro.
                Some("") => SchemaType::Unsupported("".into()),
                name => SchemaType::from_name(name),
            },
            references: fields.list("references")?.iter().map(Reference::read).collect::<Result<_, _>>()?,
            metadata: fields.object("metadata")?.map(Metadata::read).transpose()?,
            rules,
            text: fields.text("schema")?.unwrap_or_default(),
            tags,
            propagates_tags: fields.flag("propagateSchemaTags")? == Some(true),
        };
        submission.check_metadata_and_rules_size()?;
        Ok(submission)
    }

    pub(crate) fn check_metadata_and_rules_size(&self) -> Result<(), Error> {
        let metadata = self.metadata.as_ref().map_or(0, Metadata::heap_bytes);
        check_metadata_and_rules_size(metadata + self.rules.as_ref().map_or(0, RuleSet::heap_bytes))
    }

    /// Whether tag changes make the registered text differ from the submitted one.
    pub(crate) fn changes_tags(&self) -> bool {
        self.propagates_tags || !self.tags.is_empty()
    }

    pub(crate) fn has_text(&self) -> bool {
        !without_bom(&self.text).trim().is_empty()
    }
}

/// A parsed schema, in the form in which it would be stored.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) schema: Arc<Schema>,
    pub(crate) definition: Definition,
    /// The text that an earlier release or Confluent Schema Registry would have stored for the same request.
    pub(crate) legacy_text: Option<String>,
}

impl Registry {
    pub(crate) fn parse_candidate(
        &self,
        subject: &str,
        submission: &Submission,
        strictness: Strictness,
        normalize: bool,
    ) -> Result<Candidate, Error> {
        let Submission { schema_type, references, text, .. } = submission;
        let invalid = |error| schema_type.invalid_schema_error(&error);
        if !submission.has_text() {
            return Err(Error::invalid_schema("Empty schema"));
        }
        let imports = imports(&self.store, subject, references, strictness).map_err(invalid)?;
        let normalize = normalize && !self.effective_mode(subject).is_import_or_forward();
        let has_legacy = self.store.versions(subject).iter().any(|version| self.may_have_legacy_text(subject, version));
        let legacy_text = has_legacy.then(|| schemas::protobuf::legacy_text(text, &imports, normalize)).flatten();
        let schema = parse(schema_type, text, &imports, strictness).map_err(invalid)?;
        let mut references = references.clone();
        for reference in references.iter_mut().filter(|reference| reference.version == -1) {
            if let Some((_, version)) = resolve_reference(&self.store, subject, reference, strictness) {
                reference.version = version.number.cast_signed();
            }
        }
        if normalize {
            references.order_by(|a, b| (&a.subject, a.version).cmp(&(&b.subject, b.version)));
            let mut distinct: Vec<Reference> = Vec::with_capacity(references.len());
            references.into_iter().for_each(|reference| {
                if !distinct.contains(&reference) {
                    distinct.push(reference);
                }
            });
            references = distinct;
        }
        let text = if normalize { schema.normalized_text() } else { schema.text() };
        // A Protobuf file with only comments has an empty canonical text, which cannot be stored as a schema.
        if text.trim().is_empty() {
            return Err(Error::invalid_schema("Empty schema"));
        }
        // Check the size again: the stored text can be longer than the submitted one, and must also be within the
        // parser's limit.
        check_size(&text, &imports).map_err(|error| schema_type.invalid_schema_error(&error))?;
        if self.effective_config(subject).validate_fields == Some(true) && has_reserved_prefix(schema_type, &text) {
            return Err(Error::invalid_schema("Invalid schema, details: #: Field names cannot start with $$ prefix"));
        }
        let (metadata, rules) = (submission.metadata.clone(), submission.rules.clone());
        let definition = Definition::new(schema_type.clone(), text, references, metadata, rules);
        Ok(Candidate { schema, definition, legacy_text })
    }

    pub(crate) fn may_have_legacy_text(&self, subject: &str, version: &Version) -> bool {
        let exact_from = || self.store.context(subject).and_then(|context| context.id_record().exact_protobuf_from);
        version.definition.schema_type == SchemaType::Supported(SchemaKind::Protobuf)
            && exact_from().is_none_or(|first| version.id < first)
    }

    /// Rejects a schema whose canonical text, which is what gets stored, cannot be parsed again. That happens if an
    /// Avro schema's canonical text is nested more deeply than the submitted one, or if a Protobuf descriptor has names
    /// that are invalid in `.proto` text.
    pub(crate) fn check_readable(&self, subject: &str, definition: &Definition) -> Result<(), Error> {
        let Definition { schema_type, text, references, .. } = definition;
        imports(&self.store, subject, references, Strictness::Stored)
            .and_then(|imports| parse(schema_type, text, &imports, Strictness::Stored))
            .map(drop)
            .map_err(|error| {
                schema_type.invalid_schema_error(&SchemaError(format!("its canonical form cannot be parsed: {error}")))
            })
    }
}

/// Whether a field name starts with `$$`, a prefix that is reserved for Confluent's tools. Only JSON Schema allows such
/// names.
fn has_reserved_prefix(schema_type: &SchemaType, text: &str) -> bool {
    let document = (*schema_type == SchemaType::Supported(SchemaKind::Json)).then(|| Value::parse(text).ok()).flatten();
    let properties = document.as_ref().and_then(|document| document.get("properties"));
    properties.is_some_and(|properties| properties.members().iter().any(|(name, _)| name.starts_with("$$")))
}
