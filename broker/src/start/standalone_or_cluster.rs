//! Decides at startup whether a node is standalone or a cluster member, and determines a member's identity.

use std::io;
use std::path::Path;
use std::time::Duration;

use cluster::{StoredFence, take_stored_fence};
use config::{BrokerConfig, ClusterLayout, ConfigSource, Roles};
use raft::{InitialQuorum, JOINED_FILE, METADATA_DIR, MemberAddress, PeerAuthn, RaftError, StoredMembers};
use state::cluster::Image;
use storage::{LogDir, OsDisk};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::{BrokerError, join, member_marker};

/// How long a member waits for its own name to resolve to this machine. DNS follows a new address with a delay.
const OWN_NAME_TIMEOUT: Duration = Duration::from_secs(60);
const OWN_NAME_POLL_INTERVAL: Duration = Duration::from_millis(250);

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

/// Reads the metadata log only if the node is broker-only or controller-only, it has `ottla.join`, the only entry of its
/// controller list may name another node, or another node has requested to join it.
async fn choose_mode(mut source: ConfigSource) -> Result<StartupMode, BrokerError> {
    let config = resolve(&source)?;
    match take_stored_fence(&config)? {
        StoredFence::Valid(reason) => return Err(BrokerError::Rejected(reason)),
        StoredFence::Removed => source.had_unchecked_fence = true,
        StoredFence::None => {}
    }
    let initial_quorum = InitialQuorum::read(&OsDisk, config.data_dir())?;
    let has_log = match initial_quorum {
        None | Some(InitialQuorum::Standalone) => config.data_dir().join(METADATA_DIR).exists(),
        // Such a node creates an empty log while it waits for the others.
        Some(_) => !matches!(read_stored_members(&config).await, Ok(None)),
    };
    let source = source.with_initial_quorum(initial_quorum, has_log);
    let (mut source, config, shared_name) = blocking(move || {
        let shared_name = source.shared_name(&config);
        (source, config, shared_name)
    })
    .await?;
    if let Some(name) = shared_name {
        source.has_shared_name = !has_served_as(&config, &name).await?;
    }
    let (source, config, layout) = blocking(move || {
        let layout = source.layout(&config);
        (source, config, layout)
    })
    .await?;
    if matches!(layout, ClusterLayout::Single | ClusterLayout::OnlyVoter)
        && !has_log
        && let Some(reason) = source.reason_not_to_bootstrap(&config)
    {
        return Err(BrokerError::Config(reason));
    }
    let source = match layout {
        ClusterLayout::Single => match with_stored_address(&source, &config).await? {
            Some(source) => reconcile(source, &config, ClusterLayout::OnlyVoter).await?,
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

async fn read_stored_members(config: &BrokerConfig) -> Result<Option<StoredMembers>, RaftError> {
    let mut quorum = config.quorum(None);
    quorum.node_id = config.configured_or_stored_node_id();
    raft::stored_members(quorum).await
}

/// Whether the data directory has served standalone, or as the member at `name`. The name is then this node's own.
async fn has_served_as(config: &BrokerConfig, name: &MemberAddress) -> Result<bool, BrokerError> {
    let stored = match read_stored_members(config).await {
        Err(RaftError::Corrupt { .. }) => None,
        stored => stored?,
    };
    let is_at_name = |stored: &StoredMembers| stored.own_address == Some((name.host.clone(), name.port));
    Ok(stored.is_some_and(|stored| stored.is_standalone || is_at_name(&stored))
        || config.data_dir().join(JOINED_FILE).exists())
}

/// Returns the settings of a node without a controller list that has become a member, or `None` if it is standalone.
async fn with_stored_address(
    source: &ConfigSource,
    config: &BrokerConfig,
) -> Result<Option<ConfigSource>, BrokerError> {
    let Some(address) = member_marker::stored_address(config.data_dir())? else { return Ok(None) };
    let attempt = || {
        let (source, address) = (source.clone(), address.clone());
        blocking(move || source.with_own_address(&address))
    };
    let problem = match attempt().await? {
        Ok(source) => return Ok(Some(source)),
        Err(problem) => problem,
    };
    // Any client can make a node record its address. If no other node has stayed, nothing depends on that address.
    let is_alone = |stored: StoredMembers| stored.voters.len() + stored.observers.len() == 1;
    if read_stored_members(config).await.is_ok_and(|stored| stored.is_some_and(is_alone)) {
        return Ok(None);
    }
    if address.parse::<std::net::SocketAddr>().is_err() {
        warn!("waiting for DNS to give this node's name to this machine: {problem}");
        let deadline = Instant::now() + OWN_NAME_TIMEOUT;
        while Instant::now() < deadline {
            sleep(OWN_NAME_POLL_INTERVAL).await;
            if let Ok(source) = attempt().await? {
                return Ok(Some(source));
            }
        }
    }
    Err(BrokerError::Config(problem))
}

async fn reconcile(
    source: ConfigSource,
    config: &BrokerConfig,
    layout: ClusterLayout,
) -> Result<ConfigSource, BrokerError> {
    let (node_id, stored) = (config.configured_or_stored_node_id(), read_stored_members(config).await);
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
