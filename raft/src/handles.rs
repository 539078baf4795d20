//! The shared handles of a running quorum member.

use std::sync::Arc;

use crate::proposals::ProposalQueue;
use crate::state_machine::PublishedImage;
use crate::types::{Membership, Raft, RaftId};
use crate::wal::WalStore;

/// The handles to openraft, the log and the metadata image. Clones refer to the same member.
#[derive(Clone)]
pub(crate) struct RaftHandles {
    pub(crate) id: RaftId,
    pub(crate) raft: Raft,
    pub(crate) wal: WalStore,
    pub(crate) proposals: ProposalQueue,
    pub(crate) published: Arc<PublishedImage>,
}

impl RaftHandles {
    /// The newest membership in the log, committed or not.
    pub(crate) fn membership(&self) -> Arc<Membership> {
        Arc::clone(&self.raft.metrics().borrow().membership_config)
    }
}
