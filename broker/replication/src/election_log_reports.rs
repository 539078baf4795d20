//! Reports the state of this broker's logs for leaderless partitions, so that the controller can elect the most
//! complete replica.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use partition::{PartitionKey, Partitions, RepairStage, flush_all};
use state::cluster::{
    Image, LeaderlessReason, LogReport, LogSummary, Loss, MetadataVersion, NO_LEADER, PartitionState, ReplicaFinding,
    ReplicaReport, Topic,
};
use tokio::time::Instant;
use tracing::{error, warn};

use super::replica_reports::{partition_id, send_reports};

/// How long, in session timeouts, a replica that may have lost unflushed records waits for other replicas to start
/// before it lets the controller hold an election without them. Any other replica waits one session timeout.
const POWER_LOSS_WAIT_SESSION_TIMEOUTS: u32 = 5;

#[derive(Default)]
pub(super) struct LogReporter {
    /// When this broker first became active (unfenced).
    active_since: Option<Instant>,
    /// The last logged reason for each partition that stays without a leader.
    logged: BTreeMap<PartitionKey, LeaderlessReason>,
    /// Where the damaged log ends that a replica has set aside, for each leaderless partition.
    copy_ends: BTreeMap<PartitionKey, i64>,
}

/// Problems found in this broker's replicas.
struct ReplicaProblems {
    offline: BTreeMap<PartitionKey, RepairStage>,
    corrupt: Vec<PartitionKey>,
    bad_tails: BTreeMap<PartitionKey, BadTail>,
}

/// Why the end of an open log cannot be trusted.
enum BadTail {
    /// From this offset on, it is damaged or has an impossible offset or leader epoch.
    ImplausibleFrom(i64),
    /// It cannot be checked. If that is due to damage, the scrubber reports it.
    Unreadable,
}

/// Checks the last batch of each log that takes part in an election, and reports the log as corrupt if the batch has an
/// impossible offset or leader epoch.
async fn find_bad_tails(cluster: &Cluster, image: Arc<Image>) -> BTreeMap<PartitionKey, BadTail> {
    let node_id = cluster.node_id();
    if leaderless_partitions(&image, node_id).next().is_none() {
        return BTreeMap::new();
    }
    let check_all = move |partitions: &Partitions| {
        let mut found = BTreeMap::new();
        for (topic, index, state) in leaderless_partitions(&image, node_id) {
            let Some(partition) = partitions.get_open(topic.id, index) else { continue };
            let offset = match partition.read_log(|log| log.first_implausible_offset(state.highest_possible_epoch())) {
                Ok(Some(offset)) => offset,
                Ok(None) => continue,
                Err(_) => {
                    found.insert((topic.id, index), BadTail::Unreadable);
                    continue;
                }
            };
            // Discard the result if a leader was elected meanwhile, because the log may then have changed during the
            // check.
            if partition.leader_epoch() == state.leader_epoch {
                let reason = format!("a batch at offset {offset} or later has a wrong offset or leader epoch");
                partitions.report_corruption(topic.id, index, &reason);
                found.insert((topic.id, index), BadTail::ImplausibleFrom(offset));
            }
        }
        found
    };
    cluster.partitions().run_disk_work(check_all).await.unwrap_or_default()
}

/// The leaderless partitions that have a replica on `node_id`.
fn leaderless_partitions(image: &Image, node_id: i32) -> impl Iterator<Item = (&Arc<Topic>, i32, &PartitionState)> {
    let topics = image.topics().filter(|_| image.metadata_version() >= MetadataVersion::V2);
    let all = topics.flat_map(|topic| (0..).zip(&topic.partitions).map(move |(index, state)| (topic, index, state)));
    // Skip partitions for which this node is an eligible leader replica (ELR). The controller elects such a replica as
    // soon as it is unfenced, so no log report is needed.
    all.filter(move |(_, _, state)| {
        state.leader == NO_LEADER && state.replicas.contains(&node_id) && !state.elr.contains(&node_id)
    })
}

/// Returns the name of a leaderless partition with a replica on `node_id` for which the controller is still collecting
/// the replicas' log reports, if there is one. An election that waits for a restore's download does not count.
pub fn pending_election(image: &Image, node_id: i32) -> Option<String> {
    let mut all = leaderless_partitions(image, node_id)
        .filter(|(topic, _, state)| !image.is_restoring(topic.id, node_id) && !image.awaits_download(topic.id, state));
    let (topic, index, _) =
        all.find(|(_, _, state)| image.leaderless_reason(state) == Some(LeaderlessReason::Collecting))?;
    Some(format!("{}-{index}", topic.name))
}

impl LogReporter {
    /// Sends the controller a report on each of this broker's logs of leaderless partitions, unless it already has the
    /// same report. Returns whether there is any such partition.
    pub(super) async fn report(&mut self, cluster: &Arc<Cluster>) -> bool {
        let (image, node_id) = (cluster.image(), cluster.node_id());
        if image.is_active(node_id) {
            self.active_since.get_or_insert_with(Instant::now);
        }
        // Flush the logs before reporting. This replica may be elected because of records that only it has, so those
        // records must be durable.
        let open = leaderless_partitions(&image, node_id)
            .filter_map(|(topic, index, _)| cluster.partitions().get_open(topic.id, index));
        flush_all(
            &open.filter(|partition| !partition.meets_durability() && !partition.is_offline()).collect::<Vec<_>>(),
        )
        .await;

        self.update_copy_ends(cluster, &image).await;
        let bad_tails = find_bad_tails(cluster, Arc::clone(&image)).await;
        let (offline, corrupt) = (cluster.partitions().offline_replicas(), cluster.partitions().corrupt_replicas());
        let problems = ReplicaProblems { offline, corrupt, bad_tails };
        let (mut reports, mut logged, mut any_leaderless) = (Vec::new(), BTreeMap::new(), false);
        for (topic, index, state) in leaderless_partitions(&image, node_id) {
            let key = (topic.id, index);
            any_leaderless = true;
            let Some(report) = self.build_report(cluster, key, state, &problems) else { continue };
            if state.log_election.report_of(node_id) != Some(&report) {
                let finding = ReplicaFinding::Log { leader_epoch: state.leader_epoch, report };
                reports.push(ReplicaReport { partition: partition_id(key), finding });
            } else if let Some(reason) =
                image.leaderless_reason(state).filter(|reason| *reason != LeaderlessReason::Collecting)
            {
                if self.logged.get(&key) != Some(&reason) {
                    log_reason(&format!("{}-{index}", topic.name), &reason);
                }
                logged.insert(key, reason);
            }
        }
        self.logged = logged;
        send_reports(cluster, &reports).await;
        any_leaderless
    }

    async fn update_copy_ends(&mut self, cluster: &Cluster, image: &Image) {
        let (node_id, known) = (cluster.node_id(), std::mem::take(&mut self.copy_ends));
        for (topic, index, state) in leaderless_partitions(image, node_id) {
            // A trusted replica is no reason to skip this. It may report a loss, and its log right afterwards.
            let is_being_repaired = state.log_election.loss_of(node_id) > Some(Loss::Unflushed);
            let partition = cluster.partitions().get_open(topic.id, index);
            let Some(partition) = partition.filter(|_| is_being_repaired) else { continue };
            let read = move |_: &Partitions| {
                partition.log().damaged_copy_end_offset().unwrap_or_else(|error| {
                    warn!(%partition, %error, "cannot read the damaged log that was set aside, so it counts as the longest; check the disk");
                    i64::MAX
                })
            };
            let end_offset = match known.get(&(topic.id, index)) {
                Some(end_offset) => Some(*end_offset),
                None => cluster.partitions().run_disk_work(read).await,
            };
            self.copy_ends.extend(end_offset.map(|end_offset| ((topic.id, index), end_offset)));
        }
    }

    /// The end of the log that was set aside, if the election must weigh it in place of the log that ends at `end_offset`.
    /// It may have the only copy of committed records.
    fn longer_copy_end(&self, key: PartitionKey, state: &PartitionState, node_id: i32, end_offset: i64) -> Option<i64> {
        // Even a forced election passes over a damaged log, so it must see this one if no other is as long.
        let is_worse = |id| state.log_election.report_of(id).is_some_and(|it| it.is_damaged || it.log.end < end_offset);
        let is_best = end_offset > 0 && state.replicas.iter().all(|id| *id == node_id || is_worse(*id));
        self.copy_ends.get(&key).copied().filter(|copy_end| *copy_end > end_offset && !is_best)
    }

    /// Builds the report on one local replica. Returns `None` while the replica's state may still change.
    fn build_report(
        &self,
        cluster: &Cluster,
        key: PartitionKey,
        state: &PartitionState,
        problems: &ReplicaProblems,
    ) -> Option<LogReport> {
        let (log, is_damaged) = match (problems.offline.get(&key).copied(), cluster.partitions().get_open(key.0, key.1))
        {
            (Some(RepairStage::Unreadable { end_offset, last_epoch, .. }), _) => {
                // Earlier metadata versions lack the field, so the report would never count as sent.
                let unreadable_epoch = last_epoch.filter(|_| cluster.image().metadata_version() >= MetadataVersion::V4);
                (LogSummary { end: end_offset, unreadable_epoch, ..LogSummary::default() }, true)
            }
            // The log may be the longest, so only a replica that is known to be complete may be elected instead.
            (Some(RepairStage::DirOffline), _) => (LogSummary { end: i64::MAX, ..LogSummary::default() }, true),
            (Some(RepairStage::Unreported), _) if state.replicas.len() > 1 => return None,
            (Some(RepairStage::Unreported), _) => (LogSummary::default(), true),
            // The download may never finish, as its restore point can expire. It must not hold up a replica that has finished.
            (None, _) if cluster.image().is_restoring(key.0, cluster.node_id()) && state.replicas.len() > 1 => {
                let has_reported = |id| state.log_election.report_of(id).is_some_and(|report| !report.is_damaged);
                let unknown_log = LogSummary { end: i64::MAX, ..LogSummary::default() };
                state.electable_replicas().any(has_reported).then_some((unknown_log, true))?
            }
            (None, Some(partition)) => {
                let (implausible_from, is_unreadable) = match problems.bad_tails.get(&key) {
                    Some(BadTail::ImplausibleFrom(offset)) => (Some(*offset), false),
                    other => (None, other.is_some()),
                };
                let log = partition.log_summary(state.leader_epoch, implausible_from)?;
                // No follower could reach the end of this log, so none could ever take over from it.
                let defers = implausible_from.is_some() && has_other_electable(state, cluster.node_id())
                    || problems.corrupt.contains(&key) && has_trusted_successor(cluster, state);
                match self.longer_copy_end(key, state, cluster.node_id(), log.end) {
                    Some(end) => (LogSummary { end, ..LogSummary::default() }, true),
                    None => (log, defers || is_unreadable || partition.is_offline() || !partition.meets_durability()),
                }
            }
            // The log is not open. If this is the partition's only replica, report an empty log, because a sole replica
            // without files is not opened until it leads. Otherwise send no report yet.
            (None, None) => (state.replicas.len() == 1).then(|| (LogSummary::default(), false))?,
        };
        let broker_id = cluster.node_id();
        let lost_power = state.log_election.loss_of(broker_id) == Some(Loss::Unflushed);
        let wait = Duration::from_millis(cluster.config().session_timeout_ms)
            * if lost_power { POWER_LOSS_WAIT_SESSION_TIMEOUTS } else { 1 };
        let has_waited = self.active_since.is_some_and(|since| since.elapsed() >= wait);
        Some(LogReport { broker_id, log, is_damaged, has_waited })
    }
}

/// Whether another replica should have all committed records, and has reported no damage.
fn has_other_electable(state: &PartitionState, node_id: i32) -> bool {
    state.electable_replicas().any(|id| id != node_id && is_intact(state, id))
}

/// Whether the election succeeds at once without this broker's replica, which has reported a loss.
fn has_trusted_successor(cluster: &Cluster, state: &PartitionState) -> bool {
    let can_lead = |id: &i32| state.is_trusted(*id) && is_intact(state, *id) && cluster.image().is_active(*id);
    !state.is_trusted(cluster.node_id()) && state.replicas.iter().any(can_lead)
}

fn is_intact(state: &PartitionState, broker_id: i32) -> bool {
    state.log_election.report_of(broker_id).is_none_or(|report| !report.is_damaged)
}

fn log_reason(partition: &str, reason: &LeaderlessReason) {
    let remedy = match reason {
        LeaderlessReason::Collecting | LeaderlessReason::ReplicasDown(_) => "start those brokers",
        LeaderlessReason::BestLogDamaged(_) => {
            "restore its directory from a backup, or create the file <partition>.accept-loss beside it if no replica is \
             readable, and restart; save its *-damaged copies first, which may have the records"
        }
        LeaderlessReason::BestLogEvicted(_) => {
            "restart the brokers with their latest disks; failing that, save the other replicas' directories, whose older \
             records an election deletes"
        }
        LeaderlessReason::AllDataLost => "restore the partition directory from a backup and restart",
        LeaderlessReason::InSyncReplicasLost(_) => "restart them with the disks that they were last in sync on",
    };
    error!(%partition, "no leader can be elected safely: {reason}; {remedy}, or accept the loss with kafka-leader-election --election-type unclean");
}
