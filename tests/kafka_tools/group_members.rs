//! Group members for the tools to inspect. They run until the test ends.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use client::{ClientError, Cluster};
use protocol::messages::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, RequestedTopicPartitions};
use test_support::binary_under_test::ottla;
use test_support::tool_broker::DEADLINE;

use super::{KillOnDrop, command_lines, run_tool};

/// Heartbeat interval of consumer-protocol members.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct Members {
    classic: Vec<KillOnDrop>,
    consumers: Vec<JoinHandle<()>>,
    is_stopped: Arc<AtomicBool>,
}

/// The members to add, parsed from a script line: `GROUP TOPICS COUNT`, with comma-separated topics.
struct MemberSpec<'a> {
    group: &'a str,
    topics: Vec<String>,
    count: usize,
}

impl MemberSpec<'_> {
    fn parse(arguments: &str) -> MemberSpec<'_> {
        let mut words = arguments.split(' ');
        let group = words.next().unwrap();
        let topics = words.next().unwrap().split(',').map(str::to_owned).collect();
        MemberSpec { group, topics, count: words.next().unwrap().parse().unwrap() }
    }
}

impl Members {
    pub(crate) fn new() -> Members {
        Members { classic: Vec::new(), consumers: Vec::new(), is_stopped: Arc::default() }
    }

    /// Adds classic-protocol members to a group.
    pub(crate) fn add_classic(&mut self, address: &str, arguments: &str) {
        let spec = MemberSpec::parse(arguments);
        let before = member_count(address, spec.group);
        for _ in 0..spec.count {
            let mut command = ottla();
            command.arg("consume").args(&spec.topics).args(["--group", spec.group, "-b", address]);
            let member = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
            self.classic.push(KillOnDrop(member));
        }
        await_stable(address, spec.group, before + spec.count);
    }

    /// Adds consumer-protocol (KIP-848) members to a group.
    pub(crate) fn add_consumers(&mut self, address: &str, arguments: &str) {
        let spec = MemberSpec::parse(arguments);
        let before = member_count(address, spec.group);
        for number in 0..spec.count {
            let (broker, group, topics) = (address.to_owned(), spec.group.to_owned(), spec.topics.clone());
            let is_stopped = Arc::clone(&self.is_stopped);
            self.consumers.push(std::thread::spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
                runtime.block_on(run_member(&broker, &group, number, &topics, &is_stopped)).unwrap();
            }));
            // Join one at a time, because the assignment depends on the join order.
            await_stable(address, spec.group, before + number + 1);
        }
    }
}

impl Drop for Members {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        self.consumers.drain(..).for_each(|member| drop(member.join()));
    }
}

/// Returns the number of members in a group.
fn member_count(address: &str, group: &str) -> usize {
    let output = run_tool(
        "kafka-consumer-groups",
        &command_lines::split_args(&format!("--describe --group {group} --members @"), address),
        "",
    );
    output.stdout.lines().filter(|line| line.split(' ').next() == Some(group)).count()
}

fn await_stable(address: &str, group: &str, members: usize) {
    let started = Instant::now();
    let state = command_lines::split_args(&format!("--describe --group {group} --state @"), address);
    while member_count(address, group) != members
        || !run_tool("kafka-consumer-groups", &state, "").stdout.contains(" Stable ")
    {
        assert!(started.elapsed() < DEADLINE, "{group} did not stabilize");
    }
}

/// Runs one member. Its ID is derived from `number`, so that it is the same in both clusters.
async fn run_member(
    address: &str,
    group: &str,
    number: usize,
    topics: &[String],
    is_stopped: &AtomicBool,
) -> Result<(), ClientError> {
    let cluster = Cluster::connect(address, &format!("client-{number}")).await?;
    let join = ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: format!("member-{number}"),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(topics.to_vec()),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    let mut request = join.clone();
    while !is_stopped.load(Ordering::Relaxed) {
        let response = cluster.coordinator(group).await?.send(&request).await?;
        ClientError::check("a heartbeat", response.error_code, response.error_message)?;
        request = ConsumerGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: join.member_id.clone(),
            member_epoch: response.member_epoch,
            ..Default::default()
        };
        match response.assignment {
            // Acknowledge a new assignment immediately.
            Some(assignment) => {
                let owned = assignment.topic_partitions.into_iter();
                let owned = owned
                    .map(|topic| RequestedTopicPartitions { topic_id: topic.topic_id, partitions: topic.partitions });
                request.topic_partitions = Some(owned.collect());
            }
            None => tokio::time::sleep(HEARTBEAT_INTERVAL).await,
        }
    }
    Ok(())
}

#[test]
fn group_list_and_describe_support_both_protocols() {
    let broker = super::ToolBroker::start(&["broker"]);
    let tool = |args: &str| {
        let output = ottla().args(args.split(' ')).args(["-o", "json", "-b", &broker.address]).output().unwrap();
        assert!(output.status.success(), "{args}: {}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()
    };
    let create = command_lines::split_args("@ --create --topic t --partitions 2", &broker.address);
    assert_eq!(run_tool("kafka-topics", &create, "").code, 0);
    let mut members = Members::new();
    members.add_classic(&broker.address, "old t 1");
    members.add_consumers(&broker.address, "new t 1");
    let listed = tool("group list");
    assert_eq!((&listed[0]["type"], &listed[1]["type"]), (&"consumer".into(), &"classic".into()), "{listed}");
    for (group, kind) in [("old", "classic"), ("new", "consumer")] {
        let described = tool(&format!("group describe {group}"));
        assert_eq!((&described["type"], &described["state"]), (&kind.into(), &"Stable".into()), "{described}");
        assert_eq!(described["members"][0]["assigned"], serde_json::json!({"t": [0, 1]}), "{described}");
        assert_eq!(described["positions"].as_array().map(Vec::len), Some(2), "{described}");
        assert_eq!(described["group_epoch"].is_null(), kind == "classic", "{described}");
    }
}
