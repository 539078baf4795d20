//! The context of one call into the state machine: the time, the configuration and the output so far.

use protocol::ErrorCode;

use super::response::{join_error_response, sync_error_response};
use super::{GroupConfig, GroupCoordinator, GroupRecord, GroupResponse, GroupTotals, RebalanceEvent, RebalanceStage};
use crate::coordinator_trait::{Now, Output, Reply, ReplyTo, SendWhen};

/// The per-call context, bundled to keep argument lists short.
pub(crate) struct CallContext<'a> {
    pub(crate) now: Now,
    pub(crate) config: &'a GroupConfig,
    pub(crate) totals: &'a mut GroupTotals,
    pub(crate) out: &'a mut Output<GroupCoordinator>,
}

impl CallContext<'_> {
    /// Responds once all records appended so far are committed.
    pub(crate) fn reply(&mut self, to: ReplyTo, response: GroupResponse) {
        self.out.replies.push(Reply { to, response, when: SendWhen::Committed });
    }

    /// Responds immediately.
    pub(crate) fn reply_now(&mut self, to: ReplyTo, response: GroupResponse) {
        self.out.replies.push(Reply { to, response, when: SendWhen::Now });
    }

    /// Sends a JoinGroup error response.
    pub(crate) fn reject_join(&mut self, to: ReplyTo, error: ErrorCode, member_id: &str) {
        self.reply(to, GroupResponse::Join(join_error_response(error, member_id)));
    }

    /// Sends a SyncGroup error response.
    pub(crate) fn reject_sync(&mut self, to: ReplyTo, error: ErrorCode) {
        self.reply(to, GroupResponse::Sync(sync_error_response(error)));
    }

    pub(crate) fn log(&mut self, record: GroupRecord) {
        self.out.records.push(record);
    }

    /// Emits a rebalance event, which the broker writes to its application log.
    pub(crate) fn report_rebalance(&mut self, group_id: &str, stage: RebalanceStage, epoch: i32, members: usize) {
        self.out.effects.push(RebalanceEvent { group_id: group_id.to_owned(), stage, epoch, members });
    }

    /// The monotonic time `ms` from now. A negative duration, which a client may send, counts as zero.
    pub(crate) fn after_ms(&self, ms: i32) -> u64 {
        self.now.monotonic_ms.saturating_add(u64::try_from(ms).unwrap_or(0))
    }
}
