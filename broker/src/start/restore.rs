//! The steps of startup that concern `ottla.bucket`.

use std::sync::Arc;

use raft::QuorumConfig;

use super::BrokerError;
use crate::backup::{prepare_to_run_without_bucket, restored_cluster_id};
use crate::broker::Broker;
use crate::config::{BrokerConfig, Roles};
use crate::health::Health;
use crate::remote::RemoteStorage;

/// Opens the bucket, if there is one. A node that may create a cluster for `ottla.restore` gives it the original's ID.
pub(super) async fn open_bucket(
    config: &BrokerConfig,
    quorum: &mut QuorumConfig,
    may_create_cluster: bool,
) -> Result<Option<Arc<RemoteStorage>>, BrokerError> {
    let remote = RemoteStorage::open(config)
        .map_err(|error| BrokerError::Config(format!("cannot use ottla.bucket: {error}")))?;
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

/// Returns when no restore keeps the broker from serving clients.
pub(super) async fn finish(broker: &Broker, health: &Health) -> Result<(), BrokerError> {
    match broker.backup() {
        _ if broker.config().roles() == Roles::Controller => Ok(()),
        Some(backup) => {
            Box::pin(backup.restore_cluster(&|reason| health.set_blocked_on(reason))).await.map_err(BrokerError::Config)
        }
        None if broker.image().backup().is_some_and(|backup| backup.restore.is_some()) => {
            Err(BrokerError::Config("the cluster is being restored; set ottla.bucket on this node too".to_owned()))
        }
        None => prepare_to_run_without_bucket(broker.cluster())
            .await
            .map_err(|error| BrokerError::QuorumFailed(error.message)),
    }
}
