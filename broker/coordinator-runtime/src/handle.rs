//! Handles for submitting requests to a running coordinator and awaiting the responses.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use coordinators::coordinator_trait::Machine;
use protocol::ErrorCode;
use storage::{TransactionCheck, TxnMarker, VerificationRequest};
use tokio::sync::{Notify, mpsc, oneshot};

/// A message in a coordinator's queue.
pub(super) enum Submission<M: Machine> {
    Request(M::Request, oneshot::Sender<M::Response>),
    Transactional(Box<TransactionalRequest<M>>, oneshot::Sender<M::Response>),
    Marker(TxnMarker, oneshot::Sender<Result<(), ErrorCode>>),
}

/// A request whose records belong to a producer's transaction. The coordinator passes it to the state machine only if
/// the log will accept writes for that transaction; otherwise `on_rejected` builds the response.
pub struct TransactionalRequest<M: Machine> {
    pub request: M::Request,
    pub verification_request: VerificationRequest,
    /// The result of verifying, with the transaction coordinator, that this partition is part of the transaction.
    pub check: TransactionCheck,
    /// Builds the response when the log rejects writes for this transaction.
    pub on_rejected: Box<dyn FnOnce(ErrorCode) -> M::Response + Send>,
}

/// A coordinator's lifetime: one leader epoch of its partition on this broker.
pub(super) struct CoordinatorTerm {
    pub(super) leader_epoch: i32,
    has_ended: AtomicBool,
    ended: Notify,
}

impl CoordinatorTerm {
    pub(super) fn new(leader_epoch: i32) -> Arc<CoordinatorTerm> {
        Arc::new(CoordinatorTerm { leader_epoch, has_ended: AtomicBool::new(false), ended: Notify::new() })
    }

    /// Ends the term because the partition has a new leader or leader epoch.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
        self.ended.notify_one();
    }

    /// Resolves when the term ends. Supports a single waiter.
    pub(super) async fn ended(&self) {
        self.ended.notified().await;
    }
}

/// A pending coordinator response.
///
/// The future fails when the request's outcome is unknown, as it would be after a lost connection: with
/// `NOT_COORDINATOR` if the coordinator's leader epoch ended, and with `COORDINATOR_NOT_AVAILABLE` if the coordinator
/// had to reload from its log. Clients then rediscover the coordinator.
pub struct CoordinatorResponseFuture<R> {
    pub(super) receiver: oneshot::Receiver<R>,
    term: Arc<CoordinatorTerm>,
}

impl<R> Future for CoordinatorResponseFuture<R> {
    type Output = Result<R, ErrorCode>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let response = Pin::new(&mut self.receiver).poll(context);
        response.map_err(|_| match self.term.has_ended.load(Ordering::Acquire) {
            true => ErrorCode::NOT_COORDINATOR,
            false => ErrorCode::COORDINATOR_NOT_AVAILABLE,
        })
    }
}

/// A handle to a running coordinator.
pub(crate) struct CoordinatorHandle<M: Machine> {
    pub(super) requests: mpsc::Sender<Submission<M>>,
    pub(super) term: Arc<CoordinatorTerm>,
}

impl<M: Machine> Clone for CoordinatorHandle<M> {
    fn clone(&self) -> Self {
        CoordinatorHandle { requests: self.requests.clone(), term: Arc::clone(&self.term) }
    }
}

impl<M: Machine> CoordinatorHandle<M> {
    /// Queues a request. One caller's requests are handled in submission order.
    pub(crate) async fn submit(&self, request: M::Request) -> CoordinatorResponseFuture<M::Response> {
        self.enqueue(|sender| Submission::Request(request, sender)).await
    }

    /// Queues a request whose records are part of a transaction.
    pub(crate) async fn submit_in_transaction(
        &self,
        request: TransactionalRequest<M>,
    ) -> CoordinatorResponseFuture<M::Response> {
        self.enqueue(|sender| Submission::Transactional(Box::new(request), sender)).await
    }

    /// Appends a transaction marker to the coordinator's log and applies it. The response arrives once the marker is
    /// durable.
    pub(crate) async fn submit_marker(&self, marker: TxnMarker) -> CoordinatorResponseFuture<Result<(), ErrorCode>> {
        self.enqueue(|sender| Submission::Marker(marker, sender)).await
    }

    async fn enqueue<R>(
        &self,
        submission: impl FnOnce(oneshot::Sender<R>) -> Submission<M>,
    ) -> CoordinatorResponseFuture<R> {
        let (sender, receiver) = oneshot::channel();
        // If the queue is closed, `sender` is dropped and the response future resolves to an error.
        let _ = self.requests.send(submission(sender)).await;
        CoordinatorResponseFuture { receiver, term: Arc::clone(&self.term) }
    }

    /// Whether the coordinator is still running and was started in `leader_epoch` or later.
    pub(super) fn is_running_for_epoch(&self, leader_epoch: i32) -> bool {
        self.term.leader_epoch >= leader_epoch && !self.requests.is_closed()
    }

    /// Returns a handle that does not keep the coordinator running.
    pub(super) fn downgrade(&self) -> WeakCoordinatorHandle<M> {
        WeakCoordinatorHandle { requests: self.requests.downgrade(), term: Arc::clone(&self.term) }
    }
}

/// A handle that does not keep the coordinator running, for tasks that perform the coordinator's side effects, such as
/// writing transaction markers.
pub(crate) struct WeakCoordinatorHandle<M: Machine> {
    requests: mpsc::WeakSender<Submission<M>>,
    term: Arc<CoordinatorTerm>,
}

impl<M: Machine> Clone for WeakCoordinatorHandle<M> {
    fn clone(&self) -> Self {
        WeakCoordinatorHandle { requests: self.requests.clone(), term: Arc::clone(&self.term) }
    }
}

impl<M: Machine> WeakCoordinatorHandle<M> {
    /// `None` once the coordinator is stopping.
    pub(crate) fn upgrade(&self) -> Option<CoordinatorHandle<M>> {
        self.requests.upgrade().map(|requests| CoordinatorHandle { requests, term: Arc::clone(&self.term) })
    }
}

/// A guard held until a side effect of the state machine, such as writing transaction markers, completes. The state
/// machine is not reloaded while any guard exists.
#[derive(Clone)]
pub(crate) struct EffectGuard {
    pub(super) _sender: mpsc::Sender<std::convert::Infallible>,
}
