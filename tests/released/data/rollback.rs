//! The previous release reads everything that this release stores before an upgrade is finalized.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use client::Cluster;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;

use super::state_listing::list_state;
use super::{assert_clients_continue, assert_same_state, populate, with_lenient_settings};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn all_state_survives_a_rollback_and_a_second_upgrade() {
    let previous = std::env::var("OTTLA_PREVIOUS_BIN").expect("OTTLA_PREVIOUS_BIN is set to the binary");
    for is_killed in [false, true] {
        let directory = Arc::new(tempfile::tempdir().unwrap());
        let start = async |program: &str| {
            let mut command = with_lenient_settings(Command::new(program));
            command.args(["--set", "log.cleaner.backoff.ms=20"]);
            let broker = BrokerProcess::start_in_directory(command, Arc::clone(&directory));
            let cluster = Cluster::connect(&broker.address, "released").await.unwrap();
            (broker, cluster)
        };
        let stop = |mut broker: BrokerProcess| match is_killed {
            true => broker.crash(),
            false => assert_eq!(broker.stop().code(), Some(0)),
        };
        stop(start(&previous).await.0);

        let (broker, cluster) = start(ottla_path()).await;
        populate::fill(&broker, &cluster).await;
        let stored = list_state(&cluster).await;
        stop(broker);

        let (broker, cluster) = start(&previous).await;
        assert_same_state(&stored, &list_state(&cluster).await, Path::new("the state after the rollback"));
        assert_clients_continue(&cluster).await;
        let changed = list_state(&cluster).await;
        stop(broker);

        let (_broker, cluster) = start(ottla_path()).await;
        assert_same_state(&changed, &list_state(&cluster).await, Path::new("the state after the second upgrade"));
    }
}
