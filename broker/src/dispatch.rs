//! The dispatch table: each API's versions, execution mode and handler.
//!
//! ApiVersions, COMPAT.md and request routing all derive from this table, so a Kafka API is advertised if and only if it
//! has a handler.

mod controller_apis;
mod internal_requests;
mod memory_admission;
mod memory_costs;
mod paging;

use std::any::Any;
use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::api::{Message, Request};
use protocol::frame::{self, RequestHeader};
use protocol::messages::api_versions::ApiVersion;
use protocol::messages::delete_records::DeleteRecordsByIdRequest;
use protocol::messages::*;
use protocol::wire::{Decoder, SHARED_MIN_BYTES};
use tokio::time::sleep;
use tracing::{debug, warn};

use crate::authn::{SaslSession, SessionValidity};
use crate::broker::Broker;
use crate::context::{ConnectionInfo, Context, HandlerOutcome, HandlerStart};
use crate::handlers;
use crate::instruments::{ApiStats, ClientLatency};
use crate::memory::{Frame, Memory};
use crate::quota::{CpuMeter, RequestThrottle};
use controller_apis::is_offered;
use memory_admission::Admission;
use memory_costs::MemoryProfile;
use paging::{ApiSchema, Layout};

pub(crate) use internal_requests::{
    decode_internal_response, encode_internal_request, handle_internal_request, internal_connection,
};

/// Responses up to this size are sent without being charged to a memory budget.
const UNCHARGED_BYTES: usize = 4 * 1024;
/// A Produce request up to this size names so few partitions and records that its response is small, and so is not
/// charged to a memory budget.
const SMALL_PRODUCE_BYTES: usize = 256;

/// The outcome of a request, with the response encoded.
pub(crate) type EncodedOutcome = HandlerOutcome<Vec<Bytes>>;

/// A request's outcome, either ready or still being computed.
type RequestStart = HandlerStart<Vec<Bytes>, Pin<Box<dyn Future<Output = EncodedOutcome> + Send>>>;

type HandlerFn = dyn Fn(Context, Bytes) -> RequestStart + Send + Sync;

/// One API in the dispatch table.
pub(crate) struct Route {
    pub(crate) key: i16,
    pub(crate) name: &'static str,
    pub(crate) versions: RangeInclusive<i16>,
    pub(crate) stats: Arc<ApiStats>,
    handler: Box<HandlerFn>,
    schema: ApiSchema,
    profile: MemoryProfile,
    /// The request's wire layout for each version, built on first use.
    layouts: Box<[OnceLock<Box<Layout>>]>,
}

impl Route {
    /// The API's entry in an ApiVersions response.
    fn api_version(&self) -> ApiVersion {
        ApiVersion { api_key: self.key, min_version: *self.versions.start(), max_version: *self.versions.end() }
    }

    /// Returns the request's wire layout in `version`, which must be one of `versions`.
    fn request_layout(&self, version: i16) -> &Layout {
        self.layouts[version.unsigned_abs() as usize]
            .get_or_init(|| Box::new(Layout::request(&self.schema, version, self.profile.request_lists)))
    }

    /// Decodes a request and starts its handler.
    async fn start(&self, context: Context, body: Bytes) -> EncodedOutcome {
        match context.quota_account().and_then(CpuMeter::if_limited) {
            Some(meter) => Box::pin(run_metered(self, meter, context, body)).await,
            None => match (self.handler)(context, body) {
                RequestStart::Ready(outcome) => outcome,
                RequestStart::Pending(pending_start) => pending_start.await,
            },
        }
    }
}

const FETCH_VERSIONS: RangeInclusive<i16> = 0..=18;
/// The statistics of the Fetch requests that do not come from followers.
pub(crate) static CONSUMER_FETCH_STATS: LazyLock<Arc<ApiStats>> = LazyLock::new(|| ApiStats::new(&FETCH_VERSIONS));

/// The dispatch table, sorted by API key.
pub(crate) static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let mut routes = vec![
        mostly_sync_deferred::<ProduceRequest, _, _>(0..=13, handlers::produce::handle),
        sync_deferred::<FetchRequest, _, _>(FETCH_VERSIONS, handlers::fetch::handle),
        async_immediate::<ListOffsetsRequest, _, _>(0..=11, handlers::list_offsets::handle),
        async_immediate::<MetadataRequest, _, _>(0..=13, handlers::metadata::handle),
        async_deferred::<OffsetCommitRequest, _, _>(0..=10, handlers::offset_commit::handle),
        async_deferred::<OffsetFetchRequest, _, _>(0..=10, handlers::offset_fetch::handle),
        async_immediate::<FindCoordinatorRequest, _, _>(0..=6, handlers::find_coordinator::handle),
        async_deferred::<JoinGroupRequest, _, _>(0..=9, handlers::join_group::handle),
        async_deferred::<HeartbeatRequest, _, _>(0..=4, handlers::heartbeat::handle),
        async_deferred::<LeaveGroupRequest, _, _>(0..=5, handlers::leave_group::handle),
        async_deferred::<SyncGroupRequest, _, _>(0..=5, handlers::sync_group::handle),
        async_deferred::<DescribeGroupsRequest, _, _>(0..=6, handlers::describe_groups::handle),
        async_deferred::<ListGroupsRequest, _, _>(0..=5, handlers::list_groups::handle),
        async_immediate::<ApiVersionsRequest, _, _>(0..=5, |context, request| {
            let offered = kafka_routes().filter(|route| is_offered(&context.connection, route.key));
            let api_keys = offered.map(Route::api_version).collect();
            handlers::api_versions::handle(context, request, api_keys)
        }),
        async_immediate::<CreateTopicsRequest, _, _>(0..=7, handlers::create_topics::handle),
        async_immediate::<DeleteTopicsRequest, _, _>(0..=6, handlers::delete_topics::handle),
        async_immediate::<DeleteRecordsByIdRequest, _, _>(0..=2, handlers::delete_records::handle),
        async_deferred::<InitProducerIdRequest, _, _>(0..=5, handlers::init_producer_id::handle),
        async_deferred::<SaslHandshakeRequest, _, _>(0..=1, handlers::sasl_handshake::handle),
        async_deferred::<SaslAuthenticateRequest, _, _>(0..=2, handlers::sasl_authenticate::handle),
        async_immediate::<OffsetForLeaderEpochRequest, _, _>(0..=4, handlers::offset_for_leader_epoch::handle),
        async_deferred::<AddPartitionsToTxnRequest, _, _>(0..=5, handlers::add_partitions_to_txn::handle),
        async_deferred::<AddOffsetsToTxnRequest, _, _>(0..=4, handlers::add_offsets_to_txn::handle),
        async_deferred::<EndTxnRequest, _, _>(0..=5, handlers::end_txn::handle),
        async_deferred::<WriteTxnMarkersRequest, _, _>(0..=2, handlers::write_txn_markers::handle),
        async_deferred::<TxnOffsetCommitRequest, _, _>(0..=6, handlers::txn_offset_commit::handle),
        async_immediate::<DescribeAclsRequest, _, _>(0..=3, handlers::acls::describe),
        async_immediate::<CreateAclsRequest, _, _>(0..=3, handlers::acls::create),
        async_immediate::<DeleteAclsRequest, _, _>(0..=3, handlers::acls::delete),
        async_immediate::<DescribeConfigsRequest, _, _>(0..=4, handlers::describe_configs::handle),
        async_immediate::<AlterConfigsRequest, _, _>(0..=2, handlers::alter_configs::handle),
        async_immediate::<AlterReplicaLogDirsRequest, _, _>(0..=2, handlers::alter_replica_log_dirs::handle),
        async_immediate::<DescribeLogDirsRequest, _, _>(0..=5, handlers::describe_log_dirs::handle),
        async_immediate::<CreatePartitionsRequest, _, _>(0..=3, handlers::create_partitions::handle),
        async_immediate::<CreateDelegationTokenRequest, _, _>(0..=3, handlers::delegation_tokens::create),
        async_immediate::<RenewDelegationTokenRequest, _, _>(0..=2, handlers::delegation_tokens::renew),
        async_immediate::<ExpireDelegationTokenRequest, _, _>(0..=2, handlers::delegation_tokens::expire),
        async_immediate::<DescribeDelegationTokenRequest, _, _>(0..=3, handlers::delegation_tokens::describe),
        async_deferred::<DeleteGroupsRequest, _, _>(0..=3, handlers::delete_groups::handle),
        async_immediate::<ElectLeadersRequest, _, _>(0..=2, handlers::elect_leaders::handle),
        async_immediate::<IncrementalAlterConfigsRequest, _, _>(0..=1, handlers::incremental_alter_configs::handle),
        async_immediate::<AlterPartitionReassignmentsRequest, _, _>(
            0..=1,
            handlers::alter_partition_reassignments::handle,
        ),
        async_immediate::<ListPartitionReassignmentsRequest, _, _>(
            0..=0,
            handlers::list_partition_reassignments::handle,
        ),
        async_deferred::<OffsetDeleteRequest, _, _>(0..=0, handlers::offset_delete::handle),
        async_immediate::<DescribeQuorumRequest, _, _>(0..=2, handlers::describe_quorum::handle),
        async_immediate::<UpdateFeaturesRequest, _, _>(0..=2, handlers::update_features::handle),
        async_deferred::<EnvelopeRequest, _, _>(0..=0, internal_requests::handle_envelope),
        async_immediate::<DescribeProducersRequest, _, _>(0..=0, handlers::describe_producers::handle),
        async_deferred::<DescribeTransactionsRequest, _, _>(0..=0, handlers::describe_transactions::handle),
        async_deferred::<ListTransactionsRequest, _, _>(0..=2, handlers::list_transactions::handle),
        async_immediate::<DescribeClientQuotasRequest, _, _>(0..=1, handlers::describe_client_quotas::handle),
        async_immediate::<AlterClientQuotasRequest, _, _>(0..=1, handlers::alter_client_quotas::handle),
        async_immediate::<DescribeUserScramCredentialsRequest, _, _>(
            0..=0,
            handlers::describe_user_scram_credentials::handle,
        ),
        async_immediate::<AlterUserScramCredentialsRequest, _, _>(
            0..=0,
            handlers::alter_user_scram_credentials::handle,
        ),
        async_immediate::<DescribeClusterRequest, _, _>(0..=2, handlers::describe_cluster::handle),
        async_immediate::<UnregisterBrokerRequest, _, _>(0..=0, handlers::unregister_broker::handle),
        async_immediate::<GetTelemetrySubscriptionsRequest, _, _>(0..=0, handlers::get_telemetry_subscriptions::handle),
        async_immediate::<PushTelemetryRequest, _, _>(0..=0, handlers::push_telemetry::handle),
        async_immediate::<ListConfigResourcesRequest, _, _>(0..=1, handlers::list_config_resources::handle),
        async_deferred::<ConsumerGroupHeartbeatRequest, _, _>(0..=1, handlers::consumer_group_heartbeat::handle),
        async_deferred::<ConsumerGroupDescribeRequest, _, _>(0..=1, handlers::consumer_group_describe::handle),
        async_immediate::<DescribeTopicPartitionsRequest, _, _>(0..=0, handlers::describe_topic_partitions::handle),
        async_deferred::<ShareGroupHeartbeatRequest, _, _>(1..=1, handlers::share::heartbeat::handle),
        async_immediate::<ShareGroupDescribeRequest, _, _>(1..=1, handlers::share::describe::handle),
        async_deferred::<ShareFetchRequest, _, _>(1..=2, handlers::share::fetch::handle),
        async_deferred::<ShareAcknowledgeRequest, _, _>(1..=2, handlers::share::acknowledge::handle),
        async_deferred::<StreamsGroupHeartbeatRequest, _, _>(0..=1, handlers::streams_group_heartbeat::handle),
        async_immediate::<StreamsGroupDescribeRequest, _, _>(0..=1, handlers::streams_group_describe::handle),
        async_immediate::<DescribeShareGroupOffsetsRequest, _, _>(0..=1, handlers::share::describe_offsets::handle),
        async_immediate::<AlterShareGroupOffsetsRequest, _, _>(0..=0, handlers::share::alter_offsets::handle),
        async_immediate::<DeleteShareGroupOffsetsRequest, _, _>(0..=0, handlers::share::delete_offsets::handle),
        async_immediate::<UnregisterControllerRequest, _, _>(0..=0, handlers::unregister_controller::handle),
        async_immediate::<AddRaftVoterRequest, _, _>(0..=1, handlers::raft_voters::add),
        async_immediate::<RemoveRaftVoterRequest, _, _>(0..=0, handlers::raft_voters::remove),
        async_immediate::<prepare_join::PrepareJoinRequest, _, _>(0..=0, handlers::prepare_join::handle),
        async_immediate::<remove_nodes::RemoveNodesRequest, _, _>(0..=0, handlers::remove_nodes::handle),
        async_immediate::<fence_standalone::FenceStandaloneRequest, _, _>(0..=1, handlers::fence_standalone::handle),
        async_deferred::<backup::BackupRequest, _, _>(0..=0, handlers::backup::handle),
        async_deferred::<backup_step::BackupStepRequest, _, _>(0..=0, handlers::backup::handle_step),
        async_deferred::<mirror::MirrorRequest, _, _>(0..=0, handlers::mirror::handle),
        async_immediate::<tiered_end::TieredEndRequest, _, _>(0..=0, handlers::tiered_end::handle),
        async_immediate::<local_starts::LocalStartsRequest, _, _>(0..=0, handlers::local_starts::handle),
        async_deferred::<share_state::ShareStateRequest, _, _>(0..=0, handlers::share::state_operation::handle),
        async_deferred::<write_dead_letters::WriteDeadLettersRequest, _, _>(
            0..=0,
            handlers::share::dead_letters::write,
        ),
        async_immediate::<resume_dead_letters::ResumeDeadLettersRequest, _, _>(
            0..=0,
            handlers::share::dead_letters::resume,
        ),
        async_immediate::<describe_share_deliveries::DescribeShareDeliveriesRequest, _, _>(
            0..=0,
            handlers::share::describe_deliveries::handle,
        ),
    ];
    routes.sort_by_key(|route| route.key);
    routes
});

/// The routes of Kafka's APIs. Ottla's own APIs are not advertised, because some clients log unknown keys.
pub(crate) fn kafka_routes() -> impl Iterator<Item = &'static Route> {
    ROUTES.iter().filter(|route| route.key < prepare_join::PrepareJoinRequest::KEY)
}

/// Creates a route for an async handler that completes, response included, before the connection's next request starts.
fn async_immediate<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Route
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

/// Creates a route for an async handler that takes effect in request order but may defer its response. Later requests
/// start while the response is pending.
fn async_deferred<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Route
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> F + Send + Sync + Copy + 'static,
    F: Future<Output = HandlerOutcome<R::Response>> + Send + 'static,
{
    route::<R>(versions, move |stats, context, body| {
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
fn sync_deferred<R, H, W>(versions: RangeInclusive<i16>, handler: H) -> Route
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> HandlerOutcome<R::Response, W> + Send + Sync + Copy + 'static,
    W: Future<Output = R::Response> + Send + 'static,
{
    route::<R>(versions, move |stats, context, body| {
        let decoded = InFlightRequest::decode::<R>(stats, &context, body);
        RequestStart::Ready(match decoded {
            Some((in_flight, request)) => in_flight.finish::<R, _>(handler(context, request)),
            None => EncodedOutcome::Close,
        })
    })
}

/// Like `sync_deferred`, for a handler that is usually, but not always, synchronous.
fn mostly_sync_deferred<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Route
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> HandlerStart<R::Response, F> + Send + Sync + Copy + 'static,
    F: Future<Output = HandlerOutcome<R::Response>> + Send + 'static,
{
    route::<R>(versions, move |stats, context, body| {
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

fn route<R: Request>(
    versions: RangeInclusive<i16>,
    run: impl Fn(&'static Arc<ApiStats>, Context, Bytes) -> RequestStart + Send + Sync + 'static,
) -> Route {
    let stats = ApiStats::new(&versions);
    // Leak the API's statistics to avoid reference counting on every request. The dispatch table lives as long as the
    // process anyway.
    let static_stats: &'static Arc<ApiStats> = Box::leak(Box::new(Arc::clone(&stats)));
    let run = Box::new(move |context: Context, body: Bytes| run(static_stats, context, body));
    let layouts = (0..=*versions.end()).map(|_| OnceLock::new()).collect();
    let schema = ApiSchema { request: R::INFO, response: R::Response::INFO, flexible_from: R::FLEXIBLE_FROM };
    Route {
        key: R::KEY,
        name: R::NAME,
        versions,
        stats,
        handler: run,
        schema,
        profile: MemoryProfile::for_api(R::KEY),
        layouts,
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
                    let is_follower = handlers::fetch::follower_incarnation(context, fetch).is_some();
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

fn log_dropped_response(api: &str, error: &std::io::Error) {
    warn!(api, %error, "connection closed: the response fits neither in memory nor in a spill file; send smaller requests, free disk space in log.dirs, or raise ottla.memory.limit");
}

fn log_malformed(context: &Context, api: &str, error: &dyn std::fmt::Display) {
    let (client, client_id, version) = (context.connection.peer, &*context.client_id, context.version);
    warn!(%client, client_id, api, version, %error, "connection closed: malformed request; check that the client encodes this API version correctly");
}

/// Records the latency of a Produce request for its client id.
fn record_produce_latency(produce_latency: Option<&Arc<ClientLatency>>, total: Duration) {
    if let Some(produce_latency) = produce_latency {
        produce_latency.record(total);
    }
}

/// The APIs allowed before authentication and after the SASL session has ended.
const UNAUTHENTICATED_APIS: [i16; 3] =
    [ApiVersionsRequest::KEY, SaslHandshakeRequest::KEY, SaslAuthenticateRequest::KEY];
/// The APIs that wait while a standalone node may be running in place of a cluster's broker.
const WRITE_APIS: [i16; 4] =
    [ProduceRequest::KEY, OffsetCommitRequest::KEY, TxnOffsetCommitRequest::KEY, CreateTopicsRequest::KEY];
/// The first byte of a Kerberos token. It identifies clients before Kafka 0.10, which send the token without a
/// SaslHandshake request.
const KERBEROS_TOKEN_TAG: u8 = 0x60;

/// Starts one request. Returns once it has taken effect, so that the connection's next request may start.
pub(crate) async fn start(broker: &Arc<Broker>, connection: &Arc<ConnectionInfo>, mut frame: Frame) -> EncodedOutcome {
    if let Some(session) = &connection.session {
        if session.expects_raw_frames() {
            return Box::pin(handlers::sasl_authenticate::handle_raw_frame(Arc::clone(connection), frame.bytes)).await;
        }
        let is_authn_api = UNAUTHENTICATED_APIS.contains(&peek_api_key(&frame.bytes));
        let validity = if is_authn_api { SessionValidity::Valid } else { session.validity() };
        if validity != SessionValidity::Valid {
            return Box::pin(reject_unauthenticated(session, validity, frame.bytes)).await;
        }
    }
    let write_gate = broker.cluster().write_gate();
    if !write_gate.is_open() && WRITE_APIS.contains(&peek_api_key(&frame.bytes)) && !Box::pin(write_gate.pass()).await {
        return EncodedOutcome::Close;
    }
    let (client, buffer_bytes, request_bytes) = (connection.peer, frame.buffer_bytes, frame.bytes.len());
    // Keep the request's memory reserved for as long as its buffer lives, because a coordinator's queue keeps slices of
    // a request after the request has started. Produce is excluded because it needs sole ownership of its buffer.
    if let Some(permit) = frame.permit.take_if(|_| peek_api_key(&frame.bytes) != ProduceRequest::KEY) {
        frame.bytes = permit.attach_to(frame.bytes);
    }
    let (header, body) = match RequestHeader::decode_known(frame.bytes, connection.client_id.get()) {
        Ok(parsed) => parsed,
        Err(error) => {
            warn!(%client, %error, "connection closed: malformed request header; check that the client speaks the Kafka protocol");
            return EncodedOutcome::Close;
        }
    };
    let (key, version, correlation_id) = (header.api_key, header.api_version, header.correlation_id);
    let route = ROUTES.binary_search_by_key(&key, |route| route.key).ok().map(|index| &ROUTES[index]);
    let context = Context::new(broker, connection, header, buffer_bytes, request_bytes);
    match route {
        Some(route) if !is_offered(connection, key) => {
            let (api, client_id) = (route.name, &*context.client_id);
            warn!(%client, client_id, api, "connection closed: the controller listener does not offer this API; connect to a client listener");
            EncodedOutcome::Close
        }
        Some(route) if route.versions.contains(&version) => {
            debug!(%client, api = route.name, version, correlation_id, "request");
            let outcome = match Admission::classify(route, &context, &body) {
                // In the common case (a cheap request without quotas), call the handler directly. A nested future would
                // copy the context twice more.
                Admission::Free if context.quota_account().is_none() => match (route.handler)(context, body) {
                    RequestStart::Ready(outcome) => outcome,
                    RequestStart::Pending(pending_start) => pending_start.await,
                },
                admission => Box::pin(admission.run(route, context, body)).await,
            };
            drop(frame.permit);
            outcome
        }
        // ApiVersions gets a response even in an unsupported version, because the response lists the supported ones.
        Some(route) if key == ApiVersionsRequest::KEY => {
            EncodedOutcome::Respond(handlers::api_versions::unsupported_version_response(&context, route.api_version()))
        }
        Some(route) => {
            let (api, client_id, supported) =
                (route.name, &*context.client_id, format!("{}-{}", route.versions.start(), route.versions.end()));
            warn!(%client, client_id, api, version, supported, "connection closed: unsupported API version; use a client that negotiates versions with ApiVersions, or upgrade Ottla");
            EncodedOutcome::Close
        }
        None => {
            let (api, client_id) = (api_name(key), &*context.client_id);
            warn!(%client, client_id, key, api, version, "connection closed: unsupported API; upgrade Ottla, or disable the client feature that uses it");
            EncodedOutcome::Close
        }
    }
}

/// Rejects a request without a valid SASL session and closes the connection. For an unauthenticated client the close is
/// delayed, because the client would reconnect immediately.
async fn reject_unauthenticated(session: &SaslSession, validity: SessionValidity, request: Bytes) -> EncodedOutcome {
    let reason: &str = match validity {
        SessionValidity::Expired => "the SASL session expired, and the client did not re-authenticate in time",
        SessionValidity::Revoked => "the client's credentials were revoked",
        _ if request.first() == Some(&KERBEROS_TOKEN_TAG) => {
            "the client sent a Kerberos token, and Kerberos is not supported; use SCRAM-SHA-512"
        }
        _ => &format!(
            "Unexpected Kafka request of type {} during SASL handshake: the client did not authenticate; set security.protocol to \
             SASL_SSL or SASL_PLAINTEXT, to match the listener (Dapr: authType: password)",
            api_name(peek_api_key(&request))
        ),
    };
    match validity {
        SessionValidity::Unauthenticated => sleep(session.reject(reason)).await,
        _ => session.record_session_end(reason),
    }
    EncodedOutcome::Close
}

/// Reads the API key from the start of a request.
fn peek_api_key(request: &[u8]) -> i16 {
    request.first_chunk().map_or(-1, |key| i16::from_be_bytes(*key))
}

/// Runs a request while measuring its processing time for the request quota.
async fn run_metered(route: &Route, mut meter: CpuMeter, context: Context, body: Bytes) -> EncodedOutcome {
    let outcome = match meter.time(|| (route.handler)(context, body)) {
        RequestStart::Ready(outcome) => outcome,
        RequestStart::Pending(pending_start) => meter.drive(pending_start).await,
    };
    match outcome {
        EncodedOutcome::Deferred(pending) => {
            EncodedOutcome::Deferred(Box::pin(async move { meter.drive(pending).await }))
        }
        outcome => outcome,
    }
}

#[cfg(test)]
mod tests;
