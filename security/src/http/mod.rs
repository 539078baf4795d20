//! A blocking HTTP/1.1 client for JWKS and token endpoints, Schema Registries and Kafka Connect. It makes one
//! connection per request, and bounds the size of the response and the total time.
//!
//! This is the only module of the crate that opens sockets. Call it from a thread that may block.

mod blocking;
mod place;
mod proxy;
#[cfg(test)]
mod tests;

pub(crate) use place::percent_decoded;
pub use place::{HttpPlace, percent_encoded};
pub use proxy::HttpProxy;

use crate::exchange::shown;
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
pub struct HttpAnswer {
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
    pub answer_max_bytes: u64,
}

impl HttpLimits {
    /// The limits for key sets and tokens, which are a few kilobytes.
    pub(crate) const SMALL: HttpLimits = HttpLimits { timeout: Duration::from_secs(10), answer_max_bytes: 1 << 20 };
}

/// Sends a request to `place` and follows redirects.
///
/// A redirect never downgrades https to http. Only GET requests follow one to another origin, and without their
/// `Authorization` header. Other methods are repeated after 307 and 308, and become GET after 303.
///
/// # Errors
/// A message that starts with the URL.
pub fn ask(
    place: &HttpPlace,
    tls: Option<Arc<ClientConfig>>,
    request: HttpRequest<'_>,
    limits: HttpLimits,
) -> Result<HttpAnswer, String> {
    follow(place, tls, request, limits, &|_| true)
}

/// Like [`ask`], but follows only redirects to URLs below `place`. For requests that a broker makes on behalf of its
/// users, which must not reach anything that the operator has not configured.
pub fn ask_within(
    place: &HttpPlace,
    tls: Option<Arc<ClientConfig>>,
    request: HttpRequest<'_>,
    limits: HttpLimits,
) -> Result<HttpAnswer, String> {
    let is_below = |next: &HttpPlace| next.origin() == place.origin() && next.target.starts_with(&place.below("/"));
    follow(place, tls, request, limits, &is_below)
}

fn follow(
    place: &HttpPlace,
    tls: Option<Arc<ClientConfig>>,
    mut request: HttpRequest<'_>,
    limits: HttpLimits,
    is_allowed: &dyn Fn(&HttpPlace) -> bool,
) -> Result<HttpAnswer, String> {
    let client = Client { tls, deadline: Instant::now() + limits.timeout, max_bytes: limits.answer_max_bytes };
    let mut place = HttpPlace { target: request.target.to_owned(), ..place.clone() };
    let mut redirects = 0;
    loop {
        let (head, body) = client.send(&place, request)?.into_parts();
        let status = head.status.as_u16();
        let Some(location) = head.headers.get(header::LOCATION).filter(|_| head.status.is_redirection()) else {
            return Ok(HttpAnswer { status, body });
        };
        if status == 303 {
            request = HttpRequest { method: "GET", body: None, ..request };
        }
        let can_follow = |next: &HttpPlace| {
            let is_repeatable =
                request.method == "GET" || matches!(status, 307 | 308) && next.origin() == place.origin();
            redirects < REDIRECTS_MAX && is_repeatable && (client.tls.is_some() || !next.is_tls)
        };
        let Some(next) = place.resolve(location.as_bytes()).filter(can_follow).filter(is_allowed) else {
            let location = shown(&String::from_utf8_lossy(location.as_bytes()));
            return Err(format!("{}: redirected to {location}: use that URL instead", place.url));
        };
        if next.origin() != place.origin() {
            request.authorization = None;
        }
        place = next;
        redirects += 1;
    }
}

/// Sends a GET request for `place` without credentials. Errors are as for [`ask`].
pub(crate) fn get_public(
    place: &HttpPlace,
    tls: Option<&Arc<ClientConfig>>,
    limits: HttpLimits,
) -> Result<HttpAnswer, String> {
    let request = HttpRequest { method: "GET", target: &place.target, authorization: None, body: None };
    ask(place, tls.cloned(), request, limits)
}

/// The state shared by a request and its redirects.
struct Client {
    tls: Option<Arc<ClientConfig>>,
    deadline: Instant,
    max_bytes: u64,
}

impl Client {
    /// Sends one request for the target of `place`, on a new connection.
    fn send(&self, place: &HttpPlace, request: HttpRequest<'_>) -> Result<Response<Vec<u8>>, String> {
        let proxy = HttpProxy::of(place, &|name| std::env::var(name).ok());
        let proxy = proxy.map_err(|problem| format!("{}: {problem}", place.url))?;
        self.exchange(place, proxy.as_ref(), request).map_err(|error| match &proxy {
            None => format!("{}: {}", place.url, explained(&error)),
            Some(proxy) => format!("{}: {} (through the proxy {proxy})", place.url, explained(&error)),
        })
    }

    fn exchange(
        &self,
        place: &HttpPlace,
        proxy: Option<&HttpProxy>,
        request: HttpRequest<'_>,
    ) -> io::Result<Response<Vec<u8>>> {
        let address = proxy.map_or((place.host.as_str(), place.port), |proxy| (proxy.host.as_str(), proxy.port));
        if !place.is_tls {
            let request = build(place, proxy, request)?;
            return blocking::exchange(&mut connect(address, self.deadline)?, request, self.max_bytes);
        }
        let config = self.tls.clone().ok_or_else(|| io::Error::other("TLS is not configured for this URL"))?;
        let name = ServerName::try_from(place.host.clone()).map_err(|_| io::Error::other("invalid host name"))?;
        let session = ClientConnection::new(config, name).map_err(io::Error::other)?;
        let mut socket = connect(address, self.deadline)?;
        if let Some(proxy) = proxy {
            open_tunnel(&mut socket, place, proxy)?;
        }
        blocking::exchange(&mut StreamOwned::new(session, socket), build(place, None, request)?, self.max_bytes)
    }
}

/// Describes an I/O error, explaining any TLS error that it wraps.
fn explained(error: &io::Error) -> String {
    let refused = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>());
    // The peer here is an HTTP server, not a broker.
    let told = |refused| explain_tls(refused).replace("the broker's certificate", "its certificate");
    refused.map_or_else(|| error.to_string(), told)
}

/// With a `proxy`, builds the form that a forward proxy expects: an absolute URL, and the proxy's credentials.
fn build(place: &HttpPlace, proxy: Option<&HttpProxy>, request: HttpRequest<'_>) -> io::Result<Request<String>> {
    let origin = proxy.map(|_| place.origin()).unwrap_or_default();
    let mut builder = Request::builder()
        .method(request.method)
        .uri(format!("{origin}{}", place.target))
        .header(header::HOST, place.authority())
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

/// Asks the proxy at the other end of `socket` to connect it to `place`.
fn open_tunnel(socket: &mut Timed, place: &HttpPlace, proxy: &HttpProxy) -> io::Result<()> {
    let authority = format!("{}:{}", place.url_host(), place.port);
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

fn connect(address: (&str, u16), deadline: Instant) -> io::Result<Timed> {
    let mut last = io::Error::new(io::ErrorKind::NotFound, "cannot resolve the host");
    for address in address.to_socket_addrs()?.take(ADDRESSES_MAX) {
        match TcpStream::connect_timeout(&address, left(deadline)? / 2) {
            Ok(socket) => return Ok(Timed { socket, deadline }),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(io::Error::new(io::ErrorKind::TimedOut, "the request timed out")) } else { Ok(left) }
}

/// A socket with one deadline for all its reads and writes.
struct Timed {
    socket: TcpStream,
    deadline: Instant,
}

impl Read for Timed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.socket.set_read_timeout(Some(left(self.deadline)?))?;
        self.socket.read(buffer).map_err(late)
    }
}

impl Write for Timed {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(Some(left(self.deadline)?))?;
        self.socket.write(buffer).map_err(late)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Converts `WouldBlock`, which is how the OS reports a socket timeout, to `TimedOut`.
fn late(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::WouldBlock {
        return error;
    }
    io::Error::new(io::ErrorKind::TimedOut, "the request timed out")
}
