//! The HTTP/1.1 server for health checks, metrics, the console and the Schema Registry.
//!
//! [`serve`] opens a listener from its settings and its [`Routes`]. hyper parses and frames the messages
//! (`connection.rs`), `request_pipeline.rs` dispatches each request, and `connection_slots.rs` enforces the connection limit and the
//! timeouts. An idle listener holds no buffers. Listeners run from before recovery until the end of shutdown, because
//! probes need responses during both.

mod auth;
mod concurrency_limits;
mod connection;
mod connection_slots;
mod console;
mod cors;
mod csrf;
mod framing;
#[cfg(test)]
#[path = "../../../tests/fuzz/src/http.rs"]
mod fuzzed;
mod head;
mod main_routes;
mod registry_routes;
mod request_pipeline;
mod response;
mod routes;
#[cfg(test)]
mod tests;
mod transport;

use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use access::authn::ListenerCertificates;
use concurrency_limits::PoolPermits;
use config::{HttpListener, HttpService};
use connection_slots::Slots;
use context::health::Health;
use foundation::memory::ByteBudget;
pub use main_routes::MainRoutes;
pub use registry_routes::RegistryRoutes;
pub use routes::Routes;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tracing::{info, warn};

/// A listener's connection limit is the memory limit divided by this, clamped to [`CONNECTIONS_RANGE`]. A connection
/// takes about 20 KB, and up to 100 KB with TLS and full buffers.
const MEMORY_PER_CONNECTION_BYTES: u64 = 512 << 10;
const CONNECTIONS_RANGE: RangeInclusive<usize> = 64..=1024;
/// The memory limit divided by this is the size of a listener's budget for request bodies, and of its budget for
/// buffered responses.
const BODY_MEMORY_DIVISOR: u64 = 32;
/// The backoff after an accept error such as "too many open files".
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// A running HTTP listener. Dropping it stops accepting connections.
pub struct HttpServer {
    address: SocketAddr,
    url: String,
    accept_tasks: Vec<JoinHandle<()>>,
    #[cfg(test)]
    shared: Arc<ListenerState>,
}

/// The state shared by all connections of a listener.
struct ListenerState {
    config: HttpListener,
    routes: Box<dyn Routes>,
    health: Arc<Health>,
    /// Present if the listener uses TLS.
    certificates: Option<Arc<ListenerCertificates>>,
    slots: Slots,
    permits: PoolPermits,
    /// The memory budget for request bodies. It is separate from the Kafka listeners' budgets, so that HTTP and Kafka
    /// clients cannot stall each other.
    request_budget: Arc<ByteBudget>,
    response_budget: Arc<ByteBudget>,
}

/// Binds the port and starts serving. Returns `None` if a default port, rather than a configured one, cannot be bound.
///
/// # Errors
/// The I/O error, if an explicitly configured port cannot be bound.
pub fn serve(
    config: &HttpListener,
    routes: impl Routes,
    health: &Arc<Health>,
    certificates: &[Arc<ListenerCertificates>],
    memory_bytes: u64,
) -> io::Result<Option<HttpServer>> {
    let listener = &config.listener;
    let (address, sockets) = match server::bind_tcp(listener) {
        Ok(bound) => bound,
        Err(error) if !config.is_explicit => {
            let HttpService { key, disabled_text, .. } = config.service;
            warn!(address = %config, %error, "{disabled_text}: cannot bind the port; set {key} to a free port, or to none");
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    let share = |divisor| usize::try_from(memory_bytes / divisor).unwrap_or(usize::MAX);
    let max_connections =
        share(MEMORY_PER_CONNECTION_BYTES).clamp(*CONNECTIONS_RANGE.start(), *CONNECTIONS_RANGE.end());
    let shared = Arc::new(ListenerState {
        config: config.clone(),
        routes: Box::new(routes),
        health: Arc::clone(health),
        certificates: certificates.iter().find(|known| known.listener() == listener.name).cloned(),
        slots: Slots::new(max_connections),
        permits: PoolPermits::new(max_connections),
        request_budget: ByteBudget::new(share(BODY_MEMORY_DIVISOR)),
        response_budget: ByteBudget::new(share(BODY_MEMORY_DIVISOR)),
    });
    let scheme = if shared.certificates.is_some() { "HTTPS" } else { "HTTP" };
    info!(%address, "serving {} over {scheme}", config.service.enabled_text);
    let url = root_url(scheme, address);
    let accept_tasks = sockets.into_iter().map(|socket| tokio::spawn(accept(socket, Arc::clone(&shared))));
    Ok(Some(HttpServer {
        address,
        url,
        accept_tasks: accept_tasks.collect(),
        #[cfg(test)]
        shared,
    }))
}

/// Returns the URL to open in a browser on this machine. A wildcard address is replaced by `localhost`.
fn root_url(scheme: &str, address: SocketAddr) -> String {
    let scheme = scheme.to_ascii_lowercase();
    match address.ip().is_unspecified() {
        true => format!("{scheme}://localhost:{}/", address.port()),
        false => format!("{scheme}://{address}/"),
    }
}

impl HttpServer {
    /// Returns the root URL, for the startup log.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the bound address, or the first if the listener has two sockets.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.accept_tasks.iter().for_each(JoinHandle::abort);
    }
}

async fn accept(socket: TcpListener, shared: Arc<ListenerState>) {
    loop {
        let (stream, peer) = match socket.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(
                    %error,
                    "failed to accept an HTTP connection; if the cause is too many open files, raise the limit \
                     (ulimit -n)"
                );
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let (slot, shared) = (shared.slots.admit().await, Arc::clone(&shared));
        tokio::spawn(async move { slot.supervise(connection::serve(shared, Arc::clone(&slot), stream, peer)).await });
    }
}
