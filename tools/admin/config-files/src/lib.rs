//! Parses declarative files (topics, users and Java properties) and plans the changes that make a topic match its
//! declaration.
//!
//! The CLI (`ottla topic apply`) and the broker (`ottla.topics.file`) share this crate, so they interpret a file
//! identically. `sources.rs` finds the files, `text_encoding.rs` handles encodings and line endings, `yaml.rs` parses them,
//! `topics.rs` and `users.rs` extract the declarations, `unknown_keys.rs` and `kubernetes.rs` reject misspelt and misplaced
//! keys, `topic_config_values.rs` normalizes topic settings, and `topic_plan.rs` compares a topic with the existing one. `providers.rs`
//! resolves Kafka's config provider references, and `strimzi/` converts Strimzi's clusters into Helm values. Nothing here connects to a cluster.

mod duration;
mod kubernetes;
mod numbers;
pub mod properties;
pub mod providers;
mod size;
mod sources;
pub mod strimzi;
mod text_encoding;
mod topic_config_values;
mod topic_plan;
mod topics;
mod unknown_keys;
mod users;
mod yaml;

pub use duration::parse_duration_ms;
pub use size::{PlainUnits, parse_size_bytes};
pub use sources::{Source, SourceError, read_file, read_limited, read_path, read_stream};
pub use text_encoding::{decode, is_blank, lines, trim_trailing_blank_lines};
pub use topic_config_values::canonical;
pub use topic_plan::{
    Change, ExistingTopic, KeptSetting, PARTITIONS, Plan, REPLICAS, kept_settings, plan, reported_factor,
};
pub use topics::{DeclaredTopic, ParsedTopic, SourceLocation, read};
pub use unknown_keys::closest_match;
pub use users::{DeclaredAcl, DeclaredAuthentication, DeclaredUser, ParsedUser, SecretText, read_users};
