//! Logging in: what is said on a connection before anything else, and again before a session ends (KIP-152, KIP-368).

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

/// The version in which to ask for versions; what came later says nothing to us.
const NEWEST_API_VERSIONS: i16 = 3;
/// Of SaslHandshake, from which on the mechanism's bytes have Kafka's framing.
const FRAMED: i16 = 1;
/// How often a mechanism may speak. The longest, SCRAM, is done after two.
const STEPS_MAX: usize = 8;
/// The longest answer taken from whom we do not know yet, bytes.
const ANSWER_MAX_BYTES: usize = 1 << 20;

/// A connection on which nobody else speaks.
pub(crate) trait Asks {
    fn address(&self) -> &str;

    /// Sends a request and waits for its answer.
    fn ask<R: Request + Sync>(
        &mut self,
        request: &R,
        version: i16,
    ) -> impl Future<Output = Result<R::Response, ClientError>> + Send;
}

/// Logs in, if `security` says so; answers how long the session lasts, if it ends. `version` is that of SaslAuthenticate.
pub(crate) async fn log_in(
    asks: &mut impl Asks,
    security: &Arc<ClientSecurity>,
    version: i16,
) -> Result<Option<Duration>, ClientError> {
    let Some(mechanism) = security.login.as_ref().map(|login| login.mechanism().name()) else { return Ok(None) };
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
        code => return Err(refused(asks, code.sentence().into())),
    }
    let own = Arc::clone(security);
    let begin = move || own.login.as_ref().ok_or("no SASL credentials are configured")?.begin(now_unix_ms());
    let (mut exchange, mut message) = aside(begin).await.map_err(|reason| refused(asks, reason))?;
    for _ in 0..STEPS_MAX {
        let answer = asks.ask(&SaslAuthenticateRequest { auth_bytes: Bytes::from(message) }, version).await?;
        if answer.error_code.is_error() {
            return Err(refused(asks, answer.error_message.unwrap_or_else(|| answer.error_code.sentence().into())));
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

/// Does what takes milliseconds, or asks somebody over the network, where it holds nobody up.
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

/// The body of an answer as a message.
pub(crate) fn decode<R: Request>(address: &str, version: i16, body: Bytes) -> Result<R::Response, ClientError> {
    let mut decoder = Decoder::new(body);
    let unreadable = |source| ClientError::Decode { address: address.into(), source };
    frame::skip_response_header(R::KEY, version, &mut decoder).map_err(unreadable)?;
    R::Response::decode(&mut decoder, version).map_err(unreadable)
}

/// A connection that nobody uses yet: one request at a time.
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

    /// Learns which versions are served there.
    pub(crate) async fn negotiate(&mut self) -> Result<Versions, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: "ottla".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
        };
        let answer = match self.ask(&request, NEWEST_API_VERSIONS).await {
            Ok(answer) if answer.error_code != ErrorCode::UNSUPPORTED_VERSION => answer,
            // A broker that does not know the version says so in version 0, whatever was asked (KIP-511).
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
        match security.login {
            Some(_) => log_in(self, security, version(self.address, versions)?).await,
            None => Ok(None),
        }
    }

    /// The socket, and the number of the next request.
    pub(crate) fn into_socket(self) -> (Socket, i32) {
        (self.socket, self.next_id)
    }
}

/// In which version to log in.
///
/// # Errors
/// When the broker is older than that.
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
