//! The previous release reads everything that this release stores before an upgrade is finalized.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use client::Cluster;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;

use super::finalization::{FORMAT_1_RELEASE, await_level, features, release};
use super::state_listing::list_state;
use super::{assert_clients_continue, assert_same_state, populate, three_nodes, with_lenient_settings};

fn previous_binary() -> String {
    std::env::var("OTTLA_PREVIOUS_BIN").expect("OTTLA_PREVIOUS_BIN is set to the binary")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn all_state_survives_a_rollback_and_a_second_upgrade() {
    let previous = previous_binary();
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn cluster_that_has_not_finalized_its_last_upgrade_is_upgraded_and_rolled_back() {
    let previous = previous_binary();
    let sample = release(FORMAT_1_RELEASE).join(three_nodes::STOPPED);
    let mut nodes = three_nodes::start_program_from(Path::new(&previous), &sample);
    let mut stored = three_nodes::read_all(&mut nodes).await;
    for (round, program) in [ottla_path(), &previous, ottla_path()].into_iter().enumerate() {
        for id in [1, 2, 3] {
            nodes.node(id).stop();
            nodes.node(id).program = program.into();
            nodes.node(id).start();
            assert_same_state(&stored, &three_nodes::read_all(&mut nodes).await, &sample);
            if (round, id) == (0, 2) {
                assert_clients_continue(&nodes.client().await).await;
                stored = three_nodes::read_all(&mut nodes).await;
            }
        }
        // A node that took itself for damaged would have raised the version in order to report that.
        await_level(&mut nodes, 1, 1).await;
    }
    let address = nodes.node(1).client_address();
    nodes.wait_until("the upgrade is finalized", async |_| features(&address, "upgrade --release-version 4.4")).await;
    await_level(&mut nodes, 3, 4).await;
    assert_same_state(&stored, &three_nodes::read_all(&mut nodes).await, &sample);
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}
