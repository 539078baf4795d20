//! `--join`: a standalone node grows into a cluster.

use rustix::process::Signal;
use test_support::backup::run_with_input;
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::supervisor::Supervisor;

use super::{
    await_exit, creates_topic, prepare, run_failing, run_ok, start, until_logged, until_node_logged, until_quorum,
    until_ready, until_replicas,
};
use crate::acked_record_checks::check_acknowledged;
use crate::load::Load;
use crate::test_cluster::create_topic;

const TOPIC: &str = "orders";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_grows_to_three_and_back_with_kills_in_the_middle() {
    let (mut nodes, joiners) = prepare(3, 1, &["ottla.rejoin.after.removal=true"]);
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let cluster = nodes.client().await;
    create_topic(&cluster, TOPIC, 3, -1).await;
    create_topic(&cluster, "explicit", 3, 1).await;
    let mut load = Load::start(&cluster, TOPIC, 3).await;

    for node in joiners {
        start(&mut nodes, node);
        until_logged(&mut nodes, "node joined the metadata quorum").await;
        load.await_progress().await;
    }
    until_logged(&mut nodes, "adding replicas to the topics that use the default").await;
    nodes.node(1).kill();
    nodes.node(1).start();
    until_quorum(&mut nodes, &[1, 2, 3], &[]).await;
    let leads_one_each = |replicas: &[Vec<i32>]| (1..=3).all(|id| replicas.iter().any(|replicas| replicas[0] == id));
    until_replicas(&mut nodes, TOPIC, |replicas| replicas.iter().all(|replicas| replicas.len() == 3)).await;
    until_replicas(&mut nodes, "explicit", |replicas| replicas.concat().len() == 3 && leads_one_each(replicas)).await;
    assert!(
        run_ok(&nodes, "doctor --read-only").contains("ottla topic alter"),
        "doctor names the explicit topic's remedy"
    );

    // The first node is no more important than the others, and they find each other after a full restart.
    nodes.node(1).kill();
    load.await_progress().await;
    [2, 3].into_iter().for_each(|id| nodes.node(id).kill());
    nodes.node(3).settings.push("ottla.join=".to_owned());
    [2, 3].into_iter().for_each(|id| nodes.node(id).start());
    load.await_progress().await;
    nodes.node(3).settings.pop();
    nodes.node(1).start();
    nodes.wait_until_healthy().await;

    run_failing(&nodes, "cluster remove 3", "has replication factor 3, but only 2 broker(s) would remain");
    run_ok(&nodes, "cluster remove 2-3 --lower-replication-factor");
    until_quorum(&mut nodes, &[1], &[]).await;
    load.await_progress().await;
    for id in [2, 3] {
        let is_idle = async |nodes: &test_support::supervisor::Supervisor| match nodes.nodes[&id].http_get("/readyz") {
            Err(reason) if reason.contains("removed") => nodes.nodes[&id].http_get("/livez"),
            other => Err(format!("{other:?}")),
        };
        nodes.wait_until("the removed node is idle", is_idle).await;
        nodes.node(id).stop();
    }
    [2, 3].into_iter().for_each(|id| nodes.node(id).start());
    until_quorum(&mut nodes, &[1, 2, 3], &[]).await;
    until_replicas(&mut nodes, TOPIC, |replicas| replicas.iter().all(|replicas| replicas.len() == 3)).await;
    check_acknowledged(&cluster, TOPIC, &load.stop().await).await;
    assert_eq!(nodes.restarts, 0, "no node exits on its own");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_requires_the_cluster_secret_and_an_empty_directory() {
    let (mut nodes, mut joiners) = prepare(2, 1, &[]);
    nodes.node(1).settings.push("ottla.cluster.secret=right".to_owned());
    nodes.start_all();
    nodes.wait_until_healthy().await;
    let mut joiner = joiners.remove(0);
    for secret in ["", "wrong"] {
        joiner.settings.push(format!("ottla.cluster.secret={secret}"));
        joiner.start();
        assert!(
            !joiner.wait().success() && joiner.log().contains("set the same ottla.cluster.secret"),
            "{}",
            joiner.log()
        );
    }
    assert!(
        !nodes.node(1).log().contains("restarting as a member"),
        "a refused node does not disturb the standalone one"
    );

    // The controller listener works as the address to join too.
    joiner.settings.extend([
        "ottla.cluster.secret=right".to_owned(),
        format!("ottla.join={}", nodes.node(1).controller_address()),
    ]);
    start(&mut nodes, joiner);
    until_quorum(&mut nodes, &[1], &[2]).await;
    nodes.wait_until("the node is ready", async |nodes| nodes.nodes[&2].http_get("/readyz")).await;
    let mut joiner = nodes.nodes.remove(&2).unwrap();
    run_ok(&nodes, "cluster remove 2");
    await_exit(&mut joiner);
    joiner.start();
    assert!(
        !joiner.wait().success() && joiner.log().contains("start it with an empty data directory"),
        "{}",
        joiner.log()
    );

    std::fs::remove_dir_all(&joiner.data_dir).unwrap();
    joiner.settings.push("ottla.join=".to_owned());
    start(&mut nodes, joiner);
    nodes.wait_until("the node serves standalone", async |nodes| nodes.nodes[&2].http_get("/readyz")).await;
    let mut joiner = nodes.nodes.remove(&2).unwrap();
    joiner.stop();
    joiner.settings.pop();
    joiner.start();
    assert!(!joiner.wait().success() && joiner.log().contains("belongs to a standalone node"), "{}", joiner.log());
    until_quorum(&mut nodes, &[1], &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_first_node_is_not_safe_to_restart_until_the_new_ones_have_its_records() {
    let (mut nodes, joiners) = prepare(3, 1, &[]);
    nodes.start_all();
    until_ready(&mut nodes, 1).await;
    let mut produce = ottla();
    produce.args(["produce", "grown", "-b", &nodes.nodes[&1].client_address()]);
    let records = format!("{}\n", "x".repeat(1000)).repeat(20_000);
    assert!(run_to_completion(produce, records).status.success());
    run_ok(&nodes, "config set --topic grown leader.replication.throttled.replicas=*");
    run_ok(&nodes, "config set --broker 1 leader.replication.throttled.rate=1");
    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    for id in [2, 3] {
        until_ready(&mut nodes, id).await;
    }
    // A rolling update asks from this moment on, which is before the copying starts.
    let is_copying = async |nodes: &Supervisor| {
        assert!(nodes.nodes[&1].http_get("/restartz").is_err());
        nodes.nodes[&1].log().contains("adding replicas to the topics").then_some(()).ok_or(String::new())
    };
    nodes.wait_until("the copying starts", is_copying).await;
    assert!(nodes.nodes[&1].http_get("/restartz").is_err());
    run_ok(&nodes, "config unset --broker 1 leader.replication.throttled.rate");
    nodes.wait_until("node 1 is safe to restart", async |nodes| nodes.nodes[&1].http_get("/restartz")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_once_the_first_one_can_write_to_its_disk_again() {
    let (mut nodes, joiners) = prepare(2, 1, &[]);
    nodes.start_all();
    until_ready(&mut nodes, 1).await;
    let obstacle = nodes.nodes[&1].data_dir.join("ottla-joined");
    std::fs::create_dir(&obstacle).unwrap();
    joiners.into_iter().for_each(|node| start(&mut nodes, node));
    until_logged(&mut nodes, "another node cannot join until the data directory is writable").await;
    std::fs::remove_dir(obstacle).unwrap();
    until_ready(&mut nodes, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_was_replaced_while_unreachable_joins_again_once_its_replacement_is_gone() {
    let (mut nodes, mut others) = prepare(5, 3, &[]);
    let (mut replacement, original) = (others.pop().unwrap(), others.pop().unwrap());
    nodes.start_all();
    nodes.wait_until_healthy().await;
    start(&mut nodes, original);
    until_ready(&mut nodes, 4).await;

    nodes.node(4).signal(Signal::STOP);
    replacement.id = 4;
    replacement.start();
    until_logged(&mut nodes, "node joined the metadata quorum node=4 generation=1").await;
    replacement.kill();
    assert!(creates_topic(&nodes.node(1).client_address(), "later").await);
    nodes.node(4).signal(Signal::CONT);

    until_logged(&mut nodes, "node joined the metadata quorum node=4 generation=2").await;
    until_ready(&mut nodes, 4).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_node_that_returns_does_not_reuse_the_offsets_of_its_replacement() {
    let (mut nodes, mut others) = prepare(5, 3, &[]);
    let (mut replacement, original) = (others.pop().unwrap(), others.pop().unwrap());
    replacement.id = 4;
    nodes.start_all();
    nodes.wait_until_healthy().await;
    start(&mut nodes, original);
    until_ready(&mut nodes, 4).await;
    let address = nodes.node(1).client_address();
    let produce = |records: &str| run_with_input(&address, "produce only", records);
    let swap = async |nodes: &mut Supervisor, next| {
        let mut previous = nodes.nodes.remove(&4).unwrap();
        previous.stop();
        start(nodes, next);
        until_ready(nodes, 4).await;
        previous
    };
    run_ok(&nodes, "kafka-topics --create --topic only --replica-assignment 4");
    produce("given up\n");

    let original = swap(&mut nodes, replacement).await;
    run_ok(&nodes, "kafka-leader-election --election-type unclean --topic only --partition 0");
    produce("first\nsecond\n");
    let replacement = swap(&mut nodes, original).await;
    until_node_logged(&mut nodes, 4, "in-sync brokers [4] have lost their data").await;

    swap(&mut nodes, replacement).await;
    until_replicas(&mut nodes, "only", |_| true).await;
    assert_eq!(run_ok(&nodes, "consume only --from-beginning --exit-at-end"), "first\nsecond\n");
}
