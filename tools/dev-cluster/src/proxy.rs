//! Relays a client's requests to a broker, and applies the fault rules to them. Responses stay in the order of the requests.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::{Buf, Bytes};
use protocol::Uuid;
use protocol::api::Request;
use protocol::frame::{FrameDecoder, RequestHeader, api_name};
use protocol::messages::MetadataRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::apis::{self, DecodedRequest, Topic, decode_response};
use crate::error::DevError;
use crate::faults::{Effect, Fault, Rules};
use crate::request_log::{LoggedRequest, RequestLog};
use crate::{lock, report};

/// Kafka's default for `socket.request.max.bytes`.
const REQUEST_MAX_BYTES: usize = 100 << 20;
const READ_BYTES: usize = 16 << 10;
const PENDING_RESPONSES_MAX: usize = 64;
/// How long responses are still relayed after the client has closed its side.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The state that the proxies of all nodes share.
#[derive(Default)]
pub(crate) struct Proxy {
    pub(crate) rules: Mutex<Rules>,
    rules_removed: Notify,
    pub(crate) requests: Mutex<RequestLog>,
    /// Learned from Metadata responses, which is how clients learn topic IDs too.
    topic_names: Mutex<HashMap<Uuid, String>>,
}

/// A request whose response is due.
struct Pending {
    header: RequestHeader,
    /// Whether the broker will respond to it.
    is_forwarded: bool,
    /// What is left to do of a fault.
    effect: Option<Effect>,
    /// Kept only to respond with an error.
    request: Option<Box<dyn DecodedRequest>>,
}

impl Proxy {
    /// Serves the clients of one node. Dropping the future closes their connections.
    pub(crate) async fn serve(self: Arc<Self>, node: i32, listener: TcpListener, broker: SocketAddr) {
        let mut connections = JoinSet::new();
        loop {
            match listener.accept().await {
                Ok((client, _)) => drop(connections.spawn(Arc::clone(&self).relay(node, client, broker))),
                Err(error) => {
                    report(&format!(
                        "cannot accept a client: {error}; if files are short, raise the limit (ulimit -n)"
                    ));
                    sleep(ACCEPT_BACKOFF).await;
                }
            }
            while connections.try_join_next().is_some() {}
        }
    }

    async fn relay(self: Arc<Self>, node: i32, client: TcpStream, broker: SocketAddr) -> io::Result<()> {
        let broker = TcpStream::connect(broker).await?;
        client.set_nodelay(true)?;
        broker.set_nodelay(true)?;
        let ((from_client, to_client), (from_broker, to_broker)) = (client.into_split(), broker.into_split());
        let (sender, pending) = mpsc::channel(PENDING_RESPONSES_MAX);
        let mut responses = pin!(self.relay_responses(Frames::new(from_broker, usize::MAX), to_client, pending));
        tokio::select! {
            _ = self.relay_requests(node, Frames::new(from_client, REQUEST_MAX_BYTES), to_broker, &sender) => {
                timeout(DRAIN_TIMEOUT, responses).await?
            }
            ended = &mut responses => ended,
        }
    }

    async fn relay_requests(
        &self,
        node: i32,
        mut client: Frames,
        mut broker: OwnedWriteHalf,
        responses: &mpsc::Sender<Pending>,
    ) -> io::Result<()> {
        loop {
            let frame = match client.next().await {
                Ok(frame) => frame,
                // The broker logs what is wrong with these bytes, such as a client that expects TLS.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    return broker.write_all(client.decoder.buffer()).await;
                }
                Err(error) => return Err(error),
            };
            let Ok((header, body)) = RequestHeader::decode(frame.clone()) else {
                return write_chunks(&mut broker, with_length(frame)).await;
            };
            let request = apis::find(header.api_key).and_then(|api| (api.decode)(body, header.api_version));
            let has_response = request.as_ref().is_none_or(|request| request.has_response());
            let fault = self.record(node, &header, request.as_deref());
            let mut forwarded = Some(with_length(frame));
            let effect = match fault {
                Some(Fault { effect, is_after: true }) => Some(effect),
                Some(Fault { effect: Effect::Delay { duration, rule }, .. }) => {
                    self.delay(duration, rule).await;
                    None
                }
                Some(Fault { effect, .. }) => {
                    forwarded = match (&effect, &request) {
                        (Effect::Error { topic, .. }, Some(request)) => {
                            request.remainder_frame(&header, &|found| self.is_selected(topic.as_deref(), found))
                        }
                        _ => None,
                    };
                    Some(effect)
                }
                None => None,
            };
            let is_last = effect == Some(Effect::Disconnect);
            let request = request.filter(|_| matches!(effect, Some(Effect::Error { .. })));
            let pending = Pending { header, is_forwarded: forwarded.is_some() && has_response, effect, request };
            // A response must find its request queued, but a disconnect must not overtake a request without a response.
            if !has_response {
                write_chunks(&mut broker, forwarded.take().unwrap_or_default()).await?;
            }
            if has_response || is_last {
                responses.send(pending).await.map_err(|_| io::ErrorKind::BrokenPipe)?;
            }
            write_chunks(&mut broker, forwarded.unwrap_or_default()).await?;
            if is_last {
                // Later requests are lost with the connection, which closes when it is this one's turn.
                return std::future::pending().await;
            }
        }
    }

    async fn relay_responses(
        &self,
        mut broker: Frames,
        mut client: OwnedWriteHalf,
        mut pending: mpsc::Receiver<Pending>,
    ) -> io::Result<()> {
        let mut peeked = [0];
        loop {
            let next = tokio::select! {
                biased;
                next = pending.recv() => next,
                // Nothing is due, so the broker has closed the connection.
                _ = broker.socket.peek(&mut peeked) => None,
            };
            let Some(Pending { header, is_forwarded, effect, request }) = next else { return Ok(()) };
            let response = if is_forwarded { Some(broker.next().await?) } else { None };
            if let Some(response) = response.clone().filter(|_| header.api_key == MetadataRequest::KEY) {
                self.learn_topic_names(response, header.api_version);
            }
            if let Some(Effect::Delay { duration, rule }) = effect {
                self.delay(duration, rule).await;
            }
            let chunks = match (effect, request, response) {
                (Some(Effect::Error { code, topic }), Some(request), response) => request
                    .error_frame(&header, response, code, &|found| self.is_selected(topic.as_deref(), found))
                    .map_err(io::Error::other)?,
                (Some(Effect::Disconnect), ..) | (.., None) => return Ok(()),
                (.., Some(response)) => with_length(response),
            };
            write_chunks(&mut client, chunks).await?;
        }
    }

    /// Removes one rule or all, and returns how many.
    pub(crate) fn remove_rules(&self, id: Option<u64>) -> Result<usize, DevError> {
        lock(&self.rules).remove(id).inspect(|_| self.rules_removed.notify_waiters())
    }

    async fn delay(&self, duration: Duration, rule: u64) {
        let removed = async {
            // No removal can come between the check and the wait, because the runtime has one thread.
            while lock(&self.rules).contains(rule) {
                self.rules_removed.notified().await;
            }
        };
        let _ = timeout(duration, removed).await;
    }

    /// Logs a request, and returns its fault.
    fn record(&self, node: i32, header: &RequestHeader, request: Option<&dyn DecodedRequest>) -> Option<Fault> {
        let mut logged = LoggedRequest {
            time_ms: client::now_ms(),
            node,
            api: api_name(header.api_key),
            version: header.api_version,
            client_id: header.client_id.as_deref().unwrap_or_default().to_owned(),
            topics: request.iter().flat_map(|request| request.topics()).map(|topic| self.name_of(topic)).collect(),
            groups: request.iter().flat_map(|request| request.groups()).map(str::to_owned).collect(),
            fault: None,
        };
        let (id, fault) = lock(&self.rules).apply(&logged, request.is_some()).unzip();
        logged.fault = id;
        lock(&self.requests).push(logged);
        fault
    }

    fn is_selected(&self, wanted: Option<&str>, topic: Topic<'_>) -> bool {
        wanted.is_none_or(|wanted| wanted == self.name_of(topic))
    }

    fn name_of(&self, (name, id): Topic<'_>) -> String {
        match name {
            "" => lock(&self.topic_names).get(&id).cloned().unwrap_or_else(|| id.to_string()),
            name => name.to_owned(),
        }
    }

    fn learn_topic_names(&self, response: Bytes, version: i16) {
        let topics =
            decode_response::<MetadataRequest>(response, version).into_iter().flat_map(|response| response.topics);
        let known =
            topics.filter(|topic| !topic.topic_id.is_zero()).filter_map(|topic| Some((topic.topic_id, topic.name?)));
        lock(&self.topic_names).extend(known);
    }
}

/// The frames that arrive on a socket.
struct Frames {
    socket: OwnedReadHalf,
    decoder: FrameDecoder,
}

impl Frames {
    fn new(socket: OwnedReadHalf, frame_max_bytes: usize) -> Frames {
        Frames { socket, decoder: FrameDecoder::new(frame_max_bytes) }
    }

    async fn next(&mut self) -> io::Result<Bytes> {
        loop {
            if let Some(frame) = self.decoder.next_frame().map_err(|_| io::ErrorKind::InvalidData)? {
                return Ok(frame);
            }
            self.decoder.buffer().reserve(READ_BYTES);
            if self.socket.read_buf(self.decoder.buffer()).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
}

fn with_length(frame: Bytes) -> Vec<Bytes> {
    vec![Bytes::copy_from_slice(&(frame.len() as u32).to_be_bytes()), frame]
}

/// Writes two chunks at a time, so that a length shares a packet with its frame.
async fn write_chunks(socket: &mut OwnedWriteHalf, chunks: Vec<Bytes>) -> io::Result<()> {
    for pair in chunks.chunks(2) {
        socket.write_all_buf(&mut Buf::chain(&pair[0][..], pair.get(1).map_or(&[][..], |second| second))).await?;
    }
    Ok(())
}
