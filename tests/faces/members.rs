//! Group members for the tools to inspect. They run until the test ends.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use client::{ClientError, Cluster};
use protocol::messages::consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, RequestedTopicPartitions};

use super::process::{DEADLINE, ottla};
use super::{Process, face, script};

/// Heartbeat interval of consumer-protocol members.
const HEARTBEAT: Duration = Duration::from_millis(100);

pub(crate) struct Members {
    classic: Vec<Process>,
    consumers: Vec<JoinHandle<()>>,
    is_over: Arc<AtomicBool>,
}

/// The members to add, parsed from a script line: `GROUP TOPICS COUNT`, with comma-separated topics.
struct Wanted<'a> {
    group: &'a str,
    topics: Vec<String>,
    count: usize,
}

impl Wanted<'_> {
    fn of(arguments: &str) -> Wanted<'_> {
        let mut words = arguments.split(' ');
        let group = words.next().unwrap();
        let topics = words.next().unwrap().split(',').map(str::to_owned).collect();
        Wanted { group, topics, count: words.next().unwrap().parse().unwrap() }
    }
}

impl Members {
    pub(crate) fn none() -> Members {
        Members { classic: Vec::new(), consumers: Vec::new(), is_over: Arc::default() }
    }

    /// Adds classic-protocol members to a group.
    pub(crate) fn add_classic(&mut self, address: &str, arguments: &str) {
        let wanted = Wanted::of(arguments);
        let before = count(address, wanted.group);
        for _ in 0..wanted.count {
            let mut command = ottla();
            command.arg("consume").args(&wanted.topics).args(["--group", wanted.group, "-b", address]);
            let member = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
            self.classic.push(Process(member));
        }
        settle(address, wanted.group, before + wanted.count);
    }

    /// Adds consumer-protocol (KIP-848) members to a group.
    pub(crate) fn add_consumers(&mut self, address: &str, arguments: &str) {
        let wanted = Wanted::of(arguments);
        let before = count(address, wanted.group);
        for number in 0..wanted.count {
            let (broker, group, topics) = (address.to_owned(), wanted.group.to_owned(), wanted.topics.clone());
            let is_over = Arc::clone(&self.is_over);
            self.consumers.push(std::thread::spawn(move || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
                runtime.block_on(live(&broker, &group, number, &topics, &is_over)).unwrap();
            }));
            // Join one at a time, because the assignment depends on the join order.
            settle(address, wanted.group, before + number + 1);
        }
    }
}

impl Drop for Members {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        self.consumers.drain(..).for_each(|member| drop(member.join()));
    }
}

/// Returns the number of members in a group.
fn count(address: &str, group: &str) -> usize {
    let said =
        face("kafka-consumer-groups", &script::words(&format!("--describe --group {group} --members @"), address), "");
    said.out.lines().filter(|line| line.split(' ').next() == Some(group)).count()
}

fn settle(address: &str, group: &str, members: usize) {
    let begun = Instant::now();
    let state = script::words(&format!("--describe --group {group} --state @"), address);
    while count(address, group) != members || !face("kafka-consumer-groups", &state, "").out.contains(" Stable ") {
        assert!(begun.elapsed() < DEADLINE, "{group} does not settle");
    }
}

/// Runs one member. Its ID is derived from `number`, so that it is the same in both clusters.
async fn live(
    address: &str,
    group: &str,
    number: usize,
    topics: &[String],
    is_over: &AtomicBool,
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
    while !is_over.load(Ordering::Relaxed) {
        let answer = cluster.coordinator(group).await?.send(&request).await?;
        ClientError::check("a heartbeat", answer.error_code, answer.error_message)?;
        request = ConsumerGroupHeartbeatRequest {
            group_id: group.into(),
            member_id: join.member_id.clone(),
            member_epoch: answer.member_epoch,
            ..Default::default()
        };
        match answer.assignment {
            // Acknowledge a new assignment immediately.
            Some(assignment) => {
                let owned = assignment.topic_partitions.into_iter();
                let owned = owned
                    .map(|topic| RequestedTopicPartitions { topic_id: topic.topic_id, partitions: topic.partitions });
                request.topic_partitions = Some(owned.collect());
            }
            None => tokio::time::sleep(HEARTBEAT).await,
        }
    }
    Ok(())
}

#[test]
fn ottlas_own_words_know_both_protocols() {
    let broker = super::Broker::start(&["broker"]);
    let tool = |words: &str| {
        let output = ottla().args(words.split(' ')).args(["-o", "json", "-b", &broker.address]).output().unwrap();
        assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()
    };
    let create = script::words("@ --create --topic t --partitions 2", &broker.address);
    assert_eq!(face("kafka-topics", &create, "").code, 0);
    let mut members = Members::none();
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
