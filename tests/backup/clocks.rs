//! Backup and tiered storage with a wrong clock.

use std::process::Command;

use client::{Acks, Cluster, OutgoingRecord, Producer};
use protocol::records::Codec;
use test_support::backup::{TIERED, await_eviction, broker_command, offset_at, run, wait_until};
use test_support::broker_process::BrokerProcess;
use test_support::clock_shim::ShiftedClock;
use test_support::topics::create_topic;

use crate::fixture::*;

async fn start_with_clock(url: &str) -> (BrokerProcess, Cluster, ShiftedClock) {
    let directory = tempfile::tempdir().unwrap();
    let clock = ShiftedClock::build(directory.path(), 0);
    let (plain, mut command) = (broker_command(), Command::new("env"));
    command.arg(format!("LD_PRELOAD={}", clock.library.display())).arg(plain.get_program()).args(plain.get_args());
    // Only `backup now` takes a restore point after the first.
    let settings = [&format!("ottla.bucket={url}"), "ottla.backup.interval.ms=3600000"];
    let (broker, cluster) = connect(BrokerProcess::start_with_directory(command, directory, &settings)).await;
    (broker, cluster, clock)
}

#[tokio::test]
async fn backup_now_does_not_wait_for_the_interval_after_the_clock_jumped_back() {
    let (store, url) = store();
    let (broker, _, clock) = start_with_clock(&url).await;
    run(&broker.address, "backup now");
    clock.set_days_ahead(-10);
    for _ in 0..2 {
        let points = keys(&store, "points");
        run(&broker.address, "backup now --stall-timeout-ms 20000");
        assert!(keys(&store, "points").iter().any(|key| !points.contains(key)), "{points:?}");
    }
}

#[tokio::test]
async fn tiered_records_without_timestamps_are_not_dated_by_a_clock_that_jumped_back() {
    let (store, url) = store();
    let (broker, cluster, clock) = start_with_clock(&url).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    run(&broker.address, "config set --topic events retention.ms=86400000");

    clock.set_days_ahead(-10);
    broker.await_line(&["the system clock jumped back"]);
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    let records: Vec<_> = (0..600).map(|number| OutgoingRecord { timestamp_ms: -1, ..numbered(number) }).collect();
    for batch in records.chunks(20) {
        producer.send("events", 0, batch).await.unwrap();
    }
    run(&broker.address, "backup now");
    assert!(!keys(&store, "slices").is_empty());

    clock.set_days_ahead(0);
    let (broker, cluster) = connect(broker.restart()).await;
    // Once these old records have expired, retention has looked at the others too.
    create_topic(&cluster, "probe", 1, &TIERED).await;
    produce(&cluster, "probe", 0, 0..200).await;
    await_eviction(&broker, "probe");
    run(&broker.address, "config set --topic probe retention.ms=86400000");
    wait_until("the probe expires", || offset_at(&broker.address, "probe", "earliest") == Some(200));
    assert_eq!(offset_at(&broker.address, "events", "earliest"), Some(0));
    assert_records(&cluster, "events", 0..600).await;
}
