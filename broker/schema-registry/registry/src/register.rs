//! Registers new schema versions.

use std::sync::Arc;

use schemas::{SchemaKind, Strictness};

use crate::config::Config;
use crate::context::{Context, IdRecord};
use crate::error::Error;
use crate::http::{Request, Response};
use crate::lookup::LookupOptions;
use crate::query::Query;
use crate::store::{Store, Version};
use crate::stored_schema::{Definition, SchemaType};
use crate::subject::{QualifiedName, is_valid};
use crate::submitted_schema::{Candidate, Submission};
use crate::topic_records;
use crate::version_response::VersionView;
use crate::write_plan::WritePlan;
use crate::{Outcome, Registry};

/// All clients treat versions and IDs as signed 32-bit integers.
const NUMBER_MAX: u32 = i32::MAX.cast_unsigned();

/// The query options of a registration.
#[derive(Clone, Copy, Default)]
pub(crate) struct RegisterOptions {
    pub(crate) normalize: bool,
    /// Skips the compatibility check.
    pub(crate) force: bool,
}

impl Registry {
    /// `POST /subjects/{subject}/versions`
    pub(crate) fn register(
        &self,
        subject: &str,
        query: &Query,
        request: &Request<'_>,
        is_leader: bool,
    ) -> Result<Outcome, Error> {
        let mut submission = Submission::read(request.body)?;
        if !is_valid(subject, false) {
            return Err(Error::invalid_subject(subject));
        }
        let config = self.effective_config(subject);
        let normalize = query.is_true("normalize") || config.normalize == Some(true);
        let response = |found: &VersionView| {
            Ok(Response::json(found.registration_json(&self.formatted(found, query.format())?, request)))
        };
        if !config.adds_to_schemas()
            && !submission.changes_tags()
            && let Some(found) = self.find_registered(subject, &submission, normalize)?
        {
            return response(&found).map(Outcome::Respond);
        }
        if !is_leader {
            return Ok(Outcome::ForwardToLeader);
        }
        let tags = std::mem::take(&mut submission.tags);
        if !tags.is_empty() {
            self.change_tags(subject, &mut submission, &tags)?;
        }
        let options = RegisterOptions { normalize, force: query.is_true("force") };
        let (found, plan) = self.register_new(subject, submission, options)?;
        let response = response(&found)?;
        Ok(plan.into_outcome(&self.store, response))
    }

    /// Finds an existing version for the submission. Most registrations end here and write nothing.
    fn find_registered(
        &self,
        subject: &str,
        submission: &Submission,
        normalize: bool,
    ) -> Result<Option<VersionView>, Error> {
        let latest_only = submission.version == -1;
        let lookup = LookupOptions { latest_only, ..LookupOptions::live(normalize) };
        let Some(found) = self.find_matching_version(subject, submission, lookup)? else { return Ok(None) };
        let has_id = submission.id == Some(found.id);
        if submission.version == 0 || latest_only {
            return Ok((submission.id.is_none() || has_id).then_some(found));
        }
        let wanted = u32::try_from(submission.version).ok().filter(|_| has_id);
        let Some(version) = wanted.and_then(|number| self.store.version(subject, number)) else { return Ok(None) };
        if version.number == found.version {
            return Ok(Some(found));
        }
        // The lookup found another version than the requested one. Check the requested one too, because an import may
        // have registered the same schema under two versions.
        let is_match = version.is_live() && version.id == found.id && version.definition.guid == found.definition.guid;
        Ok(is_match.then(|| VersionView::stored(subject, version)))
    }

    fn check_mode(&self, subject: &str, submission: &Submission) -> Result<(), Error> {
        let mode = self.effective_mode(subject);
        let reason = match submission.id {
            _ if mode.is_read_only() => "is in read-only mode",
            Some(_) if !mode.is_import_or_forward() => "is not in import mode",
            None if mode != crate::config::Mode::ReadWrite => "is not in read-write mode",
            _ => return Ok(()),
        };
        let scope = QualifiedName::parse(subject).scope();
        Err(Error::not_permitted(format!("Subject {subject} in context {scope} {reason}")))
    }

    pub(crate) fn register_new(
        &self,
        subject: &str,
        mut submission: Submission,
        options: RegisterOptions,
    ) -> Result<(VersionView, WritePlan), Error> {
        let RegisterOptions { normalize, force } = options;
        self.check_mode(subject, &submission)?;
        let is_import_or_forward = self.effective_mode(subject).is_import_or_forward();
        let versions = self.store.versions(subject);
        let next_version = versions.last().map_or(1, |last| last.number + 1);
        if !is_import_or_forward {
            self.fill_in_from_latest(subject, &mut submission, next_version)?;
        }
        let config = self.effective_config(subject);
        let is_checked = submission.id.is_none() && config.validate_new_schemas != Some(false);
        let strictness = if is_checked { Strictness::New } else { Strictness::Stored };
        let candidate = self.parse_candidate(subject, &submission, strictness, normalize)?;
        let version_view = |version, id| VersionView {
            subject: subject.to_owned(),
            version,
            id,
            definition: Arc::new(candidate.definition.clone()),
            record: None,
            tags: Vec::new(),
        };
        let mut id = submission.id;
        if let Some(known) =
            self.store.id_of(subject, candidate.definition.guid).filter(|known| id.is_none_or(|id| id == *known))
        {
            let version = self.version_and_id_for_guid(subject, candidate.definition.guid, false);
            if let Some((version, id)) = version.filter(|_| submission.version == 0) {
                return Ok((version_view(version, id), WritePlan::default()));
            }
            id = Some(known);
        }
        if submission.version == 0 {
            let mut live =
                versions.iter().rev().filter(|version| version.is_live() && id.is_none_or(|id| id == version.id));
            if let Some(same) =
                live.find(|version| self.is_equivalent(subject, &candidate, version, LookupOptions::live(normalize)))
            {
                return Ok((version_view(same.number, same.id), WritePlan::default()));
            }
        }
        if *candidate.definition.text != *submission.text {
            self.check_readable(subject, &candidate.definition)?;
        }
        if !is_import_or_forward && !force {
            self.check_compatible(subject, &config, &candidate)?;
        }
        let version = match u32::try_from(submission.version) {
            Ok(0) | Err(_) => next_version,
            Ok(version) if version == next_version || is_import_or_forward => version,
            Ok(_) => return Err(Error::invalid_schema("Version is not one more than previous version")),
        };
        if version > NUMBER_MAX {
            return Err(Error::not_permitted(format!("Subject {subject} has reached the maximum version number")));
        }
        let is_new_id = id.is_none();
        let id = self.assign_id(subject, id, &candidate.definition)?;
        let mut plan = self.plan_version(subject, version, id, &candidate.definition)?;
        if is_new_id {
            self.plan_id_record(subject, id, &candidate.definition, &mut plan);
        }
        Ok((version_view(version, id), plan))
    }

    fn check_compatible(&self, subject: &str, config: &Config, candidate: &Candidate) -> Result<(), Error> {
        let live: Vec<&Version> = self.store.versions(subject).iter().filter(|version| version.is_live()).collect();
        let messages = self.incompatibilities(subject, config, candidate, &live)?;
        if messages.is_empty() { Ok(()) } else { Err(Error::incompatible(subject, &messages)) }
    }

    /// Adds a write of the context's `IdRecord` to `plan` if needed. That `_schemas` record keeps ID state that
    /// compaction could otherwise lose. It changes if `id` is below the highest ID so far, or is the first ID recorded
    /// for a Protobuf schema.
    fn plan_id_record(&self, subject: &str, id: u32, definition: &Definition, plan: &mut WritePlan) {
        let before = self.store.context(subject).map(Context::id_record).unwrap_or_default();
        let is_protobuf = definition.schema_type == SchemaType::Supported(SchemaKind::Protobuf);
        let after = IdRecord {
            last_id: before.last_id,
            wrapped_id: if id < before.last_id { Some(id) } else { before.wrapped_id },
            exact_protobuf_from: before.exact_protobuf_from.or(is_protobuf.then_some(id)),
        };
        if after != before {
            plan.write_ids(QualifiedName::parse(subject).scope(), after);
        }
    }

    /// Fills in the parts that the submission omits with those of the subject's latest version.
    fn fill_in_from_latest(&self, subject: &str, submission: &mut Submission, next_version: u32) -> Result<(), Error> {
        let latest = self.store.latest(subject);
        if !submission.has_text() {
            let definition = &latest.ok_or_else(|| Error::invalid_schema("Empty schema"))?.definition;
            submission.text = definition.text.to_string();
            submission.schema_type = definition.schema_type.clone();
            submission.references = definition.references.to_vec();
        }
        if let Some(latest) = latest.filter(|_| submission.propagates_tags) {
            self.propagate_tags(subject, submission, latest)?;
        }
        self.inherit_metadata_and_rules(subject, submission, latest, Some(next_version));
        Ok(())
    }

    /// Returns the requested ID if no other schema has it, or a new ID if none was requested.
    fn assign_id(&self, subject: &str, id: Option<u32>, definition: &Definition) -> Result<u32, Error> {
        let context = self.store.context(subject);
        let Some(id) = id else {
            let next = context.map_or(Some(1), Context::next_id);
            return next
                .ok_or_else(|| Error::not_permitted("This context has reached the maximum schema ID".to_owned()));
        };
        let other = self.store.id_users(subject, id).find(|other_subject| **other_subject.definition != *definition);
        let Some(other) = other else { return Ok(id) };
        let (scope, other_subject, version) = (QualifiedName::parse(subject).scope(), other.subject, other.version);
        Err(Error::not_permitted(format!(
            "Overwrite new schema with id {id} in context {scope} is not permitted. Subject {other_subject} has it in version {version}."
        )))
    }

    fn plan_version(&self, subject: &str, version: u32, id: u32, definition: &Definition) -> Result<WritePlan, Error> {
        let mut plan = WritePlan::default();
        let context = QualifiedName::parse(subject).context;
        if !QualifiedName::parse(subject).is_in_default_context() && !self.store.is_named_context(context) {
            plan.write(topic_records::context(context));
        }
        for old in self.store.versions(subject) {
            // Remove a soft-deleted version whose ID the new version takes over. Keep it if another schema refers to
            // it, because references use version numbers.
            let is_replaced = !old.is_live() && old.id == id && old.number < version;
            if is_replaced && self.store.referrers(subject, old.number, true).next().is_none() {
                plan.remove_version(&self.store, subject, old.number);
            }
        }
        if self.store.version(subject, version).is_some() {
            plan.replace_version(subject, version);
        }
        let record = topic_records::schema(subject, version, id, definition, false);
        // Check that the record can be read back. The store skips unreadable records, which would leave the client with
        // an ID that identifies no schema.
        if Store::from_records(std::slice::from_ref(&record)).version(subject, version).is_none() {
            let reason = "Invalid schema: it cannot be stored, because its subject or the name or subject of a reference is empty or ambiguous";
            return Err(Error::invalid_schema(reason));
        }
        plan.write(record);
        Ok(plan)
    }
}
