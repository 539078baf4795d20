//! Connection setup: version negotiation, SASL authentication and re-authentication (KIP-152, KIP-368).

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame;
use protocol::messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use protocol::wire::Decoder;
use security::ClientSecurity;
use tokio::time::timeout;

use crate::ClientError;
use crate::connection::ANSWER_TIMEOUT;
use crate::socket::{Socket, broken};
use crate::versions::Versions;

/// The ApiVersions version to send. Later versions add nothing that this client uses.
const NEWEST_API_VERSIONS: i16 = 3;
/// The first SaslHandshake version with which SASL tokens are wrapped in SaslAuthenticate requests.
const FRAMED: i16 = 1;
/// The maximum number of SASL round trips. SCRAM, the longest mechanism, needs two.
const STEPS_MAX: usize = 8;
/// The maximum response size in bytes during connection setup.
const ANSWER_MAX_BYTES: usize = 1 << 20;

/// Exclusive request/response access to a connection.
pub(crate) trait Asks {
    fn address(&self) -> &str;

    /// Sends a request and waits for the response.
    fn ask<R: Request + Sync>(
        &mut self,
        request: &R,
        version: i16,
    ) -> impl Future<Output = Result<R::Response, ClientError>> + Send;
}

/// Authenticates if `security` has SASL credentials. Returns the session lifetime, if limited. `version` is the
/// SaslAuthenticate version.
pub(crate) async fn log_in(
    asks: &mut impl Asks,
    security: &Arc<ClientSecurity>,
    version: i16,
) -> Result<Option<Duration>, ClientError> {
    let Some(mechanism) = security.sasl.as_ref().map(|login| login.mechanism().name()) else { return Ok(None) };
    let handshake = SaslHandshakeRequest { mechanism: mechanism.into() };
    let answer = asks.ask(&handshake, FRAMED).await?;
    let enabled = answer.mechanisms.join(", ");
    match answer.error_code {
        ErrorCode::NONE => {}
        ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
            let reason = format!(
                "Client SASL mechanism '{mechanism}' not enabled in the server, enabled mechanisms are [{enabled}]"
            );
            return Err(refused(asks, reason));
        }
        ErrorCode::ILLEGAL_SASL_STATE => {
            let reason = format!(
                "Unexpected handshake request with client mechanism {mechanism}, enabled mechanisms are [{enabled}]"
            );
            return Err(refused(asks, reason));
        }
        code => return Err(refused(asks, code.default_message().into())),
    }
    let own = Arc::clone(security);
    let begin = move || own.sasl.as_ref().ok_or("no SASL credentials are configured")?.start(now_unix_ms());
    let (mut exchange, mut message) = aside(begin).await.map_err(|reason| refused(asks, reason))?;
    for _ in 0..STEPS_MAX {
        let answer = asks.ask(&SaslAuthenticateRequest { auth_bytes: Bytes::from(message) }, version).await?;
        if answer.error_code.is_error() {
            return Err(refused(
                asks,
                answer.error_message.unwrap_or_else(|| answer.error_code.default_message().into()),
            ));
        }
        let lifetime_ms = u64::try_from(answer.session_lifetime_ms).unwrap_or(0);
        let next = move || exchange.next(&answer.auth_bytes).map(|next| (exchange, next));
        match aside(next).await.map_err(|reason| refused(asks, reason))? {
            (same, Some(next)) => (exchange, message) = (same, next),
            (_, None) => return Ok((lifetime_ms > 0).then(|| Duration::from_millis(lifetime_ms))),
        }
    }
    Err(refused(asks, format!("the {mechanism} exchange did not complete")))
}

/// Runs CPU-heavy or network-bound work on the blocking thread pool.
async fn aside<T: Send + 'static>(work: impl FnOnce() -> Result<T, String> + Send + 'static) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|_| Err("authentication was cancelled".into()))
}

fn now_unix_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

fn refused(asks: &impl Asks, reason: String) -> ClientError {
    ClientError::Login { address: asks.address().into(), reason }
}

/// Decodes a response frame.
pub(crate) fn decode<R: Request>(address: &str, version: i16, body: Bytes) -> Result<R::Response, ClientError> {
    let mut decoder = Decoder::new(body);
    let unreadable = |source| ClientError::Decode { address: address.into(), source };
    frame::skip_response_header(R::KEY, version, &mut decoder).map_err(unreadable)?;
    R::Response::decode(&mut decoder, version).map_err(unreadable)
}

/// A connection during setup, with one request in flight at a time.
pub(crate) struct Opening<'a> {
    socket: Socket,
    address: &'a str,
    client_id: &'a str,
    next_id: i32,
}

impl<'a> Opening<'a> {
    pub(crate) fn new(socket: Socket, address: &'a str, client_id: &'a str) -> Opening<'a> {
        Opening { socket, address, client_id, next_id: 0 }
    }

    /// Fetches the API versions that the broker supports.
    pub(crate) async fn negotiate(&mut self) -> Result<Versions, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: "ottla".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
        };
        let answer = match self.ask(&request, NEWEST_API_VERSIONS).await {
            Ok(answer) if answer.error_code != ErrorCode::UNSUPPORTED_VERSION => answer,
            // A broker that does not support the requested version responds in version 0 (KIP-511).
            Ok(_) | Err(ClientError::Decode { .. }) => self.ask(&request, 0).await?,
            Err(failure) => return Err(failure),
        };
        ClientError::check("ApiVersions", answer.error_code, None)?;
        Ok(Versions::of(&answer))
    }

    pub(crate) async fn log_in(
        &mut self,
        security: &Arc<ClientSecurity>,
        versions: &Versions,
    ) -> Result<Option<Duration>, ClientError> {
        match security.sasl {
            Some(_) => log_in(self, security, version(self.address, versions)?).await,
            None => Ok(None),
        }
    }

    /// Returns the socket and the next correlation id.
    pub(crate) fn into_socket(self) -> (Socket, i32) {
        (self.socket, self.next_id)
    }
}

/// Returns the SaslAuthenticate version to use. Fails if the broker is too old to support that API.
pub(crate) fn version(address: &str, versions: &Versions) -> Result<i16, ClientError> {
    let api = SaslAuthenticateRequest::NAME;
    versions
        .up_to::<SaslAuthenticateRequest>(i16::MAX)
        .ok_or_else(|| ClientError::Unsupported { address: address.into(), api })
}

impl Asks for Opening<'_> {
    fn address(&self) -> &str {
        self.address
    }

    async fn ask<R: Request + Sync>(&mut self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        let id = self.next_id;
        self.next_id = id.wrapping_add(1);
        let frame = frame::encode_request(request, version, id, Some(self.client_id)).concat();
        let silent = |reason| ClientError::NoAnswer { address: self.address.into(), reason };
        let answer = match timeout(ANSWER_TIMEOUT, self.socket.exchange(&frame, ANSWER_MAX_BYTES)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => {
                return Err(match broken(self.address, error) {
                    ClientError::Io { source, .. } if source.kind() == io::ErrorKind::InvalidData => {
                        silent("the response is not in the Kafka protocol")
                    }
                    ClientError::Io { .. } => silent("it closed the connection; check the broker log"),
                    other => other,
                });
            }
            Err(_) => return Err(silent("the request timed out")),
        };
        if answer.first_chunk::<4>().is_none_or(|found| i32::from_be_bytes(*found) != id) {
            return Err(silent("the response does not match the request"));
        }
        decode::<R>(self.address, version, Bytes::from(answer))
    }
}
