//! The entry point to the transaction coordinators, which run on the partitions of `__transaction_state`. Also
//! performs their effects: writing markers and allocating producer ids.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use state::cluster::{Image, TRANSACTIONS_TOPIC};
use state::transaction::{
    Markers, MarkersWritten, TransactionCoordinator, TransactionEffect, TransactionRecord, TransactionRequest,
    TransactionResponse, TransactionVersion,
};
use storage::TxnMarker;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::coordinators::{Coordinators, leader_of};
use super::door::{Awaited, Coordinator, Performing, WeakCoordinator};
use super::group::Groups;
use super::loading::{LoadTimes, RecordCodec};
use super::runtime::{self, Led};
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::memory::StateKind;

/// Load times of transaction coordinators.
pub(crate) static TRANSACTION_LOADS: LoadTimes = LoadTimes::new();

/// Numbers the state machines of this process, so that a marker write identifies the instance that requested it.
static LOADS: AtomicU64 = AtomicU64::new(0);

type Door = WeakCoordinator<TransactionCoordinator>;

struct TransactionRecords;

impl RecordCodec<TransactionRecord> for TransactionRecords {
    fn encode(&self, record: &TransactionRecord) -> Option<(Bytes, Option<Bytes>)> {
        Some(record.encode(TransactionVersion::V2))
    }

    fn decode(&self, key: &[u8], value: Option<&[u8]>, _producer: Option<(i64, i16)>) -> Option<TransactionRecord> {
        TransactionRecord::decode(key, value).ok()
    }
}

/// This broker's transaction coordinators, with access to the partitions and group coordinators that receive their
/// markers.
pub(crate) struct Transactions {
    pub(super) cluster: Arc<Cluster>,
    pub(super) groups: Arc<Groups>,
    coordinators: Coordinators<TransactionCoordinator>,
    /// Notified when a transaction's markers have been written.
    ended: Notify,
}

impl Transactions {
    pub(crate) fn new(cluster: Arc<Cluster>, groups: Arc<Groups>, clock: Clock) -> Arc<Transactions> {
        Arc::new_cyclic(|own: &Weak<Transactions>| {
            // A weak reference, because `Transactions` owns the coordinators.
            let own = own.clone();
            let start = move |cluster: &Cluster, led| start(cluster, led, clock, own.clone());
            let coordinators = Coordinators::new(Arc::clone(&cluster), TRANSACTIONS_TOPIC, start);
            Transactions { cluster, groups, coordinators, ended: Notify::new() }
        })
    }

    /// Returns the broker that coordinates `transactional_id`. Creates the transaction state topic if necessary.
    ///
    /// # Errors
    /// The topic creation error, or `COORDINATOR_NOT_AVAILABLE`.
    pub(crate) async fn coordinator_of(&self, transactional_id: &str) -> Result<i32, ErrorCode> {
        self.coordinators.broker_of(transactional_id).await
    }

    /// Returns the coordinator of `transactional_id` if it is another broker.
    pub(super) fn coordinator_elsewhere(&self, transactional_id: &str) -> Option<i32> {
        let leader = leader_of(&*self.coordinators.existing_topic()?, transactional_id);
        leader.filter(|leader| *leader != self.cluster.node_id())
    }

    /// Sends a request to the local coordinator of `transactional_id` and awaits the response.
    ///
    /// # Errors
    /// `NOT_COORDINATOR` if another broker coordinates it, or `COORDINATOR_NOT_AVAILABLE`. The latter is also returned
    /// until the first FindCoordinator has created the transaction state topic.
    pub(crate) async fn ask(
        &self,
        transactional_id: &str,
        request: TransactionRequest,
    ) -> Result<TransactionResponse, ErrorCode> {
        let topic = self.coordinators.existing_topic().ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        self.coordinators.of(&topic, transactional_id)?.submit(request).await.await
    }

    /// Like `ask`, but retries with a fresh producer id if the coordinator needs one.
    ///
    /// # Errors
    /// As [`Transactions::ask`], or the id allocation error.
    pub(crate) async fn ask_with_id(
        &self,
        transactional_id: &str,
        request: impl Fn(Option<i64>) -> TransactionRequest,
    ) -> Result<TransactionResponse, ErrorCode> {
        match self.ask(transactional_id, request(None)).await? {
            TransactionResponse::ProducerIdNeeded => {
                let fresh = self.cluster.next_producer_id().await?;
                self.ask(transactional_id, request(Some(fresh))).await
            }
            response => Ok(response),
        }
    }

    /// Submits a request to every local coordinator that has state.
    pub(crate) async fn submit_to_all(
        &self,
        request: impl Fn() -> TransactionRequest,
    ) -> Vec<Awaited<TransactionResponse>> {
        self.coordinators.submit_to_all(request).await
    }

    /// Starts coordinators with a non-empty log, so that transactions left open or partly completed by a crash finish
    /// without any request.
    pub(crate) fn start_existing(&self) {
        self.coordinators.start_existing();
    }

    /// Starts and stops coordinators to match the leadership in `image`, which must already be visible to requests.
    /// Returns false if the caller must retry.
    pub(super) fn follow(&self, image: &Image) -> bool {
        self.coordinators.follow(image)
    }

    /// Retries `attempt` while a completing transaction blocks it, after each backoff and whenever any transaction
    /// completes. Returns the last result once the `patience` timeout expires.
    pub(crate) async fn until_out_of_the_way<T, F: Future<Output = T>>(
        &self,
        (backoff, patience): (Duration, Duration),
        attempt: impl Fn() -> F,
        is_in_the_way: impl Fn(&T) -> bool,
    ) -> T {
        let deadline = Instant::now() + patience;
        loop {
            // Register before the attempt, so that no notification is missed.
            let ended = self.ended.notified();
            tokio::pin!(ended);
            let _ = ended.as_mut().enable();
            let answer = attempt().await;
            let left = deadline.saturating_duration_since(Instant::now());
            if left == Duration::ZERO || !is_in_the_way(&answer) {
                return answer;
            }
            // The notification may be for another transaction; the retry will show.
            let _ = timeout(backoff.min(left), ended).await;
        }
    }
}

fn start(
    cluster: &Cluster,
    led: Led,
    clock: Clock,
    transactions: Weak<Transactions>,
) -> Coordinator<TransactionCoordinator> {
    let config = cluster.config().transaction.clone();
    let epoch = led.leader_epoch;
    let make = move || {
        let load = LOADS.fetch_add(1, Ordering::Relaxed);
        TransactionCoordinator::new(config.clone(), epoch, load)
    };
    runtime::spawn(
        led.charged_to(cluster.memory().state.account(StateKind::Transactions)),
        clock,
        TransactionRecords,
        make,
        |machine, now, took| {
            TRANSACTION_LOADS.took(took);
            machine.on_loaded(now);
        },
        move |effect, door, performing| perform(&transactions, effect, door, performing),
    )
}

/// Starts an effect. Each open transaction has at most one marker write in flight.
fn perform(transactions: &Weak<Transactions>, effect: TransactionEffect, door: &Door, performing: Performing) {
    let Some(transactions) = transactions.upgrade() else { return };
    let door = door.clone();
    match effect {
        TransactionEffect::WriteMarkers(order) => drop(tokio::spawn(tell(transactions, order, door, performing))),
        TransactionEffect::ProducerIdNeeded => drop(tokio::spawn(async move {
            match transactions.cluster.next_producer_id().await {
                Ok(producer_id) => submit(&door, TransactionRequest::ProducerId(producer_id)).await,
                Err(error) => {
                    warn!(%error, "failed to allocate a producer id; the abort of a timed-out transaction is delayed")
                }
            }
        })),
    }
}

/// Writes a transaction's markers and reports the results to the coordinator.
async fn tell(transactions: Arc<Transactions>, order: Markers, door: Door, performing: Performing) {
    let marker = TxnMarker {
        producer_id: order.producer_id,
        producer_epoch: order.producer_epoch,
        coordinator_epoch: order.coordinator_epoch,
        committed: order.committed,
        transaction_version: i8::try_from(order.transaction_version.0).unwrap_or(i8::MAX),
    };
    let results = transactions.tell_partitions(marker, &order.partitions).await;
    // The effect writes nothing after this point.
    drop(performing);
    let (transactional_id, attempt) = (order.transactional_id, order.attempt);
    submit(&door, TransactionRequest::MarkersWritten(MarkersWritten { transactional_id, attempt, results })).await;
    transactions.ended.notify_waiters();
}

/// Returns once the coordinator has handled the request or stopped.
async fn submit(door: &Door, request: TransactionRequest) {
    let Some(coordinator) = door.upgrade() else { return };
    // On failure the coordinator reloads and derives the outstanding work from its log.
    let _ = coordinator.submit(request).await.await;
}
