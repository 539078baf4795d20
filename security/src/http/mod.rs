//! A blocking HTTP/1.1 client for JWKS and token endpoints, Schema Registries and Kafka Connect. It makes one
//! connection per request, and bounds the size of the response and the total time.
//!
//! This is the only module of the crate that opens sockets. Call it from a thread that may block.

mod blocking;
mod proxy;
#[cfg(test)]
mod tests;
mod url;

pub use proxy::HttpProxy;
pub(crate) use url::percent_decoded;
pub use url::{HttpUrl, percent_encoded};

use crate::escape::sanitize_for_log;
use crate::{Secret, base64, explain_tls};
use hyper::header::{self, HeaderValue};
use hyper::{Request, Response};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::time::{Duration, Instant};

const REDIRECTS_MAX: usize = 3;
/// The number of resolved addresses to try, since some may be unreachable.
const ADDRESSES_MAX: usize = 4;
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
    pub authorization: Option<&'a Secret>,
    /// The media type and the body.
    pub body: Option<(&'a str, &'a str)>,
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The body, with any chunked encoding removed.
    pub body: Vec<u8>,
}

/// Builds a Basic `Authorization` header value from `name:password`.
pub fn basic_authorization(user_info: &str) -> Secret {
    Secret::new(format!("Basic {}", base64::encode(user_info.as_bytes())))
}

/// The time and size limits of a request.
#[derive(Clone, Copy, Debug)]
pub struct HttpLimits {
    /// The total timeout, including redirects.
    pub timeout: Duration,
    /// The maximum response size, including headers.
    pub response_max_bytes: u64,
}

impl HttpLimits {
    /// The limits for key sets and tokens, which are a few kilobytes.
    pub(crate) const SMALL: HttpLimits = HttpLimits { timeout: Duration::from_secs(10), response_max_bytes: 1 << 20 };
}

/// Sends a request to `url` and follows redirects.
///
/// A redirect never downgrades https to http. Only GET requests follow one to another origin, and without their
/// `Authorization` header. Other methods are repeated after 307 and 308, and become GET after 303.
///
/// # Errors
/// A message that starts with the URL.
pub fn http_request(
    url: &HttpUrl,
    tls: Option<Arc<ClientConfig>>,
    request: HttpRequest<'_>,
    limits: HttpLimits,
) -> Result<HttpResponse, String> {
    send_following_redirects(url, tls, request, limits, &|_| true)
}

/// Like [`http_request`], but follows only redirects to URLs below `url`. For requests that a broker makes on behalf of its
/// users, which must not reach anything that the operator has not configured.
pub fn http_request_within(
    url: &HttpUrl,
    tls: Option<Arc<ClientConfig>>,
    request: HttpRequest<'_>,
    limits: HttpLimits,
) -> Result<HttpResponse, String> {
    let is_below = |next: &HttpUrl| next.origin() == url.origin() && next.target.starts_with(&url.join_path("/"));
    send_following_redirects(url, tls, request, limits, &is_below)
}

fn send_following_redirects(
    url: &HttpUrl,
    tls: Option<Arc<ClientConfig>>,
    mut request: HttpRequest<'_>,
    limits: HttpLimits,
    is_allowed: &dyn Fn(&HttpUrl) -> bool,
) -> Result<HttpResponse, String> {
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
            let location = sanitize_for_log(&String::from_utf8_lossy(location.as_bytes()));
            return Err(format!("{}: redirected to {location}: use that URL instead", url.text));
        };
        if next.origin() != url.origin() {
            request.authorization = None;
        }
        url = next;
        redirects += 1;
    }
}

/// Sends a GET request for `url` without credentials. Errors are as for [`http_request`].
pub(crate) fn get_public(
    url: &HttpUrl,
    tls: Option<&Arc<ClientConfig>>,
    limits: HttpLimits,
) -> Result<HttpResponse, String> {
    let request = HttpRequest { method: "GET", target: &url.target, authorization: None, body: None };
    http_request(url, tls.cloned(), request, limits)
}

/// The state shared by a request and its redirects.
struct Client {
    tls: Option<Arc<ClientConfig>>,
    deadline: Instant,
    max_bytes: u64,
}

impl Client {
    /// Sends one request for the target of `url`, on a new connection.
    fn send(&self, url: &HttpUrl, request: HttpRequest<'_>) -> Result<Response<Vec<u8>>, String> {
        let proxy = HttpProxy::for_url(url, &|name| std::env::var(name).ok());
        let proxy = proxy.map_err(|problem| format!("{}: {problem}", url.text))?;
        self.exchange(url, proxy.as_ref(), request).map_err(|error| match &proxy {
            None => format!("{}: {}", url.text, describe_io_error(&error)),
            Some(proxy) => format!("{}: {} (through the proxy {proxy})", url.text, describe_io_error(&error)),
        })
    }

    fn exchange(
        &self,
        url: &HttpUrl,
        proxy: Option<&HttpProxy>,
        request: HttpRequest<'_>,
    ) -> io::Result<Response<Vec<u8>>> {
        let address = proxy.map_or((url.host.as_str(), url.port), |proxy| (proxy.host.as_str(), proxy.port));
        if !url.is_tls {
            let request = build(url, proxy, request)?;
            return blocking::exchange(&mut connect(address, self.deadline)?, request, self.max_bytes);
        }
        let config = self.tls.clone().ok_or_else(|| io::Error::other("TLS is not configured for this URL"))?;
        let name = ServerName::try_from(url.host.clone()).map_err(|_| io::Error::other("invalid host name"))?;
        let session = ClientConnection::new(config, name).map_err(io::Error::other)?;
        let mut socket = connect(address, self.deadline)?;
        if let Some(proxy) = proxy {
            open_tunnel(&mut socket, url, proxy)?;
        }
        blocking::exchange(&mut StreamOwned::new(session, socket), build(url, None, request)?, self.max_bytes)
    }
}

/// Describes an I/O error, explaining any TLS error that it wraps.
fn describe_io_error(error: &io::Error) -> String {
    let tls_error = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    // The peer here is an HTTP server, not a broker.
    let describe = |tls_error| explain_tls(tls_error).replace("the broker's certificate", "its certificate");
    tls_error.map_or_else(|| error.to_string(), describe)
}

/// With a `proxy`, builds the form that a forward proxy expects: an absolute URL, and the proxy's credentials.
fn build(url: &HttpUrl, proxy: Option<&HttpProxy>, request: HttpRequest<'_>) -> io::Result<Request<String>> {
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

fn connect(address: (&str, u16), deadline: Instant) -> io::Result<DeadlineSocket> {
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "cannot resolve the host");
    for address in address.to_socket_addrs()?.take(ADDRESSES_MAX) {
        match TcpStream::connect_timeout(&address, time_left(deadline)? / 2) {
            Ok(socket) => return Ok(DeadlineSocket { socket, deadline }),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

fn time_left(deadline: Instant) -> io::Result<Duration> {
    let remaining = deadline.saturating_duration_since(Instant::now());
    if remaining.is_zero() {
        Err(io::Error::new(io::ErrorKind::TimedOut, "the request timed out"))
    } else {
        Ok(remaining)
    }
}

/// A socket with one deadline for all its reads and writes.
struct DeadlineSocket {
    socket: TcpStream,
    deadline: Instant,
}

impl Read for DeadlineSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(time_left(self.deadline)?))?;
        self.socket.read(buffer).map_err(map_timeout)
    }
}

impl Write for DeadlineSocket {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(Some(time_left(self.deadline)?))?;
        self.socket.write(buffer).map_err(map_timeout)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Converts `WouldBlock`, which is how the OS reports a socket timeout, to `TimedOut`.
fn map_timeout(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::WouldBlock {
        return error;
    }
    io::Error::new(io::ErrorKind::TimedOut, "the request timed out")
}
