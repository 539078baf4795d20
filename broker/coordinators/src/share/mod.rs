//! The delivery state of share groups (KIP-932): which records of a partition are available, acquired or finished.
//!
//! A partition's leader keeps a [`SharePartition`] for each group that reads it, and saves its [`DeliveryState`] at a
//! [`ShareCoordinator`]. Membership and assignment belong to the group coordinator (`group/share/`).

mod coordinator;
mod delivery_state;
mod partition;
mod ranges;
mod record;
mod stored_state;

pub use coordinator::{ShareCoordinator, ShareOperation, ShareRequest, ShareResponse};
pub use delivery_state::DeliveryState;
pub use partition::{
    AcknowledgeType, Acknowledgement, AcquireRequest, AcquiredRange, DeadLetters, DeliveryLimits, LogBatch,
    SharePartition,
};
pub use ranges::{DeadLetterCause, DeliverySummary};
pub use record::ShareStateRecord;
pub use stored_state::{SharePartitionKey, StoredState};
