//! The metadata of one partition and its state transitions.

use serde::{Deserialize, Serialize};

use super::log_election_state::LogElection;

/// The leader ID of a leaderless partition.
pub const NO_LEADER: i32 = -1;

/// The replicas, ISR and leader of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// The assigned replicas, preferred leader first. During a reassignment, the target replicas precede those being
    /// removed.
    pub replicas: Vec<i32>,
    /// The in-sync replicas, which have all committed records.
    pub isr: Vec<i32>,
    /// The leader's broker ID, or [`NO_LEADER`].
    pub leader: i32,
    /// Incremented when the leader changes or restarts, and when a replica is removed.
    pub leader_epoch: i32,
    /// Incremented on every change of this state.
    pub partition_epoch: i32,
    /// The eligible leader replicas (KIP-966): those that left the ISR while it was smaller than
    /// `min.insync.replicas`. Nothing has been committed since, so they have all committed records and may be elected
    /// when the ISR is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elr: Vec<i32>,
    /// Holds the previous leader while the partition has no leader. Below metadata version 2, that broker is elected
    /// when the ISR and the ELR are empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_known_elr: Vec<i32>,
    /// Replicas that an ongoing reassignment adds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adding: Vec<i32>,
    /// Replicas that are removed when the reassignment completes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removing: Vec<i32>,
    /// Whether the leader was elected although it may lack committed records, and has not proposed an ISR change since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovering: bool,
    /// The leader epoch of the last unclean election. A replica whose log ends in an earlier epoch may have to truncate
    /// it below its high watermark. Recorded only in metadata version 2 and later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unclean_epoch: Option<i32>,
    /// While the partition leaves tiered storage, the lowest offset that a replica has had on disk. The records from there on
    /// are kept, even if that replica is lost. Recorded from metadata version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_from: Option<i64>,
    /// Where tiered storage ended when it was last disabled. An older copy of a replica may have evicted the records below
    /// this offset. Recorded from metadata version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evicted_below: Option<i64>,
    /// Where all replicas started when tiered storage was last disabled. One that has evicted more is an older copy.
    /// Recorded from metadata version 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_tier_at: Option<i64>,
    /// The state for electing a leader by comparing the logs of replicas outside the ISR and ELR. Recorded from
    /// metadata version 2.
    #[serde(default, skip_serializing_if = "LogElection::is_empty")]
    pub log_election: LogElection,
}

impl PartitionState {
    /// A new partition.
    pub fn new(replicas: Vec<i32>, isr: Vec<i32>, leader: i32) -> PartitionState {
        PartitionState {
            replicas,
            isr,
            leader,
            leader_epoch: 0,
            partition_epoch: 0,
            elr: Vec::new(),
            last_known_elr: Vec::new(),
            adding: Vec::new(),
            removing: Vec::new(),
            is_recovering: false,
            unclean_epoch: None,
            kept_from: None,
            evicted_below: None,
            left_tier_at: None,
            log_election: LogElection::default(),
        }
    }

    /// Records that the current leader epoch began with an unclean election, so that followers adopt the leader's log
    /// even if they lose records. Call it after raising the leader epoch, and only in metadata version 2 and later.
    pub(super) fn mark_unclean_election(&mut self) {
        self.unclean_epoch = Some(self.leader_epoch);
        self.log_election = LogElection::default();
    }

    /// The replicas that are believed to have all committed records.
    pub fn complete_replicas(&self) -> Vec<i32> {
        [&self.isr[..], &self.elr, &self.log_election.candidates].concat()
    }

    /// The effective minimum ISR size: `configured`, capped at the replica count. Replicas being added are not
    /// counted; otherwise the partition would reject writes until they caught up.
    pub fn min_isr(&self, configured: usize) -> usize {
        configured.min(self.replicas.len().saturating_sub(self.adding.len())).max(1)
    }

    /// The replica count after any ongoing reassignment completes.
    pub fn replication_factor(&self) -> usize {
        self.replicas.len() - self.removing.len()
    }

    /// Whether a reassignment is in progress.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Moves a broker from the ISR to the eligible leader replicas (ELR) and revokes its leadership. Used when the
    /// broker is unavailable but has kept its log.
    pub(super) fn move_to_elr(&mut self, broker_id: i32) {
        if self.isr.contains(&broker_id) {
            self.isr.retain(|id| *id != broker_id);
            self.elr.push(broker_id);
        }
        self.revoke_leadership(broker_id);
    }

    /// Removes a broker from the ISR and the ELR and revokes its leadership. Used when the broker may have lost the
    /// tail of its log.
    pub(super) fn remove_from_isr_and_elr(&mut self, broker_id: i32) {
        self.isr.retain(|id| *id != broker_id);
        self.elr.retain(|id| *id != broker_id);
        self.revoke_leadership(broker_id);
    }

    /// Removes a broker that has lost its whole log from the replicas that can be elected.
    pub(super) fn remove_wiped_replica(&mut self, broker_id: i32) {
        self.remove_from_isr_and_elr(broker_id);
        self.last_known_elr.retain(|id| *id != broker_id);
    }

    /// Revokes the broker's leadership, so that the next leader gets a new epoch even if it is the same broker.
    pub(super) fn revoke_leadership(&mut self, broker_id: i32) {
        if self.leader == broker_id {
            self.leader = NO_LEADER;
            self.last_known_elr = vec![broker_id];
        }
    }

    /// Replaces the ISR. Removed members move to the ELR, because they have all records committed so far.
    pub(super) fn set_isr(&mut self, isr: Vec<i32>) {
        let removed = self.isr.iter().filter(|id| !isr.contains(id));
        self.elr.extend(removed);
        self.isr = isr;
    }

    /// Starts a reassignment to `target`, replacing any ongoing one.
    pub(super) fn reassign(&mut self, target: &[i32]) {
        let original: Vec<i32> = self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect();
        self.adding = target.iter().copied().filter(|id| !original.contains(id)).collect();
        self.removing = original.into_iter().filter(|id| !target.contains(id)).collect();
        self.replicas = [target, &self.removing].concat();
        self.remove_non_replicas();
    }

    /// Completes a reassignment once the added replicas are in sync.
    ///
    /// Waits while too few of the remaining replicas have all committed records. Otherwise those records would have
    /// fewer copies than `min.insync.replicas` guarantees, and one more disk failure could lose them.
    pub(super) fn finish_reassignment(&mut self, min_isr: usize) {
        if !self.is_reassigning() {
            return;
        }
        let without_removed =
            |ids: &[i32]| -> Vec<i32> { ids.iter().copied().filter(|id| !self.removing.contains(id)).collect() };
        let (target, isr) = (without_removed(&self.replicas), without_removed(&self.isr));
        let complete = self.complete_replicas();
        let complete_count = without_removed(&complete).len();
        let required = |members: usize| members.min(min_isr).min(target.len()).max(1);
        if isr.len() < required(self.isr.len()) || complete_count < required(complete.len()) {
            return;
        }
        // When the replica set shrinks, wait until all remaining replicas are in sync, not only the added ones.
        let awaited = if self.adding.len() < self.removing.len() { &target } else { &self.adding };
        if !awaited.iter().all(|id| isr.contains(id)) {
            return;
        }
        self.replicas = target;
        self.adding.clear();
        self.removing.clear();
        self.remove_non_replicas();
    }

    /// Removes brokers that are no longer replicas from the ISR, the ELR and the election state.
    fn remove_non_replicas(&mut self) {
        let replicas = &self.replicas;
        for ids in [&mut self.isr, &mut self.elr, &mut self.last_known_elr] {
            ids.retain(|id| replicas.contains(id));
        }
        self.log_election.retain(|id| replicas.contains(&id));
    }
}
