//! Describes and validates the configs that clients read and change through the admin APIs.

pub(super) mod change_rules;
pub(super) mod client_metrics;
pub(super) mod deletion_protection;
pub(super) mod describe;
pub(super) mod group;
pub(super) mod mirrored_topic;
pub(super) mod share_group;
pub(super) mod streams_group;
pub(super) mod tiered_topic;
pub(super) mod validate;
