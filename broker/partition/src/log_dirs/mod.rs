//! The log directories: their space and health, and which one holds each replica.

pub(super) mod dir_moves;
#[cfg(test)]
mod dir_moves_tests;
pub(super) mod disk_space;
pub(super) mod disk_stall;
pub(super) mod local_dir;
pub(super) mod log_location;
mod placement;
mod progress;
