//! Validates offset commits and offset fetches for a streams group.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use protocol::ErrorCode;

use super::group::StreamsGroup;
use super::topology;
use crate::group::record::{CurrentTasks, TaskId};
use crate::group::{CommitKind, Committer};

/// The partitions that a member may commit with an old epoch, which it uses until it receives the new one: those of the
/// active tasks that it has held since that epoch.
pub(crate) struct TaskScope<'a> {
    epoch: i32,
    current: &'a CurrentTasks,
    /// The subtopology that reads each topic.
    readers: BTreeMap<&'a str, Arc<str>>,
}

impl TaskScope<'_> {
    /// Checks that an offset of this partition may be committed.
    ///
    /// # Errors
    /// `STALE_MEMBER_EPOCH`.
    pub(crate) fn check(&self, topic: &str, partition: i32) -> Result<(), ErrorCode> {
        let task = self.readers.get(topic).map(|id| TaskId { subtopology: Arc::clone(id), partition });
        let since = task.and_then(|task| self.current.assignment_epochs.get(&task));
        if since.is_some_and(|since| *since <= self.epoch) { Ok(()) } else { Err(ErrorCode::STALE_MEMBER_EPOCH) }
    }
}

impl StreamsGroup {
    /// Validates an offset commit, transactional or not. Returns `None` if the committer may commit any partition.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`, `STALE_MEMBER_EPOCH`, or `UNSUPPORTED_VERSION` for a request version without member epochs.
    pub(crate) fn validate_commit(
        &self,
        committer: &Committer,
        kind: CommitKind,
    ) -> Result<Option<TaskScope<'_>>, ErrorCode> {
        let epoch = committer.generation_id;
        let has_no_member_id = committer.member_id.is_empty() && committer.group_instance_id.is_none();
        if epoch < 0 && (self.is_empty() || (kind == CommitKind::Transactional && has_no_member_id)) {
            return Ok(None);
        }
        let current = &self.members.get(&committer.member_id).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?.current;
        if kind == CommitKind::ClassicOnly {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        match epoch.cmp(&current.epoch) {
            Ordering::Equal => Ok(None),
            Ordering::Greater => Err(ErrorCode::STALE_MEMBER_EPOCH),
            Ordering::Less => {
                let mut readers = BTreeMap::new();
                for subtopology in self.topology.iter().flat_map(|topology| &topology.subtopologies) {
                    let id: Arc<str> = subtopology.subtopology_id.as_str().into();
                    readers.extend(topology::inputs(subtopology).map(|name| (name.as_str(), Arc::clone(&id))));
                }
                Ok(Some(TaskScope { epoch, current, readers }))
            }
        }
    }

    /// Validates an offset fetch. A request without a member ID and epoch comes from an admin client and is allowed.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID` or `STALE_MEMBER_EPOCH`.
    pub(crate) fn validate_fetch(&self, member_id: Option<&str>, member_epoch: i32) -> Result<(), ErrorCode> {
        if member_id.is_none() && member_epoch < 0 {
            return Ok(());
        }
        let member = self.members.get(member_id.unwrap_or_default()).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.current.epoch == member_epoch { Ok(()) } else { Err(ErrorCode::STALE_MEMBER_EPOCH) }
    }
}
