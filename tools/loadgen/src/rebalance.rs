//! Measures consumer group rebalance time when all members join, when one member joins, and when one member leaves.

use std::pin::pin;
use std::time::{Duration, Instant};

use client::{GroupConfig, GroupConsumer, Target};
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{interval, timeout};

use crate::CLIENT_ID;
use crate::error::LoadError;
use crate::setup::random_u64;
use crate::topics::{clean_up, prepare};
use crate::workload::{CONNECTIONS_MAX, Topics};

/// The interval at which members publish their state and the observer checks it.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The timeout for a rebalance.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(120);

/// The parameters of a rebalance benchmark.
#[derive(Clone, Debug)]
pub struct RebalanceBenchmark {
    /// The single topic that the group subscribes to.
    pub topics: Topics,
    /// The initial number of members.
    pub members: usize,
    /// The number of rounds. Each round uses a new group.
    pub rounds: usize,
    /// The heartbeat interval. Members detect a rebalance on their next heartbeat, so a rebalance time close to this
    /// interval reflects the client, not the broker.
    pub heartbeat: Duration,
}

/// The results of a rebalance benchmark. Each time is in milliseconds, from the membership change until all members
/// are in the same generation and every partition is assigned.
#[derive(Clone, Debug, Default, Serialize)]
pub struct RebalanceResults {
    /// The initial number of members.
    pub members: usize,
    /// The number of partitions in the topic.
    pub partitions: usize,
    /// The rebalance time after all members join at once, one value per round.
    pub all_join: Vec<f64>,
    /// The rebalance time after one more member joins, one value per round.
    pub one_joins: Vec<f64>,
    /// The rebalance time after one member leaves gracefully, one value per round.
    pub one_leaves: Vec<f64>,
    /// Whether the benchmark was stopped early.
    pub interrupted: bool,
}

/// Measures the rebalance time of classic protocol groups on the cluster at `target`. Calls `report` after each round.
///
/// # Errors
/// [`LoadError`], including when a group is not stable within two minutes.
pub async fn rebalance(
    target: impl Into<Target>,
    benchmark: &RebalanceBenchmark,
    report: &mut (dyn FnMut(&RebalanceResults) + Send),
    stop: impl Future<Output = ()>,
) -> Result<RebalanceResults, LoadError> {
    if !(1..CONNECTIONS_MAX).contains(&benchmark.members) {
        return Err(LoadError::Workload(format!(
            "the number of group members must be from 1 to {}",
            CONNECTIONS_MAX - 1
        )));
    }
    let target: Target = target.into();
    let mut stop = pin!(stop);
    let stopped =
        || Ok(RebalanceResults { members: benchmark.members, interrupted: true, ..RebalanceResults::default() });
    let cluster = tokio::select! {
        cluster = target.connect(CLIENT_ID) => cluster?,
        () = &mut stop => return stopped(),
    };
    let Some(prepared) = prepare(&cluster, &benchmark.topics, &mut stop).await? else { return stopped() };
    let topic = prepared.topics.first().map(|topic| topic.name.to_string()).unwrap_or_default();
    let partitions = prepared.topics.first().map_or(0, |topic| topic.partitions.len());
    let mut results = RebalanceResults { members: benchmark.members, partitions, ..RebalanceResults::default() };
    let rounds = async {
        for _ in 0..benchmark.rounds {
            let mut round = Round {
                target: &target,
                topic: &topic,
                benchmark,
                partitions,
                group_id: group_id(&topic)?,
                members: Vec::new(),
            };
            round.run(&mut results).await?;
            report(&results);
        }
        Ok::<(), LoadError>(())
    };
    let result = tokio::select! {
        result = rounds => result.map(|()| false),
        () = &mut stop => Ok(true),
    };
    results.interrupted =
        if benchmark.topics.keep { result? } else { clean_up(&cluster, &prepared.created, result).await? };
    Ok(results)
}

fn group_id(topic: &str) -> Result<String, LoadError> {
    Ok(format!("{CLIENT_ID}-{topic}-{:016x}", random_u64()?))
}

/// One round of the benchmark, with its own group.
struct Round<'a> {
    target: &'a Target,
    topic: &'a str,
    benchmark: &'a RebalanceBenchmark,
    partitions: usize,
    group_id: String,
    members: Vec<Member>,
}

/// A running member and its last published state.
struct Member {
    task: JoinHandle<Result<(), LoadError>>,
    leave: watch::Sender<bool>,
    state: watch::Receiver<MemberState>,
}

impl Drop for Member {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MemberState {
    generation_id: i32,
    partitions: usize,
}

impl Round<'_> {
    async fn run(&mut self, results: &mut RebalanceResults) -> Result<(), LoadError> {
        let started = Instant::now();
        for _ in 0..self.benchmark.members {
            self.join().await?;
        }
        let generation = self.wait_for_stable_generation(-1).await?;
        results.all_join.push(elapsed_ms(started));

        let started = Instant::now();
        self.join().await?;
        let generation = self.wait_for_stable_generation(generation).await?;
        results.one_joins.push(elapsed_ms(started));

        let started = Instant::now();
        // Remove the first member, because it is probably the group leader, and losing the leader is the harder case
        // for the remaining members.
        let leaver = self.members.remove(0);
        let _ = leaver.leave.send(true);
        self.wait_for_stable_generation(generation).await?;
        results.one_leaves.push(elapsed_ms(started));
        for member in &self.members {
            let _ = member.leave.send(true);
        }
        for member in &mut self.members {
            // Ignore a failure to leave: the coordinator removes the member when its session times out.
            let _ = timeout(self.benchmark.heartbeat + Duration::from_secs(5), &mut member.task).await;
        }
        Ok(())
    }

    async fn join(&mut self) -> Result<(), LoadError> {
        // Each member has its own connections, as a real application does.
        let cluster = self.target.connect(CLIENT_ID).await?;
        let config = GroupConfig {
            heartbeat_interval: self.benchmark.heartbeat,
            ..GroupConfig::new(&self.group_id, &[self.topic])
        };
        let (leave, leave_receiver) = watch::channel(false);
        let (state_sender, state) = watch::channel(MemberState { generation_id: -1, partitions: 0 });
        let task = tokio::spawn(run_member(GroupConsumer::new(&cluster, config), state_sender, leave_receiver));
        self.members.push(Member { task, leave, state });
        Ok(())
    }

    /// Waits until all members are in the same generation, after `previous_generation`, and every partition is assigned.
    /// Returns that generation.
    async fn wait_for_stable_generation(&self, previous_generation: i32) -> Result<i32, LoadError> {
        let mut poll = interval(POLL_INTERVAL);
        let stable = async {
            loop {
                poll.tick().await;
                let states: Vec<MemberState> = self.members.iter().map(|member| *member.state.borrow()).collect();
                let generation = states.first().map_or(-1, |state| state.generation_id);
                let is_same_generation = states.iter().all(|state| state.generation_id == generation);
                let assigned: usize = states.iter().map(|state| state.partitions).sum();
                if is_same_generation && generation > previous_generation && assigned == self.partitions {
                    return Ok::<i32, LoadError>(generation);
                }
                if let Some(ended) = self.members.iter().find(|member| member.task.is_finished()) {
                    let MemberState { generation_id, partitions } = *ended.state.borrow();
                    return Err(LoadError::Workload(format!(
                        "a group member stopped unexpectedly in generation {generation_id}, with {partitions} assigned partitions"
                    )));
                }
            }
        };
        let timed_out = || {
            let text = format!("group {} is not stable after {} s", self.group_id, REBALANCE_TIMEOUT.as_secs());
            Err(LoadError::Workload(text))
        };
        timeout(REBALANCE_TIMEOUT, stable).await.unwrap_or_else(|_| timed_out())
    }
}

async fn run_member(
    mut consumer: GroupConsumer,
    state_sender: watch::Sender<MemberState>,
    mut leave: watch::Receiver<bool>,
) -> Result<(), LoadError> {
    while !*leave.borrow() {
        tokio::select! {
            biased;
            _ = leave.changed() => break,
            record = consumer.next(POLL_INTERVAL) => drop(record?),
        }
        let state = MemberState { generation_id: consumer.generation_id(), partitions: consumer.assignment().count() };
        state_sender.send_if_modified(|known| std::mem::replace(known, state) != state);
    }
    consumer.leave().await?;
    Ok(())
}

fn elapsed_ms(started: Instant) -> f64 {
    started.elapsed().as_secs_f64() * 1000.0
}
