//! Handles one request: authenticates it, reads its body, acquires listener resources, and calls the route.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foundation::memory::BytePermit;
use foundation::panics::{self, Panicked};
use hyper::body::{Body, Incoming};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::concurrency_limits::Pool;
use super::connection_slots::{Phase, Resource, Slot, now_or_never};
use super::framing::HttpRejection;
use super::head::RequestHead;
use super::response::{HttpResponse, ResponseBody};
use super::routes::{HttpClient, Request};
use super::{ListenerState, cors};

/// The timeout for reading a whole request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// Bodies up to this size are not charged to a memory budget, so that small requests never wait for memory. They count
/// as part of a connection's fixed cost.
const UNCHARGED_BYTES: usize = 16 << 10;

const BUSY: HttpRejection = HttpRejection { status: 503, reason: "too many requests are in progress; retry later" };
const TOO_MANY_STREAMS: HttpRejection = HttpRejection {
    status: 503,
    reason: "too many tails, searches or downloads are open; close one, or raise ottla.memory.limit",
};
const INVALID_HOST: HttpRejection =
    HttpRejection { status: 400, reason: "the request must have exactly one Host header" };
const TOO_LARGE: HttpRejection = HttpRejection { status: 413, reason: "the request body is too large" };

/// The state shared by the requests of one connection.
#[derive(Clone)]
pub(super) struct Exchange {
    pub(super) shared: Arc<ListenerState>,
    pub(super) slot: Arc<Slot>,
    /// The peer's address, and the principal of its TLS client certificate if it presented one.
    pub(super) client: HttpClient,
    pub(super) is_encrypted: bool,
}

impl Exchange {
    pub(super) async fn respond(
        self,
        request: hyper::Request<Incoming>,
        framing: Result<(), HttpRejection>,
    ) -> hyper::Response<ResponseBody> {
        let (head, incoming) = RequestHead::split(request);
        let (head, mut unread) = (Arc::new(head), Some(incoming).filter(|body| !body.is_end_stream()));
        let mut response = match framing.and(if head.has_valid_host() { Ok(()) } else { Err(INVALID_HOST) }) {
            Ok(()) => self.handle(&head, &mut unread).await.unwrap_or_else(|rejection| rejection),
            Err(rejection) => self.reject(rejection).close_connection(),
        };
        // Close the connection if the body was not fully read, because the remainder would be parsed as the next
        // request.
        if unread.is_some() || self.shared.slots.should_release_slot() {
            response = response.close_connection();
        }
        self.slot.enter(Phase::Responding);
        cors::add_headers(&self.shared.config.cors, &head, response).into_hyper(self.slot)
    }

    /// Serves one request. `unread` holds the request body, and is set to `None` once the whole body has been read.
    async fn handle(
        &self,
        head: &Arc<RequestHead>,
        unread: &mut Option<Incoming>,
    ) -> Result<HttpResponse, HttpResponse> {
        if let Some(response) = cors::preflight(&self.shared.config.cors, head) {
            return Ok(response);
        }
        let policy = self.shared.routes.policy(head.method(), head.path(), head.query());
        let client = self.admit(head, &policy).await?;
        let mut body = Bytes::new();
        if let Some(incoming) = unread {
            self.slot.enter(Phase::Body);
            let read = timeout(BODY_TIMEOUT, self.read_body(incoming, policy.body_max_bytes)).await;
            self.slot.enter(Phase::Working);
            let read = read.unwrap_or(Err(HttpRejection { status: 408, reason: "timed out reading the request body" }));
            body = read.map_err(|rejection| self.reject(rejection))?;
            *unread = None;
            // A response may echo the request, so keep the body charged to the memory budget until the response is
            // written.
            self.slot.hold_until_written(body.clone());
        }
        let permit = match policy.pool {
            Some(pool) => Some(self.acquire(pool).await?),
            None => None,
        };
        let request = Request { head: Arc::clone(head), body, client, slot: Arc::clone(&self.slot) };
        let response = self.call_within_budget(request).await?;
        if response.is_stream() {
            self.slot.hold_until_written(permit);
        }
        Ok(response)
    }

    /// Reads the request body. The memory budget is charged as bytes arrive, so that a large `Content-Length` alone
    /// reserves nothing.
    async fn read_body(&self, incoming: &mut Incoming, max_bytes: usize) -> Result<Bytes, HttpRejection> {
        if max_bytes == 0 {
            return Err(HttpRejection { status: 413, reason: "this endpoint does not accept a request body" });
        }
        let announced = incoming.size_hint().exact().map_or(Ok(max_bytes), usize::try_from);
        let limit_bytes = announced.ok().filter(|bytes| *bytes <= max_bytes).ok_or(TOO_LARGE)?;
        let (mut body, mut permit) = (Vec::new(), BytePermit::empty(Arc::clone(&self.shared.request_budget)));
        while let Some(frame) = poll_fn(|context| Pin::new(&mut *incoming).poll_frame(context)).await {
            let frame = frame.map_err(|_| HttpRejection {
                status: 400,
                reason: "the request body is truncated or has invalid chunked encoding",
            })?;
            let Some(data) = frame.data_ref() else { continue };
            let length = body.len() + data.len();
            if length > limit_bytes {
                return Err(TOO_LARGE);
            }
            if length > body.capacity() {
                let capacity = length.next_power_of_two().min(limit_bytes);
                if capacity > UNCHARGED_BYTES {
                    self.shared
                        .slots
                        .queue(&self.slot, Resource::RequestBytes, permit.grow_to(capacity))
                        .await
                        .ok_or(BUSY)?;
                }
                body.reserve_exact(capacity - body.len());
            }
            body.extend_from_slice(data);
        }
        Ok(permit.attach_to(body.into()))
    }

    /// Waits for a permit of `pool`. Console record streams (`Tails` and `Searches`) can hold a permit for hours, so
    /// they fail at once if none is free.
    pub(super) async fn acquire(&self, pool: Pool) -> Result<OwnedSemaphorePermit, HttpResponse> {
        let semaphore = Arc::clone(self.shared.permits.semaphore(pool));
        if matches!(pool, Pool::Tails | Pool::Searches) {
            let permit = semaphore.try_acquire_owned().map_err(|_| self.reject(TOO_MANY_STREAMS))?;
            self.slot.mark_held(Resource::Pool(pool));
            return Ok(permit);
        }
        let permit = self.shared.slots.queue(&self.slot, Resource::Pool(pool), semaphore.acquire_owned()).await;
        permit.and_then(Result::ok).ok_or_else(|| self.reject(BUSY))
    }

    /// Calls the route and charges its response to the response memory budget. The size is known only once the response
    /// is built. If the budget cannot cover the response to a read-only request, the response is dropped and built
    /// again when the budget has capacity, so that the request holds no memory while it waits.
    async fn call_within_budget(&self, request: Request) -> Result<HttpResponse, HttpResponse> {
        let response = self.call_route(request.clone()).await;
        let bytes = response.buffered_bytes();
        if bytes <= UNCHARGED_BYTES {
            return Ok(response);
        }
        let mut permit = BytePermit::empty(Arc::clone(&self.shared.response_budget));
        let is_covered = now_or_never(permit.grow_to(bytes)).await.is_some();
        let response = if is_covered || !request.head.is_read_only() {
            response
        } else {
            drop(response);
            let granted = self.shared.slots.queue(&self.slot, Resource::ResponseBytes, permit.grow_to(bytes)).await;
            granted.ok_or_else(|| self.reject(BUSY))?;
            self.call_route(request).await
        };
        self.slot.mark_held(Resource::ResponseBytes);
        self.slot.hold_until_written(permit);
        Ok(response)
    }

    async fn call_route(&self, request: Request) -> HttpResponse {
        let result = panics::contained(async { self.shared.routes.handle(request).await }).await;
        result.unwrap_or_else(|Panicked| self.reject(HttpRejection { status: 500, reason: Panicked::MESSAGE }))
    }

    pub(super) fn reject(&self, rejection: HttpRejection) -> HttpResponse {
        let response = self.shared.routes.rejection(rejection.status, rejection.reason);
        // A 503 means that the listener is overloaded, so close the connection to free its slot.
        if rejection.status == 503 { response.with_header("Retry-After", "1").close_connection() } else { response }
    }
}
