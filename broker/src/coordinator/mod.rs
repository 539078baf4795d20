//! Runs the coordinator state machines of the `state` crate on partitions of internal topics.
//!
//! `runtime.rs` drives a state machine and `handle.rs` provides its handles. `coordinators.rs` starts and stops
//! coordinators as leadership changes. The rest of the broker uses `group.rs`, `share.rs` and
//! `transaction.rs`.

mod commit_pause;
mod group;
mod handle;
mod leadership;
#[cfg(test)]
mod leadership_tests;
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
#[cfg(test)]
mod verification_tests;

pub(crate) use commit_pause::CommitPause;
pub(crate) use group::{GROUP_LOAD_TIMES, GroupCoordinators};
pub(crate) use handle::{CoordinatorResponseFuture, TransactionalRequest};
pub(crate) use leadership::track_leadership;
pub(crate) use loading::LoadTimes;
pub(crate) use partition_errors::{PartitionCodes, each_partition, same_code_for_all};
pub(crate) use routing::expect_response;
pub(crate) use share::ShareCoordinators;
pub(crate) use transaction::{TRANSACTION_LOAD_TIMES, TransactionCoordinators};
pub(crate) use verification::{TxnProducer, TxnSupport};
