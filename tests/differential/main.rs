//! Sends the same valid and invalid requests to Apache Kafka and to Ottla, and compares the responses.
//!
//! `scenarios/` has hand-written requests by area, and `random.rs` generates random ones. `normalize.rs` masks values
//! that differ between any two brokers, and `known_differences.rs` lists intentional differences.
//!
//! Run with `cargo test --test differential`. `DIFFERENTIAL_SEED` repeats the random part, `DIFFERENTIAL_ROUNDS`
//! extends it, and `DIFFERENTIAL_ONLY=groups,commits` selects areas.

mod batch;
mod broker_client;
mod broker_pair;
mod broker_processes;
mod known_cluster_differences;
mod known_consumer_differences;
mod known_differences;
mod known_security_differences;
mod normalize;
mod random;
mod response_tree;
mod scenarios;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use broker_client::{BrokerClient, KAFKA_TIMEOUT, OTTLA_TIMEOUT};
use broker_pair::BrokerPair;
use broker_processes::Brokers;
use test_support::skips::{Missing, skip};

#[test]
fn ottla_and_kafka_responses_match() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let brokers = match Brokers::start(dir.path()) {
        Ok(brokers) => brokers,
        Err(missing) => return skip(Missing::Program, missing),
    };
    let kafka = BrokerClient::new(brokers.kafka, KAFKA_TIMEOUT);
    let mut pair = BrokerPair::new(kafka, BrokerClient::new(brokers.ottla, OTTLA_TIMEOUT));
    let result = catch_unwind(AssertUnwindSafe(|| {
        scenarios::run(&mut pair);
        random::run(&mut pair);
    }));
    let is_match = pair.report();
    result.unwrap_or_else(|panic| resume_unwind(panic));
    assert!(is_match, "Ottla's responses differ; see above");
}
