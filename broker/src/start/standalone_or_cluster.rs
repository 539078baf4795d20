//! Decides at startup whether a node is standalone or a cluster member, and lets the only voter of a quorum switch from
//! standalone to member.

use std::future::pending;
use std::io;
use std::path::Path;
use std::sync::Arc;

use raft::{KafkaHandler, PeerAuthn, RaftError};
use state::cluster::Image;
use storage::{LogDir, OsDisk, file_io};
use tokio::task::spawn_blocking;
use tracing::{info, warn};

use super::ports::bind_controllers;
use super::{BrokerError, prepare_certificates};
use crate::config::{BrokerConfig, ClusterLayout, ConfigSource, Roles};

/// The marker file that a quorum's only voter creates in its data directory once another node has requested to join it.
const JOINED_FILE: &str = "ottla-joined";

/// The settings that a node starts with.
pub(super) struct StartupMode {
    pub(super) source: ConfigSource,
    pub(super) config: BrokerConfig,
    /// Whether the node starts standalone, and other nodes may join it later.
    pub(super) is_joinable: bool,
}

/// Chooses between standalone and cluster mode. Reads the metadata log only if the node is broker-only or
/// controller-only, its controller list names only another node, or another node has requested to join it.
pub(super) async fn choose(source: ConfigSource) -> Result<StartupMode, BrokerError> {
    let config = resolve(&source)?;
    let (source, config, layout) = blocking(move || {
        let layout = source.layout(&config);
        (source, config, layout)
    })
    .await?;
    let source = match layout {
        ClusterLayout::Single => return Ok(StartupMode { source, config, is_joinable: false }),
        ClusterLayout::OnlyVoter if !config.data_dir().join(JOINED_FILE).exists() => {
            return Ok(StartupMode { source, config, is_joinable: true });
        }
        ClusterLayout::MultiVoter => identify_local_node(source).await?,
        ClusterLayout::OnlyVoter | ClusterLayout::Dependent => reconcile(source, &config, layout).await?,
    };
    let loaded = config;
    let config = resolve(&source)?;
    if config.membership.is_some() != loaded.membership.is_some() {
        // The mode changed after the settings were loaded, so log the warnings that apply only to the new mode.
        let logged = loaded.warnings();
        config.warnings().iter().filter(|warning| !logged.contains(warning)).for_each(|warning| warn!("{warning}"));
    }
    if config.roles() == Roles::Controller {
        config.log_dirs.paths.iter().try_for_each(|path| reject_partitions_on_controller(path))?;
    }
    let mut source = source;
    source.checks_node_addresses = config.peer_check() == PeerAuthn::Address;
    Ok(StartupMode { source, config, is_joinable: false })
}

async fn reconcile(
    source: ConfigSource,
    config: &BrokerConfig,
    layout: ClusterLayout,
) -> Result<ConfigSource, BrokerError> {
    let mut quorum = config.quorum(None);
    quorum.node_id = config.configured_or_stored_node_id();
    let node_id = quorum.node_id;
    let stored = match raft::stored_members(quorum).await {
        // Ignore corruption here. When the quorum starts, it repairs the log from the other members or reports the
        // damage.
        Err(RaftError::Corrupt { .. }) => None,
        stored => stored?,
    };
    // The only voter of a quorum keeps its standalone metadata log when it becomes a cluster member. Ignore that log
    // here, so that it does not decide the node's mode.
    let stored = stored.filter(|stored| !(stored.is_standalone && layout == ClusterLayout::OnlyVoter));
    let (source, warning) = source.reconcile(node_id, stored.as_ref()).map_err(BrokerError::Config)?;
    if let Some(warning) = warning {
        warn!("{warning}");
    }
    if source.is_standalone() { Ok(source) } else { identify_local_node(source).await }
}

/// Fails if the data directory holds partitions, which a controller-only node would never serve or delete.
fn reject_partitions_on_controller(path: &Path) -> Result<(), BrokerError> {
    let Some(partition) = LogDir::any_partition(&OsDisk, path)? else { return Ok(()) };
    Err(BrokerError::Config(format!(
        "process.roles is controller, but the data directory {} holds partitions, such as {partition}: start with \
         process.roles=broker,controller and move them to other brokers with `ottla cluster balance --drain` first",
        path.display()
    )))
}

/// Resolves once another node's request to join this standalone node is recorded, so that this node next starts as a
/// cluster member. If joining is impossible, logs why and never resolves, because this node must keep serving.
/// `serve_kafka` sets up the controller listener's Kafka clients.
pub(super) async fn wait_for_join_request(
    source: ConfigSource,
    has_observers: bool,
    serve_kafka: impl Fn(Arc<BrokerConfig>, &KafkaHandler),
) {
    match listen_for_joiner(source, has_observers, serve_kafka).await {
        Ok(()) => info!("another node is joining; restarting as a member of the cluster"),
        Err(reason) => {
            info!("serving standalone; broker-only nodes cannot join this node: {reason}");
            pending().await
        }
    }
}

async fn listen_for_joiner(
    source: ConfigSource,
    has_observers: bool,
    serve_kafka: impl Fn(Arc<BrokerConfig>, &KafkaHandler),
) -> Result<(), BrokerError> {
    let config = Arc::new(resolve(&identify_local_node(source.into_member()).await?)?);
    if let Some(membership) = config.membership.as_deref().filter(|_| !has_observers) {
        if config.peer_check() == PeerAuthn::Address {
            return Err(BrokerError::Config(
                "clients must authenticate and nodes would not, so the controller listener stays closed; set \
                 ottla.cluster.secret to the same value on every node"
                    .to_owned(),
            ));
        }
        let membership = membership.with_loopback_listeners_if_local(&config.listeners);
        let multi_node = bind_controllers(&config, &membership, &prepare_certificates(&config).await?)?;
        let quorum = config.quorum(None);
        serve_kafka(Arc::clone(&config), &quorum.kafka_handler);
        raft::wait_for_joiner(quorum, multi_node).await?;
    }
    let path = config.data_dir().join(JOINED_FILE);
    let note = b"Other nodes have joined this node, so it starts as a cluster member.\n";
    Ok(blocking(move || file_io::write_file(&OsDisk, &path, note)).await??)
}

fn resolve(source: &ConfigSource) -> Result<BrokerConfig, BrokerError> {
    source.resolve(&Image::default(), -1).map_err(BrokerError::Config)
}

async fn identify_local_node(source: ConfigSource) -> Result<ConfigSource, BrokerError> {
    blocking(|| source.resolve_identity()).await?.map_err(BrokerError::Config)
}

/// Runs work that may block on DNS or the disk.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    spawn_blocking(work).await.map_err(io::Error::other)
}
