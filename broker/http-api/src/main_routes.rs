//! The routes of the main HTTP listener: health checks, metrics, the version and the console.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use bytes::Bytes;
use config::{HttpListener, Roles};
use context::health::Health;
use foundation::panics;
use serde_json::json;
use state::acl::Operation;
use tokio::sync::mpsc;

use super::concurrency_limits::Pool;
use super::console;
use super::response::HttpResponse;
use super::routes::{AuthRequirement, Guard, Request, ResponseFuture, RoutePolicy, Routes};

const INDEX: &str = "/livez\n/readyz\n/restartz\n/metrics\n/public_metrics\n/version\n";

/// The routes served on `ottla.http.listener`.
pub struct MainRoutes {
    health: Arc<Health>,
    /// Whether metrics require authentication. `pages_require_authn` decides that for all other routes except health
    /// checks and the console's static files.
    metrics_require_authn: bool,
    pages_require_authn: bool,
    has_authenticated_kafka_clients: bool,
}

impl MainRoutes {
    pub fn new(health: &Arc<Health>, config: &HttpListener) -> MainRoutes {
        MainRoutes {
            health: Arc::clone(health),
            metrics_require_authn: config.metrics_require_authn(),
            pages_require_authn: config.pages_require_authn(),
            has_authenticated_kafka_clients: config.has_authenticated_kafka_clients,
        }
    }

    async fn route(&self, request: &Request) -> HttpResponse {
        if console::is_api_path(request.path()) {
            return self.console(request).await;
        }
        if !["GET", "HEAD"].contains(&request.method()) {
            return HttpResponse::text(405, "method not allowed; use GET or HEAD\n").with_header("Allow", "GET, HEAD");
        }
        match request.path() {
            // Liveness ignores disk problems, because restarting the process would not fix them.
            "/livez" | "/healthz" => HttpResponse::text(200, "ok\n"),
            "/readyz" => match self.health.check_ready() {
                Ok(()) => HttpResponse::text(200, "ready\n"),
                Err(reason) => HttpResponse::text(503, format!("{reason}\n")),
            },
            "/restartz" => match self.health.check_restartable().await {
                Ok(()) => HttpResponse::text(200, "safe to restart\n"),
                Err(reason) => HttpResponse::text(503, format!("{reason}\n")),
            },
            "/metrics" => self.metrics(request, metrics::MetricSet::Kafka).await,
            "/public_metrics" => self.metrics(request, metrics::MetricSet::Redpanda).await,
            "/version" => self.version(),
            // Serve the console to browsers, which accept HTML. Other clients get the list of routes.
            "/" if request.header("Accept").is_some_and(|accept| accept.contains("text/html")) => {
                serve_asset(&::console::PAGE, request)
            }
            "/" => HttpResponse::text(200, INDEX),
            path => match ::console::ASSETS.iter().find(|asset| path.strip_prefix('/') == Some(asset.path)) {
                Some(asset) => serve_asset(asset, request),
                None => HttpResponse::text(404, format!("page not found; available pages:\n{INDEX}")),
            },
        }
    }

    /// Serves the console API. If authentication is off, only loopback clients are served, including those that connect
    /// through a tunnel.
    async fn console(&self, request: &Request) -> HttpResponse {
        if request.header("Sec-Fetch-Site").is_some_and(|site| !["same-origin", "none"].contains(&site)) {
            // Reject even cross-site reads. The other site cannot read the response, but the response time could reveal
            // a topic's contents.
            return HttpResponse::text(403, "cross-origin request rejected\n");
        }
        if self.health.broker().is_some_and(|broker| broker.config().roles() == Roles::Controller) {
            return HttpResponse::text(404, "this node is controller-only: open the console on a broker\n");
        }
        if self.pages_require_authn {
            return console::handle(&self.health, request).await;
        }
        if self.has_authenticated_kafka_clients {
            let reason = "this broker authenticates Kafka clients, but HTTP authentication is disabled \
                 (ottla.http.login=none); set ottla.http.login=pages to let users log in to the console\n";
            return HttpResponse::text(403, reason);
        }
        if !is_from_localhost(request) {
            let reason = "HTTP authentication is disabled, so topic data is served to localhost only; connect through kubectl \
                 port-forward or ssh -L, or enable authentication with OTTLA_USERS=alice:secret or \
                 ottla.http.login=pages\n";
            return HttpResponse::text(403, reason);
        }
        console::handle(&self.health, request).await
    }

    async fn metrics(&self, request: &Request, set: metrics::MetricSet) -> HttpResponse {
        let chunks = match request.method() {
            // A HEAD response has no body, so skip the scrape.
            "HEAD" => mpsc::channel::<Bytes>(1).1,
            _ => panics::uncontained(metrics::scrape(&self.health, set)).await,
        };
        HttpResponse::stream(metrics::CONTENT_TYPE, chunks)
    }

    fn version(&self) -> HttpResponse {
        let broker = self.health.broker();
        let body = json!({
            "name": "ottla",
            "version": env!("CARGO_PKG_VERSION"),
            "target": format!("{}-{}", std::env::consts::ARCH, std::env::consts::OS),
            "cluster_id": broker.as_ref().map(|broker| broker.cluster().quorum().cluster_id().to_owned()),
            "node_id": broker.as_ref().map(|broker| broker.node_id()),
        });
        HttpResponse::json(200, format!("{body}\n"))
    }
}

impl Routes for MainRoutes {
    fn policy(&self, method: &str, path: &str, query: &str) -> RoutePolicy {
        let requires_authn = match path {
            // The kubelet's probes have no credentials.
            "/livez" | "/healthz" | "/readyz" | "/restartz" => false,
            "/metrics" | "/public_metrics" | "/version" => self.metrics_require_authn,
            // The console's static files contain no data; each API call is authorized separately.
            path if path == "/" || path.starts_with("/console/") => false,
            _ => self.pages_require_authn,
        };
        if console::is_api_path(path) {
            // Require only authentication here. Each Kafka request that the console API makes is authorized separately.
            return RoutePolicy {
                requirement: AuthRequirement::Authenticated,
                body_max_bytes: console::BODY_MAX_BYTES,
                guard: Guard::ALL,
                pool: Some(console::pool(method, path, query)),
            };
        }
        let requirement =
            if requires_authn { AuthRequirement::Cluster(Operation::Describe) } else { AuthRequirement::Public };
        let pool = ["/metrics", "/public_metrics"].contains(&path).then_some(Pool::Scrapes);
        RoutePolicy { requirement, pool, ..RoutePolicy::PUBLIC }
    }

    fn handle(&self, request: Request) -> ResponseFuture<'_> {
        Box::pin(async move { self.route(&request).await })
    }
}

/// Whether the request comes directly from localhost, not through a proxy.
fn is_from_localhost(request: &Request) -> bool {
    let ip = request.client.peer.ip().to_canonical();
    let is_localhost = ip == IpAddr::V4(Ipv4Addr::LOCALHOST) || ip == IpAddr::V6(Ipv6Addr::LOCALHOST);
    is_localhost && !request.head.is_forwarded()
}

/// Serves a console asset with a same-origin Content Security Policy. Browsers cache it and revalidate it by ETag.
fn serve_asset(asset: &::console::Asset, request: &Request) -> HttpResponse {
    const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                          base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    let mut hasher = DefaultHasher::new();
    asset.text.hash(&mut hasher);
    let tag = format!("\"{:x}\"", hasher.finish());
    let is_cached = request.header("If-None-Match").is_some_and(|known| known.contains(&tag));
    let (status, text) = if is_cached { (304, "") } else { (200, asset.text) };
    let response = HttpResponse::new(status, asset.content_type, text).with_header("ETag", tag);
    let response =
        response.with_header("Content-Security-Policy", POLICY).with_header("X-Content-Type-Options", "nosniff");
    response.with_header("Referrer-Policy", "no-referrer").with_header("Cache-Control", "no-cache")
}
