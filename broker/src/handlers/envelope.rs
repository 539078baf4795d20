//! Envelope: a client request forwarded by another broker (KIP-590).
//!
//! It contains either a Kafka request, which `dispatch/inside.rs` dispatches, or a Schema Registry request.

use std::net::IpAddr;

use protocol::ErrorCode;
use protocol::messages::{EnvelopeRequest, EnvelopeResponse};

use crate::access::Caller;
use crate::context::{Context, Later};
use crate::panics::contained;
use crate::principal::Principal;
use crate::schema_registry::{Asked, internal_error, response_data};

/// Whether the envelope holds a Schema Registry request. Those are JSON objects, and no Kafka request starts with `{`.
pub(crate) fn is_for_registry(envelope: &EnvelopeRequest) -> bool {
    envelope.request_data.first() == Some(&b'{')
}

/// The original client's principal and address.
pub(crate) fn sender(envelope: &EnvelopeRequest) -> Option<(Principal, IpAddr)> {
    let principal = match envelope.request_principal.as_deref() {
        Some(name) => Principal::user(std::str::from_utf8(name).ok()?),
        // The forwarder's own request; it has already been authorized as a broker.
        None => Principal::broker(),
    };
    let host = &envelope.client_host_address[..];
    let v4 = <[u8; 4]>::try_from(host).map(IpAddr::from);
    let host = v4.or_else(|_| <[u8; 16]>::try_from(host).map(IpAddr::from)).ok()?;
    Some((principal, host))
}

/// Handles a forwarded Schema Registry request as the original client.
pub(crate) fn handle(context: Context, envelope: &EnvelopeRequest) -> Later<EnvelopeResponse> {
    let refused = |error_code| EnvelopeResponse { error_code, response_data: None };
    let Some((asked, (principal, host))) = Asked::read(&envelope.request_data).zip(sender(envelope)) else {
        return Later::Now(refused(ErrorCode::INVALID_REQUEST));
    };
    Later::begin(async move {
        let caller = Caller { principal: &principal, host, api_key: context.api_key };
        let answered = contained(context.broker.schema_registry().answer_as_leader(&asked, caller)).await;
        match answered.unwrap_or_else(|_| Ok(internal_error())) {
            Ok(response) => {
                EnvelopeResponse { error_code: ErrorCode::NONE, response_data: Some(response_data(&response)) }
            }
            Err(error_code) => EnvelopeResponse { error_code, response_data: None },
        }
    })
}
