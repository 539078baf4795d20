//! The pure state machines of the group, transaction and share coordinators, and of share partitions.
//!
//! Like `state`, this crate does no I/O, reads no clock, uses no randomness and never iterates in a nondeterministic
//! order. It is separate so that a change here does not rebuild `raft`, `archive` and `cli`.

pub mod coordinator_trait;
pub mod group;
pub mod share;
pub mod transaction;
