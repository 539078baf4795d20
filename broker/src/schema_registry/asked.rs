//! A request as brokers hand it on to each other, in Kafka's Envelope.

use bytes::Bytes;
use protocol::messages::EnvelopeResponse;
use registry::{MEDIA_TYPE, Request, Response};
use serde::{Deserialize, Serialize};

/// What a client asks of the Schema Registry. Every body there is text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Asked {
    pub(crate) method: String,
    /// Still percent-encoded, as the query is.
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) accept: Option<String>,
    pub(crate) content_type: Option<String>,
    pub(crate) accepts_unknown_properties: bool,
    pub(crate) body: String,
}

#[derive(Serialize, Deserialize)]
struct Answered {
    status: u16,
    content_type: String,
    body: String,
}

impl Asked {
    /// A GET request without a query.
    pub(crate) fn get(path: String) -> Asked {
        Asked {
            method: "GET".to_owned(),
            path,
            query: String::new(),
            accept: None,
            content_type: None,
            accepts_unknown_properties: false,
            body: String::new(),
        }
    }

    pub(super) fn request<'a>(&'a self, may_read: Option<&'a dyn Fn(&str) -> bool>) -> Request<'a> {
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

    /// For the broker that can answer it.
    pub(super) fn written(&self) -> Bytes {
        // Texts and numbers always have a form in JSON.
        serde_json::to_vec(self).unwrap_or_default().into()
    }

    /// The reverse of [`Asked::written`]; nothing if it is something else.
    pub(crate) fn read(written: &[u8]) -> Option<Asked> {
        serde_json::from_slice(written).ok()
    }

    /// Whether the answer can never be another, if there is one: ids stay with their schemas.
    pub(super) fn is_about_an_id(&self) -> bool {
        let id = self.path.strip_prefix("/schemas/ids/").unwrap_or_default();
        let id = id.strip_suffix("/schema").unwrap_or(id);
        self.method == "GET" && !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit())
    }
}

/// An answer on its way back.
pub(crate) fn response_data(response: &Response) -> Bytes {
    let Response { status, content_type, body } = response.clone();
    let answered = Answered { status, content_type: content_type.to_owned(), body };
    serde_json::to_vec(&answered).unwrap_or_default().into()
}

/// What another broker answered.
pub(super) fn response_of(envelope: EnvelopeResponse) -> Option<Response> {
    let answered: Answered = serde_json::from_slice(envelope.response_data.as_deref()?).ok()?;
    let types = [MEDIA_TYPE, "application/vnd.schemaregistry+json", "application/json", "text/plain", ""];
    let content_type = types.into_iter().find(|known| *known == answered.content_type).unwrap_or(MEDIA_TYPE);
    Some(Response { status: answered.status, content_type, body: answered.body })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(method: &str, path: &str) -> Asked {
        Asked {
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
    fn what_is_handed_on_is_what_was_asked() {
        let request = asked("POST", "/subjects/s/versions");
        assert_eq!(Asked::read(&request.written()), Some(request));
        assert_eq!(Asked::read(b""), None);
    }

    #[test]
    fn only_ids_have_one_answer_for_ever() {
        for path in ["/schemas/ids/7", "/schemas/ids/7/schema"] {
            assert!(asked("GET", path).is_about_an_id(), "{path}");
        }
        for path in ["/schemas/ids/7/versions", "/schemas/ids/", "/schemas/types", "/subjects"] {
            assert!(!asked("GET", path).is_about_an_id(), "{path}");
        }
    }
}
