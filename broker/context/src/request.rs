//! The request context passed to handlers, and the outcomes that handlers return.

use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use access::authn::{Authenticator, SaslSession};
use access::authz::Caller;
use access::quota::{Mute, QuotaAccount, QuotaClient};
use cluster::PEER_CLIENT_ID_PREFIX;
use config::Listener;
use foundation::instruments::{ClientLatency, OpenConnectionGuard};
use foundation::principal::Principal;
use protocol::Uuid;
use protocol::api::Request;
use protocol::frame::RequestHeader;
use protocol::messages::{
    AddPartitionsToTxnRequest, ApiVersionsRequest, DescribeConfigsRequest, DescribeGroupsRequest,
    DescribeLogDirsRequest, DescribeQuorumRequest, EnvelopeRequest, FetchRequest, ListOffsetsRequest,
    WriteTxnMarkersRequest,
};
use share::ConnectionSessions;
use state::acl::{Operation, Resource, ResourceType};
use state::cluster::{BrokerIncarnation, Topic};
use tokio::task::JoinSet;

use crate::Broker;

/// The longest client id, software name or software version that a connection keeps.
const CLIENT_NAME_MAX_BYTES: usize = 512;

/// The APIs of Kafka that brokers send to each other, apart from Fetch.
const INTER_BROKER_APIS: [i16; 9] = [
    AddPartitionsToTxnRequest::KEY,
    ApiVersionsRequest::KEY,
    DescribeConfigsRequest::KEY,
    DescribeGroupsRequest::KEY,
    DescribeLogDirsRequest::KEY,
    DescribeQuorumRequest::KEY,
    EnvelopeRequest::KEY,
    ListOffsetsRequest::KEY,
    WriteTxnMarkersRequest::KEY,
];
/// Ottla's own APIs have keys from this one on.
const FIRST_PRIVATE_KEY: i16 = 10_000;

/// The first Fetch version in which a replica sends its broker epoch.
const FIRST_REPLICA_STATE_VERSION: i16 = 15;
/// How long a fetch waits when there is no memory for a long poll. Without any wait the consumer would spin.
pub const SHORT_WAIT: Duration = Duration::from_millis(20);

/// A type-erased deferred response.
type ResponseFuture<R> = Pin<Box<dyn Future<Output = R> + Send>>;

/// The outcome of a handler that may defer its response.
pub enum HandlerOutcome<R, W = ResponseFuture<R>> {
    /// Respond immediately.
    Respond(R),
    /// The request has taken effect, so the connection's next request may start. The future yields the response.
    Deferred(W),
    /// Respond and close the connection, because authentication failed.
    RespondAndClose(R),
    /// Send no response (Produce with acks=0).
    NoResponse,
    /// Close the connection. This is the only way to report a failure to a client that expects no response.
    Close,
}

impl<R> HandlerOutcome<R> {
    /// Defers the response until `future` resolves.
    pub fn defer(future: impl Future<Output = R> + Send + 'static) -> HandlerOutcome<R> {
        HandlerOutcome::Deferred(Box::pin(future))
    }
}

impl<R: Default + Send + 'static> HandlerOutcome<R> {
    /// Like `defer`, but starts `work` now, regardless of earlier pending responses. Closing the connection cancels it.
    pub fn spawn(work: impl Future<Output = R> + Send + 'static) -> HandlerOutcome<R> {
        let mut tasks = JoinSet::new();
        tasks.spawn(work);
        // A panicked task yields the default response. The panic hook has already reported the panic.
        HandlerOutcome::defer(async move { tasks.join_next().await.and_then(Result::ok).unwrap_or_default() })
    }
}

/// The result of starting a handler, which usually finishes synchronously but may return a future.
pub enum HandlerStart<R, F> {
    /// The handler has finished, so the connection's next request may start.
    Ready(HandlerOutcome<R>),
    /// The handler is still running. The connection's next request may start only after this future resolves.
    Pending(F),
}

/// The state of a client connection.
pub struct ConnectionInfo {
    pub peer: SocketAddr,
    /// The local address that the client connected to, and can therefore reach.
    pub local: SocketAddr,
    pub listener: Arc<Listener>,
    /// Whether `listener` is a controller listener, which offers only some APIs (KIP-919).
    pub is_controller_listener: bool,
    /// Set after authentication.
    principal: OnceLock<Principal>,
    /// The TLS SNI name, if the client sent one.
    sni_name: OnceLock<String>,
    /// The listener's authenticator.
    pub authenticator: Arc<Authenticator>,
    /// The SASL session; `None` if the listener does not require SASL.
    pub session: Option<Box<SaslSession>>,
    /// The client software name and version from ApiVersions (KIP-511).
    software: OnceLock<(String, String)>,
    /// Counts this connection in the listener's metrics.
    pub metrics: OpenConnectionGuard,
    /// The first client id seen on this connection. Clients rarely change it.
    pub client_id: OnceLock<Arc<str>>,
    /// Produce latency metrics, set on the first Produce request.
    pub(crate) produce_latency: OnceLock<Arc<ClientLatency>>,
    /// The deadline until which the connection is throttled.
    pub throttle: Arc<Mute>,
    /// The first client instance id seen in a telemetry request (KIP-714).
    client_instance_id: OnceLock<Uuid>,
    /// Set once the client opens a share session.
    pub share_sessions: OnceLock<ConnectionSessions>,
    /// Whether the last Fetch request came from a follower.
    pub is_follower: AtomicBool,
    /// How often all buffered responses have been written to the socket.
    pub output_drains: Arc<AtomicU64>,
    /// Whether the latest request arrived before all earlier responses were written.
    pub is_pipelining: AtomicBool,
}

impl ConnectionInfo {
    /// Creates the state of a newly accepted connection.
    pub fn new(peer: SocketAddr, local: SocketAddr, authenticator: &Arc<Authenticator>) -> ConnectionInfo {
        let listener = Arc::clone(authenticator.listener());
        ConnectionInfo {
            peer,
            local,
            metrics: OpenConnectionGuard::new(&listener.name),
            listener,
            is_controller_listener: false,
            principal: OnceLock::new(),
            sni_name: OnceLock::new(),
            authenticator: Arc::clone(authenticator),
            session: SaslSession::new(authenticator, peer).map(Box::new),
            software: OnceLock::new(),
            client_id: OnceLock::new(),
            produce_latency: OnceLock::new(),
            throttle: Arc::default(),
            client_instance_id: OnceLock::new(),
            share_sessions: OnceLock::new(),
            is_follower: AtomicBool::new(false),
            output_drains: Arc::default(),
            is_pipelining: AtomicBool::new(false),
        }
    }

    pub fn principal(&self) -> &Principal {
        self.principal.get().unwrap_or_else(|| Principal::shared_anonymous())
    }

    /// Whether the client must authenticate and has not done so yet.
    pub fn is_unauthenticated(&self) -> bool {
        self.session.as_ref().is_some_and(|session| !session.has_authenticated())
    }

    /// Records the TLS SNI name: the host name that the client connected to and expects in the certificate.
    pub fn set_sni_name(&self, name: &str) {
        let _ = self.sni_name.set(name.to_owned());
    }

    /// Returns the name or address, and the port, that the client connected to.
    pub fn connected_endpoint(&self) -> (String, u16) {
        let address = || self.local.ip().to_canonical().to_string();
        (self.sni_name.get().cloned().unwrap_or_else(address), self.local.port())
    }

    /// Returns the endpoint on the host, if the client came from there through a published port. Rootless engines forward from
    /// the container's own address. A client that names a host for TLS can reach that one.
    fn forwarded_endpoint(&self, forwarders: &[IpAddr]) -> Option<(String, u16)> {
        let (peer, local) = (self.peer.ip().to_canonical(), self.local.ip().to_canonical());
        let is_forwarded = forwarders.contains(&peer) || !forwarders.is_empty() && peer == local && !peer.is_loopback();
        (is_forwarded && self.sni_name.get().is_none()).then(|| ("localhost".to_owned(), self.local.port()))
    }

    /// Records the authenticated principal. It never changes for the life of the connection.
    pub fn set_principal(&self, principal: Principal) {
        let _ = self.principal.set(principal);
    }

    /// Records the client's software name and version. Only the first call has an effect.
    pub fn set_software(&self, name: String, version: String) {
        self.metrics.set_software(&name, &version);
        let truncate = |text: &str| text[..text.floor_char_boundary(CLIENT_NAME_MAX_BYTES)].to_owned();
        let _ = self.software.set((truncate(&name), truncate(&version)));
    }

    /// Records the client's telemetry instance id. The broker forgets that client instance when this connection closes.
    pub fn set_client_instance_id(&self, client_instance_id: Uuid) {
        // A proxy may carry several client instances on one connection. Only the first is recorded, and so removed when
        // the connection closes; the others expire when idle.
        let _ = self.client_instance_id.set(client_instance_id);
    }

    /// The client instance id, if the client has sent a telemetry request.
    pub fn client_instance_id(&self) -> Option<Uuid> {
        self.client_instance_id.get().copied()
    }
}

/// A partition's leader and its advertised endpoint.
pub struct LeaderEndpoint {
    pub id: i32,
    pub epoch: i32,
    pub host: String,
    pub port: u16,
    pub rack: Option<String>,
}

/// The broker, connection state and request header. Handlers have no access to the socket.
#[derive(Clone)]
pub struct Context {
    pub broker: Arc<Broker>,
    pub connection: Arc<ConnectionInfo>,
    pub api_key: i16,
    pub version: i16,
    pub correlation_id: i32,
    /// The size of the receive buffer that holds the request. The whole buffer stays allocated while any slice of the
    /// request is retained.
    pub buffer_bytes: usize,
    /// The client id from the request header; empty if the client sent none.
    pub client_id: Arc<str>,
    /// The size of the request, including the header.
    pub request_bytes: usize,
    /// Whether the request may wait. False if there is no memory to keep it pending, so a long poll has to return
    /// early.
    pub may_wait: bool,
    /// Set if the request is one page of a larger one.
    pub paged_fetch: Option<Arc<PagedFetch>>,
}

/// What the pages of one Fetch request have in common. Each responds at once and without a session.
#[derive(Default)]
pub struct PagedFetch {
    /// The size of the records in the pages so far.
    pub record_bytes: AtomicUsize,
    /// How long the request may wait for records.
    pub wait: OnceLock<Duration>,
}

impl PagedFetch {
    /// Delays a response without records, which would make the consumer spin.
    pub async fn wait_if_empty(&self) {
        if let Some(wait) = self.wait.get().filter(|_| self.record_bytes.load(Ordering::Relaxed) == 0) {
            tokio::time::sleep(*wait).await;
        }
    }
}

impl Context {
    pub fn new(
        broker: &Arc<Broker>,
        connection: &Arc<ConnectionInfo>,
        header: RequestHeader,
        buffer_bytes: usize,
        request_bytes: usize,
    ) -> Context {
        let client_id = header.client_id.unwrap_or_default();
        if client_id.len() <= CLIENT_NAME_MAX_BYTES {
            connection.client_id.get_or_init(|| Arc::clone(&client_id));
        }
        Context {
            broker: Arc::clone(broker),
            connection: Arc::clone(connection),
            api_key: header.api_key,
            version: header.api_version,
            correlation_id: header.correlation_id,
            buffer_bytes,
            client_id,
            request_bytes,
            may_wait: true,
            paged_fetch: None,
        }
    }

    fn caller(&self) -> Caller<'_> {
        let host = self.connection.peer.ip().to_canonical();
        Caller { principal: self.connection.principal(), host, api_key: self.api_key }
    }

    /// Authorizes an operation and logs a denial.
    pub fn authorize(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let authorizer = self.broker.authorizer();
        authorizer.is_disabled() || authorizer.authorize(self.caller(), operation, resource)
    }

    /// Like `authorize`, but does not log a denial. Used to filter listings.
    pub fn authorize_quietly(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let authorizer = self.broker.authorizer();
        authorizer.is_disabled() || authorizer.authorize_quietly(self.caller(), operation, resource)
    }

    /// Whether the client may perform `operation` on at least one resource of type `kind`.
    pub fn authorize_by_resource_type(&self, operation: Operation, kind: ResourceType) -> bool {
        let authorizer = self.broker.authorizer();
        authorizer.is_disabled() || authorizer.authorize_by_resource_type(self.caller(), operation, kind)
    }

    /// Returns the authorized operations as a bit field, if the client requested them (KIP-430).
    pub fn authorized_operations(&self, requested: bool, resource: Resource<'_>) -> i32 {
        const NOT_REQUESTED: i32 = i32::MIN;
        if requested { self.broker.authorizer().operations(self.caller(), resource) } else { NOT_REQUESTED }
    }

    /// Returns the account that tracks the client's quota usage, or `None` (cheaply) if no quotas exist. Authentication
    /// requests are exempt.
    pub fn quota_account(&self) -> Option<QuotaAccount> {
        let client = || {
            let user = Arc::clone(self.connection.principal().shared_name());
            QuotaClient { user, client_id: Arc::clone(&self.client_id) }
        };
        let quota_account =
            QuotaAccount::if_active(self.broker.quotas(), client, self.broker.clock(), &self.connection.throttle);
        quota_account.filter(|_| !self.connection.is_unauthenticated() && !self.is_inter_broker_request())
    }

    /// Whether the request is exempt from quotas, because throttling it would delay the client requests that depend on it.
    /// Without ACLs any client can use a broker's client ID, so that alone never exempts records or mutations.
    fn is_inter_broker_request(&self) -> bool {
        let is_inter_broker_api = match self.api_key {
            FetchRequest::KEY => {
                self.connection.is_follower.load(Ordering::Relaxed) || self.connection.principal().is_broker
            }
            key => key >= FIRST_PRIVATE_KEY || INTER_BROKER_APIS.contains(&key),
        };
        is_inter_broker_api && self.is_from_broker()
    }

    /// Identifies the fetching replica; `None` for consumers, whose replica id is negative. Before v15 the request has no
    /// broker epoch, so the replica's current epoch in the cluster metadata is used.
    pub fn follower_incarnation(&self, request: &FetchRequest) -> Option<BrokerIncarnation> {
        let state = &request.replica_state;
        let (broker_id, broker_epoch) = if self.version < FIRST_REPLICA_STATE_VERSION {
            (request.replica_id, -1)
        } else {
            (state.replica_id, state.replica_epoch)
        };
        if broker_id < 0 {
            return None;
        }
        let registered_epoch = || self.broker.image().broker(broker_id).map_or(-1, |broker| broker.epoch);
        Some(BrokerIncarnation {
            broker_id,
            broker_epoch: if broker_epoch < 0 { registered_epoch() } else { broker_epoch },
        })
    }

    /// The produce latency metrics for this client id.
    pub(crate) fn produce_latency(&self) -> Arc<ClientLatency> {
        // Cached, because clients do not change their id on a connection.
        Arc::clone(self.connection.produce_latency.get_or_init(|| ClientLatency::for_client(&self.client_id)))
    }

    /// The client attributes that telemetry subscriptions match on.
    pub fn telemetry_client(&self) -> telemetry::Client<'_> {
        let software = self.connection.software.get();
        telemetry::Client {
            client_id: &self.client_id,
            software: software.map(|(name, version)| (name.as_str(), version.as_str())),
            peer: self.connection.peer,
        }
    }

    /// Returns the current leader, for a client with a stale leader or epoch (KIP-951). `None` if there is no leader.
    pub fn current_leader(&self, topic: &Topic, partition: i32) -> Option<LeaderEndpoint> {
        let state = topic.partition(partition)?;
        let (host, port) = self.advertised_endpoint(state.leader)?;
        let rack = self.broker.image().broker(state.leader).and_then(|broker| broker.rack.clone());
        Some(LeaderEndpoint { id: state.leader, epoch: state.leader_epoch, host, port, rack })
    }

    /// Whether the request comes from another broker, judging by its client id. Any client can send such an id, so the
    /// principal must also have the `ClusterAction` permission.
    pub fn is_from_broker(&self) -> bool {
        let id = self.client_id.strip_prefix(PEER_CLIENT_ID_PREFIX).and_then(|id| id.parse::<i32>().ok());
        id.is_some_and(|id| id != self.broker.node_id() && self.broker.image().broker(id).is_some())
            && self.authorize_quietly(Operation::ClusterAction, Resource::CLUSTER)
    }

    /// Like `current_leader`, but `None` if this broker is the leader. A not-leader error that names this broker as leader
    /// would make the client retry forever.
    pub fn remote_leader(&self, topic: &Topic, partition: i32) -> Option<LeaderEndpoint> {
        self.current_leader(topic, partition).filter(|leader| leader.id != self.broker.node_id())
    }

    /// Where the client connects from, as Kafka prints it: `/192.0.2.1`.
    pub fn client_host(&self) -> String {
        format!("/{}", self.connection.peer.ip())
    }

    /// Returns the endpoint that `broker_id` advertises for this connection's listener. If that is the local broker and
    /// it advertises none, returns the name or address that the client connected to.
    pub fn advertised_endpoint(&self, broker_id: i32) -> Option<(String, u16)> {
        let (broker, connection) = (&self.broker, &self.connection);
        if broker_id == broker.node_id() {
            // Use the current configuration, because advertised listeners can change at runtime.
            let config = broker.config();
            let listener = config.listeners.iter().find(|listener| listener.name == connection.listener.name);
            let advertised = listener.and_then(|listener| {
                listener.advertised.clone().or_else(|| connection.forwarded_endpoint(&listener.port_forwarders))
            });
            return Some(advertised.unwrap_or_else(|| connection.connected_endpoint()));
        }
        let image = broker.image();
        let listener = image.broker(broker_id)?.listener(&connection.listener.name)?;
        Some((listener.host.clone(), listener.port))
    }
}
