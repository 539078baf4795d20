//! The client's view of a cluster: cached metadata and connections to the brokers.

use futures_util::future::BoxFuture;
use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use protocol::ErrorCode;
use protocol::api::Request;
use protocol::messages::find_coordinator::FindCoordinatorRequest;
use protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use security::ClientSecurity;

use crate::retry::Retries;
use crate::{ClientError, Connection, TopicMetadata};

/// One topic's metadata, or why it is missing.
type TopicLookup = Result<Arc<TopicMetadata>, ClientError>;

/// FindCoordinator key types.
const GROUP_KEY_TYPE: i8 = 0;
const TRANSACTION_KEY_TYPE: i8 = 1;

/// A handle to a cluster. Clones share connections and cached metadata.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
}

struct Inner {
    bootstrap: Vec<String>,
    client_id: String,
    security: Arc<ClientSecurity>,
    is_controllers: bool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    addresses: BTreeMap<i32, String>,
    controller: Option<i32>,
    topics: BTreeMap<Arc<str>, Arc<TopicMetadata>>,
    connections: BTreeMap<(String, ConnectionKind), Arc<Connection>>,
    /// The number of times that cached topic metadata turned out to be stale.
    stale_metadata_count: usize,
}

/// Selects a connection to a broker. A broker responds in order on each connection, so long polls use a separate one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionKind {
    /// The connection for requests that the broker answers without long polling.
    Main,
    /// The connection for fetches, which the broker may hold until records arrive.
    Fetch,
}

impl Cluster {
    /// Connects in plaintext to the first reachable broker of a comma-separated list.
    pub fn connect<'a>(bootstrap: &'a str, client_id: &'a str) -> BoxFuture<'a, Result<Cluster, ClientError>> {
        Box::pin(async move { Cluster::connect_as(bootstrap, client_id, ClientSecurity::plaintext()).await })
    }

    /// Like [`Cluster::connect`], but every connection uses the TLS and SASL settings in `security`.
    ///
    /// # Errors
    /// If no broker is reachable, or TLS or SASL authentication fails.
    pub fn connect_as<'a>(
        bootstrap: &'a str,
        client_id: &'a str,
        security: Arc<ClientSecurity>,
    ) -> BoxFuture<'a, Result<Cluster, ClientError>> {
        Box::pin(async move {
            // As in Kafka's clients, an address may have a listener name prefix: PLAINTEXT://host:port.
            let bootstrap = bootstrap.split(',').map(|address| match address.split_once("://") {
                Some((_, address)) => address.trim(),
                None => address.trim(),
            });
            let bootstrap = bootstrap.filter(|address| !address.is_empty());
            let cluster = Cluster {
                inner: Arc::new(Inner {
                    bootstrap: bootstrap.map(str::to_owned).collect(),
                    client_id: client_id.into(),
                    security,
                    is_controllers: false,
                    state: Mutex::default(),
                }),
            };
            cluster.refresh(Some(&[]), false).await?;
            Ok(cluster)
        })
    }

    /// Creates a handle to the controller listeners at `addresses`, by node id (KIP-919). Controllers serve no metadata,
    /// so only requests to [`Cluster::any`] and [`Cluster::broker`] work.
    pub fn of_controllers(addresses: BTreeMap<i32, String>, client_id: &str, security: Arc<ClientSecurity>) -> Cluster {
        let (client_id, state) = (client_id.into(), Mutex::new(State { addresses, ..State::default() }));
        Cluster { inner: Arc::new(Inner { bootstrap: Vec::new(), client_id, security, is_controllers: true, state }) }
    }

    /// Whether this handle was created by [`Cluster::of_controllers`].
    pub fn is_controllers(&self) -> bool {
        self.inner.is_controllers
    }

    /// Returns a connection to any reachable broker.
    pub fn any(&self) -> BoxFuture<'_, Result<Arc<Connection>, ClientError>> {
        Box::pin(async move {
            let known = self.known_addresses();
            let mut reason = "the bootstrap server list is empty".to_string();
            for address in known.iter().chain(&self.inner.bootstrap) {
                match self.connection(address, ConnectionKind::Main).await {
                    Ok(connection) => return Ok(connection),
                    Err(error) if error.is_authentication_error() => return Err(error),
                    Err(error) => reason = error.to_string(),
                }
            }
            Err(ClientError::NoBroker { reason })
        })
    }

    /// Returns the broker addresses. The order rotates whenever cached metadata turns out to be stale, so that the
    /// client asks another broker: one that is isolated by a network partition would keep serving stale metadata.
    fn known_addresses(&self) -> Vec<String> {
        let state = self.state();
        let mut known: Vec<String> = state.addresses.values().cloned().collect();
        let first = state.stale_metadata_count % known.len().max(1);
        known.rotate_left(first);
        known
    }

    /// The TLS and SASL settings of all connections.
    pub fn security(&self) -> &Arc<ClientSecurity> {
        &self.inner.security
    }

    /// Returns a connection to the broker with this id. Fails if the broker is unknown or unreachable.
    pub fn broker(&self, id: i32) -> BoxFuture<'_, Result<Arc<Connection>, ClientError>> {
        Box::pin(async move { self.broker_connection(id, ConnectionKind::Main).await })
    }

    pub(crate) async fn broker_connection(
        &self,
        id: i32,
        kind: ConnectionKind,
    ) -> Result<Arc<Connection>, ClientError> {
        self.connection(&self.require_address(id)?, kind).await
    }

    /// Opens a connection to a broker that nothing else uses.
    pub(crate) async fn dedicated_connection(&self, id: i32) -> Result<Connection, ClientError> {
        self.open(&self.require_address(id)?).await
    }

    fn require_address(&self, id: i32) -> Result<String, ClientError> {
        let code = ErrorCode::LEADER_NOT_AVAILABLE;
        self.address(id).ok_or_else(|| ClientError::Kafka { what: format!("broker {id}"), code, message: None })
    }

    /// Whether the latest metadata lists exactly one broker.
    pub fn is_one_broker(&self) -> bool {
        self.state().addresses.len() == 1
    }

    /// The ids of the brokers in the latest metadata.
    pub fn broker_ids(&self) -> Vec<i32> {
        self.state().addresses.keys().copied().collect()
    }

    /// The broker's address in the latest metadata.
    pub fn address(&self, id: i32) -> Option<String> {
        self.state().addresses.get(&id).cloned()
    }

    /// Refreshes the metadata and returns a connection to every broker. Fails if any broker is unreachable.
    pub fn brokers(&self) -> BoxFuture<'_, Result<Vec<Arc<Connection>>, ClientError>> {
        Box::pin(async move {
            self.refresh(Some(&[]), false).await?;
            let addresses: Vec<String> = self.state().addresses.values().cloned().collect();
            let mut connections = Vec::with_capacity(addresses.len());
            for address in addresses {
                connections.push(self.connection(&address, ConnectionKind::Main).await?);
            }
            Ok(connections)
        })
    }

    /// Sends an admin request to the controller. `code` extracts the response's error code; on NOT_CONTROLLER the
    /// request is retried at the new controller.
    ///
    /// # Errors
    /// After a connection error, the request may or may not have been applied.
    pub async fn admin<R: Request>(
        &self,
        request: &R,
        code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ClientError> {
        let mut retries = Retries::default();
        loop {
            let controller = self.state().controller;
            let connection = match controller {
                Some(id) => self.broker(id).await?,
                None => self.any().await?,
            };
            let response = connection.send(request).await?;
            if code(&response) != ErrorCode::NOT_CONTROLLER {
                return Ok(response);
            }
            let failure = ClientError::check(R::NAME, ErrorCode::NOT_CONTROLLER, None);
            if let Err(failure) = failure {
                retries.after(failure).await?;
            }
            self.refresh(Some(&[]), false).await?;
        }
    }

    /// Returns a connection to the group's coordinator, retrying on retriable errors.
    pub fn coordinator<'a>(&'a self, group_id: &'a str) -> BoxFuture<'a, Result<Arc<Connection>, ClientError>> {
        Box::pin(async move { self.connect_coordinator(group_id, GROUP_KEY_TYPE).await })
    }

    /// Returns a connection to the transaction coordinator of `transactional_id`, retrying on retriable errors.
    pub fn transaction_coordinator<'a>(
        &'a self,
        transactional_id: &'a str,
    ) -> BoxFuture<'a, Result<Arc<Connection>, ClientError>> {
        Box::pin(async move { self.connect_coordinator(transactional_id, TRANSACTION_KEY_TYPE).await })
    }

    /// Returns the broker id of the transaction coordinator, retrying on retriable errors.
    pub async fn transaction_coordinator_id(&self, transactional_id: &str) -> Result<i32, ClientError> {
        let mut retries = Retries::default();
        loop {
            match self.find_coordinator(transactional_id, TRANSACTION_KEY_TYPE).await {
                Ok((id, _)) => return Ok(id),
                Err(failure) => retries.after(failure).await?,
            }
        }
    }

    async fn connect_coordinator(&self, key: &str, key_type: i8) -> Result<Arc<Connection>, ClientError> {
        let mut retries = Retries::default();
        loop {
            let connection = match self.find_coordinator(key, key_type).await {
                Ok((_, address)) => self.connection(&address, ConnectionKind::Main).await,
                Err(failure) => Err(failure),
            };
            match connection {
                Ok(connection) => return Ok(connection),
                Err(failure) => retries.after(failure).await?,
            }
        }
    }

    /// Opens a dedicated coordinator connection for a group member. On a shared connection, one member's pending
    /// JoinGroup would block the responses that tell the other members to rejoin. The caller is responsible for
    /// retries.
    pub(crate) async fn member_connection(&self, group_id: &str) -> Result<Arc<Connection>, ClientError> {
        let (_, address) = self.find_coordinator(group_id, GROUP_KEY_TYPE).await?;
        Ok(Arc::new(self.open(&address).await?))
    }

    /// Returns the coordinator's broker id and address.
    async fn find_coordinator(&self, key: &str, key_type: i8) -> Result<(i32, String), ClientError> {
        let request = FindCoordinatorRequest { key: key.into(), key_type, coordinator_keys: vec![key.into()] };
        let response = self.any().await?.send(&request).await?;
        let (code, message, id, host, port) = match response.coordinators.into_iter().next() {
            Some(found) => (found.error_code, found.error_message, found.node_id, found.host, found.port),
            None => (response.error_code, response.error_message, response.node_id, response.host, response.port),
        };
        ClientError::check(
            format!(
                "the coordinator of {} {key}",
                if key_type == GROUP_KEY_TYPE { "group" } else { "transactional id" }
            ),
            code,
            message,
        )?;
        Ok((id, join_address(&host, port)))
    }

    /// Fetches metadata for `names`, or for all topics if `None`. Each topic has its own result.
    pub fn topics<'a>(&'a self, names: Option<&'a [&'a str]>) -> BoxFuture<'a, Result<Vec<TopicLookup>, ClientError>> {
        Box::pin(async move { self.refresh(names, false).await })
    }

    /// Fetches fresh metadata for one topic. Fails with UNKNOWN_TOPIC_OR_PARTITION if the topic does not exist.
    pub async fn topic(&self, name: &str) -> Result<Arc<TopicMetadata>, ClientError> {
        self.one_topic(name, false).await
    }

    /// Like [`Cluster::topic`], but prefers a broker that is already connected, so that a hung one cannot delay a command's
    /// first look at the topic.
    pub async fn topic_from_connected_broker(&self, name: &str) -> Result<Arc<TopicMetadata>, ClientError> {
        let connected = self.state().connections.values().find(|connection| connection.is_open()).cloned();
        match connected {
            Some(broker) => only_topic(name, self.refresh_from(&broker, Some(&[name]), false).await?),
            None => self.topic(name).await,
        }
    }

    /// Fetches metadata for one topic, allowing the broker to auto-create it. Retries, because a new topic takes time
    /// to reach all brokers.
    pub fn topic_or_create<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Arc<TopicMetadata>, ClientError>> {
        Box::pin(async move {
            let mut retries = Retries::default();
            loop {
                match self.one_topic(name, true).await {
                    Ok(topic) => return Ok(topic),
                    Err(failure) => retries.after(failure).await?,
                }
            }
        })
    }

    async fn one_topic(&self, name: &str, create: bool) -> Result<Arc<TopicMetadata>, ClientError> {
        only_topic(name, self.refresh(Some(&[name]), create).await?)
    }

    /// Returns the topic's cached metadata, fetching it on a cache miss.
    pub(crate) async fn cached_topic(&self, name: &str) -> Result<Arc<TopicMetadata>, ClientError> {
        let known = self.state().topics.get(name).cloned();
        match known {
            Some(topic) => Ok(topic),
            None => self.topic(name).await,
        }
    }

    /// Drops a topic's stale metadata, so that the next use fetches it again.
    pub(crate) fn invalidate_topic(&self, name: &str) {
        let mut state = self.state();
        state.topics.remove(name);
        state.stale_metadata_count = state.stale_metadata_count.wrapping_add(1);
    }

    async fn refresh(
        &self,
        names: Option<&[&str]>,
        create: bool,
    ) -> Result<Vec<Result<Arc<TopicMetadata>, ClientError>>, ClientError> {
        self.refresh_from(&*self.any().await?, names, create).await
    }

    async fn refresh_from(
        &self,
        broker: &Connection,
        names: Option<&[&str]>,
        create: bool,
    ) -> Result<Vec<Result<Arc<TopicMetadata>, ClientError>>, ClientError> {
        let topic = |name: &&str| MetadataRequestTopic { name: Some(name.to_string()), ..Default::default() };
        let request = MetadataRequest {
            topics: names.map(|names| names.iter().map(topic).collect()),
            allow_auto_topic_creation: create,
            ..Default::default()
        };
        let response = broker.send(&request).await?;
        let topics: Vec<_> = response.topics.into_iter().map(|t| TopicMetadata::from_wire(t).map(Arc::new)).collect();
        let mut state = self.state();
        state.addresses = response.brokers.iter().map(|b| (b.node_id, join_address(&b.host, b.port))).collect_map();
        state.controller = Some(response.controller_id).filter(|id| state.addresses.contains_key(id));
        let known = topics.iter().flatten().map(|topic| (Arc::clone(&topic.name), Arc::clone(topic)));
        state.topics.extend(known);
        Ok(topics)
    }

    async fn connection(&self, address: &str, kind: ConnectionKind) -> Result<Arc<Connection>, ClientError> {
        let key = (address.to_string(), kind);
        if let Some(connection) = self.state().connections.get(&key)
            && connection.is_open()
        {
            return Ok(Arc::clone(connection));
        }
        let connection = Arc::new(self.open(address).await?);
        self.state().connections.insert(key, Arc::clone(&connection));
        Ok(connection)
    }

    async fn open(&self, address: &str) -> Result<Connection, ClientError> {
        let opened = Connection::connect_as(address, &self.inner.client_id, &self.inner.security).await;
        opened.map_err(|error| match error {
            // The user did not configure this address, so the error must explain that a broker advertised it.
            ClientError::Io { address, source } if !self.inner.bootstrap.contains(&address) => {
                ClientError::Advertised { address, source }
            }
            error => error,
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.inner.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn only_topic(
    name: &str,
    mut topics: Vec<Result<Arc<TopicMetadata>, ClientError>>,
) -> Result<Arc<TopicMetadata>, ClientError> {
    let code = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    topics.pop().unwrap_or_else(|| Err(ClientError::Kafka { what: format!("topic {name}"), code, message: None }))
}

/// Formats `host:port`, with brackets around an IPv6 address.
#[must_use]
pub fn join_address(host: &str, port: i32) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
