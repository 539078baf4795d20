//! The procedures of docs/troubleshooting.md that concern the metadata quorum, carried out with the commands that the page gives.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use protocol::messages::MetadataRequest;
use protocol::records::batches;
use rustix::process::Signal;
use test_support::backup;
use test_support::binary_under_test::{ottla_path, run_to_completion};
use test_support::supervisor::{Node, Supervisor, request};

pub(crate) const METADATA_DIR: &str = "ottla-metadata";

pub(crate) fn run(args: &[&str], input: &str) -> Output {
    let mut command = Command::new(ottla_path());
    command.args(args);
    run_to_completion(command, input)
}

pub(crate) fn ottla(args: &[&str], input: &str) -> String {
    let output = run(args, input);
    assert!(output.status.success(), "ottla {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn recover(node: &Node, flags: &[&str]) -> String {
    ottla(&[&["cluster", "recover", node.data_dir.to_str().unwrap()], flags].concat(), "")
}

pub(crate) fn records(range: std::ops::Range<u32>) -> String {
    range.map(|number| format!("{number}\n")).collect()
}

pub(crate) fn produce(node: &Node, topic: &str, lines: &str) {
    ottla(&["produce", topic, "--acks", "all", "-b", &node.client_address()], lines);
}

/// Creates a topic with one partition and the records 0 to 99.
pub(crate) fn create_topic_with_records(node: &Node, topic: &str) {
    ottla(&["topic", "create", topic, "--partitions", "1", "-b", &node.client_address()], "");
    produce(node, topic, &records(0..100));
}

pub(crate) fn consume(node: &Node, topic: &str) -> String {
    let newest_first = ottla(&["consume", topic, "--newest", "1000", "-b", &node.client_address()], "");
    newest_first.lines().rev().map(|line| format!("{line}\n")).collect()
}

pub(crate) fn copy(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Copies the directory of a running node at one moment, as a volume snapshot does.
fn back_up(cluster: &mut Supervisor, id: i32) -> PathBuf {
    let backup = cluster.root().join(format!("backup-{id}"));
    cluster.node(id).signal(Signal::STOP);
    copy(&cluster.node(id).data_dir, &backup);
    cluster.node(id).signal(Signal::CONT);
    backup
}

pub(crate) async fn start_healthy(count: i32) -> Supervisor {
    let mut cluster = Supervisor::new(count, Path::new(ottla_path()), &[]);
    cluster.start_all();
    cluster.wait_until_healthy().await;
    create_topic_with_records(cluster.node(1), "first");
    cluster
}

pub(crate) async fn until_ready(cluster: &mut Supervisor, id: i32) {
    cluster.wait_until("the node is ready", async |cluster| cluster.nodes[&id].http_get("/readyz")).await;
}

/// Waits until the other two nodes no longer send clients to the node that is down.
pub(crate) async fn until_fenced(cluster: &mut Supervisor, down: i32) {
    let is_replaced = async |cluster: &Supervisor| {
        for node in cluster.nodes.values().filter(|node| node.id != down) {
            let metadata = request(&node.client_address(), &MetadataRequest::default()).await?;
            if metadata.controller_id == down || metadata.brokers.iter().any(|broker| broker.node_id == down) {
                return Err(format!("node {} still names node {down}", node.id));
            }
        }
        Ok(())
    };
    cluster.wait_until("the node is fenced", is_replaced).await;
}

async fn until_waiting(cluster: &mut Supervisor, id: i32, reason: &str) {
    let reports_reason = async |cluster: &Supervisor| match cluster.nodes[&id].http_get("/readyz") {
        Ok(_) => panic!("node {id} is ready"),
        Err(text) if text.contains(reason) => Ok(()),
        Err(text) => Err(text),
    };
    cluster.wait_until("the node says why it waits", reports_reason).await;
}

pub(crate) fn assert_exits_with(node: &mut Node, reason: &str) {
    node.start();
    assert_eq!(node.wait().code(), Some(1));
    assert!(node.log().lines().any(|line| line.contains("ERROR") && line.contains(reason)), "{}", node.log());
}

pub(crate) async fn assert_all_records_readable(cluster: &mut Supervisor, topics: &[&str]) {
    cluster.wait_until_healthy().await;
    for (node, topic) in cluster.nodes.values().flat_map(|node| topics.iter().map(move |topic| (node, topic))) {
        assert_eq!(consume(node, topic), records(0..100), "{topic} through node {}", node.id);
    }
}

/// Flips one bit of the metadata entry that created a topic.
pub(crate) fn damage_metadata(node: &Node, topic: &str) -> (PathBuf, Vec<u8>) {
    let path = node.data_dir.join(METADATA_DIR).join("wal-00000000000000000000.log");
    let mut content = fs::read(&path).unwrap();
    let position = content.windows(topic.len()).position(|bytes| bytes == topic.as_bytes()).unwrap();
    content[position] ^= 1;
    fs::write(&path, &content).unwrap();
    (path, content)
}

#[tokio::test]
async fn restored_controller_rejoins_and_catches_up() {
    let mut cluster = start_healthy(3).await;
    let id = cluster.controller().await;
    let backup = back_up(&mut cluster, id);
    cluster.wait_until_healthy().await;
    create_topic_with_records(cluster.node(id), "second");
    cluster.node(id).stop();
    until_fenced(&mut cluster, id).await;
    create_topic_with_records(cluster.node(id % 3 + 1), "third");
    copy(&backup, &cluster.node(id).data_dir);
    cluster.node(id).start();
    until_ready(&mut cluster, id).await;
    assert!(cluster.node(id).log().contains("rejoining the metadata quorum as a learner"));
    // The restored node reports ready only once it is a voter again, so the cluster can lose another node right away.
    cluster.node(id % 3 + 1).kill();
    until_fenced(&mut cluster, id % 3 + 1).await;
    ottla(&["topic", "create", "fourth", "--replication-factor", "2", "-b", &cluster.node(id).client_address()], "");
    cluster.node(id % 3 + 1).start();
    assert_all_records_readable(&mut cluster, &["first", "second", "third"]).await;
}

#[tokio::test]
async fn restored_and_lagging_nodes_wait_for_up_to_date_voter() {
    let mut cluster = start_healthy(3).await;
    cluster.node(3).stop();
    until_fenced(&mut cluster, 3).await;
    let backup = back_up(&mut cluster, 1);
    create_topic_with_records(cluster.node(2), "second");
    cluster.node(1).kill();
    cluster.node(2).kill();
    copy(&backup, &cluster.node(1).data_dir);
    cluster.node(1).start();
    cluster.node(3).start();
    until_waiting(&mut cluster, 1, "does not vote until every voter is running").await;
    cluster.node(2).start();
    assert_all_records_readable(&mut cluster, &["first", "second"]).await;
}

#[tokio::test]
async fn backups_taken_at_different_times_restore_newest_data() {
    let (mut cluster, mut backups) = (start_healthy(3).await, Vec::new());
    for (id, topic) in [(2, "second"), (3, "third"), (1, "fourth")] {
        create_topic_with_records(cluster.node(id), topic);
        backups.push((id, back_up(&mut cluster, id)));
        cluster.wait_until_healthy().await;
    }
    cluster.stop_all();
    backups.iter().for_each(|(id, backup)| copy(backup, &cluster.node(*id).data_dir));
    cluster.start_all();
    assert_all_records_readable(&mut cluster, &["first", "second", "third", "fourth"]).await;
}

#[tokio::test]
async fn a_damaged_or_missing_metadata_log_is_fetched_again() {
    let mut cluster = start_healthy(3).await;
    cluster.node(2).stop();
    let (_, damaged) = damage_metadata(cluster.node(2), "first");
    cluster.node(2).start();
    assert_all_records_readable(&mut cluster, &["first"]).await;
    let kept = cluster.node(2).data_dir.join(METADATA_DIR).join("set-aside-1/wal-00000000000000000000.log");
    assert_eq!(fs::read(kept).unwrap(), damaged);

    cluster.node(3).stop();
    fs::remove_dir_all(cluster.node(3).data_dir.join(METADATA_DIR)).unwrap();
    cluster.node(3).start();
    assert_all_records_readable(&mut cluster, &["first"]).await;
}

#[tokio::test]
async fn single_node_rejects_damaged_metadata_log_until_recovered() {
    let mut cluster = start_healthy(1).await;
    ["second", "third"].into_iter().for_each(|topic| create_topic_with_records(cluster.node(1), topic));
    cluster.node(1).stop();
    let (path, damaged) = damage_metadata(cluster.node(1), "second");
    assert_exits_with(cluster.node(1), "ottla cluster recover");
    let plan = recover(cluster.node(1), &[]);
    assert!(plan.contains("unreadable metadata entries (1)") && plan.contains("second-0"), "{plan}");
    assert_eq!(fs::read(path).unwrap(), damaged);
    recover(cluster.node(1), &["--execute"]);
    cluster.node(1).start();
    assert_all_records_readable(&mut cluster, &["first", "third"]).await;
}

#[tokio::test]
async fn the_survivor_of_three_nodes_is_recovered_and_the_cluster_grows_back() {
    let mut cluster = start_healthy(3).await;
    let rejection = run(&["cluster", "recover", cluster.node(1).data_dir.to_str().unwrap(), "--execute"], "");
    assert!(String::from_utf8_lossy(&rejection.stderr).contains("in use"), "{rejection:?}");
    cluster.kill_all();
    fs::remove_dir_all(&cluster.node(2).data_dir).unwrap();
    cluster.node(1).start();
    until_waiting(&mut cluster, 1, "ottla cluster recover").await;
    cluster.node(1).stop();

    let plan: serde_json::Value = serde_json::from_str(&recover(cluster.node(1), &["-o", "json"])).unwrap();
    assert_eq!(
        (&plan["fenced_nodes"], &plan["partitions"][0]["end_offset"]),
        (&serde_json::json!([2, 3]), &100.into())
    );
    recover(cluster.node(1), &["--execute"]);
    cluster.node(1).start();
    until_ready(&mut cluster, 1).await;
    assert_eq!(consume(cluster.node(1), "first"), records(0..100));
    produce(cluster.node(1), "first", &records(100..110));

    assert_exits_with(cluster.node(3), "this node is fenced");
    fs::rename(cluster.node(3).data_dir.join(METADATA_DIR), cluster.root().join("fenced-metadata")).unwrap();
    cluster.node(2).start();
    cluster.node(3).start();
    cluster.wait_until_healthy().await;
    cluster.node(1).kill();
    until_fenced(&mut cluster, 1).await;
    assert_eq!(consume(cluster.node(2), "first"), records(0..110));
}

#[tokio::test]
async fn records_that_a_recovered_node_knows_nothing_of_are_kept() {
    let mut cluster = start_healthy(3).await;
    let bootstrap = cluster.node(3).client_address();
    let tool = |line: &str| ottla(&line.split(' ').chain(["--bootstrap-server", &bootstrap]).collect::<Vec<_>>(), "");
    tool("kafka-topics --create --topic moved --replica-assignment 2");
    produce(cluster.node(1), "moved", &records(0..100));
    cluster.node(1).stop();
    until_fenced(&mut cluster, 1).await;
    let plan = cluster.root().join("plan.json");
    fs::write(&plan, r#"{"version":1,"partitions":[{"topic":"moved","partition":0,"replicas":[3]}]}"#).unwrap();
    tool(&format!("kafka-reassign-partitions --execute --reassignment-json-file {}", plan.display()));
    let has_moved = async |cluster: &Supervisor| match cluster.nodes[&2].data_dir.join("moved-0").exists() {
        true => Err("node 2 still has it".to_owned()),
        false => Ok(()),
    };
    cluster.wait_until("the partition has moved", has_moved).await;
    // No checkpoint shows that this record is committed.
    produce(cluster.node(3), "first", "unknown to node 1\n");
    cluster.kill_all();

    recover(cluster.node(1), &["--execute"]);
    [2, 3].into_iter().for_each(|id| fs::remove_dir_all(cluster.node(id).data_dir.join(METADATA_DIR)).unwrap());
    cluster.start_all();
    cluster.wait_until_healthy().await;
    for (id, prefix, suffix) in [(2, "first-0", "-truncated"), (3, "first-0", "-truncated"), (3, "moved-0", "-stray")] {
        let entries = fs::read_dir(&cluster.node(id).data_dir).unwrap();
        let names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        assert!(names.iter().any(|name| name.starts_with(prefix) && name.ends_with(suffix)), "node {id}: {names:?}");
    }
}

#[tokio::test]
async fn records_of_an_abandoned_recovery_do_not_pass_for_those_of_the_next() {
    let mut cluster = start_healthy(3).await;
    cluster.kill_all();
    for (id, lines) in [(1, "abandoned\n"), (2, "100\n")] {
        recover(cluster.node(id), &["--execute"]);
        cluster.node(id).start();
        until_ready(&mut cluster, id).await;
        produce(cluster.node(id), "first", lines);
        cluster.node(id).stop();
    }
    [1, 3].into_iter().for_each(|id| fs::remove_dir_all(cluster.node(id).data_dir.join(METADATA_DIR)).unwrap());
    cluster.start_all();
    cluster.wait_until_healthy().await;
    assert_eq!(consume(cluster.node(2), "first"), records(0..101));
    let segment = fs::read(cluster.node(1).data_dir.join("first-0/00000000000000000000.log")).unwrap();
    assert!(!String::from_utf8_lossy(&segment).contains("abandoned"));
}

#[tokio::test]
async fn recovery_whose_clock_is_behind_keeps_the_logs_of_an_earlier_one_usable() {
    let mut cluster = start_healthy(3).await;
    let address = cluster.node(3).client_address();
    backup::run(&address, "kafka-topics --create --topic solo --replica-assignment 3");
    cluster.wait_until_healthy().await;
    backup::wait_until("node 1 knows the topic", || {
        backup::run(&cluster.node(1).client_address(), "topic list").contains("solo")
    });
    cluster.kill_all();
    // Node 1 takes over last, but with the earlier time.
    [1, 3].into_iter().for_each(|id| drop(recover(cluster.node(id), &["--execute"])));
    cluster.node(3).start();
    until_ready(&mut cluster, 3).await;
    produce(cluster.node(3), "solo", "0\n");
    cluster.node(3).stop();
    [2, 3].into_iter().for_each(|id| fs::remove_dir_all(cluster.node(id).data_dir.join(METADATA_DIR)).unwrap());
    cluster.start_all();
    cluster.wait_until_healthy().await;
    produce(cluster.node(1), "solo", "1\n");
    let segment = fs::read(cluster.node(3).data_dir.join("solo-0/00000000000000000000.log")).unwrap();
    let epochs: Vec<_> = batches(&segment).map(|batch| batch.unwrap().partition_leader_epoch()).collect();
    assert!(matches!(epochs[..], [first, second] if first < second), "{epochs:?}");
    assert_eq!(consume(cluster.node(1), "solo"), records(0..2));
}

#[tokio::test]
async fn partition_that_is_added_again_after_a_recovery_does_not_pass_for_its_predecessor() {
    let mut cluster = start_healthy(3).await;
    let older_copy = back_up(&mut cluster, 2);
    let add_partition = |node: &Node, lines: &str| {
        let line = "kafka-topics --alter --topic first --partitions 2 --replica-assignment 1:2:3,2:1:3";
        backup::run(&node.client_address(), line);
        backup::run_with_input(&node.client_address(), "produce first -p 1", lines);
    };
    let segment = |node: &Node| fs::read(node.data_dir.join("first-1/00000000000000000000.log")).unwrap_or_default();
    add_partition(cluster.node(2), "abandoned\n");
    backup::wait_until("node 1 has the record", || !segment(cluster.node(1)).is_empty());
    cluster.kill_all();
    copy(&older_copy, &cluster.node(2).data_dir);
    recover(cluster.node(2), &["--execute"]);
    fs::remove_dir_all(&cluster.node(3).data_dir).unwrap();
    [2, 3].into_iter().for_each(|id| cluster.node(id).start());
    until_ready(&mut cluster, 3).await;
    add_partition(cluster.node(2), "acknowledged\n");
    fs::remove_dir_all(cluster.node(1).data_dir.join(METADATA_DIR)).unwrap();
    cluster.node(1).start();
    cluster.wait_until_healthy().await;
    assert_eq!(segment(cluster.node(1)), segment(cluster.node(2)));
    assert!(String::from_utf8_lossy(&segment(cluster.node(1))).contains("acknowledged"));
}

#[tokio::test]
async fn a_mistaken_recovery_does_not_fence_a_working_majority() {
    let mut cluster = start_healthy(3).await;
    cluster.node(1).stop();
    until_fenced(&mut cluster, 1).await;
    produce(cluster.node(2), "first", &records(100..110));
    fs::write(cluster.node(1).data_dir.join("first-0/00000000000000000000.log.deleted"), "expired").unwrap();
    let plan = recover(cluster.node(1), &["--execute"]);
    assert!(!plan.contains("damaged"), "a deleted segment is no damage: {plan}");

    assert_exits_with(cluster.node(1), "the cluster still works");
    produce(cluster.node(3), "first", &records(110..120));
    fs::rename(cluster.node(1).data_dir.join(METADATA_DIR), cluster.root().join("recovered-metadata")).unwrap();
    cluster.node(1).start();
    cluster.wait_until_healthy().await;
    assert_eq!(consume(cluster.node(1), "first"), records(0..120));
    assert_eq!(cluster.restarts, 0);
}

#[tokio::test]
async fn a_restore_drill_never_touches_the_original_cluster() {
    let mut original = start_healthy(3).await;
    let id = original.controller().await;
    let backups: Vec<PathBuf> = (1..=3).map(|id| back_up(&mut original, id)).collect();
    original.wait_until_healthy().await;
    let log_mentions = |cluster: &Supervisor, host: &str| cluster.nodes.values().any(|node| node.log().contains(host));

    // A node restored from a backup must refuse to start with the original cluster's voter list, because the original
    // node is still running there.
    let mut drill = Supervisor::new(3, Path::new(ottla_path()), &[]);
    (1..=3).for_each(|id| copy(&backups[id as usize - 1], &drill.node(id).data_dir));
    let list: Vec<String> = original.nodes.values().map(Node::controller_address).collect();
    let own_settings = std::mem::replace(
        &mut drill.node(id).settings,
        vec![format!("controller.quorum.bootstrap.servers={}", list.join(","))],
    );
    assert_exits_with(drill.node(id), "has a copy of its data directory");
    drill.node(id).settings = own_settings;

    // With the new cluster's voter list, one restored node waits for a quorum, and three restored nodes form a separate
    // cluster.
    drill.node(id).start();
    until_waiting(&mut drill, id, "ottla cluster recover").await;
    (1..=3).filter(|other| *other != id).for_each(|other| drill.node(other).start());
    assert_all_records_readable(&mut drill, &["first"]).await;
    ottla(&["topic", "delete", "first", "-b", &drill.node(1).client_address()], "");
    drill.stop_all();

    // A single restored node serves clients after `ottla cluster recover`, without a voter list.
    copy(&backups[0], &drill.node(1).data_dir);
    recover(drill.node(1), &["--execute"]);
    drill.node(1).settings.clear();
    drill.node(1).start();
    until_ready(&mut drill, 1).await;
    assert_eq!(consume(drill.node(1), "first"), records(0..100));
    produce(drill.node(1), "first", &records(100..110));
    ottla(&["topic", "delete", "first", "-b", &drill.node(1).client_address()], "");

    let other = id % 3 + 1;
    assert!(!log_mentions(&original, &drill.node(other).controller_address()));
    assert_all_records_readable(&mut original, &["first"]).await;
    assert_eq!(original.restarts, 0);
}

#[tokio::test]
async fn live_backup_with_checkpoints_ahead_of_log_is_recovered() {
    let mut cluster = start_healthy(1).await;
    let early = cluster.root().join("early");
    copy(&cluster.node(1).data_dir.join("first-0"), &early);
    produce(cluster.node(1), "first", &records(100..200));
    cluster.node(1).stop();
    copy(&early, &cluster.node(1).data_dir.join("first-0"));
    let plan = recover(cluster.node(1), &["--execute"]);
    assert!(plan.contains("offsets 100 to 199 are not in this directory"), "{plan}");
    cluster.node(1).start();
    assert_all_records_readable(&mut cluster, &["first"]).await;
    produce(cluster.node(1), "first", &records(100..101));
}

#[tokio::test]
async fn the_only_controller_is_restored_from_a_brokers_metadata() {
    let mut cluster = Supervisor::new(2, Path::new(ottla_path()), &[]);
    let controller = cluster.node(1).controller_address();
    cluster.node(1).settings = vec![
        format!("controller.quorum.voters=1@{controller}"),
        "process.roles=controller".to_owned(),
        format!("listeners=CONTROLLER://{controller}"),
    ];
    cluster.node(2).settings =
        vec![format!("controller.quorum.voters=1@{controller}"), "process.roles=broker".to_owned()];
    cluster.start_all();
    until_ready(&mut cluster, 2).await;
    let backup = back_up(&mut cluster, 1);
    create_topic_with_records(cluster.node(2), "first");
    cluster.node(1).kill();
    copy(&backup, &cluster.node(1).data_dir);
    cluster.node(1).start();
    until_waiting(&mut cluster, 1, "node 2 had committed metadata").await;

    cluster.stop_all();
    for is_disk_lost in [false, true] {
        if is_disk_lost {
            reformat(cluster.node(1));
        }
        let broker_metadata = cluster.node(2).data_dir.join(METADATA_DIR);
        copy(&broker_metadata, &cluster.node(1).data_dir.join(METADATA_DIR));
        cluster.start_all();
        until_ready(&mut cluster, 2).await;
        assert_eq!(consume(cluster.node(2), "first"), records(0..100));
        cluster.stop_all();
    }
}

/// Replaces a node's directory with a newly formatted one of the same cluster.
fn reformat(node: &Node) {
    let properties = fs::read_to_string(node.data_dir.join("meta.properties")).unwrap();
    let cluster_id = properties.lines().find_map(|line| line.strip_prefix("cluster.id=")).unwrap();
    fs::remove_dir_all(&node.data_dir).unwrap();
    let config = node.data_dir.with_extension("properties");
    let node_settings =
        format!("node.id={}\nlog.dirs={}\ncontroller.listener.names=CONTROLLER", node.id, node.data_dir.display());
    fs::write(&config, format!("{node_settings}\n{}\n", node.settings.join("\n"))).unwrap();
    ottla(&["kafka-storage", "format", "-t", cluster_id, "-c", config.to_str().unwrap()], "");
}
