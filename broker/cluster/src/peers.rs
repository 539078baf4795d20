//! Inter-broker connections for replication and coordinators. They use the Kafka protocol on the listener named by
//! `inter.broker.listener.name`.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use access::authz::Caller;
use bytes::Bytes;
use client::{ClientError, Connection};
use foundation::mutex::lock;
use protocol::ErrorCode;
use protocol::messages::{ApiVersionsRequest, EnvelopeRequest, EnvelopeResponse};
use state::cluster::Image;
use tracing::warn;

use super::peer_credentials::PeerCredentials;

/// The client id prefix by which brokers recognize each other.
pub const PEER_CLIENT_ID_PREFIX: &str = "broker-";
/// The first ApiVersions version in which a client names the broker that it means to reach (KIP-1242).
const FIRST_TARGETED_VERSION: i16 = 5;

/// Connections to the other brokers of the cluster.
pub struct Peers {
    client_id: String,
    /// The inter-broker listener's name; `None` selects each broker's first listener.
    listener: Option<String>,
    credentials: Arc<PeerCredentials>,
    /// Shared connections by broker id and latency class. A closed connection stays in the map until the next request
    /// for that broker and class.
    shared: Mutex<HashMap<(i32, LatencyClass), Arc<Connection>>>,
}

/// The latency class of a shared connection. Responses arrive in order, so each class has its own connection to avoid
/// head-of-line blocking.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LatencyClass {
    /// Requests that get an immediate response.
    Immediate,
    /// Requests that wait for a commit, which may stall on unavailable replicas.
    AwaitsCommit,
    /// Writes to dead-letter topics. One that stalls must not delay the coordinators' commits.
    DeadLetters,
    /// The steps of a restore point, which may wait for the bucket.
    Backup,
    /// Forwarded client requests of any kind.
    Forwarded,
}

impl Peers {
    /// `node_id` goes into the client id, which identifies this broker in the peer's log.
    pub fn new(node_id: i32, listener: Option<String>, credentials: Arc<PeerCredentials>) -> Peers {
        Peers {
            client_id: format!("{PEER_CLIENT_ID_PREFIX}{node_id}"),
            listener,
            credentials,
            shared: Mutex::default(),
        }
    }

    /// Returns a copy without the shared connections.
    pub(super) fn unshared(&self) -> Peers {
        let (client_id, listener) = (self.client_id.clone(), self.listener.clone());
        Peers { client_id, listener, credentials: Arc::clone(&self.credentials), shared: Mutex::default() }
    }

    /// Opens a dedicated connection, for large or slow responses. Resolves the host name on every call.
    ///
    /// # Errors
    /// Fails if the broker is not in the image or is unreachable, or if another broker answers at its address, as happens
    /// while DNS is outdated.
    pub async fn connect(&self, image: &Image, broker_id: i32) -> Result<Connection, ClientError> {
        let connection = self.connect_to_address_of(image, broker_id).await?;
        let cluster_id = image.cluster_id().map(str::to_owned);
        if cluster_id.is_none() || connection.version_of::<ApiVersionsRequest>() < Some(FIRST_TARGETED_VERSION) {
            return Ok(connection);
        }
        let request = ApiVersionsRequest {
            client_software_name: "ottla".to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster_id,
            node_id: broker_id,
        };
        if connection.send(&request).await?.error_code == ErrorCode::REBOOTSTRAP_REQUIRED {
            let reason = format!("{} does not lead to broker {broker_id} of this cluster", connection.address());
            return Err(ClientError::NoBroker { reason });
        }
        Ok(connection)
    }

    /// Connects to whatever runs at a broker's address.
    pub(super) async fn connect_to_address_of(&self, image: &Image, broker_id: i32) -> Result<Connection, ClientError> {
        let address = self.address(image, broker_id)?;
        let connected = self.credentials.connect(&address, &self.client_id).await;
        // Log SASL and TLS failures here: the peer is reachable but the handshake fails, and no other log line explains
        // why replication has stalled.
        connected.inspect_err(|error| match error {
            ClientError::Login { .. } | ClientError::Tls { .. } => {
                warn!("failed to connect to another broker: {error}")
            }
            _ => {}
        })
    }

    /// Returns the shared connection to a broker, for short requests.
    ///
    /// # Errors
    /// As [`Peers::connect`].
    pub async fn shared(
        &self,
        image: &Image,
        broker_id: i32,
        latency_class: LatencyClass,
    ) -> Result<Arc<Connection>, ClientError> {
        let (address, key) = (self.address(image, broker_id)?, (broker_id, latency_class));
        let cached = lock(&self.shared).get(&key).map(Arc::clone);
        if let Some(cached) = cached.filter(|cached| cached.is_open() && cached.address() == address) {
            return Ok(cached);
        }
        // If two callers connect concurrently, the connection that is established later replaces the other in the map.
        let connection = Arc::new(self.connect(image, broker_id).await?);
        lock(&self.shared).insert(key, Arc::clone(&connection));
        Ok(connection)
    }

    /// Forwards a client's request, with its principal and address, to another broker.
    ///
    /// # Errors
    /// As [`Peers::connect`].
    pub(super) async fn forward(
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
            // Omit the principal if the caller is itself a broker.
            request_principal: (!caller.principal.is_broker).then(|| caller.principal.name().to_owned().into()),
            client_host_address: host.into(),
        };
        self.shared(image, broker_id, LatencyClass::Forwarded).await?.send(&envelope).await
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
