//! Registers the broker with the cluster at startup, and reports any data loss since the broker last ran.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cluster::{new_id, raise_metadata_version};
use config::BrokerConfig;
use protocol::{ErrorCode, Uuid};
use raft::{BrokerEpochMarker, OsDisk, ProposeError, Quorum};
use replication::REPORTS_PER_COMMAND;
use server::BoundListener;
use state::cluster::{
    BrokerIncarnation, BrokerRegistration, Command, CommandResult, Listener, Loss, MetadataVersion, PartitionId,
    PartitionState, RegisterBroker, ReplicaFinding, ReplicaReport, Topic,
};
use storage::dir_set::{DirSet, Replica};
use storage::{StorageError, TopicPartition};
use tracing::warn;

use super::BrokerError;

/// After this many conflicting registration attempts, the broker concludes that another broker uses its `node.id`.
const ATTEMPTS_MAX: usize = 5;
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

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
    // Each start stores its incarnation id in the log directories. A directory that lacks the last registered id is out
    // of date. A single node skips this, because no other replica depends on its records.
    let is_cluster_member = config.membership.is_some();
    let histories = if is_cluster_member { read_histories(quorum, config, dir_set)? } else { Histories::new() };
    let marker = check_epoch_marker(quorum, config)?;
    let mut conflict = String::new();
    for _ in 0..ATTEMPTS_MAX {
        let image = quorum.image();
        let last = image.broker(config.node_id);
        let replaces_epoch = last.map_or(-1, |last| last.epoch);
        let has_new_disk = last.is_some_and(|last| last.directory_id != quorum.directory_id());
        let was_replaced = has_new_disk && quorum.was_restored() && last.is_some_and(|last| predates(&histories, last));
        let last = last.filter(|_| is_cluster_member && !has_new_disk);
        let is_stale_dir = |history: &DirHistory| last.is_some_and(|last| history.is_stale(last));
        // A stale metadata directory affects all replicas, because it has the record of their directories.
        let is_stale = last.is_some() && quorum.was_restored()
            || histories.values().any(|history| history.is_metadata_dir && is_stale_dir(history));
        let others = histories.iter().filter(|(_, history)| !history.is_metadata_dir && is_stale_dir(history));
        let stale_dirs: Vec<usize> = others.map(|(position, _)| *position).collect();
        record_attempt(dir_set, &histories, &stale_dirs, incarnation_id)?;
        let lost_power = is_cluster_member && dir_set.opened().any(|(_, log_dir)| log_dir.lost_page_cache());
        let has_partial_loss = lost_power || !stale_dirs.is_empty();
        if has_partial_loss || is_stale || has_new_disk {
            // Only version 2 elects by comparing logs. If the controller cannot raise it, the rules of version 1 apply.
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
            lost_records: has_partial_loss && !reports_by_partition || is_stale || was_replaced,
        });
        match propose_until_applied(quorum, command).await?.into_broker_epoch() {
            Ok(epoch) => {
                if is_stale {
                    warn_of_stale_node(quorum, config);
                }
                let replica = BrokerIncarnation { broker_id: config.node_id, broker_epoch: epoch };
                if reports_by_partition && lost_power {
                    report_power_loss(quorum, config, replica).await?;
                }
                if reports_by_partition && !is_stale && !stale_dirs.is_empty() {
                    report_stale_dirs(quorum, dir_set, &stale_dirs, replica).await?;
                }
                if is_cluster_member {
                    dir_set.prepare_each(|_, log_dir| log_dir.record_incarnations(&[incarnation_id]))?;
                    quorum.clear_restored_flag().await?;
                    return Ok(epoch);
                }
                reserve_histories(config, dir_set);
                if let Some(Err(error)) = marker.as_ref().map(|marker| marker.write(epoch)) {
                    // The broker must start on a full disk, or nothing could be deleted from it.
                    warn!(%error, "failed to record the broker epoch; check the disk's free space");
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

/// Proposes an idempotent command, and waits for as long as the quorum is unavailable. A node that exited instead would take
/// its own vote away.
async fn propose_until_applied(quorum: &Quorum, command: Command) -> Result<CommandResult, BrokerError> {
    loop {
        let proposed = tokio::select! {
            proposed = quorum.propose(command.clone()) => proposed,
            reason = quorum.failed() => return Err(BrokerError::QuorumFailed(reason)),
            () = quorum.removed() => return Err(removed_error()),
        };
        match proposed {
            Err(error @ (ProposeError::NotLeader { .. } | ProposeError::OutcomeUnknown)) => {
                warn!(%error, "cannot register this broker yet; retrying; start the missing voters");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            proposed => return proposed.map_err(|error| BrokerError::QuorumFailed(error.to_string())),
        }
    }
}

pub(super) fn removed_error() -> BrokerError {
    BrokerError::Rejected("This node was removed from the cluster.".to_owned())
}

/// Returns the marker to update after the registration, unless this is the broker's first.
///
/// # Errors
/// Fails if a standalone node's metadata log is older than its marker.
fn check_epoch_marker(
    quorum: &Quorum,
    config: &BrokerConfig,
) -> Result<Option<BrokerEpochMarker<'static>>, BrokerError> {
    let marker = BrokerEpochMarker::of(&OsDisk, config.data_dir());
    match quorum.image().broker(config.node_id).map(|last| last.epoch) {
        None => Ok(marker.remove().map(|()| None)?),
        last_epoch if config.membership.is_none() && marker.read() > last_epoch => {
            Err(BrokerError::OutdatedMetadata { marker: marker.path })
        }
        Some(_) => Ok(Some(marker)),
    }
}

/// What a log directory recorded about the incarnations that used it before this one.
struct DirHistory {
    /// The last id known to have registered, followed by the later attempts, oldest first.
    incarnations: Vec<Uuid>,
    was_clean: bool,
    /// See [`DirSet::is_rolled_back`].
    is_rolled_back: bool,
    is_metadata_dir: bool,
}

/// The histories by position in `log.dirs`.
type Histories = BTreeMap<usize, DirHistory>;

impl DirHistory {
    /// Whether the directory is older than the broker's last registration with the controller, as a restored backup
    /// is, or a disk that was absent for one run.
    fn is_stale(&self, last: &BrokerRegistration) -> bool {
        // Only the metadata directory can come from a release that stored no ids.
        let predates_ids = self.is_metadata_dir && self.incarnations.is_empty();
        let is_unknown = !predates_ids && !self.incarnations.contains(&last.incarnation_id);
        // If the last run shut down cleanly but the directory lacks the clean shutdown marker, the directory may be a
        // copy taken while the broker was running.
        is_unknown || self.is_rolled_back || last.in_controlled_shutdown && !self.was_clean
    }
}

/// Whether the broker has run on these directories, but its last registration used none of them.
fn predates(histories: &Histories, last: &BrokerRegistration) -> bool {
    let mut incarnations = histories.values().flat_map(|history| &history.incarnations).peekable();
    incarnations.peek().is_some() && incarnations.all(|id| *id != last.incarnation_id)
}

fn read_histories(quorum: &Quorum, config: &BrokerConfig, dir_set: &DirSet) -> Result<Histories, StorageError> {
    let (image, mut histories) = (quorum.image(), Histories::new());
    dir_set.prepare_each(|position, log_dir| {
        let (incarnations, is_metadata_dir) = (log_dir.incarnations()?, log_dir.path() == config.data_dir());
        // A directory that was added or replaced has no history to be out of date with. A copy from before its first records
        // looks the same, except that replicas are assigned to it.
        let is_assigned = |local: Replica| dir_set.dir_of((local.topic_id, local.partition.index)) == Some(position);
        if !incarnations.is_empty()
            || is_metadata_dir
            || !log_dir.partitions()?.is_empty()
            || image.topics().flat_map(|topic| replicated_partitions(topic, config.node_id)).any(is_assigned)
        {
            let last_epoch = image.broker(config.node_id).map(|last| last.epoch);
            let is_rolled_back = last_epoch.is_some_and(|epoch| dir_set.is_rolled_back(position, epoch));
            let was_clean = log_dir.was_clean();
            histories.insert(position, DirHistory { incarnations, was_clean, is_rolled_back, is_metadata_dir });
        }
        Ok(())
    })?;
    Ok(histories)
}

/// Stores an empty history in a standalone node's other directories. One that is full when the node joins a cluster could
/// not create the file, and would go offline.
fn reserve_histories(config: &BrokerConfig, dir_set: &DirSet) {
    for (_, log_dir) in dir_set.opened().filter(|(_, log_dir)| log_dir.path() != config.data_dir()) {
        if log_dir.incarnations().is_ok_and(|ids| ids.is_empty())
            && let Err(error) = log_dir.record_incarnations(&[])
        {
            warn!(%error, "failed to prepare a log directory for a cluster; free some space before adding nodes");
        }
    }
}

/// Stores the incarnation id in the directories before registering, because the process may die before it learns the
/// outcome.
fn record_attempt(
    dir_set: &DirSet,
    histories: &Histories,
    stale_dirs: &[usize],
    incarnation_id: Uuid,
) -> Result<(), StorageError> {
    dir_set.prepare_each(|position, log_dir| {
        let Some(DirHistory { incarnations, .. }) = histories.get(&position) else { return Ok(()) };
        // If the list is full, drop the oldest attempt, never its first entry.
        let (registered, others) = incarnations.split_at(incarnations.len().min(1));
        let others = &others[others.len().saturating_sub(INCARNATIONS_MAX - 2)..];
        // The replicas of a stale directory are reported after the registration. Without the id, the directory is
        // still stale if the process dies in between.
        let attempt = if stale_dirs.contains(&position) { &[][..] } else { &[incarnation_id] };
        log_dir.record_incarnations(&[registered, others, attempt].concat())
    })
}

/// After a power loss, reports to the controller which of this broker's replicas may have lost records: the replicas of
/// topics that acknowledge writes before flushing them. Replicas of other topics have lost nothing that was committed.
async fn report_power_loss(
    quorum: &Quorum,
    config: &BrokerConfig,
    replica: BrokerIncarnation,
) -> Result<(), BrokerError> {
    let image = quorum.image();
    let topics = image.topics().filter(|topic| !config.topic_config(image.topic_configs(&topic.name)).fsync);
    let affected = topics.flat_map(|topic| replicated_partitions(topic, replica.broker_id)).collect();
    report_loss(quorum, replica, affected, Loss::Unflushed).await
}

/// Reports to the controller that the replicas in the directories at `positions` may lack committed records.
async fn report_stale_dirs(
    quorum: &Quorum,
    dir_set: &DirSet,
    positions: &[usize],
    replica: BrokerIncarnation,
) -> Result<(), BrokerError> {
    let image = quorum.image();
    let mut affected: Vec<_> =
        image.topics().flat_map(|topic| replicated_partitions(topic, replica.broker_id)).collect();
    affected.retain(|local| dir_set.may_be_in(local, positions));
    if !affected.is_empty() {
        let dirs: Vec<_> = positions.iter().map(|at| dir_set.dirs()[*at].path().display().to_string()).collect();
        warn!(
            dirs = dirs.join(","),
            replicas = affected.len(),
            "log directory out of date: it was offline or is an older copy; missing records will be fetched from other \
             brokers"
        );
    }
    warn_of_sole_replicas(quorum, replica.broker_id, |local| dir_set.may_be_in(local, positions));
    report_loss(quorum, replica, affected, Loss::Partial).await
}

fn warn_of_stale_node(quorum: &Quorum, config: &BrokerConfig) {
    warn!(
        "the data directory is an older copy, or has lost files, or the broker was killed during shutdown; missing records \
         will be fetched from other brokers"
    );
    warn_of_sole_replicas(quorum, config.node_id, |_| true);
}

/// No other replica can show what such a partition lacks, so only the operator can tell.
fn warn_of_sole_replicas(quorum: &Quorum, broker_id: i32, may_be_outdated: impl Fn(&Replica) -> bool) {
    let image = quorum.image();
    let sole = image.topics().flat_map(|topic| replicas(topic, |state| state.is_sole_replica(broker_id)));
    let mut affected = sole.filter(may_be_outdated);
    if let Some(first) = affected.next() {
        warn!(
            first = %first.partition,
            count = 1 + affected.count(),
            "partitions without another replica may be out of date; if a disk is an older copy, they lack its later records and \
             use those offsets again: reset their consumer groups, or save what has been written since and go back to the \
             newer disk, where this warning appears once more"
        );
    }
}

/// The broker's replicas of `topic`, except those of partitions that have no other.
pub(super) fn replicated_partitions(topic: &Topic, broker_id: i32) -> impl Iterator<Item = Replica> {
    replicas(topic, move |state| state.replicas.contains(&broker_id) && !state.is_sole_replica(broker_id))
}

fn replicas(topic: &Topic, is_wanted: impl Fn(&PartitionState) -> bool) -> impl Iterator<Item = Replica> {
    let wanted = (0..).zip(&topic.partitions).filter(move |(_, state)| is_wanted(state));
    wanted.map(|(index, _)| Replica {
        partition: TopicPartition { topic: Arc::clone(&topic.name), index },
        topic_id: topic.id,
    })
}

pub(super) async fn report_loss(
    quorum: &Quorum,
    replica: BrokerIncarnation,
    affected: Vec<Replica>,
    loss: Loss,
) -> Result<(), BrokerError> {
    let report = |local: &Replica| ReplicaReport {
        partition: PartitionId { topic_id: local.topic_id, partition: local.partition.index },
        finding: ReplicaFinding::Loss(loss),
    };
    for chunk in affected.chunks(REPORTS_PER_COMMAND) {
        let command = Command::ReportReplicas { replica, reports: chunk.iter().map(report).collect() };
        propose_until_applied(quorum, command).await?;
    }
    Ok(())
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
