//! Envelope: another broker hands on what a client has asked it, because this one has the answer (KIP-590).
//!
//! What is in it is a request of this protocol, which `dispatch/inside.rs` gives its way, or one of the Schema Registry.

use std::net::IpAddr;

use protocol::ErrorCode;
use protocol::messages::{EnvelopeRequest, EnvelopeResponse};

use crate::access::Caller;
use crate::context::{Context, Later};
use crate::panics::contained;
use crate::principal::Principal;
use crate::schema_registry::{Asked, internal_error, response_data};

/// Whether it is a request of the Schema Registry: an object of JSON, as which no request of Kafka begins.
pub(crate) fn is_for_registry(envelope: &EnvelopeRequest) -> bool {
    envelope.request_data.first() == Some(&b'{')
}

/// Who asked, and from where.
pub(crate) fn sender(envelope: &EnvelopeRequest) -> Option<(Principal, IpAddr)> {
    let principal = match envelope.request_principal.as_deref() {
        Some(name) => Principal::user(std::str::from_utf8(name).ok()?),
        // Whoever hands something on has shown that it is one.
        None => Principal::broker(),
    };
    let host = &envelope.client_host_address[..];
    let v4 = <[u8; 4]>::try_from(host).map(IpAddr::from);
    let host = v4.or_else(|_| <[u8; 16]>::try_from(host).map(IpAddr::from)).ok()?;
    Some((principal, host))
}

/// Answers for the Schema Registry as if the client had asked here.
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
