//! Registers the broker with the cluster at startup, and reports any data loss since the broker last ran.

use std::io;

use protocol::{ErrorCode, Uuid};
use raft::Quorum;
use state::cluster::{
    BrokerIncarnation, BrokerRegistration, Command, Listener, Loss, MetadataVersion, PartitionId, RegisterBroker,
    ReplicaFinding, ReplicaReport,
};
use storage::dir_set::DirSet;
use storage::{LogDir, StorageError};
use tracing::warn;

use super::BrokerError;
use crate::cluster::{new_id, raise_metadata_version};
use crate::config::BrokerConfig;
use crate::replication::REPORTS_PER_COMMAND;
use crate::server::BoundListener;

/// After this many conflicting registration attempts, the broker concludes that another broker uses its `node.id`.
const ATTEMPTS_MAX: usize = 5;

/// The maximum number of incarnation ids (one per broker start) stored in the data directory. The list grows with every
/// start that ends before registering.
const INCARNATIONS_MAX: usize = 64;

/// Registers this broker's endpoints and returns its broker epoch. A cluster member starts fenced, so other brokers
/// lead its partitions until its logs are open.
///
/// # Errors
/// Fails if the metadata log rejects the registration, another broker has the same id or data directory, or the disk
/// fails.
pub(super) async fn register(
    quorum: &Quorum,
    config: &BrokerConfig,
    listeners: &[BoundListener],
    dir_set: &DirSet,
) -> Result<i64, BrokerError> {
    let incarnation_id = new_id().map_err(|_| io::Error::other("failed to generate random bytes"))?;
    // Each start stores its incarnation id in the data directory. If the last registered id is missing there, the
    // directory is out of date. A single node skips this, because no other replica depends on its records.
    let is_cluster_member = config.membership.is_some();
    let incarnations = if is_cluster_member { record_attempts(config, dir_set, incarnation_id)? } else { Vec::new() };
    let mut conflict = String::new();
    for _ in 0..ATTEMPTS_MAX {
        let image = quorum.image();
        let last = image.broker(config.node_id);
        let replaces_epoch = last.map_or(-1, |last| last.epoch);
        let is_stale = is_cluster_member
            && last.is_some_and(|last| {
                last.directory_id == quorum.directory_id()
                    && (quorum.was_restored()
                        || incarnations.iter().any(|(stored, log_dir)| is_stale_data_dir(last, stored, log_dir)))
            });
        let lost_power = is_cluster_member && dir_set.opened().any(|(_, log_dir)| log_dir.lost_page_cache());
        let has_new_disk = last.is_some_and(|last| last.directory_id != quorum.directory_id());
        if lost_power || is_stale || has_new_disk {
            // Only version 2 elects by comparing logs, and data safety outranks a rollback. While a member runs an
            // older release, this fails and the rules of version 1 apply.
            let _ = raise_metadata_version(quorum, MetadataVersion::V2, "this broker may have lost records").await;
        }
        let reports_by_partition = quorum.image().metadata_version() >= MetadataVersion::V2;
        let command = Command::RegisterBroker(RegisterBroker {
            broker_id: config.node_id,
            incarnation_id,
            directory_id: quorum.directory_id(),
            listeners: listeners.iter().map(|bound| advertised(config, bound)).collect(),
            rack: config.rack.clone(),
            fenced: config.membership.is_some(),
            replaces_epoch,
            lost_records: lost_power && !reports_by_partition || is_stale,
        });
        let applied = quorum.propose(command).await.map_err(|error| BrokerError::QuorumFailed(error.to_string()))?;
        match applied.into_broker_epoch() {
            Ok(epoch) => {
                if is_stale {
                    warn!(
                        "the data directory is an older copy, or the broker was killed during shutdown; missing \
                         records will be fetched from other brokers"
                    );
                }
                if lost_power && reports_by_partition {
                    report_power_loss(
                        quorum,
                        config,
                        BrokerIncarnation { broker_id: config.node_id, broker_epoch: epoch },
                    )
                    .await?;
                }
                if is_cluster_member {
                    dir_set.opened().try_for_each(|(_, log_dir)| log_dir.record_incarnations(&[incarnation_id]))?;
                    quorum.clear_restored_flag().await?;
                }
                return Ok(epoch);
            }
            Err(rejection) if rejection.error == ErrorCode::DUPLICATE_BROKER_REGISTRATION => {
                conflict = rejection.message
            }
            Err(rejection) => return Err(BrokerError::Rejected(rejection.message)),
        }
    }
    Err(BrokerError::Rejected(format!("{conflict} Give each node a unique node.id.")))
}

/// Stores the incarnation id in each directory before registering, because the process may die before it learns the
/// outcome. Returns the ids that each directory had.
fn record_attempts<'a>(
    config: &BrokerConfig,
    dir_set: &'a DirSet,
    incarnation_id: Uuid,
) -> Result<Vec<(Vec<Uuid>, &'a LogDir)>, StorageError> {
    let mut incarnations = Vec::new();
    for (_, log_dir) in dir_set.opened() {
        let stored = log_dir.incarnations()?;
        // The stored list starts with the last id known to have registered, followed by the later attempts, oldest
        // first. If it is full, drop the oldest attempt, never its first entry.
        let (registered, others) = stored.split_at(stored.len().min(1));
        let others = &others[others.len().saturating_sub(INCARNATIONS_MAX - 2)..];
        log_dir.record_incarnations(&[registered, others, &[incarnation_id]].concat())?;
        // A directory that was added or replaced has no history to be out of date with.
        if !stored.is_empty() || log_dir.path() == config.data_dir() {
            incarnations.push((stored, &**log_dir));
        }
    }
    Ok(incarnations)
}

/// After a power loss, reports to the controller which of this broker's replicas may have lost records: the replicas of
/// topics that acknowledge writes before flushing them. Replicas of other topics have lost nothing that was committed.
async fn report_power_loss(
    quorum: &Quorum,
    config: &BrokerConfig,
    replica: BrokerIncarnation,
) -> Result<(), BrokerError> {
    let (image, mut reports) = (quorum.image(), Vec::new());
    for topic in image.topics().filter(|topic| !config.topic_config(image.topic_configs(&topic.name)).fsync) {
        let replicated = (0..).zip(&topic.partitions).filter(|(_, state)| !state.is_sole_replica(replica.broker_id));
        let local = replicated.filter(|(_, state)| state.replicas.contains(&replica.broker_id));
        reports.extend(local.map(|(partition, _)| ReplicaReport {
            partition: PartitionId { topic_id: topic.id, partition },
            finding: ReplicaFinding::Loss(Loss::Unflushed),
        }));
    }
    for reports in reports.chunks(REPORTS_PER_COMMAND) {
        let command = Command::ReportReplicas { replica, reports: reports.to_vec() };
        quorum.propose(command).await.map_err(|error| BrokerError::QuorumFailed(error.to_string()))?;
    }
    Ok(())
}

/// Whether the data directory is older than the broker's last registration with the controller, as a restored backup
/// is.
fn is_stale_data_dir(last: &BrokerRegistration, incarnations: &[Uuid], log_dir: &LogDir) -> bool {
    let is_unknown = !incarnations.is_empty() && !incarnations.contains(&last.incarnation_id);
    // If the last run shut down cleanly but the directory lacks the clean shutdown marker, the directory may be a copy
    // taken while the broker was running.
    is_unknown || last.in_controlled_shutdown && !log_dir.was_clean()
}

/// The `HOST:PORT` that clients use for a listener, for the startup log.
pub(super) fn bootstrap_address(config: &BrokerConfig, bound: &BoundListener) -> String {
    let Listener { host, port, .. } = advertised(config, bound);
    match host.parse::<std::net::IpAddr>() {
        Ok(ip) if ip.is_unspecified() => format!("localhost:{port}"),
        Ok(ip) => std::net::SocketAddr::new(ip, port).to_string(),
        Err(_) => format!("{host}:{port}"),
    }
}

/// A listener's endpoint for registration: the advertised address if set, and otherwise the bound address. In a
/// cluster, a wildcard address is replaced by this node's host name.
fn advertised(config: &BrokerConfig, bound: &BoundListener) -> Listener {
    let (listener, ip) = (&bound.listener, bound.address.ip());
    let (host, port) = match (&listener.advertised, &config.membership) {
        (Some((host, port)), _) => (host.clone(), *port),
        (None, Some(membership)) if ip.is_unspecified() => (membership.own_host().to_owned(), bound.address.port()),
        (None, _) => (ip.to_string(), bound.address.port()),
    };
    Listener { name: listener.name.clone(), host, port, security_protocol: listener.security.protocol }
}
