//! The limits on concurrent slow requests of one listener.

use std::sync::Arc;

use tokio::sync::Semaphore;

/// The limit on concurrent metrics scrapes. It equals the `metrics` module's own limit, so that excess scrapes wait
/// here, where the server can still close their connections to admit new ones.
const MAX_SCRAPES: usize = 2;
const MAX_AUTHENTICATIONS: usize = 16;

/// A kind of slow request, with its own concurrency limit. Even when all limits are reached, connections remain free
/// for health probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pool {
    /// Password checks, including the delay after a failed one.
    Authentications,
    /// Console requests, which may wait for other brokers.
    Console,
    /// Console streams that follow a topic's new records indefinitely.
    Tails,
    /// Console streams of existing records: browsing a page of records, searches and downloads.
    Searches,
    Scrapes,
    /// Registry requests other than reads, which parse schemas or wait for the leader.
    SchemaWrites,
    /// Registry reads with a large response.
    LargeSchemaReads,
}

/// The semaphores that limit concurrent requests, one per `Pool`.
pub(super) struct PoolPermits {
    authentications: Arc<Semaphore>,
    console: Arc<Semaphore>,
    tails: Arc<Semaphore>,
    searches: Arc<Semaphore>,
    scrapes: Arc<Semaphore>,
    schema_writes: Arc<Semaphore>,
    large_schema_reads: Arc<Semaphore>,
}

impl PoolPermits {
    pub(super) fn new(max_connections: usize) -> PoolPermits {
        let permits = |count| Arc::new(Semaphore::new(count));
        PoolPermits {
            authentications: permits(MAX_AUTHENTICATIONS.min(max_connections / 8)),
            console: permits(max_connections / 4),
            tails: permits(max_connections / 4),
            searches: permits(max_connections / 4),
            scrapes: permits(MAX_SCRAPES),
            schema_writes: permits(max_connections / 4),
            large_schema_reads: permits(max_connections / 4),
        }
    }

    pub(super) fn semaphore(&self, pool: Pool) -> &Arc<Semaphore> {
        match pool {
            Pool::Authentications => &self.authentications,
            Pool::Console => &self.console,
            Pool::Tails => &self.tails,
            Pool::Searches => &self.searches,
            Pool::Scrapes => &self.scrapes,
            Pool::SchemaWrites => &self.schema_writes,
            Pool::LargeSchemaReads => &self.large_schema_reads,
        }
    }
}
