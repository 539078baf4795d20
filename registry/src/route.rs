//! Maps the method and path of a request to a route.

use crate::error::Error;
use crate::http::Request;
use crate::query::{Query, decoded};
use crate::subject::{EVERY_CONTEXT, scope_of_context};

/// The subresource of a schema that a request addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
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
    /// Associations between subjects and topics. Always empty, so clients fall back to the topic name.
    Associations,
    Contexts,
    DeleteContext {
        context: String,
    },
    Schemas,
    SchemaById {
        id: i32,
        part: Part,
    },
    SchemaByGuid {
        guid: String,
        part: Part,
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
        part: Part,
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
    /// Without a version, checks against all versions that the compatibility level requires.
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
    /// Whether the route's records can increase the store's memory use.
    pub(crate) fn may_grow(&self) -> bool {
        matches!(
            self,
            Route::Register { .. } | Route::PostTags { .. } | Route::PutConfig { .. } | Route::PutMode { .. }
        )
    }

    /// Whether the route always needs the leader. Registration does not, because the schema may already exist.
    pub(crate) fn writes(&self) -> bool {
        matches!(
            self,
            Route::DeleteSubject { .. }
                | Route::DeleteVersion { .. }
                | Route::DeleteContext { .. }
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
pub(crate) struct Call {
    pub(crate) route: Route,
    pub(crate) query: Query,
    /// The context-qualified `subject` parameter of a lookup by ID. Empty if absent.
    pub(crate) id_subject: String,
    /// The subject prefix of a list request. `None` if the request names neither a prefix nor a context.
    pub(crate) prefix: Option<String>,
}

impl Call {
    pub(crate) fn parse(request: &Request<'_>) -> Result<Call, Error> {
        let query = Query::parse(request.query)?;
        if request.path.contains("//") {
            return Err(Error::malformed("Ambiguous URI empty segment"));
        }
        let segments = request.path.split('/').filter(|segment| !segment.is_empty());
        // Ignore path parameters after a semicolon. No route uses them.
        let segments = segments.map(|segment| segment.split(';').next().unwrap_or_default());
        let segments = segments.map(decoded).collect::<Result<Vec<_>, _>>()?;
        if segments.iter().any(|segment| segment.contains(|letter: char| letter.is_ascii_control())) {
            return Err(Error::malformed("Suspicious Path Character"));
        }
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (scope, rest) = match segments.as_slice() {
            ["contexts", context, rest @ ..] => {
                let colon = || Error::malformed(&format!("Context name '{context}' cannot contain a colon"));
                (Some(scope_of_context(context).ok_or_else(colon)?), rest)
            }
            rest => (None, rest),
        };
        let context = scope.as_deref().unwrap_or_default();
        let route = match (&scope, rest) {
            (Some(_), []) => only(request.method, &[("DELETE", Route::DeleteContext { context: context.to_owned() })])?,
            _ => route(request.method, context, rest)?,
        };
        let in_context = |name: &str| {
            if name.starts_with(":.") || name.starts_with(EVERY_CONTEXT) {
                name.to_owned()
            } else {
                format!("{context}{name}")
            }
        };
        let id_subject = in_context(query.get("subject").unwrap_or_default());
        let prefix = match (query.get("subjectPrefix"), &scope) {
            (None, None) => None,
            (prefix, _) => Some(in_context(prefix.unwrap_or_default())),
        };
        Ok(Call { route, query, id_subject, prefix })
    }
}

/// Selects the route for `method` among those of a path.
fn only(method: &str, routes: &[(&str, Route)]) -> Result<Route, Error> {
    if method == "OPTIONS" {
        let has = |wanted: &str| routes.iter().any(|(known, _)| *known == wanted);
        let known = ["HEAD", "DELETE", "POST", "GET", "OPTIONS", "PUT"].into_iter();
        let allowed = known.filter(|one| *one == "OPTIONS" || has(if *one == "HEAD" { "GET" } else { one }));
        return Ok(Route::Methods { allowed: allowed.collect::<Vec<_>>().join(", ") });
    }
    let method = if method == "HEAD" { "GET" } else { method };
    routes.iter().find(|(other, _)| *other == method).map(|(_, route)| route.clone()).ok_or_else(Error::wrong_method)
}

fn route(method: &str, context: &str, segments: &[&str]) -> Result<Route, Error> {
    let named = |name: &str| if name.starts_with(":.") { name.to_owned() } else { format!("{context}{name}") };
    match segments {
        [] => only(method, &[("GET", Route::Root), ("POST", Route::Root)]),
        ["contexts"] => only(method, &[("GET", Route::Contexts)]),
        ["associations", "subjects", _] | ["associations", "resources", _] | ["associations", "resources", _, _] => {
            // Attempts to create an association get 404 rather than 405.
            only(method, &[("GET", Route::Associations)]).map_err(|_| Error::no_such_path())
        }
        ["v1", "metadata", "id"] => only(method, &[("GET", Route::ClusterId)]),
        ["v1", "metadata", "deployment"] => only(method, &[("GET", Route::Deployment)]),
        ["v1", "metadata", "version"] => only(method, &[("GET", Route::ServerVersion)]),
        ["schemas", rest @ ..] => schema_route(method, rest),
        ["subjects"] => only(method, &[("GET", Route::Subjects)]),
        ["subjects", subject, rest @ ..] => subject_route(method, named(subject), rest),
        ["compatibility", "subjects", subject, "versions", version @ ..] if version.len() < 2 => {
            let version = version.first().map(|version| (*version).to_owned());
            only(method, &[("POST", Route::Compatibility { subject: named(subject), version })])
        }
        ["config", scope @ ..] if scope.len() < 2 => {
            let scope = named(scope.first().copied().unwrap_or_default());
            let put = Route::PutConfig { scope: scope.clone() };
            let delete = Route::DeleteConfig { scope: scope.clone() };
            only(method, &[("GET", Route::Config { scope }), ("PUT", put), ("DELETE", delete)])
        }
        ["mode", scope @ ..] if scope.len() < 2 => {
            let scope = named(scope.first().copied().unwrap_or_default());
            let put = Route::PutMode { scope: scope.clone() };
            let delete = Route::DeleteMode { scope: scope.clone() };
            only(method, &[("GET", Route::Mode { scope }), ("PUT", put), ("DELETE", delete)])
        }
        _ => Err(Error::no_such_path()),
    }
}

fn schema_route(method: &str, segments: &[&str]) -> Result<Route, Error> {
    let route = match segments {
        [] => Route::Schemas,
        ["types"] => Route::Types,
        ["ids", id, part @ ..] => {
            let id = id.parse().map_err(|_| Error::no_such_path())?;
            let part = match part {
                [] => Part::Whole,
                ["schema"] => Part::Text,
                ["subjects"] => Part::Subjects,
                ["versions"] => Part::Versions,
                _ => return Err(Error::no_such_path()),
            };
            Route::SchemaById { id, part }
        }
        ["guids", guid] => Route::SchemaByGuid { guid: (*guid).to_owned(), part: Part::Whole },
        ["guids", guid, "ids"] => Route::SchemaByGuid { guid: (*guid).to_owned(), part: Part::Ids },
        _ => return Err(Error::no_such_path()),
    };
    only(method, &[("GET", route)])
}

fn subject_route(method: &str, subject: String, segments: &[&str]) -> Result<Route, Error> {
    match segments {
        [] => {
            let lookup = Route::Lookup { subject: subject.clone() };
            only(method, &[("POST", lookup), ("DELETE", Route::DeleteSubject { subject })])
        }
        ["metadata"] => only(method, &[("GET", Route::LatestWithMetadata { subject })]),
        ["versions"] => {
            let list = Route::Versions { subject: subject.clone() };
            only(method, &[("GET", list), ("POST", Route::Register { subject })])
        }
        ["versions", version, part @ ..] => {
            let version = (*version).to_owned();
            if let ["tags"] = part {
                return only(method, &[("POST", Route::PostTags { subject, version })]);
            }
            let part = match part {
                [] => Part::Whole,
                ["schema"] => Part::Text,
                ["referencedby"] => Part::ReferencedBy,
                _ => return Err(Error::no_such_path()),
            };
            let get = Route::Version { subject: subject.clone(), version: version.clone(), part };
            match part {
                Part::Whole => only(method, &[("GET", get), ("DELETE", Route::DeleteVersion { subject, version })]),
                _ => only(method, &[("GET", get)]),
            }
        }
        _ => Err(Error::no_such_path()),
    }
}
