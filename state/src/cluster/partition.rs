//! A partition as the cluster knows it.

use serde::{Deserialize, Serialize};

use super::log_election::LogElection;

/// The leader of a partition that has none.
pub const NO_LEADER: i32 = -1;

/// Who has a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// The brokers that hold it; the first is preferred as leader. During a reassignment those that will hold it stand
    /// before those that will not.
    pub replicas: Vec<i32>,
    /// Those that have everything that is committed.
    pub isr: Vec<i32>,
    /// Who takes writes, or [`NO_LEADER`].
    pub leader: i32,
    /// Raised whenever the leader changes or starts again, and when a replica is dropped.
    pub leader_epoch: i32,
    /// Raised with every change of this state.
    pub partition_epoch: i32,
    /// Those that left the ISR while it had fewer members than `min.insync.replicas`. Nothing has been committed since,
    /// so they too have everything, and may lead when the ISR is empty (KIP-966).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elr: Vec<i32>,
    /// The last leader, while there is none. Below metadata version 2 it is elected when the ISR and the ELR are empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_known_elr: Vec<i32>,
    /// Replicas that a reassignment adds, and that are not all in sync yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adding: Vec<i32>,
    /// Replicas that go when the reassignment is complete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removing: Vec<i32>,
    /// Whether the leader was elected without being known to have everything, and has not asked for an ISR since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_recovering: bool,
    /// The leader epoch of the last unclean election. A log that ends in an earlier epoch may be truncated below its high
    /// watermark. Recorded from metadata version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unclean_epoch: Option<i32>,
    /// What the controller knows about replicas outside the ISR and ELR. Recorded from metadata version 2.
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
            log_election: LogElection::default(),
        }
    }

    /// Records that the current leader epoch began with an unclean election, so that followers adopt the leader's log
    /// whatever they lose by it. Call it after raising the leader epoch, and only from metadata version 2.
    pub(super) fn mark_unclean_election(&mut self) {
        self.unclean_epoch = Some(self.leader_epoch);
        self.log_election = LogElection::default();
    }

    /// The replicas that are believed to have all committed records.
    pub(super) fn complete_replicas(&self) -> Vec<i32> {
        [&self.isr[..], &self.elr, &self.log_election.candidates].concat()
    }

    /// How many replicas must be in sync for anything to be committed when `min.insync.replicas` says `configured`: not
    /// more than there are. Those that are being added do not count, or a partition that gets more replicas would take
    /// no writes until they have caught up.
    pub fn min_isr(&self, configured: usize) -> usize {
        configured.min(self.replicas.len().saturating_sub(self.adding.len())).max(1)
    }

    /// How many replicas it has when no reassignment is under way.
    pub fn replication_factor(&self) -> usize {
        self.replicas.len() - self.removing.len()
    }

    /// Whether its replicas are about to be others.
    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// A broker takes no part for now, but keeps what it has.
    pub(super) fn suspend(&mut self, broker_id: i32) {
        if self.isr.contains(&broker_id) {
            self.isr.retain(|id| *id != broker_id);
            self.elr.push(broker_id);
        }
        self.depose(broker_id);
    }

    /// A broker has lost the end of its log, and others may have more.
    pub(super) fn distrust(&mut self, broker_id: i32) {
        self.isr.retain(|id| *id != broker_id);
        self.elr.retain(|id| *id != broker_id);
        self.depose(broker_id);
    }

    /// A broker has lost all that it had.
    pub(super) fn forget(&mut self, broker_id: i32) {
        self.distrust(broker_id);
        self.last_known_elr.retain(|id| *id != broker_id);
    }

    /// Whoever leads next does so in a new epoch, even if it is the same broker.
    pub(super) fn depose(&mut self, broker_id: i32) {
        if self.leader == broker_id {
            self.leader = NO_LEADER;
            self.last_known_elr = vec![broker_id];
        }
    }

    /// Another ISR. Those that leave it have everything up to now.
    pub(super) fn set_isr(&mut self, isr: Vec<i32>) {
        let left = self.isr.iter().filter(|id| !isr.contains(id));
        self.elr.extend(left);
        self.isr = isr;
    }

    /// Other replicas, now or once they are in sync.
    pub(super) fn reassign(&mut self, target: &[i32]) {
        let original: Vec<i32> = self.replicas.iter().copied().filter(|id| !self.adding.contains(id)).collect();
        self.adding = target.iter().copied().filter(|id| !original.contains(id)).collect();
        self.removing = original.into_iter().filter(|id| !target.contains(id)).collect();
        self.replicas = [target, &self.removing].concat();
        self.drop_others();
    }

    /// Drops the replicas that are to go, if those that came are in sync.
    ///
    /// Not if too few of the others have everything: what is committed would be in fewer places than
    /// `min.insync.replicas` promises, and one more disk would take it away.
    pub(super) fn finish_reassignment(&mut self, min_isr: usize) {
        if !self.is_reassigning() {
            return;
        }
        let without_removed =
            |ids: &[i32]| -> Vec<i32> { ids.iter().copied().filter(|id| !self.removing.contains(id)).collect() };
        let (target, isr) = (without_removed(&self.replicas), without_removed(&self.isr));
        let complete = self.complete_replicas();
        let copies = without_removed(&complete).len();
        let promised = |members: usize| members.min(min_isr).min(target.len()).max(1);
        if isr.len() < promised(self.isr.len()) || copies < promised(complete.len()) {
            return;
        }
        // Fewer replicas than before: one that is behind must not be among the few that are left.
        let awaited = if self.adding.len() < self.removing.len() { &target } else { &self.adding };
        if !awaited.iter().all(|id| isr.contains(id)) {
            return;
        }
        self.replicas = target;
        self.adding.clear();
        self.removing.clear();
        self.drop_others();
    }

    /// Whoever is no replica has no say.
    fn drop_others(&mut self) {
        let replicas = &self.replicas;
        for ids in [&mut self.isr, &mut self.elr, &mut self.last_known_elr] {
            ids.retain(|id| replicas.contains(id));
        }
        self.log_election.retain(|id| replicas.contains(&id));
    }
}
