//! State shared by the test's clients: broker connections, the history of requests, and signals for each transaction
//! phase, which the test uses to time its kills.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use client::{ClientError, Cluster, Consumer, FetchedRecord, Isolation, StartOffset, TopicPartition};
use protocol::api::Request;
use tokio::sync::Notify;

use super::history::History;
use crate::clients::is_connection_error;

/// A phase of a transaction in which the broker can be killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// InitProducerId has completed.
    Initialised,
    /// Partitions are being added.
    AddingPartitions,
    /// Some records are written and others are in flight.
    Appending,
    /// TxnOffsetCommit is in flight.
    CommittingOffsets,
    /// EndTxn is in flight.
    Ending,
    /// EndTxn has completed, and markers are being written.
    WritingMarkers,
    /// InitProducerId is in flight, possibly while a transaction is open.
    Initialising,
}

pub(crate) const PHASES: [Phase; 7] = [
    Phase::Initialised,
    Phase::AddingPartitions,
    Phase::Appending,
    Phase::CommittingOffsets,
    Phase::Ending,
    Phase::WritingMarkers,
    Phase::Initialising,
];

/// State shared by the clients.
#[derive(Clone)]
pub(crate) struct ClientContext {
    address: Arc<str>,
    /// This client's own connections.
    pub(crate) cluster: Cluster,
    history: Arc<Mutex<History>>,
    phases: Arc<[Notify; PHASES.len()]>,
    /// Once set, the clients start no new work.
    stopped: Arc<AtomicBool>,
}

impl ClientContext {
    pub(crate) async fn new(address: &str) -> ClientContext {
        let cluster = Cluster::connect(address, "transactions").await.unwrap();
        ClientContext {
            address: address.into(),
            cluster,
            history: Arc::default(),
            phases: Arc::default(),
            stopped: Arc::default(),
        }
    }

    /// Returns a copy with its own connections, to avoid head-of-line blocking between clients.
    pub(crate) async fn with_own_connections(&self) -> ClientContext {
        loop {
            match Cluster::connect(&self.address, "transactions").await {
                Ok(cluster) => return ClientContext { cluster, ..self.clone() },
                Err(error) => assert!(is_connection_error(&error), "{error}"),
            }
            backoff().await;
        }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Acquire)
    }

    pub(crate) fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }

    pub(crate) fn with_history<T>(&self, action: impl FnOnce(&mut History) -> T) -> T {
        action(&mut self.history.lock().unwrap())
    }

    /// Signals that a producer has entered `phase`.
    pub(crate) fn signal_phase(&self, phase: Phase) {
        self.phases[phase as usize].notify_waiters();
    }

    /// Waits until a producer enters `phase`.
    pub(crate) async fn await_phase(&self, phase: Phase) {
        self.phases[phase as usize].notified().await;
    }

    /// Sends a request without retrying.
    pub(crate) async fn send_once<R: Request>(&self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        self.cluster.any().await?.send_version(request, version).await
    }

    /// Retries a request until it gets a response.
    pub(crate) async fn send_until_response<R: Request>(&self, request: &R, version: i16) -> R::Response {
        loop {
            match self.send_once(request, version).await {
                Ok(response) => return response,
                Err(error) => assert!(is_connection_error(&error), "{error}"),
            }
            backoff().await;
        }
    }
}

/// Retries a call of the client library while the broker is down. The library's ten attempts are not enough, because the test
/// may have killed the broker at each of them.
pub(crate) struct Outage {
    started: Instant,
}

impl Outage {
    /// No restart takes this long, so a longer outage means that the broker itself is closing connections.
    const MAX: Duration = Duration::from_secs(30);

    pub(crate) fn new() -> Outage {
        Outage { started: Instant::now() }
    }

    /// Backs off if `error` is due to a kill, and fails the test otherwise.
    pub(crate) async fn tolerate(&self, error: ClientError) {
        assert!(is_connection_error(&error) && self.started.elapsed() < Outage::MAX, "{error}");
        backoff().await;
    }
}

/// Polls for the next record for up to `wait`.
pub(crate) async fn poll_with_retries(consumer: &mut Consumer, wait: Duration) -> Option<FetchedRecord> {
    let outage = Outage::new();
    loop {
        match consumer.next(wait).await {
            Ok(found) => return found,
            Err(error) => outage.tolerate(error).await,
        }
    }
}

/// Returns a `read_committed` consumer at the start of `partitions`.
pub(crate) async fn committed_consumer(cluster: &Cluster, partitions: &[TopicPartition]) -> Consumer {
    let (mut consumer, outage) = (Consumer::new(cluster).isolation(Isolation::ReadCommitted), Outage::new());
    while let Err(error) = consumer.assign(partitions, StartOffset::Earliest).await {
        outage.tolerate(error).await;
    }
    consumer
}

/// Retry backoff.
pub(crate) async fn backoff() {
    tokio::time::sleep(Duration::from_millis(3)).await;
}
