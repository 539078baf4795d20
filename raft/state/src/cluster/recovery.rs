//! Rewrites the metadata image for `ottla cluster recover`, the command that restarts a cluster from the data directory
//! of a single node.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use protocol::records::{MIRRORED_EPOCHS, is_mirrored_epoch};

use super::image::{Image, Topic};
use super::metadata_version::MetadataVersion;
use super::partition::{NO_LEADER, PartitionState};

/// How far `ottla cluster recover` advances the epochs and producer IDs. The data directory may be an old copy, so
/// clients and other replicas may have seen later values. Those values must not be reused: clients ignore metadata with
/// a lower leader epoch, and replicas compare their logs by epoch.
pub(super) const LEADER_EPOCH_GAP: i32 = 10_000;
const BROKER_EPOCH_GAP: i64 = 1_000_000;
pub(super) const PRODUCER_ID_GAP: i64 = 1_000_000_000;
/// Two recoveries from the same metadata know nothing of each other, so only the clock keeps their values apart. It adds up to
/// this many steps of 1 ms to a gap.
const CLOCK_STEPS: i32 = 1_000_000;
const PRODUCER_IDS_PER_STEP: i64 = 1_000;

/// The outcome of a recovery for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryOutcome {
    /// The recovered node becomes the leader and was in sync according to its metadata.
    InSync,
    /// The recovered node becomes the leader although it was out of sync.
    OutOfSync,
    /// The partition stays leaderless until other brokers return. Either the recovered node has no replica of it, or
    /// the node is out of sync and a broker that is not a Raft voter has an up-to-date replica. Recovery assumes only
    /// the other voters to be lost, so that broker may return.
    AwaitsOtherBrokers,
}

impl PartitionState {
    /// The leader epoch since which no recovery or unclean election has given up records, or -1. A replica that has not been
    /// in sync since then may have their only copy.
    pub fn lossless_since_epoch(&self) -> i32 {
        let recovered = Some(self.leader_epoch / LEADER_EPOCH_GAP * LEADER_EPOCH_GAP).filter(|epoch| *epoch > 0);
        recovered.max(self.unclean_epoch).unwrap_or(-1)
    }

    /// The highest leader epoch that an intact log of this leaderless partition can have. The current one has had no leader.
    /// After a recovery, a log may come from an earlier one that got higher epochs.
    pub fn highest_possible_epoch(&self) -> i32 {
        match self.log_election.follows_recovery {
            true => clock_epochs(self.leader_epoch).end.max(self.leader_epoch).saturating_add(10 * CLOCK_STEPS),
            false => self.leader_epoch - 1,
        }
    }

    /// Moves the leader epoch beyond those of the reported logs, if this is the first election since a recovery.
    pub(super) fn finish_recovery(&mut self) {
        if std::mem::take(&mut self.log_election.follows_recovery) {
            let reported = self.log_election.reports.iter().map(|report| report.log.end_position().epoch).max();
            if let Some(epoch) = reported.filter(|epoch| *epoch >= self.leader_epoch) {
                self.leader_epoch = epoch.saturating_add(LEADER_EPOCH_GAP);
            }
        }
    }

    /// Whether `broker_id` is the only broker that can have committed records: any other replicas are still being added
    /// by a reassignment.
    pub fn is_sole_replica(&self, broker_id: i32) -> bool {
        let is_self_or_adding =
            |id: &i32| *id == broker_id || self.adding.contains(id) && !self.complete_replicas().contains(id);
        self.replicas.contains(&broker_id)
            && !self.adding.contains(&broker_id)
            && self.replicas.iter().all(is_self_or_adding)
    }

    /// Returns what happens to this partition when the cluster is recovered from node `node_id` and the other Raft
    /// `voters` are lost.
    pub fn recovery_outcome(&self, node_id: i32, voters: &BTreeSet<i32>) -> RecoveryOutcome {
        let complete = self.complete_replicas();
        if complete.contains(&node_id) {
            RecoveryOutcome::InSync
        } else if self.replicas.contains(&node_id) && complete.iter().all(|id| voters.contains(id)) {
            RecoveryOutcome::OutOfSync
        } else {
            RecoveryOutcome::AwaitsOtherBrokers
        }
    }

    /// Makes `node_id` the only current replica, and marks the other replicas as being added by a reassignment. The
    /// partition accepts writes at once, and gets its replication factor back as the other brokers return.
    fn make_sole_replica(&mut self, node_id: i32) {
        let removing = std::mem::take(&mut self.removing);
        self.replicas.retain(|id| *id == node_id || !removing.contains(id));
        self.adding = self.replicas.iter().copied().filter(|id| *id != node_id).collect();
        (self.isr, self.elr, self.last_known_elr) = (Vec::new(), vec![node_id], vec![node_id]);
        (self.leader, self.is_recovering) = (NO_LEADER, false);
        self.mark_unclean_election();
    }
}

impl Image {
    /// Fences every broker, and prepares `node_id` to lead the partitions that it can take over according to
    /// [`PartitionState::recovery_outcome`].
    pub fn recover(&mut self, node_id: i32, voters: &BTreeSet<i32>, now_ms: i64) {
        // Upgrading to the latest metadata version is safe: every other node is fenced, and only nodes of this release
        // or a later one can rejoin.
        self.metadata_version = MetadataVersion::LATEST;
        // The recovered node may be the only one left, so its removal must not continue.
        Arc::make_mut(&mut self.nodes).remove(&node_id);
        self.pause_mirrors();
        self.next_broker_epoch += BROKER_EPOCH_GAP;
        let skipped_ids = PRODUCER_ID_GAP + now_ms.rem_euclid(CLOCK_STEPS.into()) * PRODUCER_IDS_PER_STEP;
        self.next_producer_id = self.next_producer_id.saturating_add(skipped_ids);
        for broker in Arc::make_mut(&mut self.brokers).values_mut().map(Arc::make_mut) {
            (broker.fenced, broker.in_controlled_shutdown) = (true, false);
            // Drop the advertised addresses, which may still point to the original cluster.
            broker.listeners.clear();
        }
        for topic in self.topics().cloned().collect::<Vec<_>>() {
            let mut topic = Topic::clone(&topic);
            for partition in &mut topic.partitions {
                partition.leader_epoch = recovered_epoch(partition.leader_epoch, now_ms);
                partition.partition_epoch = partition.partition_epoch.saturating_add(LEADER_EPOCH_GAP);
                match partition.recovery_outcome(node_id, voters) {
                    RecoveryOutcome::InSync | RecoveryOutcome::OutOfSync => partition.make_sole_replica(node_id),
                    RecoveryOutcome::AwaitsOtherBrokers => {
                        partition.isr.clone().into_iter().for_each(|id| partition.move_to_elr(id));
                        partition.log_election.follows_recovery = !is_mirrored_epoch(partition.leader_epoch);
                    }
                }
            }
            self.insert_topic(topic);
        }
    }
}

/// The leader epoch after a recovery. Logs with the same epoch would pass for equal, so it must differ from that of an earlier
/// recovery. It is usually higher too, because clients may have seen that one.
fn recovered_epoch(epoch: i32, now_ms: i64) -> i32 {
    let by_clock = |epochs: Range<i32>| epochs.start + now_ms.rem_euclid((epochs.end - epochs.start).into()) as i32;
    let lowest = epoch.saturating_add(LEADER_EPOCH_GAP);
    Some(by_clock(clock_epochs(epoch)))
        .filter(|epoch| *epoch >= lowest)
        .unwrap_or(lowest.saturating_add(by_clock(0..CLOCK_STEPS)))
}

/// The leader epochs through which the clock cycles, of the same kind as `epoch`: ordinary, mirrored or promoted. The rest is
/// left for further recoveries.
fn clock_epochs(epoch: i32) -> Range<i32> {
    match epoch {
        _ if epoch < MIRRORED_EPOCHS.start => 0..500_000_000,
        _ if is_mirrored_epoch(epoch) => MIRRORED_EPOCHS.start..MIRRORED_EPOCHS.start + 10_000_000,
        _ => MIRRORED_EPOCHS.end..MIRRORED_EPOCHS.end + 500_000_000,
    }
}

/// The leader epoch with which a mirrored partition becomes writable. After a recovery, it keeps that one's jump, because
/// a broker may return with the records of a promotion that the metadata has lost.
pub(super) fn promoted_epoch(mirrored_epoch: i32) -> i32 {
    let advance = mirrored_epoch - MIRRORED_EPOCHS.start;
    MIRRORED_EPOCHS.end + if advance < LEADER_EPOCH_GAP { 0 } else { advance }
}

impl Topic {
    /// The highest leader epoch of the partitions, if a recovery or a restore has advanced it.
    pub(super) fn recovered_epoch(&self) -> Option<i32> {
        let highest = self.partitions.iter().map(|partition| partition.leader_epoch).max();
        highest.filter(|epoch| !is_mirrored_epoch(*epoch) && epoch % MIRRORED_EPOCHS.end >= LEADER_EPOCH_GAP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovered_mirror_stays_read_only_and_is_promoted_beyond_a_lost_promotion() {
        let mirrored = MIRRORED_EPOCHS.start + 7;
        assert_eq!(promoted_epoch(mirrored), MIRRORED_EPOCHS.end);
        for now_ms in [0, 9_999_999, 1_800_123_456_789] {
            let recovered = recovered_epoch(mirrored, now_ms);
            assert!(is_mirrored_epoch(recovered), "{recovered}");
            assert!(promoted_epoch(recovered) >= MIRRORED_EPOCHS.end + LEADER_EPOCH_GAP, "{recovered}");
        }
    }
}
