//! Connection setup: version negotiation, SASL authentication and re-authentication (KIP-152, KIP-368).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use protocol::ErrorCode;
use protocol::api::{Message, Request};
use protocol::frame;
use protocol::messages::{ApiVersionsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use protocol::wire::Decoder;
use security::ClientSecurity;
use tokio::time::timeout;

use crate::ClientError;
use crate::api_versions::Versions;
use crate::clock::now_ms;
use crate::error::CONNECTION_CLOSED;
use crate::socket::{RESPONSE_TIMEOUT, Socket, socket_error};

/// The ApiVersions version to send. Later versions add nothing that this client uses.
const API_VERSIONS_VERSION: i16 = 3;
/// The first SaslHandshake version with which SASL tokens are wrapped in SaslAuthenticate requests.
const FRAMED_HANDSHAKE_VERSION: i16 = 1;
/// The maximum number of SASL round trips. SCRAM, the longest mechanism, needs two.
const SASL_STEPS_MAX: usize = 8;
/// The maximum response size in bytes during connection setup.
const RESPONSE_MAX_BYTES: usize = 1 << 20;

/// Exclusive request/response access to a connection.
pub(crate) trait RoundTrip {
    fn address(&self) -> &str;

    /// Sends a request and waits for the response.
    fn round_trip<R: Request + Sync>(
        &mut self,
        request: &R,
        version: i16,
    ) -> impl Future<Output = Result<R::Response, ClientError>> + Send;
}

/// Authenticates if `security` has SASL credentials. Returns the session lifetime, if limited. `version` is the
/// SaslAuthenticate version.
pub(crate) async fn authenticate(
    transport: &mut impl RoundTrip,
    security: &Arc<ClientSecurity>,
    version: i16,
) -> Result<Option<Duration>, ClientError> {
    let Some(mechanism) = security.sasl.as_ref().map(|sasl| sasl.mechanism().name()) else { return Ok(None) };
    let handshake = SaslHandshakeRequest { mechanism: mechanism.into() };
    let response = transport.round_trip(&handshake, FRAMED_HANDSHAKE_VERSION).await?;
    let enabled = response.mechanisms.join(", ");
    match response.error_code {
        ErrorCode::NONE => {}
        ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
            let reason = format!(
                "Client SASL mechanism '{mechanism}' not enabled in the server, enabled mechanisms are [{enabled}]"
            );
            return Err(authentication_error(transport, reason));
        }
        ErrorCode::ILLEGAL_SASL_STATE => {
            let reason = format!(
                "Unexpected handshake request with client mechanism {mechanism}, enabled mechanisms are [{enabled}]"
            );
            return Err(authentication_error(transport, reason));
        }
        code => return Err(authentication_error(transport, code.default_message().into())),
    }
    let task_security = Arc::clone(security);
    let start = move || task_security.sasl.as_ref().ok_or("no SASL credentials are configured")?.start(now_ms());
    let (mut exchange, mut message) =
        run_blocking(start).await.map_err(|reason| authentication_error(transport, reason))?;
    for _ in 0..SASL_STEPS_MAX {
        let response =
            transport.round_trip(&SaslAuthenticateRequest { auth_bytes: Bytes::from(message) }, version).await?;
        if response.error_code.is_error() {
            return Err(authentication_error(
                transport,
                response.error_message.unwrap_or_else(|| response.error_code.default_message().into()),
            ));
        }
        let lifetime_ms = u64::try_from(response.session_lifetime_ms).unwrap_or(0);
        let next = move || exchange.next(&response.auth_bytes).map(|next| (exchange, next));
        match run_blocking(next).await.map_err(|reason| authentication_error(transport, reason))? {
            (resumed, Some(next)) => (exchange, message) = (resumed, next),
            (_, None) => return Ok((lifetime_ms > 0).then(|| Duration::from_millis(lifetime_ms))),
        }
    }
    Err(authentication_error(transport, format!("the {mechanism} exchange did not complete")))
}

/// Runs CPU-heavy or network-bound work on the blocking thread pool.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|_| Err("authentication was cancelled".into()))
}

fn authentication_error(transport: &impl RoundTrip, reason: String) -> ClientError {
    ClientError::Login { address: transport.address().into(), reason }
}

/// Decodes a response frame.
pub(crate) fn decode<R: Request>(address: &str, version: i16, body: Bytes) -> Result<R::Response, ClientError> {
    let mut decoder = Decoder::new(body);
    let decode_error = |source| ClientError::Decode { address: address.into(), source };
    frame::skip_response_header(R::KEY, version, &mut decoder).map_err(decode_error)?;
    R::Response::decode(&mut decoder, version).map_err(decode_error)
}

impl Socket {
    /// Connects to `host:port` and authenticates as configured in `security`. Also returns the SASL session lifetime,
    /// if limited.
    pub async fn open(
        address: &str,
        client_id: &str,
        security: &Arc<ClientSecurity>,
    ) -> Result<(Socket, Option<Duration>), ClientError> {
        let socket = Socket::connect(address, security).await?;
        if security.tls.is_none() && security.sasl.is_none() {
            return Ok((socket, None));
        }
        let mut setup = ConnectionSetup::new(socket, address, client_id);
        // Send a request even without SASL: only a response confirms that the broker accepted the TLS client
        // certificate.
        let versions = setup.negotiate().await?;
        let session = setup.authenticate(security, &versions).await?;
        Ok((setup.into_socket().0, session))
    }
}

/// A connection during setup, with one request in flight at a time.
pub(crate) struct ConnectionSetup<'a> {
    socket: Socket,
    address: &'a str,
    client_id: &'a str,
    next_correlation_id: i32,
}

impl<'a> ConnectionSetup<'a> {
    pub(crate) fn new(socket: Socket, address: &'a str, client_id: &'a str) -> ConnectionSetup<'a> {
        ConnectionSetup { socket, address, client_id, next_correlation_id: 0 }
    }

    /// Fetches the API versions that the broker supports.
    pub(crate) async fn negotiate(&mut self) -> Result<Versions, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: "ottla".into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
            ..Default::default()
        };
        let response = match self.round_trip(&request, API_VERSIONS_VERSION).await {
            Ok(response) if response.error_code != ErrorCode::UNSUPPORTED_VERSION => response,
            // A broker that does not support the requested version responds in version 0 (KIP-511).
            Ok(_) | Err(ClientError::Decode { .. }) => self.round_trip(&request, 0).await?,
            Err(failure) => return Err(failure),
        };
        ClientError::check("ApiVersions", response.error_code, None)?;
        Ok(Versions::from_response(&response))
    }

    pub(crate) async fn authenticate(
        &mut self,
        security: &Arc<ClientSecurity>,
        versions: &Versions,
    ) -> Result<Option<Duration>, ClientError> {
        match security.sasl {
            Some(_) => authenticate(self, security, version(self.address, versions)?).await,
            None => Ok(None),
        }
    }

    /// Returns the socket and the next correlation id.
    pub(crate) fn into_socket(self) -> (Socket, i32) {
        (self.socket, self.next_correlation_id)
    }
}

/// Returns the SaslAuthenticate version to use. Fails if the broker is too old to support that API.
pub(crate) fn version(address: &str, versions: &Versions) -> Result<i16, ClientError> {
    let api = SaslAuthenticateRequest::NAME;
    versions
        .up_to::<SaslAuthenticateRequest>(i16::MAX)
        .ok_or_else(|| ClientError::Unsupported { address: address.into(), api })
}

impl RoundTrip for ConnectionSetup<'_> {
    fn address(&self) -> &str {
        self.address
    }

    async fn round_trip<R: Request + Sync>(&mut self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        let id = self.next_correlation_id;
        self.next_correlation_id = id.wrapping_add(1);
        let frame = frame::encode_request(request, version, id, Some(self.client_id)).concat();
        let no_response = |reason| ClientError::NoAnswer { address: self.address.into(), reason };
        let response = match timeout(RESPONSE_TIMEOUT, self.socket.exchange(&frame, RESPONSE_MAX_BYTES)).await {
            Ok(Ok(response)) => response,
            Ok(Err(error)) => {
                return Err(match socket_error(self.address, error) {
                    ClientError::Io { source, .. } if source.kind() == io::ErrorKind::InvalidData => {
                        no_response("the response is not in the Kafka protocol")
                    }
                    ClientError::Io { .. } => no_response(CONNECTION_CLOSED),
                    other => other,
                });
            }
            Err(_) => return Err(no_response("the request timed out")),
        };
        if response.first_chunk::<4>().is_none_or(|found| i32::from_be_bytes(*found) != id) {
            return Err(no_response("the response does not match the request"));
        }
        decode::<R>(self.address, version, Bytes::from(response))
    }
}
