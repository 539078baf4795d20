//! The one shell that drives every coordinator machine.
//!
//! It gives the machine the time and the requests, appends the records it decided, applies them, and lets each reply
//! leave, and each effect begin, when what it depends on is committed. If an append fails, the machine is dropped and
//! loaded again from the log: there is no second way to get the state right. If another broker leads, it just ends.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::records::BatchBuilder;
use state::machine::{Machine, Output, Reply, ReplyTo, When};
use storage::{AppendError, Applicant, TransactionCheck, TxnMarker, Verification};
use tokio::sync::{mpsc, oneshot};
use tracing::{error, warn};

use super::door::{Coordinator, InTransaction, Performing, Submission, Term, WeakCoordinator};
use super::loading::{RECORDS_MAX_BYTES, RecordCodec, load};
use super::log_time::LogTime;
use crate::clock::{Age, Clock};
use crate::error::{AppendRefusal, PartitionError, append_failure};
use crate::memory::StateAccount;
use crate::partition::{Durable, Partition};

/// Requests that may queue for one coordinator; more wait in their connections.
const QUEUE_MAX: usize = 256;
/// Requests handled before the records they caused are appended together.
const BATCH_MAX: usize = 64;
/// Records gathered before they are appended, bytes.
const BATCH_BYTES: usize = 256 * 1024;
/// What a record takes in a batch beside its key and value, at most, bytes.
const FRAME_BYTES: usize = 32;
/// The header of a batch, at most, bytes.
const HEADER_BYTES: usize = 128;
/// Between two attempts to load a log that cannot be read or written.
const RELOAD_PAUSE: Duration = Duration::from_secs(1);

/// A partition that keeps what a coordinator knows, and the epoch in which this broker leads it.
pub(crate) struct Led {
    pub(crate) partition: Arc<Partition>,
    pub(crate) leader_epoch: i32,
    /// Where the machine's state is charged. Without one it has no limit.
    account: Option<StateAccount>,
}

impl Led {
    /// In the epoch of the moment.
    pub(crate) fn now(partition: Arc<Partition>) -> Led {
        Led { leader_epoch: partition.leader_epoch(), partition, account: None }
    }

    pub(crate) fn charged_to(self, account: StateAccount) -> Led {
        Led { account: Some(account), ..self }
    }
}

/// Starts a coordinator on a partition, whose log holds its records. It ends when every [`Coordinator`] is dropped, when its
/// broker does not lead the partition in this epoch any more, and when the log is closed.
///
/// `make` gives a fresh machine, and `loaded` is told when it has seen the whole log, and how long that took. `perform`
/// starts an effect and does not wait for it.
pub(crate) fn spawn<M, C>(
    led: Led,
    clock: Clock,
    codec: C,
    make: impl Fn() -> M + Send + 'static,
    loaded: impl Fn(&mut M, state::machine::Now, Duration) + Send + 'static,
    perform: impl Fn(M::Effect, &WeakCoordinator<M>, Performing) + Send + Sync + 'static,
) -> Coordinator<M>
where
    M: Machine + Send + 'static,
    M::Request: Send,
    M::Response: Send,
    M::Record: Send,
    M::Effect: Send,
    C: RecordCodec<M::Record>,
{
    let (requests, mut queue) = mpsc::channel(QUEUE_MAX);
    let coordinator = Coordinator { requests, term: Term::new(led.leader_epoch) };
    let (door, term) = (coordinator.downgrade(), Arc::clone(&coordinator.term));
    let term_of_work = Arc::clone(&term);
    tokio::spawn(async move {
        let requests = &mut queue;
        let work = async move {
            loop {
                let mut machine = make();
                let begun = tokio::time::Instant::now();
                if let Err(error) = load(&led.partition, &codec, &mut machine).await {
                    if matches!(error, PartitionError::Closed) {
                        // Its topic was deleted, or the broker stops: nobody opens this log again.
                        return;
                    }
                    error!(partition = %led.partition, %error, "coordinator failed to load its log; retrying");
                    // Whoever waits is told now (their receivers fail) instead of when their clients lose patience.
                    while requests.try_recv().is_ok() {}
                    if requests.is_closed() {
                        return;
                    }
                    tokio::time::sleep(RELOAD_PAUSE).await;
                    continue;
                }
                loaded(&mut machine, clock.now(), begun.elapsed());
                let (held, mut performed) = mpsc::channel(1);
                let performing = Performing { _held: held };
                let perform = |effect| perform(effect, &door, performing.clone());
                match Shell::new((&led, &term_of_work), &clock, &codec, machine, &perform).run(requests).await {
                    Ended::AppendFailed(error) => {
                        warn!(partition = %led.partition, %error, "coordinator append failed; reloading");
                        drop(performing);
                        // Nobody sends; it ends when the last one has let go.
                        performed.recv().await;
                        tokio::time::sleep(RELOAD_PAUSE).await;
                    }
                    Ended::Stopped | Ended::Deposed => return,
                }
            }
        };
        // Whoever still waits for an answer hears that the term is over when the work is dropped.
        tokio::select! {
            () = work => {}
            () = term.ended() => {}
        }
        // Dropping the receiver would miss a request that is being sent at this moment, and its client would wait forever.
        queue.close();
        while queue.recv().await.is_some() {}
    });
    coordinator
}

/// Why a machine does not go on.
enum Ended {
    Stopped,
    /// With the cause, for the log.
    AppendFailed(String),
    /// Another broker leads, or this one in another epoch.
    Deposed,
}

impl Ended {
    /// What follows when the log did not take records.
    fn by_refusal(error: &AppendError) -> Ended {
        match error {
            AppendError::Closed => Ended::Stopped,
            AppendError::NotLeader => Ended::Deposed,
            _ => Ended::AppendFailed(error.to_string()),
        }
    }

    /// What follows when it took them, and they do not count.
    fn by_loss(durable: &Result<Durable, oneshot::error::RecvError>) -> Ended {
        match durable {
            Ok(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)) => Ended::Deposed,
            Ok(Err(code)) => Ended::AppendFailed(code.to_string()),
            _ => Ended::AppendFailed("the append was abandoned".to_owned()),
        }
    }
}

/// Whether the machine goes on.
type GoesOn = Result<(), Ended>;

/// What waits for one append to be durable.
struct Committing<M: Machine> {
    durable: oneshot::Receiver<Durable>,
    replies: Vec<(oneshot::Sender<M::Response>, M::Response)>,
    effects: Vec<M::Effect>,
    /// Whoever had a marker written by it.
    marker: Option<oneshot::Sender<Result<(), ErrorCode>>>,
}

struct Shell<'a, M: Machine, C> {
    partition: &'a Arc<Partition>,
    leader_epoch: i32,
    account: Option<&'a StateAccount>,
    term: &'a Arc<Term>,
    clock: &'a Clock,
    time: LogTime,
    age: Age,
    codec: &'a C,
    machine: M,
    perform: &'a (dyn Fn(M::Effect) + Send + Sync),
    /// Who waits for which number. As many as requests the machine holds.
    waiting: HashMap<ReplyTo, oneshot::Sender<M::Response>>,
    next_reply_to: u64,
    committing: VecDeque<Committing<M>>,
    /// Decided and applied, not yet appended.
    records: Vec<(Bytes, Option<Bytes>)>,
    /// With what they take in a batch.
    record_bytes: usize,
    /// Where those of the last call begin.
    last_call: usize,
    /// In whose transaction these records are.
    transaction: Option<(Applicant, TransactionCheck)>,
    replies: Vec<Reply<M::Response>>,
    effects: Vec<M::Effect>,
}

impl<'a, M: Machine, C: RecordCodec<M::Record>> Shell<'a, M, C> {
    fn new(
        (led, term): (&'a Led, &'a Arc<Term>),
        clock: &'a Clock,
        codec: &'a C,
        machine: M,
        perform: &'a (dyn Fn(M::Effect) + Send + Sync),
    ) -> Self {
        let mut shell = Shell {
            partition: &led.partition,
            leader_epoch: led.leader_epoch,
            account: led.account.as_ref(),
            term,
            clock,
            time: LogTime::default(),
            age: Age::new(clock),
            codec,
            machine,
            perform,
            waiting: HashMap::new(),
            next_reply_to: 0,
            committing: VecDeque::new(),
            records: Vec::new(),
            record_bytes: 0,
            last_call: 0,
            transaction: None,
            replies: Vec::new(),
            effects: Vec::new(),
        };
        shell.report_footprint();
        // Nobody is told of what could still be lost.
        if let Some(durable) = led.partition.until_committed(led.leader_epoch) {
            shell.time.appended(clock.now());
            shell.committing.push_back(Committing { durable, replies: Vec::new(), effects: Vec::new(), marker: None });
        }
        shell
    }

    async fn run(mut self, queue: &mut mpsc::Receiver<Submission<M>>) -> Ended {
        let mut received = Vec::with_capacity(BATCH_MAX);
        loop {
            if let Err(ended) = self.step(queue, &mut received).await {
                return ended;
            }
        }
    }

    /// Takes what comes next, and appends what it leads to.
    async fn step(&mut self, queue: &mut mpsc::Receiver<Submission<M>>, received: &mut Vec<Submission<M>>) -> GoesOn {
        let now = self.clock.now();
        let deadline_ms = self.machine.next_deadline_ms().and_then(|at_ms| self.time.clock_ms(at_ms, now));
        tokio::select! {
            durable = next_durable(&mut self.committing) => self.committed(durable)?,
            count = queue.recv_many(received, BATCH_MAX) => {
                if count == 0 {
                    return Err(Ended::Stopped);
                }
                for submission in received.drain(..) {
                    self.receive(submission).await?;
                }
            }
            () = sleep_until(self.clock, deadline_ms) => {
                let now = self.age.at(self.clock.now());
                let output = self.machine.expire(self.time.at(now));
                self.take(output);
            }
        }
        self.append().await
    }

    async fn receive(&mut self, submission: Submission<M>) -> GoesOn {
        match submission {
            Submission::Request(request, sender) => {
                self.handle(request, sender);
                if self.record_bytes > BATCH_BYTES { self.append().await } else { Ok(()) }
            }
            // What was decided before stands before it in the log.
            Submission::InTransaction(asked, sender) => {
                self.append().await?;
                self.in_transaction(*asked, sender).await
            }
            Submission::Marker(marker, sender) => {
                self.append().await?;
                self.marker(marker, sender).await
            }
        }
    }

    /// Nobody else writes to the log, so what it would take now it takes.
    async fn in_transaction(&mut self, asked: InTransaction<M>, sender: oneshot::Sender<M::Response>) -> GoesOn {
        let InTransaction { request, applicant, check, refused } = asked;
        let admitted = match (self.partition.begin_verification(applicant).await, check) {
            (Ok(Verification::Ongoing), _) => Ok(TransactionCheck::Ongoing),
            (Ok(Verification::Needed(_)), TransactionCheck::Off) => Ok(TransactionCheck::Off),
            (Ok(Verification::Needed(now)), TransactionCheck::Verified(then)) if now == then => Ok(check),
            // A marker came since. Where each transaction has an epoch of its own it was the one before's, which ended
            // while its coordinator was asked about this one; a late request is told of its epoch when it asks again.
            (Ok(Verification::Needed(_)), TransactionCheck::Verified(_)) if applicant.supports_epoch_bump => {
                Err(ErrorCode::CONCURRENT_TRANSACTIONS)
            }
            (Ok(Verification::Needed(_)), _) => Err(ErrorCode::INVALID_TXN_STATE),
            (Err(error), _) => Err(self.code(error)),
        };
        match admitted {
            Ok(check) => {
                self.transaction = Some((applicant, check));
                self.handle(request, sender);
                let appended = self.append().await;
                self.transaction = None;
                appended
            }
            Err(code) => {
                // Whoever asked may be gone.
                let _ = sender.send(refused(code));
                Ok(())
            }
        }
    }

    async fn marker(&mut self, marker: TxnMarker, sender: oneshot::Sender<Result<(), ErrorCode>>) -> GoesOn {
        if let Err(code) = self.partition.check_acks_all() {
            // It could not be committed now, and is ordered again.
            let _ = sender.send(Err(code));
            return Ok(());
        }
        let begun = self.clock.now();
        match self.partition.append_marker(marker, self.leader_epoch).await {
            Ok(durable) => {
                if let Some(record) = self.codec.transaction_end(marker.producer_id, marker.committed) {
                    self.machine.apply(&record);
                    self.report_footprint();
                }
                let marker = Some(sender);
                self.time.appended(begun);
                self.committing.push_back(Committing { durable, replies: Vec::new(), effects: Vec::new(), marker });
                Ok(())
            }
            Err(error @ (AppendError::Storage(_) | AppendError::Closed | AppendError::NotLeader)) => {
                Err(self.ends(Ended::by_refusal(&error)))
            }
            Err(error) => {
                let _ = sender.send(Err(self.code(error)));
                Ok(())
            }
        }
    }

    /// Notes why the machine does not go on, before those who wait are let go: they hear whether another one coordinates.
    fn ends(&self, ended: Ended) -> Ended {
        if matches!(ended, Ended::Deposed) {
            self.term.end();
        }
        ended
    }

    fn code(&self, error: AppendError) -> ErrorCode {
        append_failure(self.partition, &AppendRefusal::Log(error)).code
    }

    fn handle(&mut self, request: M::Request, sender: oneshot::Sender<M::Response>) {
        let from = ReplyTo(self.next_reply_to);
        self.next_reply_to += 1;
        self.waiting.insert(from, sender);
        if let Some(account) = self.account {
            self.machine.set_headroom(account.headroom());
        }
        let output = self.machine.handle(self.time.at(self.clock.now()), from, request);
        if let Some(account) = self.account.filter(|_| self.machine.take_memory_refusal()) {
            account.log_refusal();
        }
        self.take(output);
    }

    fn report_footprint(&self) {
        if let Some(account) = self.account {
            account.set_footprint(self.machine.footprint());
        }
    }

    fn take(&mut self, output: Output<M>) {
        self.last_call = self.records.len();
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

    /// Appends what was decided and sorts the replies.
    async fn append(&mut self) -> GoesOn {
        let effects = std::mem::take(&mut self.effects);
        let mut parked = Vec::new();
        for reply in std::mem::take(&mut self.replies) {
            let Some(sender) = self.waiting.remove(&reply.to) else { continue };
            match reply.when {
                When::Now => drop(sender.send(reply.response)),
                When::Committed => parked.push((sender, reply.response)),
            }
        }
        if !self.records.is_empty() {
            for records in self.batches() {
                let batch = self.batch(&records);
                let check = self.transaction.map_or(TransactionCheck::Ongoing, |(_, check)| check);
                let begun = self.clock.now();
                let appended = self.partition.append_internal(batch, check, self.leader_epoch).await;
                let durable = appended.map_err(|error| self.ends(Ended::by_refusal(&error)))?;
                self.time.appended(begun);
                let nothing = (Vec::new(), Vec::new());
                self.committing.push_back(Committing { durable, replies: nothing.0, effects: nothing.1, marker: None });
            }
            // Whoever waits, waits for the last of them.
            if let Some(last) = self.committing.back_mut() {
                (last.replies, last.effects) = (parked, effects);
            }
        } else if let Some(last) = self.committing.back_mut() {
            last.replies.extend(parked);
            last.effects.extend(effects);
        } else {
            self.release(parked, effects);
        }
        Ok(())
    }

    /// What is to be appended, in one batch if the log takes it. If not, that of the last call is a batch of its own; and
    /// if that is too large it is cut, which is never so of records that are nothing without each other.
    fn batches(&mut self) -> Vec<Vec<(Bytes, Option<Bytes>)>> {
        let mut earlier = std::mem::take(&mut self.records);
        let (bytes, last_call) = (std::mem::take(&mut self.record_bytes), std::mem::take(&mut self.last_call));
        let segment_bytes = usize::try_from(self.partition.log().config().segment_bytes).unwrap_or(usize::MAX);
        // What is loaded again is not unpacked beyond another limit.
        let limit = segment_bytes.min(RECORDS_MAX_BYTES / 2).saturating_sub(HEADER_BYTES);
        if bytes <= limit {
            return vec![earlier];
        }
        let last = earlier.split_off(last_call);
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
        let now_ms = self.clock.now().wall_ms;
        let mut builder = BatchBuilder::new(0);
        if let Some((Applicant { producer_id, epoch, sequence, .. }, _)) = self.transaction {
            builder = builder.producer(producer_id, epoch, sequence).transactional();
        }
        for (key, value) in records {
            builder.append(now_ms, Some(key), value.as_deref(), &[]);
        }
        builder.build().into()
    }

    fn release(&self, replies: Vec<(oneshot::Sender<M::Response>, M::Response)>, effects: Vec<M::Effect>) {
        for (sender, response) in replies {
            // Whoever asked may be gone.
            let _ = sender.send(response);
        }
        effects.into_iter().for_each(self.perform);
    }

    /// The oldest append ended.
    fn committed(&mut self, durable: Result<Durable, oneshot::error::RecvError>) -> GoesOn {
        let Some(done) = self.committing.pop_front() else { return Ok(()) };
        self.time.flushed(self.clock.now(), !self.committing.is_empty());
        if !matches!(durable, Ok(Ok(()))) {
            return Err(self.ends(Ended::by_loss(&durable)));
        }
        if let Some(sender) = done.marker {
            let _ = sender.send(Ok(()));
        }
        self.release(done.replies, done.effects);
        Ok(())
    }
}

/// What a record takes in a batch.
fn size_bytes(key: &Bytes, value: Option<&Bytes>) -> usize {
    key.len() + value.map_or(0, Bytes::len) + FRAME_BYTES
}

async fn next_durable<M: Machine>(
    committing: &mut VecDeque<Committing<M>>,
) -> Result<Durable, oneshot::error::RecvError> {
    match committing.front_mut() {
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
