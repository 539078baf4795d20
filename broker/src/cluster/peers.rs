//! The way to other brokers, for replicas and coordinators: the protocol that clients speak, on the listener that
//! `inter.broker.listener.name` names.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use client::{ClientError, Connection};
use protocol::messages::{EnvelopeRequest, EnvelopeResponse};
use state::cluster::Image;
use tracing::warn;

use super::peer_keys::PeerKeys;
use crate::access::Caller;
use crate::mutex::lock;

/// How the client ids begin by which brokers know each other.
pub(crate) const PEER_CLIENT_ID: &str = "broker-";

/// Connections to the other brokers of the cluster.
pub(crate) struct Peers {
    client_id: String,
    /// Its name on every broker; without one, the first that a broker has.
    listener: Option<String>,
    keys: Arc<PeerKeys>,
    /// By broker. Those of brokers that are gone are closed, and leave when their number is used again.
    shared: Mutex<HashMap<(i32, Answers), Arc<Connection>>>,
}

/// How soon the answers of a shared connection come. They come in order, so nobody should wait for those of another kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Answers {
    /// At once.
    Soon,
    /// When something is committed, for which others may be missing.
    WhenCommitted,
    /// To what clients have asked elsewhere, whatever that is.
    HandedOn,
}

impl Peers {
    /// `node_id` is who calls, for the log of the other side.
    pub(crate) fn new(node_id: i32, listener: Option<String>, keys: Arc<PeerKeys>) -> Peers {
        Peers { client_id: format!("{PEER_CLIENT_ID}{node_id}"), listener, keys, shared: Mutex::default() }
    }

    /// A connection of one's own, for whoever has long answers or waits for them. Names are resolved each time.
    ///
    /// # Errors
    /// When the image has no such broker, or it cannot be reached.
    pub(crate) async fn connect(&self, image: &Image, broker_id: i32) -> Result<Connection, ClientError> {
        let address = self.address(image, broker_id)?;
        self.connect_to(&address).await
    }

    async fn connect_to(&self, address: &str) -> Result<Connection, ClientError> {
        let connected = Connection::connect_as(address, &self.client_id, &self.keys.get().await).await;
        // Nothing else tells why nothing is replicated: whoever is asked answers, and refuses.
        connected.inspect_err(|error| match error {
            ClientError::Login { .. } | ClientError::Tls { .. } => {
                warn!("failed to connect to another broker: {error}")
            }
            _ => {}
        })
    }

    /// The connection to a broker that everybody shares whose requests are short.
    ///
    /// # Errors
    /// As [`Peers::connect`].
    pub(crate) async fn shared(
        &self,
        image: &Image,
        broker_id: i32,
        answers: Answers,
    ) -> Result<Arc<Connection>, ClientError> {
        let (address, key) = (self.address(image, broker_id)?, (broker_id, answers));
        let open = lock(&self.shared).get(&key).map(Arc::clone);
        if let Some(open) = open.filter(|open| open.is_open() && open.address() == address) {
            return Ok(open);
        }
        // Two who come at once both connect; the later one's stays.
        let connection = Arc::new(self.connect_to(&address).await?);
        lock(&self.shared).insert(key, Arc::clone(&connection));
        Ok(connection)
    }

    /// Hands on to another broker what a client has asked, and who it is.
    ///
    /// # Errors
    /// As [`Peers::connect`].
    pub(super) async fn hand_on(
        &self,
        image: &Image,
        broker_id: i32,
        caller: Caller<'_>,
        request_data: Bytes,
    ) -> Result<EnvelopeResponse, ClientError> {
        let host = match caller.host {
            IpAddr::V4(host) => host.octets().to_vec(),
            IpAddr::V6(host) => host.octets().to_vec(),
        };
        let envelope = EnvelopeRequest {
            request_data,
            // A broker that asks for itself names nobody.
            request_principal: (!caller.principal.is_broker).then(|| caller.principal.name().to_owned().into()),
            client_host_address: host.into(),
        };
        self.shared(image, broker_id, Answers::HandedOn).await?.send(&envelope).await
    }

    fn address(&self, image: &Image, broker_id: i32) -> Result<String, ClientError> {
        let broker = image.broker(broker_id);
        let listener = broker.and_then(|broker| match &self.listener {
            Some(name) => broker.listener(name),
            None => broker.listeners.first(),
        });
        let no_broker = || ClientError::NoBroker { reason: format!("no address is registered for broker {broker_id}") };
        let listener = listener.ok_or_else(no_broker)?;
        let (host, port) = (&listener.host, listener.port);
        Ok(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
    }
}
