//! Kafka's way to change a cluster: `kafka-metadata-quorum` (KIP-853) and `kafka-cluster unregister`.

use super::{await_exit, prepare, run_failing, run_ok, run_through, start, until_quorum};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unregistered_brokers_lose_their_votes() {
    let (mut nodes, _) = prepare(5, 5, &[]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let mut gone = nodes.nodes.split_off(&4);
    for (id, node) in &mut gone {
        node.stop();
        let unregister = async |nodes: &test_support::supervisor::Supervisor| {
            let request = protocol::messages::UnregisterBrokerRequest { broker_id: *id };
            let response = test_support::supervisor::request(&nodes.client_addresses()[0], &request).await?;
            response.error_message.filter(|_| response.error_code.is_error()).map_or(Ok(()), Err)
        };
        nodes.wait_until("the broker is fenced and can be unregistered", unregister).await;
    }
    until_quorum(&mut nodes, &[1, 2, 3], &[]).await;
    let report = run_ok(&nodes, "doctor --read-only");
    assert!(report.contains("voters 1, 2, 3 are caught up"), "{report}");
    nodes.node(3).kill();
    run_ok(&nodes, "topic create after-a-failure --replication-factor 2");

    // Unlike removed nodes, unregistered ones come back by restarting.
    nodes.node(3).start();
    gone.into_values().for_each(|node| start(&mut nodes, node));
    nodes.wait_until_healthy().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unregistered_controller_leaves_the_cluster_unless_it_is_also_a_broker() {
    let (mut nodes, _) = prepare(3, 3, &[]);
    nodes.node(3).settings.push("process.roles=controller".to_owned());
    nodes.start_all();
    until_quorum(&mut nodes, &[1, 2, 3], &[]).await;
    let follower = nodes.controller().await % 3 + 1;
    run_failing(&nodes, &format!("kafka-cluster unregister-controller --id {follower}"), "is still a voter");
    run_failing(&nodes, "kafka-cluster unregister-controller --id 9", "ControllerIdNotRegisteredException");

    let voters = nodes.node(1).quorum().await.unwrap().current_voters;
    let remove = |id: i32| {
        let directory_id = voters.iter().find(|voter| voter.replica_id == id).unwrap().replica_directory_id;
        format!("kafka-metadata-quorum remove-controller -i {id} --controller-directory-id={directory_id} --unregister")
    };
    assert!(run_ok(&nodes, &remove(3)).ends_with("Unregistered KRaft controller 3\n"));
    await_exit(&mut nodes.nodes.remove(&3).unwrap());
    until_quorum(&mut nodes, &[1, 2], &[]).await;
    run_ok(&nodes, &remove(2));
    until_quorum(&mut nodes, &[1], &[2]).await;
    run_ok(&nodes, "topic create on-both-brokers --replication-factor 2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_is_replaced_with_kafka_metadata_quorum() {
    let (mut nodes, mut others) = prepare(4, 3, &[]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let mut new = others.remove(0);
    new.settings[0] = nodes.node(1).settings[0].clone();
    let config = nodes.root().join("controller.properties");
    let (address, dir) = (new.controller_address(), new.data_dir.display());
    let properties =
        format!("node.id=4\nlog.dirs={dir}\ncontroller.listener.names=CONTROLLER\nlisteners=CONTROLLER://{address}\n");
    std::fs::write(&config, properties).unwrap();
    start(&mut nodes, new);
    nodes.wait_until("node 4 is ready", async |nodes| nodes.nodes[&4].http_get("/restartz")).await;
    until_quorum(&mut nodes, &[1, 2, 3], &[4]).await;

    let add = format!("kafka-metadata-quorum --command-config {} add-controller", config.display());
    // Both changes also work through the controller listener of a node that is not the active controller.
    let follower = nodes.controller().await % 3 + 1;
    let listener = nodes.node(follower).controller_address();
    let directory_id = nodes.node(follower).quorum().await.unwrap().observers[0].replica_directory_id;
    let remove = format!("kafka-metadata-quorum remove-controller -i 4 --controller-directory-id={directory_id}");
    for (command_line, voters, observers) in [(&add, &[1, 2, 3, 4][..], &[][..]), (&remove, &[1, 2, 3], &[4])] {
        let output = run_through(["--bootstrap-controller", &listener], command_line);
        assert_eq!(output.code, Some(0), "{command_line}: {output:?}");
        until_quorum(&mut nodes, voters, observers).await;
    }

    assert!(run_ok(&nodes, &add).ends_with(&format!("and endpoints: CONTROLLER://{address}\n")));
    until_quorum(&mut nodes, &[1, 2, 3, 4], &[]).await;
    run_failing(&nodes, &add, "DuplicateVoterException");
    assert!(run_ok(&nodes, "doctor --read-only").contains("the quorum has 4 voters"));

    let quorum = nodes.node(1).quorum().await.unwrap();
    let leader = quorum.current_voters.iter().find(|voter| voter.replica_id == quorum.leader_id).unwrap();
    let (id, directory_id) = (leader.replica_id, leader.replica_directory_id);
    run_failing(
        &nodes,
        &format!("kafka-metadata-quorum remove-controller -i 9 --controller-directory-id={directory_id}"),
        "VoterNotFoundException",
    );
    run_ok(
        &nodes,
        &format!("kafka-metadata-quorum remove-controller -i {id} --controller-directory-id={directory_id}"),
    );
    let voters: Vec<i32> = (1..=4).filter(|other| *other != id).collect();
    until_quorum(&mut nodes, &voters, &[id]).await;
    assert_ne!(nodes.controller().await, id, "the removed voter has handed over");

    // The metadata log now overrides the list, which still names the removed voter.
    nodes.kill_all();
    nodes.start_all();
    for id in 1..=4 {
        nodes.wait_until("the node is ready", async |nodes| nodes.nodes[&id].http_get("/restartz")).await;
    }
    until_quorum(&mut nodes, &voters, &[id]).await;
}
