//! Decides at startup whether a node is standalone or a cluster member, and determines a member's identity.

use std::io;
use std::path::Path;

use raft::{JOINED_FILE, PeerAuthn, RaftError, StoredMembers};
use state::cluster::Image;
use storage::{LogDir, OsDisk};
use tokio::task::spawn_blocking;
use tracing::warn;

use super::{BrokerError, join, member_marker};
use crate::cluster::stored_fence_reason;
use crate::config::{BrokerConfig, ClusterLayout, ConfigSource, Roles};

/// The settings that a node starts with.
pub(super) struct StartupMode {
    pub(super) source: ConfigSource,
    pub(super) config: BrokerConfig,
    /// Whether the node starts standalone with a controller list that names only itself.
    pub(super) is_only_voter: bool,
}

/// Chooses between standalone and cluster mode. A node with `ottla.join` waits for its cluster until `cancelled` resolves.
pub(super) async fn choose(
    source: ConfigSource,
    cancelled: impl Future<Output = ()>,
) -> Result<StartupMode, BrokerError> {
    tokio::select! {
        biased;
        chosen = choose_mode(source) => chosen,
        () = cancelled => Err(BrokerError::StartupCancelled),
    }
}

/// Reads the metadata log only if the node is broker-only or
/// controller-only, it has `ottla.join`, its controller list names only another node, or another node has requested to join it.
async fn choose_mode(source: ConfigSource) -> Result<StartupMode, BrokerError> {
    let config = resolve(&source)?;
    if let Some(reason) = stored_fence_reason(config.data_dir())? {
        return Err(BrokerError::Rejected(reason));
    }
    let (source, config, layout) = blocking(move || {
        let layout = source.layout(&config);
        (source, config, layout)
    })
    .await?;
    let source = match layout {
        ClusterLayout::Single => match member_marker::stored_address(config.data_dir())? {
            Some(address) => {
                let source = blocking(move || source.with_own_address(&address)).await?.map_err(BrokerError::Config)?;
                reconcile(source, &config, ClusterLayout::OnlyVoter).await?
            }
            None => return Ok(StartupMode { source, config, is_only_voter: false }),
        },
        ClusterLayout::OnlyVoter if !config.data_dir().join(JOINED_FILE).exists() => {
            return Ok(StartupMode { source, config, is_only_voter: true });
        }
        ClusterLayout::MultiVoter => identify_local_node(source).await?,
        ClusterLayout::OnlyVoter | ClusterLayout::Dependent | ClusterLayout::Joining => {
            reconcile(source, &config, layout).await?
        }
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
    Ok(StartupMode { source, config, is_only_voter: false })
}

async fn reconcile(
    source: ConfigSource,
    config: &BrokerConfig,
    layout: ClusterLayout,
) -> Result<ConfigSource, BrokerError> {
    let mut quorum = config.quorum(None);
    quorum.node_id = config.configured_or_stored_node_id();
    let node_id = quorum.node_id;
    let stored = raft::stored_members(quorum).await;
    let has_log = !matches!(stored, Ok(None));
    let stored: Option<StoredMembers> = match stored {
        // Ignore corruption here. When the quorum starts, it repairs the log from the other members or reports the
        // damage.
        Err(RaftError::Corrupt { .. }) => None,
        stored => stored?,
    };
    // The only voter of a quorum keeps its standalone metadata log when it becomes a cluster member. Ignore that log
    // here, so that it does not decide the node's mode.
    let stored = stored.filter(|stored| !(stored.is_standalone && layout == ClusterLayout::OnlyVoter));
    let (mut source, warning) = source.reconcile(node_id, stored.as_ref()).map_err(BrokerError::Config)?;
    if let Some(warning) = warning {
        warn!("{warning}");
    }
    if layout == ClusterLayout::Joining {
        // A member with a damaged log must not wait for a broker either, because the quorum may depend on it.
        let stored = stored.or(has_log.then(StoredMembers::default));
        let contact = join::find_cluster(config, stored.as_ref()).await?;
        source = source.with_contact(contact, stored.and_then(|stored| stored.own_address).map(|(_, port)| port));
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

pub(super) fn resolve(source: &ConfigSource) -> Result<BrokerConfig, BrokerError> {
    source.resolve(&Image::default(), -1).map_err(BrokerError::Config)
}

pub(super) async fn identify_local_node(source: ConfigSource) -> Result<ConfigSource, BrokerError> {
    blocking(|| source.resolve_identity()).await?.map_err(BrokerError::Config)
}

/// Runs work that may block on DNS or the disk.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    spawn_blocking(work).await.map_err(io::Error::other)
}
