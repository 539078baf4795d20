//! The steps of startup that concern `ottla.bucket`.

use std::io;
use std::sync::Arc;

use backup::{prepare_to_run_without_bucket, restored_cluster_id};
use config::{BrokerConfig, Roles};
use context::Broker;
use context::health::Health;
use foundation::memory::blocking;
use partition::remote::RemoteStorage;
use raft::QuorumConfig;
use storage::{OsDisk, file_io};

use super::BrokerError;

/// Exists from the first start with `ottla.restore` until the node has seen the outcome.
const PENDING_FILE: &str = "ottla-restore-pending";

/// Opens the bucket, if there is one. A node that may create a cluster for `ottla.restore` gives it the original's ID.
pub(super) async fn open_bucket(
    config: &BrokerConfig,
    quorum: &mut QuorumConfig,
    may_create_cluster: bool,
) -> Result<Option<Arc<RemoteStorage>>, BrokerError> {
    let remote = RemoteStorage::open(config).map_err(BrokerError::Config)?;
    // A directory that was formatted in advance has its cluster ID already.
    let needs_id = || quorum.cluster_id.is_none() && !config.data_dir().join("meta.properties").exists();
    if let Some(remote) = &remote
        && config.backup.restore_time_ms.is_some()
        && may_create_cluster
        && needs_id()
    {
        quorum.cluster_id =
            Some(Box::pin(restored_cluster_id(remote, &config.backup)).await.map_err(BrokerError::Config)?);
    }
    Ok(remote)
}

/// Remembers that a node with a new data directory expects a restore.
pub(super) fn note_pending(config: &BrokerConfig) -> io::Result<()> {
    if config.backup.restore_time_ms.is_none() || config.roles() == Roles::Controller {
        return Ok(());
    }
    let path = config.data_dir().join(PENDING_FILE);
    blocking(|| file_io::write_file(&OsDisk, &path, b"This node was started to restore a backup.\n"))
}

/// Returns when no restore keeps the broker from serving clients.
pub(super) async fn finish(broker: &Broker, health: &Health) -> Result<(), BrokerError> {
    if broker.config().roles() == Roles::Controller {
        return Ok(());
    }
    if let Some(backup) = broker.backup() {
        let pending_file = broker.config().data_dir().join(PENDING_FILE);
        let (is_pending, report) = (pending_file.exists(), |reason| health.set_blocked_on(reason));
        Box::pin(backup.restore_cluster(is_pending, &report)).await.map_err(BrokerError::Config)?;
        if is_pending {
            blocking(|| file_io::remove_if_exists(&OsDisk, &pending_file))?;
        }
    } else if broker.image().backup().is_some_and(|backup| backup.restore.is_some()) {
        let message = "the cluster is being restored; set ottla.bucket or ottla.restore.bucket on this node too";
        return Err(BrokerError::Config(message.to_owned()));
    }
    if broker.config().backup.bucket.is_some() {
        return Ok(());
    }
    prepare_to_run_without_bucket(broker.cluster()).await.map_err(|error| BrokerError::QuorumFailed(error.message))
}
