//! A partition's side of backup and tiered storage.

pub(super) mod backup_state;
mod restored_log;
pub(super) mod tiered_read;
