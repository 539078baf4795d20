//! The HTTP/1.1 transport of `object_store`, with a pool of idle connections.
//!
//! A request drives its own connection, with no background task. Dropping a request that has stalled therefore closes
//! the socket and frees the payload at once, even if the server has stopped reading.

use std::fmt;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures_util::FutureExt;
use futures_util::future::{Either, select};
use http_body_util::BodyExt;
use hyper::body::Body;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_LENGTH, HOST, HeaderValue, USER_AGENT};
use hyper::http::response::Parts;
use hyper::{Method, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};

use super::Environment;
use super::dialer::{Dialer, Socket};
use super::failures::Rejection;
use crate::BucketError;

const MAX_IDLE_CONNECTIONS: usize = 8;
/// S3 closes idle connections after about 20 seconds, and NAT gateways drop them silently.
const MAX_IDLE_TIME: Duration = Duration::from_secs(15);
const BUFFER_BYTES: usize = 128 << 10;
/// The limit for listings, credentials and errors. A page of 1,000 keys of the maximum length fits.
const MAX_DOCUMENT_BYTES: u64 = 4 << 20;
/// The most that is allocated before the data arrives.
const MAX_PREALLOCATED_BYTES: u64 = 64 << 20;

/// A request extension that marks a ranged read.
#[derive(Clone, Copy)]
pub(super) struct ObjectRead {
    pub(super) max_bytes: u64,
}

/// A request extension that marks a listing.
#[derive(Clone, Copy)]
pub(super) struct Listing;

#[derive(Clone)]
pub(super) struct Transport {
    dialer: Arc<Dialer>,
    idle: Arc<Mutex<Vec<Connection>>>,
    /// False for requests that carry a web identity token.
    allows_http: bool,
}

struct Connection {
    origin: String,
    sender: http1::SendRequest<HttpRequestBody>,
    driver: http1::Connection<TokioIo<Box<dyn Socket>>, HttpRequestBody>,
    last_used: Instant,
}

impl Transport {
    pub(super) fn new(environment: &Environment<'_>, ca_variables: &[&'static str]) -> Transport {
        Transport { dialer: Arc::new(Dialer::new(environment, ca_variables)), idle: Arc::default(), allows_http: true }
    }

    async fn send(&self, request: HttpRequest, server: &str) -> Result<(Parts, Vec<u8>), BucketError> {
        let mut connection = self.connection(request.uri(), server).await?;
        let response = {
            let exchange = pin!(exchange(&mut connection.sender, request, server));
            match select(exchange, &mut connection.driver).await {
                Either::Left((response, _)) => response?,
                Either::Right((_, exchange)) => {
                    // Dropping the finished driver fails a request that it never started.
                    drop(connection.driver);
                    return exchange.await;
                }
            }
        };
        // After an early error response, the connection may still hold an unsent payload.
        if response.0.status.is_success() {
            let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
            if idle.len() < MAX_IDLE_CONNECTIONS {
                idle.push(Connection { last_used: Instant::now(), ..connection });
            }
        }
        Ok(response)
    }

    async fn connection(&self, uri: &Uri, server: &str) -> Result<Connection, BucketError> {
        let scheme = uri.scheme_str().unwrap_or_default();
        if scheme != "https" && !self.allows_http {
            return Err(BucketError::config(format!("cannot send a token to {server} in plain text: use https://")));
        }
        let origin = format!("{scheme}://{server}");
        while let Some(mut connection) = self.take_idle(&origin) {
            // One poll detects a connection that the server has closed.
            if (&mut connection.driver).now_or_never().is_none() && connection.sender.is_ready() {
                return Ok(connection);
            }
        }
        let socket = TokioIo::new(self.dialer.connect(uri, server).await?);
        // Without vectored writes, hyper would copy the payload into its own buffer.
        let handshake = http1::Builder::new().writev(true).max_buf_size(BUFFER_BYTES).handshake(socket).await;
        let (sender, driver) = handshake.map_err(|error| interrupted(server, &error))?;
        Ok(Connection { origin, sender, driver, last_used: Instant::now() })
    }

    fn take_idle(&self, origin: &str) -> Option<Connection> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        idle.retain(|connection| connection.last_used.elapsed() < MAX_IDLE_TIME);
        let index = idle.iter().rposition(|connection| connection.origin == origin)?;
        Some(idle.remove(index))
    }
}

/// Sends the request and reads the whole response.
async fn exchange(
    sender: &mut http1::SendRequest<HttpRequestBody>,
    mut request: HttpRequest,
    server: &str,
) -> Result<(Parts, Vec<u8>), BucketError> {
    let read = request.extensions().get::<ObjectRead>().copied();
    let expects_listing = request.extensions().get::<Listing>().is_some();
    prepare(&mut request, server);
    let (mut head, mut body) =
        sender.send_request(request).await.map_err(|error| interrupted(server, &error))?.into_parts();
    if read.is_some() && head.status.is_success() && body.is_end_stream() {
        // Some stores ignore the range if the object is empty.
        head.status = StatusCode::RANGE_NOT_SATISFIABLE;
    }
    let max_bytes = read.filter(|_| head.status.is_success()).map_or(MAX_DOCUMENT_BYTES, |read| read.max_bytes);
    let mut bytes = Vec::with_capacity(body.size_hint().lower().min(max_bytes).min(MAX_PREALLOCATED_BYTES) as usize);
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame.map_err(|error| interrupted(server, &error))?.into_data() else { continue };
        if (bytes.len() + data.len()) as u64 > max_bytes {
            return Err(BucketError::config(format!(
                "{server} sent more data than requested: check that the endpoint is an object store"
            )));
        }
        bytes.extend_from_slice(&data);
    }
    if expects_listing && head.status.is_success() && !is_listing(&bytes) {
        return Err(BucketError::config(format!(
            "{server} sent no listing: check that the endpoint is an object store"
        )));
    }
    Ok((head, bytes))
}

/// `object_store` ignores the root element, so it would read a web page as the listing of an empty bucket.
fn is_listing(body: &[u8]) -> bool {
    let start = String::from_utf8_lossy(&body[..body.len().min(1024)]);
    ["ListBucket", "ListObjects", "EnumerationResults"].iter().any(|root| start.contains(root))
}

/// Converts the request to origin form and adds the headers that `object_store` leaves to its transport.
fn prepare(request: &mut HttpRequest, server: &str) {
    let query = request.uri().query().map(|query| format!("?{query}")).unwrap_or_default();
    if let Ok(target) = format!("{}{query}", request.uri().path()).parse() {
        *request.uri_mut() = target;
    }
    if matches!(*request.method(), Method::PUT | Method::POST) {
        let length = request.body().content_length();
        request.headers_mut().entry(CONTENT_LENGTH).or_insert(length.into());
    }
    if let Ok(host) = HeaderValue::from_str(server) {
        request.headers_mut().entry(HOST).or_insert(host);
    }
    let agent = HeaderValue::from_static(concat!("ottla/", env!("CARGO_PKG_VERSION")));
    request.headers_mut().entry(USER_AGENT).or_insert(agent);
}

fn interrupted(server: &str, error: &hyper::Error) -> BucketError {
    if error.is_parse() {
        return BucketError::config(format!(
            "{server} did not respond with HTTP: check the endpoint's scheme and port"
        ));
    }
    BucketError::unavailable(format!("the connection to {server} was lost: check the store and the network"))
}

#[async_trait]
impl HttpService for Transport {
    /// Returns an error response as a `Rejection`, because `object_store` keeps its own status errors private.
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let port = request.uri().port().map(|port| format!(":{port}")).unwrap_or_default();
        let server = format!("{}{port}", request.uri().host().unwrap_or_default());
        match self.send(request, &server).await {
            Ok((head, body)) if head.status.is_success() => Ok(HttpResponse::from_parts(head, body.into())),
            Ok((head, body)) => Err(HttpError::new(HttpErrorKind::Unknown, Rejection::new(&server, &head, &body))),
            Err(error) => Err(HttpError::new(HttpErrorKind::Unknown, error)),
        }
    }
}

impl HttpConnector for Transport {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp).is_some_and(|value| value == "true");
        Ok(HttpClient::new(Transport { allows_http, ..self.clone() }))
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}
