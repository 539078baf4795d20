//! The typed configuration that the rest of the broker reads. `broker_config.rs` assembles it.

pub(super) mod backup_config;
pub(super) mod broker_config;
pub(super) mod connect_clusters;
pub(super) mod join_config;
pub(super) mod log_dirs;
pub(super) mod membership;
pub(super) mod network_config;
pub(super) mod quota_windows;
mod sample_client_settings;
pub(super) mod share_config;
pub(super) mod streams_config;
pub(super) mod subsystems;
pub(super) mod topic_config;
pub(crate) mod topic_rules;
pub(super) mod typed_reader;
