//! Serves Kafka clients on the controller listener (KIP-919). The `raft` crate accepts their connections and performs
//! the TLS handshake.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};

use access::authn::Authenticator;
use bytes::{Buf, BytesMut};
use config::{BrokerConfig, ControllerAccess};
use context::Broker;
use context::ConnectionInfo;
use raft::{KafkaConnection, KafkaHandler, KafkaSession, KafkaStream};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::connection::{AUTHN_TIMEOUT, serve_stream};
use super::tls_halves::{RecordStream, split};

struct ControllerListeners {
    /// Weak, because the broker owns the quorum, which owns this.
    broker: Weak<Broker>,
    /// The configuration with which the listeners were opened. On a standalone node, the broker's own has no controller
    /// listeners.
    config: Arc<BrokerConfig>,
    authenticators: Vec<Arc<Authenticator>>,
    stop: watch::Receiver<bool>,
}

/// Makes `handler` serve Kafka clients on the controller listeners of `config`, until `stop` changes.
pub fn serve_controller_clients(
    broker: &Arc<Broker>,
    config: Arc<BrokerConfig>,
    handler: &KafkaHandler,
    stop: &watch::Receiver<bool>,
) {
    let Some(membership) = &config.membership else { return };
    let authenticator = |listener| broker.authn().for_controller_listener(listener, stop);
    let authenticators = membership.listeners().into_iter().map(authenticator).collect();
    let listeners = ControllerListeners { broker: Arc::downgrade(broker), config, authenticators, stop: stop.clone() };
    handler.set(Box::new(move |connection| listeners.accept(connection)));
}

impl ControllerListeners {
    fn accept(&self, connection: KafkaConnection) -> Result<KafkaSession, String> {
        let KafkaConnection { stream, peer, local, server_name, certificate, unauthenticated } = connection;
        let broker = self.broker.upgrade().ok_or("this node is stopping: connect to another controller")?;
        let authenticator = self.authenticator(local.port())?;
        let access = self.config.controller_access(authenticator.listener(), &broker.image())?;
        let slot = broker.connections().admit(peer.ip(), &broker.config());
        let slot = slot.ok_or("max.connections or max.connections.per.ip reached")?;
        if broker.quotas().record_connection(peer.ip(), broker.clock().now().monotonic_ms).is_some() {
            return Err("the client's IP address exceeded its connection_creation_rate quota".to_owned());
        }
        let mut info = ConnectionInfo::new(peer, local, authenticator);
        info.is_controller_listener = true;
        if let Some(name) = server_name {
            info.set_sni_name(&name);
        }
        if access == ControllerAccess::Certificate {
            // The TLS settings may have been changed dynamically since the listener opened.
            let certificate = certificate.ok_or("the client sent no certificate: set ssl.keystore.* on the client")?;
            info.set_principal(authenticator.certificate_principal(Some(&certificate))?);
            authenticator.count_success();
        }
        let (info, stop) = (Arc::new(info), self.stop.clone());
        let unauthenticated = info.is_unauthenticated().then_some(unauthenticated);
        let (reader, writer) =
            split(ControllerStream { stream, outgoing: BytesMut::new(), info: Arc::clone(&info), unauthenticated });
        Ok(Box::pin(async move {
            let _slot = slot;
            serve_stream(broker, info, reader, writer, Instant::now() + AUTHN_TIMEOUT, stop).await;
        }))
    }

    /// Returns the authenticator of the listener on `port`.
    fn authenticator(&self, port: u16) -> Result<&Arc<Authenticator>, &'static str> {
        // An only listener may be bound to another port than the configured one.
        let is_only = self.authenticators.len() == 1;
        let mut matching = self.authenticators.iter().filter(|known| is_only || known.listener().port == port);
        match (matching.next(), matching.next()) {
            (Some(authenticator), None) => Ok(authenticator),
            _ => Err("the controller listeners cannot be told apart: give each its own port in listeners"),
        }
    }
}

/// Adapts a controller connection to the halves of a TLS connection, so that the connection code is not compiled once
/// more for it.
struct ControllerStream {
    stream: Box<dyn KafkaStream>,
    outgoing: BytesMut,
    info: Arc<ConnectionInfo>,
    /// See [`KafkaConnection::unauthenticated`].
    unauthenticated: Option<oneshot::Sender<()>>,
}

impl RecordStream for ControllerStream {
    fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_has_more(context).map_ok(drop)
    }

    fn poll_has_more(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        Pin::new(&mut self.stream).poll_fill_buf(context).map_ok(|buffered| !buffered.is_empty())
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }

    fn queue(&mut self, data: &[io::IoSlice<'_>]) -> io::Result<()> {
        // The response that completes authentication passes through here.
        self.unauthenticated.take_if(|_| !self.info.is_unauthenticated());
        data.iter().for_each(|slice| self.outgoing.extend_from_slice(slice));
        Ok(())
    }

    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.outgoing.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.outgoing))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                written => self.outgoing.advance(written),
            }
        }
        self.outgoing = BytesMut::new();
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_close(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
