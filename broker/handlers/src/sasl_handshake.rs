//! SaslHandshake: selects the mechanism for authentication or re-authentication (KIP-43, KIP-368).
//!
//! After a v1 handshake, SASL messages travel in SaslAuthenticate (KIP-152). After a v0 handshake, they are raw frames.

use access::authn::HandshakeOutcome;
use cluster::PEER_CLIENT_ID_PREFIX;
use context::{Context, HandlerOutcome};
use protocol::ErrorCode;
use protocol::messages::{SaslHandshakeRequest, SaslHandshakeResponse};
use tokio::time::sleep;

/// Returns the enabled mechanisms. Closes the connection if the requested one is not among them.
pub(crate) async fn handle(context: Context, request: SaslHandshakeRequest) -> HandlerOutcome<SaslHandshakeResponse> {
    let Some(session) = &context.connection.session else {
        let reason = "the client requested SASL, but this listener has no SASL: set security.protocol to PLAINTEXT \
                      or SSL in the client, or map the listener to SASL_PLAINTEXT or SASL_SSL in \
                      listener.security.protocol.map";
        context.connection.authenticator.record_failure(context.connection.peer, reason);
        return HandlerOutcome::Respond(response(ErrorCode::ILLEGAL_SASL_STATE, Vec::new()));
    };
    let is_peer = context.client_id.starts_with(PEER_CLIENT_ID_PREFIX);
    match session.handshake(&request.mechanism, context.version, is_peer) {
        HandshakeOutcome::Accepted => HandlerOutcome::Respond(response(ErrorCode::NONE, session.mechanisms())),
        HandshakeOutcome::IllegalState => HandlerOutcome::Respond(response(ErrorCode::ILLEGAL_SASL_STATE, Vec::new())),
        HandshakeOutcome::Unsupported(delay) => {
            sleep(delay).await;
            HandlerOutcome::RespondAndClose(response(ErrorCode::UNSUPPORTED_SASL_MECHANISM, session.mechanisms()))
        }
    }
}

fn response(error_code: ErrorCode, mechanisms: Vec<String>) -> SaslHandshakeResponse {
    SaslHandshakeResponse { error_code, mechanisms }
}
