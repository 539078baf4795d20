//! Takes over the data directory of a stopped, single KRaft node of Apache Kafka.
//!
//! [`Plan::read`] checks everything and writes nothing. [`Plan::execute`] builds a data directory inside Kafka's, from hard
//! links to its segments, and commits it with one rename. Each log continues in a new segment, so Ottla never writes to a file
//! that Kafka has, and Kafka still starts after any step. Group offsets, transactions and schemas are in topics, in formats that
//! both share, so to the coordinators an import is a restart.
//!
//! Afterwards, both brokers could continue from the same state. `receipt.rs` keeps Ottla from running beside or after Kafka.

mod batch_reader;
mod error;
mod kafka_dir;
mod layout;
mod log_plan;
mod metadata;
mod metadata_log;
mod plan;
mod progress;
mod receipt;
mod removal;
mod staging;

pub use error::ImportError;
pub use layout::{Contents, contents, imported_data_dir, real_dir};
pub use plan::{Plan, Report};
pub use receipt::{SourceLock, lock_source};
pub use removal::{Removal, remove_source};
