//! Validates offset commits and offset fetches for a consumer protocol group.

use std::cmp::Ordering;

use protocol::{ErrorCode, Uuid};

use super::state::{ConsumerGroup, Member};
use crate::group::{CommitKind, Committer};

/// Which partitions a committer may commit.
#[derive(Clone, Copy)]
pub(crate) enum CommitScope<'a> {
    /// Any partition.
    All,
    /// Only partitions that the member has owned since the given epoch or earlier. Used when a commit carries an old
    /// member epoch, because the member may not have received its new epoch yet.
    AssignedAtOrBefore(i32, &'a Member),
}

impl CommitScope<'_> {
    /// Checks that an offset of this partition may be committed.
    ///
    /// # Errors
    /// `STALE_MEMBER_EPOCH`, or `ILLEGAL_GENERATION` for a classic member.
    pub(crate) fn check(self, topic_id: Uuid, partition: i32) -> Result<(), ErrorCode> {
        let CommitScope::AssignedAtOrBefore(epoch, member) = self else { return Ok(()) };
        let current = &member.current;
        let owned = [&current.assigned, &current.pending_revocation];
        let assigned = owned.into_iter().find_map(|owned| owned.get(&topic_id)?.get(&partition));
        if assigned.is_some_and(|since| *since <= epoch) { Ok(()) } else { Err(stale_epoch_error(member)) }
    }
}

/// Returns the error for a wrong member epoch, which depends on whether the member uses the classic protocol.
fn stale_epoch_error(member: &Member) -> ErrorCode {
    if member.metadata.classic.is_some() { ErrorCode::ILLEGAL_GENERATION } else { ErrorCode::STALE_MEMBER_EPOCH }
}

impl ConsumerGroup {
    /// Validates an offset commit, transactional or not (KIP-848, KIP-1251).
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`; `STALE_MEMBER_EPOCH`, or `ILLEGAL_GENERATION` for a classic member; `UNSUPPORTED_VERSION`
    /// if a consumer protocol member uses a request version that predates that protocol.
    pub(crate) fn validate_commit(
        &self,
        committer: &Committer,
        kind: CommitKind,
    ) -> Result<CommitScope<'_>, ErrorCode> {
        let epoch = committer.generation_id;
        let has_no_member_id = committer.member_id.is_empty() && committer.group_instance_id.is_none();
        if epoch < 0 && (self.members.is_empty() || (kind == CommitKind::Transactional && has_no_member_id)) {
            return Ok(CommitScope::All);
        }
        let member = self.members.get(committer.member_id.as_str()).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if kind == CommitKind::ClassicOnly && member.metadata.classic.is_none() {
            return Err(ErrorCode::UNSUPPORTED_VERSION);
        }
        match epoch.cmp(&member.current.member_epoch) {
            Ordering::Equal => Ok(CommitScope::All),
            Ordering::Less => Ok(CommitScope::AssignedAtOrBefore(epoch, member)),
            Ordering::Greater => Err(stale_epoch_error(member)),
        }
    }

    /// Validates an offset fetch. A request without a member ID and epoch comes from an admin client and is allowed.
    ///
    /// # Errors
    /// `UNKNOWN_MEMBER_ID`; `STALE_MEMBER_EPOCH`, or `ILLEGAL_GENERATION` for a classic member.
    pub(crate) fn validate_fetch(&self, member_id: Option<&str>, member_epoch: i32) -> Result<(), ErrorCode> {
        if member_id.is_none() && member_epoch < 0 {
            return Ok(());
        }
        let member = self.members.get(member_id.unwrap_or_default()).ok_or(ErrorCode::UNKNOWN_MEMBER_ID)?;
        if member.current.member_epoch == member_epoch { Ok(()) } else { Err(stale_epoch_error(member)) }
    }
}
