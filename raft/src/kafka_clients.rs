//! Kafka clients on the controller listener (KIP-919). The listener recognizes them and passes their connections to the
//! broker, which decides whether to serve them.

use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use tokio::io::{AsyncBufRead, AsyncWrite};
use tokio::sync::oneshot;

/// A decrypted connection with a read buffer.
pub trait KafkaStream: AsyncBufRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncBufRead + AsyncWrite + Send + Unpin> KafkaStream for S {}

/// A connection whose first bytes are those of a Kafka request. None of them has been consumed.
pub struct KafkaConnection {
    /// The stream, after the TLS handshake if the listener uses TLS.
    pub stream: Box<dyn KafkaStream>,
    /// The client's address.
    pub peer: SocketAddr,
    /// The address that the client connected to.
    pub local: SocketAddr,
    /// The TLS SNI name.
    pub server_name: Option<String>,
    /// The client's verified certificate, in DER.
    pub certificate: Option<Vec<u8>>,
    /// To be dropped once the client has authenticated. Until then, the connection counts as a pending handshake, and
    /// newer ones may evict it.
    pub unauthenticated: oneshot::Sender<()>,
}

/// Serves one connection until it ends.
pub type KafkaSession = Pin<Box<dyn Future<Output = ()> + Send>>;

type AcceptFn = dyn Fn(KafkaConnection) -> Result<KafkaSession, String> + Send + Sync;

/// The callback for Kafka connections. It is set late, because the listener opens before the broker exists. Clones
/// share the callback.
#[derive(Clone, Default)]
pub struct KafkaHandler(Arc<OnceLock<Box<AcceptFn>>>);

impl KafkaHandler {
    /// Sets the callback, which returns the connection's session or the reason for refusing it. Only the first call has
    /// an effect.
    pub fn set(&self, accept: Box<AcceptFn>) {
        let _ = self.0.set(accept);
    }

    pub(crate) fn accept(&self, connection: KafkaConnection) -> Result<KafkaSession, String> {
        let accept = self.0.get().ok_or("this node is still starting: retry, or connect to another controller")?;
        accept(connection)
    }
}

impl fmt::Debug for KafkaHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KafkaHandler")
    }
}
