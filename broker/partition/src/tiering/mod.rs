//! A partition's side of backup and tiered storage.

pub(super) mod backup_state;
mod restored_log;
mod tier_exit;
pub(super) mod tiered_read;
