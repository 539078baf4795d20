//! What the partition registry records about damaged replicas while `log_repair.rs` repairs them.

use std::collections::BTreeSet;
use std::sync::Mutex;

use tokio::sync::Notify;

use crate::PartitionKey;

/// The repair stage of an offline replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairStage {
    /// The replica's directory was offline at startup. Nothing is known to be lost, so nothing is repaired.
    DirOffline,
    /// The controller does not know of the loss yet.
    Unreported,
    /// The controller knows of the loss, and the log cannot be opened.
    Unreadable {
        /// The offset after the log's last intact record.
        end_offset: i64,
        /// The leader epoch of that record, if it is known.
        last_epoch: Option<i32>,
        /// Whether the files themselves are damaged, so that opening them again cannot help.
        is_damaged: bool,
    },
}

/// The state of this broker's replica repairs.
#[derive(Default)]
pub(crate) struct Repairs {
    /// Logs that are known to be corrupt, although opening them would succeed.
    pub(super) corrupt: Mutex<BTreeSet<PartitionKey>>,
    /// Offline logs without another replica that failed to open for a reason that may pass, such as a full disk.
    pub(super) retryable: Mutex<BTreeSet<PartitionKey>>,
    pub(super) retry_due: Notify,
    /// Reopened logs that have not rejoined the ISR yet.
    pub(super) refetching: Mutex<BTreeSet<PartitionKey>>,
}
