//! Ottla's own APIs give a client no way to stop a broker.

use std::fs;

use client::Connection;
use protocol::ErrorCode;
use protocol::messages::backup_step::BackupStepRequest;
use protocol::messages::fence_standalone::FenceStandaloneRequest;
use protocol::messages::share_state::ShareStateRequest;
use test_support::supervisor::Supervisor;

use super::{creates_topic, prepare, start, until_node_logged, until_quorum, until_ready, until_replicas};
use crate::acked_record_checks::check_acknowledged;
use crate::load::Load;
use crate::test_cluster::create_topic;
use crate::workload::metadata_image::metadata;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_cannot_fence_a_new_standalone_node() {
    let (mut nodes, _) = prepare(1, 1, &[]);
    let (mut others, _) = prepare(2, 2, &[]);
    nodes.start_all();
    others.start_all();
    others.wait_until_healthy().await;
    until_ready(&mut nodes, 1).await;
    let address = nodes.node(1).client_address();
    let connection = Connection::connect(&address, "test").await.unwrap();
    // Naming a real controller does not help, because it has not made the claim.
    let controller = others.node(1).controller_address();
    let (host, port) = controller.rsplit_once(':').unwrap();
    let (controller_host, controller_port) = (host.to_owned(), port.parse().unwrap());
    let request = FenceStandaloneRequest { node_id: 1, controller_host, controller_port, ..Default::default() };
    for version in [0, 1] {
        let response = connection.send_version(&request, version).await.unwrap();
        assert_eq!(response.error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED, "v{version}");
    }
    let errors = [
        connection.send_version(&BackupStepRequest::default(), 0).await.unwrap().error_code,
        connection.send_version(&ShareStateRequest::default(), 0).await.unwrap().error_code,
    ];
    assert_eq!(errors, [ErrorCode::CLUSTER_AUTHORIZATION_FAILED; 2], "a standalone node has no other broker");
    assert!(creates_topic(&address, "orders").await);
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_client_left_in_the_data_directory_prevents_no_start() {
    let (mut nodes, _) = prepare(1, 1, &[]);
    nodes.start_all();
    until_ready(&mut nodes, 1).await;
    assert!(creates_topic(&nodes.node(1).client_address(), "orders").await);
    // The previous release wrote the first file at any client's request. The second remains if a node began to join while
    // this machine had another address.
    for (name, content) in [
        ("ottla-fenced", "this node has the address of broker 1 of the cluster that runs at 127.0.0.1"),
        ("ottla-joined", "controller.address=192.0.2.1:9093\n"),
    ] {
        let node = nodes.node(1);
        node.stop();
        fs::write(node.data_dir.join(name), content).unwrap();
        node.start();
        until_ready(&mut nodes, 1).await;
        assert!(creates_topic(&nodes.node(1).client_address(), name).await);
    }
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_join_and_vanish_stop_no_writes() {
    let (mut nodes, joiners) = prepare(3, 1, &[]);
    nodes.start_all();
    until_ready(&mut nodes, 1).await;
    let cluster = nodes.client().await;
    create_topic(&cluster, "orders", 3, -1).await;
    let mut load = Load::start(&cluster, "orders", 3).await;
    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    for id in [2, 3] {
        until_ready(&mut nodes, id).await;
    }
    load.await_progress().await;
    [2, 3].into_iter().for_each(|id| nodes.node(id).kill());
    until_node_logged(&mut nodes, 1, "fencing broker").await;
    load.await_progress().await;
    until_quorum(&mut nodes, &[1], &[2, 3]).await;
    check_acknowledged(&cluster, "orders", &load.stop().await).await;

    let is_alone = async |nodes: &Supervisor| {
        let brokers = metadata(&nodes.nodes[&1].client_address()).await?.brokers;
        if brokers.len() == 1 { Ok(()) } else { Err(format!("{brokers:?}")) }
    };
    nodes.wait_until("both nodes are fenced", is_alone).await;
    create_topic(&cluster, "later", 3, -1).await;
    until_replicas(&mut nodes, "later", |replicas| replicas.concat() == [1, 1, 1]).await;
}
