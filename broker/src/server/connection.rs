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
use std::time::Duration;

use bytes::Bytes;
use security::ServerTls;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tracing::{debug, info, warn};

use super::answers::{Answers, Slot};
use super::at_hand::at_hand;
use super::frame_reader::{FrameReader, ReadError, Source};
use super::send::{CountedSocket, Sink};
use super::sniff::{Stranger, sniff};
use super::tls_halves::split;
use super::tls_handshake::{Refused, Shaken, shake_hands};
use super::traffic::TRAFFIC;
use crate::broker::Broker;
use crate::context::ConnectionInfo;
use crate::dispatch::{self, Step};
use crate::login::Door;
use crate::memory::Frame;

/// The combined timeout for the TLS handshake and SASL. Otherwise an unused connection would stay open for minutes.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to keep sending responses after the peer has closed its side.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait after a final response before closing, unless the client closes first.
const PARTING_TIME: Duration = Duration::from_millis(100);
/// The size of a request's length prefix.
const LENGTH_BYTES: u64 = 4;

/// Serves a connection until either side closes it or `stop` changes.
pub(crate) async fn serve(
    broker: Arc<Broker>,
    stream: TcpStream,
    peer: SocketAddr,
    door: Arc<Door>,
    stop: watch::Receiver<bool>,
) {
    let Ok(local) = stream.local_addr() else { return };
    // Responses are written whole, so Nagle's algorithm would only add latency.
    let _ = stream.set_nodelay(true);
    let info = Arc::new(ConnectionInfo::new(peer, local, &door));
    let deadline = Instant::now() + LOGIN_TIMEOUT;
    match door.tls() {
        None => converse(broker, info, stream.into_split(), deadline, stop).await,
        // Boxed, so that the TLS state does not enlarge every connection's future.
        Some(tls) => Box::pin(serve_tls(broker, info, (tls, stream), deadline, stop)).await,
    }
}

/// Performs the TLS handshake and then serves the connection.
async fn serve_tls(
    broker: Arc<Broker>,
    info: Arc<ConnectionInfo>,
    (tls, stream): (Arc<ServerTls>, TcpStream),
    deadline: Instant,
    mut stop: watch::Receiver<bool>,
) {
    let shaken = tokio::select! {
        shaken = timeout_at(deadline, shake_hands(&tls, stream)) => shaken,
        _ = stop.changed() => return,
    };
    let (door, peer) = (&info.door, info.peer);
    let Shaken { stream, server_name, certificate } = match shaken {
        Ok(Ok(shaken)) => shaken,
        Ok(Err(Refused::Stranger(stranger, mut stream))) => {
            let _ = stream.write_all(turned_away(&broker, &info, stranger)).await;
            return;
        }
        Ok(Err(Refused::Failed(reason))) => return door.refuse(peer, &reason),
        Ok(Err(Refused::Gone(error))) => {
            debug!(client = %peer, listener = info.listener.name, %error, "connection lost during the TLS handshake");
            return;
        }
        Err(_) => return door.refuse(peer, "the TLS handshake timed out after 10 s"),
    };
    if let Some(name) = server_name {
        info.came_to(&name);
    }
    // With SASL, the principal comes from SASL and not from the client certificate.
    if info.session.is_none() {
        match door.principal_of(certificate.as_deref()) {
            Ok(principal) => info.is_of(principal),
            Err(reason) => return door.refuse(peer, &reason),
        }
        door.count_entry();
    }
    drop(tls);
    converse(broker, info, split(stream), deadline, stop).await;
}

/// Serves requests from `reader` until it ends or `stop` changes.
async fn converse<R: Source, W: Sink + Send>(
    broker: Arc<Broker>,
    info: Arc<ConnectionInfo>,
    (reader, writer): (R, W),
    deadline: Instant,
    mut stop: watch::Receiver<bool>,
) {
    let idle = broker.config().connections_max_idle;
    let (budget, limit) = match info.session.as_ref() {
        Some(session) => (broker.stranger_budget(), session.receive_max_bytes()),
        None => (broker.request_budget(), broker.config().socket_request_max_bytes),
    };
    let mut frames = FrameReader::new(reader, Arc::clone(budget), limit);
    let socket = CountedSocket { socket: writer, traffic: Arc::clone(info.counted.listener()) };
    let mut answers = Answers::new(socket, idle);
    let served = tokio::select! {
        served = async {
            if !Box::pin(begin(&broker, &info, &mut frames, &mut answers, deadline)).await? {
                return Ok(());
            }
            frames.admit(broker.memory(), broker.config().socket_request_max_bytes);
            serve_requests(&broker, &info, &mut frames, &mut answers).await
        } => served,
        _ = stop.changed() => Ok(()),
    };
    let drained = match served {
        Ok(()) => timeout(DRAIN_TIMEOUT, answers.drive()).await.unwrap_or(Ok(())),
        failed => failed,
    };
    if let Some(id) = info.client_instance_id() {
        broker.telemetry().disconnected(id);
    }
    match drained {
        Ok(()) => answers.finish().await,
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            warn!(
                client = %info.peer, listener = %info.listener.name,
                "connection closed: the client did not read its response within connections.max.idle.ms"
            );
        }
        Err(_) => {}
    }
}

/// Checks that the client speaks the Kafka protocol and, if required, serves it until it has authenticated. Returns
/// whether the connection may continue.
async fn begin<R: Source, W: Sink + Send>(
    broker: &Arc<Broker>,
    info: &Arc<ConnectionInfo>,
    frames: &mut FrameReader<R>,
    answers: &mut Answers<CountedSocket<W>>,
    deadline: Instant,
) -> io::Result<bool> {
    let idle = broker.config().connections_max_idle;
    let logging_in = async {
        match frames.peek_first(idle).await.map(sniff) {
            Ok(None) => {}
            Ok(Some(stranger)) => {
                let farewell = turned_away(broker, info, stranger);
                answers.push(Slot::Ready(vec![Bytes::from_static(farewell)]));
                return Ok(false);
            }
            Err(error) => {
                log_end(info, &error);
                return Ok(false);
            }
        }
        if info.is_stranger() {
            serve_requests(broker, info, frames, answers).await?;
        }
        Ok(!info.is_stranger())
    };
    if !info.is_stranger() {
        return logging_in.await;
    }
    // An idle unauthenticated client occupies a connection slot.
    timeout_at(deadline, logging_in).await.unwrap_or_else(|_| {
        info.door.refuse(info.peer, "the client did not authenticate within 10 s");
        Ok(false)
    })
}

/// Logs a protocol mismatch and returns the bytes to send before closing.
fn turned_away(broker: &Broker, info: &ConnectionInfo, stranger: Stranger) -> &'static [u8] {
    match stranger {
        Stranger::Tls => TRAFFIC.tls.add(1),
        Stranger::Http => TRAFFIC.http.add(1),
        Stranger::Plaintext => TRAFFIC.plaintext.add(1),
    }
    if let Some(untold) = info.door.note_stranger(info.peer) {
        let (cure, untold) = (stranger.cure(&info.listener, &broker.config()), (untold > 0).then_some(untold));
        warn!(client = %info.peer, listener = %info.listener.name, untold, "connection closed: {cure}");
    }
    stranger.farewell()
}

/// Serves requests until the stream ends or the client completes authentication. An error means that no more responses
/// can be sent.
async fn serve_requests<R: Source, W: Sink + Send>(
    broker: &Arc<Broker>,
    info: &Arc<ConnectionInfo>,
    frames: &mut FrameReader<R>,
    answers: &mut Answers<CountedSocket<W>>,
) -> io::Result<()> {
    let idle = broker.config().connections_max_idle;
    let was_stranger = info.is_stranger();
    loop {
        let muted = info.mute.end(broker.clock());
        let may_begin = muted.is_none() && answers.has_room();
        let arrived = if may_begin { frames.arrived() } else { None };
        let frame = match arrived {
            Some(frame) => {
                // Let tasks woken by the previous request run before this one starts.
                yield_now().await;
                frame
            }
            None => {
                let may_gather = may_begin && answers.may_gather();
                let behind = if may_gather { at_hand(frames.next(idle)).await } else { None };
                let frame = match behind {
                    Some(frame) => frame.map(Some),
                    None => tokio::select! {
                        biased;
                        driven = answers.drive(), if !answers.is_empty() => {
                            driven?;
                            continue;
                        }
                        frame = next(frames, idle, muted), if may_begin || muted.is_some() => frame,
                    },
                };
                match frame {
                    Ok(Some(frame)) => {
                        if info.mute.end(broker.clock()).is_some() {
                            Box::pin(hold(broker, info, answers)).await?;
                        }
                        frame
                    }
                    Ok(None) => continue,
                    // A client that is waiting for a response is not idle.
                    Err(ReadError::Idle { inside: false }) if !answers.is_empty() => continue,
                    Err(error) => {
                        log_end(info, &error);
                        return Ok(());
                    }
                }
            }
        };
        let traffic = info.counted.listener();
        traffic.incoming_bytes.add(frame.bytes.len() as u64 + LENGTH_BYTES);
        answers.asked(frame.bytes.len());
        let answer = match start(broker, info, frame, answers).await? {
            Step::Now(answer) => Slot::Ready(answer),
            Step::Wait(pending) => Slot::Pending(pending),
            Step::Last(answer) => {
                answers.push(Slot::Ready(answer));
                return Box::pin(part(frames, answers)).await;
            }
            Step::Silent => continue,
            Step::Close => return Ok(()),
        };
        traffic.requests.add(1);
        answers.push(answer);
        if was_stranger && !info.is_stranger() {
            return Ok(());
        }
    }
}

/// Gives the client time to read its final response before closing. Some clients that see the response and the close
/// together ignore the response, and never learn why they were rejected.
async fn part<R: Source, W: Sink + Send>(
    frames: &mut FrameReader<R>,
    answers: &mut Answers<CountedSocket<W>>,
) -> io::Result<()> {
    if let Ok(driven) = timeout(DRAIN_TIMEOUT, answers.drive()).await {
        driven?;
        let _ = timeout(PARTING_TIME, frames.next(PARTING_TIME)).await;
    }
    Ok(())
}

/// Reads the next request. While the client is throttled, reads nothing and does not count the time as idle; returns
/// `None` when the throttle ends.
async fn next<R: Source>(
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
async fn hold<W: Sink + Send>(
    broker: &Broker,
    info: &ConnectionInfo,
    answers: &mut Answers<CountedSocket<W>>,
) -> io::Result<()> {
    while let Some(end) = info.mute.end(broker.clock()) {
        tokio::select! {
            biased;
            driven = answers.drive(), if !answers.is_empty() => driven?,
            () = sleep_until(end) => {}
        }
    }
    Ok(())
}

/// Starts a request, and keeps sending earlier responses while it does.
async fn start<W: Sink + Send>(
    broker: &Arc<Broker>,
    info: &Arc<ConnectionInfo>,
    frame: Frame,
    answers: &mut Answers<CountedSocket<W>>,
) -> io::Result<Step> {
    let mut starting = pin!(dispatch::start(broker, info, frame));
    loop {
        tokio::select! {
            biased;
            step = &mut starting => return Ok(step),
            driven = answers.drive(), if !answers.is_empty() => driven?,
        }
    }
}

fn log_end(info: &ConnectionInfo, error: &ReadError) {
    let client = info.peer;
    let listener = &info.listener.name;
    match error {
        ReadError::Closed => debug!(%client, %listener, "connection closed by the client"),
        ReadError::Idle { inside: false } => {
            info!(%client, %listener, "connection closed: idle for connections.max.idle.ms")
        }
        ReadError::Idle { inside: true } => {
            warn!(
                %client, %listener,
                "connection closed: timed out reading the rest of a request; check the client and the network"
            )
        }
        ReadError::CutShort { announced, got } => {
            warn!(%client, %listener, announced, got, "connection closed by the client in the middle of a request")
        }
        ReadError::NegativeSize(size) => {
            warn!(
                %client, %listener, size,
                "connection closed: negative request size; the client does not speak the Kafka protocol"
            )
        }
        ReadError::TooLarge { announced, limit } if info.is_stranger() => {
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
