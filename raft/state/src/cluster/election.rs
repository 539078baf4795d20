//! Leader election. After every change, a partition's leader is an eligible replica, and a partition with an eligible
//! replica has a leader.

use super::image::{ConfigResource, Image};
use super::log_election::LeaderlessReason;
use super::log_election_state::LogElection;
use super::metadata_version::MetadataVersion;
use super::partition::{NO_LEADER, PartitionState};

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
const UNCLEAN_LEADER_ELECTION: &str = "unclean.leader.election.enable";

/// The parameters of an election, from the configuration or the election request.
#[derive(Clone, Copy, Debug)]
pub(super) struct ElectionRules {
    /// `min.insync.replicas`.
    pub(super) min_isr: usize,
    /// Whether to move leadership to the preferred replica, if it is eligible, even when the current leader is healthy.
    pub(super) use_preferred_leader: bool,
    /// Whether a replica that may lack committed records can be elected.
    pub(super) allow_unclean: bool,
    /// Whether an operator requested an immediate election, without waiting for the replicas to report their log
    /// positions to the controller.
    pub(super) is_forced: bool,
}

/// How a leader was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ElectionMethod {
    /// The leader came from the ISR or the eligible leader replicas (ELR), or was chosen by the rules of metadata
    /// version 1, so no replica logs were compared. Also used when no leader was elected.
    Direct,
    /// The leader was chosen by comparing the replicas' logs. `is_complete` means that it is known to have all
    /// committed records.
    ByLog { is_complete: bool },
    /// The leader may lack committed records. An operator or `unclean.leader.election.enable` accepted that loss.
    Unclean,
}

impl Image {
    /// Returns a topic's `min.insync.replicas`: its override, else the cluster-wide default, else the controller's
    /// static setting.
    ///
    /// Partition leaders must use this value, never their broker's static setting. The controller uses this value to
    /// decide which replicas are eligible to lead, so committed records could be lost if a leader used another.
    pub fn min_insync_replicas(&self, topic: &str) -> usize {
        self.election_rules(topic).min_isr
    }

    pub(super) fn election_rules(&self, topic: &str) -> ElectionRules {
        let (topic_configs, default_configs) =
            (self.topic_configs(topic), self.configs(&ConfigResource::DefaultBroker));
        let value =
            |key: &str| topic_configs.and_then(|configs| configs.get(key)).or_else(|| default_configs?.get(key));
        let static_value = self.min_insync_replicas.and_then(|count| usize::try_from(count).ok());
        ElectionRules {
            min_isr: value(MIN_INSYNC_REPLICAS).and_then(|text| text.trim().parse().ok()).or(static_value).unwrap_or(1),
            use_preferred_leader: false,
            is_forced: false,
            allow_unclean: value(UNCLEAN_LEADER_ELECTION)
                .map_or(self.unclean_leader_election, |text| text.trim().eq_ignore_ascii_case("true")),
        }
    }

    /// Finalizes the transition from `old` to `next`: completes a reassignment, elects a leader, updates the ELR and
    /// bumps the epochs.
    pub(super) fn finalize_partition(
        &self,
        rules: ElectionRules,
        old: &PartitionState,
        mut next: PartitionState,
    ) -> PartitionState {
        next.finish_reassignment(rules.min_isr);
        let leader_before_election = next.leader;
        let method = self.elect(rules, &mut next);
        let can_commit = next.isr.len() >= next.min_isr(rules.min_isr);
        if can_commit {
            // The ISR is large enough to commit records again, so the eligible leader replicas (ELR) outside it may
            // fall behind and are no longer safe to elect.
            next.elr.clear();
        }
        let isr = &next.isr;
        next.elr.retain(|id| !isr.contains(id));
        if next.leader != NO_LEADER {
            next.last_known_elr.clear();
            next.log_election.record_leader(can_commit);
            next.finish_recovery();
        }
        let is_dropped = |id: &i32| !next.replicas.contains(id);
        if next.leader != leader_before_election || next.leader != old.leader || old.replicas.iter().any(is_dropped) {
            next.leader_epoch += 1;
            next.log_election.compared.clear();
        }
        self.record_election(method, &mut next);
        if next != *old {
            next.partition_epoch += 1;
        }
        next
    }

    /// Records in the partition state whether the election was unclean and which replicas' logs it compared. The
    /// followers and the next election need this. Call it after the leader epoch has been bumped.
    fn record_election(&self, method: ElectionMethod, partition: &mut PartitionState) {
        match method {
            ElectionMethod::Direct => {}
            ElectionMethod::Unclean => partition.mark_unclean_election(),
            ElectionMethod::ByLog { is_complete } => {
                let election = &mut partition.log_election;
                let has_reported = |id: &i32| self.is_active(*id) && election.report_of(*id).is_some();
                (election.compared, election.absent) = partition.replicas.iter().copied().partition(has_reported);
                election.uncommitted_epoch.get_or_insert(partition.leader_epoch);
                if !is_complete {
                    partition.unclean_epoch = Some(partition.leader_epoch);
                }
            }
        }
        if partition.leader == NO_LEADER {
            return;
        }
        let is_unclean = matches!(method, ElectionMethod::Unclean | ElectionMethod::ByLog { is_complete: false });
        if is_unclean && self.metadata_version >= MetadataVersion::V4 {
            partition.log_election.outdated = partition.replicas.clone();
        }
        if partition.replicas.len() == 1 {
            // The log election state is normally cleared when the new leader confirms its ISR with the controller. A
            // sole replica commits records without that step, so clear the state here.
            partition.log_election = LogElection::default();
        }
        let isr = &partition.isr;
        partition.log_election.reports.clear();
        partition.log_election.retain(|id| !isr.contains(&id));
    }

    fn elect(&self, rules: ElectionRules, partition: &mut PartitionState) -> ElectionMethod {
        let complete_replicas = if partition.isr.is_empty() { &partition.elr } else { &partition.isr };
        let preferred = partition.replicas.first().filter(|_| rules.use_preferred_leader);
        let by_preference = preferred.into_iter().chain([&partition.leader]).chain(&partition.replicas);
        let clean = by_preference.copied().find(|id| complete_replicas.contains(id) && self.is_active(*id));
        if let Some(leader) = clean {
            partition.leader = leader;
            if partition.isr.is_empty() {
                partition.isr.push(leader);
            }
            return ElectionMethod::Direct;
        }
        if self.metadata_version >= MetadataVersion::V2 {
            return self.elect_by_log(rules, partition);
        }
        let last_known_leaders = partition.last_known_elr.iter().filter(|_| complete_replicas.is_empty());
        let any_replica = partition.replicas.iter().filter(|_| rules.allow_unclean);
        let unclean = last_known_leaders.chain(any_replica).copied().find(|id| self.is_active(*id));
        partition.leader = unclean.unwrap_or(NO_LEADER);
        if let Some(leader) = unclean {
            partition.isr = vec![leader];
            partition.elr.clear();
            partition.is_recovering = true;
        }
        ElectionMethod::Direct
    }

    /// Elects a leader by comparing the logs that the replicas have reported. Used when no member of the ISR or ELR is
    /// active.
    fn elect_by_log(&self, rules: ElectionRules, partition: &mut PartitionState) -> ElectionMethod {
        let accepts_loss = rules.is_forced || rules.allow_unclean && self.all_active_replicas_reported(partition);
        let winner = match self.compare_logs(partition) {
            Ok(winner) => Some((winner.broker_id, ElectionMethod::ByLog { is_complete: winner.is_complete })),
            // A broker that is just starting may have a far better log than those that were first.
            Err(LeaderlessReason::Collecting) if !rules.is_forced && self.metadata_version >= MetadataVersion::V4 => {
                None
            }
            Err(_) if accepts_loss => match self.best_log(partition) {
                Some(best) if best.is_complete => Some((best.broker_id, ElectionMethod::ByLog { is_complete: true })),
                Some(best) => Some((best.broker_id, ElectionMethod::Unclean)),
                None => {
                    let any = partition.replicas.iter().find(|id| rules.is_forced && self.is_active(**id));
                    any.map(|id| (*id, ElectionMethod::Unclean))
                }
            },
            Err(_) => None,
        };
        let Some((leader, method)) = winner else {
            partition.leader = NO_LEADER;
            return ElectionMethod::Direct;
        };
        partition.leader = leader;
        partition.isr = vec![leader];
        if method != (ElectionMethod::ByLog { is_complete: true }) {
            partition.elr.clear();
            partition.log_election.candidates.clear();
            partition.is_recovering = true;
        }
        method
    }
}
