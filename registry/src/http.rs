//! Requests and responses, without the connection that they travel on.

use std::fmt;

use schemas::document::Quoted;

use crate::error::{Error, OVER_MEMORY_LIMIT};
use crate::json::Object;

/// What answers are, unless the client asks for a more general type.
pub const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
pub(crate) const JSON: &str = "application/json";
const TEXT: &str = "text/plain";
/// What answers may be, the best first.
const ANSWER_TYPES: [&str; 3] = [MEDIA_TYPE, "application/vnd.schemaregistry+json", JSON];
/// What is taken for JSON because clients forget to say what they send.
const UNTYPED: &str = "application/octet-stream";

/// A request as it came.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// `GET`, `POST`, `PUT`, `DELETE`
    pub method: &'a str,
    /// As sent, still percent-encoded, without the query.
    pub path: &'a str,
    /// What stands after the question mark, still percent-encoded; empty if there is none.
    pub query: &'a str,
    /// The header `Accept`.
    pub accept: Option<&'a str>,
    /// The header `Content-Type`.
    pub content_type: Option<&'a str>,
    /// The header `Confluent-Accept-Unknown-Properties: true`: the client takes all that newer registries say.
    pub accepts_unknown_properties: bool,
    /// Whole, and not larger than 1 MB.
    pub body: &'a [u8],
    /// Which subjects the caller may read: lists leave the others out. None: all of them.
    pub may_read: Option<&'a dyn Fn(&str) -> bool>,
}

impl fmt::Debug for Request<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}?{} {}", self.method, self.path, self.query, String::from_utf8_lossy(self.body))
    }
}

impl Request<'_> {
    pub(crate) fn may_see(&self, subject: &str) -> bool {
        self.may_read.is_none_or(|may_read| may_read(subject))
    }

    pub(crate) fn check_content_type(&self) -> Result<(), Error> {
        let has_body = matches!(self.method, "POST" | "PUT");
        let media_type = self.content_type.unwrap_or(UNTYPED).split(';').next().unwrap_or_default().trim();
        let mut known = ANSWER_TYPES.iter().chain(&[UNTYPED]);
        let is_known = media_type.is_empty() || known.any(|known| known.eq_ignore_ascii_case(media_type));
        if has_body && !is_known { Err(Error::wrong_media_type()) } else { Ok(()) }
    }

    /// The type that the client likes best, and among several the most exact.
    pub(crate) fn answer_type(&self) -> Result<&'static str, Error> {
        let accept = self.accept.filter(|accept| !accept.trim().is_empty()).unwrap_or("*/*");
        let mut best = None;
        for media_type in ANSWER_TYPES {
            let liked = liking(accept, media_type);
            if liked > best.map_or(0, |(_, liked)| liked) {
                best = Some((media_type, liked));
            }
        }
        best.map(|(media_type, _)| media_type).ok_or_else(Error::not_acceptable)
    }
}

/// How much an `Accept` header likes a type, from 0 to 1000: what the most exact of its ranges says.
fn liking(accept: &str, media_type: &str) -> u32 {
    let ranges = accept.split(',').filter_map(|range| {
        let mut parts = range.split(';').map(str::trim);
        let exactness = match parts.next()? {
            "*/*" | "*" => 1,
            "application/*" => 2,
            exact if exact.eq_ignore_ascii_case(media_type) => 3,
            _ => return None,
        };
        let quality = parts.find_map(|part| part.strip_prefix("q=")).map_or(Some(1.0), |quality| quality.parse().ok());
        let quality: f32 = quality?;
        // The header allows three digits.
        Some((exactness, (1..=1000_u16).rev().find(|step| f32::from(*step) <= quality * 1000.0).map_or(0, u32::from)))
    });
    ranges.max_by_key(|(exactness, _)| *exactness).map_or(0, |(_, liked)| liked)
}

/// A response, apart from the headers that every one has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The status of HTTP.
    pub status: u16,
    /// The header `Content-Type`; empty if there is no body.
    pub content_type: &'static str,
    /// Mostly JSON.
    pub body: String,
}

impl Response {
    /// What was asked for.
    pub(crate) fn json(body: String) -> Response {
        Response { status: 200, content_type: MEDIA_TYPE, body }
    }

    /// What is no JSON, whatever the client would like.
    pub(crate) fn text(body: String) -> Response {
        Response { status: 200, content_type: TEXT, body }
    }

    /// Done, and nothing to say.
    pub(crate) fn empty() -> Response {
        Response { status: 204, content_type: "", body: String::new() }
    }

    pub(crate) fn cluster_id(cluster_id: &str) -> Response {
        let mut clusters = Object::new();
        clusters.value("kafka-cluster", Quoted(cluster_id)).text("schema-registry-cluster", "schema-registry");
        let scope = Object::new().value("path", "[]").value("clusters", clusters.end()).end();
        Response::json(Object::new().value("scope", scope).end())
    }

    pub(crate) fn server_version() -> Response {
        let version = concat!("ottla-", env!("CARGO_PKG_VERSION"));
        Response::json(Object::new().text("version", version).text("commitId", "unknown").end())
    }

    pub(crate) fn of_type(self, media_type: &'static str) -> Response {
        if self.content_type == MEDIA_TYPE { Response { content_type: media_type, ..self } } else { self }
    }

    /// Whether this refuses a write that exceeds [`crate::MemoryLimits::growth_bytes`].
    pub fn is_over_memory_limit(&self) -> bool {
        self.status == 422 && self.body.starts_with(&format!(r#"{{"error_code":{OVER_MEMORY_LIMIT},"#))
    }

    /// For a record that the topic does not take.
    pub fn schema_too_large() -> Response {
        Error::too_large().into()
    }

    /// An error as all clients parse it. The broker says with it what only it can know: 50002 with 500 when a record was not
    /// committed in time, 50004 with 500 when nobody leads the partition, 40301 with 403 when the caller lacks a right.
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
    fn the_client_says_what_it_takes() {
        let vendor = "application/vnd.schemaregistry+json";
        for (accept, answered) in [
            (None, Some(MEDIA_TYPE)),
            (Some("*/*"), Some(MEDIA_TYPE)),
            (Some("text/html, application/json;q=0.9"), Some(JSON)),
            (Some("application/json, */*;q=0.5"), Some(JSON)),
            (Some("application/json, application/vnd.schemaregistry+json"), Some(vendor)),
            (Some("text/html"), None),
            (Some("application/json;q=0"), None),
        ] {
            assert_eq!(request("GET", accept, None).answer_type().ok(), answered, "{accept:?}");
        }
    }

    #[test]
    fn bodies_are_json_whatever_it_is_called() {
        for (content_type, is_taken) in [
            (None, true),
            (Some("application/json; charset=utf-8"), true),
            (Some("application/octet-stream"), true),
            (Some("text/plain"), false),
        ] {
            assert_eq!(request("POST", None, content_type).check_content_type().is_ok(), is_taken, "{content_type:?}");
            assert!(request("GET", None, content_type).check_content_type().is_ok());
        }
    }
}
