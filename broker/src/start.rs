//! Broker startup and shutdown. Components start in dependency order and stop in reverse.

mod ballast;
mod claim_confirmation;
mod first_member;
mod future_member;
mod join;
mod last_run;
mod log_dirs;
mod member_marker;
mod ports;
mod registration;
mod restore;
mod standalone_or_cluster;
mod truncated_replicas;
mod windows_drives;

use std::future::{Future, pending};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use access::authn::{self, Authenticators, ListenerCertificates};
use cluster::{
    Cluster, ControllerSession, PeerCredentials, automate_replicas, claim_addresses_while_starting,
    fence_stray_standalones, finalize_after_delay, remove_expired_tokens, replicate_internal_topics, run_image_applier,
    share_topic_rules,
};
use config::{BrokerConfig, ConfigSource, GeneratedCertificates, HttpListener, Roles};
use context::Broker;
use context::health::{Health, Phase};
use coordinator_runtime::track_leadership;
use http_api::{HttpServer, MainRoutes, RegistryRoutes, Routes};
use last_run::LastRun;
use partition::{
    Cleaner, Partitions, run_checkpointer, run_dir_moves, run_disk_watchdog, run_housekeeping, run_journal,
    run_open_retries, run_scrubber,
};
use ports::{bind_all, bind_controllers, reject_connections};
use raft::{KafkaHandler, METADATA_DIR, MultiNodeConfig, Quorum, QuorumConfig};
use registration::{bootstrap_address, register};
use server::BoundListener;
use share::{monitor_queues, resume_dead_letters};
use standalone_or_cluster::StartupMode;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::field::display;
use tracing::{error, info};

use crate::import;

/// How often the quota and telemetry state of idle clients is removed.
const IDLE_CLIENT_EXPIRY_INTERVAL: Duration = Duration::from_secs(60);

/// The broker epoch of a controller-only node. No broker registration has this epoch, so the cluster metadata never
/// gives the node a partition.
const UNREGISTERED_EPOCH: i64 = i64::MIN;

/// Why a broker did not start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum BrokerError {
    /// The configuration is invalid. The message names the setting and the remedy.
    #[error("{0}")]
    Config(String),
    /// A listener could not be bound.
    #[error("cannot listen on {address}: {source}; is another broker running? Set listeners to another address")]
    Listen {
        /// The listener as configured.
        address: String,
        /// The underlying error.
        source: io::Error,
    },
    /// An HTTP listener, such as `ottla.http.listener`, could not be bound.
    #[error("cannot listen on {address} for HTTP: {source}; set {key} to a free port, or to none")]
    ListenHttp {
        /// The name of the setting that configures the listener.
        key: &'static str,
        /// The listener as configured.
        address: String,
        /// The underlying error.
        source: io::Error,
    },
    /// The data directory is unusable.
    #[error("cannot use the data directory: {0}")]
    Storage(#[from] storage::StorageError),
    /// A standalone node's metadata is older than the rest of its data directory.
    #[error("{METADATA_DIR} is an older copy than the rest of the data directory, so its retention settings may delete newer \
         records, and newer partitions would be renamed to *-stray. Restore the whole directory from one backup. To continue \
         with this copy, delete {}, start with --set log.retention.check.interval.ms=3600000, and correct the topics' \
         settings within that hour", marker.display())]
    OutdatedMetadata {
        /// The file that shows it.
        marker: PathBuf,
    },
    /// The data directory has partitions but no metadata.
    #[error("the data directory {} has partitions, such as {partition}, but no {METADATA_DIR}: Apache Kafka wrote it, or \
         the metadata was lost. The directory is unchanged. To take over Kafka's data, set ottla.import.kafka=true \
         (see docs/migration.md). Otherwise set log.dirs to another directory, or restore {METADATA_DIR} from a backup", path.display())]
    ForeignDataDir {
        /// The directory.
        path: PathBuf,
        /// One of the partitions in the directory.
        partition: String,
    },
    /// The metadata quorum failed to start.
    #[error("{0}")]
    Raft(#[from] raft::RaftError),
    /// The operating system failed to provide a resource, such as a thread or random bytes.
    #[error("operating system error: {0}")]
    System(#[from] io::Error),
    /// The metadata log failed while the broker was running.
    #[error("the metadata log stopped: {0}")]
    QuorumFailed(String),
    /// The cluster rejected this broker, or another process registered with its id.
    #[error("the cluster rejected this broker: {0}")]
    Rejected(String),
    /// Startup was cancelled while waiting for the other nodes.
    #[error("the broker was stopped before it finished joining the cluster")]
    StartupCancelled,
}

/// A handle to a running broker.
pub struct RunningBroker {
    broker: Arc<Broker>,
    addresses: Vec<SocketAddr>,
    /// Whether this node is standalone with a controller list that names only itself.
    is_only_voter: bool,
    stop: watch::Sender<bool>,
    /// The backup outlasts the listeners, for a final restore point.
    stop_backup: watch::Sender<bool>,
    /// This broker's heartbeat session with the controller; `None` on a standalone or controller-only node.
    session: Option<ControllerSession>,
    cleaner: Cleaner,
    health: Arc<Health>,
    http: Option<HttpServer>,
    registry: Option<HttpServer>,
    _kafka_lock: Option<kafka_import::SourceLock>,
}

/// Starts a broker and returns once it is serving.
///
/// # Errors
/// [`BrokerError`], whose message includes the remedy.
pub async fn start(source: ConfigSource) -> Result<RunningBroker, BrokerError> {
    start_cancellable(source, pending()).await
}

/// Like [`start`], but a cluster member stops waiting for the other nodes when `cancelled` resolves.
///
/// # Errors
/// As [`start`], and [`BrokerError::StartupCancelled`].
pub(crate) async fn start_cancellable(
    mut source: ConfigSource,
    cancelled: impl Future<Output = ()>,
) -> Result<RunningBroker, BrokerError> {
    let (started, mut cancelled) = (Instant::now(), std::pin::pin!(cancelled));
    let _kafka_lock = import::prepare_data_dir(&mut source).map_err(BrokerError::Config)?;
    let StartupMode { source, config, is_only_voter } = standalone_or_cluster::choose(source, &mut cancelled).await?;
    // Bind first, so that a second broker on the same host fails before it touches the data.
    let listeners = bind_all(&config)?;
    log_dirs::check(&config)?;
    let certificates = prepare_certificates(&config).await?;
    let membership = config.membership.clone();
    let bind_controllers = |membership| bind_controllers(&config, membership, &certificates);
    let multi_node = membership.as_deref().map(bind_controllers).transpose()?;
    let health = Health::new();
    let (http, registry) = serve_http_listeners(&config, &health, &certificates)?;
    let joining = join_cluster(source, &config, certificates, multi_node, &listeners, &health);
    let JoinedBroker { broker, session, stop, kafka_handler, last_run } = match membership {
        None => joining.await?,
        Some(nodes) => {
            health.set_blocked_on(format!(
                "the other nodes of the cluster, {nodes}; the log lists those that are unreachable"
            ));
            tokio::select! {
                joined = joining => joined?,
                () = reject_connections(&listeners) => return Err(BrokerError::StartupCancelled),
                () = &mut cancelled => return Err(BrokerError::StartupCancelled),
            }
        }
    };

    tokio::select! {
        biased;
        restored = restore::finish(&broker, &health) => restored?,
        error = startup_error(broker.cluster(), session.as_ref()) => return Err(error),
        () = reject_connections(&listeners) => return Err(BrokerError::StartupCancelled),
        () = cancelled => return Err(BrokerError::StartupCancelled),
    }
    let (stopped, stop_backup) = (stop.subscribe(), watch::Sender::new(false));
    last_run.keep_current(&broker, stopped.clone()).await?;
    let cleaner = start_maintenance(&broker, &stopped)?;
    let addresses: Vec<_> = listeners.iter().map(|bound| bound.address).collect();
    // Controller-only nodes serve no Kafka clients and no console.
    let is_broker = config.roles() != Roles::Controller;
    let bootstrap = listeners.first().filter(|_| is_broker).map(|bound| display(bootstrap_address(&config, bound)));
    let ipv6 = ipv6_addresses(&listeners).map(tracing::field::debug);
    if is_broker {
        start_topic_services(&broker, &stopped, &stop_backup.subscribe()).await;
    }
    serve_kafka_listeners(&broker, listeners, &kafka_handler, &stopped).await;
    health.enter(Phase::Running);
    let (ms, topics, node_id) = (started.elapsed().as_millis() as u64, broker.image().topic_count(), broker.node_id());
    let console = http.as_ref().filter(|_| is_broker).map(|server| display(server.url()));
    let schema_registry = registry.as_ref().map(|server| display(server.url()));
    // Do not change this line's `tracing` target: scripts that wait for the line may match on the target.
    info!(
        target: "broker::broker",
        node_id, topics, ms, listeners = ?addresses, ipv6, bootstrap, console, schema_registry,
        "ready"
    );
    if let Some(lines) = addresses.first().and_then(|address| config.sample_client_settings(address.port())) {
        info!(name: foundation::logging::MULTILINE, "{lines}");
    }
    Ok(RunningBroker {
        broker,
        addresses,
        is_only_voter,
        stop,
        stop_backup,
        session,
        cleaner,
        health,
        http,
        registry,
        _kafka_lock,
    })
}

/// Creates the configured topics, and starts the backup and the mirrors.
async fn start_topic_services(
    broker: &Broker,
    stopped: &watch::Receiver<bool>,
    backup_stopped: &watch::Receiver<bool>,
) {
    broker.cluster().create_initial_topics().await;
    broker.cluster().apply_declared_topics().await;
    broker.backup().inspect(|backup| backup.start(backup_stopped));
    tokio::spawn(Arc::clone(broker.mirrors()).supervise(stopped.clone()));
}

/// Starts accepting Kafka clients, once the keys for verifying their OAuth tokens have been fetched.
async fn serve_kafka_listeners(
    broker: &Arc<Broker>,
    listeners: Vec<BoundListener>,
    controller_handler: &KafkaHandler,
    stopped: &watch::Receiver<bool>,
) {
    authn::fetch_jwks(broker.authn()).await;
    let images = broker.cluster().applied_images();
    tokio::spawn(authn::run_refresh(
        Arc::clone(broker.authn()),
        Arc::clone(broker.partitions()),
        images,
        stopped.clone(),
    ));
    // No cluster can know a broker at a port that was chosen just now.
    if broker.cluster().quorum().is_single_node() && listeners.iter().any(|bound| bound.listener.port != 0) {
        broker.cluster().write_gate().hold_at_startup();
    }
    // `zip` pairs each listener with its authenticator, because both lists are in the order of the configuration.
    for (bound, authenticator) in listeners.into_iter().zip(broker.authn().kafka_listeners()) {
        server::serve(broker, bound, authenticator, stopped);
    }
    server::serve_controller_clients(broker, Arc::clone(&broker.config()), controller_handler, stopped);
}

/// Starts the periodic tasks that every node runs.
fn start_maintenance(broker: &Arc<Broker>, stopped: &watch::Receiver<bool>) -> io::Result<Cleaner> {
    let partitions = broker.partitions();
    let cleaner = Cleaner::start(Arc::clone(partitions))?;
    tokio::spawn(metrics::rotate_windows(stopped.clone()));
    tokio::spawn(ballast::restore(broker.config().data_dir().clone(), stopped.clone()));
    for dir in partitions.dirs() {
        tokio::spawn(run_housekeeping(Arc::clone(partitions), Arc::clone(dir), stopped.clone()));
        tokio::spawn(run_checkpointer(Arc::clone(partitions), Arc::clone(dir), stopped.clone()));
        tokio::spawn(run_journal(Arc::clone(partitions), Arc::clone(dir), stopped.clone()));
    }
    if partitions.dir_set().dirs().len() > 1 {
        tokio::spawn(run_dir_moves(Arc::clone(partitions), stopped.clone()));
    }
    tokio::spawn(run_scrubber(Arc::clone(partitions), stopped.clone()));
    tokio::spawn(run_open_retries(Arc::clone(partitions), stopped.clone()));
    tokio::spawn(run_disk_watchdog(Arc::clone(partitions), stopped.clone()));
    tokio::spawn(expire_idle_clients(Arc::clone(broker), stopped.clone()));
    tokio::spawn(finalize_after_delay(Arc::clone(broker.cluster()), stopped.clone()));
    tokio::spawn(remove_expired_tokens(Arc::clone(broker.cluster()), stopped.clone()));
    Ok(cleaner)
}

/// A broker that has opened its logs and been unfenced.
struct JoinedBroker {
    broker: Arc<Broker>,
    session: Option<ControllerSession>,
    stop: watch::Sender<bool>,
    kafka_handler: KafkaHandler,
    last_run: LastRun,
}

/// Joins the metadata quorum, registers, opens the logs and waits to be unfenced. A single node is never fenced.
async fn join_cluster(
    source: ConfigSource,
    config: &BrokerConfig,
    certificates: Vec<Arc<ListenerCertificates>>,
    multi_node: Option<MultiNodeConfig>,
    listeners: &[BoundListener],
    health: &Arc<Health>,
) -> Result<JoinedBroker, BrokerError> {
    let (node_id, is_broker) = (config.node_id, config.roles() != Roles::Controller);
    let mut last_run = LastRun::resume(config)?;
    ballast::release_if_disk_is_full(config.data_dir());
    let needs_session = is_broker && config.membership.is_some();
    let kafka_handler = KafkaHandler::default();
    let mut quorum_config = QuorumConfig { kafka_handler: kafka_handler.clone(), ..config.quorum(multi_node) };
    let is_new_dir = !config.data_dir().join(METADATA_DIR).exists();
    let remote = restore::open_bucket(config, &mut quorum_config, is_new_dir && !source.is_joining()).await?;
    let _claims = claim_addresses_while_starting(config, &quorum_config.address_claims);
    let quorum = start_quorum(quorum_config, health).await?;
    if source.is_joining() {
        let (data_dir, address) = (config.data_dir().clone(), quorum.controller_address());
        standalone_or_cluster::blocking(move || member_marker::write(&data_dir, address)).await??;
    } else if is_new_dir {
        restore::note_pending(config)?;
    }
    let config = with_dynamic_settings(&source, config, &quorum);
    last_run.check_retention(&config)?;
    let secrets = if config.membership.is_some() { config.peer_secrets() } else { Vec::new() };
    let peer_credentials =
        PeerCredentials::load(&config.inter_broker_security, secrets).map_err(BrokerError::Config)?;
    let dir_set = log_dirs::open(&config, &quorum, is_new_dir)?;
    let is_new = quorum.image().broker(node_id).is_none();
    let broker_epoch =
        if is_broker { register(&quorum, &config, listeners, &dir_set).await? } else { UNREGISTERED_EPOCH };
    let partitions = Arc::new(Partitions::new(node_id, dir_set, quorum.image(), config)?);
    partitions.set_broker_epoch(broker_epoch);
    partitions.expiry_clock().resume(last_run.time_ms);
    remote.into_iter().for_each(|remote| partitions.set_remote(remote));
    if needs_session {
        // Start with an expired leadership lease, so that this broker does not act as a partition leader until the
        // controller unfences it. Until then, other brokers may be leading its partitions.
        partitions.renew_lease(0);
    }
    let session_seed = getrandom::u32().map_err(io::Error::other)?;
    let cluster = Cluster::new(source, quorum, broker_epoch, is_new, Arc::clone(&partitions), peer_credentials);
    let authn = Authenticators::new(certificates, &partitions);
    let broker = Arc::new(Broker::new(Arc::clone(&cluster), authn, session_seed));
    health.attach(&broker);
    health.enter(Phase::Recovering);
    let (stop, stopped) = watch::channel(false);
    if !cluster.quorum().is_single_node() {
        cluster.start_clock_check(stopped.clone()).await;
    }
    let session = needs_session.then(|| ControllerSession::start(&cluster, stopped.clone()));
    tokio::task::spawn_blocking(move || partitions.open_existing()).await.map_err(io::Error::other)??;
    if !is_broker {
        tokio::spawn(run_image_applier(Arc::clone(&cluster), stopped.clone()));
        tokio::spawn(metrics::count_elections(cluster, stopped));
        return Ok(JoinedBroker { broker, session, stop, kafka_handler, last_run });
    }
    truncated_replicas::report(&cluster).await?;
    broker.groups().start_existing();
    broker.transactions().start_existing();
    broker.share_partitions().coordinators().spawn_cleanup();
    tokio::spawn(resume_dead_letters(Arc::clone(broker.share_partitions()), stopped.clone()));
    tokio::spawn(monitor_queues(Arc::clone(broker.share_partitions()), stopped.clone()));
    if let Some(session) = &session {
        cluster.apply_latest_image().await;
        spawn_cluster_tasks(&broker, &cluster, stopped.clone());
        tokio::select! {
            biased;
            () = await_unfencing(&cluster, session, health, is_new) => {}
            error = startup_error(&cluster, Some(session)) => return Err(error),
        }
        tokio::spawn(share_topic_rules(cluster, last_run.topic_rules.clone(), stopped));
    }
    Ok(JoinedBroker { broker, session, stop, kafka_handler, last_run })
}

/// Logs an invalid dynamic setting and returns the static configuration. Failing would leave no way to fix the setting, because
/// deleting it requires a running broker.
fn with_dynamic_settings(source: &ConfigSource, config: &BrokerConfig, quorum: &Quorum) -> Arc<BrokerConfig> {
    Arc::new(source.resolve(&quorum.image(), config.node_id).unwrap_or_else(|problem| {
        error!(%problem, "failed to apply dynamic settings; delete them with kafka-configs");
        config.clone()
    }))
}

/// Waits until this broker is unfenced. One that `is_new` also waits for the others that are starting.
async fn await_unfencing(cluster: &Arc<Cluster>, session: &ControllerSession, health: &Health, is_new: bool) {
    health.set_blocked_on("the active controller to unfence this broker".to_owned());
    session.unfence(cluster).await;
    cluster.publish_min_isr().await;
    if is_new {
        health.set_blocked_on("the other brokers of the cluster to register for the first time".to_owned());
        cluster.wait_for_brokers().await;
    }
}

async fn fatal_error(cluster: &Cluster, session: Option<&ControllerSession>) -> BrokerError {
    let rejected = async {
        match session {
            Some(session) => session.exit_reason().await,
            None => cluster.standalone_fenced().await,
        }
    };
    tokio::select! {
        reason = cluster.quorum().failed() => BrokerError::QuorumFailed(reason),
        reason = rejected => BrokerError::Rejected(reason),
    }
}

/// Resolves once a starting node can no longer get the metadata that it waits for.
async fn startup_error(cluster: &Cluster, session: Option<&ControllerSession>) -> BrokerError {
    tokio::select! {
        error = fatal_error(cluster, session) => error,
        () = cluster.quorum().removed() => registration::removed_error(),
    }
}

/// Starts the background tasks that only a broker of a multi-node cluster needs.
fn spawn_cluster_tasks(broker: &Broker, cluster: &Arc<Cluster>, stopped: watch::Receiver<bool>) {
    let shares = Arc::clone(broker.share_partitions().coordinators());
    tokio::spawn(run_image_applier(Arc::clone(cluster), stopped.clone()));
    let (groups, transactions) = (Arc::clone(broker.groups()), Arc::clone(broker.transactions()));
    tokio::spawn(track_leadership(groups, transactions, shares, cluster.applied_images(), stopped.clone()));
    tokio::spawn(metrics::count_elections(Arc::clone(cluster), stopped.clone()));
    tokio::spawn(replicate_internal_topics(Arc::clone(cluster), stopped.clone()));
    tokio::spawn(automate_replicas(Arc::clone(cluster), stopped.clone()));
    tokio::spawn(fence_stray_standalones(Arc::clone(cluster), stopped.clone()));
    replication::start(Arc::clone(cluster), stopped);
}

/// Starts the metadata quorum. Meanwhile `/readyz` reports what the quorum is waiting for.
async fn start_quorum(config: QuorumConfig, health: &Health) -> Result<Quorum, BrokerError> {
    let mut reasons = config.wait_reason.subscribe();
    let publish = async {
        while reasons.changed().await.is_ok() {
            if let Some(reason) = &*reasons.borrow() {
                health.set_blocked_on(format!("the other nodes of the cluster: {reason}"));
            }
        }
        pending().await
    };
    tokio::select! {
        quorum = Quorum::start(config) => Ok(quorum?),
        never = publish => never,
    }
}

/// Returns the IPv6 address of each listener that binds both IPv4 and IPv6, or `None` if no listener does.
fn ipv6_addresses(listeners: &[BoundListener]) -> Option<Vec<SocketAddr>> {
    let others = listeners.iter().flat_map(|bound| bound.sockets.iter().skip(1));
    let addresses: Vec<_> = others.filter_map(|socket| socket.local_addr().ok()).collect();
    (!addresses.is_empty()).then_some(addresses)
}

/// Starts the listeners of the console and the Schema Registry.
fn serve_http_listeners(
    config: &BrokerConfig,
    health: &Arc<Health>,
    certificates: &[Arc<ListenerCertificates>],
) -> Result<(Option<HttpServer>, Option<HttpServer>), BrokerError> {
    let memory_bytes = config.limits.memory_bytes;
    Ok((
        serve_http(config.http.as_ref(), |http| MainRoutes::new(health, http), health, certificates, memory_bytes)?,
        serve_http(config.registry.as_ref(), |_| RegistryRoutes::new(health), health, certificates, memory_bytes)?,
    ))
}

/// Starts an HTTP listener, if one is configured.
fn serve_http<R: Routes>(
    listener: Option<&HttpListener>,
    routes: impl Fn(&HttpListener) -> R,
    health: &Arc<Health>,
    certificates: &[Arc<ListenerCertificates>],
    memory_bytes: u64,
) -> Result<Option<HttpServer>, BrokerError> {
    let Some(listener) = listener else { return Ok(None) };
    http_api::serve(listener, routes(listener), health, certificates, memory_bytes)
        .map_err(|source| BrokerError::ListenHttp { key: listener.service.key, address: listener.to_string(), source })
}

/// Generates any certificates that the configuration requires, and loads those of all listeners.
async fn prepare_certificates(config: &BrokerConfig) -> Result<Vec<Arc<ListenerCertificates>>, BrokerError> {
    let config = config.clone();
    let prepared = tokio::task::spawn_blocking(move || {
        config.generated_certificates().map_or(Ok(()), GeneratedCertificates::generate)?;
        authn::load_certificates(&config)
    });
    prepared.await.map_err(io::Error::other)?.map_err(BrokerError::Config)
}

/// Expires the quota and telemetry state of idle clients. Runs until `stop` changes.
async fn expire_idle_clients(broker: Arc<Broker>, mut stop: watch::Receiver<bool>) {
    loop {
        tokio::select! {
            () = sleep(IDLE_CLIENT_EXPIRY_INTERVAL) => {}
            _ = stop.changed() => return,
        }
        let worker = Arc::clone(&broker);
        let expire = move || {
            let now_ms = worker.clock().now().monotonic_ms;
            worker.quotas().expire(now_ms);
            worker.telemetry().expire(now_ms);
        };
        // The panic hook has already reported any panic.
        let _ = tokio::task::spawn_blocking(expire).await;
    }
}

impl RunningBroker {
    /// The broker state that handlers use.
    pub fn broker(&self) -> &Arc<Broker> {
        &self.broker
    }

    /// The first bound address of each listener, in the order of `listeners`.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// The broker's `node.id`.
    pub fn node_id(&self) -> i32 {
        self.broker.node_id()
    }

    /// The address of the health and metrics endpoints, if enabled.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http.as_ref().map(HttpServer::address)
    }

    /// The address of the Schema Registry, if enabled.
    pub fn registry_address(&self) -> Option<SocketAddr> {
        self.registry.as_ref().map(HttpServer::address)
    }

    /// Resolves when another node has requested to join this standalone node. This node must then restart as a cluster
    /// member, so that the other node can join.
    pub(crate) async fn join_requested(&self) {
        if !self.broker.cluster().quorum().is_single_node() {
            return pending().await;
        }
        let serve_kafka = |config, handler: &_| {
            server::serve_controller_clients(&self.broker, config, handler, &self.stop.subscribe())
        };
        first_member::wait_for_joiner(self.broker.cluster(), self.is_only_voter, serve_kafka).await;
    }

    /// Resolves once this node has been removed from its cluster.
    pub(crate) async fn removed(&self) {
        self.broker.cluster().quorum().removed().await;
    }

    /// Stops a node that was removed from its cluster. Returns its HTTP listener, which keeps responding to health checks
    /// until it is dropped.
    pub(crate) async fn stop_after_removal(mut self) -> Result<Option<HttpServer>, BrokerError> {
        let (http, health) = (self.http.take(), Arc::clone(&self.health));
        // The controller no longer knows this broker, so there is no controlled shutdown to wait for.
        self.session = None;
        self.stop().await?;
        health
            .set_blocked_on("removed: this node has left the cluster; stop it, or restart it to join again".to_owned());
        Ok(http)
    }

    /// Resolves on a fatal error. The process must then exit and be restarted.
    pub async fn failed(&self) -> BrokerError {
        fatal_error(self.broker.cluster(), self.session.as_ref()).await
    }

    /// Transfers leadership, stops serving, flushes all logs and marks the directory as cleanly shut down.
    ///
    /// # Errors
    /// A disk error. No acknowledged data is lost, and the next start runs recovery.
    pub async fn stop(self) -> Result<(), BrokerError> {
        self.health.enter(Phase::Stopping);
        // The volumes may be discarded next. A member of a cluster needs its leadership and the other brokers' requests for a
        // restore point. A single node stops its clients first, so that the point has every record.
        let is_single_node = self.broker.cluster().quorum().is_single_node();
        if is_single_node {
            self.stop.send_replace(true);
        }
        if let Some(backup) = self.broker.backup().filter(|_| is_single_node || self.session.is_some()) {
            backup.take_final_point().await;
        }
        if let Some(session) = &self.session {
            self.broker.partitions().prepare_controlled_shutdown().await;
            session.controlled_shutdown(self.broker.cluster()).await;
        }
        self.stop.send_replace(true);
        self.stop_backup.send_replace(true);
        let (broker, cleaner) = (self.broker, self.cleaner);
        let closing = Arc::clone(&broker);
        let closed = tokio::task::spawn_blocking(move || {
            cleaner.stop();
            closing.partitions().stop_flushing();
            closing.partitions().close()
        });
        let result = closed.await.map_err(io::Error::other)?;
        broker.cluster().quorum().shutdown().await;
        result?;
        info!("stopped");
        Ok(())
    }
}
