//! Helpers for the tests of backup, restore and tiered storage.

use std::fs::{self, DirEntry};
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use crate::binary_under_test::{ottla, ottla_path, run_to_completion};
use crate::broker_process::{BrokerProcess, DEADLINE};
use crate::fake_s3::FakeS3;
use crate::http_client::get;

/// The settings of a topic that evicts every uploaded segment.
pub const TIERED: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    ("local.retention.ms", "1"),
    ("retention.ms", "-1"),
    ("segment.bytes", "1048576"),
];

/// A command that starts a broker with the static keys of the test stores, also after a restart.
pub fn broker_command() -> Command {
    broker_command_of(Path::new(ottla_path()))
}

/// Like [`broker_command`], with another binary than the one under test.
pub fn broker_command_of(program: &Path) -> Command {
    let mut command = Command::new("env");
    command.args(["-u", "OTTLA_TEST_BUCKET", "-u", "OTTLA_TEST_STORE_PID"]);
    command.args(FakeS3::ENVIRONMENT.map(|(name, value)| format!("{name}={value}"))).arg(program);
    for setting in [
        "log.retention.check.interval.ms=100",
        "offsets.topic.num.partitions=3",
        "transaction.state.log.num.partitions=3",
        "share.coordinator.state.topic.num.partitions=3",
        "group.initial.rebalance.delay.ms=0",
    ] {
        command.args(["--set", setting]);
    }
    command
}

/// Runs `ottla` with the words of `line`.
pub fn try_run(address: &str, line: &str, input: &str) -> Output {
    let mut command = ottla();
    command
        .env_remove("OTTLA_BUCKET")
        .envs(FakeS3::ENVIRONMENT)
        .args(line.split(' '))
        .args(["--bootstrap-server", address]);
    run_to_completion(command, input)
}

/// Runs a command that must succeed, and returns its trimmed standard output.
pub fn run(address: &str, line: &str) -> String {
    run_with_input(address, line, "")
}

pub fn run_with_input(address: &str, line: &str, input: &str) -> String {
    let output = try_run(address, line, input);
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Runs a command that must fail, and checks that its output has `fragment`.
pub fn assert_fails(address: &str, line: &str, fragment: &str) {
    let output = try_run(address, line, "");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!output.status.success() && text.contains(fragment), "{line}: {text}");
}

/// Returns an offset of partition 0. `time` is a value for `kafka-get-offsets --time`.
pub fn offset_at(address: &str, topic: &str, time: &str) -> Option<i64> {
    run(address, &format!("kafka-get-offsets --topic-partitions {topic}:0 --time {time}"))
        .rsplit(':')
        .next()?
        .parse()
        .ok()
}

pub fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < DEADLINE, "[timeout] waiting until {description}");
        std::thread::sleep(Duration::from_millis(50)); // poll interval
    }
}

/// Waits until the leader of partition 0 reads all of its records from tiered storage, and returns the log end offset.
pub fn await_tiered_reads(address: &str, topic: &str) -> i64 {
    let end = offset_at(address, topic, "latest").expect("the partition has a log end offset");
    wait_until("all records are evicted", || offset_at(address, topic, "earliest-local") >= Some(end));
    end
}

/// Waits until only tiered storage has the records of partition 0. The broker reports an eviction just before it removes
/// the segments, so a kill in between would bring them back.
pub fn await_eviction(broker: &BrokerProcess, topic: &str) {
    let end = await_tiered_reads(&broker.address, topic);
    let dir = broker.log_dir().join(format!("{topic}-0"));
    let base_offset = |entry: DirEntry| entry.file_name().to_str()?.strip_suffix(".log")?.parse::<i64>().ok();
    wait_until("the evicted segments are removed", || {
        let entries = fs::read_dir(&dir).expect("the partition has a directory");
        entries.flatten().filter_map(base_offset).all(|offset| offset >= end)
    });
}

/// Returns the value of the sample with this name and labels.
pub fn metric(broker: &BrokerProcess, name: &str) -> f64 {
    let text = get(&broker.http_address(), "/metrics").body;
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
        .unwrap_or_else(|| panic!("no {name}"))
}
