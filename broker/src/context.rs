//! What a handler knows besides its request, and how it may answer.

use std::future::Future;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};

use protocol::Uuid;
use protocol::frame::RequestHeader;
use state::acl::{Operation, Resource, ResourceType};
use state::cluster::Topic;
use tokio::task::JoinSet;

use crate::access::Caller;
use crate::broker::Broker;
use crate::cluster::PEER_CLIENT_ID;
use crate::config::Listener;
use crate::instruments::{ClientLatency, Connected};
use crate::login::{Door, Session};
use crate::principal::Principal;
use crate::quota::{Account, Client, Mute};
use crate::telemetry;

/// The longest client id, software name or software version that a connection keeps.
const KEPT_NAME_MAX_BYTES: usize = 512;

/// An answer that waits, of whatever kind.
type Waits<R> = Pin<Box<dyn Future<Output = R> + Send>>;

/// What a handler that may wait says.
pub(crate) enum Later<R, W = Waits<R>> {
    /// The answer.
    Now(R),
    /// Its effects are ordered; the answer comes when something else has happened.
    Wait(W),
    /// The answer, and the connection ends: the client could not show who it is.
    Last(R),
    /// The client expects no answer (produce with acks=0).
    Silent,
    /// The connection ends: the only way to tell a client that expects no answer of a failure.
    Close,
}

impl<R> Later<R> {
    /// An answer that waits for `future`.
    pub(crate) fn wait(future: impl Future<Output = R> + Send + 'static) -> Later<R> {
        Later::Wait(Box::pin(future))
    }
}

impl<R: Default + Send + 'static> Later<R> {
    /// The same for work that begins now, whoever waits before it on this connection. It ends with the connection.
    pub(crate) fn begin(work: impl Future<Output = R> + Send + 'static) -> Later<R> {
        let mut begun = JoinSet::new();
        begun.spawn(work);
        // A panic in it was reported by the panic hook already.
        Later::wait(async move { begun.join_next().await.and_then(Result::ok).unwrap_or_default() })
    }
}

/// What a handler says that need not wait as a rule.
pub(crate) enum Handled<R, F> {
    /// Its effects are ordered.
    Known(Later<R>),
    /// They will be.
    Going(F),
}

/// Who is at the other end.
pub(crate) struct ConnectionInfo {
    pub(crate) peer: SocketAddr,
    /// The address on which this client reached us, which is therefore one it can reach.
    pub(crate) local: SocketAddr,
    pub(crate) listener: Arc<Listener>,
    /// Who it is, once it has shown it.
    principal: OnceLock<Principal>,
    /// By which name it came, if it said so, as clients with TLS do.
    server_name: OnceLock<String>,
    /// By which it came in.
    pub(crate) door: Arc<Door>,
    /// How it logs in; `None` where nobody has to.
    pub(crate) session: Option<Box<Session>>,
    /// What the client said of itself in ApiVersions (KIP-511): name and version.
    software: OnceLock<(String, String)>,
    /// Its place in what is told of its listener.
    pub(crate) counted: Connected,
    /// What the client called itself first, which few ever change.
    pub(crate) client_id: OnceLock<Arc<str>>,
    /// Where its produce requests are timed, from the first one on.
    pub(crate) producer: OnceLock<Arc<ClientLatency>>,
    /// Until when it was told to be silent.
    pub(crate) mute: Arc<Mute>,
    /// As whom it came first to ask what to measure of itself, or to push it (KIP-714).
    client_instance_id: OnceLock<Uuid>,
}

impl ConnectionInfo {
    /// Of a client that has said nothing yet, and came in by `door`.
    pub(crate) fn new(peer: SocketAddr, local: SocketAddr, door: &Arc<Door>) -> ConnectionInfo {
        let listener = Arc::clone(door.listener());
        ConnectionInfo {
            peer,
            local,
            counted: Connected::to(&listener.name),
            listener,
            principal: OnceLock::new(),
            server_name: OnceLock::new(),
            door: Arc::clone(door),
            session: door.session(peer).map(Box::new),
            software: OnceLock::new(),
            client_id: OnceLock::new(),
            producer: OnceLock::new(),
            mute: Arc::default(),
            client_instance_id: OnceLock::new(),
        }
    }

    /// Who it is.
    pub(crate) fn principal(&self) -> &Principal {
        self.principal.get().unwrap_or_else(|| Principal::nobody())
    }

    /// Whether it has to log in, and has not.
    pub(crate) fn is_stranger(&self) -> bool {
        self.session.as_ref().is_some_and(|session| !session.has_begun())
    }

    /// The client wants the server of this name, which it looks for in certificates.
    pub(crate) fn came_to(&self, name: &str) {
        let _ = self.server_name.set(name.to_owned());
    }

    /// It has shown who it is. That never changes while the connection lasts.
    pub(crate) fn is_of(&self, principal: Principal) {
        let _ = self.principal.set(principal);
    }

    /// The client says what it is. It does so once per connection; a second time changes nothing.
    pub(crate) fn comes_from(&self, name: String, version: String) {
        self.counted.comes_from(&name, &version);
        let kept = |text: &str| text[..text.floor_char_boundary(KEPT_NAME_MAX_BYTES)].to_owned();
        let _ = self.software.set((kept(&name), kept(&version)));
    }

    /// The client asks for subscriptions or pushes metrics. It is forgotten when this connection ends.
    pub(crate) fn pushes_as(&self, client_instance_id: Uuid) {
        // Behind a proxy there may be several; the others are forgotten when they are silent for long.
        let _ = self.client_instance_id.set(client_instance_id);
    }

    /// As whom it asked for subscriptions, if it did.
    pub(crate) fn client_instance_id(&self) -> Option<Uuid> {
        self.client_instance_id.get().copied()
    }
}

/// Who leads a partition, and where the client finds it.
pub(crate) struct Leader {
    pub(crate) id: i32,
    pub(crate) epoch: i32,
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) rack: Option<String>,
}

/// The broker, the connection, and the header of the request. Never a socket.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) broker: Arc<Broker>,
    pub(crate) connection: Arc<ConnectionInfo>,
    pub(crate) api_key: i16,
    pub(crate) version: i16,
    pub(crate) correlation_id: i32,
    /// What keeping any part of the request keeps.
    pub(crate) buffer_bytes: usize,
    /// Empty when the client sent none.
    pub(crate) client_id: Arc<str>,
    /// Of the whole request, header included.
    pub(crate) request_bytes: usize,
    /// False when there is no memory to keep the request pending, so a long poll has to return early.
    pub(crate) may_wait: bool,
}

impl Context {
    pub(crate) fn new(
        broker: &Arc<Broker>,
        connection: &Arc<ConnectionInfo>,
        header: RequestHeader,
        buffer_bytes: usize,
        request_bytes: usize,
    ) -> Context {
        let client_id = header.client_id.unwrap_or_default();
        if client_id.len() <= KEPT_NAME_MAX_BYTES {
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
        }
    }

    fn caller(&self) -> Caller<'_> {
        let host = self.connection.peer.ip().to_canonical();
        Caller { principal: self.connection.principal(), host, api_key: self.api_key }
    }

    /// Whether the client may do that. A refusal is logged.
    pub(crate) fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let access = self.broker.access();
        access.is_open() || access.may(self.caller(), operation, resource)
    }

    /// The same for lists that merely leave out what the client must not see.
    pub(crate) fn may_see(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let access = self.broker.access();
        access.is_open() || access.may_see(self.caller(), operation, resource)
    }

    /// Whether the client may do that with any resource of a kind.
    pub(crate) fn may_with_any(&self, operation: Operation, kind: ResourceType) -> bool {
        let access = self.broker.access();
        access.is_open() || access.may_with_any(self.caller(), operation, kind)
    }

    /// All that the client may do with it, one bit each, if it `asked` (KIP-430).
    pub(crate) fn operations(&self, asked: bool, resource: Resource<'_>) -> i32 {
        const NOT_ASKED: i32 = i32::MIN;
        if asked { self.broker.access().operations(self.caller(), resource) } else { NOT_ASKED }
    }

    /// The client as quotas see it. `None`, at the price of a look, while nobody has any. Logging in is nobody's use.
    pub(crate) fn account(&self) -> Option<Account> {
        let client = || {
            let user = Arc::clone(self.connection.principal().shared_name());
            Client { user, client_id: Arc::clone(&self.client_id) }
        };
        let account = Account::of(self.broker.quotas(), client, self.broker.clock(), &self.connection.mute);
        // What brokers ask of each other, clients wait for.
        account.filter(|_| !self.connection.is_stranger() && !self.is_from_broker())
    }

    /// Where the produce requests of this client id are timed.
    pub(crate) fn producer(&self) -> Arc<ClientLatency> {
        // Found once: clients do not change their id on the way.
        Arc::clone(self.connection.producer.get_or_init(|| ClientLatency::of(&self.client_id)))
    }

    /// The client as subscriptions to its metrics see it.
    pub(crate) fn telemetry_client(&self) -> telemetry::Client<'_> {
        let software = self.connection.software.get();
        telemetry::Client {
            client_id: &self.client_id,
            software: software.map(|(name, version)| (name.as_str(), version.as_str())),
            peer: self.connection.peer,
        }
    }

    /// Who leads a partition now, for a client that believes in another leader or an older epoch (KIP-951). None when
    /// nobody does.
    pub(crate) fn leader_of(&self, topic: &Topic, partition: i32) -> Option<Leader> {
        let state = topic.partition(partition)?;
        let (host, port) = self.endpoint_of(state.leader)?;
        let rack = self.broker.image().broker(state.leader).and_then(|broker| broker.rack.clone());
        Some(Leader { id: state.leader, epoch: state.leader_epoch, host, port, rack })
    }

    /// Whether another broker of the cluster asks: by what it calls itself, which anybody may, and by what it may do.
    pub(crate) fn is_from_broker(&self) -> bool {
        let id = self.client_id.strip_prefix(PEER_CLIENT_ID).and_then(|id| id.parse::<i32>().ok());
        id.is_some_and(|id| id != self.broker.node_id() && self.broker.image().broker(id).is_some())
            && self.may_see(Operation::ClusterAction, Resource::CLUSTER)
    }

    /// The same, if it is another broker. Who is told that this one does not lead, and that it does, would ask for ever.
    pub(crate) fn other_leader_of(&self, topic: &Topic, partition: i32) -> Option<Leader> {
        self.leader_of(topic, partition).filter(|leader| leader.id != self.broker.node_id())
    }

    /// Where the client connects from, as Kafka prints it: `/192.0.2.1`.
    pub(crate) fn client_host(&self) -> String {
        format!("/{}", self.connection.peer.ip())
    }

    /// Where a client finds a broker: the advertised address, or for ourselves without one, the name or the address by
    /// which this very client reached us.
    pub(crate) fn endpoint_of(&self, broker_id: i32) -> Option<(String, u16)> {
        let (broker, connection) = (&self.broker, &self.connection);
        if broker_id == broker.node_id() {
            // The configuration, not the listener as it was opened: what is advertised changes while the broker runs.
            let config = broker.config();
            let listener = config.listeners.iter().find(|listener| listener.name == connection.listener.name);
            let address = || connection.local.ip().to_canonical().to_string();
            let came_by = || (connection.server_name.get().cloned().unwrap_or_else(address), connection.local.port());
            return Some(listener.and_then(|listener| listener.advertised.clone()).unwrap_or_else(came_by));
        }
        let image = broker.image();
        let listener = image.broker(broker_id)?.listener(&connection.listener.name)?;
        Some((listener.host.clone(), listener.port))
    }
}
