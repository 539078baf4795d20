//! A pipelined connection to one broker.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use protocol::api::Request;
use protocol::frame;
use security::ClientSecurity;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::{Mutex as AsyncMutex, oneshot};
use tokio::time::{Instant, timeout};

use crate::ClientError;
use crate::login::{self, Asks, Opening};
use crate::socket::{Incoming, Outgoing, Socket, broken};
use crate::versions::Versions;

/// The response timeout, in addition to the time that the broker may hold the request.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum response size in bytes, as in Kafka's clients.
const ANSWER_MAX_BYTES: usize = 100 << 20;
/// The broker rejects clients that re-authenticate more than once per second.
const RENEWAL_MIN: Duration = Duration::from_secs(1);

/// An open connection. Several tasks may send requests concurrently; responses are matched by correlation id.
pub struct Connection {
    line: Arc<Line>,
    versions: Versions,
    security: Arc<ClientSecurity>,
    reader: tokio::task::JoinHandle<()>,
}

/// The sending side of a connection, shared with the re-authentication task.
struct Line {
    address: String,
    client_id: String,
    writer: AsyncMutex<Writer>,
    waiting: Arc<Waiting>,
}

struct Writer {
    stream: Outgoing,
    next_id: i32,
    session: Option<Session>,
}

/// A SASL session with a limited lifetime.
struct Session {
    /// The first request after this time re-authenticates. Once the session expires, the broker accepts no other
    /// requests.
    renew_at: Instant,
    /// The latest time until which the broker may hold a pending request, delaying all later responses.
    parked_until: Instant,
}

impl Session {
    /// Creates a session that starts now.
    fn lasting(lifetime: Duration) -> Session {
        let now = Instant::now();
        Session { renew_at: now + (lifetime / 100 * 85).max(RENEWAL_MIN), parked_until: now }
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
    pub async fn connect(address: &str, client_id: &str) -> Result<Connection, ClientError> {
        Connection::connect_as(address, client_id, &ClientSecurity::plaintext()).await
    }

    /// Like [`Connection::connect`], with the TLS and SASL settings in `security`. The connection re-authenticates
    /// before its session expires.
    ///
    /// # Errors
    /// [`ClientError::Tls`] or [`ClientError::Login`] if either side fails to authenticate the other.
    pub async fn connect_as(
        address: &str,
        client_id: &str,
        security: &Arc<ClientSecurity>,
    ) -> Result<Connection, ClientError> {
        let socket = Socket::connect(address, security).await?;
        let mut opening = Opening::new(socket, address, client_id);
        let versions = opening.negotiate().await?;
        let lifetime = opening.log_in(security, &versions).await?;
        let (socket, next_id) = opening.into_socket();
        let (read, stream) = socket.into_halves();
        let waiting = Arc::new(Waiting::new());
        let reader = match read {
            Incoming::Plain(read) => tokio::spawn(read_answers(read, Arc::clone(&waiting))),
            Incoming::Tls(read) => tokio::spawn(read_answers(read, Arc::clone(&waiting))),
        };
        let writer = Writer { stream, next_id, session: lifetime.map(Session::lasting) };
        let line =
            Line { address: address.into(), client_id: client_id.into(), writer: AsyncMutex::new(writer), waiting };
        Ok(Connection { line: Arc::new(line), versions, security: Arc::clone(security), reader })
    }

    /// The broker's address.
    pub fn address(&self) -> &str {
        &self.line.address
    }

    /// Whether requests can still be sent. A closed connection never reconnects.
    pub fn is_open(&self) -> bool {
        self.line.waiting.is_open()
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
        let unsupported = || ClientError::Unsupported { address: self.line.address.clone(), api: R::NAME };
        self.versions.up_to::<R>(newest).ok_or_else(unsupported)
    }

    /// Sends a request in the highest version that both sides support. The caller must check the error codes in the
    /// response.
    pub async fn send<R: Request>(&self, request: &R) -> Result<R::Response, ClientError> {
        self.send_version(request, self.version_up_to::<R>(i16::MAX)?).await
    }

    /// Sends a request in the given version, even if the broker does not advertise that version.
    pub async fn send_version<R: Request>(&self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        self.send_parked(request, version, Duration::ZERO).await
    }

    /// Sends a request, such as Fetch or JoinGroup, that the broker may hold for up to `parked` before responding.
    pub async fn send_parked<R: Request>(
        &self,
        request: &R,
        version: i16,
        parked: Duration,
    ) -> Result<R::Response, ClientError> {
        self.ask(request, version, parked).await?.await
    }

    /// Writes a request and returns a future for the response, so that the caller can pipeline requests.
    pub async fn ask<R: Request>(
        &self,
        request: &R,
        version: i16,
        parked: Duration,
    ) -> Result<impl Future<Output = Result<R::Response, ClientError>> + Send + use<'_, R>, ClientError> {
        let (sender, receiver) = oneshot::channel();
        self.write(request, version, (parked, Some(sender))).await?;
        Ok(self.answer::<R>(receiver, version, parked))
    }

    async fn answer<R: Request>(
        &self,
        receiver: oneshot::Receiver<Bytes>,
        version: i16,
        parked: Duration,
    ) -> Result<R::Response, ClientError> {
        let Ok(answer) = timeout(ANSWER_TIMEOUT.saturating_add(parked), receiver).await else {
            // Responses arrive in order, so all later requests are blocked too.
            self.close();
            return Err(self.line.no_answer("the request timed out"));
        };
        let body = answer.map_err(|_| self.line.no_answer("it closed the connection; check the broker log"))?;
        login::decode::<R>(&self.line.address, version, body)
    }

    /// Sends a request that has no response (Produce with acks=0).
    pub async fn send_silent<R: Request>(&self, request: &R, version: i16) -> Result<(), ClientError> {
        self.write(request, version, (Duration::ZERO, None)).await
    }

    async fn write<R: Request>(
        &self,
        request: &R,
        version: i16,
        (parked, sender): (Duration, Option<oneshot::Sender<Bytes>>),
    ) -> Result<(), ClientError> {
        let mut writer = self.line.writer.lock().await;
        if writer.session.as_ref().is_some_and(|session| Instant::now() >= session.renew_at) {
            drop(writer);
            self.renew().await?;
            writer = self.line.writer.lock().await;
        }
        if let Some(session) = &mut writer.session {
            session.parked_until = session.parked_until.max(Instant::now() + parked);
        }
        self.line.write(&mut writer, request, version, sender).await
    }

    /// Re-authenticates. In-flight requests continue; new requests wait.
    async fn renew(&self) -> Result<(), ClientError> {
        let (line, security) = (Arc::clone(&self.line), Arc::clone(&self.security));
        let version = login::version(&line.address, &self.versions)?;
        // A separate task, so that cancelling the caller cannot interrupt the SASL exchange.
        let renewal = tokio::spawn(async move {
            let mut writer = line.writer.lock().await;
            let is_due = writer.session.as_ref().is_some_and(|session| Instant::now() >= session.renew_at);
            if !is_due {
                return Ok::<(), ClientError>(());
            }
            let result = login::log_in(&mut Held { line: &line, writer: &mut writer }, &security, version).await;
            if result.is_err() {
                line.waiting.close();
            }
            writer.session = result?.map(Session::lasting);
            Ok(())
        });
        renewal.await.unwrap_or_else(|_| Err(self.line.no_answer("the connection is closed")))
    }

    fn close(&self) {
        self.line.waiting.close();
        self.reader.abort();
    }
}

impl Line {
    async fn write<R: Request>(
        &self,
        writer: &mut Writer,
        request: &R,
        version: i16,
        sender: Option<oneshot::Sender<Bytes>>,
    ) -> Result<(), ClientError> {
        let id = writer.next_id;
        writer.next_id = id.wrapping_add(1);
        if !self.waiting.register(id, sender) {
            return Err(self.no_answer("the connection is closed"));
        }
        let mut whole = WholeOrClosed { waiting: &self.waiting, is_whole: false };
        for chunk in frame::encode_request(request, version, id, Some(&self.client_id)) {
            writer.stream.write_all(&chunk).await.map_err(|error| broken(&self.address, error))?;
        }
        writer.stream.flush().await.map_err(|error| broken(&self.address, error))?;
        whole.is_whole = true;
        Ok(())
    }

    fn no_answer(&self, reason: &'static str) -> ClientError {
        ClientError::NoAnswer { address: self.address.clone(), reason }
    }
}

/// An established connection whose write lock is held for re-authentication.
struct Held<'a> {
    line: &'a Line,
    writer: &'a mut Writer,
}

impl Asks for Held<'_> {
    fn address(&self) -> &str {
        &self.line.address
    }

    async fn ask<R: Request + Sync>(&mut self, request: &R, version: i16) -> Result<R::Response, ClientError> {
        let (sender, receiver) = oneshot::channel();
        self.line.write(self.writer, request, version, Some(sender)).await?;
        let parked = self.writer.session.as_ref().map(|session| session.parked_until);
        let parked = parked.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()));
        let answer = timeout(ANSWER_TIMEOUT.saturating_add(parked), receiver).await;
        let answer = answer.map_err(|_| self.line.no_answer("the request timed out"))?;
        let body = answer.map_err(|_| self.line.no_answer("it closed the connection; check the broker log"))?;
        login::decode::<R>(&self.line.address, version, body)
    }
}

/// Closes the connection if an error or cancellation leaves a request partly written, because a partial frame corrupts
/// the stream.
struct WholeOrClosed<'a> {
    waiting: &'a Waiting,
    is_whole: bool,
}

impl Drop for WholeOrClosed<'_> {
    fn drop(&mut self) {
        if !self.is_whole {
            self.waiting.close();
        }
    }
}

/// Pending requests by correlation id; `None` once the connection is closed.
struct Waiting(Mutex<Option<HashMap<i32, oneshot::Sender<Bytes>>>>);

impl Waiting {
    fn new() -> Waiting {
        Waiting(Mutex::new(Some(HashMap::new())))
    }

    fn with<T>(&self, work: impl FnOnce(&mut Option<HashMap<i32, oneshot::Sender<Bytes>>>) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn is_open(&self) -> bool {
        self.with(|waiting| waiting.is_some())
    }

    /// Registers a pending request. Returns false if the connection is closed; otherwise the sender is eventually used
    /// or dropped.
    fn register(&self, id: i32, sender: Option<oneshot::Sender<Bytes>>) -> bool {
        self.with(|waiting| {
            let Some(waiting) = waiting else { return false };
            waiting.extend(sender.map(|sender| (id, sender)));
            true
        })
    }

    fn answer(&self, id: i32, frame: Bytes) {
        let sender = self.with(|waiting| waiting.as_mut().and_then(|waiting| waiting.remove(&id)));
        if let Some(sender) = sender {
            // The caller may have been cancelled.
            let _ = sender.send(frame);
        }
    }

    /// Fails all pending requests by dropping their senders.
    fn close(&self) {
        self.with(|waiting| *waiting = None);
    }
}

/// Dispatches responses to the pending requests until the connection closes.
async fn read_answers(mut stream: impl AsyncRead + Unpin, waiting: Arc<Waiting>) {
    while let Ok(size) = stream.read_i32().await {
        let Ok(size) = usize::try_from(size) else { break };
        if !(4..=ANSWER_MAX_BYTES).contains(&size) {
            break;
        }
        let mut buffer = vec![0; size];
        if stream.read_exact(&mut buffer).await.is_err() {
            break;
        }
        let id = i32::from_be_bytes([buffer[0], buffer[1], buffer[2], buffer[3]]);
        waiting.answer(id, Bytes::from(buffer));
    }
    waiting.close();
}
