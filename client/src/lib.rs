//! A small asynchronous Kafka client, used by the command-line tools, by tests and between brokers.
//!
//! Connections are opened on demand and reopened after failures. Requests are pipelined, and versions are negotiated
//! per connection. Retriable errors are retried a bounded number of times with fresh metadata.
//! `security::ClientSecurity` configures TLS and SASL; the default is plaintext.
//!
//! The crate depends on the protocol, not on broker internals. Start at `cluster.rs`. The producers are in
//! `producer.rs` and `transactional.rs`, the consumers in `consumer.rs` and `group.rs`, and the cluster health checks
//! in `condition/`.

mod assignor;
mod cluster;
mod committed;
pub mod condition;
mod connection;
mod consumer;
mod dealt;
mod error;
mod fetch;
mod group;
mod login;
mod membership;
mod metadata;
mod offsets;
mod partitioner;
mod past_commits;
mod producer;
mod retry;
mod socket;
mod target;
mod transactional;
mod unread;
mod versions;
mod witness;

pub use assignor::Assignor;
pub use cluster::Cluster;
pub use committed::{CommittedOffset, fetch_committed};
pub use connection::Connection;
pub use consumer::Consumer;
pub use error::ClientError;
pub use fetch::{Aborted, FetchedRecord, Isolation};
pub use group::{GroupConfig, GroupConsumer, GroupEvent, GroupProtocol};
pub use metadata::{PartitionMetadata, TopicMetadata, TopicPartition};
pub use offsets::{StartOffset, list_offsets};
pub use partitioner::{partition_for_id, partition_for_key};
pub use past_commits::PastCommits;
pub use producer::{Acks, OutgoingRecord, Producer, Written};
pub use retry::Retries;
pub use socket::Socket;
pub use target::Target;
pub use transactional::TransactionalProducer;
pub use unread::{Unread, written_at};
pub use witness::shown_certificates;
