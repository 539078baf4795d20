//! Raw settings: how each source is read, where each value came from, and which value takes precedence.

pub(super) mod accounts;
pub(super) mod cgroup;
pub(super) mod environment;
pub(super) mod file_and_provider_values;
pub(super) mod image_security_env;
pub(super) mod initial_topics;
pub(super) mod layers;
pub(super) mod listener_settings;
mod mode_selection;
pub(super) mod quorum_settings;
pub(super) mod roles;
pub(super) mod setting;
pub(super) mod static_config;
mod users;
