//! State shared by the test's clients: broker connections, the history and the phase signals that time the kills.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use client::{ClientError, Cluster, Consumer, FetchedRecord};
use protocol::api::Request;
use tokio::sync::Notify;

use super::history::History;
use crate::actors::is_loss;

/// A phase of a transaction in which the broker can be killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// InitProducerId has completed.
    Initialised,
    /// Partitions are being added.
    Adding,
    /// Some records are written and others are in flight.
    Appending,
    /// The offsets partition was added, or an offset commit is in flight.
    Offsets,
    /// EndTxn is in flight.
    Ending,
    /// EndTxn has completed, and markers are being written.
    Marking,
    /// InitProducerId is in flight, possibly while a transaction is open.
    TakingOver,
}

pub(crate) const PHASES: [Phase; 7] = [
    Phase::Initialised,
    Phase::Adding,
    Phase::Appending,
    Phase::Offsets,
    Phase::Ending,
    Phase::Marking,
    Phase::TakingOver,
];

/// State shared by the clients.
#[derive(Clone)]
pub(crate) struct Stage {
    address: Arc<str>,
    /// This client's own connections.
    pub(crate) cluster: Cluster,
    history: Arc<Mutex<History>>,
    phases: Arc<[Notify; PHASES.len()]>,
    /// Once set, the clients start no new work.
    over: Arc<AtomicBool>,
}

impl Stage {
    pub(crate) async fn new(address: &str) -> Stage {
        let cluster = Cluster::connect(address, "transactions").await.unwrap();
        Stage {
            address: address.into(),
            cluster,
            history: Arc::default(),
            phases: Arc::default(),
            over: Arc::default(),
        }
    }

    /// Returns a copy with its own connections, to avoid head-of-line blocking between clients.
    pub(crate) async fn for_another(&self) -> Stage {
        loop {
            match Cluster::connect(&self.address, "transactions").await {
                Ok(cluster) => return Stage { cluster, ..self.clone() },
                Err(error) => assert!(is_loss(&error), "{error}"),
            }
            pause().await;
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.over.load(Ordering::Acquire)
    }

    pub(crate) fn end(&self) {
        self.over.store(true, Ordering::Release);
    }

    pub(crate) fn with_history<T>(&self, work: impl FnOnce(&mut History) -> T) -> T {
        work(&mut self.history.lock().unwrap())
    }

    /// Signals that a producer has entered `phase`.
    pub(crate) fn is_in(&self, phase: Phase) {
        self.phases[phase as usize].notify_waiters();
    }

    /// Waits until a producer enters `phase`.
    pub(crate) async fn until(&self, phase: Phase) {
        self.phases[phase as usize].notified().await;
    }

    /// Sends a request once to the current broker.
    pub(crate) async fn ask<R: Request>(&self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        self.cluster.any().await?.send_version(request, version).await
    }

    /// Retries a request until it gets a response.
    pub(crate) async fn ask_on<R: Request>(&self, request: &R, version: i16) -> R::Response {
        loop {
            match self.ask(request, version).await {
                Ok(answer) => return answer,
                Err(error) => assert!(is_loss(&error), "{error}"),
            }
            pause().await;
        }
    }
}

/// Polls for the next record for up to `wait`, retrying on connection loss. The consumer's own ten attempts are not
/// enough, because each may coincide with a kill.
pub(crate) async fn read_on(consumer: &mut Consumer, wait: Duration) -> Option<FetchedRecord> {
    /// No restart takes this long, so a longer outage means that the broker itself is closing connections.
    const LOST_MAX: Duration = Duration::from_secs(30);
    let begun = Instant::now();
    loop {
        match consumer.next(wait).await {
            Ok(found) => return found,
            Err(error) => assert!(is_loss(&error) && begun.elapsed() < LOST_MAX, "{error}"),
        }
        pause().await;
    }
}

/// Retry backoff.
pub(crate) async fn pause() {
    tokio::time::sleep(Duration::from_millis(3)).await;
}
