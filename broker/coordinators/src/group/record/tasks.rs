//! The tasks of a streams group, and the assignments that consist of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::consumer::MemberState;

/// A task, which processes one partition of each input topic of a subtopology.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId {
    /// The subtopology's ID.
    pub subtopology: Arc<str>,
    /// The partition.
    pub partition: i32,
}

impl TaskId {
    /// Expands a subtopology's entry in a task list.
    pub fn list<'a>(subtopology: &str, partitions: &'a [i32]) -> impl Iterator<Item = TaskId> + use<'a> {
        let subtopology: Arc<str> = Arc::from(subtopology);
        partitions.iter().map(move |&partition| TaskId { subtopology: Arc::clone(&subtopology), partition })
    }

    /// Groups sorted tasks into one list entry for each subtopology.
    pub fn group<'a, T>(tasks: impl IntoIterator<Item = &'a TaskId>, entry: impl Fn(String, Vec<i32>) -> T) -> Vec<T> {
        let mut groups: Vec<(&str, Vec<i32>)> = Vec::new();
        for task in tasks {
            match groups.last_mut() {
                Some((subtopology, partitions)) if **subtopology == *task.subtopology => {
                    partitions.push(task.partition)
                }
                _ => groups.push((&task.subtopology, vec![task.partition])),
            }
        }
        groups.into_iter().map(|(subtopology, partitions)| entry(subtopology.to_owned(), partitions)).collect()
    }
}

/// Tasks by role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tasks {
    /// The tasks that process records.
    pub active: BTreeSet<TaskId>,
    /// The tasks that only keep a copy of their state stores up to date.
    pub standby: BTreeSet<TaskId>,
}

impl Tasks {
    #[cfg(test)]
    pub(crate) fn iter(&self) -> impl Iterator<Item = &TaskId> {
        self.active.iter().chain(&self.standby)
    }

    pub(crate) fn len(&self) -> usize {
        self.active.len() + self.standby.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether both have a task in the same role.
    pub(crate) fn overlaps(&self, other: &Tasks) -> bool {
        !self.active.is_disjoint(&other.active) || !self.standby.is_disjoint(&other.standby)
    }
}

/// A streams group member's epoch and the tasks that it holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentTasks {
    /// The member epoch.
    pub epoch: i32,
    /// The previous epoch, kept because the response with the new one may have been lost.
    pub previous_epoch: i32,
    /// How far the member is from its target assignment.
    pub state: MemberState,
    /// The tasks that the member may run.
    pub assigned: Tasks,
    /// The tasks that the member must stop. No other member gets them until it has.
    pub pending_revocation: Tasks,
    /// The epoch at which the member received each active task that is assigned or pending revocation.
    pub assignment_epochs: BTreeMap<TaskId, i32>,
}
