//! The registry with its topic, as a broker runs it.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod conversation;
mod fuzzed;
mod ids;
mod node;
mod reading;
mod records;
mod simulation;
