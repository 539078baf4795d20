//! Sends the same valid and invalid requests to Apache Kafka and to Ottla, and compares the responses.
//!
//! `scenarios/` has hand-written requests by area, and `random.rs` generates random ones. `normal.rs` masks values
//! that differ between any two brokers, and `known.rs` lists intentional differences.
//!
//! Run with `cargo test --test differential`. `DIFFERENTIAL_SEED` repeats the random part, `DIFFERENTIAL_ROUNDS`
//! extends it, and `DIFFERENTIAL_ONLY=groups,commits` selects areas.

mod batch;
mod brokers;
mod known;
mod known_cluster;
mod known_consumers;
mod known_security;
mod normal;
mod pair;
mod random;
mod scenarios;
mod side;
mod tree;

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use brokers::Brokers;
use pair::Pair;
use side::Side;

#[test]
fn both_answer_alike() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let brokers = match Brokers::start(dir.path()) {
        Ok(brokers) => brokers,
        Err(missing) if std::env::var("CI").is_ok_and(|ci| ci == "true") => panic!("{missing}"),
        Err(missing) => {
            eprintln!("SKIPPED: {missing}, and without it there is no Apache Kafka to compare with");
            return;
        }
    };
    let mut pair = Pair::new(Side::new(brokers.kafka), Side::new(brokers.ottla));
    let asked = catch_unwind(AssertUnwindSafe(|| {
        scenarios::run(&mut pair);
        random::run(&mut pair);
    }));
    let alike = pair.report();
    asked.unwrap_or_else(|panic| resume_unwind(panic));
    assert!(alike, "Ottla answers differently; see above");
}
