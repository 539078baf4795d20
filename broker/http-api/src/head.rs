//! The head of an HTTP request: its request line and headers, exposed as strings.

use hyper::body::Body;
use hyper::header::HeaderValue;
use hyper::http::request::Parts;
use hyper::{Request, Version};

/// A request without its body.
#[derive(Debug)]
pub(super) struct RequestHead {
    parts: Parts,
    has_body: bool,
}

impl RequestHead {
    /// Separates the head from the body. Header values that are not UTF-8 are decoded as Latin-1, HTTP's historical charset.
    pub(super) fn split<B: Body>(request: Request<B>) -> (RequestHead, B) {
        let (mut parts, body) = request.into_parts();
        for value in parts.headers.values_mut().filter(|value| std::str::from_utf8(value.as_bytes()).is_err()) {
            let text: String = value.as_bytes().iter().copied().map(char::from).collect();
            if let Ok(decoded) = HeaderValue::from_bytes(text.as_bytes()) {
                *value = decoded;
            }
        }
        (RequestHead { parts, has_body: !body.is_end_stream() }, body)
    }

    pub(super) fn method(&self) -> &str {
        self.parts.method.as_str()
    }

    /// Whether the method is GET or HEAD, which change nothing.
    pub(super) fn is_read_only(&self) -> bool {
        ["GET", "HEAD"].contains(&self.method())
    }

    /// Returns the path, still percent-encoded.
    pub(super) fn path(&self) -> &str {
        self.parts.uri.path()
    }

    /// Returns the query, still percent-encoded, or an empty string.
    pub(super) fn query(&self) -> &str {
        self.parts.uri.query().unwrap_or_default()
    }

    /// The host and optional port that the client addressed. An absolute URL in the request line overrides the `Host`
    /// header.
    pub(super) fn host(&self) -> Option<&str> {
        self.parts.uri.authority().map(|authority| authority.as_str()).or_else(|| self.header("host"))
    }

    /// Whether the request has one `Host` header, which only HTTP/1.0 may omit (RFC 9112, section 3.2).
    pub(super) fn has_valid_host(&self) -> bool {
        match self.parts.headers.get_all("host").iter().count() {
            0 => self.parts.version < Version::HTTP_11,
            count => count == 1,
        }
    }

    /// Returns the first header with this name, ignoring case.
    pub(super) fn header(&self, name: &str) -> Option<&str> {
        std::str::from_utf8(self.parts.headers.get(name)?.as_bytes()).ok()
    }

    pub(super) fn has_body(&self) -> bool {
        self.has_body
    }

    /// Whether a proxy has declared that it forwards the request for another client.
    pub(super) fn is_forwarded(&self) -> bool {
        ["forwarded", "x-forwarded-for", "x-real-ip"].iter().any(|name| self.header(name).is_some())
    }
}

#[cfg(test)]
impl RequestHead {
    /// Builds a head from `METHOD; Name: value; Name: value`. A `Content-Length` header gives it a body.
    pub(super) fn parse(text: &str) -> RequestHead {
        let mut lines = text.split("; ");
        let request = Request::builder().method(lines.next().unwrap());
        let headers = lines.map(|line| line.split_once(": ").unwrap());
        let request = headers.fold(request, |request, (name, value)| request.header(name, value));
        RequestHead::split(request.body("x".repeat(usize::from(text.contains("Content-Length")))).unwrap()).0
    }
}
