//! Finds damaged logs, and does the local steps of their repair.

pub(super) mod damaged_copies;
mod log_repair;
pub(super) mod only_replicas;
pub(super) mod repair_state;
pub(super) mod scrubber;
pub(super) mod status;
