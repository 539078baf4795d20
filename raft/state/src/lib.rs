//! The broker's pure state machines: cluster metadata, authorization, broker liveness and partition replication.
//!
//! This crate does no I/O, reads no clock, uses no randomness and never iterates in a nondeterministic order. The same
//! inputs always give the same outputs, so it can be tested by seeded simulation.

pub mod acl;
pub mod authorizer;
pub mod cluster;
pub mod host_range;
pub mod liveness;
pub mod replica;
mod string_table;
