//! Integration tests of the registry with a simulated `_schemas` topic.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod conversation;
mod fuzzed;
mod ids;
mod node;
mod reading;
mod records;
mod simulation;
