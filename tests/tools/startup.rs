//! Broker startup: topics from a mounted file, and the log lines that other tools wait for.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command};
use std::time::Instant;

use test_support::binary_under_test::{interrupt, ottla};
use test_support::tool_broker::DEADLINE;

/// A broker whose output goes to files.
struct RunningBroker<'d> {
    process: Child,
    directory: &'d Path,
    address: String,
}

impl<'d> RunningBroker<'d> {
    /// Runs `command`, a broker with its data and output under `directory`, and waits until it is ready.
    fn start(mut command: Command, directory: &'d Path) -> RunningBroker<'d> {
        command.stdout(File::create(directory.join("out")).unwrap());
        command.stderr(File::create(directory.join("err")).unwrap());
        let mut process = command.spawn().unwrap();
        let deadline = Instant::now() + DEADLINE;
        loop {
            let log = fs::read_to_string(directory.join("err")).unwrap();
            let address = log.split_once("listeners=[").and_then(|(_, rest)| rest.split_once(']'));
            if let Some((address, _)) = address {
                return RunningBroker { process, directory, address: address.into() };
            }
            assert!(
                Instant::now() < deadline && process.try_wait().unwrap().is_none(),
                "the broker is not serving:\n{log}"
            );
            std::thread::sleep(std::time::Duration::from_millis(5));
        }
    }

    /// Stops the broker and returns its stdout and log.
    fn stop(&mut self) -> (String, String) {
        interrupt(&self.process);
        assert_eq!(self.process.wait().unwrap().code(), Some(0));
        ["out", "err"].map(|name| fs::read_to_string(self.directory.join(name)).unwrap()).into()
    }

    fn tool(&self, args: &[&str]) -> String {
        let output = ottla().args(args).env("OTTLA_BOOTSTRAP_SERVER", &self.address).output().unwrap();
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for RunningBroker<'_> {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn settings(directory: &Path) -> String {
    format!("listeners=PLAINTEXT://127.0.0.1:0\nottla.http.listener=none\nlog.dirs={}/data\n", directory.display())
}

fn broker_command(directory: &Path) -> Command {
    fs::write(directory.join("server.properties"), settings(directory)).unwrap();
    let mut command = ottla();
    command.arg("broker").arg("--config").arg(directory.join("server.properties"));
    command
}

/// Updates a mounted ConfigMap as the kubelet does, by writing a new directory and switching a symlink.
fn update_config_map(volume: &Path, version: &str, files: &[(&str, &str)]) {
    fs::create_dir_all(volume.join(version)).unwrap();
    for (name, text) in files {
        fs::write(volume.join(version).join(name), text).unwrap();
        let _ = symlink(Path::new("..data").join(name), volume.join(name));
    }
    let _ = fs::remove_file(volume.join("..data"));
    symlink(version, volume.join("..data")).unwrap();
}

const STRIMZI_TOPICS: &str = "\
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaTopic
metadata:
  name: created
spec:
  partitions: 3
  replicas: 1
  config:
    retention.ms: 604800000
---
apiVersion: v1
kind: ConfigMap
metadata: {name: other}
";

const PLAIN_TOPICS: &str = "\
topics:
  - orders
  - name: broken
    config: {retention.ms: soon}
  - name: wide
    replicas: 3
  - {name: twisted, partition: 3}
  - name: grows
    partitions: 2
";

#[test]
fn topics_file_is_applied_before_serving_on_every_start() {
    let directory = tempfile::tempdir().unwrap();
    let volume = directory.path().join("topics");
    update_config_map(&volume, "..1", &[("a.yaml", STRIMZI_TOPICS), ("b.yaml", PLAIN_TOPICS)]);
    let start = |variable: &str| {
        let mut command = broker_command(directory.path());
        command.env(variable, &volume);
        RunningBroker::start(command, directory.path())
    };
    let mut first = start("OTTLA_TOPICS_FILE");
    let topics = first.tool(&["topic", "list"]);
    for (name, is_created) in [("created", true), ("orders", true), ("grows", true), ("broken", false), ("wide", false)]
    {
        assert_eq!(topics.contains(name), is_created, "{name}: {topics}");
    }
    let created = first.tool(&["topic", "describe", "created"]);
    assert!(created.contains("604800000"), "{created}");
    let (_, log) = first.stop();
    // Each error is logged with its location. A ConfigMap among the documents is not an error.
    for (location, fragment) in
        [("b.yaml:3", "soon"), ("b.yaml:5", "replication factor"), ("b.yaml:7", "partition: unknown key")]
    {
        let line = log.lines().find(|line| line.contains(location)).unwrap_or_else(|| panic!("{location}: {log}"));
        assert!(line.contains("ERROR") && line.to_lowercase().contains(fragment), "{line}");
    }
    assert!(log.contains("a.yaml:10") || log.contains("a.yaml:11"), "{log}");
    assert_eq!(log.matches("ERROR").count(), 3, "{log}");
    assert!(log.contains("applied ottla.topics.file with errors"), "{log}");

    // Applying the same file again changes nothing, and the log says so.
    let mut second = start("KAFKA_OTTLA_TOPICS_FILE");
    let (_, log) = second.stop();
    assert!(log.contains("unchanged=3") && !log.contains("topic created") && !log.contains("changed: "), "{log}");

    update_config_map(
        &volume,
        "..2",
        &[("a.yaml", STRIMZI_TOPICS), ("b.yaml", "- {name: grows, partitions: 5, config: {segment.ms: 9}}")],
    );
    let mut third = start("OTTLA_TOPICS_FILE");
    assert_eq!(third.tool(&["topic", "describe", "grows", "-o", "json"]).matches("\"leader\"").count(), 5);
    assert!(third.tool(&["topic", "list"]).contains("orders"), "undeclared topics are kept");
    let (_, log) = third.stop();
    assert!(log.contains("changed: partitions 2 -> 5, segment.ms set to 9"), "{log}");
    assert!(log.contains("applied ottla.topics.file") && !log.contains("with errors"), "{log}");
}

#[test]
fn kafka_default_server_properties_start_the_broker() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("server.properties");
    let settings = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
         listeners=PLAINTEXT://:0,CONTROLLER://:0\ninter.broker.listener.name=PLAINTEXT\n\
         advertised.listeners=PLAINTEXT://:0,CONTROLLER://localhost:9093\ncontroller.listener.names=CONTROLLER\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL\nnum.network.threads=3\n\
         log.dirs={}/data\nlog.retention.hours=168\n",
        directory.path().display()
    );
    fs::write(&file, format!("\u{feff}{settings}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>())
        .unwrap();
    for name in ["kafka-server-start.sh", "broker"] {
        let mut command = ottla();
        command.arg(name).args((name == "broker").then_some("--config")).arg(&file);
        let mut started = RunningBroker::start(command, directory.path());
        started.tool(&["topic", "create", "served", "--if-not-exists"]);
        let (_, log) = started.stop();
        assert!(!log.contains("ERROR") && !log.contains("keeps serving standalone"), "{log}");
    }
}

#[test]
fn unreadable_topics_file_is_logged_and_does_not_stop_startup() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("topics.yaml");
    for (text, fragment) in
        [(None, "No such file"), (Some("a: [1\nb: 2\n".to_owned()), ":2: "), (Some("#".repeat(1 << 21)), "1048576")]
    {
        if let Some(text) = text {
            fs::write(&path, text).unwrap();
        }
        let mut command = broker_command(directory.path());
        command.arg("--set").arg(format!("ottla.topics.file={}", path.display()));
        let mut started = RunningBroker::start(command, directory.path());
        started.tool(&["topic", "create", "served", "--if-not-exists"]);
        let (_, log) = started.stop();
        let line = log.lines().find(|line| line.contains("ERROR")).unwrap_or_default();
        assert!(line.contains("topics.yaml") && line.contains(fragment), "{log}");
    }
}

#[test]
fn kafka_ready_lines_are_printed_only_when_enabled() {
    let directory = tempfile::tempdir().unwrap();
    let mut plain = RunningBroker::start(broker_command(directory.path()), directory.path());
    assert_eq!(plain.stop().0, "", "nothing is printed by default");

    let mut with_ready_lines = broker_command(directory.path());
    with_ready_lines.env("OTTLA_READY_LINES", "true");
    let mut server_start = ottla();
    server_start.arg("kafka-server-start").arg(directory.path().join("server.properties"));
    for command in [with_ready_lines, server_start] {
        let (out, _) = RunningBroker::start(command, directory.path()).stop();
        assert!(out.contains("[KafkaServer id=1] started"), "{out}");
    }
    let mut quiet = ottla();
    quiet.arg("kafka-server-start").arg(directory.path().join("server.properties"));
    quiet.args(["--override", "ottla.ready.lines=false"]);
    assert_eq!(RunningBroker::start(quiet, directory.path()).stop().0, "");
}
