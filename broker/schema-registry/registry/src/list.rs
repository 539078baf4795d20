//! The endpoints that list subjects, versions, schemas and contexts.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::Registry;
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{list, string_array};
use crate::query::Query;
use crate::read_endpoints::SCHEMAS_MAX;
use crate::route::ParsedRequest;
use crate::store::Version;
use crate::subject::{DEFAULT_CONTEXT, WILDCARD_CONTEXT, has_prefix, qualify_relative_to};
use crate::version_response::VersionView;

impl Registry {
    /// `GET /contexts`
    pub(crate) fn list_contexts(&self, query: &Query) -> Result<Response, Error> {
        let prefix = query.get("contextPrefix").unwrap_or_default();
        let contexts = std::iter::once(DEFAULT_CONTEXT).chain(self.store.named_contexts());
        let contexts = contexts.filter(|context| context.starts_with(prefix));
        Ok(Response::json(string_array(query.page(usize::MAX)?.apply(contexts))))
    }

    /// `GET /subjects`
    pub(crate) fn list_subjects(&self, parsed: &ParsedRequest, request: &Request<'_>) -> Result<Response, Error> {
        let query = &parsed.query;
        let prefix = parsed.subject_prefix.as_deref().unwrap_or(WILDCARD_CONTEXT);
        let (with_deleted, deleted_only) = (query.is_true("deleted"), query.is_true("deletedOnly"));
        let is_shown = |versions: &[Version]| {
            let is_live = versions.iter().any(Version::is_live);
            if deleted_only { !is_live } else { is_live || with_deleted }
        };
        let subjects = self.store.subjects().filter(|(name, versions)| has_prefix(name, prefix) && is_shown(versions));
        let subjects = subjects.map(|(name, _)| &**name).filter(|name| request.is_visible(name));
        Ok(Response::json(string_array(query.page(usize::MAX)?.apply(subjects))))
    }

    /// `GET /subjects/{subject}/versions`
    pub(crate) fn list_versions(&self, subject: &str, query: &Query) -> Result<Response, Error> {
        let (with_deleted, deleted_only) = (query.is_true("deleted"), query.is_true("deletedOnly"));
        if !self.store.has_subject(subject, with_deleted || deleted_only) {
            return Err(Error::subject_not_found(subject));
        }
        let as_negative = query.is_true("deletedAsNegative");
        let versions = self.store.versions(subject).iter().filter(|version| {
            as_negative || if deleted_only { !version.is_live() } else { version.is_live() || with_deleted }
        });
        let numbers = versions.map(|version| {
            let number = version.number.cast_signed();
            if as_negative && !version.is_live() { -number } else { number }
        });
        Ok(Response::json(list(query.page(usize::MAX)?.apply(numbers))))
    }

    /// `GET /schemas`
    pub(crate) fn list_schemas(
        &self,
        parsed: &ParsedRequest,
        request: &Request<'_>,
        max_bytes: usize,
    ) -> Result<Response, Error> {
        let query = &parsed.query;
        let prefix = parsed.subject_prefix.as_deref().unwrap_or_default();
        let aliases = if query.is_true("aliases") { self.aliases(prefix) } else { BTreeMap::new() };
        let (with_deleted, latest_only) = (query.is_true("deleted"), query.is_true("latestOnly"));
        let rule_type = query.get("ruleType").filter(|rule_type| !rule_type.is_empty());
        let has_rules = |version: &&Version| {
            let rules = version.definition.rules.as_ref();
            rule_type.is_none_or(|rule_type| rules.is_some_and(|rules| rules.has_type(rule_type)))
        };
        if query.all("lifecycle").any(|value| !["STRONG", "WEAK", "NONE"].contains(&value)) {
            return Err(Error::not_found());
        }
        let associations = |name: &str| self.listed_associations(name, query, request);
        let subjects = self.store.subjects().filter(|(name, _)| {
            (has_prefix(name, prefix) || aliases.contains_key(&***name))
                && request.is_visible(name)
                && associations(name).is_some()
        });
        let versions = subjects.flat_map(|(name, versions)| {
            let shown = versions.iter().filter(move |version| with_deleted || version.is_live());
            let last = shown.clone().next_back().map(|version| version.number).filter(|_| latest_only);
            shown
                .filter(move |version| last.is_none_or(|last| last == version.number))
                .map(move |version| (name, version))
        });
        let versions = versions.filter(|(_, version)| has_rules(version));
        let versions: Vec<_> = query.page(SCHEMAS_MAX)?.apply(versions).collect();
        // Limit the size of the response: many subjects can share one stored definition, so the list can be much larger
        // than the store.
        let entry_bytes = |(name, version): &(&Arc<str>, &Version)| {
            let aliases = aliases.get(&***name).into_iter().flatten().map(|alias| alias.len());
            name.len() + version.definition.retained_bytes() + aliases.sum::<usize>()
        };
        // Every version repeats the associations of its subject.
        let association_bytes = versions.chunk_by(|(one, _), (other, _)| one == other).map(|of_subject| {
            of_subject.len() * associations(of_subject[0].0).iter().flatten().map(String::len).sum::<usize>()
        });
        let bytes = versions.iter().map(entry_bytes).chain(association_bytes).sum::<usize>();
        if bytes > max_bytes && versions.len() > 1 {
            let limit = (versions.len() * max_bytes / bytes).max(1);
            return Err(Error::bad_request(&format!(
                "The response would be too large ({bytes} bytes); use limit and offset to request about {limit} \
                 schemas at a time"
            )));
        }
        let schemas = versions.into_iter().map(|(name, version)| {
            let aliases = aliases.get(&**name).map_or(&[][..], Vec::as_slice);
            let associations = associations(name).unwrap_or_default();
            VersionView::stored(name, version).json(&version.definition.text, request, aliases, &associations)
        });
        Ok(Response::json(list(schemas)))
    }

    /// Maps each aliased subject to its aliases that start with `prefix`.
    fn aliases(&self, prefix: &str) -> BTreeMap<String, Vec<&str>> {
        let mut aliases: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (scope, config) in self.store.configs().filter(|(scope, _)| has_prefix(scope, prefix)) {
            if let Some(alias) = &config.alias {
                aliases.entry(qualify_relative_to(scope, alias)).or_default().push(scope);
            }
        }
        aliases
    }
}
