//! Measures consumer group rebalance time when all members join, when one member joins, and when one member leaves.

use std::pin::pin;
use std::time::{Duration, Instant};

use client::{GroupConfig, GroupConsumer, Target};
use serde::Serialize;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{interval, timeout};

use crate::CLIENT_ID;
use crate::crew::random_u64;
use crate::topics::{cleaned, prepare};
use crate::workload::{CONNECTIONS_MAX, LoadError, Topics};

/// The interval at which members publish their state and the observer checks it.
const LOOK_INTERVAL: Duration = Duration::from_millis(2);
/// The timeout for a rebalance.
const PATIENCE: Duration = Duration::from_secs(120);

/// The parameters of a rebalance benchmark.
#[derive(Clone, Debug)]
pub struct Rebalance {
    /// The single topic that the group subscribes to.
    pub topics: Topics,
    /// The initial number of members.
    pub members: usize,
    /// The number of rounds. Each round uses a new group.
    pub rounds: usize,
    /// The heartbeat interval. Members detect a rebalance on their next heartbeat, so times close to this interval are
    /// caused by the client.
    pub heartbeat: Duration,
}

/// The results of a rebalance benchmark. Each time is in milliseconds, from the membership change until all members
/// are in the same generation and every partition is assigned.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Rebalanced {
    /// The initial number of members.
    pub members: usize,
    /// The number of partitions in the topic.
    pub partitions: usize,
    /// The time in each round after all members join at once.
    pub all_join: Vec<f64>,
    /// The time in each round after one more member joins.
    pub one_joins: Vec<f64>,
    /// The time in each round after one member leaves gracefully.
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
    wanted: &Rebalance,
    report: &mut (dyn FnMut(&Rebalanced) + Send),
    stop: impl Future<Output = ()>,
) -> Result<Rebalanced, LoadError> {
    if !(1..CONNECTIONS_MAX).contains(&wanted.members) {
        return Err(LoadError::Workload(format!(
            "the number of group members must be from 1 to {}",
            CONNECTIONS_MAX - 1
        )));
    }
    let target: Target = target.into();
    let mut stop = pin!(stop);
    let stopped = || Ok(Rebalanced { members: wanted.members, interrupted: true, ..Rebalanced::default() });
    let cluster = tokio::select! {
        cluster = target.connect(CLIENT_ID) => cluster?,
        () = &mut stop => return stopped(),
    };
    let Some(prepared) = prepare(&cluster, &wanted.topics, &mut stop).await? else { return stopped() };
    let topic = prepared.topics.first().map(|topic| topic.name.to_string()).unwrap_or_default();
    let partitions = prepared.topics.first().map_or(0, |topic| topic.partitions.len());
    let mut rebalanced = Rebalanced { members: wanted.members, partitions, ..Rebalanced::default() };
    let rounds = async {
        for _ in 0..wanted.rounds {
            let mut round = Round {
                target: &target,
                topic: &topic,
                wanted,
                partitions,
                group_id: group_id(&topic)?,
                members: Vec::new(),
            };
            round.play(&mut rebalanced).await?;
            report(&rebalanced);
        }
        Ok::<(), LoadError>(())
    };
    let result = tokio::select! {
        result = rounds => result.map(|()| false),
        () = &mut stop => Ok(true),
    };
    rebalanced.interrupted =
        if wanted.topics.keep { result? } else { cleaned(&cluster, &prepared.made, result).await? };
    Ok(rebalanced)
}

fn group_id(topic: &str) -> Result<String, LoadError> {
    Ok(format!("{CLIENT_ID}-{topic}-{:016x}", random_u64()?))
}

/// One round of the benchmark, with its own group.
struct Round<'a> {
    target: &'a Target,
    topic: &'a str,
    wanted: &'a Rebalance,
    partitions: usize,
    group_id: String,
    members: Vec<Member>,
}

/// A running member and its last published state.
struct Member {
    task: JoinHandle<Result<(), LoadError>>,
    leave: watch::Sender<bool>,
    state: watch::Receiver<State>,
}

impl Drop for Member {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    generation_id: i32,
    partitions: usize,
}

impl Round<'_> {
    async fn play(&mut self, rebalanced: &mut Rebalanced) -> Result<(), LoadError> {
        let begun = Instant::now();
        for _ in 0..self.wanted.members {
            self.join().await?;
        }
        let generation = self.settled_after(-1).await?;
        rebalanced.all_join.push(ms(begun));

        let begun = Instant::now();
        self.join().await?;
        let generation = self.settled_after(generation).await?;
        rebalanced.one_joins.push(ms(begun));

        let begun = Instant::now();
        // The first member is probably the group leader, whose departure is the harder case for the others.
        let leaver = self.members.remove(0);
        let _ = leaver.leave.send(true);
        self.settled_after(generation).await?;
        rebalanced.one_leaves.push(ms(begun));
        for member in &self.members {
            let _ = member.leave.send(true);
        }
        for member in &mut self.members {
            // A member that cannot leave is removed when its session times out.
            let _ = timeout(self.wanted.heartbeat + Duration::from_secs(5), &mut member.task).await;
        }
        Ok(())
    }

    async fn join(&mut self) -> Result<(), LoadError> {
        // Each member has its own connections, as a real application does.
        let cluster = self.target.connect(CLIENT_ID).await?;
        let config = GroupConfig {
            heartbeat_interval: self.wanted.heartbeat,
            ..GroupConfig::new(&self.group_id, &[self.topic])
        };
        let (leave, left) = watch::channel(false);
        let (said, state) = watch::channel(State { generation_id: -1, partitions: 0 });
        let task = tokio::spawn(live(GroupConsumer::new(&cluster, config), said, left));
        self.members.push(Member { task, leave, state });
        Ok(())
    }

    /// Waits until all members are in the same generation, later than `before`, and every partition is assigned.
    /// Returns that generation.
    async fn settled_after(&self, before: i32) -> Result<i32, LoadError> {
        let mut look = interval(LOOK_INTERVAL);
        let settled = async {
            loop {
                look.tick().await;
                let states: Vec<State> = self.members.iter().map(|member| *member.state.borrow()).collect();
                let generation = states.first().map_or(-1, |state| state.generation_id);
                let is_one = states.iter().all(|state| state.generation_id == generation);
                let dealt: usize = states.iter().map(|state| state.partitions).sum();
                if is_one && generation > before && dealt == self.partitions {
                    return Ok::<i32, LoadError>(generation);
                }
                if let Some(ended) = self.members.iter().find(|member| member.task.is_finished()) {
                    let State { generation_id, partitions } = *ended.state.borrow();
                    return Err(LoadError::Workload(format!(
                        "a group member stopped unexpectedly in generation {generation_id}, with {partitions} assigned partitions"
                    )));
                }
            }
        };
        let late = || {
            let text = format!("group {} is not stable after {} s", self.group_id, PATIENCE.as_secs());
            Err(LoadError::Workload(text))
        };
        timeout(PATIENCE, settled).await.unwrap_or_else(|_| late())
    }
}

async fn live(
    mut consumer: GroupConsumer,
    said: watch::Sender<State>,
    mut leave: watch::Receiver<bool>,
) -> Result<(), LoadError> {
    while !*leave.borrow() {
        tokio::select! {
            biased;
            _ = leave.changed() => break,
            record = consumer.next(LOOK_INTERVAL) => drop(record?),
        }
        let state = State { generation_id: consumer.generation_id(), partitions: consumer.assignment().count() };
        said.send_if_modified(|known| std::mem::replace(known, state) != state);
    }
    consumer.leave().await?;
    Ok(())
}

fn ms(begun: Instant) -> f64 {
    begun.elapsed().as_secs_f64() * 1000.0
}
