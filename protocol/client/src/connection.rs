//! A pipelined connection to one broker.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use protocol::api::Request;
use protocol::frame;
use security::ClientSecurity;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{Mutex as AsyncMutex, oneshot};
use tokio::time::{Instant, timeout};

use crate::ClientError;
use crate::api_versions::Versions;
use crate::connection_setup::{self, ConnectionSetup, RoundTrip};
use crate::error::CONNECTION_CLOSED;
use crate::socket::{RESPONSE_TIMEOUT, Socket, SocketReader, SocketWriter, socket_error};

/// The maximum response size in bytes, as in Kafka's clients.
const RESPONSE_MAX_BYTES: usize = 100 << 20;
/// The minimum time between authentications, because the broker rejects clients that re-authenticate more than once per
/// second.
const REAUTH_MIN_INTERVAL: Duration = Duration::from_secs(1);

/// An open connection. Several tasks may send requests concurrently; responses are matched by correlation id.
pub struct Connection {
    send_half: Arc<SendHalf>,
    versions: Versions,
    security: Arc<ClientSecurity>,
    reader: tokio::task::JoinHandle<()>,
}

/// The sending side of a connection, shared with the re-authentication task.
struct SendHalf {
    address: String,
    client_id: String,
    writer: AsyncMutex<Writer>,
    pending: Arc<PendingRequests>,
}

struct Writer {
    stream: SocketWriter,
    next_correlation_id: i32,
    session: Option<SaslSession>,
}

/// A SASL session with a limited lifetime.
struct SaslSession {
    /// The first request after this time triggers re-authentication. Once the session has expired, the broker accepts
    /// only re-authentication requests.
    reauth_at: Instant,
    /// The time until which the broker may hold a long poll that is already sent. Later responses wait behind it.
    long_poll_until: Instant,
}

impl SaslSession {
    /// Creates a session that starts now.
    fn with_lifetime(lifetime: Duration) -> SaslSession {
        let now = Instant::now();
        SaslSession { reauth_at: now + (lifetime / 100 * 85).max(REAUTH_MIN_INTERVAL), long_poll_until: now }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.close();
    }
}

impl Connection {
    /// Connects to `host:port` in plaintext and negotiates API versions. Fails if the peer does not speak the Kafka
    /// protocol.
    pub fn connect<'a>(address: &'a str, client_id: &'a str) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move { Connection::connect_as(address, client_id, &ClientSecurity::plaintext()).await })
    }

    /// Like [`Connection::connect`], with the TLS and SASL settings in `security`. The connection re-authenticates
    /// before its session expires.
    ///
    /// # Errors
    /// [`ClientError::Tls`] or [`ClientError::Login`] if either side fails to authenticate the other.
    pub fn connect_as<'a>(
        address: &'a str,
        client_id: &'a str,
        security: &'a Arc<ClientSecurity>,
    ) -> BoxFuture<'a, Result<Connection, ClientError>> {
        Box::pin(async move {
            let socket = Socket::connect(address, security).await?;
            let mut setup = ConnectionSetup::new(socket, address, client_id);
            let versions = setup.negotiate().await?;
            let lifetime = setup.authenticate(security, &versions).await?;
            let (socket, next_correlation_id) = setup.into_socket();
            let (read, stream) = socket.into_halves();
            let pending = Arc::new(PendingRequests::new());
            let reader = match read {
                SocketReader::Plain(read) => tokio::spawn(read_responses(read, Arc::clone(&pending))),
                SocketReader::Tls(read) => tokio::spawn(read_responses(read, Arc::clone(&pending))),
            };
            let writer = Writer { stream, next_correlation_id, session: lifetime.map(SaslSession::with_lifetime) };
            let send_half = SendHalf {
                address: address.into(),
                client_id: client_id.into(),
                writer: AsyncMutex::new(writer),
                pending,
            };
            Ok(Connection { send_half: Arc::new(send_half), versions, security: Arc::clone(security), reader })
        })
    }

    /// The broker's address.
    pub fn address(&self) -> &str {
        &self.send_half.address
    }

    /// Whether requests can still be sent. A closed connection never reconnects.
    pub fn is_open(&self) -> bool {
        self.send_half.pending.is_open()
    }

    /// Lowers the size of the largest response that is read. A larger one closes the connection.
    pub fn limit_responses(&self, max_bytes: usize) {
        self.send_half.pending.response_max_bytes.fetch_min(max_bytes, Ordering::Relaxed);
    }

    /// Whether a response above that limit has closed the connection.
    pub fn has_exceeded_limit(&self) -> bool {
        self.send_half.pending.has_exceeded_limit.load(Ordering::Acquire)
    }

    /// Returns the highest version of an API that both sides support.
    pub fn version_of<R: Request>(&self) -> Option<i16> {
        self.version_up_to::<R>(i16::MAX).ok()
    }

    /// Returns the highest version of an API, up to `newest`, that both sides support.
    ///
    /// # Errors
    /// [`ClientError::Unsupported`] if there is no such version.
    pub fn version_up_to<R: Request>(&self, newest: i16) -> Result<i16, ClientError> {
        let unsupported = || ClientError::Unsupported { address: self.send_half.address.clone(), api: R::NAME };
        self.versions.up_to::<R>(newest).ok_or_else(unsupported)
    }

    /// Sends a request in the highest version that both sides support. The caller must check the error codes in the
    /// response.
    pub async fn send<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.send_version(request, self.version_up_to::<R>(i16::MAX)?).await
    }

    /// Sends a request in the given version, even if the broker does not advertise that version.
    pub async fn send_version<R: Request>(&self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        self.send_long_poll(request, version, Duration::ZERO).await
    }

    /// Sends a request, such as Fetch or JoinGroup, that the broker may hold for up to `max_wait` before responding.
    pub async fn send_long_poll<R: Request>(
        &self,
        request: &R,
        version: i16,
        max_wait: Duration,
    ) -> Result<R::Response, ClientError> {
        self.send_pipelined(request, version, max_wait).await?.await
    }

    /// Writes a request and returns a future for the response, so that the caller can pipeline requests.
    pub async fn send_pipelined<R: Request>(
        &self,
        request: &R,
        version: i16,
        max_wait: Duration,
    ) -> Result<impl Future<Output = Result<R::Response, ClientError>> + Send + use<'_, R>, ClientError> {
        let (sender, receiver) = oneshot::channel();
        self.write(request, version, max_wait, Some(sender)).await?;
        Ok(self.await_response::<R>(receiver, version, max_wait))
    }

    async fn await_response<R: Request>(
        &self,
        receiver: oneshot::Receiver<Bytes>,
        version: i16,
        max_wait: Duration,
    ) -> Result<R::Response, ClientError> {
        let Ok(response) = timeout(RESPONSE_TIMEOUT.saturating_add(max_wait), receiver).await else {
            // Close the connection: responses arrive in order, so all later requests are blocked too.
            self.close();
            return Err(self.send_half.no_response("the request timed out"));
        };
        let body = response.map_err(|_| self.send_half.no_response(CONNECTION_CLOSED))?;
        connection_setup::decode::<R>(&self.send_half.address, version, body)
    }

    /// Sends a request that has no response (Produce with acks=0).
    pub async fn send_without_response<R: Request>(&self, request: &R, version: i16) -> Result<(), ClientError> {
        self.write(request, version, Duration::ZERO, None).await
    }

    async fn write<R: Request>(
        &self,
        request: &R,
        version: i16,
        max_wait: Duration,
        sender: Option<oneshot::Sender<Bytes>>,
    ) -> Result<(), ClientError> {
        let mut writer = self.send_half.writer.lock().await;
        if writer.session.as_ref().is_some_and(|session| Instant::now() >= session.reauth_at) {
            drop(writer);
            self.reauthenticate().await?;
            writer = self.send_half.writer.lock().await;
        }
        if let Some(session) = &mut writer.session {
            session.long_poll_until = session.long_poll_until.max(Instant::now() + max_wait);
        }
        self.send_half.write(&mut writer, request, version, sender).await
    }

    /// Re-authenticates. In-flight requests continue; new requests wait.
    async fn reauthenticate(&self) -> Result<(), ClientError> {
        let (send_half, security) = (Arc::clone(&self.send_half), Arc::clone(&self.security));
        let version = connection_setup::version(&send_half.address, &self.versions)?;
        // Authenticate in a separate task, so that cancelling the caller cannot interrupt the SASL exchange.
        let task = tokio::spawn(async move {
            let mut writer = send_half.writer.lock().await;
            let is_due = writer.session.as_ref().is_some_and(|session| Instant::now() >= session.reauth_at);
            if !is_due {
                return Ok::<(), ClientError>(());
            }
            let result = connection_setup::authenticate(
                &mut ReauthTransport { send_half: &send_half, writer: &mut writer },
                &security,
                version,
            )
            .await;
            if result.is_err() {
                send_half.pending.close();
            }
            writer.session = result?.map(SaslSession::with_lifetime);
            Ok(())
        });
        task.await.unwrap_or_else(|_| Err(self.send_half.no_response("the connection is closed")))
    }

    fn close(&self) {
        self.send_half.pending.close();
        self.reader.abort();
    }
}

impl SendHalf {
    async fn write<R: Request>(
        &self,
        writer: &mut Writer,
        request: &R,
        version: i16,
        sender: Option<oneshot::Sender<Bytes>>,
    ) -> Result<(), ClientError> {
        let id = writer.next_correlation_id;
        writer.next_correlation_id = id.wrapping_add(1);
        if !self.pending.register(id, sender) {
            return Err(self.no_response("the connection is closed"));
        }
        let mut guard = PartialWriteGuard { pending: &self.pending, is_complete: false };
        for chunk in frame::encode_request(request, version, id, Some(&self.client_id)) {
            writer.stream.write_all(&chunk).await.map_err(|error| socket_error(&self.address, error))?;
        }
        writer.stream.flush().await.map_err(|error| socket_error(&self.address, error))?;
        guard.is_complete = true;
        Ok(())
    }

    fn no_response(&self, reason: &'static str) -> ClientError {
        ClientError::NoAnswer { address: self.address.clone(), reason }
    }
}

/// An established connection whose write lock is held for re-authentication.
struct ReauthTransport<'a> {
    send_half: &'a SendHalf,
    writer: &'a mut Writer,
}

impl RoundTrip for ReauthTransport<'_> {
    fn address(&self) -> &str {
        &self.send_half.address
    }

    async fn round_trip<R: Request + Sync>(&mut self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        let (sender, receiver) = oneshot::channel();
        self.send_half.write(self.writer, request, version, Some(sender)).await?;
        let max_wait = self.writer.session.as_ref().map(|session| session.long_poll_until);
        let max_wait = max_wait.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()));
        let response = timeout(RESPONSE_TIMEOUT.saturating_add(max_wait), receiver).await;
        let response = response.map_err(|_| self.send_half.no_response("the request timed out"))?;
        let body = response.map_err(|_| self.send_half.no_response(CONNECTION_CLOSED))?;
        connection_setup::decode::<R>(&self.send_half.address, version, body)
    }
}

/// Closes the connection if an error or cancellation leaves a request partly written, because a partial frame corrupts
/// the stream.
struct PartialWriteGuard<'a> {
    pending: &'a PendingRequests,
    is_complete: bool,
}

impl Drop for PartialWriteGuard<'_> {
    fn drop(&mut self) {
        if !self.is_complete {
            self.pending.close();
        }
    }
}

/// What the sending side shares with the task that reads responses.
struct PendingRequests {
    /// By correlation id; `None` once the connection is closed.
    senders: Mutex<Option<HashMap<i32, oneshot::Sender<Bytes>>>>,
    response_max_bytes: AtomicUsize,
    has_exceeded_limit: AtomicBool,
}

impl PendingRequests {
    fn new() -> PendingRequests {
        let senders = Mutex::new(Some(HashMap::new()));
        PendingRequests { senders, response_max_bytes: RESPONSE_MAX_BYTES.into(), has_exceeded_limit: false.into() }
    }

    fn with<T>(&self, work: impl FnOnce(&mut Option<HashMap<i32, oneshot::Sender<Bytes>>>) -> T) -> T {
        work(&mut self.senders.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn is_open(&self) -> bool {
        self.with(|pending| pending.is_some())
    }

    /// Registers a pending request. Returns false if the connection is closed. Otherwise `sender` eventually delivers
    /// the response, or is dropped when the connection closes.
    fn register(&self, id: i32, sender: Option<oneshot::Sender<Bytes>>) -> bool {
        self.with(|pending| {
            let Some(pending) = pending else { return false };
            pending.extend(sender.map(|sender| (id, sender)));
            true
        })
    }

    fn complete(&self, id: i32, frame: Bytes) {
        let sender = self.with(|pending| pending.as_mut().and_then(|pending| pending.remove(&id)));
        if let Some(sender) = sender {
            // Ignore a failed send: the task that waited for this response may have been cancelled.
            let _ = sender.send(frame);
        }
    }

    /// Fails all pending requests by dropping their senders.
    fn close(&self) {
        self.with(|pending| *pending = None);
    }
}

/// Dispatches responses to the pending requests until the connection closes.
async fn read_responses(mut stream: impl AsyncRead + Unpin, pending: Arc<PendingRequests>) {
    while let Ok(size) = stream.read_i32().await {
        let Ok(size) = usize::try_from(size) else { break };
        if !(4..=pending.response_max_bytes.load(Ordering::Relaxed)).contains(&size) {
            pending.has_exceeded_limit.store(size >= 4, Ordering::Release);
            break;
        }
        let Some(buffer) = read_frame(&mut stream, size).await else { break };
        let id = i32::from_be_bytes([buffer[0], buffer[1], buffer[2], buffer[3]]);
        pending.complete(id, Bytes::from(buffer));
    }
    pending.close();
}

/// Reads exactly `size_bytes`. Returns `None` if the connection fails or closes first.
async fn read_frame(stream: impl AsyncRead + Unpin, size_bytes: usize) -> Option<Vec<u8>> {
    // Do not zero the buffer: jemalloc would discard its pages, and faulting them in again costs more than the read.
    let (mut buffer, mut frame) = (Vec::with_capacity(size_bytes), stream.take(size_bytes as u64));
    while buffer.len() < size_bytes {
        frame.read_buf(&mut buffer).await.ok().filter(|read_bytes| *read_bytes > 0)?;
    }
    Some(buffer)
}
