//! Serves one HTTP connection: the TLS handshake, hyper's request loop, and the close.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use access::authn::{ListenerCertificates, principal_by_certificate, run_limited};
use foundation::mutex::lock;
use foundation::principal::Principal;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use security::explain_tls;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::server::TlsStream;
use tracing::info;

use super::ListenerState;
use super::connection_slots::{Phase, Slot};
use super::framing::FramingCheck;
use super::request_pipeline::Exchange;
use super::response::ResponseBody;
use super::routes::HttpClient;
use super::transport::{Stream, Transport};

/// Limit for the request line and headers, and for hyper's buffers. It leaves room for large cookies, because browsers
/// send the cookies of every service on a host.
const HEAD_MAX_BYTES: usize = 16 << 10;
/// Limit for encrypted output that the client has not read.
const TLS_BUFFER_BYTES: usize = 16 << 10;
/// The maximum input to discard after the last response.
const DISCARDED_MAX_BYTES: u64 = 8 << 20;

/// The response to plain HTTP on a TLS port.
const USE_TLS_RESPONSE: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: 34\r\n\r\n\
                         this port speaks https, not http\r\n";

/// Serves requests until either side closes the connection. An I/O error only ends the connection.
pub(super) async fn serve(shared: Arc<ListenerState>, slot: Arc<Slot>, socket: TcpStream, peer: SocketAddr) {
    // Responses are written whole, so Nagle's algorithm would only add latency.
    let _ = socket.set_nodelay(true);
    // hyper allocates its buffers up front, so wait until the client has sent something.
    let mut first = [0];
    if socket.peek(&mut first).await.is_err() {
        return;
    }
    // An HTTP method starts with a capital letter, and a TLS record never does.
    let is_clear_text = first[0].is_ascii_uppercase();
    let certificates = match &shared.certificates {
        Some(certificates) if !is_clear_text => certificates,
        Some(_) if !shared.config.also_serves_clear_text => return refuse_clear_text(&slot, socket).await,
        _ => {
            let client = HttpClient { principal: Principal::anonymous(), peer };
            return serve_requests(Exchange { shared, slot, client, is_encrypted: false }, Box::new(socket)).await;
        }
    };
    // Boxed, since the TLS state would otherwise enlarge the task of every plain connection.
    let authenticated = match Box::pin(handshake(certificates, &slot, socket)).await {
        Ok(stream) => {
            let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
            let principal = principal_by_certificate(&shared.config.listener, certificate.map(|der| &der[..]));
            principal.map(|principal| (stream, principal))
        }
        Err(error) => match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(error) => Err(explain_tls(error)),
            None => return,
        },
    };
    match authenticated {
        Ok((stream, principal)) => {
            serve_requests(
                Exchange { shared, slot, client: HttpClient { principal, peer }, is_encrypted: true },
                stream,
            )
            .await
        }
        Err(reason) => match shared.authenticator() {
            Some(authenticator) => drop(authenticator.reject(peer, &reason)),
            None => info!(client = %peer, listener = shared.config.listener.name, "failed authentication: {reason}"),
        },
    }
}

async fn refuse_clear_text(slot: &Slot, mut socket: TcpStream) {
    if socket.write_all(USE_TLS_RESPONSE).await.is_ok() && socket.shutdown().await.is_ok() {
        discard_input(slot, &mut socket).await;
    }
}

async fn handshake(
    certificates: &ListenerCertificates,
    slot: &Arc<Slot>,
    socket: TcpStream,
) -> io::Result<Box<TlsStream<TcpStream>>> {
    let started = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
    let config = certificates.tls().config_for(&started.client_hello());
    // `into_stream_with` computes the TLS handshake signature, which is CPU-intensive, so `run_limited` limits how many
    // run at once. `Phase::Working` pauses the client's timeout meanwhile.
    slot.enter(Phase::Working);
    let slot = Arc::clone(slot);
    let finish = run_limited(async move {
        let accept = started.into_stream_with(config, |session| session.set_buffer_limit(Some(TLS_BUFFER_BYTES)));
        slot.resume_handshake();
        drop(slot);
        accept.await
    });
    finish.await.map_err(io::Error::other)?.map(Box::new)
}

async fn serve_requests(exchange: Exchange, stream: Box<dyn Stream>) {
    let (framing, slot) = (Arc::<Mutex<FramingCheck>>::default(), Arc::clone(&exchange.slot));
    let transport = Transport::new(stream, Arc::clone(&slot), Arc::clone(&framing));
    let service = Service { exchange, framing };
    let mut builder = http1::Builder::new();
    // Disable hyper's own timeout, because `Slot`, the listener's entry for this connection, enforces all timeouts.
    builder.header_read_timeout(None).max_buf_size(HEAD_MAX_BYTES).max_header_size(HEAD_MAX_BYTES);
    let mut connection = builder.title_case_headers(true).serve_connection(transport, service);
    // After a parse error hyper has sent an error response, so close gracefully. After any other error, an abrupt close
    // tells the client that data is missing.
    if (&mut connection).await.err().is_none_or(|error| error.is_parse()) {
        let mut stream = connection.into_parts().io.into_stream();
        discard_input(&slot, &mut stream).await;
    }
}

/// Reads until the client closes its side. Closing with unread input would reset the connection and could destroy the response.
async fn discard_input(slot: &Slot, stream: &mut impl Stream) {
    slot.enter(Phase::Closing);
    let _ = tokio::io::copy(&mut stream.take(DISCARDED_MAX_BYTES), &mut tokio::io::sink()).await;
}

struct Service {
    exchange: Exchange,
    framing: Arc<Mutex<FramingCheck>>,
}

impl hyper::service::Service<hyper::Request<Incoming>> for Service {
    type Response = hyper::Response<ResponseBody>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Infallible>> + Send>>;

    fn call(&self, request: hyper::Request<Incoming>) -> Self::Future {
        // Check the request's framing and mark the connection as working now, not in the returned future: hyper may
        // read again before it first polls that future.
        let framing = lock(&self.framing).accept(&request);
        self.exchange.slot.enter(Phase::Working);
        let exchange = self.exchange.clone();
        Box::pin(async move { Ok(exchange.respond(request, framing).await) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn use_tls_response_has_correct_content_length() {
        let (head, body) = std::str::from_utf8(USE_TLS_RESPONSE).unwrap().split_once("\r\n\r\n").unwrap();
        assert!(head.ends_with(&format!("Content-Length: {}", body.len())), "{}", body.len());
    }
}
