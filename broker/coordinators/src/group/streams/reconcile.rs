//! Moves one member a step toward its target assignment: first it revokes tasks, then it receives those that are free.

use ordered::CollectOrdered;
use std::collections::BTreeSet;

use crate::group::record::{CurrentTasks, MemberState, TaskId, Tasks};

/// Another member's tasks.
pub(super) struct Peer<'a> {
    pub(super) current: &'a CurrentTasks,
    pub(super) is_in_same_process: bool,
}

/// The inputs for one step.
pub(super) struct Reconciliation<'a> {
    pub(super) target_epoch: i32,
    pub(super) target: &'a Tasks,
    /// The tasks that the member reports running; `None` if it reported nothing.
    pub(super) owned: Option<&'a Tasks>,
    /// The epoch in the member's request.
    pub(super) reported_epoch: i32,
}

impl Reconciliation<'_> {
    /// Returns the member's next state, or `None` if it is unchanged.
    pub(super) fn next<'a>(
        &self,
        current: &CurrentTasks,
        peers: impl Iterator<Item = Peer<'a>>,
    ) -> Option<CurrentTasks> {
        let epoch = match current.state {
            MemberState::Stable if current.epoch == self.target_epoch => return None,
            MemberState::UnrevokedPartitions if self.may_run(&current.pending_revocation) => return None,
            MemberState::UnrevokedPartitions => current.epoch.saturating_add(1).min(self.target_epoch),
            MemberState::Stable | MemberState::UnreleasedPartitions => current.epoch,
        };
        let (mut assigned, revoked) = self.split(&current.assigned);
        let (epoch, state, pending_revocation) = if !revoked.is_empty() && self.may_run(&revoked) {
            (epoch, MemberState::UnrevokedPartitions, revoked)
        } else {
            self.add_free_tasks(&mut assigned, peers);
            let state = if assigned == *self.target { MemberState::Stable } else { MemberState::UnreleasedPartitions };
            (self.target_epoch, state, Tasks::default())
        };
        let active = assigned.active.iter().chain(&pending_revocation.active);
        let assignment_epochs = active
            .map(|task| (task.clone(), current.assignment_epochs.get(task).copied().unwrap_or(epoch)))
            .collect_map();
        // Remember the epoch that the member has, so that it is not fenced if this response is lost too.
        let previous_epoch = if epoch == current.epoch { current.previous_epoch } else { self.reported_epoch };
        let next = CurrentTasks { epoch, previous_epoch, state, assigned, pending_revocation, assignment_epochs };
        (next != *current).then_some(next)
    }

    /// Whether the member may still be running any of `tasks`.
    fn may_run(&self, tasks: &Tasks) -> bool {
        self.owned.is_none_or(|owned| owned.overlaps(tasks))
    }

    /// Splits the member's tasks into those that it keeps and those that it must revoke.
    ///
    /// A task that changes its role on this member is never absent from the assignment, so the client keeps its state
    /// stores open: an active task becomes a standby at once, and a standby stays until the active task is free.
    fn split(&self, assigned: &Tasks) -> (Tasks, Tasks) {
        let target = self.target;
        let (active, revoked_active): (BTreeSet<TaskId>, _) =
            assigned.active.iter().cloned().partition(|task| target.active.contains(task));
        let (mut standby, revoked_standby): (BTreeSet<TaskId>, _) = assigned
            .standby
            .iter()
            .cloned()
            .partition(|task| target.standby.contains(task) || target.active.contains(task));
        standby.extend(revoked_active.intersection(&target.standby).cloned());
        (Tasks { active, standby }, Tasks { active: revoked_active, standby: revoked_standby })
    }

    /// Adds the tasks of the target that no other member is in the way of.
    fn add_free_tasks<'a>(&self, assigned: &mut Tasks, peers: impl Iterator<Item = Peer<'a>>) {
        let mut free =
            Tasks { active: &self.target.active - &assigned.active, standby: &self.target.standby - &assigned.standby };
        for peer in peers {
            if free.is_empty() {
                return;
            }
            for held in [&peer.current.assigned, &peer.current.pending_revocation] {
                free.active.retain(|task| !held.active.contains(task));
                if peer.is_in_same_process {
                    free.active.retain(|task| !held.standby.contains(task));
                    free.standby.retain(|task| !held.active.contains(task) && !held.standby.contains(task));
                }
            }
        }
        assigned.standby.retain(|task| !free.active.contains(task));
        assigned.active.append(&mut free.active);
        assigned.standby.append(&mut free.standby);
    }
}
