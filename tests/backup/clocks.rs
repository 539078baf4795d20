//! Backup and tiered storage with a wrong clock.

use std::process::Command;

use client::Cluster;
use test_support::backup::{broker_command, run};
use test_support::broker_process::BrokerProcess;
use test_support::clock_shim::ShiftedClock;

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
