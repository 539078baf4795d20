//! Raw settings: how each source is read, where each value came from, and which value takes precedence.

pub(super) mod accounts;
pub(super) mod cgroup;
pub(super) mod config_source;
pub(super) mod container_security;
pub(super) mod controller_list;
pub(super) mod environment;
pub(super) mod indirect_values;
pub(super) mod initial_topics;
pub(super) mod layers;
pub(super) mod listener_settings;
mod mode_selection;
pub(super) mod roles;
pub(super) mod setting;
mod users;
