//! Transport-independent HTTP requests and responses, and content negotiation.

use std::fmt;

use schemas::json_parser::Quoted;

use crate::error::{Error, OVER_MEMORY_LIMIT};
use crate::json::ObjectBuilder;

/// The response media type, unless the client asks for a more generic one.
pub const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
pub(crate) const JSON: &str = "application/json";
const TEXT: &str = "text/plain";
/// The supported response media types, in order of preference.
const RESPONSE_TYPES: [&str; 3] = [MEDIA_TYPE, "application/vnd.schemaregistry+json", JSON];
/// The content type assumed when a request has none, as with some clients. Such a body is parsed as JSON.
const OCTET_STREAM: &str = "application/octet-stream";

/// An HTTP request.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// The HTTP method, such as `GET` or `POST`.
    pub method: &'a str,
    /// The percent-encoded path, without the query.
    pub path: &'a str,
    /// The percent-encoded query string. Empty if absent.
    pub query: &'a str,
    /// The `Accept` header.
    pub accept: Option<&'a str>,
    /// The `Content-Type` header.
    pub content_type: Option<&'a str>,
    /// Whether `Confluent-Accept-Unknown-Properties: true` is set, meaning that the client tolerates fields added by
    /// newer registries.
    pub accepts_unknown_properties: bool,
    /// The complete body, at most 1 MB.
    pub body: &'a [u8],
    /// Tells whether the client may read a subject. List responses omit the subjects that it may not read. `None`
    /// allows all subjects.
    pub may_read: Option<&'a dyn Fn(&str) -> bool>,
}

impl fmt::Debug for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}?{} {}", self.method, self.path, self.query, String::from_utf8_lossy(self.body))
    }
}

impl Request<'_> {
    pub(crate) fn is_visible(&self, subject: &str) -> bool {
        self.may_read.is_none_or(|may_read| may_read(subject))
    }

    pub(crate) fn check_content_type(&self) -> Result<(), Error> {
        let has_body = matches!(self.method, "POST" | "PUT");
        let media_type = self.content_type.unwrap_or(OCTET_STREAM).split(';').next().unwrap_or_default().trim();
        let mut known = RESPONSE_TYPES.iter().chain(&[OCTET_STREAM]);
        let is_known = media_type.is_empty() || known.any(|known| known.eq_ignore_ascii_case(media_type));
        if has_body && !is_known { Err(Error::unsupported_media_type()) } else { Ok(()) }
    }

    /// Chooses the response media type from the `Accept` header. Among equally acceptable types, the first in
    /// `RESPONSE_TYPES` wins.
    pub(crate) fn response_type(&self) -> Result<&'static str, Error> {
        let accept = self.accept.filter(|accept| !accept.trim().is_empty()).unwrap_or("*/*");
        let mut best = None;
        for media_type in RESPONSE_TYPES {
            let quality = accept_quality(accept, media_type);
            if quality > best.map_or(0, |(_, quality)| quality) {
                best = Some((media_type, quality));
            }
        }
        best.map(|(media_type, _)| media_type).ok_or_else(Error::not_acceptable)
    }
}

/// Returns the `q` value, scaled to 0..=1000, that an `Accept` header gives `media_type`. If several entries match,
/// such as `*/*` and `application/json`, the most specific one applies.
fn accept_quality(accept: &str, media_type: &str) -> u32 {
    let ranges = accept.split(',').filter_map(|range| {
        let mut parts = range.split(';').map(str::trim);
        let specificity = match parts.next()? {
            "*/*" | "*" => 1,
            "application/*" => 2,
            exact if exact.eq_ignore_ascii_case(media_type) => 3,
            _ => return None,
        };
        let quality = parts.find_map(|part| part.strip_prefix("q=")).map_or(Some(1.0), |quality| quality.parse().ok());
        let quality: f32 = quality?;
        // Convert the quality to thousandths, which is exact because it has at most three decimal places.
        Some((specificity, (1..=1000_u16).rev().find(|step| f32::from(*step) <= quality * 1000.0).map_or(0, u32::from)))
    });
    ranges.max_by_key(|(specificity, _)| *specificity).map_or(0, |(_, quality)| quality)
}

/// An HTTP response, without the headers common to all responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The HTTP status code.
    pub status: u16,
    /// The `Content-Type` header. Empty if there is no body.
    pub content_type: &'static str,
    /// The body, usually JSON.
    pub body: String,
}

impl From<Error> for Response {
    fn from(error: Error) -> Response {
        Response::error(error.status, error.code, error.message())
    }
}

impl Response {
    /// A 200 response with a JSON body.
    pub(crate) fn json(body: String) -> Response {
        Response { status: 200, content_type: MEDIA_TYPE, body }
    }

    /// A plain text response, regardless of the `Accept` header.
    pub(crate) fn text(body: String) -> Response {
        Response { status: 200, content_type: TEXT, body }
    }

    /// A 204 response.
    pub(crate) fn empty() -> Response {
        Response { status: 204, content_type: "", body: String::new() }
    }

    pub(crate) fn cluster_id(cluster_id: &str) -> Response {
        let mut clusters = ObjectBuilder::new();
        clusters.value("kafka-cluster", Quoted(cluster_id)).text("schema-registry-cluster", "schema-registry");
        let scope = ObjectBuilder::new().value("path", "[]").value("clusters", clusters.finish()).finish();
        Response::json(ObjectBuilder::new().value("scope", scope).finish())
    }

    pub(crate) fn server_version() -> Response {
        let version = concat!("ottla-", env!("CARGO_PKG_VERSION"));
        Response::json(ObjectBuilder::new().text("version", version).text("commitId", "unknown").finish())
    }

    pub(crate) fn with_media_type(self, media_type: &'static str) -> Response {
        if self.content_type == MEDIA_TYPE { Response { content_type: media_type, ..self } } else { self }
    }

    /// Whether this response rejects a write that exceeds [`crate::MemoryLimits::growth_bytes`].
    pub fn is_over_memory_limit(&self) -> bool {
        self.status == 422 && self.body.starts_with(&format!(r#"{{"error_code":{OVER_MEMORY_LIMIT},"#))
    }

    /// The response for a record that is too large for the topic.
    pub fn schema_too_large() -> Response {
        Error::too_large().into()
    }

    /// An error in the format that all clients parse. The broker uses it for errors that only it can detect: 50002
    /// (HTTP 500) when a write times out, 50004 (HTTP 500) when the partition has no leader, and 40301 (HTTP 403) when
    /// authorization fails.
    pub fn error(status: u16, error_code: u32, message: &str) -> Response {
        let body = format!(r#"{{"error_code":{error_code},"message":{}}}"#, Quoted(message));
        Response { status, content_type: MEDIA_TYPE, body }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request<'a>(method: &'a str, accept: Option<&'a str>, content_type: Option<&'a str>) -> Request<'a> {
        Request {
            method,
            path: "/",
            query: "",
            accept,
            content_type,
            accepts_unknown_properties: false,
            body: b"",
            may_read: None,
        }
    }

    #[test]
    fn accept_header_selects_the_media_type() {
        let vendor = "application/vnd.schemaregistry+json";
        for (accept, expected) in [
            (None, Some(MEDIA_TYPE)),
            (Some("*/*"), Some(MEDIA_TYPE)),
            (Some("text/html, application/json;q=0.9"), Some(JSON)),
            (Some("application/json, */*;q=0.5"), Some(JSON)),
            (Some("application/json, application/vnd.schemaregistry+json"), Some(vendor)),
            (Some("text/html"), None),
            (Some("application/json;q=0"), None),
        ] {
            assert_eq!(request("GET", accept, None).response_type().ok(), expected, "{accept:?}");
        }
    }

    #[test]
    fn body_content_type_must_be_json_or_untyped() {
        for (content_type, is_accepted) in [
            (None, true),
            (Some("application/json; charset=utf-8"), true),
            (Some("application/octet-stream"), true),
            (Some("text/plain"), false),
        ] {
            assert_eq!(
                request("POST", None, content_type).check_content_type().is_ok(),
                is_accepted,
                "{content_type:?}"
            );
            assert!(request("GET", None, content_type).check_content_type().is_ok());
        }
    }
}
