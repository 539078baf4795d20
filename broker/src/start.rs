//! Starting a broker: everything assembled, started in order, stopped in reverse.

mod mode;
mod ports;
mod registration;

use std::future::{Future, pending};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use raft::{FORMAT_FILE, METADATA_DIR, Members, Quorum, QuorumConfig};
use security::Secret;
use storage::{LogDir, OsDisk};
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::field::display;
use tracing::{error, info, warn};

use crate::broker::Broker;
use crate::cluster::{Cluster, PeerKeys, Session, follow_images, forget_expired_tokens, replicate_internal_topics};
use crate::config::{BrokerConfig, ConfigSource, HttpListener, MadeCertificates, Roles};
use crate::coordinator::follow_leadership;
use crate::health::{Health, Phase};
use crate::http::{self, HttpServer, Pages, Routes, Schemas};
use crate::login::{self, Certificates, Logins};
use crate::metrics;
use crate::partition::{Cleaner, Flusher, Partitions, housekeeping, keep_checkpoints, scrub, watch_disk};
use crate::replication;
use crate::server::{self, BoundListener};
use mode::Chosen;
use ports::{bind_all, bind_controllers, turn_away};
use registration::{bootstrap_address, register};

/// How often clients are looked for that were silent for long.
const FORGETTING_INTERVAL: Duration = Duration::from_secs(60);

/// The broker epoch of a controller-only node. No registration has it, so no image gives the node a partition.
const UNREGISTERED: i64 = i64::MIN;

/// Why a broker did not start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum BrokerError {
    /// The configuration does not make sense; the text names the key and the cure.
    #[error("{0}")]
    Config(String),
    /// A port could not be taken.
    #[error("cannot listen on {address}: {source}; is another broker running? Set listeners to another address")]
    Listen {
        /// The listener as configured.
        address: String,
        /// The operating system's reason.
        source: io::Error,
    },
    /// The port that `ottla.http.listener` or its like names.
    #[error("cannot listen on {address} for HTTP: {source}; set {key} to a free port, or to none")]
    ListenHttp {
        /// The setting.
        key: &'static str,
        /// As configured.
        address: String,
        /// The operating system's reason.
        source: io::Error,
    },
    /// The data directory.
    #[error("cannot use the data directory: {0}")]
    Storage(#[from] storage::StorageError),
    /// It has partitions, and nothing says whose they are.
    #[error("the data directory {} has partitions, such as {partition}, but no {METADATA_DIR}: Apache Kafka wrote it, or \
         the metadata was lost. The directory is unchanged. Set log.dirs to another directory and migrate the topics \
         (see docs/migration.md), or restore {METADATA_DIR} from a backup", path.display())]
    Foreign {
        /// The directory.
        path: PathBuf,
        /// A partition in it.
        partition: String,
    },
    /// The metadata log.
    #[error("{0}")]
    Raft(#[from] raft::RaftError),
    /// No thread, no random bytes, no runtime.
    #[error("operating system error: {0}")]
    System(#[from] io::Error),
    /// The metadata log died while the broker ran.
    #[error("the metadata log stopped: {0}")]
    QuorumFailed(String),
    /// The cluster does not take this broker, or has another one by its name.
    #[error("the cluster rejected this broker: {0}")]
    Refused(String),
    /// Nobody waits any more for the other nodes of the cluster.
    #[error("the broker was stopped before it finished joining the cluster")]
    GivenUp,
}

/// A broker that serves, and the means to stop it.
pub struct RunningBroker {
    broker: Arc<Broker>,
    addresses: Vec<SocketAddr>,
    /// Whether it is standalone and the only voter of a quorum that other nodes may join.
    is_joinable: bool,
    stop: watch::Sender<bool>,
    /// None on a standalone or controller-only node.
    session: Option<Session>,
    flusher: Flusher,
    flusher_thread: JoinHandle<()>,
    cleaner: Cleaner,
    health: Arc<Health>,
    http: Option<HttpServer>,
    registry: Option<HttpServer>,
}

/// Starts a broker. Returns when it serves.
///
/// # Errors
/// [`BrokerError`], with the cure in its text.
pub async fn start(source: ConfigSource) -> Result<RunningBroker, BrokerError> {
    start_unless(source, pending()).await
}

/// The same, but one of several nodes waits for the others only until `given_up`.
///
/// # Errors
/// As [`start`], and [`BrokerError::GivenUp`].
pub(crate) async fn start_unless(
    source: ConfigSource,
    given_up: impl Future<Output = ()>,
) -> Result<RunningBroker, BrokerError> {
    let started = Instant::now();
    let Chosen { source, config, is_joinable } = mode::choose(source).await?;
    // Ports first: a second broker on the same machine must fail before it touches the data.
    let listeners = bind_all(&config)?;
    refuse_foreign(&config)?;
    let certificates = prepare_certificates(&config).await?;
    let membership = config.membership.clone();
    let bind_controllers = |membership| bind_controllers(&config, membership, &certificates);
    let members = membership.as_deref().map(bind_controllers).transpose()?;
    let health = Health::new();
    let memory_bytes = config.limits.memory_bytes;
    let http = serve(config.http.as_ref(), |http| Pages::new(&health, http), &health, &certificates, memory_bytes)?;
    let registry = serve(config.registry.as_ref(), |_| Schemas::new(&health), &health, &certificates, memory_bytes)?;
    let entering = enter(source, (&config, certificates), members, &listeners, &health);
    let Entered { broker, session, flusher, flusher_thread, stop } = match membership {
        None => entering.await?,
        Some(nodes) => {
            health
                .wait_for(format!("the other nodes of the cluster, {nodes}; the log lists those that are unreachable"));
            tokio::select! {
                entered = entering => entered?,
                () = turn_away(&listeners) => return Err(BrokerError::GivenUp),
                () = given_up => return Err(BrokerError::GivenUp),
            }
        }
    };

    let (partitions, stopped) = (Arc::clone(broker.partitions()), stop.subscribe());
    let cleaner = Cleaner::start(Arc::clone(&partitions))?;
    spawn_maintenance(&broker, &stopped);
    let addresses: Vec<_> = listeners.iter().map(|bound| bound.address).collect();
    // Controller-only nodes serve no Kafka clients and no console.
    let is_broker = config.roles() != Roles::Controller;
    let bootstrap = listeners.first().filter(|_| is_broker).map(|bound| display(bootstrap_address(&config, bound)));
    let ipv6 = ipv6_addresses(&listeners).map(tracing::field::debug);
    if is_broker {
        broker.cluster().create_first_topics().await;
        broker.cluster().make_declared_topics().await;
    }
    login::fetch_keys(broker.logins()).await;
    let images = broker.cluster().followed();
    tokio::spawn(login::renew(Arc::clone(broker.logins()), Arc::clone(&partitions), images, stopped.clone()));
    // Both are in the order of the configuration.
    for (bound, door) in listeners.into_iter().zip(broker.logins().doors()) {
        server::serve(&broker, bound, door, &stopped);
    }
    health.enter(Phase::Running);
    let (ms, topics, node_id) = (started.elapsed().as_millis() as u64, broker.image().topic_count(), broker.node_id());
    let console = http.as_ref().filter(|_| is_broker).map(|server| display(server.url()));
    let schema_registry = registry.as_ref().map(|server| display(server.url()));
    // Whoever waits for this line may know it by this name.
    info!(
        target: "broker::broker",
        node_id, topics, ms, listeners = ?addresses, ipv6, bootstrap, console, schema_registry,
        "ready"
    );
    if let Some(lines) = addresses.first().and_then(|address| config.client_lines(address.port())) {
        info!(name: crate::logging::MULTILINE, "{lines}");
    }
    Ok(RunningBroker {
        broker,
        addresses,
        is_joinable,
        stop,
        session,
        flusher,
        flusher_thread,
        cleaner,
        health,
        http,
        registry,
    })
}

/// Starts the periodic tasks that every node runs.
fn spawn_maintenance(broker: &Arc<Broker>, stopped: &watch::Receiver<bool>) {
    let partitions = broker.partitions();
    tokio::spawn(metrics::keep_windows(stopped.clone()));
    tokio::spawn(housekeeping(Arc::clone(partitions), stopped.clone()));
    tokio::spawn(keep_checkpoints(Arc::clone(partitions), stopped.clone()));
    tokio::spawn(scrub(Arc::clone(partitions), stopped.clone()));
    tokio::spawn(watch_disk(Arc::clone(partitions), stopped.clone()));
    tokio::spawn(forget_silent_clients(Arc::clone(broker), stopped.clone()));
    tokio::spawn(forget_expired_tokens(Arc::clone(broker.cluster()), stopped.clone()));
}

/// A broker whose logs are open, and which the cluster lets serve.
struct Entered {
    broker: Arc<Broker>,
    session: Option<Session>,
    flusher: Flusher,
    flusher_thread: JoinHandle<()>,
    stop: watch::Sender<bool>,
}

/// Takes part in the metadata quorum, registers, opens the logs, and waits until the broker is in service. One that is alone
/// is from the start.
async fn enter(
    source: ConfigSource,
    (config, certificates): (&BrokerConfig, Vec<Arc<Certificates>>),
    members: Option<Members>,
    listeners: &[BoundListener],
    health: &Arc<Health>,
) -> Result<Entered, BrokerError> {
    let (node_id, is_broker) = (config.node_id, config.roles() != Roles::Controller);
    let needs_session = is_broker && config.membership.is_some();
    let quorum = start_quorum(config.quorum(members), health).await?;
    // As while it runs: what was set then must not keep the broker from starting, or nobody could take it back.
    let config = Arc::new(source.resolve(&quorum.image(), node_id).unwrap_or_else(|problem| {
        error!(%problem, "failed to apply dynamic settings; delete them with kafka-configs");
        config.clone()
    }));
    let secret = config.membership.as_ref().and_then(|membership| membership.secret.as_ref());
    let peer_keys = PeerKeys::load(&config.inter_broker, secret.map(Secret::reveal)).map_err(BrokerError::Config)?;
    let (flusher, flusher_thread) = Flusher::start()?;
    let log_dir = Arc::new(LogDir::open(Arc::new(OsDisk), config.data_dir(), config.shared_limits())?);
    let is_new = quorum.image().broker(node_id).is_none();
    let broker_epoch = if is_broker { register(&quorum, &config, listeners, &log_dir).await? } else { UNREGISTERED };
    if needs_session {
        log_dir.remember_machine_start()?;
    }
    let partitions = Arc::new(Partitions::new(node_id, log_dir, quorum.image(), config, flusher.clone()));
    partitions.registered(broker_epoch);
    if needs_session {
        // Others may lead what this broker led, until the controller says that it serves.
        partitions.renew_lease(0);
    }
    let mut session_seed = [0; 4];
    getrandom::fill(&mut session_seed).map_err(io::Error::other)?;
    let cluster = Cluster::new(source, quorum, broker_epoch, Arc::clone(&partitions), peer_keys);
    let logins = Logins::new(certificates, &partitions);
    let broker = Arc::new(Broker::new(Arc::clone(&cluster), logins, u32::from_ne_bytes(session_seed)));
    health.watch(&broker);
    health.enter(Phase::Recovering);
    let (stop, stopped) = watch::channel(false);
    let session = needs_session.then(|| Session::start(&cluster, stopped.clone()));
    tokio::task::spawn_blocking(move || partitions.open_existing()).await.map_err(io::Error::other)??;
    if !is_broker {
        tokio::spawn(follow_images(Arc::clone(&cluster), stopped.clone()));
        tokio::spawn(metrics::count_elections(cluster, stopped));
        return Ok(Entered { broker, session, flusher, flusher_thread, stop });
    }
    broker.groups().start_existing();
    broker.transactions().start_existing();
    if let Some(session) = &session {
        cluster.follow().await;
        tokio::spawn(follow_images(Arc::clone(&cluster), stopped.clone()));
        let (groups, transactions) = (Arc::clone(broker.groups()), Arc::clone(broker.transactions()));
        tokio::spawn(follow_leadership(groups, transactions, cluster.followed(), stopped.clone()));
        tokio::spawn(metrics::count_elections(Arc::clone(&cluster), stopped.clone()));
        tokio::spawn(replicate_internal_topics(Arc::clone(&cluster), stopped.clone()));
        replication::start(Arc::clone(&cluster), stopped);
        health.wait_for("the active controller to unfence this broker".to_owned());
        session.serve(&cluster).await;
        cluster.publish_min_isr().await;
        if is_new {
            health.wait_for("the other brokers of the cluster to register for the first time".to_owned());
            cluster.gather().await;
        }
    }
    Ok(Entered { broker, session, flusher, flusher_thread, stop })
}

/// Starts the metadata quorum. Meanwhile `/readyz` says why it waits.
async fn start_quorum(config: QuorumConfig, health: &Health) -> Result<Quorum, BrokerError> {
    let mut reasons = config.wait_reason.subscribe();
    let publish = async {
        while reasons.changed().await.is_ok() {
            if let Some(reason) = &*reasons.borrow() {
                health.wait_for(format!("the other nodes of the cluster: {reason}"));
            }
        }
        pending().await
    };
    tokio::select! {
        quorum = Quorum::start(config) => Ok(quorum?),
        never = publish => never,
    }
}

/// The second address of each dual-stack listener, if there are any.
fn ipv6_addresses(listeners: &[BoundListener]) -> Option<Vec<SocketAddr>> {
    let others = listeners.iter().flat_map(|bound| bound.sockets.iter().skip(1));
    let addresses: Vec<_> = others.filter_map(|socket| socket.local_addr().ok()).collect();
    (!addresses.is_empty()).then_some(addresses)
}

/// Opens a listener for HTTP, if there is to be one.
fn serve<R: Routes>(
    listener: Option<&HttpListener>,
    routes: impl Fn(&HttpListener) -> R,
    health: &Arc<Health>,
    certificates: &[Arc<Certificates>],
    memory_bytes: u64,
) -> Result<Option<HttpServer>, BrokerError> {
    let Some(listener) = listener else { return Ok(None) };
    http::serve(listener, routes(listener), health, certificates, memory_bytes)
        .map_err(|source| BrokerError::ListenHttp { key: listener.service.key, address: listener.to_string(), source })
}

/// Makes the certificates that the configuration asks for, and reads those of all listeners.
async fn prepare_certificates(config: &BrokerConfig) -> Result<Vec<Arc<Certificates>>, BrokerError> {
    let config = config.clone();
    let prepared = tokio::task::spawn_blocking(move || {
        config.made_certificates().map_or(Ok(()), MadeCertificates::make)?;
        login::load_certificates(&config)
    });
    prepared.await.map_err(io::Error::other)?.map_err(BrokerError::Config)
}

/// Forgets what clients used and pushed that were silent for long. Runs until `stop` changes.
async fn forget_silent_clients(broker: Arc<Broker>, mut stop: watch::Receiver<bool>) {
    loop {
        tokio::select! {
            () = sleep(FORGETTING_INTERVAL) => {}
            _ = stop.changed() => return,
        }
        let worker = Arc::clone(&broker);
        let forget = move || {
            let now_ms = worker.clock().now().monotonic_ms;
            worker.quotas().expire(now_ms);
            worker.telemetry().expire(now_ms);
        };
        // A panic in it was reported by the panic hook already.
        let _ = tokio::task::spawn_blocking(forget).await;
    }
}

/// Without metadata every partition would be one of no topic, and be set aside: whoever wrote it would not find it again.
fn refuse_foreign(config: &BrokerConfig) -> Result<(), BrokerError> {
    let path = config.data_dir();
    // A member of a cluster fetches lost metadata from its peers. Apache Kafka does not write the format file.
    if path.join(METADATA_DIR).exists() || config.membership.is_some() && path.join(FORMAT_FILE).exists() {
        return Ok(());
    }
    match LogDir::any_partition(&OsDisk, path)? {
        Some(partition) => Err(BrokerError::Foreign { path: path.to_owned(), partition: partition.to_string() }),
        None => Ok(()),
    }
}

impl RunningBroker {
    /// What handlers see.
    #[cfg(test)]
    pub(crate) fn inside(&self) -> &Arc<Broker> {
        &self.broker
    }

    /// The addresses it listens on, in the order of `listeners`; of each, the first.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Its `node.id`.
    pub fn node_id(&self) -> i32 {
        self.broker.node_id()
    }

    /// Where health and metrics are served, if they are.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http.as_ref().map(HttpServer::address)
    }

    /// Where the Schema Registry is served, if it is.
    pub fn registry_address(&self) -> Option<SocketAddr> {
        self.registry.as_ref().map(HttpServer::address)
    }

    /// Resolves when another node has asked to join this standalone node, which must then be restarted to admit it.
    pub(crate) async fn joined(&self) {
        if !self.is_joinable {
            return pending().await;
        }
        let cluster = self.broker.cluster();
        mode::until_joined(cluster.config_source().clone(), !cluster.quorum().status().observers.is_empty()).await;
    }

    /// Resolves if the broker cannot go on: the process must exit, and be started again.
    pub async fn failed(&self) -> BrokerError {
        let quorum = self.broker.cluster().quorum();
        let Some(session) = &self.session else { return BrokerError::QuorumFailed(quorum.failed().await) };
        tokio::select! {
            reason = quorum.failed() => BrokerError::QuorumFailed(reason),
            reason = session.ended() => BrokerError::Refused(reason),
        }
    }

    /// Lets others take over what this broker leads, stops serving, makes everything durable and marks the directory as
    /// cleanly shut down.
    ///
    /// # Errors
    /// The disk's; nothing acknowledged is lost, and the next start recovers.
    pub async fn stop(self) -> Result<(), BrokerError> {
        self.health.enter(Phase::Stopping);
        if let Some(session) = &self.session {
            self.broker.partitions().hand_over().await;
            session.leave(self.broker.cluster()).await;
        }
        // Nobody listens any more when every task is gone, which is as good.
        let _ = self.stop.send(true);
        let (broker, flusher, thread, cleaner) = (self.broker, self.flusher, self.flusher_thread, self.cleaner);
        let closing = Arc::clone(&broker);
        let closed = tokio::task::spawn_blocking(move || {
            cleaner.stop();
            flusher.stop();
            if thread.join().is_err() {
                warn!("the flusher thread panicked");
            }
            closing.partitions().close()
        });
        let result = closed.await.map_err(io::Error::other)?;
        broker.cluster().quorum().shutdown().await;
        result?;
        info!("stopped");
        Ok(())
    }
}
