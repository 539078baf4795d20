//! Opens the data directory: verifies its identity, locks it, and loads the metadata log.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use openraft::CommittedLeaderId;
use protocol::Uuid;
use state::cluster::Image;
use storage::{Disk, LogDir, file_io};

use crate::blocking::blocking;
use crate::config::{METADATA_DIR, QuorumConfig};
use crate::data_dir_state::NodeState;
use crate::error::RaftError;
use crate::meta_properties::MetaProperties;
use crate::state_machine::StateMachine;
use crate::types::{LogId, Member, Vote};
use crate::wal::{self, WalStore};
use crate::{dir_listing, format_1, format_repair, format_version, snapshot};

pub(crate) const LOCK_FILE: &str = ".lock";

/// A directory lock, released on drop.
pub(crate) type DirectoryLock = Box<dyn Send + Sync>;

/// The metadata log and its newest snapshot.
pub(crate) struct MetadataLog {
    pub(crate) wal: WalStore,
    pub(crate) state_machine: StateMachine,
}

impl MetadataLog {
    /// Opens the log in `dir`, or creates an empty one.
    pub(crate) fn open(config: &QuorumConfig, dir: &Path) -> Result<MetadataLog, RaftError> {
        let state_machine = StateMachine::open(Arc::clone(&config.disk), dir.to_owned())?;
        if state_machine.last_applied().is_some() && dir_listing::list(&*config.disk, dir, ".log")?.is_empty() {
            let reason = "a snapshot exists, but the log files are missing".to_owned();
            return Err(RaftError::Corrupt { path: dir.to_owned(), position: 0, reason });
        }
        let wal = WalStore::open(Arc::clone(&config.disk), dir.to_owned())?;
        check_no_gap(dir.to_owned(), &wal, &state_machine)?;
        Ok(MetadataLog { wal, state_machine })
    }

    /// Whether this node has ever been part of a quorum. Any entry shows that, because the first entry of every log is
    /// the quorum's membership.
    pub(crate) fn has_entries(&self) -> bool {
        self.wal.next_index() > 0 || self.state_machine.last_applied().is_some()
    }
}

/// The state loaded from disk before openraft starts.
pub(crate) struct OpenedDirectory {
    pub(crate) state: NodeState,
    pub(crate) lock: DirectoryLock,
    pub(crate) wal: WalStore,
    pub(crate) state_machine: StateMachine,
}

impl OpenedDirectory {
    pub(crate) fn new(directory: Directory, log: MetadataLog) -> OpenedDirectory {
        OpenedDirectory { state: directory.state, lock: directory.lock, wal: log.wal, state_machine: log.state_machine }
    }

    /// Opens the directory of a single node, which has no peer to recover from.
    pub(crate) fn open(config: &QuorumConfig) -> Result<OpenedDirectory, RaftError> {
        let directory = Directory::open(config)?;
        let log = MetadataLog::open(config, &directory.dir)?;
        // Refuse to start if there are partitions but no metadata. The broker would treat every partition directory as
        // an orphan and move it aside.
        if !log.has_entries()
            && let Some(partition) =
                LogDir::any_partition(&*config.disk, &config.dir).map_err(RaftError::not_started)?
        {
            let reason = format!(
                "the metadata log is missing, but the directory has partitions, such as {partition}. Restore \
                 {METADATA_DIR} from a backup"
            );
            return Err(RaftError::Mismatch { path: directory.dir, reason });
        }
        Ok(OpenedDirectory::new(directory, log))
    }
}

/// Runs disk work on a thread that may block.
pub(crate) async fn run_blocking<T: Send + 'static>(
    config: &Arc<QuorumConfig>,
    work: impl FnOnce(&QuorumConfig) -> Result<T, RaftError> + Send + 'static,
) -> Result<T, RaftError> {
    let config = Arc::clone(config);
    blocking(move || work(&config)).await.map_err(RaftError::not_started)?
}

/// Durably formats the data directory for this node, so that the first start uses these ids. A directory that is
/// already formatted for this node is unchanged.
///
/// # Errors
/// If the directory belongs to another node or cluster, the ids are invalid, or I/O fails.
pub fn format(config: &QuorumConfig) -> Result<(), RaftError> {
    config.check_node_id()?;
    read_or_format(config)?;
    // Sync the directory even if `meta.properties` already existed, because the process that wrote it may have been
    // killed before syncing.
    config.disk.sync_dir(&config.dir).map_err(RaftError::io("flush", &config.dir))
}

/// Like [`format`], but uses `directory_id` instead of generating one, for when other nodes already know that id.
///
/// # Errors
/// See [`format`]. Also fails if no cluster id is configured.
pub fn format_as(config: &QuorumConfig, directory_id: Uuid) -> Result<(), RaftError> {
    config.check_node_id()?;
    let cluster_id =
        config.cluster_id.clone().ok_or_else(|| RaftError::Config("the cluster id is missing".to_owned()))?;
    let (disk, node_id) = (&*config.disk, config.node_id);
    if MetaProperties::exists(disk, &config.dir)? {
        return format(config);
    }
    write_identity(disk, &config.dir, &MetaProperties::new(cluster_id, node_id, directory_id))?;
    disk.sync_dir(&config.dir).map_err(RaftError::io("flush", &config.dir))
}

/// Formats a new directory for a standalone node whose metadata starts as `image`. This is not atomic, so the caller must
/// build the directory under a temporary name.
///
/// # Errors
/// See [`format`].
pub fn format_with_image(config: &QuorumConfig, image: &Image) -> Result<(), RaftError> {
    config.check_node_id()?;
    let Directory { dir, state: NodeState { meta, .. }, lock: _lock } = Directory::open(config)?;
    let (disk, id) = (&*config.disk, meta.raft_id());
    let member = Member { node_id: meta.node_id, directory_id: meta.member_id().to_string(), ..Member::default() };
    let last = LogId::new(CommittedLeaderId::new(1, id), 1);
    snapshot::write(disk, &dir, &snapshot::of_only_voter(id, member, last), image)
        .map_err(RaftError::io("write a snapshot to", &dir))?;
    wal::create_after(disk, &dir, Vote::new(1, id), last)
}

/// Returns the directory's identity, formatting the directory for this node if necessary. The lock is held while
/// formatting, so that only one of two concurrent first starts writes the ids.
fn read_or_format(config: &QuorumConfig) -> Result<MetaProperties, RaftError> {
    let (disk, cluster_id) = (&*config.disk, config.cluster_id.as_deref());
    repair_identity(config)?;
    format_version::check(disk, &config.dir)?;
    file_io::create_dir(disk, &config.dir).map_err(RaftError::io("create", &config.dir))?;
    if let Some(existing) = MetaProperties::read(disk, &config.dir, config.node_id, cluster_id)? {
        return Ok(existing);
    }
    let _lock = lock(disk, &config.dir)?;
    MetaProperties::open(disk, &config.dir, config.node_id, cluster_id)
}

/// Rewrites a damaged `ottla-format` or `meta.properties`, using the checksummed copy of the identity in `node.state`.
/// The directory of another node or cluster is left alone.
fn repair_identity(config: &QuorumConfig) -> Result<(), RaftError> {
    let (disk, dir) = (&*config.disk, &config.dir);
    let Some(NodeState { meta, .. }) = NodeState::read(disk, dir)? else { return Ok(()) };
    if meta.node_id != config.node_id || config.cluster_id.as_ref().is_some_and(|id| *id != meta.cluster_id) {
        return Ok(());
    }
    if let Some(version) = format_repair::version_before_damage(disk, dir)? {
        let _locks = (lock(disk, dir)?, lock(disk, &dir.join(METADATA_DIR))?);
        storage::format_version::restore(disk, dir, version).map_err(RaftError::io("write to", dir))?;
    }
    format_version::check(disk, dir)?;
    if MetaProperties::read_any(disk, dir)?.as_ref() == Some(&meta) {
        return Ok(());
    }
    tracing::warn!(dir = %dir.display(), "meta.properties is missing or was changed; restoring it from {METADATA_DIR}");
    let _lock = lock(disk, dir)?;
    meta.save(disk, dir)
}

/// Returns the directory's identity, or `None` if it is unformatted. Never formats the directory.
///
/// # Errors
/// See [`format`].
pub(crate) fn read_identity(config: &QuorumConfig) -> Result<Option<MetaProperties>, RaftError> {
    config.check_node_id()?;
    repair_identity(config)?;
    format_version::check(&*config.disk, &config.dir)?;
    if MetaProperties::exists(&*config.disk, &config.dir)? {
        return read_or_format(config).map(Some);
    }
    let has_log =
        dir_listing::list(&*config.disk, &config.dir.join(METADATA_DIR), ".log").is_ok_and(|logs| !logs.is_empty());
    if has_log {
        let reason = "the directory has a metadata log but no meta.properties: restore that file from a backup, \
                      or empty the directory";
        return Err(RaftError::Mismatch { path: config.dir.clone(), reason: reason.to_owned() });
    }
    Ok(None)
}

/// Durably writes `properties` as the directory's identity.
pub(crate) fn write_identity(disk: &dyn Disk, dir: &Path, properties: &MetaProperties) -> Result<(), RaftError> {
    file_io::create_dir(disk, dir).map_err(RaftError::io("create", dir))?;
    let _lock = lock(disk, dir)?;
    write_identity_locked(disk, dir, properties)
}

/// Like [`write_identity`], for a caller that holds the directory's lock.
pub(crate) fn write_identity_locked(disk: &dyn Disk, dir: &Path, properties: &MetaProperties) -> Result<(), RaftError> {
    // A release that reads only format 1 would ignore these ids, and appear in the quorum as another member.
    if properties.member_id.is_some() || properties.recovery.count > 0 {
        format_version::raise(disk, dir, format_version::V2)?;
    }
    // The copy of the identity in `node.state` is authoritative, so it is written before `meta.properties`.
    if let Some(state) = NodeState::read(disk, dir)? {
        NodeState { meta: properties.clone(), ..state }.write(disk, dir)?;
    }
    properties.save(disk, dir)
}

/// A locked data directory that belongs to this node.
pub(crate) struct Directory {
    /// The directory of the log and the snapshots.
    pub(crate) dir: PathBuf,
    pub(crate) state: NodeState,
    pub(crate) lock: DirectoryLock,
}

impl Directory {
    pub(crate) fn open(config: &QuorumConfig) -> Result<Directory, RaftError> {
        let disk = &*config.disk;
        // Check the identity first, so that a wrongly mounted directory is not modified.
        let meta = read_or_format(config)?;
        let dir = config.dir.join(METADATA_DIR);
        // `create_dir` also syncs the parent directory, in case an earlier process wrote `meta.properties` there and
        // was killed before syncing.
        file_io::create_dir(disk, &dir).map_err(RaftError::io("create", &dir))?;
        // Restrict access to the metadata directory, because its SCRAM credentials are enough to guess passwords
        // offline and to impersonate the server.
        disk.restrict_permissions(&dir);
        let lock = lock(disk, &dir)?;
        let format = format_version::check(disk, &config.dir)?;
        let state = match NodeState::read(disk, &config.dir)? {
            Some(state) if state.meta == meta => state,
            found => {
                // Treat the directory as restored from a copy if `node.state` holds other ids than `meta.properties`,
                // or was lost. A missing file counts as lost only from format 2 on, which always has that file.
                let is_lost = found.is_some() || format >= Some(format_version::V2);
                let state = if is_lost { NodeState::restored(meta) } else { NodeState::intact(meta) };
                state.write(disk, &config.dir)?;
                state
            }
        };
        let is_format_1 = format == Some(format_version::V1);
        if is_format_1 {
            format_1::discard_outdated_files(disk, &config.dir)?;
        }
        format_version::raise(disk, &config.dir, format_version::V1)?;
        remove_temp_files(disk, &dir, is_format_1)?;
        // Sync the directory, because a killed process may have left directory entries that are visible but not yet
        // durable.
        disk.sync_dir(&dir).map_err(RaftError::io("flush", &dir))?;
        Ok(Directory { dir, state, lock })
    }
}

/// Checks that there is no gap between the snapshot and the log.
pub(crate) fn check_no_gap(dir: PathBuf, wal: &WalStore, state_machine: &StateMachine) -> Result<(), RaftError> {
    let (purged, applied) = (wal.purged(), state_machine.last_applied());
    if purged <= applied {
        return Ok(());
    }
    let (purged, applied) = (purged.map_or(0, |id| id.index), applied.map_or(0, |id| id.index));
    let reason =
        format!("the log starts after entry {purged}, but the newest readable snapshot ends at entry {applied}");
    Err(RaftError::Corrupt { path: dir, position: 0, reason })
}

pub(crate) fn lock(disk: &dyn Disk, dir: &Path) -> Result<DirectoryLock, RaftError> {
    let path: PathBuf = dir.join(LOCK_FILE);
    disk.lock(&path).map_err(|error| match error.kind() {
        ErrorKind::WouldBlock => RaftError::InUse { path: dir.to_owned() },
        _ => RaftError::io("lock", &path)(error),
    })
}

/// Removes temporary files left by a crash.
fn remove_temp_files(disk: &dyn Disk, dir: &Path, keeps_marker: bool) -> Result<(), RaftError> {
    for path in dir_listing::list(disk, dir, file_io::TEMP_SUFFIX)? {
        if keeps_marker && path.ends_with(format_1::MARKER_FILE) {
            continue;
        }
        // The file may be gone: a quorum that this process just shut down may have renamed its last snapshot since the
        // directory was listed.
        file_io::remove_if_exists(disk, &path).map_err(RaftError::io("remove", &path))?;
    }
    Ok(())
}
