//! Sends requests, directly or through a proxy, and decides which redirects to follow.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::header::{self, HeaderValue};
use hyper::{Request, Response};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::http_url::without_credentials;
use crate::proxy_selection::proxy_for;
use crate::socket::{DeadlineSocket, connect};
use crate::{Authorization, HttpError, HttpProxy, HttpUrl, blocking};

const REDIRECTS_MAX: usize = 3;
/// The maximum number of characters of a rejected redirect's `Location` that an error message shows.
const LOCATION_MAX_CHARS: usize = 100;
/// Limit for a proxy's response to CONNECT.
const TUNNEL_RESPONSE_MAX_BYTES: u64 = 64 << 10;

/// An HTTP request.
#[derive(Clone, Copy, Debug)]
pub struct HttpRequest<'a> {
    /// `GET`, `POST`, `PUT`, `DELETE`
    pub method: &'a str,
    /// Path and query, percent-encoded.
    pub target: &'a str,
    /// The value of the `Authorization` header.
    pub authorization: Option<&'a Authorization>,
    /// The request's `Content-Type` and its body.
    pub body: Option<(&'a str, &'a str)>,
}

impl<'a> HttpRequest<'a> {
    /// A GET request without credentials.
    pub fn get(target: &'a str) -> HttpRequest<'a> {
        HttpRequest { method: "GET", target, authorization: None, body: None }
    }
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The body, with any chunked encoding removed.
    pub body: Vec<u8>,
}

/// What a request needs to reach an https URL.
#[derive(Clone, Debug)]
pub struct HttpTls {
    /// The trust store and the client certificate.
    pub config: Arc<ClientConfig>,
    /// Turns a TLS error into a message with a remedy. The caller supplies it, because the remedy depends on how
    /// `config` was built.
    pub explain: fn(&rustls::Error) -> String,
}

/// The time and size limits of a request.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// The total timeout, including redirects.
    pub timeout: Duration,
    /// The maximum response size, including headers.
    pub response_max_bytes: u64,
}

/// Sends a request to `url` and follows redirects.
///
/// A redirect never downgrades https to http. Only a GET request follows a redirect to another origin, and it then
/// drops its `Authorization` header. Other methods are repeated after status 307 and 308, and become GET after 303.
///
/// # Errors
/// If there is no final response. A response with an error status is not an error.
pub fn http_request(
    url: &HttpUrl,
    tls: Option<HttpTls>,
    request: HttpRequest<'_>,
    limits: HttpLimits,
) -> Result<HttpResponse, HttpError> {
    send_following_redirects(url, tls, request, limits, &|_| true)
}

/// Like [`http_request`], but follows only redirects that stay under the origin and path of `url`. Use it for requests
/// that a broker makes on behalf of its users, which must reach only URLs that the operator has configured.
pub fn http_request_within(
    url: &HttpUrl,
    tls: Option<HttpTls>,
    request: HttpRequest<'_>,
    limits: HttpLimits,
) -> Result<HttpResponse, HttpError> {
    let is_below = |next: &HttpUrl| next.origin() == url.origin() && next.target.starts_with(&url.join_path("/"));
    send_following_redirects(url, tls, request, limits, &is_below)
}

fn send_following_redirects(
    url: &HttpUrl,
    tls: Option<HttpTls>,
    mut request: HttpRequest<'_>,
    limits: HttpLimits,
    is_allowed: &dyn Fn(&HttpUrl) -> bool,
) -> Result<HttpResponse, HttpError> {
    let client = Client { tls, deadline: Instant::now() + limits.timeout, max_bytes: limits.response_max_bytes };
    let mut url = HttpUrl { target: request.target.to_owned(), ..url.clone() };
    let mut redirects = 0;
    loop {
        let (head, body) = client.send(&url, request)?.into_parts();
        let status = head.status.as_u16();
        let Some(location) = head.headers.get(header::LOCATION).filter(|_| head.status.is_redirection()) else {
            return Ok(HttpResponse { status, body });
        };
        if status == 303 {
            request = HttpRequest { method: "GET", body: None, ..request };
        }
        let can_follow = |next: &HttpUrl| {
            let is_repeatable = request.method == "GET" || matches!(status, 307 | 308) && next.origin() == url.origin();
            redirects < REDIRECTS_MAX && is_repeatable && (client.tls.is_some() || !next.is_tls)
        };
        let Some(next) = url.resolve(location.as_bytes()).filter(can_follow).filter(is_allowed) else {
            return Err(HttpError::Redirect { url: url.text, location: printable_location(location) });
        };
        if next.origin() != url.origin() {
            request.authorization = None;
        }
        url = next;
        redirects += 1;
    }
}

/// The state shared by a request and its redirects.
struct Client {
    tls: Option<HttpTls>,
    deadline: Instant,
    max_bytes: u64,
}

impl Client {
    /// Sends one request for the target of `url`, on a new connection.
    fn send(&self, url: &HttpUrl, request: HttpRequest<'_>) -> Result<Response<Vec<u8>>, HttpError> {
        let proxy = proxy_for(url, &|name| std::env::var(name).ok());
        let proxy = proxy.map_err(|reason| HttpError::InvalidProxy { url: url.text.clone(), reason })?;
        self.exchange(url, proxy.as_ref(), request).map_err(|error| self.classify(&error, url, proxy.as_ref()))
    }

    /// Separates TLS failures, which rustls wraps in I/O errors, from the others.
    fn classify(&self, error: &io::Error, url: &HttpUrl, proxy: Option<&HttpProxy>) -> HttpError {
        let url = url.text.clone();
        let route = proxy.map(|proxy| format!(" (through the proxy {proxy})")).unwrap_or_default();
        match (error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()), &self.tls) {
            (Some(error), Some(tls)) => {
                HttpError::Tls { url, reason: (tls.explain)(error) + &route, error: Box::new(error.clone()) }
            }
            _ => HttpError::Io { url, reason: format!("{error}{route}") },
        }
    }

    fn exchange(
        &self,
        url: &HttpUrl,
        proxy: Option<&HttpProxy>,
        request: HttpRequest<'_>,
    ) -> io::Result<Response<Vec<u8>>> {
        let (host, port) = proxy.map_or((url.host.as_str(), url.port), |proxy| (proxy.host.as_str(), proxy.port));
        if !url.is_tls {
            let request = build_request(url, proxy, request)?;
            return blocking::exchange(&mut connect(host, port, self.deadline)?, request, self.max_bytes);
        }
        let tls = self.tls.as_ref().ok_or_else(|| io::Error::other("TLS is not configured for this URL"))?;
        let name = ServerName::try_from(url.host.clone()).map_err(|_| io::Error::other("invalid host name"))?;
        let session = ClientConnection::new(Arc::clone(&tls.config), name).map_err(io::Error::other)?;
        let mut socket = connect(host, port, self.deadline)?;
        if let Some(proxy) = proxy {
            open_tunnel(&mut socket, url, proxy)?;
        }
        blocking::exchange(&mut StreamOwned::new(session, socket), build_request(url, None, request)?, self.max_bytes)
    }
}

/// Escapes and truncates a `Location` header for an error message, because the header is untrusted input.
fn printable_location(location: &HeaderValue) -> String {
    let location = without_credentials(&String::from_utf8_lossy(location.as_bytes()));
    let shown: String = location.chars().take(LOCATION_MAX_CHARS).collect();
    format!("{}{}", shown.escape_debug(), if shown.len() < location.len() { "…" } else { "" })
}

/// Builds the request for hyper. With a `proxy`, it has the form that a forward proxy expects: an absolute URL, and the
/// proxy's credentials.
fn build_request(url: &HttpUrl, proxy: Option<&HttpProxy>, request: HttpRequest<'_>) -> io::Result<Request<String>> {
    let origin = proxy.map(|_| url.origin()).unwrap_or_default();
    let mut builder = Request::builder()
        .method(request.method)
        .uri(format!("{origin}{}", url.target))
        .header(header::HOST, url.authority())
        .header(header::USER_AGENT, "ottla")
        .header(header::ACCEPT, "application/json")
        .header(header::CACHE_CONTROL, "no-cache")
        .header(header::CONNECTION, "close");
    if let Some(credentials) = request.authorization {
        builder = builder.header(header::AUTHORIZATION, credentials.reveal());
    }
    if let Some(credentials) = proxy.and_then(|proxy| proxy.authorization.as_ref()) {
        builder = builder.header(header::PROXY_AUTHORIZATION, credentials.reveal());
    }
    if let Some((media_type, body)) = request.body {
        builder = builder.header(header::CONTENT_TYPE, media_type);
        builder = builder.header(header::CONTENT_LENGTH, HeaderValue::from(body.len()));
    }
    builder.body(request.body.map(|(_, body)| body.to_owned()).unwrap_or_default()).map_err(io::Error::other)
}

/// Asks the proxy at the other end of `socket` to connect it to `url`.
fn open_tunnel(socket: &mut DeadlineSocket, url: &HttpUrl, proxy: &HttpProxy) -> io::Result<()> {
    let authority = format!("{}:{}", url.url_host(), url.port);
    let mut builder = Request::connect(authority.as_str()).header(header::HOST, authority.as_str());
    if let Some(credentials) = &proxy.authorization {
        builder = builder.header(header::PROXY_AUTHORIZATION, credentials.reveal());
    }
    let request = builder.body(String::new()).map_err(io::Error::other)?;
    match blocking::exchange(socket, request, TUNNEL_RESPONSE_MAX_BYTES)?.status() {
        status if status.is_success() => Ok(()),
        status => Err(io::Error::other(format!("CONNECT was refused with status {status}"))),
    }
}
