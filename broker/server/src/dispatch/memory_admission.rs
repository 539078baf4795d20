//! Admission: a request is charged for the memory that it will need before it is decoded.
//!
//! The cost is estimated from the encoded request (`paging/message_walker.rs`) and the state that it reads (`memory_costs.rs`). A
//! cheap request runs at once. A more expensive one first reserves its memory. One that would take much of the work
//! budget (the memory for large requests being handled) is split into smaller requests, called pages. Expensive work
//! runs outside the async workers, so it delays no other connection.

use std::sync::Arc;

use bytes::Bytes;
use context::api::{EncodedOutcome, log_dropped_response, log_malformed};
use context::{Context, PagedFetch};
use foundation::memory::{blocking, run_blocking_if};
use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::{ApiVersionsRequest, ProduceRequest};
use tracing::warn;

use super::Route;
use super::paging::{Cost, Layout, MeasureError, Pages, ResponseMerger};

/// A request up to this size has too few items to need much memory, so it is not measured.
const UNMEASURED_MAX_BYTES: usize = 256;
/// A request with an estimated memory cost of at most this much is not charged to a budget.
const FREE_MAX_BYTES: usize = 8 << 10;
/// A request with an estimated memory cost of at most this much never waits for the work budget (the memory for large
/// requests being handled).
const NO_WAIT_MAX_BYTES: usize = 64 << 10;
/// A request with a higher estimated memory cost than this takes milliseconds to handle, so it runs off the async
/// workers.
const HEAVY_THRESHOLD_BYTES: usize = 256 << 10;
/// Estimates the memory that a request keeps while it waits for its response, as `Cost::request_bytes` divided by this
/// constant.
const RETAINED_DIVISOR: usize = 4;

/// Whether and how memory is reserved for a request before it is handled, depending on its estimated memory cost.
pub(super) enum Admission {
    Free,
    Charged(Cost),
    /// Too large to handle at once, so it is split into smaller requests (pages) if possible.
    Large,
    Malformed,
}

impl Admission {
    pub(super) fn classify(route: &Route, context: &Context, body: &[u8]) -> Admission {
        if body.len() <= UNMEASURED_MAX_BYTES && route.profile.reads_no_state() {
            return Admission::Free;
        }
        let limit_bytes = context.broker.memory().work.capacity_bytes() / 2;
        match route.request_layout(context.version).measure(body, route.profile.response_costs(context), limit_bytes) {
            Ok(mut cost) => {
                // A Produce request that was spilled to disk needs extra memory, because its batches are copied back to
                // be appended.
                if route.key == ProduceRequest::KEY && context.buffer_bytes == 0 {
                    cost.state_bytes += body.len();
                }
                if cost.total_bytes() <= FREE_MAX_BYTES { Admission::Free } else { Admission::Charged(cost) }
            }
            Err(MeasureError::TooExpensive) => Admission::Large,
            // Pass a small malformed request on to the decoder, which logs exactly what is wrong.
            Err(MeasureError::Malformed) if body.len() <= FREE_MAX_BYTES => Admission::Free,
            Err(MeasureError::Malformed) => Admission::Malformed,
        }
    }

    pub(super) async fn run(self, route: &Route, context: Context, body: Bytes) -> EncodedOutcome {
        match self {
            Admission::Free => route.start(context, body).await,
            Admission::Charged(cost) => run_charged(route, context, body, cost).await,
            Admission::Large => run_large(route, context, body).await,
            Admission::Malformed => close_malformed(route, &context),
        }
    }
}

async fn run_charged(route: &Route, mut context: Context, body: Bytes, cost: Cost) -> EncodedOutcome {
    let (broker, total_bytes) = (context.broker.clone(), cost.total_bytes());
    let memory = broker.memory();
    let retained_bytes =
        if route.profile.is_free_while_waiting { 0 } else { cost.request_bytes / RETAINED_DIVISOR + cost.state_bytes };
    // Try the memory budget for pending requests first. Most requests fit there entirely, so they never queue behind a
    // large request for the work budget (the memory for large requests being handled).
    let mut pending = memory.try_acquire(&memory.pending, total_bytes);
    let mut work = None;
    if pending.is_none() {
        if total_bytes > NO_WAIT_MAX_BYTES {
            work = Some(memory.acquire_work(total_bytes).await);
        }
        pending = memory.try_acquire(&memory.pending, retained_bytes);
    }
    context.may_wait = pending.is_some();
    let is_heavy = total_bytes > HEAVY_THRESHOLD_BYTES;
    match (run_blocking_if(is_heavy, route.start(context, body)).await, pending) {
        (EncodedOutcome::Deferred(response), Some(mut pending)) => {
            drop(work);
            pending.shrink_to(retained_bytes);
            EncodedOutcome::defer(async move {
                let _pending = pending;
                run_blocking_if(retained_bytes > HEAVY_THRESHOLD_BYTES, response).await
            })
        }
        // The request got no memory from the budget for pending requests, so finish it here instead of deferring it. In
        // the connection's response queue, it would keep its reserved memory for as long as the client does not read.
        (EncodedOutcome::Deferred(response), None) => {
            EncodedOutcome::Respond(run_blocking_if(is_heavy, response).await)
        }
        (outcome, _) => outcome,
    }
}

async fn run_large(route: &Route, context: Context, body: Bytes) -> EncodedOutcome {
    let (layout, prices) = (route.request_layout(context.version), route.profile.response_costs(&context));
    let limit_bytes = context.broker.config().limits.shares.request_cost_bytes;
    let page_bytes = context.broker.memory().work.capacity_bytes() / 4;
    let cost = match blocking(|| layout.measure(&body, prices, usize::MAX)) {
        Ok(cost) => cost,
        Err(_) => return close_malformed(route, &context),
    };
    let fits = cost.request_bytes <= limit_bytes;
    let should_page = !(fits && route.profile.is_paged_as_last_resort);
    match should_page.then(|| blocking(|| Pages::new(layout, &body, prices, page_bytes))).flatten() {
        Some(pages) => run_pages(route, context, pages).await,
        None if fits => run_charged(route, context, body.clone(), cost).await,
        None => refuse_too_expensive(route, &context, cost),
    }
}

async fn run_pages(route: &Route, mut context: Context, mut pages: Pages<'_>) -> EncodedOutcome {
    let (broker, paged_fetch) = (Arc::clone(&context.broker), Arc::new(PagedFetch::default()));
    let (memory, limit_bytes) = (broker.memory(), broker.config().limits.shares.request_cost_bytes);
    let response_layout = Layout::response(&route.schema, context.version, route.profile.response_lists);
    let (mut merger, mut expects_response) = (ResponseMerger::new(&response_layout, memory), true);
    context.paged_fetch = Some(Arc::clone(&paged_fetch));
    while let Some(page) = blocking(|| pages.next()) {
        let is_produce = route.key == ProduceRequest::KEY;
        // The records of a Produce request count too, because a page is a copy of them.
        if page.cost.request_bytes > limit_bytes || is_produce && page.cost.total_bytes() > limit_bytes {
            return refuse_too_expensive(route, &context, page.cost);
        }
        let _work = memory.acquire_work(page.cost.total_bytes()).await;
        let run = async {
            let body = page.body();
            let buffer_bytes = if is_produce { body.len() } else { context.buffer_bytes };
            let response = match route.start(Context { buffer_bytes, ..context.clone() }, body).await {
                EncodedOutcome::Respond(response) => response,
                EncodedOutcome::Deferred(response) => response.await,
                EncodedOutcome::NoResponse => {
                    expects_response = false;
                    return true;
                }
                EncodedOutcome::RespondAndClose(_) | EncodedOutcome::Close => Vec::new(),
            };
            // An empty response means that handling this page (sub-request) failed. The cause has already been logged.
            !response.is_empty()
                && merger
                    .add(page.position, response)
                    .inspect_err(|error| log_dropped_response(route.name, error))
                    .is_ok()
        };
        if !run_blocking_if(true, run).await {
            return EncodedOutcome::Close;
        }
    }
    if !expects_response {
        return EncodedOutcome::NoResponse;
    }
    paged_fetch.wait_if_empty().await;
    merger
        .finish()
        .inspect_err(|error| log_dropped_response(route.name, error))
        .map_or(EncodedOutcome::Close, EncodedOutcome::Respond)
}

fn close_malformed(route: &Route, context: &Context) -> EncodedOutcome {
    log_malformed(context, route.name, &"a length or count runs past the end of the request");
    EncodedOutcome::Close
}

/// Refuses a request that needs too much memory and cannot be paged. A response without a top-level error code would have
/// to repeat all of the request's items, so its connection is closed, as Kafka does above `socket.request.max.bytes`.
fn refuse_too_expensive(route: &Route, context: &Context, cost: Cost) -> EncodedOutcome {
    let layout = Layout::response(&route.schema, context.version, &[]);
    let body = layout.error_response(ErrorCode::INVALID_REQUEST);
    let (client, client_id, api) = (context.connection.peer, &*context.client_id, route.name);
    let (needed_bytes, limit_bytes) = (cost.request_bytes, context.broker.config().limits.shares.request_cost_bytes);
    let outcome = if body.is_some() { "request refused" } else { "connection closed" };
    warn!(%client, client_id, api, needed_bytes, limit_bytes, "{outcome}: a request lists more items than fit in memory; send smaller requests, or raise ottla.memory.limit");
    let Some(body) = body else { return EncodedOutcome::Close };
    let header_tags: &[u8] = if layout.is_flexible && route.key != ApiVersionsRequest::KEY { &[0] } else { &[] };
    let frame = [&context.correlation_id.to_be_bytes(), header_tags, &body].concat();
    EncodedOutcome::Respond(vec![[&(frame.len() as u32).to_be_bytes(), &frame[..]].concat().into()])
}
