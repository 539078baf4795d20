//! The dispatch table: each API's versions, execution mode and handler.
//!
//! ApiVersions, COMPAT.md and request routing all derive from this table, so an API is advertised if and only if it
//! has a handler.

mod admission;
mod costs;
mod inside;
mod paging;

use std::any::Any;
use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::api::{Message, Request};
use protocol::frame::{self, RequestHeader};
use protocol::messages::api_versions::ApiVersion;
use protocol::messages::*;
use protocol::wire::{Decoder, SHARED_MIN_BYTES};
use tokio::time::sleep;
use tracing::{debug, warn};

use crate::broker::Broker;
use crate::context::{ConnectionInfo, Context, Handled, Later};
use crate::handlers;
use crate::instruments::{ApiStats, ClientLatency};
use crate::login::{Session, Standing};
use crate::memory::{Frame, Memory};
use crate::quota::{Meter, Throttle};
use admission::Admission;
use costs::Profile;
use paging::{Layout, Schema};

pub(crate) use inside::{answer, read, visitor, written};

/// Responses up to this size are sent without being charged to a budget.
const UNCHARGED_BYTES: usize = 4 * 1024;
/// A Produce request up to this size names so few partitions and records that its response needs no budget.
const SMALL_PRODUCE_BYTES: usize = 256;

/// The outcome of a request, with the response encoded.
pub(crate) type Step = Later<Vec<Bytes>>;

/// A request's outcome, either ready or still being computed.
type Started = Handled<Vec<Bytes>, Pin<Box<dyn Future<Output = Step> + Send>>>;

type Run = dyn Fn(Context, Bytes) -> Started + Send + Sync;

/// One API in the dispatch table.
pub(crate) struct Route {
    pub(crate) key: i16,
    pub(crate) name: &'static str,
    pub(crate) versions: RangeInclusive<i16>,
    pub(crate) stats: Arc<ApiStats>,
    run: Box<Run>,
    schema: Schema,
    profile: Profile,
    /// The layout of the request by version, built on first use.
    layouts: Box<[OnceLock<Box<Layout>>]>,
}

impl Route {
    /// The API's entry in an ApiVersions response.
    fn api_version(&self) -> ApiVersion {
        ApiVersion { api_key: self.key, min_version: *self.versions.start(), max_version: *self.versions.end() }
    }

    /// `version` must be one of `versions`.
    fn request_layout(&self, version: i16) -> &Layout {
        self.layouts[version.unsigned_abs() as usize]
            .get_or_init(|| Box::new(Layout::request(&self.schema, version, self.profile.request_lists)))
    }

    /// Decodes a request and starts its handler.
    async fn start(&self, context: Context, body: Bytes) -> Step {
        match context.account().and_then(Meter::of) {
            Some(meter) => Box::pin(metered(self, meter, context, body)).await,
            None => match (self.run)(context, body) {
                Started::Known(step) => step,
                Started::Going(going) => going.await,
            },
        }
    }
}

/// The dispatch table, sorted by API key.
pub(crate) static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let mut routes = vec![
        mostly_at_once::<ProduceRequest, _, _>(0..=13, handlers::produce::handle),
        at_once::<FetchRequest, _, _>(0..=18, handlers::fetch::handle),
        now::<ListOffsetsRequest, _, _>(0..=11, handlers::list_offsets::handle),
        now::<MetadataRequest, _, _>(0..=13, handlers::metadata::handle),
        later::<OffsetCommitRequest, _, _>(0..=10, handlers::offset_commit::handle),
        later::<OffsetFetchRequest, _, _>(0..=10, handlers::offset_fetch::handle),
        now::<FindCoordinatorRequest, _, _>(0..=6, handlers::find_coordinator::handle),
        later::<JoinGroupRequest, _, _>(0..=9, handlers::join_group::handle),
        later::<HeartbeatRequest, _, _>(0..=4, handlers::heartbeat::handle),
        later::<LeaveGroupRequest, _, _>(0..=5, handlers::leave_group::handle),
        later::<SyncGroupRequest, _, _>(0..=5, handlers::sync_group::handle),
        later::<DescribeGroupsRequest, _, _>(0..=6, handlers::describe_groups::handle),
        later::<ListGroupsRequest, _, _>(0..=5, handlers::list_groups::handle),
        now::<ApiVersionsRequest, _, _>(0..=4, |context, request| {
            handlers::api_versions::handle(context, request, ROUTES.iter().map(Route::api_version).collect())
        }),
        now::<CreateTopicsRequest, _, _>(0..=7, handlers::create_topics::handle),
        now::<DeleteTopicsRequest, _, _>(0..=6, handlers::delete_topics::handle),
        now::<DeleteRecordsRequest, _, _>(0..=2, handlers::delete_records::handle),
        later::<InitProducerIdRequest, _, _>(0..=5, handlers::init_producer_id::handle),
        later::<SaslHandshakeRequest, _, _>(0..=1, handlers::sasl_handshake::handle),
        later::<SaslAuthenticateRequest, _, _>(0..=2, handlers::sasl_authenticate::handle),
        now::<OffsetForLeaderEpochRequest, _, _>(0..=4, handlers::offset_for_leader_epoch::handle),
        later::<AddPartitionsToTxnRequest, _, _>(0..=5, handlers::add_partitions_to_txn::handle),
        later::<AddOffsetsToTxnRequest, _, _>(0..=4, handlers::add_offsets_to_txn::handle),
        later::<EndTxnRequest, _, _>(0..=5, handlers::end_txn::handle),
        later::<WriteTxnMarkersRequest, _, _>(0..=2, handlers::write_txn_markers::handle),
        later::<TxnOffsetCommitRequest, _, _>(0..=5, handlers::txn_offset_commit::handle),
        now::<DescribeAclsRequest, _, _>(0..=3, handlers::acls::describe),
        now::<CreateAclsRequest, _, _>(0..=3, handlers::acls::create),
        now::<DeleteAclsRequest, _, _>(0..=3, handlers::acls::delete),
        now::<DescribeConfigsRequest, _, _>(0..=4, handlers::describe_configs::handle),
        now::<AlterConfigsRequest, _, _>(0..=2, handlers::alter_configs::handle),
        now::<AlterReplicaLogDirsRequest, _, _>(0..=2, handlers::alter_replica_log_dirs::handle),
        now::<DescribeLogDirsRequest, _, _>(0..=5, handlers::describe_log_dirs::handle),
        now::<CreatePartitionsRequest, _, _>(0..=3, handlers::create_partitions::handle),
        now::<CreateDelegationTokenRequest, _, _>(0..=3, handlers::delegation_tokens::create),
        now::<RenewDelegationTokenRequest, _, _>(0..=2, handlers::delegation_tokens::renew),
        now::<ExpireDelegationTokenRequest, _, _>(0..=2, handlers::delegation_tokens::expire),
        now::<DescribeDelegationTokenRequest, _, _>(0..=3, handlers::delegation_tokens::describe),
        later::<DeleteGroupsRequest, _, _>(0..=2, handlers::delete_groups::handle),
        now::<ElectLeadersRequest, _, _>(0..=2, handlers::elect_leaders::handle),
        now::<IncrementalAlterConfigsRequest, _, _>(0..=1, handlers::incremental_alter_configs::handle),
        now::<AlterPartitionReassignmentsRequest, _, _>(0..=1, handlers::alter_partition_reassignments::handle),
        now::<ListPartitionReassignmentsRequest, _, _>(0..=0, handlers::list_partition_reassignments::handle),
        later::<OffsetDeleteRequest, _, _>(0..=0, handlers::offset_delete::handle),
        now::<DescribeQuorumRequest, _, _>(0..=2, handlers::describe_quorum::handle),
        now::<UpdateFeaturesRequest, _, _>(0..=2, handlers::update_features::handle),
        later::<EnvelopeRequest, _, _>(0..=0, inside::open),
        now::<DescribeProducersRequest, _, _>(0..=0, handlers::describe_producers::handle),
        later::<DescribeTransactionsRequest, _, _>(0..=0, handlers::describe_transactions::handle),
        later::<ListTransactionsRequest, _, _>(0..=2, handlers::list_transactions::handle),
        now::<DescribeClientQuotasRequest, _, _>(0..=1, handlers::describe_client_quotas::handle),
        now::<AlterClientQuotasRequest, _, _>(0..=1, handlers::alter_client_quotas::handle),
        now::<DescribeUserScramCredentialsRequest, _, _>(0..=0, handlers::describe_user_scram_credentials::handle),
        now::<AlterUserScramCredentialsRequest, _, _>(0..=0, handlers::alter_user_scram_credentials::handle),
        now::<DescribeClusterRequest, _, _>(0..=2, handlers::describe_cluster::handle),
        now::<UnregisterBrokerRequest, _, _>(0..=0, handlers::unregister_broker::handle),
        now::<GetTelemetrySubscriptionsRequest, _, _>(0..=0, handlers::get_telemetry_subscriptions::handle),
        now::<PushTelemetryRequest, _, _>(0..=0, handlers::push_telemetry::handle),
        now::<ListConfigResourcesRequest, _, _>(0..=1, handlers::list_config_resources::handle),
        later::<ConsumerGroupHeartbeatRequest, _, _>(0..=1, handlers::consumer_group_heartbeat::handle),
        later::<ConsumerGroupDescribeRequest, _, _>(0..=1, handlers::consumer_group_describe::handle),
        now::<DescribeTopicPartitionsRequest, _, _>(0..=0, handlers::describe_topic_partitions::handle),
    ];
    routes.sort_by_key(|route| route.key);
    routes
});

/// Routes an API whose handler completes before the connection's next request starts.
fn now<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Route
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> F + Send + Sync + Copy + 'static,
    F: Future<Output = R::Response> + Send + 'static,
{
    later::<R, _, _>(versions, move |context, request| {
        let answer = handler(context, request);
        async move { Later::Now(answer.await) }
    })
}

/// Routes an API whose handler first orders its effects and may then wait while later requests start.
fn later<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Route
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> F + Send + Sync + Copy + 'static,
    F: Future<Output = Later<R::Response>> + Send + 'static,
{
    route::<R>(versions, move |stats, context, body| {
        Started::Going(Box::pin(async move {
            let Some((call, request)) = Call::begin::<R>(stats, &context, body) else { return Step::Close };
            let answer = handler(context, request).await;
            call.goes_on::<R, _>(answer)
        }))
    })
}

/// Like `later`, for a handler that orders its effects synchronously. Saves allocating a future.
fn at_once<R, H, W>(versions: RangeInclusive<i16>, handler: H) -> Route
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> Later<R::Response, W> + Send + Sync + Copy + 'static,
    W: Future<Output = R::Response> + Send + 'static,
{
    route::<R>(versions, move |stats, context, body| {
        let begun = Call::begin::<R>(stats, &context, body);
        Started::Known(match begun {
            Some((call, request)) => call.goes_on::<R, _>(handler(context, request)),
            None => Step::Close,
        })
    })
}

/// Like `at_once`, for a handler that is usually, but not always, synchronous.
fn mostly_at_once<R, H, F>(versions: RangeInclusive<i16>, handler: H) -> Route
where
    R: Request + Send + 'static,
    R::Response: Send + 'static,
    H: Fn(Context, R) -> Handled<R::Response, F> + Send + Sync + Copy + 'static,
    F: Future<Output = Later<R::Response>> + Send + 'static,
{
    route::<R>(versions, move |stats, context, body| {
        let Some((call, request)) = Call::begin::<R>(stats, &context, body) else {
            return Started::Known(Step::Close);
        };
        match handler(context, request) {
            Handled::Known(answer) => Started::Known(call.goes_on::<R, _>(answer)),
            Handled::Going(going) => Started::Going(Box::pin(async move { call.goes_on::<R, _>(going.await) })),
        }
    })
}

fn route<R: Request>(
    versions: RangeInclusive<i16>,
    run: impl Fn(&'static Arc<ApiStats>, Context, Bytes) -> Started + Send + Sync + 'static,
) -> Route {
    let stats = ApiStats::new(&versions);
    // The table lives as long as the process, so leaking saves reference counting per request.
    let counted: &'static Arc<ApiStats> = Box::leak(Box::new(Arc::clone(&stats)));
    let run = Box::new(move |context: Context, body: Bytes| run(counted, context, body));
    let layouts = (0..=*versions.end()).map(|_| OnceLock::new()).collect();
    let schema = Schema { request: R::INFO, response: R::Response::INFO, flexible_from: R::FLEXIBLE_FROM };
    Route { key: R::KEY, name: R::NAME, versions, stats, run, schema, profile: Profile::of(R::KEY), layouts }
}

/// The metrics, quota and encoding state of an in-flight request.
struct Call {
    stats: &'static Arc<ApiStats>,
    /// `None` if the response is known to be small.
    memory: Option<Arc<Memory>>,
    begun: Instant,
    producer: Option<Arc<ClientLatency>>,
    /// Set only while quotas are configured.
    throttle: Option<Box<Throttle>>,
    version: i16,
    correlation_id: i32,
}

impl Call {
    /// Decodes the request. Returns `None` if it is malformed.
    fn begin<R: Request>(stats: &'static Arc<ApiStats>, context: &Context, body: Bytes) -> Option<(Call, R)> {
        let begun = Instant::now();
        let producer = (R::KEY == ProduceRequest::KEY).then(|| context.producer());
        let (version, correlation_id) = (context.version, context.correlation_id);
        match R::decode(&mut Decoder::new(body), version) {
            Ok(request) => {
                stats.came(version);
                let throttle = context.account().map(|account| Throttle::of::<R>(account, context.request_bytes));
                let is_small = R::KEY == ProduceRequest::KEY && context.request_bytes <= SMALL_PRODUCE_BYTES;
                let memory = (!is_small).then(|| Arc::clone(context.broker.memory()));
                Some((Call { stats, memory, begun, producer, throttle, version, correlation_id }, request))
            }
            Err(error) => {
                log_malformed(context, R::NAME, &error);
                None
            }
        }
    }

    /// Continues after the handler has ordered its effects: records metrics and encodes the response.
    fn goes_on<R, W>(self, answer: Later<R::Response, W>) -> Step
    where
        R: Request,
        R::Response: Send + 'static,
        W: Future<Output = R::Response> + Send + 'static,
    {
        let local = self.begun.elapsed();
        let pending = match answer {
            Later::Wait(pending) => pending,
            answer => {
                self.stats.answered(local);
                timed(self.producer.as_ref(), local);
                return match answer {
                    Later::Now(response) => Step::Now(self.encode::<R>(response)),
                    Later::Last(response) => Step::Last(self.encode::<R>(response)),
                    Later::Silent => Step::Silent,
                    Later::Close | Later::Wait(_) => Step::Close,
                };
            }
        };
        let waiting = self.stats.waits(local);
        Step::Wait(Box::pin(async move {
            let response = pending.await;
            let answer = self.encode::<R>(response);
            let total = self.begun.elapsed();
            waiting.answered(total, total.saturating_sub(local));
            timed(self.producer.as_ref(), total);
            answer
        }))
    }

    /// Returns no chunks if there is no room for the response, and the connection is then closed.
    fn encode<R>(&self, mut response: R::Response) -> Vec<Bytes>
    where
        R: Request,
        R::Response: 'static,
    {
        if let Some(throttle) = &self.throttle {
            throttle.tell(&mut response);
        }
        self.stats.answers(&response);
        let chunks = frame::encode_response(R::KEY, self.version, self.correlation_id, &response);
        let bytes: usize = chunks.iter().map(Bytes::len).sum();
        let Some(memory) = self.memory.as_ref().filter(|_| bytes > UNCHARGED_BYTES) else { return chunks };
        let heap_bytes = bytes.saturating_sub(fetched_bytes(&response));
        drop(response);
        if heap_bytes <= UNCHARGED_BYTES { chunks } else { hold_response(memory, R::NAME, chunks, heap_bytes) }
    }
}

/// The records in a Fetch response that the encoder did not copy. The handler has charged them already.
fn fetched_bytes(response: &dyn Any) -> usize {
    let topics = response.downcast_ref::<FetchResponse>().map(|fetch| &fetch.responses[..]).unwrap_or_default();
    let records = topics.iter().flat_map(|topic| &topic.partitions).filter_map(|partition| partition.records.as_ref());
    records.flat_map(|records| records.chunks()).map(Bytes::len).filter(|bytes| *bytes >= SHARED_MIN_BYTES).sum()
}

fn hold_response(memory: &Memory, api: &str, chunks: Vec<Bytes>, heap_bytes: usize) -> Vec<Bytes> {
    memory.hold(chunks, heap_bytes).inspect_err(|error| log_dropped_response(api, error)).unwrap_or_default()
}

fn log_dropped_response(api: &str, error: &std::io::Error) {
    warn!(api, %error, "connection closed: the response fits neither in memory nor in a spill file; send smaller requests, free disk space in log.dirs, or raise ottla.memory.limit");
}

fn log_malformed(context: &Context, api: &str, error: &dyn std::fmt::Display) {
    let (client, client_id, version) = (context.connection.peer, &*context.client_id, context.version);
    warn!(%client, client_id, api, version, %error, "connection closed: malformed request; check that the client encodes this API version correctly");
}

/// Records the latency of a Produce request for its client id.
fn timed(producer: Option<&Arc<ClientLatency>>, total: Duration) {
    if let Some(producer) = producer {
        producer.record(total);
    }
}

/// The APIs allowed before authentication and after the SASL session has ended.
const OF_STRANGERS: [i16; 3] = [ApiVersionsRequest::KEY, SaslHandshakeRequest::KEY, SaslAuthenticateRequest::KEY];
/// The first byte of a Kerberos token. Clients before Kafka 0.10 send the token without a handshake.
const KERBEROS: u8 = 0x60;

/// Starts one request. Returns when its effects are ordered before those of the next.
pub(crate) async fn start(broker: &Arc<Broker>, connection: &Arc<ConnectionInfo>, mut frame: Frame) -> Step {
    if let Some(session) = &connection.session {
        if session.takes_bare_messages() {
            return Box::pin(handlers::sasl_authenticate::handle_bare(Arc::clone(connection), frame.bytes)).await;
        }
        let is_login = OF_STRANGERS.contains(&key_of(&frame.bytes));
        let standing = if is_login { Standing::In } else { session.standing() };
        if standing != Standing::In {
            return Box::pin(turn_away(session, standing, frame.bytes)).await;
        }
    }
    let (client, buffer_bytes, request_bytes) = (connection.peer, frame.buffer_bytes, frame.bytes.len());
    // A coordinator's queue keeps slices of a request after it has started. Produce needs sole ownership of its buffer.
    if let Some(permit) = frame.permit.take_if(|_| key_of(&frame.bytes) != ProduceRequest::KEY) {
        frame.bytes = permit.keep_with(frame.bytes);
    }
    let (header, body) = match RequestHeader::decode_known(frame.bytes, connection.client_id.get()) {
        Ok(parsed) => parsed,
        Err(error) => {
            warn!(%client, %error, "connection closed: malformed request header; check that the client speaks the Kafka protocol");
            return Step::Close;
        }
    };
    let (key, version, correlation_id) = (header.api_key, header.api_version, header.correlation_id);
    let route = ROUTES.binary_search_by_key(&key, |route| route.key).ok().map(|index| &ROUTES[index]);
    let context = Context::new(broker, connection, header, buffer_bytes, request_bytes);
    match route {
        Some(route) if route.versions.contains(&version) => {
            debug!(%client, api = route.name, version, correlation_id, "request");
            let step = match Admission::of(route, &context, &body) {
                // The common case avoids a nested future, which would copy the context twice more.
                Admission::Free if context.account().is_none() => match (route.run)(context, body) {
                    Started::Known(step) => step,
                    Started::Going(going) => going.await,
                },
                admission => Box::pin(admission.run(route, context, body)).await,
            };
            drop(frame.permit);
            step
        }
        // ApiVersions is answered even in an unsupported version, because the response lists the supported ones.
        Some(route) if key == ApiVersionsRequest::KEY => {
            Step::Now(handlers::api_versions::unsupported(&context, route.api_version()))
        }
        Some(route) => {
            let (api, client_id, supported) =
                (route.name, &*context.client_id, format!("{}-{}", route.versions.start(), route.versions.end()));
            warn!(%client, client_id, api, version, supported, "connection closed: unsupported API version; use a client that negotiates versions with ApiVersions, or upgrade Ottla");
            Step::Close
        }
        None => {
            let (api, client_id) = (api_name(key), &*context.client_id);
            warn!(%client, client_id, key, api, version, "connection closed: unsupported API; upgrade Ottla, or disable the client feature that uses it");
            Step::Close
        }
    }
}

/// Rejects a request without a valid session and closes the connection. An unauthenticated client is delayed first,
/// because it would reconnect immediately.
async fn turn_away(session: &Session, standing: Standing, request: Bytes) -> Step {
    let reason: &str = match standing {
        Standing::Expired => "the SASL session expired, and the client did not re-authenticate in time",
        Standing::Revoked => "the client's credentials were revoked",
        _ if request.first() == Some(&KERBEROS) => {
            "the client sent a Kerberos token, and Kerberos is not supported; use SCRAM-SHA-512"
        }
        _ => &format!(
            "Unexpected Kafka request of type {} during SASL handshake: the client did not authenticate; set security.protocol to \
             SASL_SSL or SASL_PLAINTEXT, to match the listener (Dapr: authType: password)",
            api_name(key_of(&request))
        ),
    };
    match standing {
        Standing::Stranger => sleep(session.refuse(reason)).await,
        _ => session.end(reason),
    }
    Step::Close
}

/// Reads the API key from the start of a request.
fn key_of(request: &[u8]) -> i16 {
    request.first_chunk().map_or(-1, |key| i16::from_be_bytes(*key))
}

/// Runs a request while measuring its processing time for the request quota.
async fn metered(route: &Route, mut meter: Meter, context: Context, body: Bytes) -> Step {
    let step = match meter.time(|| (route.run)(context, body)) {
        Started::Known(step) => step,
        Started::Going(going) => meter.drive(going).await,
    };
    match step {
        Step::Wait(pending) => Step::Wait(Box::pin(async move { meter.drive(pending).await })),
        step => step,
    }
}

#[cfg(test)]
mod tests;
