//! Runs requests that do not arrive on a Kafka connection: those from the console and those forwarded by another
//! broker. They use the same dispatch table, so responses and authorization match those of a client.

use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame::{encode_request, skip_response_header};
use protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use protocol::wire::Decoder;
use state::acl::{Operation, Resource};

use super::{ROUTES, Step, start};
use crate::broker::Broker;
use crate::context::{ConnectionInfo, Context, Later};
use crate::handlers;
use crate::memory::{Frame, Memory, blocking};
use crate::panics::uncontained;
use crate::principal::Principal;

const CLIENT_ID: &str = "ottla-console";
/// The size of the length prefix of every request and response frame.
const LENGTH_BYTES: usize = size_of::<i32>();

/// Creates a pseudo-connection for a principal that was authenticated elsewhere.
pub(crate) fn visitor(broker: &Broker, principal: Principal, peer: SocketAddr) -> Arc<ConnectionInfo> {
    let connection = ConnectionInfo::new(peer, peer, broker.logins().inner_door());
    connection.is_of(principal);
    Arc::new(connection)
}

/// Encodes a request for [`answer`], in the newest supported version.
pub(crate) fn written<R: Request>(request: &R) -> Bytes {
    let mut bytes = Bytes::from(encode_request(request, version_of::<R>(), 0, Some(CLIENT_ID)).concat());
    bytes.advance(LENGTH_BYTES);
    bytes
}

/// Decodes a response from [`answer`].
pub(crate) fn read<R: Request>(answer: Bytes) -> Option<R::Response> {
    let (version, mut decoder) = (version_of::<R>(), Decoder::new(answer));
    skip_response_header(R::KEY, version, &mut decoder).ok()?;
    R::Response::decode(&mut decoder, version).ok()
}

fn version_of<R: Request>() -> i16 {
    let route = ROUTES.iter().find(|route| route.key == R::KEY);
    route.map_or(*R::VERSIONS.end(), |route| *route.versions.end())
}

/// Handles a request as if it had arrived on `connection`. Returns `None` if a client would get no response.
pub(crate) async fn answer(broker: &Arc<Broker>, connection: &Arc<ConnectionInfo>, request: Bytes) -> Option<Bytes> {
    let frame = Frame { buffer_bytes: request.len(), bytes: request, permit: None };
    let chunks = match uncontained(start(broker, connection, frame)).await {
        Step::Now(chunks) | Step::Last(chunks) => chunks,
        Step::Wait(chunks) => uncontained(chunks).await,
        Step::Silent | Step::Close => return None,
    };
    // The caller may retain the response, so it stays charged to the budget.
    let mut answer = match <[Bytes; 1]>::try_from(chunks) {
        Ok([whole]) => whole,
        Err(chunks) if chunks.is_empty() => return None,
        Err(chunks) => join(broker.memory(), chunks).ok()?,
    };
    answer.advance(LENGTH_BYTES.min(answer.len()));
    Some(answer)
}

fn join(memory: &Memory, chunks: Vec<Bytes>) -> io::Result<Bytes> {
    if chunks.iter().map(Bytes::len).sum::<usize>() <= memory.decompress_bytes() {
        return memory.hold_buffer(chunks.concat());
    }
    blocking(|| {
        let mut file = memory.spill_file()?;
        chunks.into_iter().try_for_each(|chunk| file.write_all(&chunk))?;
        file.finish()
    })
}

/// Handles an Envelope, which carries a forwarded Kafka or Schema Registry request. Only brokers may assert a client's
/// identity.
pub(super) async fn open(context: Context, envelope: EnvelopeRequest) -> Later<EnvelopeResponse> {
    let refused = |error_code| Later::Now(EnvelopeResponse { error_code, response_data: None });
    if !context.may(Operation::ClusterAction, Resource::CLUSTER) {
        return refused(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }
    if handlers::envelope::is_for_registry(&envelope) {
        return handlers::envelope::handle(context, &envelope);
    }
    let Some((principal, host)) = handlers::envelope::sender(&envelope) else {
        return refused(ErrorCode::INVALID_REQUEST);
    };
    if envelope.request_data.starts_with(&EnvelopeRequest::KEY.to_be_bytes()) {
        return refused(ErrorCode::INVALID_REQUEST);
    }
    Later::begin(async move {
        let connection = visitor(&context.broker, principal, SocketAddr::new(host, 0));
        match answer(&context.broker, &connection, envelope.request_data).await {
            Some(answer) => EnvelopeResponse { error_code: ErrorCode::NONE, response_data: Some(answer) },
            None => EnvelopeResponse { error_code: ErrorCode::UNSUPPORTED_VERSION, response_data: None },
        }
    })
}
