//! Integration tests of the registry with a simulated `_schemas` topic.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod associations;
mod confluent_replay;
mod foreign_topics_and_reads;
mod fuzzed;
mod harness;
mod ids;
mod records;
mod simulation;
