//! The runtime that drives every coordinator state machine.
//!
//! It passes time and requests to the state machine, then applies and appends the resulting records. Replies and
//! effects (side effects, such as writing transaction markers) are released once the records they depend on are
//! committed. If an append fails, the state machine is dropped and reloaded from the log, which is the only recovery
//! path. If leadership moves, the coordinator stops.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinators::coordinator_trait::{Machine, Now, Output, Reply, ReplyTo, SendWhen};
use foundation::clock::{Clock, stamp_ms};
use foundation::error::{AppendRejection, CoordinatorLoadError, append_failure};
use foundation::memory::StateAccount;
use partition::{DurabilityResult, Partition};
use protocol::ErrorCode;
use protocol::records::BatchBuilder;
use storage::{AppendError, TransactionCheck, TxnMarker, Verification, VerificationRequest};
use tokio::sync::{mpsc, oneshot};
use tracing::{error, warn};

use super::handle::{
    CoordinatorHandle, CoordinatorTerm, EffectGuard, Submission, TransactionalRequest, WeakCoordinatorHandle,
};
use super::loading::{RECORDS_MAX_BYTES, RecordCodec, load};
use super::pausable_clock::PausableClock;

/// The capacity of a coordinator's request queue. While it is full, connections wait to submit their requests.
const QUEUE_CAPACITY: usize = 256;
/// The maximum number of requests whose records are appended together.
const MAX_REQUESTS_PER_APPEND: usize = 64;
/// The size of buffered records that triggers an append.
const APPEND_THRESHOLD_BYTES: usize = 256 * 1024;
/// An upper bound on a record's overhead beyond its key and value.
const RECORD_OVERHEAD_BYTES: usize = 32;
/// An upper bound on the size of a batch header.
const BATCH_HEADER_BYTES: usize = 128;
/// The backoff before reloading after a read or write failure.
const RELOAD_BACKOFF: Duration = Duration::from_secs(1);

/// A coordinator's partition and the epoch in which this broker leads it.
pub(crate) struct PartitionLeadership {
    pub partition: Arc<Partition>,
    pub leader_epoch: i32,
    /// The memory budget account that the state machine's heap usage counts against. `None` means no memory limit.
    account: Option<StateAccount>,
}

impl PartitionLeadership {
    /// Pairs the partition with its current leader epoch.
    pub(crate) fn current(partition: Arc<Partition>) -> PartitionLeadership {
        PartitionLeadership { leader_epoch: partition.leader_epoch(), partition, account: None }
    }

    pub(crate) fn charged_to(self, account: StateAccount) -> PartitionLeadership {
        PartitionLeadership { account: Some(account), ..self }
    }
}

/// Starts a coordinator backed by the partition's log. It stops when every [`CoordinatorHandle`] is dropped, the leader
/// epoch ends, or the log is closed.
///
/// `new_machine` creates an empty state machine. `on_loaded` gets the load time after the replay. `start_effect` starts
/// a side effect, such as writing transaction markers, without waiting for it.
pub(crate) fn spawn<M, C>(
    leadership: PartitionLeadership,
    clock: Clock,
    codec: C,
    new_machine: impl Fn() -> M + Send + 'static,
    on_loaded: impl Fn(&mut M, coordinators::coordinator_trait::Now, Duration) + Send + 'static,
    start_effect: impl Fn(M::Effect, &WeakCoordinatorHandle<M>, EffectGuard) + Send + Sync + 'static,
) -> CoordinatorHandle<M>
where
    M: Machine + Send + 'static,
    M::Request: Send,
    M::Response: Send,
    M::Record: Send,
    M::Effect: Send,
    C: RecordCodec<M::Record>,
{
    let (requests, mut queue) = mpsc::channel(QUEUE_CAPACITY);
    let coordinator = CoordinatorHandle { requests, term: CoordinatorTerm::new(leadership.leader_epoch) };
    let (weak_handle, term) = (coordinator.downgrade(), Arc::clone(&coordinator.term));
    let work_term = Arc::clone(&term);
    tokio::spawn(async move {
        let requests = &mut queue;
        let work = async move {
            loop {
                let mut machine = new_machine();
                let started = tokio::time::Instant::now();
                if let Err(error) = load(&leadership.partition, &codec, &mut machine).await {
                    if matches!(error, CoordinatorLoadError::Closed) {
                        // The topic was deleted or the broker is stopping, so the log will not reopen.
                        return;
                    }
                    error!(partition = %leadership.partition, %error, "coordinator failed to load its log; retrying");
                    // Fail queued requests now instead of letting their clients time out.
                    while requests.try_recv().is_ok() {}
                    if requests.is_closed() {
                        return;
                    }
                    tokio::time::sleep(RELOAD_BACKOFF).await;
                    continue;
                }
                on_loaded(&mut machine, clock.now(), started.elapsed());
                let (guard_tx, mut guards_dropped) = mpsc::channel(1);
                let effect_guard = EffectGuard { _sender: guard_tx };
                let start_effect = |effect| start_effect(effect, &weak_handle, effect_guard.clone());
                match Driver::new(&leadership, &work_term, &clock, &codec, machine, &start_effect).run(requests).await {
                    StopReason::AppendFailed(error) => {
                        warn!(partition = %leadership.partition, %error, "coordinator append failed; reloading");
                        drop(effect_guard);
                        // Wait for running side effects to finish before reloading. Nothing is sent on this channel;
                        // `recv` returns when the last `EffectGuard` is dropped.
                        guards_dropped.recv().await;
                        tokio::time::sleep(RELOAD_BACKOFF).await;
                    }
                    StopReason::Stopped | StopReason::LeadershipLost => return,
                }
            }
        };
        // If the leader epoch ends first, `work` is dropped, which fails all pending responses.
        tokio::select! {
            () = work => {}
            () = term.ended() => {}
        }
        // Close and drain the queue. Just dropping the receiver would miss a request that is being sent at this moment,
        // and that request's client would wait forever.
        queue.close();
        while queue.recv().await.is_some() {}
    });
    coordinator
}

/// Why a state machine stopped running.
enum StopReason {
    Stopped,
    /// An append failed. The string is the cause, for logging.
    AppendFailed(String),
    /// The partition has another leader or a new leader epoch.
    LeadershipLost,
}

impl StopReason {
    /// Returns the reason to stop after the log rejected an append.
    fn from_append_error(error: &AppendError) -> StopReason {
        match error {
            AppendError::Closed => StopReason::Stopped,
            AppendError::NotLeader => StopReason::LeadershipLost,
            _ => StopReason::AppendFailed(error.to_string()),
        }
    }

    /// Returns the reason to stop after an append that the log accepted failed to commit.
    fn from_commit_failure(durable: &Result<DurabilityResult, oneshot::error::RecvError>) -> StopReason {
        match durable {
            Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) => {
                StopReason::LeadershipLost
            }
            Ok(Err(code)) => StopReason::AppendFailed(code.to_string()),
            _ => StopReason::AppendFailed("the append was abandoned".to_owned()),
        }
    }
}

/// `Ok` while the state machine can continue.
type StepResult = Result<(), StopReason>;

/// The replies and side effects that wait for one append to become durable.
struct PendingCommit<M: Machine> {
    durable: oneshot::Receiver<DurabilityResult>,
    replies: Vec<(oneshot::Sender<M::Response>, M::Response)>,
    effects: Vec<M::Effect>,
    /// If this append wrote a transaction marker, the channel that reports the outcome to the marker's sender.
    marker_ack: Option<oneshot::Sender<Result<(), ErrorCode>>>,
}

struct Driver<'a, M: Machine, C> {
    partition: &'a Arc<Partition>,
    leader_epoch: i32,
    account: Option<&'a StateAccount>,
    term: &'a Arc<CoordinatorTerm>,
    clock: &'a Clock,
    machine_clock: PausableClock,
    codec: &'a C,
    machine: M,
    start_effect: &'a (dyn Fn(M::Effect) + Send + Sync),
    /// The response channel of each request that the state machine has not responded to yet.
    reply_senders: HashMap<ReplyTo, oneshot::Sender<M::Response>>,
    next_reply_to: u64,
    pending_commits: VecDeque<PendingCommit<M>>,
    /// Records that the state machine has already applied, but that are not yet appended to the log.
    records: Vec<(Bytes, Option<Bytes>)>,
    /// The size of `records`, including per-record overhead.
    record_bytes: usize,
    /// The index in `records` of the first record that the latest call to the state machine produced.
    last_output_start: usize,
    /// The transaction that `records` belong to.
    transaction: Option<(VerificationRequest, TransactionCheck)>,
    replies: Vec<Reply<M::Response>>,
    effects: Vec<M::Effect>,
}

impl<'a, M: Machine, C: RecordCodec<M::Record>> Driver<'a, M, C> {
    fn new(
        leadership: &'a PartitionLeadership,
        term: &'a Arc<CoordinatorTerm>,
        clock: &'a Clock,
        codec: &'a C,
        machine: M,
        start_effect: &'a (dyn Fn(M::Effect) + Send + Sync),
    ) -> Self {
        let mut driver = Driver {
            partition: &leadership.partition,
            leader_epoch: leadership.leader_epoch,
            account: leadership.account.as_ref(),
            term,
            clock,
            machine_clock: PausableClock::default(),
            codec,
            machine,
            start_effect,
            reply_senders: HashMap::new(),
            next_reply_to: 0,
            pending_commits: VecDeque::new(),
            records: Vec::new(),
            record_bytes: 0,
            last_output_start: 0,
            transaction: None,
            replies: Vec::new(),
            effects: Vec::new(),
        };
        driver.report_footprint();
        // Hold replies until everything that was loaded from the log is committed, because the uncommitted tail could
        // still be lost.
        if let Some(durable) = leadership.partition.until_committed(leadership.leader_epoch) {
            driver.machine_clock.on_append(clock.now());
            driver.pending_commits.push_back(PendingCommit {
                durable,
                replies: Vec::new(),
                effects: Vec::new(),
                marker_ack: None,
            });
        }
        driver
    }

    async fn run(mut self, queue: &mut mpsc::Receiver<Submission<M>>) -> StopReason {
        let mut received = Vec::with_capacity(MAX_REQUESTS_PER_APPEND);
        loop {
            if let Err(reason) = self.step(queue, &mut received).await {
                return reason;
            }
        }
    }

    /// Waits for the next event (a committed append, new requests or the state machine's deadline), handles it and
    /// appends the resulting records.
    async fn step(
        &mut self,
        queue: &mut mpsc::Receiver<Submission<M>>,
        received: &mut Vec<Submission<M>>,
    ) -> StepResult {
        let now = self.clock.now();
        let deadline_ms =
            self.machine.next_deadline_ms().and_then(|at_ms| self.machine_clock.broker_time_ms(at_ms, now));
        tokio::select! {
            durable = next_durable(&mut self.pending_commits) => self.on_commit(durable)?,
            count = queue.recv_many(received, MAX_REQUESTS_PER_APPEND) => {
                if count == 0 {
                    return Err(StopReason::Stopped);
                }
                for submission in received.drain(..) {
                    self.receive(submission).await?;
                }
            }
            () = sleep_until(self.clock, deadline_ms) => {
                let (now, expiry_ms) = (self.clock.now(), self.partition.expiry_clock().now_ms());
                self.machine.trust_wall_clock(expiry_ms.is_some() && !self.partition.is_retention_held());
                let now = Now { wall_ms: expiry_ms.unwrap_or_else(stamp_ms), ..now };
                let output = self.machine.expire(self.machine_clock.machine_time(now));
                self.apply_output(output);
            }
        }
        self.append().await
    }

    async fn receive(&mut self, submission: Submission<M>) -> StepResult {
        match submission {
            Submission::Request(request, sender) => {
                self.handle(request, sender);
                if self.record_bytes > APPEND_THRESHOLD_BYTES { self.append().await } else { Ok(()) }
            }
            // Append the buffered records first to preserve log order.
            Submission::Transactional(request, sender) => {
                self.append().await?;
                self.handle_transactional(*request, sender).await
            }
            Submission::Marker(marker, sender) => {
                self.append().await?;
                self.marker(marker, sender).await
            }
        }
    }

    /// Passes a transactional request to the state machine if the log will accept its records. The coordinator is the
    /// log's only writer, so this check still holds at append time.
    async fn handle_transactional(
        &mut self,
        request: TransactionalRequest<M>,
        sender: oneshot::Sender<M::Response>,
    ) -> StepResult {
        let TransactionalRequest { request, verification_request, check, on_rejected } = request;
        let verified = match (self.partition.begin_verification(verification_request).await, check) {
            (Ok(Verification::Ongoing), _) => Ok(TransactionCheck::Ongoing),
            (Ok(Verification::Needed(_)), TransactionCheck::Off) => Ok(TransactionCheck::Off),
            (Ok(Verification::Needed(current_guard)), TransactionCheck::Verified(verified_guard))
                if current_guard == verified_guard =>
            {
                Ok(check)
            }
            // A transaction marker was written after the request was verified. This producer gets a new epoch for each
            // transaction (KIP-890), so the marker normally ended its previous transaction: return a retriable error.
            // If the request itself belongs to the ended transaction, the retry fails with an epoch error.
            (Ok(Verification::Needed(_)), TransactionCheck::Verified(_))
                if verification_request.supports_epoch_bump =>
            {
                Err(ErrorCode::CONCURRENT_TRANSACTIONS)
            }
            (Ok(Verification::Needed(_)), _) => Err(ErrorCode::INVALID_TXN_STATE),
            (Err(error), _) => Err(self.error_code(error)),
        };
        match verified {
            Ok(check) => {
                self.transaction = Some((verification_request, check));
                self.handle(request, sender);
                let appended = self.append().await;
                self.transaction = None;
                appended
            }
            Err(code) => {
                // Sending fails only if the requester has stopped waiting for the response.
                let _ = sender.send(on_rejected(code));
                Ok(())
            }
        }
    }

    async fn marker(&mut self, marker: TxnMarker, sender: oneshot::Sender<Result<(), ErrorCode>>) -> StepResult {
        if let Err(code) = self.partition.check_acks_all() {
            // The marker cannot be committed now; the transaction coordinator retries.
            let _ = sender.send(Err(code));
            return Ok(());
        }
        let started = self.clock.now();
        match self.partition.append_marker(marker, self.leader_epoch).await {
            Ok(durable) => {
                if let Some(record) = self.codec.transaction_end(marker.producer_id, marker.committed) {
                    self.machine.apply(&record);
                    self.report_footprint();
                }
                let marker = Some(sender);
                self.machine_clock.on_append(started);
                self.pending_commits.push_back(PendingCommit {
                    durable,
                    replies: Vec::new(),
                    effects: Vec::new(),
                    marker_ack: marker,
                });
                Ok(())
            }
            Err(error @ (AppendError::Storage(_) | AppendError::Closed | AppendError::NotLeader)) => {
                Err(self.end_term_if_leadership_lost(StopReason::from_append_error(&error)))
            }
            Err(error) => {
                let _ = sender.send(Err(self.error_code(error)));
                Ok(())
            }
        }
    }

    /// If leadership was lost, marks the coordinator's `CoordinatorTerm` as ended. This must happen before pending
    /// responses are dropped, so that they fail with `NOT_COORDINATOR`.
    fn end_term_if_leadership_lost(&self, reason: StopReason) -> StopReason {
        if matches!(reason, StopReason::LeadershipLost) {
            self.term.end();
        }
        reason
    }

    fn error_code(&self, error: AppendError) -> ErrorCode {
        append_failure(self.partition, &AppendRejection::Log(error)).code
    }

    fn handle(&mut self, request: M::Request, sender: oneshot::Sender<M::Response>) {
        let from = ReplyTo(self.next_reply_to);
        self.next_reply_to += 1;
        self.reply_senders.insert(from, sender);
        if let Some(account) = self.account {
            self.machine.set_headroom(account.headroom());
        }
        let now = Now { monotonic_ms: self.clock.monotonic_ms(), wall_ms: stamp_ms() };
        let output = self.machine.handle(self.machine_clock.machine_time(now), from, request);
        if let Some(account) = self.account.filter(|_| self.machine.take_memory_rejection()) {
            account.log_rejection();
        }
        self.apply_output(output);
    }

    fn report_footprint(&self) {
        if let Some(account) = self.account {
            account.set_footprint(self.machine.footprint());
        }
    }

    fn apply_output(&mut self, output: Output<M>) {
        self.last_output_start = self.records.len();
        for record in &output.records {
            self.machine.apply(record);
            let Some((key, value)) = self.codec.encode(record) else { continue };
            self.record_bytes += size_bytes(&key, value.as_ref());
            self.records.push((key, value));
        }
        self.report_footprint();
        self.replies.extend(output.replies);
        self.effects.extend(output.effects);
    }

    /// Appends the buffered records. Each reply is sent now or held until the records are committed, as its `SendWhen`
    /// specifies.
    async fn append(&mut self) -> StepResult {
        let effects = std::mem::take(&mut self.effects);
        let mut deferred_replies = Vec::new();
        for reply in std::mem::take(&mut self.replies) {
            let Some(sender) = self.reply_senders.remove(&reply.to) else { continue };
            match reply.when {
                SendWhen::Now => drop(sender.send(reply.response)),
                SendWhen::Committed => deferred_replies.push((sender, reply.response)),
            }
        }
        if !self.records.is_empty() {
            for records in self.take_batches() {
                let batch = self.batch(&records);
                let check = self.transaction.map_or(TransactionCheck::Ongoing, |(_, check)| check);
                let started = self.clock.now();
                let appended = self.partition.append_internal(batch, check, self.leader_epoch).await;
                let durable = appended
                    .map_err(|error| self.end_term_if_leadership_lost(StopReason::from_append_error(&error)))?;
                self.machine_clock.on_append(started);
                let empty = (Vec::new(), Vec::new());
                self.pending_commits.push_back(PendingCommit {
                    durable,
                    replies: empty.0,
                    effects: empty.1,
                    marker_ack: None,
                });
            }
            // Attach the replies and side effects to the last batch, so that they wait until all batches are committed.
            if let Some(last) = self.pending_commits.back_mut() {
                (last.replies, last.effects) = (deferred_replies, effects);
            }
        } else if let Some(last) = self.pending_commits.back_mut() {
            last.replies.extend(deferred_replies);
            last.effects.extend(effects);
        } else {
            self.release(deferred_replies, effects);
        }
        Ok(())
    }

    /// Returns the buffered records as one batch if they fit the batch size limit. Otherwise the records of the latest
    /// state machine call are separated from the earlier ones, and split further only if they still do not fit. Records
    /// that must be written atomically always fit in one batch.
    fn take_batches(&mut self) -> Vec<Vec<(Bytes, Option<Bytes>)>> {
        let mut earlier = std::mem::take(&mut self.records);
        let (bytes, last_output_start) =
            (std::mem::take(&mut self.record_bytes), std::mem::take(&mut self.last_output_start));
        let segment_bytes = usize::try_from(self.partition.log().config().segment_bytes).unwrap_or(usize::MAX);
        // A batch must fit in a segment, and also stay below `RECORDS_MAX_BYTES` so that it can be loaded again.
        let limit = segment_bytes.min(RECORDS_MAX_BYTES / 2).saturating_sub(BATCH_HEADER_BYTES);
        if bytes <= limit {
            return vec![earlier];
        }
        let last = earlier.split_off(last_output_start);
        let mut batches = Vec::new();
        for records in [earlier, last] {
            let (mut batch, mut batch_bytes) = (Vec::new(), 0);
            for (key, value) in records {
                let bytes = size_bytes(&key, value.as_ref());
                if batch_bytes + bytes > limit && !batch.is_empty() {
                    batches.push(std::mem::take(&mut batch));
                    batch_bytes = 0;
                }
                batch_bytes += bytes;
                batch.push((key, value));
            }
            batches.extend((!batch.is_empty()).then_some(batch));
        }
        batches
    }

    fn batch(&self, records: &[(Bytes, Option<Bytes>)]) -> Bytes {
        let now_ms = stamp_ms();
        let mut builder = BatchBuilder::new(0);
        if let Some((VerificationRequest { producer_id, epoch, sequence, .. }, _)) = self.transaction {
            builder = builder.producer(producer_id, epoch, sequence).transactional();
        }
        for (key, value) in records {
            builder.append(now_ms, Some(key), value.as_deref(), &[]);
        }
        builder.build().into()
    }

    fn release(&self, replies: Vec<(oneshot::Sender<M::Response>, M::Response)>, effects: Vec<M::Effect>) {
        for (sender, response) in replies {
            // Sending fails only if the requester has stopped waiting for the response.
            let _ = sender.send(response);
        }
        effects.into_iter().for_each(self.start_effect);
    }

    /// Handles the completion of the oldest pending append.
    fn on_commit(&mut self, durable: Result<DurabilityResult, oneshot::error::RecvError>) -> StepResult {
        let Some(committed) = self.pending_commits.pop_front() else { return Ok(()) };
        self.machine_clock.on_flush(self.clock.now(), !self.pending_commits.is_empty());
        if !matches!(durable, Ok(Ok(()))) {
            return Err(self.end_term_if_leadership_lost(StopReason::from_commit_failure(&durable)));
        }
        if let Some(sender) = committed.marker_ack {
            let _ = sender.send(Ok(()));
        }
        self.release(committed.replies, committed.effects);
        Ok(())
    }
}

/// An upper bound on a record's size in a batch.
fn size_bytes(key: &Bytes, value: Option<&Bytes>) -> usize {
    key.len() + value.map_or(0, Bytes::len) + RECORD_OVERHEAD_BYTES
}

async fn next_durable<M: Machine>(
    pending_commits: &mut VecDeque<PendingCommit<M>>,
) -> Result<DurabilityResult, oneshot::error::RecvError> {
    match pending_commits.front_mut() {
        Some(front) => (&mut front.durable).await,
        None => std::future::pending().await,
    }
}

async fn sleep_until(clock: &Clock, deadline_ms: Option<u64>) {
    match deadline_ms {
        Some(deadline_ms) => tokio::time::sleep_until(clock.instant_at(deadline_ms)).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
#[path = "runtime_tests.rs"]
mod tests;
