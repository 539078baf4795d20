//! Backup, restore and tiered storage on one node. `tests/cluster/backup.rs` has the tests with several.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod clocks;
mod console;
mod cost;
mod drills;
mod encryption;
mod faults;
mod fixture;
mod generations;
mod real_store;
mod repair;
mod restore;
mod slips;
mod tiered;
mod unmounted;
