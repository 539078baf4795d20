//! Runs the coordinator state machines of the `state` crate on partitions of internal topics.
//!
//! `runtime.rs` drives a state machine and `handle.rs` provides its handles. `coordinators.rs` starts and stops
//! coordinators as leadership changes. The rest of the broker uses `group.rs`, `share.rs` and
//! `transaction.rs`.

mod commit_pause;
mod group;
mod handle;
mod leadership;
mod loading;
mod marker_queues;
mod markers;
mod partition_errors;
mod pausable_clock;
mod routing;
mod runtime;
mod share;
mod transaction;
#[cfg(test)]
mod transactional_tests;
mod txn_rpcs;
mod verification;

pub use commit_pause::CommitPause;
pub use group::{GROUP_LOAD_TIMES, GroupCoordinators};
pub use handle::{CoordinatorResponseFuture, TransactionalRequest};
pub use leadership::track_leadership;
pub use loading::LoadTimes;
pub use partition_errors::{PartitionCodes, each_partition, same_code_for_all};
pub use share::ShareCoordinators;
pub use transaction::{TRANSACTION_LOAD_TIMES, TransactionCoordinators};
pub use verification::{TxnProducer, TxnSupport, VerificationResult};
