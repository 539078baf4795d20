//! The routes of the main HTTP listener: health checks, metrics, the version and the console.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use bytes::Bytes;
use serde_json::json;
use state::acl::Operation;
use tokio::sync::mpsc;

use super::console;
use super::response::Response;
use super::routes::{Answering, Guard, Pool, Request, Right, Routes, Terms};
use crate::config::{HttpListener, Listener, Roles};
use crate::health::Health;
use crate::{metrics, panics};

const INDEX: &str = "/livez\n/readyz\n/metrics\n/public_metrics\n/version\n";

/// The routes served on `ottla.http.listener`.
pub(crate) struct Pages {
    health: Arc<Health>,
    /// Whether authentication is required for metrics, and for everything other than metrics and health checks.
    are_metrics_closed: bool,
    are_others_closed: bool,
}

impl Pages {
    pub(crate) fn new(health: &Arc<Health>, config: &HttpListener) -> Pages {
        Pages {
            health: Arc::clone(health),
            are_metrics_closed: config.asks_for_metrics(),
            are_others_closed: config.asks_for_pages(),
        }
    }

    async fn page(&self, request: &Request) -> Response {
        if console::has(request.path()) {
            return self.console(request).await;
        }
        if !["GET", "HEAD"].contains(&request.method()) {
            return Response::text(405, "method not allowed; use GET or HEAD\n").with("Allow", "GET, HEAD");
        }
        match request.path() {
            // Liveness ignores disk problems, because restarting the process would not fix them.
            "/livez" | "/healthz" => Response::text(200, "ok\n"),
            "/readyz" => match self.health.ready() {
                Ok(()) => Response::text(200, "ready\n"),
                Err(reason) => Response::text(503, format!("{reason}\n")),
            },
            "/metrics" => self.metrics(request, metrics::Set::Kafka).await,
            "/public_metrics" => self.metrics(request, metrics::Set::Redpanda).await,
            "/version" => self.version(),
            // Only browsers ask for HTML.
            "/" if request.header("Accept").is_some_and(|accept| accept.contains("text/html")) => {
                file(&::console::PAGE, request)
            }
            "/" => Response::text(200, INDEX),
            path => match ::console::ASSETS.iter().find(|asset| path.strip_prefix('/') == Some(asset.path)) {
                Some(asset) => file(asset, request),
                None => Response::text(404, format!("page not found; available pages:\n{INDEX}")),
            },
        }
    }

    /// Serves the console API. Without authentication, it serves only loopback clients, including tunnels.
    async fn console(&self, request: &Request) -> Response {
        if request.header("Sec-Fetch-Site").is_some_and(|site| !["same-origin", "none"].contains(&site)) {
            // Another site could not read the response, but its timing could reveal a topic's contents.
            return Response::text(403, "cross-origin request rejected\n");
        }
        if self.health.broker().is_some_and(|broker| broker.config().roles() == Roles::Controller) {
            return Response::text(404, "this node is controller-only: open the console on a broker\n");
        }
        if self.are_others_closed {
            return console::answer(&self.health, request).await;
        }
        if !self.nobody_logs_in() {
            let why = "this broker authenticates Kafka clients, but HTTP authentication is disabled \
                 (ottla.http.login=none); set ottla.http.login=pages to let users log in to the console\n";
            return Response::text(403, why);
        }
        if !is_here(request) {
            let why = "HTTP authentication is disabled, so topic data is served to localhost only; connect through kubectl \
                 port-forward or ssh -L, or enable authentication with OTTLA_USERS=alice:secret or \
                 ottla.http.login=pages\n";
            return Response::text(403, why);
        }
        console::answer(&self.health, request).await
    }

    /// Whether no Kafka listener uses SASL.
    fn nobody_logs_in(&self) -> bool {
        let asks = |listener: &Arc<Listener>| listener.security.sasl.is_some();
        self.health.broker().is_none_or(|broker| !broker.config().listeners.iter().any(asks))
    }

    async fn metrics(&self, request: &Request, set: metrics::Set) -> Response {
        let chunks = match request.method() {
            // A HEAD response has no body, so skip the scrape.
            "HEAD" => mpsc::channel::<Bytes>(1).1,
            _ => panics::uncontained(metrics::scrape(&self.health, set)).await,
        };
        Response::stream(metrics::CONTENT_TYPE, chunks)
    }

    fn version(&self) -> Response {
        let broker = self.health.broker();
        let body = json!({
            "name": "ottla",
            "version": env!("CARGO_PKG_VERSION"),
            "target": format!("{}-{}", std::env::consts::ARCH, std::env::consts::OS),
            "cluster_id": broker.as_ref().map(|broker| broker.cluster().quorum().cluster_id().to_owned()),
            "node_id": broker.as_ref().map(|broker| broker.node_id()),
        });
        Response::json(200, format!("{body}\n"))
    }
}

impl Routes for Pages {
    fn terms(&self, method: &str, path: &str, query: &str) -> Terms {
        let is_closed = match path {
            // The kubelet's probes have no credentials.
            "/livez" | "/healthz" | "/readyz" => false,
            "/metrics" | "/public_metrics" | "/version" => self.are_metrics_closed,
            // The console's static files contain no data; each API call is authorized separately.
            path if path == "/" || path.starts_with("/console/") => false,
            _ => self.are_others_closed,
        };
        if console::has(path) {
            // Each underlying Kafka request is authorized separately.
            return Terms {
                right: Right::Login,
                body_max_bytes: console::BODY_MAX_BYTES,
                guard: Guard::ALL,
                pool: Some(console::pool(method, path, query)),
            };
        }
        let right = if is_closed { Right::Cluster(Operation::Describe) } else { Right::Open };
        let pool = ["/metrics", "/public_metrics"].contains(&path).then_some(Pool::Scrapes);
        Terms { right, pool, ..Terms::OPEN }
    }

    fn answer(&self, request: Request) -> Answering<'_> {
        Box::pin(async move { self.page(&request).await })
    }
}

/// Whether the request comes directly from localhost, not through a proxy.
fn is_here(request: &Request) -> bool {
    let ip = request.client.peer.ip().to_canonical();
    let is_own = ip == IpAddr::V4(Ipv4Addr::LOCALHOST) || ip == IpAddr::V6(Ipv6Addr::LOCALHOST);
    is_own && !request.head.is_forwarded()
}

/// Serves a console asset with a same-origin Content Security Policy. Browsers cache it and revalidate it by ETag.
fn file(asset: &::console::Asset, request: &Request) -> Response {
    const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                          base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    let mut hasher = DefaultHasher::new();
    asset.text.hash(&mut hasher);
    let tag = format!("\"{:x}\"", hasher.finish());
    let is_known = request.header("If-None-Match").is_some_and(|known| known.contains(&tag));
    let (status, text) = if is_known { (304, "") } else { (200, asset.text) };
    let response = Response::new(status, asset.content_type, text).with("ETag", tag);
    let response = response.with("Content-Security-Policy", POLICY).with("X-Content-Type-Options", "nosniff");
    response.with("Referrer-Policy", "no-referrer").with("Cache-Control", "no-cache")
}
