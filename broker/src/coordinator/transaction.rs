//! The door to the transaction coordinators, on the partitions of `__transaction_state`, and who does in the world what
//! they want done.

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

/// How long the coordinators of transactions took to load.
pub(crate) static TRANSACTION_LOADS: LoadTimes = LoadTimes::new();

/// Counts the machines of this process, so that an order to write markers names the one it comes from.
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

/// The transaction coordinators of this broker, and what they reach: every partition, and the group coordinators.
pub(crate) struct Transactions {
    pub(super) cluster: Arc<Cluster>,
    pub(super) groups: Arc<Groups>,
    coordinators: Coordinators<TransactionCoordinator>,
    /// Told when all partitions of some transaction know how it ended.
    ended: Notify,
}

impl Transactions {
    pub(crate) fn new(cluster: Arc<Cluster>, groups: Arc<Groups>, clock: Clock) -> Arc<Transactions> {
        Arc::new_cyclic(|own: &Weak<Transactions>| {
            // They are owned from here, and do not own it.
            let own = own.clone();
            let start = move |cluster: &Cluster, led| start(cluster, led, clock, own.clone());
            let coordinators = Coordinators::new(Arc::clone(&cluster), TRANSACTIONS_TOPIC, start);
            Transactions { cluster, groups, coordinators, ended: Notify::new() }
        })
    }

    /// The broker that keeps `transactional_id`. Creates the topic of transactions if there is none yet.
    ///
    /// # Errors
    /// What creating the topic said, or `COORDINATOR_NOT_AVAILABLE`.
    pub(crate) async fn coordinator_of(&self, transactional_id: &str) -> Result<i32, ErrorCode> {
        self.coordinators.broker_of(transactional_id).await
    }

    /// The other broker that keeps `transactional_id`, if one does.
    pub(super) fn coordinator_elsewhere(&self, transactional_id: &str) -> Option<i32> {
        let leader = leader_of(&*self.coordinators.existing_topic()?, transactional_id);
        leader.filter(|leader| *leader != self.cluster.node_id())
    }

    /// The answer to a request about `transactional_id`.
    ///
    /// # Errors
    /// `NOT_COORDINATOR` when another broker keeps it, and `COORDINATOR_NOT_AVAILABLE`, also before there is a topic of
    /// transactions: it comes with the first FindCoordinator, and without it there is no transaction.
    pub(crate) async fn ask(
        &self,
        transactional_id: &str,
        request: TransactionRequest,
    ) -> Result<TransactionResponse, ErrorCode> {
        let topic = self.coordinators.existing_topic().ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        self.coordinators.of(&topic, transactional_id)?.submit(request).await.await
    }

    /// The answer to a request that may need a producer id which nobody has.
    ///
    /// # Errors
    /// As [`Transactions::ask`], and what giving an id said.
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

    /// Submits a request to every coordinator of this broker that knows anything.
    pub(crate) async fn submit_to_all(
        &self,
        request: impl Fn() -> TransactionRequest,
    ) -> Vec<Awaited<TransactionResponse>> {
        self.coordinators.submit_to_all(request).await
    }

    /// Starts the coordinators whose log has records, so that transactions which a crash left open or half told end
    /// without anybody asking.
    pub(crate) fn start_existing(&self) {
        self.coordinators.start_existing();
    }

    /// Coordinates what this broker leads now, and nothing else. Requests see `image` already. False when that has to be
    /// tried again.
    pub(super) fn follow(&self, image: &Image) -> bool {
        self.coordinators.follow(image)
    }

    /// Makes the attempt again each time that some transaction is over, and after each backoff, while one that is just
    /// ending is in the way. When patience is at its end, the last answer stands.
    pub(crate) async fn until_out_of_the_way<T, F: Future<Output = T>>(
        &self,
        (backoff, patience): (Duration, Duration),
        attempt: impl Fn() -> F,
        is_in_the_way: impl Fn(&T) -> bool,
    ) -> T {
        let deadline = Instant::now() + patience;
        loop {
            // Before asking, so that no end is missed.
            let ended = self.ended.notified();
            tokio::pin!(ended);
            let _ = ended.as_mut().enable();
            let answer = attempt().await;
            let left = deadline.saturating_duration_since(Instant::now());
            if left == Duration::ZERO || !is_in_the_way(&answer) {
                return answer;
            }
            // Whether it was this one that ended shows when it is tried again.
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

/// Starts what a coordinator wants done. At most one order to write markers is under way for each open transaction.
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

/// Tells the partitions of a transaction how it ended, and the coordinator what became of that.
async fn tell(transactions: Arc<Transactions>, order: Markers, door: Door, performing: Performing) {
    let marker = TxnMarker {
        producer_id: order.producer_id,
        producer_epoch: order.producer_epoch,
        coordinator_epoch: order.coordinator_epoch,
        committed: order.committed,
        transaction_version: i8::try_from(order.transaction_version.0).unwrap_or(i8::MAX),
    };
    let results = transactions.tell_partitions(marker, &order.partitions).await;
    // From here on nothing is written for it any more.
    drop(performing);
    let (transactional_id, attempt) = (order.transactional_id, order.attempt);
    submit(&door, TransactionRequest::MarkersWritten(MarkersWritten { transactional_id, attempt, results })).await;
    transactions.ended.notify_waiters();
}

/// Returns when the coordinator has taken it, or is gone.
async fn submit(door: &Door, request: TransactionRequest) {
    let Some(coordinator) = door.upgrade() else { return };
    // One that loads again finds in its log what it has to ask for.
    let _ = coordinator.submit(request).await.await;
}
