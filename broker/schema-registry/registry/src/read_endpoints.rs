//! The endpoints that read a schema by version, ID or GUID.

use crate::Registry;
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{ObjectBuilder, list, string_array};
use crate::query::Query;
use crate::route::{ParsedRequest, Subresource};
use crate::store::Version;
use crate::stored_schema::{Definition, Guid, Reference};
use crate::subject::{DEFAULT_CONTEXT, QualifiedName, normalized, qualify_relative_to};
use crate::version_param::VersionId;
use crate::version_response::VersionView;
use ordered::OrderBy;

impl Registry {
    /// Finds a version of a subject. An unqualified subject is also searched for in the other contexts.
    pub(crate) fn find_version_in_any_context(
        &self,
        subject: &str,
        wanted: VersionId,
        with_deleted: bool,
        request: &Request<'_>,
    ) -> Result<(String, &Version), Error> {
        let find = |subject: String| {
            let version = match wanted {
                VersionId::Latest => self.store.latest(&subject),
                VersionId::Number(number) => self.store.version(&subject, number),
            };
            version.filter(|version| with_deleted || version.is_live()).map(|version| (subject, version))
        };
        let name = QualifiedName::parse(subject);
        let in_other_contexts = || {
            let mut contexts = self.store.named_contexts().filter(|_| name.is_in_default_context());
            contexts.find_map(|context| {
                find(QualifiedName { context, ..name }.canonical()).filter(|(subject, _)| request.is_visible(subject))
            })
        };
        find(subject.to_owned()).or_else(in_other_contexts).ok_or_else(|| {
            let is_known = self.store.has_subject(subject, with_deleted);
            if is_known { Error::version_not_found(wanted.number()) } else { Error::subject_not_found(subject) }
        })
    }

    /// `GET /subjects/{subject}/versions/{version}` and its subresources.
    pub(crate) fn get_version(
        &self,
        subject: &str,
        version: &str,
        part: Subresource,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        let wanted = VersionId::parse(version)?;
        let with_deleted = part == Subresource::ReferencedBy || query.is_true("deleted");
        let (subject, version) = self.find_version_in_any_context(subject, wanted, with_deleted, request)?;
        let view = VersionView::stored(&subject, version);
        match part {
            Subresource::ReferencedBy => {
                let referrers = self.store.referrers(&subject, version.number, query.is_true("deleted"));
                let mut ids: Vec<(&str, u32)> =
                    referrers.map(|(name, version)| (QualifiedName::parse(name).context, version.id)).collect();
                ids.order();
                ids.dedup();
                let ids = query.page(SCHEMAS_MAX)?.apply(ids.into_iter().map(|(_, id)| id));
                Ok(Response::json(list(ids)))
            }
            Subresource::Text => Ok(Response::json(self.formatted(&view, query.format())?)),
            _ => self.version_response(
                &with_qualified_references(self.find_tags(view, query)?, query),
                request,
                query.format(),
            ),
        }
    }

    /// Returns one of the subject versions that use schema `id`, to describe that schema in a response. `subject` is
    /// only a hint: clients may pass a subject that does not use the ID.
    pub(crate) fn version_for_id(&self, id: i32, subject: &str) -> Option<VersionView> {
        let id = u32::try_from(id).ok()?;
        let name = QualifiedName::parse(subject);
        let in_subject = |subject: &str| {
            let mut versions = self.store.versions(subject).iter().rev().filter(|version| version.id == id);
            let version = versions.clone().find(|version| version.is_live()).or_else(|| versions.next());
            version.map(|version| VersionView::stored(subject, version))
        };
        let anywhere = || {
            let users = self.store.id_users(subject, id);
            let mut versions =
                users.filter_map(|user| Some((user.subject, self.store.version(user.subject, user.version)?)));
            let first = versions.next()?;
            let (subject, version) = if first.1.is_live() {
                first
            } else {
                versions.find(|(_, version)| version.is_live()).unwrap_or(first)
            };
            Some(VersionView::stored(subject, version))
        };
        if name.subject.is_empty() {
            return anywhere();
        }
        let found = in_subject(subject);
        if found.is_some() || !name.is_in_default_context() {
            return found;
        }
        let mut contexts = self.store.named_contexts();
        contexts.find_map(|context| in_subject(&QualifiedName { context, ..name }.canonical())).or_else(anywhere)
    }

    /// The `subject` parameter of a lookup by ID, with aliases resolved.
    pub(crate) fn id_subject(&self, parsed: &ParsedRequest) -> String {
        self.resolve_alias(&normalized(&parsed.id_subject))
    }

    /// `GET /schemas/ids/{id}` and its subresources.
    pub(crate) fn get_by_id(
        &self,
        id: i32,
        part: Subresource,
        parsed: &ParsedRequest,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        let query = &parsed.query;
        let found = self.version_for_id(id, &self.id_subject(parsed));
        match part {
            Subresource::Subjects | Subresource::Versions => {
                let found = found.ok_or_else(Error::schema_not_found)?;
                self.get_id_users(&found, part, query, request)
            }
            _ => {
                let found = found.ok_or_else(|| Error::id_not_found(&id.to_string()))?;
                let text = self.formatted(&found, query.format())?;
                if part == Subresource::Text {
                    return Ok(Response::json(text));
                }
                let found = with_qualified_references(self.find_tags(found, query)?, query);
                let context = self.store.context(&found.subject).filter(|_| query.is_true("fetchMaxId"));
                let max_id = context.map(crate::context::Context::last_id);
                Ok(Response::json(found.by_id_json(&text, request, true, max_id)))
            }
        }
    }

    /// Lists the subjects that use the schema, each with its newest version that has the schema.
    fn get_id_users(
        &self,
        view: &VersionView,
        part: Subresource,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        let with_deleted = query.is_true("deleted");
        let mut subjects: Vec<(&str, u32)> = Vec::new();
        for user in self.store.id_users(&view.subject, view.id) {
            let version = self.store.version(user.subject, user.version);
            let is_shown = version.is_some_and(|version| with_deleted || version.is_live());
            if !is_shown || !request.is_visible(user.subject) {
                continue;
            }
            match subjects.last_mut() {
                Some((subject, version)) if **subject == **user.subject => *version = user.version,
                _ => subjects.push((user.subject, user.version)),
            }
        }
        let page = query.page(usize::MAX)?.apply(subjects.into_iter());
        Ok(Response::json(match part {
            Subresource::Subjects => string_array(page.map(|(subject, _)| subject)),
            _ => list(page.map(|(subject, version)| {
                ObjectBuilder::new().text("subject", subject).value("version", version).finish()
            })),
        }))
    }

    /// `GET /schemas/guids/{guid}`, `GET /schemas/guids/{guid}/ids`
    pub(crate) fn get_by_guid(
        &self,
        guid: &str,
        part: Subresource,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        if part == Subresource::Ids {
            let ids = self
                .ids_of_guid(guid)
                .map(|(context, id)| ObjectBuilder::new().text("context", context).value("id", id).finish());
            return Ok(Response::json(list(ids)));
        }
        let found = self.version_for_guid(guid).ok_or_else(|| Error::id_not_found(guid))?;
        Ok(Response::json(found.by_id_json(&self.formatted(&found, query.format())?, request, false, None)))
    }

    /// Returns the schema's ID in each context that has it.
    fn ids_of_guid(&self, guid: &str) -> impl Iterator<Item = (&str, u32)> {
        let contexts = std::iter::once(DEFAULT_CONTEXT).chain(self.store.named_contexts());
        let guid = Guid::parse(guid);
        contexts.filter_map(move |context| {
            Some((context, self.store.id_of(&QualifiedName { context, subject: "" }.canonical(), guid?)?))
        })
    }

    pub(crate) fn version_for_guid(&self, guid: &str) -> Option<VersionView> {
        self.ids_of_guid(guid).find_map(|(context, id)| {
            self.version_for_id(id.cast_signed(), &QualifiedName { context, subject: "" }.canonical())
        })
    }

    /// `GET /subjects/{subject}/metadata`
    pub(crate) fn get_latest_with_metadata(
        &self,
        subject: &str,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        let with_deleted = query.is_true("deleted");
        let wanted: Vec<(&str, &str)> = query.all("key").zip(query.all("value")).collect();
        let has_all = |version: &&Version| {
            let metadata = version.definition.metadata.as_ref();
            let has = |(name, value): &(&str, &str)| {
                metadata.and_then(|metadata| metadata.properties.get(*name)).is_some_and(|known| known == value)
            };
            metadata.is_some() && wanted.iter().all(has)
        };
        let versions = self.store.versions(subject).iter().rev();
        let version = versions.filter(|version| with_deleted || version.is_live()).find(has_all);
        match version {
            Some(version) => self.version_response(&VersionView::stored(subject, version), request, query.format()),
            None if self.store.has_subject(subject, with_deleted) => Err(Error::schema_not_found()),
            None => Err(Error::subject_not_found(subject)),
        }
    }
}

/// The maximum number of entries in one page of a schema listing.
pub(crate) const SCHEMAS_MAX: usize = 1000;

/// Qualifies the references with their context if the request has `referenceFormat=qualified`.
fn with_qualified_references(mut view: VersionView, query: &Query) -> VersionView {
    let is_wanted = query.get("referenceFormat") == Some("qualified")
        && !QualifiedName::parse(&view.subject).is_in_default_context();
    if is_wanted && !view.definition.references.is_empty() {
        let Definition { schema_type, text, references, metadata, rules, .. } = (*view.definition).clone();
        let references = references.into_iter().map(|reference| Reference {
            subject: qualify_relative_to(&view.subject, &reference.subject),
            ..reference
        });
        let (metadata, rules) = (metadata.map(|metadata| *metadata), rules.map(|rules| *rules));
        view.definition = Definition::new(schema_type, text.into(), references.collect(), metadata, rules).into();
    }
    view
}
