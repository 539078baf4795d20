//! Looks up associations. A caller sees those of the topics whose subjects it may read.

use schemas::wire_format::SchemaId;

use super::index::{Association, Lifecycle};
use super::request::{self, Resource, TOPIC};
use crate::Registry;
use crate::error::Error;
use crate::http::{Request, Response};
use crate::json::{Fields, ObjectBuilder, list, text};
use crate::query::Query;
use crate::read_endpoints::SCHEMAS_MAX;
use crate::subject::normalized;
use crate::submitted_schema::parse_body;
use crate::version_response::VersionView;

/// Matches every resource name or namespace.
const WILDCARD: &str = "-";
const BATCH_LOOKUPS_MAX: usize = 1000;

/// What a lookup searches for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Selector {
    Subject(String),
    ResourceId(String),
    ResourceName { namespace: String, name: String },
}

/// The conditions that all lookups share.
pub(super) struct Filter {
    resource_type: String,
    /// Empty for all types.
    association_types: Vec<String>,
    lifecycle: Option<Lifecycle>,
}

impl Filter {
    pub(super) fn from_query(query: &Query) -> Filter {
        Filter::new(query.get("resourceType"), query.all("associationType").map(str::to_owned).collect(), None)
    }

    fn new(resource_type: Option<&str>, association_types: Vec<String>, lifecycle: Option<Lifecycle>) -> Filter {
        let resource_type = resource_type.filter(|name| !name.is_empty()).unwrap_or(TOPIC).to_owned();
        Filter { resource_type, association_types, lifecycle }
    }

    pub(super) fn matches(&self, association: &Association) -> bool {
        association.key.resource_type == self.resource_type
            && (self.association_types.is_empty() || self.association_types.contains(&association.key.association_type))
            && self.lifecycle.is_none_or(|lifecycle| lifecycle == association.lifecycle)
    }
}

/// Returns a subject whose ACLs are those of the topic.
pub(super) fn topic_subject(topic: &str) -> String {
    format!("{topic}-value")
}

fn is_visible(association: &Association, request: &Request<'_>) -> bool {
    request.is_visible(&topic_subject(&association.key.resource_name))
}

impl Registry {
    /// Whether the schema is registered under `{topic}-{part}`, or under a subject that is associated with that part of
    /// the topic's records. `part` is `key` or `value`.
    pub fn is_registered_for_topic(&self, topic: &str, part: &str, id: SchemaId) -> bool {
        let mut associated = self.store.associations().of_resource_name(topic).map(|found| &found.key);
        self.is_registered(&format!("{topic}-{part}"), id)
            || associated.any(|key| {
                key.resource_type == TOPIC && key.association_type == part && self.is_registered(&key.subject, id)
            })
    }

    pub(super) fn select<'a>(&'a self, selector: &'a Selector) -> Box<dyn Iterator<Item = &'a Association> + 'a> {
        let index = self.store.associations();
        match selector {
            Selector::Subject(subject) => Box::new(index.of_subject(subject)),
            Selector::ResourceId(id) => Box::new(index.of_resource_id(id)),
            Selector::ResourceName { namespace, name } => {
                let is_in_namespace =
                    move |found: &&Association| namespace == WILDCARD || found.key.resource_namespace == *namespace;
                match name == WILDCARD {
                    true => Box::new(index.all().filter(is_in_namespace)),
                    false => Box::new(index.of_resource_name(name).filter(is_in_namespace)),
                }
            }
        }
    }

    /// `GET /associations/subjects/{subject}` and `GET /associations/resources/...`
    pub(crate) fn get_associations(
        &self,
        selector: &Selector,
        query: &Query,
        request: &Request<'_>,
        max_bytes: usize,
    ) -> Result<Response, Error> {
        let lifecycle = query.get("lifecycle").map(|name| Lifecycle::from_name(name).ok_or_else(Error::not_found));
        let filter = Filter { lifecycle: lifecycle.transpose()?, ..Filter::from_query(query) };
        let selector = match selector {
            Selector::Subject(subject) => &Selector::Subject(self.resolve_alias(&normalized(subject))),
            selector => selector,
        };
        let found = self.select(selector).filter(|found| filter.matches(found) && is_visible(found, request));
        let items = query.page(SCHEMAS_MAX)?.apply(found).map(|found| Ok(found.json()));
        Ok(Response::json(list(collect_within(items, max_bytes)?)))
    }

    /// `POST /associations:batchGet`
    pub(crate) fn batch_get_associations(
        &self,
        query: &Query,
        request: &Request<'_>,
        max_bytes: usize,
    ) -> Result<Response, Error> {
        let body = parse_body(request.body)?;
        let lookups = request::objects(Fields::from_value(&body, "the body")?, "requests")?;
        if lookups.len() > BATCH_LOOKUPS_MAX {
            let detail = format!("cannot have more than {BATCH_LOOKUPS_MAX} lookups");
            return Err(Error::invalid_association("requests", &detail));
        }
        let results = lookups.into_iter().map(|lookup| {
            let types = lookup.list("associationTypes")?.iter().map(|item| text(item, "an association type"));
            let (types, lifecycle) = (types.collect::<Result<_, _>>()?, request::lifecycle(lookup)?);
            let filter = Filter::new(lookup.text("resourceType")?.as_deref(), types, lifecycle);
            let with_schemas = query.is_true("includeSchemas");
            Ok(batch_result(self.resource_json(Resource::read(lookup)?, &filter, with_schemas, request)))
        });
        Ok(batch_response(&collect_within(results, max_bytes)?))
    }

    fn resource_json(
        &self,
        wanted: Resource,
        filter: &Filter,
        with_schemas: bool,
        request: &Request<'_>,
    ) -> Result<String, Error> {
        let invalid = Error::invalid_association;
        let selector = match wanted.clone() {
            Resource { name, namespace, .. } if !name.is_empty() && namespace.is_empty() => {
                return Err(invalid(
                    "resourceNamespace",
                    "resourceNamespace is required when resourceName is specified",
                ));
            }
            Resource { id, .. } if !id.is_empty() => Selector::ResourceId(id),
            Resource { name, .. } if name == WILDCARD => return Err(invalid("resourceName", "cannot be a wildcard")),
            Resource { name, namespace, .. } if !name.is_empty() => Selector::ResourceName { namespace, name },
            _ => return Err(invalid("resourceId", "either resourceId or resourceName must be specified")),
        };
        let found: Vec<_> =
            self.select(&selector).filter(|found| filter.matches(found) && is_visible(found, request)).collect();
        let resource = found.first().map_or(wanted, |first| Resource::of(first));
        if found.iter().any(|other| Resource::of(other) != resource) {
            return Err(invalid("resourceName", "matches several resources; look them up by resourceId"));
        }
        let summaries = found.iter().map(|association| {
            let subject = &association.key.subject;
            let latest = self.store.latest(subject).filter(|_| with_schemas && request.is_visible(subject));
            let schema = latest.map(|latest| VersionView::stored(subject, latest));
            association.summary_json(schema.map(|view| view.json(&view.definition.text, request, &[], &[])).as_deref())
        });
        Ok(resource.json(&filter.resource_type, summaries))
    }

    /// Applies the association parameters of `GET /schemas` to a subject. Returns the serialized associations that
    /// match them, or `None` if they exclude the subject.
    pub(crate) fn listed_associations(
        &self,
        subject: &str,
        query: &Query,
        request: &Request<'_>,
    ) -> Option<Vec<String>> {
        if ["resourceType", "associationType", "lifecycle"].iter().all(|name| query.get(name).is_none()) {
            return Some(Vec::new());
        }
        let filter = Filter::from_query(query);
        let found = self.store.associations().of_subject(subject);
        let mut found = found.filter(|found| filter.matches(found) && is_visible(found, request)).peekable();
        let has_lifecycle = |name: &str| query.all("lifecycle").any(|wanted| wanted == name);
        if found.peek().is_none() {
            return has_lifecycle("NONE").then(Vec::new);
        }
        let found = found.filter(|found| query.get("lifecycle").is_none() || has_lifecycle(found.lifecycle.name()));
        Some(found.map(Association::json).collect::<Vec<_>>()).filter(|listed| !listed.is_empty())
    }
}

/// Collects the items of a response, and fails as soon as several of them exceed `max_bytes`.
fn collect_within(items: impl Iterator<Item = Result<String, Error>>, max_bytes: usize) -> Result<Vec<String>, Error> {
    let (mut collected, mut bytes) = (Vec::new(), 0);
    for item in items {
        let item = item?;
        bytes += item.len();
        if bytes > max_bytes && !collected.is_empty() {
            let count = collected.len();
            return Err(Error::bad_request(&format!(
                "The response would be too large; request {count} items at a time"
            )));
        }
        collected.push(item);
    }
    Ok(collected)
}

/// Serializes the result for one resource of a batch.
pub(super) fn batch_result(result: Result<String, Error>) -> String {
    match result {
        Ok(json) => ObjectBuilder::new().value("result", json).finish(),
        Err(error) => ObjectBuilder::new().value("error", Response::from(error).body).finish(),
    }
}

pub(super) fn batch_response(results: &[String]) -> Response {
    Response { status: 207, ..Response::json(ObjectBuilder::new().list("results", results).finish()) }
}
