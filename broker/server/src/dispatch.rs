//! The dispatch table, which joins the APIs of `record_handlers` and `handlers`, and the start of a request.
//!
//! ApiVersions, COMPAT.md and request routing all derive from this table, so a Kafka API is advertised if and only if it
//! has a handler.

mod controller_apis;
mod internal_requests;
mod memory_admission;
mod memory_costs;
mod paging;

use std::ops::RangeInclusive;
use std::sync::{Arc, LazyLock, OnceLock};

use access::authn::{SaslSession, SessionValidity};
use access::quota::CpuMeter;
use bytes::Bytes;
use context::Broker;
use context::api::{Api, EncodedOutcome, HandlerFn, RequestStart, async_deferred, async_immediate};
use context::{ConnectionInfo, Context};
use controller_apis::is_offered;
use foundation::instruments::ApiStats;
use foundation::memory::Frame;
pub use internal_requests::{
    decode_internal_response, encode_internal_request, handle_internal_request, internal_connection,
};
use memory_admission::Admission;
use memory_costs::MemoryProfile;
use paging::{ApiSchema, Layout};
use protocol::api::Request;
use protocol::frame::RequestHeader;
use protocol::messages::api_versions::ApiVersion;
use protocol::messages::*;
use tokio::time::sleep;
use tracing::{debug, warn};

/// One API in the dispatch table.
pub struct Route {
    pub key: i16,
    pub name: &'static str,
    pub versions: RangeInclusive<i16>,
    pub stats: Arc<ApiStats>,
    handler: Box<HandlerFn>,
    schema: ApiSchema,
    profile: MemoryProfile,
    /// The request's wire layout for each version, built on first use.
    layouts: Box<[OnceLock<Box<Layout>>]>,
}

impl Route {
    fn new(api: Api) -> Route {
        Route {
            key: api.key,
            name: api.name,
            layouts: (0..=*api.versions.end()).map(|_| OnceLock::new()).collect(),
            versions: api.versions,
            stats: api.stats,
            handler: api.handler,
            schema: ApiSchema { request: api.request, response: api.response, flexible_from: api.flexible_from },
            profile: MemoryProfile::for_api(api.key),
        }
    }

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

/// The dispatch table, sorted by API key.
pub static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let own = [
        async_immediate::<ApiVersionsRequest, _, _>(0..=5, |context, request| {
            let offered = kafka_routes().filter(|route| is_offered(&context.connection, route.key));
            let api_keys = offered.map(Route::api_version).collect();
            handlers::api_versions::handle(context, request, api_keys)
        }),
        async_deferred::<EnvelopeRequest, _, _>(0..=0, internal_requests::handle_envelope),
    ];
    let apis = record_handlers::apis().into_iter().chain(handlers::apis()).chain(own);
    let mut routes: Vec<Route> = apis.map(Route::new).collect();
    routes.sort_by_key(|route| route.key);
    routes
});

/// The routes of Kafka's APIs. Ottla's own APIs are not advertised, because some clients log unknown keys.
pub fn kafka_routes() -> impl Iterator<Item = &'static Route> {
    ROUTES.iter().filter(|route| route.key < prepare_join::PrepareJoinRequest::KEY)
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
pub async fn start(broker: &Arc<Broker>, connection: &Arc<ConnectionInfo>, mut frame: Frame) -> EncodedOutcome {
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
