//! Runs requests that do not arrive on a Kafka connection: those from the console and those forwarded by another
//! broker. They use the same dispatch table, so responses and authorization match those of a client.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use context::Broker;
use context::{ConnectionInfo, Context, HandlerOutcome};
use foundation::memory::{Frame, Memory, blocking};
use foundation::panics::uncontained;
use foundation::principal::Principal;
use futures_util::future::BoxFuture;
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame::{encode_request, skip_response_header};
use protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use protocol::wire::Decoder;
use state::acl::{Operation, Resource};

use super::{EncodedOutcome, ROUTES, start};

const CLIENT_ID: &str = "ottla-console";
/// The size of the length prefix of every request and response frame.
const LENGTH_BYTES: usize = size_of::<i32>();

/// Creates a pseudo-connection for a principal that was authenticated elsewhere.
pub fn internal_connection(broker: &Broker, principal: Principal, peer: SocketAddr) -> Arc<ConnectionInfo> {
    let connection = ConnectionInfo::new(peer, peer, broker.authn().internal());
    connection.set_principal(principal);
    Arc::new(connection)
}

/// Encodes a request for [`handle_internal_request`], in the newest version that this broker serves.
/// The console may forward it to a broker of the previous release, which must serve that version too.
pub fn encode_internal_request<R: Request>(request: &R) -> Bytes {
    let mut bytes = Bytes::from(encode_request(request, max_version::<R>(), 0, Some(CLIENT_ID)).concat());
    bytes.advance(LENGTH_BYTES);
    bytes
}

/// Decodes a response from [`handle_internal_request`].
pub fn decode_internal_response<R: Request>(response: Bytes) -> Option<R::Response> {
    let (version, mut decoder) = (max_version::<R>(), Decoder::new(response));
    skip_response_header(R::KEY, version, &mut decoder).ok()?;
    R::Response::decode(&mut decoder, version).ok()
}

fn max_version<R: Request>() -> i16 {
    let route = ROUTES.iter().find(|route| route.key == R::KEY);
    route.map_or(*R::VERSIONS.end(), |route| *route.versions.end())
}

/// Handles a request as if it had arrived on `connection`. Returns `None` if a client would get no response.
pub fn handle_internal_request<'a>(
    broker: &'a Arc<Broker>,
    connection: &'a Arc<ConnectionInfo>,
    request: Bytes,
) -> BoxFuture<'a, Option<Bytes>> {
    Box::pin(async move {
        let frame = Frame { buffer_bytes: request.len(), bytes: request, permit: None };
        let chunks = match uncontained(start(broker, connection, frame)).await {
            EncodedOutcome::Respond(chunks) | EncodedOutcome::RespondAndClose(chunks) => chunks,
            EncodedOutcome::Deferred(chunks) => uncontained(chunks).await,
            EncodedOutcome::NoResponse | EncodedOutcome::Close => return None,
        };
        // Join the chunks into one buffer. The caller may hold it for a long time, so `concat_chunks` charges the copy to
        // the broker's memory budget, or spills it to a file.
        let mut response = match <[Bytes; 1]>::try_from(chunks) {
            Ok([whole]) => whole,
            Err(chunks) if chunks.is_empty() => return None,
            Err(chunks) => concat_chunks(broker.memory(), chunks).ok()?,
        };
        response.advance(LENGTH_BYTES.min(response.len()));
        Some(response)
    })
}

fn concat_chunks(memory: &Memory, chunks: Vec<Bytes>) -> io::Result<Bytes> {
    if chunks.iter().map(Bytes::len).sum::<usize>() <= memory.decompress_bytes() {
        return memory.charge_or_spill_buffer(chunks.concat());
    }
    blocking(|| {
        let mut file = memory.spill_file()?;
        chunks.into_iter().try_for_each(|chunk| file.write_all(&chunk))?;
        file.finish()
    })
}

/// Handles an Envelope, which carries a forwarded Kafka or Schema Registry request. Only brokers may assert a client's
/// identity.
pub(super) async fn handle_envelope(context: Context, envelope: EnvelopeRequest) -> HandlerOutcome<EnvelopeResponse> {
    let reject = |error_code| HandlerOutcome::Respond(EnvelopeResponse { error_code, response_data: None });
    if !context.authorize(Operation::ClusterAction, Resource::CLUSTER) {
        return reject(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }
    if handlers::envelope::is_for_registry(&envelope) {
        return handlers::envelope::handle_registry_request(context, &envelope);
    }
    let Some((principal, host)) = handlers::envelope::original_client(&envelope) else {
        return reject(ErrorCode::INVALID_REQUEST);
    };
    if envelope.request_data.starts_with(&EnvelopeRequest::KEY.to_be_bytes()) {
        return reject(ErrorCode::INVALID_REQUEST);
    }
    HandlerOutcome::spawn(async move {
        let connection = internal_connection(&context.broker, principal, SocketAddr::new(host, 0));
        match handle_internal_request(&context.broker, &connection, envelope.request_data).await {
            Some(response) => EnvelopeResponse { error_code: ErrorCode::NONE, response_data: Some(response) },
            None => EnvelopeResponse { error_code: ErrorCode::UNSUPPORTED_VERSION, response_data: None },
        }
    })
}
