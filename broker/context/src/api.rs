//! Turns a handler into a row of the dispatch table, which decodes its requests, and measures and encodes its responses.
//!
//! A row hides its handler's types, so the handler is compiled in the crate that declares the row and not in the server.

use std::any::Any;
use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use access::quota::RequestThrottle;
use bytes::Bytes;
use foundation::instruments::{ApiStats, ClientLatency};
use foundation::memory::Memory;
use protocol::api::{Message, Request};
use protocol::field::StructInfo;
use protocol::frame;
use protocol::messages::{FetchRequest, FetchResponse, ProduceRequest, ShareFetchResponse};
use protocol::wire::{Decoder, SHARED_MIN_BYTES};
use tracing::warn;

use crate::{Context, HandlerOutcome, HandlerStart};

/// Responses up to this size are sent without being charged to a memory budget.
const UNCHARGED_BYTES: usize = 4 * 1024;
/// A Produce request up to this size names so few partitions and records that its response is small, and so is not
/// charged to a memory budget.
const SMALL_PRODUCE_BYTES: usize = 256;

/// The outcome of a request, with the response encoded.
pub type EncodedOutcome = HandlerOutcome<Vec<Bytes>>;

/// A request's outcome, either ready or still being computed.
pub type RequestStart = HandlerStart<Vec<Bytes>, Pin<Box<dyn Future<Output = EncodedOutcome> + Send>>>;

pub type HandlerFn = dyn Fn(Context, Bytes) -> RequestStart + Send + Sync;

/// An API with its handler.
pub struct Api {
    pub key: i16,
    pub name: &'static str,
    pub versions: RangeInclusive<i16>,
    pub stats: Arc<ApiStats>,
    pub handler: Box<HandlerFn>,
    pub request: &'static StructInfo,
    pub response: &'static StructInfo,
    pub flexible_from: Option<i16>,
}

pub const FETCH_VERSIONS: RangeInclusive<i16> = 0..=18;
/// The statistics of the Fetch requests that do not come from followers.
pub static CONSUMER_FETCH_STATS: LazyLock<Arc<ApiStats>> = LazyLock::new(|| ApiStats::new(&FETCH_VERSIONS));

/// Declares an API with an async handler that completes, response included, before the connection's next request starts.
pub fn async_immediate<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Api
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> F + Send + Sync + Copy + 'static,
    F: Future<Output = R::Response> + Send + 'static,
{
    async_deferred::<R, _, _>(versions, move |context, request| {
        let response = handler(context, request);
        async move { HandlerOutcome::Respond(response.await) }
    })
}

/// Declares an API with an async handler that takes effect in request order but may defer its response. Later requests
/// start while the response is pending.
pub fn async_deferred<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Api
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> F + Send + Sync + Copy + 'static,
    F: Future<Output = HandlerOutcome<R::Response>> + Send + 'static,
{
    api::<R>(versions, move |stats, context, body| {
        RequestStart::Pending(Box::pin(async move {
            let Some((in_flight, request)) = InFlightRequest::decode::<R>(stats, &context, body) else {
                return EncodedOutcome::Close;
            };
            let outcome = handler(context, request).await;
            in_flight.finish::<R, _>(outcome)
        }))
    })
}

/// Like `async_deferred`, for a handler that takes effect without awaiting, which saves allocating a future.
pub fn sync_deferred<R, H, W>(versions: RangeInclusive<i16>, handler: H) -> Api
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> HandlerOutcome<R::Response, W> + Send + Sync + Copy + 'static,
    W: Future<Output = R::Response> + Send + 'static,
{
    api::<R>(versions, move |stats, context, body| {
        let decoded = InFlightRequest::decode::<R>(stats, &context, body);
        RequestStart::Ready(match decoded {
            Some((in_flight, request)) => in_flight.finish::<R, _>(handler(context, request)),
            None => EncodedOutcome::Close,
        })
    })
}

/// Like `sync_deferred`, for a handler that is usually, but not always, synchronous.
pub fn mostly_sync_deferred<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Api
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> HandlerStart<R::Response, F> + Send + Sync + Copy + 'static,
    F: Future<Output = HandlerOutcome<R::Response>> + Send + 'static,
{
    api::<R>(versions, move |stats, context, body| {
        let Some((in_flight, request)) = InFlightRequest::decode::<R>(stats, &context, body) else {
            return RequestStart::Ready(EncodedOutcome::Close);
        };
        match handler(context, request) {
            HandlerStart::Ready(outcome) => RequestStart::Ready(in_flight.finish::<R, _>(outcome)),
            HandlerStart::Pending(pending_start) => {
                RequestStart::Pending(Box::pin(async move { in_flight.finish::<R, _>(pending_start.await) }))
            }
        }
    })
}

fn api<R: Request>(
    versions: RangeInclusive<i16>,
    run: impl Fn(&'static Arc<ApiStats>, Context, Bytes) -> RequestStart + Send + Sync + 'static,
) -> Api {
    let stats = ApiStats::new(&versions);
    // Leak the API's statistics to avoid reference counting on every request. The dispatch table lives as long as the
    // process anyway.
    let static_stats: &'static Arc<ApiStats> = Box::leak(Box::new(Arc::clone(&stats)));
    let run = Box::new(move |context: Context, body: Bytes| run(static_stats, context, body));
    Api {
        key: R::KEY,
        name: R::NAME,
        versions,
        stats,
        handler: run,
        request: R::INFO,
        response: R::Response::INFO,
        flexible_from: R::FLEXIBLE_FROM,
    }
}

/// The metrics, quota and encoding state of an in-flight request.
struct InFlightRequest {
    stats: &'static Arc<ApiStats>,
    /// Set for a consumer's fetch, which counts in both.
    consumer_stats: Option<&'static Arc<ApiStats>>,
    /// The memory budgets that the response is charged to. `None` if the response is known to be small.
    memory: Option<Arc<Memory>>,
    started: Instant,
    produce_latency: Option<Arc<ClientLatency>>,
    /// Applies the client's quotas to the response. `None` if no quotas are configured.
    throttle: Option<Box<RequestThrottle>>,
    version: i16,
    correlation_id: i32,
}

impl InFlightRequest {
    /// Decodes the request. Returns `None` if it is malformed.
    fn decode<R: Request + 'static>(
        stats: &'static Arc<ApiStats>,
        context: &Context,
        body: Bytes,
    ) -> Option<(InFlightRequest, R)> {
        let started = Instant::now();
        let produce_latency = (R::KEY == ProduceRequest::KEY).then(|| context.produce_latency());
        let (version, correlation_id) = (context.version, context.correlation_id);
        match R::decode(&mut Decoder::new(body), version) {
            Ok(request) => {
                stats.record_request(version);
                let mut consumer_stats = None;
                if let Some(fetch) = (&request as &dyn Any).downcast_ref::<FetchRequest>() {
                    let is_follower = context.follower_incarnation(fetch).is_some();
                    context.connection.is_follower.store(is_follower, Ordering::Relaxed);
                    consumer_stats = (!is_follower).then(|| &*CONSUMER_FETCH_STATS);
                    consumer_stats.iter().for_each(|stats| stats.record_request(version));
                }
                let throttle =
                    context.quota_account().map(|account| RequestThrottle::new::<R>(account, context.request_bytes));
                let is_small = R::KEY == ProduceRequest::KEY && context.request_bytes <= SMALL_PRODUCE_BYTES;
                let memory = (!is_small).then(|| Arc::clone(context.broker.memory()));
                Some((
                    InFlightRequest {
                        stats,
                        consumer_stats,
                        memory,
                        started,
                        produce_latency,
                        throttle,
                        version,
                        correlation_id,
                    },
                    request,
                ))
            }
            Err(error) => {
                log_malformed(context, R::NAME, &error);
                None
            }
        }
    }

    /// Records metrics and encodes the response in the handler's `result`. For a deferred response, returns a future
    /// that does both once the response is ready.
    fn finish<R, W>(self, result: HandlerOutcome<R::Response, W>) -> EncodedOutcome
    where
        R: Request,
        R::Response: Send + 'static,
        W: Future<Output = R::Response> + Send + 'static,
    {
        let local_time = self.started.elapsed();
        let pending = match result {
            HandlerOutcome::Deferred(pending) => pending,
            result => {
                self.all_stats().for_each(|stats| stats.record_immediate(local_time));
                record_produce_latency(self.produce_latency.as_ref(), local_time);
                return match result {
                    HandlerOutcome::Respond(response) => EncodedOutcome::Respond(self.encode::<R>(response)),
                    HandlerOutcome::RespondAndClose(response) => {
                        EncodedOutcome::RespondAndClose(self.encode::<R>(response))
                    }
                    HandlerOutcome::NoResponse => EncodedOutcome::NoResponse,
                    HandlerOutcome::Close | HandlerOutcome::Deferred(_) => EncodedOutcome::Close,
                };
            }
        };
        let delayed_guards =
            [Some(self.stats), self.consumer_stats].map(|stats| Some(stats?.start_delayed(local_time)));
        EncodedOutcome::Deferred(Box::pin(async move {
            let response = pending.await;
            let result = self.encode::<R>(response);
            let total = self.started.elapsed();
            delayed_guards
                .into_iter()
                .flatten()
                .for_each(|guard| guard.complete(total, total.saturating_sub(local_time)));
            record_produce_latency(self.produce_latency.as_ref(), total);
            result
        }))
    }

    fn all_stats(&self) -> impl Iterator<Item = &'static Arc<ApiStats>> {
        [self.stats].into_iter().chain(self.consumer_stats)
    }

    /// Encodes the response. Returns no chunks if it fits neither in memory nor in a spill file; the connection is then
    /// closed.
    fn encode<R>(&self, mut response: R::Response) -> Vec<Bytes>
    where
        R: Request,
        R::Response: 'static,
    {
        if let Some(throttle) = &self.throttle {
            throttle.apply(&mut response);
        }
        self.all_stats().for_each(|stats| stats.record_errors(&response));
        let chunks = frame::encode_response(R::KEY, self.version, self.correlation_id, &response);
        let bytes: usize = chunks.iter().map(Bytes::len).sum();
        let Some(memory) = self.memory.as_ref().filter(|_| bytes > UNCHARGED_BYTES) else { return chunks };
        let heap_bytes = bytes.saturating_sub(shared_record_bytes(&response));
        drop(response);
        if heap_bytes <= UNCHARGED_BYTES { chunks } else { charge_response(memory, R::NAME, chunks, heap_bytes) }
    }
}

/// Returns the bytes of records in a Fetch or ShareFetch response that the encoder did not copy. The handler has already
/// charged them to a memory budget.
fn shared_record_bytes(response: &dyn Any) -> usize {
    let topics = response.downcast_ref::<FetchResponse>().map(|fetch| &fetch.responses[..]).unwrap_or_default();
    let records = topics.iter().flat_map(|topic| &topic.partitions).filter_map(|partition| partition.records.as_ref());
    let share_topics =
        response.downcast_ref::<ShareFetchResponse>().map(|fetch| &fetch.responses[..]).unwrap_or_default();
    let records =
        records.chain(share_topics.iter().flat_map(|topic| &topic.partitions).map(|partition| &partition.records));
    records.flat_map(|records| records.chunks()).map(Bytes::len).filter(|bytes| *bytes >= SHARED_MIN_BYTES).sum()
}

fn charge_response(memory: &Memory, api: &str, chunks: Vec<Bytes>, heap_bytes: usize) -> Vec<Bytes> {
    memory.charge_or_spill(chunks, heap_bytes).inspect_err(|error| log_dropped_response(api, error)).unwrap_or_default()
}

pub fn log_dropped_response(api: &str, error: &std::io::Error) {
    warn!(api, %error, "connection closed: the response fits neither in memory nor in a spill file; send smaller requests, free disk space in log.dirs, or raise ottla.memory.limit");
}

pub fn log_malformed(context: &Context, api: &str, error: &dyn std::fmt::Display) {
    let (client, client_id, version) = (context.connection.peer, &*context.client_id, context.version);
    warn!(%client, client_id, api, version, %error, "connection closed: malformed request; check that the client encodes this API version correctly");
}

/// Records the latency of a Produce request for its client id.
fn record_produce_latency(produce_latency: Option<&Arc<ClientLatency>>, total: Duration) {
    if let Some(produce_latency) = produce_latency {
        produce_latency.record(total);
    }
}
