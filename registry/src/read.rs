//! The endpoints that read a schema by version, ID or GUID.

use crate::Registry;
use crate::answer::Found;
use crate::definition::{Definition, Guid, Reference};
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{Object, list, texts};
use crate::query::Query;
use crate::route::{Call, Part};
use crate::store::Version;
use crate::subject::{DEFAULT_CONTEXT, Name, as_seen_from, normalized};
use crate::version::VersionId;

impl Registry {
    /// Finds a version of a subject. An unqualified subject is also searched for in the other contexts.
    pub(crate) fn version_anywhere(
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
        let name = Name::parse(subject);
        let elsewhere = || {
            let mut contexts = self.store.named_contexts().filter(|_| name.is_in_default_context());
            contexts.find_map(|context| {
                find(Name { context, ..name }.full()).filter(|(subject, _)| request.may_see(subject))
            })
        };
        find(subject.to_owned()).or_else(elsewhere).ok_or_else(|| {
            let is_known = self.store.has_subject(subject, with_deleted);
            if is_known { Error::version_not_found(wanted.number()) } else { Error::subject_not_found(subject) }
        })
    }

    /// `GET /subjects/{subject}/versions/{version}` and its subresources.
    pub(crate) fn get_version(
        &self,
        subject: &str,
        version: &str,
        part: Part,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        let wanted = VersionId::parse(version)?;
        let with_deleted = part == Part::ReferencedBy || query.is("deleted");
        let (subject, version) = self.version_anywhere(subject, wanted, with_deleted, request)?;
        let found = Found::stored(&subject, version);
        match part {
            Part::ReferencedBy => {
                let referrers = self.store.referrers(&subject, version.number, query.is("deleted"));
                let mut ids: Vec<(&str, u32)> =
                    referrers.map(|(name, version)| (Name::parse(name).context, version.id)).collect();
                ids.sort_unstable();
                ids.dedup();
                let ids = query.page(SCHEMAS_MAX)?.of(ids.into_iter().map(|(_, id)| id));
                Ok(Response::json(list(ids)))
            }
            Part::Text => Ok(Response::json(self.formatted(&found, query.format())?)),
            _ => self.version_response(&qualified(self.find_tags(found, query)?, query), request, query.format()),
        }
    }

    /// Chooses the version that represents an ID in responses. `subject` is only a hint, because clients may pass any
    /// subject.
    pub(crate) fn known_as(&self, id: i32, subject: &str) -> Option<Found> {
        let id = u32::try_from(id).ok()?;
        let name = Name::parse(subject);
        let in_subject = |subject: &str| {
            let mut versions = self.store.versions(subject).iter().rev().filter(|version| version.id == id);
            let version = versions.clone().find(|version| version.is_live()).or_else(|| versions.next());
            version.map(|version| Found::stored(subject, version))
        };
        let anywhere = || {
            let holders = self.store.holders(subject, id);
            let mut versions = holders
                .filter_map(|holder| Some((holder.subject, self.store.version(holder.subject, holder.version)?)));
            let first = versions.next()?;
            let (subject, version) = if first.1.is_live() {
                first
            } else {
                versions.find(|(_, version)| version.is_live()).unwrap_or(first)
            };
            Some(Found::stored(subject, version))
        };
        if name.subject.is_empty() {
            return anywhere();
        }
        let found = in_subject(subject);
        if found.is_some() || !name.is_in_default_context() {
            return found;
        }
        let mut contexts = self.store.named_contexts();
        contexts.find_map(|context| in_subject(&Name { context, ..name }.full())).or_else(anywhere)
    }

    /// The `subject` parameter of a lookup by ID, with aliases resolved.
    pub(crate) fn id_subject(&self, call: &Call) -> String {
        self.unaliased(&normalized(&call.id_subject))
    }

    /// `GET /schemas/ids/{id}` and its subresources.
    pub(crate) fn get_id(&self, id: i32, part: Part, call: &Call, request: &Request<'_>) -> Result<Response, Error> {
        let query = &call.query;
        let found = self.known_as(id, &self.id_subject(call));
        match part {
            Part::Subjects | Part::Versions => {
                let found = found.ok_or_else(Error::schema_not_found)?;
                self.get_holders(&found, part, query, request)
            }
            _ => {
                let found = found.ok_or_else(|| Error::id_not_found(&id.to_string()))?;
                let text = self.formatted(&found, query.format())?;
                if part == Part::Text {
                    return Ok(Response::json(text));
                }
                let found = qualified(self.find_tags(found, query)?, query);
                let context = self.store.context(&found.subject).filter(|_| query.is("fetchMaxId"));
                let max_id = context.map(crate::context::Context::last_id);
                Ok(Response::json(found.known_json(&text, request, true, max_id)))
            }
        }
    }

    /// Lists the subjects that use the schema, each with its newest such version.
    fn get_holders(&self, found: &Found, part: Part, query: &Query, request: &Request<'_>) -> Result<Response, Error> {
        let with_deleted = query.is("deleted");
        let mut subjects: Vec<(&str, u32)> = Vec::new();
        for holder in self.store.holders(&found.subject, found.id) {
            let version = self.store.version(holder.subject, holder.version);
            let is_shown = version.is_some_and(|version| with_deleted || version.is_live());
            if !is_shown || !request.may_see(holder.subject) {
                continue;
            }
            match subjects.last_mut() {
                Some((subject, version)) if **subject == **holder.subject => *version = holder.version,
                _ => subjects.push((holder.subject, holder.version)),
            }
        }
        let page = query.page(usize::MAX)?.of(subjects.into_iter());
        Ok(Response::json(match part {
            Part::Subjects => texts(page.map(|(subject, _)| subject)),
            _ => list(
                page.map(|(subject, version)| Object::new().text("subject", subject).value("version", version).end()),
            ),
        }))
    }

    /// `GET /schemas/guids/{guid}`, `GET /schemas/guids/{guid}/ids`
    pub(crate) fn get_guid(
        &self,
        guid: &str,
        part: Part,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        if part == Part::Ids {
            let ids = self
                .ids_of_guid(guid)
                .map(|(context, id)| Object::new().text("context", context).value("id", id).end());
            return Ok(Response::json(list(ids)));
        }
        let found = self.known_by_guid(guid).ok_or_else(|| Error::id_not_found(guid))?;
        Ok(Response::json(found.known_json(&self.formatted(&found, query.format())?, request, false, None)))
    }

    /// Returns the schema's ID in each context that has it.
    fn ids_of_guid(&self, guid: &str) -> impl Iterator<Item = (&str, u32)> {
        let contexts = std::iter::once(DEFAULT_CONTEXT).chain(self.store.named_contexts());
        let guid = Guid::parse(guid);
        contexts
            .filter_map(move |context| Some((context, self.store.id_of(&Name { context, subject: "" }.full(), guid?)?)))
    }

    pub(crate) fn known_by_guid(&self, guid: &str) -> Option<Found> {
        self.ids_of_guid(guid)
            .find_map(|(context, id)| self.known_as(id.cast_signed(), &Name { context, subject: "" }.full()))
    }

    /// `GET /subjects/{subject}/metadata`
    pub(crate) fn get_latest_with_metadata(
        &self,
        subject: &str,
        query: &Query,
        request: &Request<'_>,
    ) -> Result<Response, Error> {
        let with_deleted = query.is("deleted");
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
            Some(version) => self.version_response(&Found::stored(subject, version), request, query.format()),
            None if self.store.has_subject(subject, with_deleted) => Err(Error::schema_not_found()),
            None => Err(Error::subject_not_found(subject)),
        }
    }
}

/// The maximum length of a list of schemas.
pub(crate) const SCHEMAS_MAX: usize = 1000;

/// Qualifies the references with their context if the request has `referenceFormat=qualified`.
fn qualified(mut found: Found, query: &Query) -> Found {
    let is_wanted =
        query.get("referenceFormat") == Some("qualified") && !Name::parse(&found.subject).is_in_default_context();
    if is_wanted && !found.definition.references.is_empty() {
        let Definition { schema_type, text, references, metadata, rules, .. } = (*found.definition).clone();
        let references = references
            .into_iter()
            .map(|reference| Reference { subject: as_seen_from(&found.subject, &reference.subject), ..reference });
        let (metadata, rules) = (metadata.map(|metadata| *metadata), rules.map(|rules| *rules));
        found.definition = Definition::new(schema_type, text.into(), references.collect(), metadata, rules).into();
    }
    found
}
