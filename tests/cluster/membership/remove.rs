//! `ottla cluster remove`, and the cordon that keeps replicas off a broker.

use fastrand::Rng;
use test_support::supervisor::Supervisor;

use super::{await_exit, prepare, run, run_failing, run_ok, start, until_logged, until_quorum, until_replicas};
use crate::acked_record_checks::check_acknowledged;
use crate::load::Load;
use crate::node_authentication::SECRET;
use crate::test_cluster::create_topic;
use crate::workload::{BUSY_TOPIC, SETTINGS, Workload};

const TOPIC: &str = "orders";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_grow_to_five_and_back_with_controller_failovers_in_the_middle() {
    let (mut nodes, joiners) = prepare(5, 3, &[&SETTINGS[..], &[SECRET]].concat());
    nodes.start_all();
    let mut workload = Workload::start(&mut nodes, Rng::with_seed(1)).await;
    let restart_controller = async |nodes: &mut Supervisor| {
        let controller = nodes.controller().await;
        if let Some(node) = nodes.nodes.get_mut(&controller) {
            node.kill();
            node.start();
        }
    };

    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    until_logged(&mut nodes, "node joined the metadata quorum").await;
    restart_controller(&mut nodes).await;
    until_quorum(&mut nodes, &[1, 2, 3, 4, 5], &[]).await;
    until_logged(&mut nodes, "the new brokers have their share").await;
    until_replicas(&mut nodes, BUSY_TOPIC, |replicas| replicas.concat().iter().any(|id| *id > 3)).await;
    workload.await_progress(&mut nodes).await;

    let mut removed = nodes.nodes.split_off(&4);
    run_ok(&nodes, "cluster remove 4,5 --no-wait");
    restart_controller(&mut nodes).await;
    // The command is rightly refused until the new controller has heard from a majority of the remaining voters.
    let remove = async |nodes: &Supervisor| {
        let output = run(nodes, "cluster remove 4-9 --if-present");
        if output.stderr.contains("would have no majority") { Err(output.stderr) } else { Ok(output) }
    };
    let output = nodes.wait_until("the remaining voters are up", remove).await;
    assert_eq!(output.code, Some(0), "{output:?}");
    removed.values_mut().for_each(await_exit);
    until_quorum(&mut nodes, &[1, 2, 3], &[]).await;

    nodes.node(2).kill();
    workload.await_progress(&mut nodes).await;
    nodes.node(2).start();
    workload.finish(&mut nodes).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn active_controller_and_dead_voter_are_replaced_by_observers() {
    let (mut nodes, mut joiners) = prepare(5, 3, &["ottla.auto.balance.enable=false"]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 2, 3).await;
    let mut load = Load::start(&cluster, TOPIC, 2).await;
    let (mut fifth, controller) = (joiners.pop().unwrap(), nodes.controller().await);
    start(&mut nodes, joiners.remove(0));
    until_quorum(&mut nodes, &[1, 2, 3], &[4]).await;
    nodes.wait_until("node 4 is ready", async |nodes| nodes.nodes[&4].http_get("/restartz")).await;

    let mut removed = nodes.nodes.remove(&controller).unwrap();
    run_ok(&nodes, &format!("cluster remove {controller}"));
    await_exit(&mut removed);
    let mut voters: Vec<i32> = nodes.nodes.keys().copied().collect();
    until_quorum(&mut nodes, &voters, &[]).await;
    load.await_progress().await;

    fifth.settings.push(format!("ottla.join={}", nodes.node(4).client_address()));
    start(&mut nodes, fifth);
    nodes.wait_until("node 5 is ready", async |nodes| nodes.nodes[&5].http_get("/restartz")).await;
    let mut dead = nodes.nodes.remove(&voters.remove(0)).unwrap();
    dead.kill();
    nodes
        .wait_until("a restart is unsafe", async |nodes| {
            nodes.nodes[&5].http_get("/restartz").err().ok_or(String::new())
        })
        .await;
    run_ok(&nodes, &format!("cluster remove {}", dead.id));
    voters.push(5);
    until_quorum(&mut nodes, &voters, &[]).await;
    dead.start();
    assert!(!dead.wait().success() && dead.log().contains("was removed from the cluster"), "{}", dead.log());

    // The remaining listed node restarts with a list whose other nodes are gone.
    nodes.kill_all();
    nodes.start_all();
    nodes.wait_until_healthy().await;
    load.await_progress().await;
    let outcomes = load.stop().await;
    check_acknowledged(&nodes.client().await, TOPIC, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctors_remedy_removes_a_dead_node_of_three() {
    let (mut nodes, _) = prepare(3, 3, &[]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, TOPIC, 3, 3).await;
    nodes.nodes.remove(&3).unwrap().kill();
    let remedy = "cluster remove 3 --lower-replication-factor";
    nodes
        .wait_until("doctor names the remedy", async |nodes| {
            let report = format!("{:?}", run(nodes, "doctor -o json"));
            report.contains(&format!("`ottla {remedy}`")).then_some(()).ok_or(report)
        })
        .await;
    run_ok(&nodes, remedy);
    until_replicas(&mut nodes, TOPIC, |replicas| replicas.iter().all(|ids| ids.len() == 2 && !ids.contains(&3))).await;
    assert!(!run_ok(&nodes, "cluster").contains("fenced"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_removals_are_refused_and_a_stalled_one_can_be_cancelled() {
    let (mut nodes, joiners) = prepare(4, 3, &["ottla.auto.balance.enable=false"]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    create_topic(&nodes.client().await, TOPIC, 3, 3).await;
    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    nodes.wait_until("node 4 is ready", async |nodes| nodes.nodes[&4].http_get("/restartz")).await;
    run_failing(&nodes, "cluster remove 9", "There is no node 9");
    run_failing(&nodes, "cluster remove 1-4 --lower-replication-factor", "No broker would remain");
    run_failing(&nodes, "cluster remove 3 --cancel", "Node 3 is not being removed");

    run_ok(&nodes, "kafka-topics --create --topic sole --replica-assignment 4");
    nodes.node(4).kill();
    nodes
        .wait_until("node 4 is fenced", async |nodes| {
            run_ok(nodes, "cluster").contains("fenced").then_some(()).ok_or(String::new())
        })
        .await;
    run_failing(&nodes, "cluster remove 4", "Partition sole-0 is offline");

    // The only broker that could take node 3's replicas is down, so this removal never finishes.
    run_failing(&nodes, "cluster remove 3 --stall-timeout 1s", "needs 3 brokers, but only 2 would be available");
    run_failing(&nodes, "cluster remove 2", "only 2 broker(s) would remain");
    let placed = run(&nodes, "kafka-topics --create --topic late --replica-assignment 3");
    assert!(format!("{placed:?}").contains("it is being removed"), "{placed:?}");
    run_ok(&nodes, "cluster remove 3 --cancel");
    nodes.node(4).start();
    nodes.wait_until("node 4 is ready", async |nodes| nodes.nodes[&4].http_get("/restartz")).await;
    until_quorum(&mut nodes, &[1, 2, 3], &[4]).await;

    run_ok(&nodes, "kafka-configs --alter --broker 4 --add-config cordoned.log.dirs=*");
    run_ok(&nodes, "topic create spread --partitions 8 --replication-factor 2");
    run_ok(&nodes, "cluster balance --execute");
    until_replicas(&mut nodes, "spread", |replicas| !replicas.concat().contains(&4)).await;
}
