//! Runs the coordinator state machines of the `state` crate on partitions of internal topics.
//!
//! `runtime.rs` drives a state machine and `door.rs` provides its handles. `coordinators.rs` starts and stops
//! coordinators as leadership changes. The rest of the broker uses `group.rs` and `transaction.rs`.

mod admission;
#[cfg(test)]
mod admission_tests;
mod coordinators;
mod door;
mod elsewhere;
mod group;
mod leadership;
#[cfg(test)]
mod leadership_tests;
mod loading;
mod log_time;
mod markers;
mod runtime;
mod transaction;
#[cfg(test)]
mod transactional_tests;

pub(crate) use admission::{PartitionCodes, Understanding, Writer, each_partition};
pub(crate) use coordinators::expected;
pub(crate) use door::{Awaited, InTransaction};
pub(crate) use group::{GROUP_LOADS, Groups};
pub(crate) use leadership::follow_leadership;
pub(crate) use loading::LoadTimes;
pub(crate) use transaction::{TRANSACTION_LOADS, Transactions};
