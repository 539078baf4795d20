//! SaslAuthenticate: carries the SASL exchange until it succeeds or fails (KIP-152).
//!
//! v1 adds the session lifetime (KIP-368).

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use protocol::ErrorCode;
use protocol::messages::{SaslAuthenticateRequest, SaslAuthenticateResponse};
use tokio::time::sleep;

use crate::context::{ConnectionInfo, Context, Later};
use crate::login::Reply;

/// The first version that returns the session lifetime.
const FIRST_LIFETIME_VERSION: i16 = 1;

/// Passes a message to the negotiated mechanism.
pub(crate) async fn handle(context: Context, request: SaslAuthenticateRequest) -> Later<SaslAuthenticateResponse> {
    let connection = &context.connection;
    let Some(session) = &connection.session else { return Later::Now(illegal()) };
    match session.hear(request.auth_bytes, context.version >= FIRST_LIFETIME_VERSION).await {
        Reply::Challenge(challenge) => {
            Later::Now(SaslAuthenticateResponse { auth_bytes: challenge.into(), ..Default::default() })
        }
        Reply::LoggedIn { answer, principal, lifetime_ms } => {
            connection.is_of(principal);
            let auth_bytes = answer.into();
            Later::Now(SaslAuthenticateResponse { auth_bytes, session_lifetime_ms: lifetime_ms, ..Default::default() })
        }
        Reply::Refused { told, wait } => {
            sleep(wait).await;
            Later::Last(refusal(ErrorCode::SASL_AUTHENTICATION_FAILED, told))
        }
        Reply::Illegal if connection.is_stranger() => Later::Last(illegal()),
        Reply::Illegal => Later::Now(illegal()),
    }
}

fn illegal() -> SaslAuthenticateResponse {
    let message = "SaslAuthenticate request received without a SaslHandshake request before it";
    refusal(ErrorCode::ILLEGAL_SASL_STATE, message.to_owned())
}

fn refusal(error_code: ErrorCode, message: String) -> SaslAuthenticateResponse {
    SaslAuthenticateResponse { error_code, error_message: Some(message), ..Default::default() }
}

/// Handles a raw SASL frame from a client that predates KIP-152. On failure the connection closes without an error
/// message.
pub(crate) async fn handle_bare(connection: Arc<ConnectionInfo>, message: Bytes) -> Later<Vec<Bytes>> {
    let Some(session) = &connection.session else { return Later::Close };
    let answer = match session.hear(message, false).await {
        Reply::Challenge(challenge) => challenge,
        Reply::LoggedIn { answer, principal, .. } => {
            connection.is_of(principal);
            answer
        }
        Reply::Refused { wait, .. } => {
            sleep(wait).await;
            return Later::Close;
        }
        Reply::Illegal => return Later::Close,
    };
    let mut length = BytesMut::with_capacity(4);
    length.put_u32(u32::try_from(answer.len()).unwrap_or(u32::MAX));
    Later::Now(vec![length.freeze(), answer.into()])
}
