//! A small asynchronous Kafka client, used by the command-line tools, by tests and between brokers.
//!
//! Connections are opened on demand and reopened after failures. Requests are pipelined, and versions are negotiated
//! per connection. Retriable errors are retried a bounded number of times with fresh metadata.
//! `security::ClientSecurity` configures TLS and SASL; the default is plaintext.
//!
//! The crate depends on the protocol, not on broker internals. Start at `cluster.rs`. The producers are in
//! `producer.rs` and `transactional.rs`, the consumers in `consumer.rs`, `group.rs` and `share/`, and the cluster
//! health checks in `health/`.

mod api_versions;
mod assignor;
mod certificate_probe;
mod classic_membership;
mod clock;
mod cluster;
mod committed;
mod connection;
mod connection_settings;
mod connection_setup;
mod consumer;
mod consumer_protocol;
pub mod dead_letter;
mod error;
mod fetch;
mod group;
mod group_config;
pub mod health;
mod lag_history;
mod metadata;
pub mod mirror;
mod next_record_timestamp;
pub mod offset_reset;
mod offsets;
mod partitioner;
mod producer;
mod retry;
mod share;
mod socket;
mod streams_tasks;
mod topic_partition;
mod transactional;

pub use assignor::Assignor;
pub use certificate_probe::fetch_server_certificates;
pub use clock::now_ms;
pub use cluster::{Cluster, join_address};
pub use committed::{CommittedOffset, fetch_committed, fetch_committed_from};
pub use connection::Connection;
pub use connection_settings::Target;
pub use consumer::Consumer;
pub use error::ClientError;
pub use fetch::{AbortedTransactions, FetchedRecord, Isolation, decoded_bytes, to_fetched};
pub use group::{GroupConsumer, GroupEvent};
pub use group_config::{GroupConfig, GroupProtocol};
pub use lag_history::CommitHistory;
pub use metadata::{PartitionMetadata, TopicMetadata};
pub use next_record_timestamp::{TimestampLookup, fetch_timestamps};
pub use offsets::{StartOffset, list_offsets};
pub use partitioner::{partition_for_id, partition_for_key};
pub use producer::{Acks, OutgoingRecord, ProduceAck, Producer};
pub use retry::Retries;
pub use share::{AcknowledgeType, AcquiredRecord, ShareConsumer};
pub use socket::Socket;
pub use streams_tasks::StreamsInputs;
pub use topic_partition::TopicPartition;
pub use transactional::TransactionalProducer;
