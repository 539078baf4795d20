//! The HTTP/1.1 server for health checks, metrics, the console and the Schema Registry.
//!
//! [`serve`] opens a listener from its settings and its [`Routes`]. hyper parses and frames the messages
//! (`connection.rs`), `exchange.rs` takes a request to its route, and `slots.rs` enforces the connection limit and the
//! timeouts. An idle listener holds no buffers. Listeners run from before recovery until the end of shutdown, because
//! probes need responses during both.

mod connection;
mod console;
mod cors;
mod entry;
mod exchange;
mod framing;
#[cfg(test)]
#[path = "../../../fuzz/src/http.rs"]
mod fuzzed;
mod guard;
mod head;
mod pages;
mod response;
mod routes;
mod schemas;
mod slots;
#[cfg(test)]
mod tests;
mod transport;

use std::io;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tracing::{info, warn};

use crate::config::{HttpListener, HttpService};
use crate::health::Health;
use crate::login::Certificates;
use crate::memory::ByteBudget;
use crate::server;

use routes::Pool;
use slots::Slots;

pub(crate) use pages::Pages;
pub(crate) use routes::Routes;
pub(crate) use schemas::Schemas;

/// A listener accepts one connection per this much of the memory limit, within [`CONNECTIONS_RANGE`]. A connection takes
/// about 20 KB, and up to 100 KB with TLS and full buffers.
const MEMORY_PER_CONNECTION_BYTES: u64 = 512 << 10;
const CONNECTIONS_RANGE: RangeInclusive<usize> = 64..=1024;
/// A listener's request bodies may take the memory limit divided by this, and so may its buffered responses.
const BODY_MEMORY_DIVISOR: u64 = 32;
/// The same as the limit in `metrics`, where waiting requests could not be evicted.
const SCRAPES_MAX: usize = 2;
const LOGINS_MAX: usize = 16;
/// The backoff after an accept error such as "too many open files".
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A running HTTP listener. Dropping it stops accepting connections.
pub(crate) struct HttpServer {
    address: SocketAddr,
    url: String,
    accepting: Vec<JoinHandle<()>>,
    #[cfg(test)]
    site: Arc<Site>,
}

/// The state shared by all connections of a listener.
struct Site {
    config: HttpListener,
    routes: Box<dyn Routes>,
    health: Arc<Health>,
    /// Present if the listener uses TLS.
    certificates: Option<Arc<Certificates>>,
    slots: Slots,
    permits: Permits,
    /// Separate from the budgets of the Kafka listeners, so that neither protocol's clients can stall the other's.
    request_budget: Arc<ByteBudget>,
    response_budget: Arc<ByteBudget>,
}

/// The semaphores that limit concurrent requests, one per `Pool`.
struct Permits {
    logins: Arc<Semaphore>,
    console: Arc<Semaphore>,
    tails: Arc<Semaphore>,
    searches: Arc<Semaphore>,
    scrapes: Arc<Semaphore>,
    schema_writes: Arc<Semaphore>,
    large_schema_reads: Arc<Semaphore>,
}

impl Permits {
    fn new(connections_max: usize) -> Permits {
        let permits = |count| Arc::new(Semaphore::new(count));
        Permits {
            logins: permits(LOGINS_MAX.min(connections_max / 8)),
            console: permits(connections_max / 4),
            tails: permits(connections_max / 4),
            searches: permits(connections_max / 4),
            scrapes: permits(SCRAPES_MAX),
            schema_writes: permits(connections_max / 4),
            large_schema_reads: permits(connections_max / 4),
        }
    }

    fn of(&self, pool: Pool) -> &Arc<Semaphore> {
        match pool {
            Pool::Logins => &self.logins,
            Pool::Console => &self.console,
            Pool::Tails => &self.tails,
            Pool::Searches => &self.searches,
            Pool::Scrapes => &self.scrapes,
            Pool::SchemaWrites => &self.schema_writes,
            Pool::LargeSchemaReads => &self.large_schema_reads,
        }
    }
}

/// Binds the port and starts serving. Returns `None` if a default port, rather than a configured one, cannot be bound.
///
/// # Errors
/// The I/O error, if an explicitly configured port cannot be bound.
pub(crate) fn serve(
    config: &HttpListener,
    routes: impl Routes,
    health: &Arc<Health>,
    certificates: &[Arc<Certificates>],
    memory_bytes: u64,
) -> io::Result<Option<HttpServer>> {
    let listener = &config.listener;
    let (address, sockets) = match server::bind_tcp(listener) {
        Ok(bound) => bound,
        Err(error) if !config.is_explicit => {
            let HttpService { key, lacks, .. } = config.service;
            warn!(address = %config, %error, "{lacks}: cannot bind the port; set {key} to a free port, or to none");
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    let share = |divisor| usize::try_from(memory_bytes / divisor).unwrap_or(usize::MAX);
    let connections_max =
        share(MEMORY_PER_CONNECTION_BYTES).clamp(*CONNECTIONS_RANGE.start(), *CONNECTIONS_RANGE.end());
    let site = Arc::new(Site {
        config: config.clone(),
        routes: Box::new(routes),
        health: Arc::clone(health),
        certificates: certificates.iter().find(|known| known.listener() == listener.name).cloned(),
        slots: Slots::new(connections_max),
        permits: Permits::new(connections_max),
        request_budget: ByteBudget::new(share(BODY_MEMORY_DIVISOR)),
        response_budget: ByteBudget::new(share(BODY_MEMORY_DIVISOR)),
    });
    let scheme = if site.certificates.is_some() { "HTTPS" } else { "HTTP" };
    info!(%address, "serving {} over {scheme}", config.service.offers);
    let url = url_of(scheme, address);
    let accepting = sockets.into_iter().map(|socket| tokio::spawn(accept(socket, Arc::clone(&site))));
    Ok(Some(HttpServer {
        address,
        url,
        accepting: accepting.collect(),
        #[cfg(test)]
        site,
    }))
}

/// The URL that a browser on this machine opens. A wildcard address cannot be browsed to.
fn url_of(scheme: &str, address: SocketAddr) -> String {
    let scheme = scheme.to_ascii_lowercase();
    match address.ip().is_unspecified() {
        true => format!("{scheme}://localhost:{}/", address.port()),
        false => format!("{scheme}://{address}/"),
    }
}

impl HttpServer {
    /// Returns the root URL, for the startup log.
    pub(crate) fn url(&self) -> &str {
        &self.url
    }

    /// Returns the bound address, or the first one if there are two.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        self.accepting.iter().for_each(JoinHandle::abort);
    }
}

async fn accept(socket: TcpListener, site: Arc<Site>) {
    loop {
        let (stream, peer) = match socket.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                warn!(
                    %error,
                    "failed to accept an HTTP connection; if the cause is too many open files, raise the limit \
                     (ulimit -n)"
                );
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let (slot, site) = (site.slots.admit().await, Arc::clone(&site));
        tokio::spawn(async move { slot.supervise(connection::serve(site, Arc::clone(&slot), stream, peer)).await });
    }
}
