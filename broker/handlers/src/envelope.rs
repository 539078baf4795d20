//! Envelope: a client request forwarded by another broker (KIP-590).
//!
//! It contains either a Kafka request, which `broker/server/src/dispatch/internal_requests.rs` dispatches, or a Schema Registry request.

use std::net::IpAddr;

use access::authz::Caller;
use context::{Context, HandlerOutcome};
use foundation::panics::contained;
use foundation::principal::Principal;
use protocol::ErrorCode;
use protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use registry_service::{RawRequest, encode_response, internal_error};

/// Whether the envelope holds a Schema Registry request. Those are JSON objects, and no Kafka request starts with `{`.
pub fn is_for_registry(envelope: &EnvelopeRequest) -> bool {
    envelope.request_data.first() == Some(&b'{')
}

/// The original client's principal and address.
pub fn original_client(envelope: &EnvelopeRequest) -> Option<(Principal, IpAddr)> {
    let principal = match envelope.request_principal.as_deref() {
        Some(name) => Principal::user(std::str::from_utf8(name).ok()?),
        // An envelope without a principal holds a request that the sending broker makes for itself, not for a client.
        // That broker has already been authorized.
        None => Principal::broker(),
    };
    let host = &envelope.client_host_address[..];
    let v4 = <[u8; 4]>::try_from(host).map(IpAddr::from);
    let host = v4.or_else(|_| <[u8; 16]>::try_from(host).map(IpAddr::from)).ok()?;
    Some((principal, host))
}

/// Handles a forwarded Schema Registry request as the original client.
pub fn handle_registry_request(context: Context, envelope: &EnvelopeRequest) -> HandlerOutcome<EnvelopeResponse> {
    let error_response = |error_code| EnvelopeResponse { error_code, response_data: None };
    let Some((request, (principal, host))) = RawRequest::decode(&envelope.request_data).zip(original_client(envelope))
    else {
        return HandlerOutcome::Respond(error_response(ErrorCode::INVALID_REQUEST));
    };
    HandlerOutcome::spawn(async move {
        let caller = Caller { principal: &principal, host, api_key: context.api_key };
        let result = contained(context.broker.schema_registry().handle_as_leader(&request, caller)).await;
        match result.unwrap_or_else(|_| Ok(internal_error())) {
            Ok(response) => {
                EnvelopeResponse { error_code: ErrorCode::NONE, response_data: Some(encode_response(&response)) }
            }
            Err(error_code) => EnvelopeResponse { error_code, response_data: None },
        }
    })
}
