//! What this node reports to its peers about its metadata log.

use std::sync::Arc;

use crate::transport::message::LogHealth;
use crate::types::{LogId, Membership};
use crate::wal::{WalPosition, WalStore};

/// A summary of this node's metadata log.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogSummary {
    pub(crate) health: LogHealth,
    pub(crate) durable: WalPosition,
    pub(crate) term: u64,
    pub(crate) last_log_id: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    pub(crate) membership: Arc<Membership>,
}

impl LogSummary {
    /// Summarizes `wal`. `health` and `membership` keep their defaults: intact and empty.
    pub(crate) fn from_wal(wal: &WalStore) -> LogSummary {
        LogSummary {
            durable: wal.flush_state().durable,
            term: wal.vote().leader_id.term,
            last_log_id: wal.last_log_id(),
            committed: wal.committed(),
            ..LogSummary::default()
        }
    }

    /// Whether the node has belonged to a cluster. If so, it must never help to bootstrap another.
    pub(crate) fn was_member(&self) -> bool {
        self.last_log_id.is_some() || self.health != LogHealth::Intact
    }
}
