//! Finds the version of a subject that matches a submitted schema.

use std::sync::Arc;

use schemas::{SchemaKind, Strictness};

use crate::Registry;
use crate::data_contract_rules::RuleSet;
use crate::error::Error;
use crate::http::{Request, Response};
use crate::metadata::{CONFLUENT_VERSION, Metadata};
use crate::query::Query;
use crate::store::Version;
use crate::stored_schema::{Definition, Guid, NormalizedHash, SchemaType};
use crate::subject::QualifiedName;
use crate::submitted_schema::{Candidate, Submission};
use crate::version_response::VersionView;

/// Options for finding the registered version that matches a submitted schema.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LookupOptions {
    pub(crate) normalize: bool,
    /// Whether stored schemas are normalized too, before they are compared.
    pub(crate) normalize_stored: bool,
    pub(crate) with_deleted: bool,
    pub(crate) latest_only: bool,
}

impl LookupOptions {
    /// Searches non-deleted versions without normalizing their stored text.
    pub(crate) fn live(normalize: bool) -> LookupOptions {
        LookupOptions { normalize, normalize_stored: false, with_deleted: false, latest_only: false }
    }
}

impl Registry {
    /// `POST /subjects/{subject}`
    pub(crate) fn lookup(&self, subject: &str, query: &Query, request: &Request<'_>) -> Result<Response, Error> {
        let submission = Submission::read(request.body)?;
        let normalize = query.is_true("normalize") || self.effective_config(subject).normalize == Some(true);
        let with_deleted = query.is_true("deleted");
        let options = LookupOptions { with_deleted, ..LookupOptions::live(normalize) };
        let mut found = self.find_or_inherit(subject, &submission, options)?;
        if found.is_none() && normalize {
            // Retry with the stored schemas normalized too, because the schema may have been registered without
            // normalization.
            found = self.find_or_inherit(subject, &submission, LookupOptions { normalize_stored: true, ..options })?;
        }
        if found.is_none() && QualifiedName::parse(subject).is_in_default_context() {
            found = self.store.named_contexts().find_map(|context| {
                let qualified = QualifiedName { context, subject: QualifiedName::parse(subject).subject }.canonical();
                if self.store.versions(&qualified).is_empty() {
                    return None;
                }
                let found = self.find_or_inherit(&qualified, &submission, options).ok().flatten();
                found.filter(|found| request.is_visible(&found.subject))
            });
        }
        match found {
            Some(found) => self.version_response(&found, request, query.format()),
            None if self.store.has_subject(subject, options.with_deleted) => Err(Error::schema_not_found()),
            None => Err(Error::subject_not_found(subject)),
        }
    }

    /// Like `find_matching_version`, but retries with the metadata and rules that the schema would inherit on registration.
    fn find_or_inherit(
        &self,
        subject: &str,
        submission: &Submission,
        options: LookupOptions,
    ) -> Result<Option<VersionView>, Error> {
        let found = self.find_matching_version(subject, submission, options)?;
        let Some(latest) = self.store.latest(subject).filter(|_| found.is_none()) else { return Ok(found) };
        let mut inheriting = submission.clone();
        self.inherit_metadata_and_rules(subject, &mut inheriting, Some(latest), None);
        if inheriting.metadata == submission.metadata && inheriting.rules == submission.rules {
            return Ok(None);
        }
        self.find_matching_version(subject, &inheriting, options)
    }

    /// Returns the version of the subject that matches the submission.
    pub(crate) fn find_matching_version(
        &self,
        subject: &str,
        submission: &Submission,
        options: LookupOptions,
    ) -> Result<Option<VersionView>, Error> {
        if !submission.has_text() {
            return Ok(None);
        }
        let Submission { schema_type, text, references, metadata, rules, .. } = submission.clone();
        // Fast path: clients usually send exactly the stored text, which needs no parsing.
        let as_sent = Arc::new(Definition::new(schema_type, text, references, metadata, rules));
        if !options.latest_only
            && !options.normalize
            && let Some(found) = self.find_by_guid(subject, &as_sent, options.with_deleted)
        {
            return Ok(Some(found));
        }
        let candidate = self.parse_candidate(subject, submission, Strictness::Stored, options.normalize)?;
        let definition = Arc::new(candidate.definition.clone());
        if !options.latest_only
            && let Some(found) = self.find_by_guid(subject, &definition, options.with_deleted)
        {
            return Ok(Some(found));
        }
        let versions = self.store.versions(subject).iter().rev();
        let mut versions = versions.filter(|version| version.is_live() || options.with_deleted);
        let same = |version: &&Version| self.is_equivalent(subject, &candidate, version, options);
        let version = if options.latest_only { versions.next().filter(same) } else { versions.find(same) };
        Ok(version.map(|version| VersionView::stored(subject, version)))
    }

    fn find_by_guid(&self, subject: &str, definition: &Arc<Definition>, with_deleted: bool) -> Option<VersionView> {
        let (version, id) = self.version_and_id_for_guid(subject, definition.guid, with_deleted)?;
        let (subject, definition) = (subject.to_owned(), Arc::clone(definition));
        Some(VersionView { subject, version, id, definition, record: None, tags: Vec::new() })
    }

    /// Returns the version number and ID under which the subject has exactly this schema.
    pub(crate) fn version_and_id_for_guid(&self, subject: &str, guid: Guid, with_deleted: bool) -> Option<(u32, u32)> {
        let id = self.store.id_of(subject, guid)?;
        let mut versions = self.store.versions(subject).iter().rev().filter(|version| version.id == id);
        versions.find(|version| version.is_live() || with_deleted).map(|version| (version.number, id))
    }

    /// Whether the candidate is equivalent to a stored version, even if the texts differ.
    pub(crate) fn is_equivalent(
        &self,
        subject: &str,
        candidate: &Candidate,
        version: &Version,
        options: LookupOptions,
    ) -> bool {
        let (new, old) = (&candidate.definition, &*version.definition);
        if new.schema_type != old.schema_type
            || new.rules != old.rules
            || !is_same_metadata(new.metadata.as_deref(), old.metadata.as_deref(), version.number)
        {
            return false;
        }
        let in_any_order = || {
            new.references.len() == old.references.len()
                && new.references.iter().all(|reference| old.references.contains(reference))
        };
        let has_same_references = new.references == old.references || options.normalize_stored && in_any_order();
        // Avro clients send schemas with all referenced types inlined, so a schema without references may match a
        // stored one that has them.
        let is_resolved = new.references.is_empty() && !old.references.is_empty();
        if !has_same_references && !is_resolved {
            return false;
        }
        let is_legacy =
            candidate.legacy_text.as_deref() == Some(&*old.text) && self.may_have_legacy_text(subject, version);
        if new.text == old.text || is_legacy {
            return true;
        }
        let is_avro = new.schema_type == SchemaType::Supported(SchemaKind::Avro);
        // The texts differ, and the comparison below is expensive, so first check cheaply whether two Avro texts could
        // still be equivalent. Equal lengths suggest reordered attributes, and a space after a colon suggests that
        // another registry stored the JSON in its own format.
        let may_differ = is_avro && (is_resolved || new.text.len() == old.text.len() || old.text.contains("\": "));
        if !(may_differ || is_avro && options.normalize || options.normalize_stored || version.is_from_karapace) {
            return false;
        }
        if is_resolved {
            let Ok(old) = self.schemas.schema(&self.store, subject, old) else { return false };
            let resolved = |schema: &schemas::Schema| schema.formatted_text("resolved");
            return is_avro && resolved(&candidate.schema).is_some_and(|text| Some(text) == resolved(&old));
        }
        let hash = new.normalized_hash.0.get_or_init(|| NormalizedHash::hash(&candidate.schema));
        self.normalized_hash(subject, old).as_ref() == Some(hash)
    }

    fn normalized_hash(&self, subject: &str, definition: &Definition) -> Option<[u8; 16]> {
        if let Some(hash) = definition.normalized_hash.0.get() {
            return Some(*hash);
        }
        let hash = NormalizedHash::hash(&*self.schemas.schema(&self.store, subject, definition).ok()?);
        // Do not cache the hash of a schema with references, which may resolve differently in another context.
        if definition.references.is_empty() {
            let _ = definition.normalized_hash.0.set(hash);
        }
        Some(hash)
    }

    /// Adds the metadata and rules that a schema inherits from the latest version and from the config. `version` is
    /// the number that the schema will be registered under.
    pub(crate) fn inherit_metadata_and_rules(
        &self,
        subject: &str,
        submission: &mut Submission,
        latest: Option<&Version>,
        version: Option<u32>,
    ) {
        let config = self.effective_config(subject);
        let latest = latest.map(|latest| &latest.definition);
        let metadata =
            submission.metadata.clone().or_else(|| latest.and_then(|latest| latest.metadata.as_deref().cloned()));
        let metadata = Metadata::merged(Metadata::merged(config.default_metadata, metadata), config.override_metadata);
        let rules = submission.rules.clone().or_else(|| latest.and_then(|latest| latest.rules.as_deref().cloned()));
        let rules = RuleSet::merged(RuleSet::merged(config.default_rules, rules), config.override_rules);
        submission.rules = rules;
        submission.metadata = metadata;
        let has_version_property = submission.metadata.as_ref().and_then(Metadata::confluent_version).is_some();
        if let Some(version) = version.filter(|_| submission.version != 0 || has_version_property) {
            let metadata = submission.metadata.get_or_insert_default();
            metadata.properties.insert(CONFLUENT_VERSION.to_owned(), version.to_string());
        }
    }
}

/// Compares schema metadata. The `confluent:version` property is ignored if only `old` has it. If only `new` has it, it
/// must equal `old_version`.
fn is_same_metadata(new: Option<&Metadata>, old: Option<&Metadata>, old_version: u32) -> bool {
    let version_property =
        |metadata: Option<&Metadata>| metadata.and_then(Metadata::confluent_version)?.parse::<u32>().ok();
    let without = |metadata: Option<&Metadata>| {
        let mut metadata = metadata.cloned().unwrap_or_default();
        metadata.properties.remove(CONFLUENT_VERSION);
        metadata
    };
    match (version_property(new), version_property(old)) {
        (None, Some(_)) => without(new) == without(old),
        (Some(version), None) => version == old_version && without(new) == without(old),
        _ => new == old,
    }
}
