//! Parses declarative files (topics, users and Java properties) and plans the changes that make a topic match its
//! declaration.
//!
//! The CLI (`ottla topic apply`) and the broker (`ottla.topics.file`) share this crate, so they interpret a file
//! identically. `sources.rs` finds the files, `text.rs` handles encodings and line endings, `yaml.rs` parses them,
//! `topics.rs` and `users.rs` extract the declarations, `keys.rs` and `kubernetes.rs` reject misspelt and misplaced
//! keys, `values.rs` normalizes topic settings, and `plan.rs` compares a topic with the existing one. `providers.rs`
//! resolves Kafka's config provider references. Nothing here connects to a cluster.

mod keys;
mod kubernetes;
mod plan;
pub mod properties;
pub mod providers;
mod sources;
mod text;
mod topics;
mod users;
mod values;
mod yaml;

pub use keys::closest_match;
pub use plan::{Change, ExistingTopic, PARTITIONS, Plan, plan};
pub use sources::{Source, SourceError, read_file, read_limited, read_path, read_stream};
pub use text::{decode, is_blank, is_utf16, lines, trim_trailing_blank_lines};
pub use topics::{DeclaredTopic, ParsedTopic, SourceLocation, read};
pub use users::{DeclaredAcl, DeclaredAuthentication, DeclaredUser, ParsedUser, SecretText, read_users};
pub use values::canonical;
