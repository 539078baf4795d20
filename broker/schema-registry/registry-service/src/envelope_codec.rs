//! Serializes registry requests and responses for forwarding between brokers in Kafka's Envelope API.

use bytes::Bytes;
use protocol::messages::EnvelopeResponse;
use registry::{MEDIA_TYPE, Request, Response};
use serde::{Deserialize, Serialize};

/// An HTTP request to the Schema Registry. Every body in the registry's API is text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RawRequest {
    pub method: String,
    /// The path and query are still percent-encoded.
    pub path: String,
    pub query: String,
    pub accept: Option<String>,
    pub content_type: Option<String>,
    pub accepts_unknown_properties: bool,
    pub body: String,
}

#[derive(Serialize, Deserialize)]
struct ForwardedResponse {
    status: u16,
    content_type: String,
    body: String,
}

impl RawRequest {
    /// A GET request without a query.
    pub fn get(path: String) -> RawRequest {
        RawRequest {
            method: "GET".to_owned(),
            path,
            query: String::new(),
            accept: None,
            content_type: None,
            accepts_unknown_properties: false,
            body: String::new(),
        }
    }

    pub(super) fn as_request<'a>(&'a self, may_read: Option<&'a dyn Fn(&str) -> bool>) -> Request<'a> {
        Request {
            method: &self.method,
            path: &self.path,
            query: &self.query,
            accept: self.accept.as_deref(),
            content_type: self.content_type.as_deref(),
            accepts_unknown_properties: self.accepts_unknown_properties,
            body: self.body.as_bytes(),
            may_read,
        }
    }

    /// Serializes the request for forwarding.
    pub(super) fn encode(&self) -> Bytes {
        // Serializing strings and numbers cannot fail.
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// The inverse of [`RawRequest::encode`]. Returns `None` for any other data.
    pub fn decode(bytes: &[u8]) -> Option<RawRequest> {
        serde_json::from_slice(bytes).ok()
    }

    /// Whether this is a lookup by schema id. A successful response never changes, because ids are never reassigned.
    pub(super) fn is_id_lookup(&self) -> bool {
        let id = self.path.strip_prefix("/schemas/ids/").unwrap_or_default();
        let id = id.strip_suffix("/schema").unwrap_or(id);
        self.method == "GET" && !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit())
    }
}

/// Serializes the response to a forwarded request.
pub fn encode_response(response: &Response) -> Bytes {
    let Response { status, content_type, body } = response.clone();
    let forwarded = ForwardedResponse { status, content_type: content_type.to_owned(), body };
    serde_json::to_vec(&forwarded).unwrap_or_default().into()
}

/// Parses another broker's response to a forwarded request.
pub(super) fn decode_response(envelope: EnvelopeResponse) -> Option<Response> {
    let forwarded: ForwardedResponse = serde_json::from_slice(envelope.response_data.as_deref()?).ok()?;
    let types = [MEDIA_TYPE, "application/vnd.schemaregistry+json", "application/json", "text/plain", ""];
    let content_type = types.into_iter().find(|known| *known == forwarded.content_type).unwrap_or(MEDIA_TYPE);
    Some(Response { status: forwarded.status, content_type, body: forwarded.body })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn raw_request(method: &str, path: &str) -> RawRequest {
        RawRequest {
            method: method.to_owned(),
            path: path.to_owned(),
            query: "subject=a%2Fb".to_owned(),
            accept: None,
            content_type: Some("application/json".to_owned()),
            accepts_unknown_properties: true,
            body: "{\"schema\":\"\\u0000é\"}".to_owned(),
        }
    }

    #[test]
    fn forwarded_request_round_trips() {
        let request = raw_request("POST", "/subjects/s/versions");
        assert_eq!(RawRequest::decode(&request.encode()), Some(request));
        assert_eq!(RawRequest::decode(b""), None);
    }

    #[test]
    fn only_schema_id_paths_are_id_lookups() {
        for path in ["/schemas/ids/7", "/schemas/ids/7/schema"] {
            assert!(raw_request("GET", path).is_id_lookup(), "{path}");
        }
        for path in ["/schemas/ids/7/versions", "/schemas/ids/", "/schemas/types", "/subjects"] {
            assert!(!raw_request("GET", path).is_id_lookup(), "{path}");
        }
    }
}
