//! SaslAuthenticate: carries the SASL exchange until it succeeds or fails (KIP-152).
//!
//! v1 adds the session lifetime (KIP-368).

use std::sync::Arc;

use access::authn::SaslReply;
use bytes::{BufMut, Bytes, BytesMut};
use context::{ConnectionInfo, Context, HandlerOutcome};
use protocol::ErrorCode;
use protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use tokio::time::sleep;

/// The first version that returns the session lifetime.
const FIRST_LIFETIME_VERSION: i16 = 1;

/// Passes the client's SASL message to the mechanism chosen by SaslHandshake, and responds with the result.
pub async fn handle(context: Context, request: SaslAuthenticateRequest) -> HandlerOutcome<SaslAuthenticateResponse> {
    let connection = &context.connection;
    let Some(session) = &connection.session else { return HandlerOutcome::Respond(illegal_state_response()) };
    match session.authenticate(request.auth_bytes, context.version >= FIRST_LIFETIME_VERSION).await {
        SaslReply::Challenge(challenge) => {
            HandlerOutcome::Respond(SaslAuthenticateResponse { auth_bytes: challenge.into(), ..Default::default() })
        }
        SaslReply::Authenticated { response: server_message, principal, lifetime_ms } => {
            connection.set_principal(principal);
            let auth_bytes = server_message.into();
            HandlerOutcome::Respond(SaslAuthenticateResponse {
                auth_bytes,
                session_lifetime_ms: lifetime_ms,
                ..Default::default()
            })
        }
        SaslReply::Failed { client_message: message, delay } => {
            sleep(delay).await;
            HandlerOutcome::RespondAndClose(error_response(ErrorCode::SASL_AUTHENTICATION_FAILED, message))
        }
        SaslReply::IllegalState if connection.is_unauthenticated() => {
            HandlerOutcome::RespondAndClose(illegal_state_response())
        }
        SaslReply::IllegalState => HandlerOutcome::Respond(illegal_state_response()),
    }
}

fn illegal_state_response() -> SaslAuthenticateResponse {
    let message = "SaslAuthenticate request received without a SaslHandshake request before it";
    error_response(ErrorCode::ILLEGAL_SASL_STATE, message.to_owned())
}

fn error_response(error_code: ErrorCode, message: String) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse { error_code, error_message: Some(message), ..Default::default() }
}

/// Handles a raw SASL frame from a client that predates KIP-152. On failure the connection closes without an error
/// message.
pub async fn handle_raw_frame(connection: Arc<ConnectionInfo>, message: Bytes) -> HandlerOutcome<Vec<Bytes>> {
    let Some(session) = &connection.session else { return HandlerOutcome::Close };
    let server_message = match session.authenticate(message, false).await {
        SaslReply::Challenge(challenge) => challenge,
        SaslReply::Authenticated { response: server_message, principal, .. } => {
            connection.set_principal(principal);
            server_message
        }
        SaslReply::Failed { delay, .. } => {
            sleep(delay).await;
            return HandlerOutcome::Close;
        }
        SaslReply::IllegalState => return HandlerOutcome::Close,
    };
    let mut length = BytesMut::with_capacity(4);
    length.put_u32(u32::try_from(server_message.len()).unwrap_or(u32::MAX));
    HandlerOutcome::Respond(vec![length.freeze(), server_message.into()])
}
