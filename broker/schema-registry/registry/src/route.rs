//! Maps the method and path of a request to a route.

use crate::associations::Selector;
use crate::error::Error;
use crate::http::Request;
use crate::query::{Query, decode_or_reject};
use crate::subject::{WILDCARD_CONTEXT, scope_of_context};

/// The subresource of a schema that a request addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Subresource {
    Whole,
    /// Only the schema text.
    Text,
    Subjects,
    Versions,
    ReferencedBy,
    Ids,
}

/// An API endpoint. Names are percent-decoded and qualified with their context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    Root,
    Types,
    ClusterId,
    ServerVersion,
    /// Deployment metadata, which is always empty.
    Deployment,
    /// An `OPTIONS` request. Load balancers use it as a health check.
    Methods {
        allowed: String,
    },
    Associations {
        selector: Selector,
    },
    BatchGetAssociations,
    /// Creates associations or, if the path has a resource ID, creates or updates them.
    PutAssociations {
        resource_id: Option<String>,
    },
    BatchMutateAssociations,
    DeleteAssociations {
        resource_id: String,
    },
    Contexts,
    DeleteContext {
        context: String,
    },
    Schemas,
    SchemaById {
        id: i32,
        part: Subresource,
    },
    SchemaByGuid {
        guid: String,
        part: Subresource,
    },
    Subjects,
    Lookup {
        subject: String,
    },
    DeleteSubject {
        subject: String,
    },
    LatestWithMetadata {
        subject: String,
    },
    Versions {
        subject: String,
    },
    Register {
        subject: String,
    },
    Version {
        subject: String,
        version: String,
        part: Subresource,
    },
    DeleteVersion {
        subject: String,
        version: String,
    },
    /// Registers a new version with changed tags.
    PostTags {
        subject: String,
        version: String,
    },
    /// A compatibility check. Without `version`, it checks against all versions that the compatibility level requires.
    Compatibility {
        subject: String,
        version: Option<String>,
    },
    Config {
        scope: String,
    },
    PutConfig {
        scope: String,
    },
    DeleteConfig {
        scope: String,
    },
    Mode {
        scope: String,
    },
    PutMode {
        scope: String,
    },
    DeleteMode {
        scope: String,
    },
}

impl Route {
    /// Whether the route writes records that can increase the registry's memory use.
    pub(crate) fn may_grow(&self) -> bool {
        matches!(
            self,
            Route::Register { .. } | Route::PostTags { .. } | Route::PutConfig { .. } | Route::PutMode { .. }
        )
    }

    /// Whether the route must always be handled by the leader of the `_schemas` partition. False for registration,
    /// because a schema that already exists needs no write.
    pub(crate) fn requires_leader(&self) -> bool {
        matches!(
            self,
            Route::DeleteSubject { .. }
                | Route::DeleteVersion { .. }
                | Route::DeleteContext { .. }
                | Route::DeleteAssociations { .. }
                | Route::PutAssociations { .. }
                | Route::BatchMutateAssociations
                | Route::PostTags { .. }
                | Route::PutConfig { .. }
                | Route::DeleteConfig { .. }
                | Route::PutMode { .. }
                | Route::DeleteMode { .. }
        )
    }
}

/// A route with its parameters.
#[derive(Clone, Debug)]
pub(crate) struct ParsedRequest {
    pub(crate) route: Route,
    pub(crate) query: Query,
    /// The context that the path starts with, if any.
    pub(crate) path_scope: Option<String>,
    /// The context-qualified `subject` parameter of a lookup by ID. Empty if absent.
    pub(crate) id_subject: String,
    /// The subject prefix of a list request. `None` if the request names neither a prefix nor a context.
    pub(crate) subject_prefix: Option<String>,
}

impl ParsedRequest {
    pub(crate) fn parse(request: &Request<'_>) -> Result<ParsedRequest, Error> {
        let query = Query::parse(request.query)?;
        if request.path.contains("//") {
            return Err(Error::bad_request("Ambiguous URI empty segment"));
        }
        let segments = request.path.split('/').filter(|segment| !segment.is_empty());
        // Ignore path parameters after a semicolon. No route uses them.
        let segments = segments.map(|segment| segment.split(';').next().unwrap_or_default());
        let segments = segments.map(decode_or_reject).collect::<Result<Vec<_>, _>>()?;
        if segments.iter().any(|segment| segment.contains(|letter: char| letter.is_ascii_control())) {
            return Err(Error::bad_request("Suspicious Path Character"));
        }
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (scope, rest) = match segments.as_slice() {
            ["contexts", context, rest @ ..] => {
                let colon = || Error::bad_request(&format!("Context name '{context}' cannot contain a colon"));
                (Some(scope_of_context(context).ok_or_else(colon)?), rest)
            }
            rest => (None, rest),
        };
        let context = scope.as_deref().unwrap_or_default();
        let route = match (&scope, rest) {
            (Some(_), []) => {
                select_method(request.method, &[("DELETE", Route::DeleteContext { context: context.to_owned() })])?
            }
            _ => route(request.method, context, rest)?,
        };
        let in_context = |name: &str| {
            if name.starts_with(":.") || name.starts_with(WILDCARD_CONTEXT) {
                name.to_owned()
            } else {
                format!("{context}{name}")
            }
        };
        let id_subject = in_context(query.get("subject").unwrap_or_default());
        let subject_prefix = match (query.get("subjectPrefix"), &scope) {
            (None, None) => None,
            (subject_prefix, _) => Some(in_context(subject_prefix.unwrap_or_default())),
        };
        Ok(ParsedRequest { route, query, path_scope: scope, id_subject, subject_prefix })
    }
}

/// Selects the route for `method` among those of a path.
fn select_method(method: &str, routes: &[(&str, Route)]) -> Result<Route, Error> {
    if method == "OPTIONS" {
        let has = |wanted: &str| routes.iter().any(|(known, _)| *known == wanted);
        let known = ["HEAD", "DELETE", "POST", "GET", "OPTIONS", "PUT"].into_iter();
        let allowed = known
            .filter(|candidate| *candidate == "OPTIONS" || has(if *candidate == "HEAD" { "GET" } else { candidate }));
        return Ok(Route::Methods { allowed: allowed.collect::<Vec<_>>().join(", ") });
    }
    let method = if method == "HEAD" { "GET" } else { method };
    routes
        .iter()
        .find(|(other, _)| *other == method)
        .map(|(_, route)| route.clone())
        .ok_or_else(Error::method_not_allowed)
}

fn route(method: &str, context: &str, segments: &[&str]) -> Result<Route, Error> {
    let qualify = |name: &str| if name.starts_with(":.") { name.to_owned() } else { format!("{context}{name}") };
    match segments {
        [] => select_method(method, &[("GET", Route::Root), ("POST", Route::Root)]),
        ["contexts"] => select_method(method, &[("GET", Route::Contexts)]),
        ["associations"] => select_method(method, &[("POST", Route::PutAssociations { resource_id: None })]),
        ["associations:batchGet"] => select_method(method, &[("POST", Route::BatchGetAssociations)]),
        ["associations:batchMutate"] => select_method(method, &[("POST", Route::BatchMutateAssociations)]),
        ["associations", "subjects", subject] => {
            select_method(method, &[("GET", Route::Associations { selector: Selector::Subject(qualify(subject)) })])
        }
        ["associations", "resources", id] => {
            let get = Route::Associations { selector: Selector::ResourceId((*id).to_owned()) };
            let put = Route::PutAssociations { resource_id: Some((*id).to_owned()) };
            let delete = Route::DeleteAssociations { resource_id: (*id).to_owned() };
            select_method(method, &[("GET", get), ("PUT", put), ("DELETE", delete)])
        }
        ["associations", "resources", namespace, name] => {
            let selector = Selector::ResourceName { namespace: (*namespace).to_owned(), name: (*name).to_owned() };
            select_method(method, &[("GET", Route::Associations { selector })])
        }
        ["v1", "metadata", "id"] => select_method(method, &[("GET", Route::ClusterId)]),
        ["v1", "metadata", "deployment"] => select_method(method, &[("GET", Route::Deployment)]),
        ["v1", "metadata", "version"] => select_method(method, &[("GET", Route::ServerVersion)]),
        ["schemas", rest @ ..] => schema_route(method, rest),
        ["subjects"] => select_method(method, &[("GET", Route::Subjects)]),
        ["subjects", subject, rest @ ..] => subject_route(method, qualify(subject), rest),
        ["compatibility", "subjects", subject, "versions", version @ ..] if version.len() < 2 => {
            let version = version.first().map(|version| (*version).to_owned());
            select_method(method, &[("POST", Route::Compatibility { subject: qualify(subject), version })])
        }
        ["config", scope @ ..] if scope.len() < 2 => {
            let scope = qualify(scope.first().copied().unwrap_or_default());
            let put = Route::PutConfig { scope: scope.clone() };
            let delete = Route::DeleteConfig { scope: scope.clone() };
            select_method(method, &[("GET", Route::Config { scope }), ("PUT", put), ("DELETE", delete)])
        }
        ["mode", scope @ ..] if scope.len() < 2 => {
            let scope = qualify(scope.first().copied().unwrap_or_default());
            let put = Route::PutMode { scope: scope.clone() };
            let delete = Route::DeleteMode { scope: scope.clone() };
            select_method(method, &[("GET", Route::Mode { scope }), ("PUT", put), ("DELETE", delete)])
        }
        _ => Err(Error::not_found()),
    }
}

fn schema_route(method: &str, segments: &[&str]) -> Result<Route, Error> {
    let route = match segments {
        [] => Route::Schemas,
        ["types"] => Route::Types,
        ["ids", id, part @ ..] => {
            let id = id.parse().map_err(|_| Error::not_found())?;
            let part = match part {
                [] => Subresource::Whole,
                ["schema"] => Subresource::Text,
                ["subjects"] => Subresource::Subjects,
                ["versions"] => Subresource::Versions,
                _ => return Err(Error::not_found()),
            };
            Route::SchemaById { id, part }
        }
        ["guids", guid] => Route::SchemaByGuid { guid: (*guid).to_owned(), part: Subresource::Whole },
        ["guids", guid, "ids"] => Route::SchemaByGuid { guid: (*guid).to_owned(), part: Subresource::Ids },
        _ => return Err(Error::not_found()),
    };
    select_method(method, &[("GET", route)])
}

fn subject_route(method: &str, subject: String, segments: &[&str]) -> Result<Route, Error> {
    match segments {
        [] => {
            let lookup = Route::Lookup { subject: subject.clone() };
            select_method(method, &[("POST", lookup), ("DELETE", Route::DeleteSubject { subject })])
        }
        ["metadata"] => select_method(method, &[("GET", Route::LatestWithMetadata { subject })]),
        ["versions"] => {
            let list = Route::Versions { subject: subject.clone() };
            select_method(method, &[("GET", list), ("POST", Route::Register { subject })])
        }
        ["versions", version, part @ ..] => {
            let version = (*version).to_owned();
            if let ["tags"] = part {
                return select_method(method, &[("POST", Route::PostTags { subject, version })]);
            }
            let part = match part {
                [] => Subresource::Whole,
                ["schema"] => Subresource::Text,
                ["referencedby"] => Subresource::ReferencedBy,
                _ => return Err(Error::not_found()),
            };
            let get = Route::Version { subject: subject.clone(), version: version.clone(), part };
            match part {
                Subresource::Whole => {
                    select_method(method, &[("GET", get), ("DELETE", Route::DeleteVersion { subject, version })])
                }
                _ => select_method(method, &[("GET", get)]),
            }
        }
        _ => Err(Error::not_found()),
    }
}
