//! Serves one connection. A single task reads requests and writes responses in order, which avoids waking a second
//! task for every response.
//!
//! Each request is started before the next is read, which fixes the order of effects. An idempotent producer with five
//! requests in flight relies on that. Waiting (for an fsync, a long poll or a rebalance) happens in the response
//! queue, so it does not keep later requests from starting.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use access::authn::Authenticator;
use bytes::Bytes;
use context::Broker;
use context::ConnectionInfo;
use context::api::EncodedOutcome;
use foundation::memory::Frame;
use security::ServerTls;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::{debug, info, warn};

use super::connection_stats::CONNECTION_STATS;
use super::frame_reader::FrameReader;
use super::poll_once::now_or_never;
use super::protocol_mismatch::{ProtocolMismatch, sniff};
use super::read_half::{ReadError, ReadHalf};
use super::response_queue::{QueuedResponse, ResponseQueue};
use super::socket_budget::{BudgetedSocket, unsent_max_bytes};
use super::socket_writer::{CountedSocket, WriteHalf};
use super::tls_halves::split;
use super::tls_handshake::{AcceptedTls, HandshakeFailure, accept_tls};
use crate::dispatch;

/// The combined timeout for the TLS handshake and SASL. Otherwise an unused connection would stay open for minutes.
pub(super) const AUTHN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to keep sending responses after the peer has closed its side.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait after a final response before closing, unless the client closes first.
const LINGER: Duration = Duration::from_millis(100);
/// The size of a request's length prefix.
const LENGTH_BYTES: u64 = 4;

/// Serves a connection until either side closes it or `stop` changes.
pub(crate) async fn serve(
    broker: Arc<Broker>,
    stream: TcpStream,
    peer: SocketAddr,
    authenticator: Arc<Authenticator>,
    stop: watch::Receiver<bool>,
) {
    let Ok(local) = stream.local_addr() else { return };
    // Responses are written whole, so Nagle's algorithm would only add latency.
    let _ = stream.set_nodelay(true);
    let info = Arc::new(ConnectionInfo::new(peer, local, &authenticator));
    let deadline = Instant::now() + AUTHN_TIMEOUT;
    match authenticator.tls() {
        None => {
            let (reader, writer) = stream.into_split();
            serve_stream(broker, info, reader, writer, deadline, stop).await;
        }
        // Boxed, so that the TLS state does not enlarge every connection's future.
        Some(tls) => Box::pin(serve_tls(broker, info, tls, stream, deadline, stop)).await,
    }
}

/// Performs the TLS handshake and then serves the connection.
async fn serve_tls(
    broker: Arc<Broker>,
    info: Arc<ConnectionInfo>,
    tls: Arc<ServerTls>,
    stream: TcpStream,
    deadline: Instant,
    mut stop: watch::Receiver<bool>,
) {
    let handshake = tokio::select! {
        handshake = timeout_at(deadline, accept_tls(&tls, stream)) => handshake,
        _ = stop.changed() => return,
    };
    let (authenticator, peer) = (&info.authenticator, info.peer);
    let AcceptedTls { stream, server_name, certificate } = match handshake {
        Ok(Ok(handshake)) => handshake,
        Ok(Err(HandshakeFailure::WrongProtocol(mismatch, mut stream))) => {
            let _ = stream.write_all(report_mismatch(&broker, &info, mismatch)).await;
            return;
        }
        Ok(Err(HandshakeFailure::Failed(reason))) => return authenticator.reject(peer, &reason),
        Ok(Err(HandshakeFailure::Disconnected(error))) => {
            debug!(client = %peer, listener = info.listener.name, %error, "connection lost during the TLS handshake");
            return;
        }
        Err(_) => return authenticator.reject(peer, "the TLS handshake timed out after 10 s"),
    };
    if let Some(name) = server_name {
        info.set_sni_name(&name);
    }
    // With SASL, the principal comes from SASL and not from the client certificate.
    if info.session.is_none() {
        match authenticator.certificate_principal(certificate.as_deref()) {
            Ok(principal) => info.set_principal(principal),
            Err(reason) => return authenticator.reject(peer, &reason),
        }
        authenticator.count_success();
    }
    drop(tls);
    let (reader, writer) = split(stream);
    serve_stream(broker, info, reader, writer, deadline, stop).await;
}

/// Serves requests from `reader` until it ends or `stop` changes.
pub(super) async fn serve_stream<R: ReadHalf, W: WriteHalf + Send>(
    broker: Arc<Broker>,
    info: Arc<ConnectionInfo>,
    reader: R,
    writer: W,
    deadline: Instant,
    mut stop: watch::Receiver<bool>,
) {
    let idle = broker.config().connections_max_idle;
    let (budget, limit) = match info.session.as_ref() {
        Some(session) => (broker.unauthenticated_budget(), session.receive_max_bytes()),
        None => (broker.request_budget(), broker.config().socket_request_max_bytes),
    };
    let mut frames = FrameReader::new(reader, Arc::clone(budget), limit);
    let writer = BudgetedSocket::new(writer, broker.memory().sockets.as_ref(), unsent_max_bytes(&broker.config()));
    let socket = CountedSocket { socket: writer, traffic: Arc::clone(info.metrics.listener()) };
    let mut responses = ResponseQueue::new(socket, idle).counting_drains(&info.output_drains);
    let served = tokio::select! {
        served = async {
            if !Box::pin(admit(&broker, &info, &mut frames, &mut responses, deadline)).await? {
                return Ok(());
            }
            frames.admit(broker.memory(), broker.config().socket_request_max_bytes);
            serve_requests(&broker, &info, &mut frames, &mut responses).await
        } => served,
        _ = stop.changed() => Ok(()),
    };
    // Close share sessions first, so that a parked ShareFetch does not acquire records for a client that is gone.
    if let Some(sessions) = info.share_sessions.get() {
        sessions.close();
    }
    let drained = match served {
        Ok(()) => timeout(DRAIN_TIMEOUT, responses.drive()).await.unwrap_or(Ok(())),
        failed => failed,
    };
    if let Some(id) = info.client_instance_id() {
        broker.telemetry().remove_instance(id);
    }
    match drained {
        Ok(()) => responses.finish().await,
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            warn!(
                client = %info.peer, listener = %info.listener.name,
                "connection closed: the client did not read its response within connections.max.idle.ms"
            );
        }
        Err(_) => {}
    }
}

/// Checks that the client speaks the Kafka protocol and, if the listener requires SASL, serves requests until the
/// client has authenticated. Returns whether the connection may continue.
async fn admit<R: ReadHalf, W: WriteHalf + Send>(
    broker: &Arc<Broker>,
    info: &Arc<ConnectionInfo>,
    frames: &mut FrameReader<R>,
    responses: &mut ResponseQueue<CountedSocket<W>>,
    deadline: Instant,
) -> io::Result<bool> {
    let idle = broker.config().connections_max_idle;
    let authenticating = async {
        match frames.peek_first(idle).await.map(sniff) {
            Ok(None) => {}
            Ok(Some(mismatch)) => {
                let reply = report_mismatch(broker, info, mismatch);
                responses.push(QueuedResponse::Ready(vec![Bytes::from_static(reply)]));
                return Ok(false);
            }
            Err(error) => {
                log_close(info, &error);
                return Ok(false);
            }
        }
        if info.is_unauthenticated() {
            serve_requests(broker, info, frames, responses).await?;
        }
        Ok(!info.is_unauthenticated())
    };
    if !info.is_unauthenticated() {
        return authenticating.await;
    }
    // Enforce the deadline, because an idle unauthenticated client occupies a connection slot.
    timeout_at(deadline, authenticating).await.unwrap_or_else(|_| {
        info.authenticator.reject(info.peer, "the client did not authenticate within 10 s");
        Ok(false)
    })
}

/// Logs a protocol mismatch and returns the bytes to send before closing.
fn report_mismatch(broker: &Broker, info: &ConnectionInfo, mismatch: ProtocolMismatch) -> &'static [u8] {
    match mismatch {
        ProtocolMismatch::Tls => CONNECTION_STATS.tls.add(1),
        ProtocolMismatch::Http => CONNECTION_STATS.http.add(1),
        ProtocolMismatch::Plaintext => CONNECTION_STATS.plaintext.add(1),
    }
    if let Some(suppressed) = info.authenticator.record_protocol_mismatch(info.peer) {
        let (remedy, suppressed) =
            (mismatch.remedy(&info.listener, &broker.config()), (suppressed > 0).then_some(suppressed));
        warn!(client = %info.peer, listener = %info.listener.name, suppressed, "connection closed: {remedy}");
    }
    mismatch.reply()
}

/// Serves requests until the stream ends or the client completes authentication. An error means that no more responses
/// can be sent.
async fn serve_requests<R: ReadHalf, W: WriteHalf + Send>(
    broker: &Arc<Broker>,
    info: &Arc<ConnectionInfo>,
    frames: &mut FrameReader<R>,
    responses: &mut ResponseQueue<CountedSocket<W>>,
) -> io::Result<()> {
    let idle = broker.config().connections_max_idle;
    let was_unauthenticated = info.is_unauthenticated();
    loop {
        let muted = info.throttle.muted_until(broker.clock());
        let may_start = muted.is_none() && responses.has_capacity();
        let arrived = if may_start { frames.next_buffered() } else { None };
        let frame = match arrived {
            Some(frame) => {
                // Let tasks woken by the previous request run before this one starts.
                yield_now().await;
                frame
            }
            None => {
                let may_coalesce = may_start && responses.may_coalesce();
                let following = if may_coalesce { now_or_never(frames.next(idle)).await } else { None };
                let frame = match following {
                    Some(frame) => frame.map(Some),
                    None => tokio::select! {
                        biased;
                        driven = responses.drive(), if !responses.is_empty() => {
                            driven?;
                            continue;
                        }
                        frame = next_frame(frames, idle, muted), if may_start || muted.is_some() => frame,
                    },
                };
                match frame {
                    Ok(Some(frame)) => {
                        if info.throttle.muted_until(broker.clock()).is_some() {
                            Box::pin(wait_out_throttle(broker, info, responses)).await?;
                        }
                        frame
                    }
                    Ok(None) => continue,
                    // A client that is waiting for a response is not idle.
                    Err(ReadError::Idle { mid_frame: false }) if !responses.is_empty() => continue,
                    Err(error) => {
                        log_close(info, &error);
                        return Ok(());
                    }
                }
            }
        };
        let traffic = info.metrics.listener();
        traffic.incoming_bytes.add(frame.bytes.len() as u64 + LENGTH_BYTES);
        info.is_pipelining.store(!responses.is_empty(), Ordering::Relaxed);
        responses.on_request(frame.bytes.len());
        let response = match start_request(broker, info, frame, responses).await? {
            EncodedOutcome::Respond(response) => QueuedResponse::Ready(response),
            EncodedOutcome::Deferred(pending) => QueuedResponse::Pending(pending),
            EncodedOutcome::RespondAndClose(response) => {
                responses.push(QueuedResponse::Ready(response));
                return Box::pin(linger(frames, responses)).await;
            }
            EncodedOutcome::NoResponse => continue,
            EncodedOutcome::Close => return Ok(()),
        };
        traffic.requests.add(1);
        responses.push(response);
        if was_unauthenticated && !info.is_unauthenticated() {
            return Ok(());
        }
    }
}

/// Gives the client time to read its final response before closing. Some clients that see the response and the close
/// together ignore the response, and never learn why they were rejected.
async fn linger<R: ReadHalf, W: WriteHalf + Send>(
    frames: &mut FrameReader<R>,
    responses: &mut ResponseQueue<CountedSocket<W>>,
) -> io::Result<()> {
    if let Ok(driven) = timeout(DRAIN_TIMEOUT, responses.drive()).await {
        driven?;
        let _ = timeout(LINGER, frames.next(LINGER)).await;
    }
    Ok(())
}

/// Reads the next request. While the client is throttled, reads nothing and does not count the time as idle; returns
/// `None` when the throttle ends.
async fn next_frame<R: ReadHalf>(
    frames: &mut FrameReader<R>,
    idle: Duration,
    muted: Option<Instant>,
) -> Result<Option<Frame>, ReadError> {
    match muted {
        None => frames.next(idle).await.map(Some),
        Some(end) => Box::pin(frames.pause(end)).await.map(|()| None),
    }
}

/// Waits out a throttle that began after the current request was read, while still sending responses.
async fn wait_out_throttle<W: WriteHalf + Send>(
    broker: &Broker,
    info: &ConnectionInfo,
    responses: &mut ResponseQueue<CountedSocket<W>>,
) -> io::Result<()> {
    while let Some(end) = info.throttle.muted_until(broker.clock()) {
        tokio::select! {
            biased;
            driven = responses.drive(), if !responses.is_empty() => driven?,
            () = sleep_until(end) => {}
        }
    }
    Ok(())
}

/// Starts handling a request, and meanwhile keeps sending the responses to earlier requests.
async fn start_request<W: WriteHalf + Send>(
    broker: &Arc<Broker>,
    info: &Arc<ConnectionInfo>,
    frame: Frame,
    responses: &mut ResponseQueue<CountedSocket<W>>,
) -> io::Result<EncodedOutcome> {
    let mut starting = pin!(dispatch::start(broker, info, frame));
    loop {
        tokio::select! {
            biased;
            step = &mut starting => return Ok(step),
            driven = responses.drive(), if !responses.is_empty() => driven?,
        }
    }
}

fn log_close(info: &ConnectionInfo, error: &ReadError) {
    let client = info.peer;
    let listener = &info.listener.name;
    match error {
        ReadError::Closed => debug!(%client, %listener, "connection closed by the client"),
        ReadError::Idle { mid_frame: false } => {
            info!(%client, %listener, "connection closed: idle for connections.max.idle.ms")
        }
        ReadError::Idle { mid_frame: true } => {
            warn!(
                %client, %listener,
                "connection closed: timed out reading the rest of a request; check the client and the network"
            )
        }
        ReadError::Truncated { announced, received: got } => {
            warn!(%client, %listener, announced, got, "connection closed by the client in the middle of a request")
        }
        ReadError::NegativeSize(size) => {
            warn!(
                %client, %listener, size,
                "connection closed: negative request size; the client does not speak the Kafka protocol"
            )
        }
        ReadError::TooLarge { announced, limit } if info.is_unauthenticated() => {
            warn!(
                %client, %listener, announced, limit,
                "connection closed: an unauthenticated client sent a request larger than \
                 sasl.server.max.receive.size; raise it if the client uses large tokens"
            )
        }
        ReadError::TooLarge { announced, limit } => {
            warn!(%client, %listener, announced, limit, "connection closed: a request is larger than socket.request.max.bytes; raise it, or lower the client's batch size, if this is a Kafka client")
        }
        ReadError::Spill(error) => {
            warn!(%client, %listener, %error, "connection closed: a request fits neither in memory nor in a spill file; free disk space in log.dirs, or raise ottla.memory.limit")
        }
        ReadError::Io(error) => debug!(%client, %listener, %error, "connection lost"),
    }
}
