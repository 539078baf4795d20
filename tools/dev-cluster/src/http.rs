//! The HTTP server for `routes.rs`, on loopback.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HOST, HeaderValue, ORIGIN};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;
use crate::error::DevError;
use crate::routes;

const BODY_MAX_BYTES: usize = 64 << 10;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// Serves until the future is dropped.
pub(crate) async fn serve(cluster: Arc<Cluster>, listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((socket, _)) = listener.accept().await else {
            sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let cluster = Arc::clone(&cluster);
        let service = service_fn(move |request| respond(Arc::clone(&cluster), request));
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
        while connections.try_join_next().is_some() {}
    }
}

async fn respond(cluster: Arc<Cluster>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let timed_out = |_| Err(DevError { status: 504, message: format!("no result after {REQUEST_TIMEOUT:?}") });
    let (status, body) = match timeout(REQUEST_TIMEOUT, handle(&cluster, request)).await.unwrap_or_else(timed_out) {
        Ok(body) => (200, body),
        Err(DevError { status, message }) => (status, json!({ "error": message })),
    };
    let mut response = Response::new(Full::from(format!("{body}\n")));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

async fn handle(cluster: &Cluster, request: Request<Incoming>) -> Result<Value, DevError> {
    let (head, body) = request.into_parts();
    // A web page sends an origin, or reaches this port under its own name by DNS rebinding.
    let host = head.headers.get(HOST).and_then(|host| host.to_str().ok()?.split(':').next());
    if head.headers.contains_key(ORIGIN) || !matches!(host, Some("127.0.0.1" | "localhost")) {
        return Err(DevError { status: 403, message: "web pages must not use this API".to_owned() });
    }
    let too_large =
        |_| DevError { status: 413, message: format!("the body is incomplete, or over {BODY_MAX_BYTES} bytes") };
    let body = Limited::new(body, BODY_MAX_BYTES).collect().await.map_err(too_large)?.to_bytes();
    routes::call(cluster, head.method.as_str(), head.uri.path(), head.uri.query().unwrap_or_default(), &body).await
}
