//! Handles for submitting requests to a running coordinator and awaiting the responses.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use protocol::ErrorCode;
use state::machine::Machine;
use storage::{TransactionCheck, TxnMarker, VerificationRequest};
use tokio::sync::{Notify, mpsc, oneshot};

/// A message in a coordinator's queue.
pub(super) enum Submission<M: Machine> {
    Request(M::Request, oneshot::Sender<M::Response>),
    InTransaction(Box<InTransaction<M>>, oneshot::Sender<M::Response>),
    Marker(TxnMarker, oneshot::Sender<Result<(), ErrorCode>>),
}

/// A request whose records belong to a producer's transaction. The state machine sees it only if the log will accept
/// them.
pub(crate) struct InTransaction<M: Machine> {
    pub(crate) request: M::Request,
    pub(crate) applicant: VerificationRequest,
    /// The result of verification with the transaction coordinator.
    pub(crate) check: TransactionCheck,
    /// Builds the response when the log rejects writes for this transaction.
    pub(crate) refused: Box<dyn FnOnce(ErrorCode) -> M::Response + Send>,
}

/// A coordinator's lifetime: one leader epoch of its partition on this broker.
pub(super) struct Term {
    pub(super) leader_epoch: i32,
    is_over: AtomicBool,
    ended: Notify,
}

impl Term {
    pub(super) fn new(leader_epoch: i32) -> Arc<Term> {
        Arc::new(Term { leader_epoch, is_over: AtomicBool::new(false), ended: Notify::new() })
    }

    /// Ends the term because the partition has a new leader or leader epoch.
    pub(super) fn end(&self) {
        self.is_over.store(true, Ordering::Release);
        self.ended.notify_one();
    }

    /// Resolves when the term ends. Supports a single waiter.
    pub(super) async fn ended(&self) {
        self.ended.notified().await;
    }
}

/// A pending coordinator response.
///
/// It fails when the request's outcome is unknown, as after a lost connection: with `NOT_COORDINATOR` if the term
/// ended, and with `COORDINATOR_NOT_AVAILABLE` if the coordinator had to reload. Clients then rediscover the
/// coordinator.
pub(crate) struct Awaited<R> {
    pub(super) receiver: oneshot::Receiver<R>,
    term: Arc<Term>,
}

impl<R> Future for Awaited<R> {
    type Output = Result<R, ErrorCode>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = Pin::new(&mut self.receiver).poll(context);
        answer.map_err(|_| match self.term.is_over.load(Ordering::Acquire) {
            true => ErrorCode::NOT_COORDINATOR,
            false => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        })
    }
}

/// A handle to a running coordinator.
pub(crate) struct Coordinator<M: Machine> {
    pub(super) requests: mpsc::Sender<Submission<M>>,
    pub(super) term: Arc<Term>,
}

impl<M: Machine> Clone for Coordinator<M> {
    fn clone(&self) -> Self {
        Coordinator { requests: self.requests.clone(), term: Arc::clone(&self.term) }
    }
}

impl<M: Machine> Coordinator<M> {
    /// Queues a request. One caller's requests are handled in submission order.
    pub(crate) async fn submit(&self, request: M::Request) -> Awaited<M::Response> {
        self.hand_over(|sender| Submission::Request(request, sender)).await
    }

    /// Queues a request whose records are part of a transaction.
    pub(crate) async fn submit_in_transaction(&self, asked: InTransaction<M>) -> Awaited<M::Response> {
        self.hand_over(|sender| Submission::InTransaction(Box::new(asked), sender)).await
    }

    /// Appends a transaction marker to the coordinator's log and applies it. The response arrives once the marker is
    /// durable.
    pub(crate) async fn submit_marker(&self, marker: TxnMarker) -> Awaited<Result<(), ErrorCode>> {
        self.hand_over(|sender| Submission::Marker(marker, sender)).await
    }

    async fn hand_over<R>(&self, submission: impl FnOnce(oneshot::Sender<R>) -> Submission<M>) -> Awaited<R> {
        let (sender, receiver) = oneshot::channel();
        // A closed queue drops the sender, which the receiver reports as an error.
        let _ = self.requests.send(submission(sender)).await;
        Awaited { receiver, term: Arc::clone(&self.term) }
    }

    /// Whether the coordinator is still running and is not older than `leader_epoch`.
    pub(super) fn serves(&self, leader_epoch: i32) -> bool {
        self.term.leader_epoch >= leader_epoch && !self.requests.is_closed()
    }

    /// Returns a handle that does not keep the coordinator running.
    pub(super) fn downgrade(&self) -> WeakCoordinator<M> {
        WeakCoordinator { requests: self.requests.downgrade(), term: Arc::clone(&self.term) }
    }
}

/// A handle that does not keep the coordinator running, for tasks that perform its effects.
pub(crate) struct WeakCoordinator<M: Machine> {
    requests: mpsc::WeakSender<Submission<M>>,
    term: Arc<Term>,
}

impl<M: Machine> Clone for WeakCoordinator<M> {
    fn clone(&self) -> Self {
        WeakCoordinator { requests: self.requests.clone(), term: Arc::clone(&self.term) }
    }
}

impl<M: Machine> WeakCoordinator<M> {
    /// `None` once the coordinator is stopping.
    pub(crate) fn upgrade(&self) -> Option<Coordinator<M>> {
        self.requests.upgrade().map(|requests| Coordinator { requests, term: Arc::clone(&self.term) })
    }
}

/// A guard held until an effect completes. The state machine is not reloaded while any guard exists.
#[derive(Clone)]
pub(crate) struct Performing {
    pub(super) _held: mpsc::Sender<std::convert::Infallible>,
}
