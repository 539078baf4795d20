//! Envelope: a broker forwards a client's request to the node that can handle it (KIP-590).

use bytes::Bytes;

use crate::ErrorCode;
use crate::api::*;

api! {
    /// Forwards a request.
    Envelope = 58, versions 0..=0, flexible 0..;

    request EnvelopeRequest {
        request_data: Bytes,
        request_principal: Option<Bytes> [nullable 0] = Some(Bytes::new()),
        client_host_address: Bytes,
    }

    response EnvelopeResponse {
        response_data: Option<Bytes> [nullable 0],
        error_code: ErrorCode,
    }
}
