//! Adds, removes and searches for tags embedded in schema text.

use ordered::CollectOrdered;
use std::collections::BTreeSet;

use schemas::{SchemaError, Strictness, TaggedEntity};

use crate::data_contract_rules::RuleSet;
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{Fields, ObjectBuilder, string_array, text};
use crate::metadata::{CONFLUENT_VERSION, Metadata};
use crate::query::Query;
use crate::register::RegisterOptions;
use crate::schema_cache::{imports, parse};
use crate::store::Version;
use crate::submitted_schema::{Submission, parse_body};
use crate::tag_changes::TagChanges;
use crate::version_param::VersionId;
use crate::version_response::VersionView;
use crate::{Outcome, Registry};

fn tagged_entity_json(tagged: &TaggedEntity) -> String {
    let entity =
        ObjectBuilder::new().text("entityPath", &tagged.path).text("entityType", tagged.entity.name()).finish();
    ObjectBuilder::new()
        .value("schemaEntity", entity)
        .value("tags", string_array(tagged.tags.iter().map(String::as_str)))
        .finish()
}

impl Registry {
    /// Rewrites the schema text in `submission`, adding and removing the tags in `changes`.
    pub(crate) fn change_tags(
        &self,
        subject: &str,
        submission: &mut Submission,
        changes: &TagChanges,
    ) -> Result<(), Error> {
        if !submission.has_text() {
            return Err(Error::invalid_schema("Empty schema"));
        }
        let Submission { schema_type, references, text, .. } = submission;
        let schema = imports(&self.store, subject, references, Strictness::Stored)
            .and_then(|imports| parse(schema_type, text, &imports, Strictness::Stored))
            .map_err(|error| schema_type.invalid_schema_error(&error))?;
        let changed = schema.text_with_tags(&changes.add, &changes.remove);
        *text = changed.map_err(|SchemaError(error)| Error::invalid_schema(&error))?;
        Ok(())
    }

    /// Copies the tags of the latest version into the submission.
    pub(crate) fn propagate_tags(
        &self,
        subject: &str,
        submission: &mut Submission,
        latest: &Version,
    ) -> Result<(), Error> {
        let schema = self.schemas.schema(&self.store, subject, &latest.definition);
        let tags =
            schema.and_then(|schema| schema.tags()).map_err(|SchemaError(reason)| Error::invalid_schema(&reason))?;
        let changes = TagChanges { add: tags, remove: Vec::new() };
        if changes.is_empty() { Ok(()) } else { self.change_tags(subject, submission, &changes) }
    }

    /// Adds the entities that have a tag listed in `findTags` to the response. `*` matches any tag.
    pub(crate) fn find_tags(&self, mut view: VersionView, query: &Query) -> Result<VersionView, Error> {
        if query.get("findTags").is_none() {
            return Ok(view);
        }
        let wanted: BTreeSet<&str> = query.all("findTags").collect_set();
        let is_wanted = |tag: &String| wanted.contains("*") || wanted.contains(tag.as_str());
        let schema = self.schemas.schema(&self.store, &view.subject, &view.definition);
        let tags =
            schema.and_then(|schema| schema.tags()).map_err(|SchemaError(reason)| Error::invalid_schema(&reason))?;
        view.tags = tags.iter().filter(|tagged| tagged.tags.iter().any(is_wanted)).map(tagged_entity_json).collect();
        Ok(view)
    }

    /// `POST /subjects/{subject}/versions/{version}/tags`: registers a copy of a version with changed tags.
    pub(crate) fn post_tags(&self, subject: &str, version: &str, request: &Request<'_>) -> Result<Outcome, Error> {
        let body = parse_body(request.body)?;
        let fields = Fields::from_value(&body, "the body")?;
        let changes = TagChanges::read(fields, "tagsToAdd", "tagsToRemove")?;
        let new_version = fields.number("newVersion")?;
        let (_, earlier) = self.find_version_in_any_context(subject, VersionId::parse(version)?, false, request)?;
        let definition = &earlier.definition;
        let metadata = fields.object("metadata")?.map(Metadata::read).transpose()?;
        let mut metadata = metadata.or_else(|| definition.metadata.as_deref().cloned()).unwrap_or_default();
        // This value of `confluent:version` is a placeholder: registration replaces it with the assigned version
        // number.
        metadata.properties.insert(CONFLUENT_VERSION.to_owned(), new_version.unwrap_or(0).to_string());
        let mut submission = Submission {
            version: new_version.unwrap_or(0),
            id: None,
            schema_type: definition.schema_type.clone(),
            references: definition.references.to_vec(),
            metadata: Some(metadata),
            rules: self.changed_rules(subject, fields, new_version)?,
            text: definition.text.to_string(),
            tags: TagChanges::default(),
            propagates_tags: false,
        };
        submission.check_metadata_and_rules_size()?;
        self.change_tags(subject, &mut submission, &changes)?;
        let (found, plan) = self.register_new(subject, submission, RegisterOptions::default())?;
        Ok(plan.into_outcome(&self.store, Response::json(found.registration_json(&found.definition.text, request))))
    }

    /// Returns the request's `ruleSet`, or the previous version's rules with `rulesToMerge` and `rulesToRemove`
    /// applied.
    fn changed_rules(
        &self,
        subject: &str,
        fields: Fields<'_>,
        new_version: Option<i32>,
    ) -> Result<Option<RuleSet>, Error> {
        let read = |name| {
            let rules = fields.object(name)?.map(RuleSet::read).transpose()?;
            rules.as_ref().map_or(Ok(()), RuleSet::check)?;
            Ok::<_, Error>(rules)
        };
        let (rules, merged) = (read("ruleSet")?, read("rulesToMerge")?);
        let removed = fields.get("rulesToRemove").map(|_| fields.list("rulesToRemove")).transpose()?;
        if merged.is_none() && removed.is_none() {
            return Ok(rules);
        }
        if rules.is_some() {
            let reason = "ruleSet should be omitted if specifying rulesToMerge or rulesToRemove";
            return Err(Error::invalid_rules(reason));
        }
        let before = match new_version {
            None => self.store.latest(subject),
            Some(new) => new
                .checked_sub(1)
                .and_then(|number| u32::try_from(number).ok())
                .and_then(|number| self.store.version(subject, number)),
        };
        let before = before.filter(|version| version.is_live()).and_then(|version| version.definition.rules.as_deref());
        let names = removed.unwrap_or_default().iter().map(|name| text(name, "a rule's name"));
        let names: BTreeSet<String> = names.try_collect_set()?;
        Ok(RuleSet::merged(before.cloned(), merged).map(|rules| rules.without(&names)))
    }
}
