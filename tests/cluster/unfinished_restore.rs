//! Restarts and lost brokers while a topic or a cluster is being restored.

use std::io::{BufRead, BufReader, Lines};
use std::os::unix::fs::symlink;
use std::process::{Child, ChildStderr, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use test_support::backup::{assert_fails, broker_command, offset_at, run, run_with_input, try_run, wait_until};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::fake_s3::FakeS3;
use test_support::http_client::get;

use crate::direct_requests::until_readyz;
use crate::test_cluster::TestCluster;

const RECORD_COUNT: i64 = 300;

/// A cluster that cannot finish restoring `orders` as `copy`, because the objects with the records are hidden.
struct StalledRestore {
    nodes: TestCluster,
    store: FakeS3,
    hidden: Vec<(String, Vec<u8>)>,
    /// The `restore-topic` command, which is waiting.
    command: Child,
    messages: Lines<BufReader<ChildStderr>>,
}

fn large_records() -> String {
    (0..RECORD_COUNT).map(|number| format!("{number:010000}\n")).collect()
}

impl StalledRestore {
    fn start(replication_factor: i16) -> StalledRestore {
        let store = FakeS3::start(1);
        let bucket = format!("ottla.bucket={}", store.url("backup"));
        let nodes = TestCluster::prepared_with(3, |_| broker_command()).start_all(3, &[&bucket]);
        run(&nodes.bootstrap, &format!("topic create orders --partitions 1 --replication-factor {replication_factor}"));
        run_with_input(&nodes.bootstrap, "produce orders", &large_records());
        run(&nodes.bootstrap, "backup now");
        run(&nodes.bootstrap, "topic delete orders");
        let slices = store.keys().into_iter().filter(|key| key.contains("/slices/"));
        let hidden: Vec<_> = slices.map(|key| (key.clone(), store.object(&key).unwrap())).collect();
        hidden.iter().for_each(|(key, _)| store.remove(key));
        let line = format!("backup restore-topic orders --as copy --bootstrap-server {}", nodes.bootstrap);
        let mut command = Command::new(ottla_path()).args(line.split(' ')).stderr(Stdio::piped()).spawn().unwrap();
        let mut messages = BufReader::new(command.stderr.take().unwrap()).lines();
        assert!(messages.any(|message| message.unwrap().contains("cannot restore from the backup")));
        StalledRestore { nodes, store, hidden, command, messages }
    }

    /// Waits for the command, which gives up after a minute without progress.
    fn assert_outcome(&mut self, is_success: bool, fragment: &str) {
        let messages: String = self.messages.by_ref().map(Result::unwrap).collect();
        assert!(self.command.wait().unwrap().success() == is_success && messages.contains(fragment), "{messages}");
    }

    /// The only broker that has a replica of the copy.
    fn owner(&self) -> i32 {
        let placement = run(&self.nodes.bootstrap, "kafka-topics --describe --topic copy");
        (1..=3).find(|id| placement.contains(&format!("Leader: {id}"))).unwrap()
    }

    fn finish(&mut self) {
        self.hidden.iter().for_each(|(key, content)| self.store.set_object(key, content.clone()));
        self.assert_outcome(true, "restored topic copy");
        wait_until("the copy is restored", || offset_at(&self.nodes.bootstrap, "copy", "latest") == Some(RECORD_COUNT));
        assert_eq!(run(&self.nodes.bootstrap, "consume copy --exit-at-end").lines().count() as i64, RECORD_COUNT);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarts_do_not_make_readiness_or_restore_points_wait_for_the_download() {
    let mut restore = StalledRestore::start(3);
    let nodes = &mut restore.nodes;
    nodes.stop(1);
    nodes.restart_all();
    until_readyz(&nodes.up[&1], "ready").await;
    wait_until("the next node may restart", || get(&nodes.up[&2].http_address(), "/restartz").status == 200);

    (1..=3).for_each(|id| nodes.kill(id));
    nodes.restart_all();
    for node in nodes.up.values() {
        until_readyz(node, "ready").await;
    }
    run(&nodes.bootstrap, "backup now");
    restore.finish();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_waits_for_a_sole_replica_that_is_down_and_fills_its_new_disk() {
    let mut restore = StalledRestore::start(1);
    let (owner, nodes) = (restore.owner(), &mut restore.nodes);
    nodes.kill(owner);
    let other = owner % 3 + 1;
    nodes.until_partitions(other, "copy", |seen| seen[0].leader < 0).await;
    let address = format!("{}:9092", nodes.host(other));
    let report = String::from_utf8(try_run(&address, "doctor --read-only", "").stdout).unwrap();
    assert!(report.contains("being restored"), "{report}");
    assert_fails(&address, "backup restore-topic orders --as copy", "is still being restored");
    assert!(restore.command.try_wait().unwrap().is_none());

    std::fs::remove_dir_all(&nodes.data_dirs()[&owner]).unwrap();
    nodes.restart_all();
    restore.finish();
}

#[test]
fn a_topic_that_is_created_again_does_not_pass_for_the_restored_one() {
    let mut restore = StalledRestore::start(1);
    let signal = |signal| kill_process(Pid::from_child(&restore.command), signal).unwrap();
    signal(Signal::STOP);
    run(&restore.nodes.bootstrap, "topic delete copy");
    run(&restore.nodes.bootstrap, "topic create copy");
    signal(Signal::CONT);
    restore.assert_outcome(false, "was deleted and created again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unclean_election_of_an_added_replica_does_not_pass_for_a_restore() {
    let mut restore = StalledRestore::start(1);
    let (owner, nodes) = (restore.owner(), &mut restore.nodes);
    let other = owner % 3 + 1;
    nodes.kill(owner);
    nodes.until_partitions(other, "copy", |seen| seen[0].leader < 0).await;
    let (address, plan) = (format!("{}:9092", nodes.host(other)), tempfile::NamedTempFile::new().unwrap());
    let moves =
        serde_json::json!({"version": 1, "partitions": [{"topic": "copy", "partition": 0, "replicas": [other]}]});
    std::fs::write(&plan, moves.to_string()).unwrap();
    run(&address, &format!("kafka-reassign-partitions --execute --reassignment-json-file {}", plan.path().display()));
    run(&address, "kafka-leader-election --election-type unclean --topic copy --partition 0");
    restore.assert_outcome(false, "copy-0 is empty");
}

#[test]
fn a_cluster_restore_keeps_its_source_while_a_broker_that_is_down_needs_it() {
    let (bucket, without_slices) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let [whole, lacking] =
        [&bucket, &without_slices].map(|path| format!("ottla.bucket=file://{}", path.path().display()));
    let original = BrokerProcess::start_with_command(broker_command(), &[&whole]);
    run(&original.address, "topic create orders --partitions 3 --replication-factor 1");
    for partition in 0..3 {
        run_with_input(&original.address, &format!("produce orders --partition {partition}"), &large_records());
    }
    let point: serde_json::Value = serde_json::from_str(&run(&original.address, "backup now -o json")).unwrap();
    drop(original);
    for name in ["generations", "points", "shared"] {
        symlink(bucket.path().join(name), without_slices.path().join(name)).unwrap();
    }

    let subnet = test_support::ports::free_subnet();
    let voters =
        format!("controller.quorum.voters={}", [1, 2, 3].map(|id| format!("{id}@{subnet}.{id}:9093")).join(","));
    let start = |ids: &[i32], bucket: &str| {
        let settings = |id: &i32| (*id, vec![voters.as_str(), bucket, "ottla.restore=latest"]);
        TestCluster::in_subnet(&subnet, 3, |_| broker_command()).add_nodes(ids.iter().map(settings).collect())
    };
    let _nodes = std::thread::scope(|scope| {
        let (failing, nodes) = (scope.spawn(|| start(&[3], &lacking)), start(&[1, 2], &whole));
        assert!(failing.join().is_err(), "node 3 cannot download its partition");
        nodes
    });
    let address = format!("{subnet}.1:9092");
    assert_fails(&address, "backup now", "lacks unavailable partitions");
    let delete = format!("backup delete {} --force --execute", point["generation"].as_str().unwrap());
    assert_fails(&address, &delete, "is restoring a topic from");
}
