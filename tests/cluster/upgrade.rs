//! A rolling upgrade from the previous release, under acks=all load and metadata changes.
//!
//! `cargo xtask upgrade` builds that release from the git history and runs these tests.

use std::path::PathBuf;
use std::time::Duration;

use fastrand::Rng;
use test_support::binary_under_test::ottla_path;
use test_support::supervisor::Supervisor;

use crate::node_authentication::{SECRET, add_secret_under_load};
use crate::workload::{SETTINGS, Workload};

/// How long the cluster works in each mix of releases.
const MIXED_VERSION_DURATION: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    ControllerFirst,
    ControllerLast,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_with_the_controller_first_loses_nothing() {
    upgrade(Order::ControllerFirst).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_with_the_controller_last_loses_nothing() {
    upgrade(Order::ControllerLast).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_can_add_the_cluster_secret() {
    add_secret_under_load(Supervisor::new(3, &previous_binary(), &SETTINGS)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the previous release: cargo xtask upgrade"]
async fn a_rolling_upgrade_keeps_the_cluster_secret() {
    add_secret_under_load(Supervisor::new(3, &previous_binary(), &[&SETTINGS[..], &[SECRET]].concat())).await;
}

fn previous_binary() -> PathBuf {
    std::env::var_os("OTTLA_PREVIOUS_BIN").expect("OTTLA_PREVIOUS_BIN is set to the binary").into()
}

async fn upgrade(order: Order) {
    let mut nodes = Supervisor::new(3, &previous_binary(), &SETTINGS);
    nodes.start_all();
    let mut workload = Workload::start(&mut nodes, Rng::with_seed(1)).await;
    let mut remaining = vec![1, 2, 3];
    while !remaining.is_empty() {
        let controller = nodes.controller().await;
        let next = remaining.iter().position(|id| (*id == controller) == (order == Order::ControllerFirst));
        let id = remaining.remove(next.unwrap_or(0));
        eprintln!("upgrading node {id}; the controller is node {controller}");
        nodes.node(id).stop();
        workload.await_progress(&mut nodes).await;
        nodes.node(id).program = PathBuf::from(ottla_path());
        nodes.node(id).start();
        nodes.run_for(MIXED_VERSION_DURATION).await;
        workload.verify(&mut nodes).await;
        // Test a controller failover in this mix of releases. This also covers restarting a node that is not upgraded
        // yet.
        let controller = nodes.controller().await;
        if order == Order::ControllerFirst || remaining.is_empty() {
            nodes.node(controller).kill();
            workload.await_progress(&mut nodes).await;
            nodes.node(controller).start();
            nodes.wait_until_healthy().await;
        }
        workload.await_progress(&mut nodes).await;
    }
    nodes.kill_all();
    nodes.start_all();
    workload.finish(&mut nodes).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}
