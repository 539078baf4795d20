//! A load generator for any Kafka-compatible cluster. It takes a workload description and returns a summary of the
//! results.
//!
//! With a target rate, the load is open-loop: each record has a scheduled (due) time that does not depend on the
//! broker, and its latency is measured from that time. A one-second broker stall therefore shows in the latency of
//! every record that was due during it, not as one slow request. This avoids coordinated omission.
//!
//! This is a separate crate because both `ottla perf` and the comparisons in `benches/` use it, and because `client`,
//! which brokers also use, does not need histograms. It uses the client's cluster metadata but opens its own
//! connections. Each connection has a task that sends a request as soon as it is due and the in-flight limit allows.
//!
//! Start at `workload.rs` (the workload description) and `run.rs` (its execution). `schedule.rs` computes due times
//! without reading a clock. `producer.rs` and `consumer.rs` implement the producer and consumer connections, and
//! `stats.rs` collects the statistics.

mod clock;
mod connection;
mod consumer;
mod error;
mod fetch_session;
mod group_member;
#[cfg(test)]
mod leader_change_tests;
mod leader_routing;
mod openmessaging;
mod payload;
mod produce_encoder;
mod producer;
mod rate_search;
mod rebalance;
mod run;
mod schedule;
mod setup;
mod stats;
mod summary;
mod topics;
mod transactions;
mod workload;

pub use error::LoadError;
pub use openmessaging::OpenMessagingWorkload;
pub use rebalance::{RebalanceBenchmark, RebalanceResults, rebalance};
pub use run::{Phase, Progress, delete_topics, run};
pub use summary::{ClientSummary, IntervalStats, Latency, Summary};
pub use transactions::{TransactionBenchmark, TransactionResults, TransactionSize, run_transactions};
pub use workload::{
    ConsumerSettings, FetchSettings, NewTopic, ProducerSettings, RunLength, StartPosition, Topics, Values, Workload,
};

/// The client ID sent to brokers.
const CLIENT_ID: &str = "ottla-perf";
