//! The entry point to the transaction coordinators, which run on the partitions of `__transaction_state`. Also performs
//! their side effects: writing transaction markers and allocating producer ids.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cluster::Cluster;
use coordinators::transaction::{
    Markers, MarkersWritten, TransactionCoordinator, TransactionEffect, TransactionRecord, TransactionRequest,
    TransactionResponse, TransactionVersion,
};
use foundation::clock::Clock;
use foundation::memory::StateKind;
use protocol::ErrorCode;
use state::cluster::{Image, TRANSACTIONS_TOPIC};
use storage::TxnMarker;
use tokio::sync::{Notify, RwLock};
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::group::GroupCoordinators;
use super::handle::{CoordinatorHandle, CoordinatorResponseFuture, EffectGuard, WeakCoordinatorHandle};
use super::loading::{LoadTimes, RecordCodec};
use super::marker_queues::MarkerQueues;
use super::routing::{Coordinators, leader_for_id};
use super::runtime::{self, PartitionLeadership};

/// How long transaction coordinators took to load their state from their logs.
pub static TRANSACTION_LOAD_TIMES: LoadTimes = LoadTimes::new();

/// The id for the next transaction state machine in this process. The id tells which state machine instance requested a
/// marker write.
static NEXT_MACHINE_ID: AtomicU64 = AtomicU64::new(0);

type WeakHandle = WeakCoordinatorHandle<TransactionCoordinator>;

struct TransactionRecordCodec;

impl RecordCodec<TransactionRecord> for TransactionRecordCodec {
    fn encode(&self, record: &TransactionRecord) -> Option<(Bytes, Option<Bytes>)> {
        Some(record.encode(TransactionVersion::V2))
    }

    fn decode(&self, key: &[u8], value: Option<&[u8]>, _producer: Option<(i64, i16)>) -> Option<TransactionRecord> {
        TransactionRecord::decode(key, value).ok()
    }
}

/// This broker's transaction coordinators, with access to the partitions and group coordinators that receive their
/// markers.
pub struct TransactionCoordinators {
    pub(super) cluster: Arc<Cluster>,
    pub(super) groups: Arc<GroupCoordinators>,
    pub(super) coordinators: Coordinators<TransactionCoordinator>,
    /// Held shared by each commit, and exclusively while a restore point is taken.
    pub(super) commit_gate: Arc<RwLock<()>>,
    /// Notified when a transaction's markers have been written.
    completed: Notify,
    pub marker_queues: MarkerQueues,
}

impl TransactionCoordinators {
    pub fn new(cluster: Arc<Cluster>, groups: Arc<GroupCoordinators>, clock: Clock) -> Arc<TransactionCoordinators> {
        Arc::new_cyclic(|weak_self: &Weak<TransactionCoordinators>| {
            // A weak reference, because `TransactionCoordinators` owns the coordinators.
            let weak_self = weak_self.clone();
            let start = move |cluster: &Cluster, leadership| start(cluster, leadership, clock, weak_self.clone());
            let coordinators = Coordinators::new(Arc::clone(&cluster), TRANSACTIONS_TOPIC, start);
            TransactionCoordinators {
                cluster,
                groups,
                coordinators,
                commit_gate: Arc::default(),
                completed: Notify::new(),
                marker_queues: MarkerQueues::default(),
            }
        })
    }

    /// Returns the broker that coordinates `transactional_id`. Creates the transaction state topic if necessary.
    ///
    /// # Errors
    /// The topic creation error, or `COORDINATOR_NOT_AVAILABLE`.
    pub async fn coordinator_broker(&self, transactional_id: &str) -> Result<i32, ErrorCode> {
        self.coordinators.coordinator_broker(transactional_id).await
    }

    /// Returns the coordinator of `transactional_id` if it is another broker.
    pub(super) fn remote_coordinator(&self, transactional_id: &str) -> Option<i32> {
        let leader = leader_for_id(&*self.coordinators.existing_topic()?, transactional_id);
        leader.filter(|leader| *leader != self.cluster.node_id())
    }

    /// Sends a request to the local coordinator of `transactional_id` and awaits the response.
    ///
    /// # Errors
    /// `NOT_COORDINATOR` if another broker coordinates it, or `COORDINATOR_NOT_AVAILABLE`. The latter is also returned
    /// until the first FindCoordinator has created the transaction state topic.
    pub async fn send_request(
        &self,
        transactional_id: &str,
        request: TransactionRequest,
    ) -> Result<TransactionResponse, ErrorCode> {
        let topic = self.coordinators.existing_topic().ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        self.coordinators.for_id(&topic, transactional_id)?.submit(request).await.await
    }

    /// Like `send_request`, but retries with a fresh producer id if the coordinator needs one.
    ///
    /// # Errors
    /// As [`TransactionCoordinators::send_request`], or the id allocation error.
    pub async fn send_with_producer_id(
        &self,
        transactional_id: &str,
        request: impl Fn(Option<i64>) -> TransactionRequest,
    ) -> Result<TransactionResponse, ErrorCode> {
        match self.send_request(transactional_id, request(None)).await? {
            TransactionResponse::ProducerIdNeeded => {
                let producer_id = self.cluster.next_producer_id().await?;
                self.send_request(transactional_id, request(Some(producer_id))).await
            }
            response => Ok(response),
        }
    }

    /// Submits a request to every local coordinator that is running or has a non-empty log.
    pub async fn submit_to_all(
        &self,
        request: impl Fn() -> TransactionRequest,
    ) -> Vec<CoordinatorResponseFuture<TransactionResponse>> {
        self.coordinators.submit_to_all(request).await
    }

    /// Starts each coordinator whose `__transaction_state` partition has records, without waiting for a request to it.
    /// Transactions that a crash left open or partly completed then finish on their own.
    pub fn start_existing(&self) {
        self.coordinators.start_existing();
    }

    /// Starts and stops coordinators to match the leadership in `image`, which must already be visible to requests.
    /// Returns false if the caller must retry, because this broker has no leadership lease from the controller yet.
    pub(super) fn apply_image(&self, image: &Image) -> bool {
        self.coordinators.apply_image(image)
    }

    /// Runs `attempt`, and retries it while the producer's previous transaction is still completing. A retry happens
    /// after each backoff and whenever any transaction completes. Returns the last result once `max_wait` has passed.
    pub async fn retry_while_concurrent<T, F: Future<Output = T>>(
        &self,
        backoff: Duration,
        max_wait: Duration,
        attempt: impl Fn() -> F,
        is_blocked: impl Fn(&T) -> bool,
    ) -> T {
        let deadline = Instant::now() + max_wait;
        loop {
            // Register before the attempt, so that no notification is missed.
            let completed = self.completed.notified();
            tokio::pin!(completed);
            let _ = completed.as_mut().enable();
            let result = attempt().await;
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining == Duration::ZERO || !is_blocked(&result) {
                return result;
            }
            // The notification may be for another transaction, in which case the next attempt is blocked again.
            let _ = timeout(backoff.min(remaining), completed).await;
        }
    }
}

fn start(
    cluster: &Cluster,
    leadership: PartitionLeadership,
    clock: Clock,
    transactions: Weak<TransactionCoordinators>,
) -> CoordinatorHandle<TransactionCoordinator> {
    let config = cluster.config().transaction.clone();
    let epoch = leadership.leader_epoch;
    let new_machine = move || {
        let machine_id = NEXT_MACHINE_ID.fetch_add(1, Ordering::Relaxed);
        TransactionCoordinator::new(config.clone(), epoch, machine_id)
    };
    runtime::spawn(
        leadership.charged_to(cluster.memory().state.account(StateKind::Transactions)),
        clock,
        TransactionRecordCodec,
        new_machine,
        |machine, now, load_time| {
            TRANSACTION_LOAD_TIMES.record(load_time);
            machine.on_loaded(now);
        },
        move |effect, handle, effect_guard| start_effect(&transactions, effect, handle, effect_guard),
    )
}

/// Starts a side effect that the state machine requested. Each open transaction has at most one marker write in flight.
fn start_effect(
    transactions: &Weak<TransactionCoordinators>,
    effect: TransactionEffect,
    handle: &WeakHandle,
    effect_guard: EffectGuard,
) {
    let Some(transactions) = transactions.upgrade() else { return };
    let handle = handle.clone();
    match effect {
        TransactionEffect::WriteMarkers(markers) => {
            drop(tokio::spawn(write_markers_and_report(transactions, markers, handle, effect_guard)))
        }
        TransactionEffect::ProducerIdNeeded => drop(tokio::spawn(async move {
            match transactions.cluster.next_producer_id().await {
                Ok(producer_id) => submit(&handle, TransactionRequest::ProducerId(producer_id)).await,
                Err(error) => {
                    warn!(%error, "failed to allocate a producer id; the abort of a timed-out transaction is delayed")
                }
            }
        })),
    }
}

/// Writes a transaction's markers and reports the results to the coordinator.
async fn write_markers_and_report(
    transactions: Arc<TransactionCoordinators>,
    markers: Markers,
    handle: WeakHandle,
    effect_guard: EffectGuard,
) {
    let marker = TxnMarker {
        producer_id: markers.producer_id,
        producer_epoch: markers.producer_epoch,
        coordinator_epoch: markers.coordinator_epoch,
        committed: markers.committed,
        transaction_version: i8::try_from(markers.transaction_version.0).unwrap_or(i8::MAX),
    };
    let results = transactions.send_markers(marker, &markers.partitions).await;
    // This task writes no more markers, so release the guard that keeps the coordinator from reloading.
    drop(effect_guard);
    let (transactional_id, attempt) = (markers.transactional_id, markers.attempt);
    let written = TransactionRequest::MarkersWritten(MarkersWritten { transactional_id, attempt, results });
    transactions.marker_queues.while_completing(submit(&handle, written)).await;
    transactions.completed.notify_waiters();
}

/// Returns once the coordinator has handled the request or stopped.
async fn submit(handle: &WeakHandle, request: TransactionRequest) {
    let Some(coordinator) = handle.upgrade() else { return };
    // Ignore an error: after a failure the coordinator reloads its state from its log, and restarts any unfinished work
    // from there.
    let _ = coordinator.submit(request).await.await;
}
