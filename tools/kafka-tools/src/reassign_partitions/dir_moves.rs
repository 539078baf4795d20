//! The part of a plan that moves replicas between the log directories of a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use client::{ClientError, Cluster, TopicPartition};
use ordered::CollectOrdered;
use protocol::ErrorCode;
use protocol::messages::AlterReplicaLogDirsRequest;
use protocol::messages::alter_replica_log_dirs::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use toolkit::admin::nodes;
use toolkit::error::{Failure, Outcome};
use toolkit::terminal_output::print_text;

use super::super::flags::ParsedArgs;
use super::super::{errors, joined, to_java_failure};
use super::plan::{LogDirs, PartitionAssignment};

const DEFAULT_TIMEOUT_MS: u64 = 10_000;
/// The pause before asking again for a replica that its broker has not created yet.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Where the brokers report their replicas.
#[derive(Default)]
pub(super) struct ReplicaDirs {
    pub(super) current: LogDirs,
    /// The destinations of the replicas that are moving.
    pub(super) future: LogDirs,
}

impl ReplicaDirs {
    /// Asks the brokers of `replicas`. Brokers that are down report none.
    pub(super) async fn query(
        cluster: &Cluster,
        replicas: &BTreeMap<TopicPartition, Vec<i32>>,
    ) -> Result<ReplicaDirs, Failure> {
        let topics: BTreeSet<String> = replicas.keys().map(|partition| partition.topic.to_string()).collect_set();
        let topics: Vec<String> = topics.into_iter().collect();
        let mut found = ReplicaDirs::default();
        for broker in replicas.values().flatten().copied().collect_set() {
            let dirs = nodes::log_dirs_if_reachable(cluster, broker, Some(&topics)).await.map_err(to_java_failure)?;
            for dir in dirs.unwrap_or_default() {
                for (topic, replica) in
                    dir.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
                {
                    let partition = TopicPartition::new(topic.name.as_str(), replica.partition_index);
                    let dirs = if replica.is_future_key { &mut found.future } else { &mut found.current };
                    dirs.insert((partition, broker), dir.log_dir.clone());
                }
            }
        }
        Ok(found)
    }

    /// Like `query`, for the replicas for which the plan names a directory.
    pub(super) async fn query_planned(
        cluster: &Cluster,
        planned: &[PartitionAssignment],
    ) -> Result<ReplicaDirs, Failure> {
        let named = planned.iter().filter(|planned| !planned.log_dirs.is_empty());
        let replicas =
            named.map(|planned| (planned.topic_partition.clone(), planned.log_dirs.keys().copied().collect()));
        ReplicaDirs::query(cluster, &replicas.collect_map()).await
    }

    /// The current directory of each replica that the plan names a directory for and that is moving.
    pub(super) fn moving(&self, planned: &[PartitionAssignment]) -> LogDirs {
        let moving = planned_dirs(planned).into_keys().filter(|replica| self.future.contains_key(replica));
        moving.filter_map(|replica| self.current.get(&replica).map(|dir| (replica, dir.clone()))).collect_map()
    }
}

/// The directories that the plan names.
pub(super) fn planned_dirs(planned: &[PartitionAssignment]) -> LogDirs {
    let dirs = planned.iter().flat_map(|planned| {
        planned.log_dirs.iter().map(|(broker, dir)| ((planned.topic_partition.clone(), *broker), dir.clone()))
    });
    dirs.collect_map()
}

/// Starts the moves. Until `--timeout`, retries those whose replica a reassignment has yet to create.
pub(super) async fn start(cluster: &Cluster, parsed: &ParsedArgs, mut pending: LogDirs) -> Outcome {
    let timeout_ms = parsed.number::<i64>("timeout")?.map_or(DEFAULT_TIMEOUT_MS, |ms| u64::try_from(ms).unwrap_or(0));
    let started = Instant::now();
    loop {
        for replica in request(cluster, &pending).await? {
            if let (Some(dir), (partition, broker)) = (pending.remove(&replica), replica) {
                print_text(&format!(
                    "Successfully started moving log directory to {dir} for replica {partition} with broker {broker} \n"
                ))?;
            }
        }
        if pending.is_empty() {
            return Ok(());
        }
        if started.elapsed() >= Duration::from_millis(timeout_ms) {
            let plural = if pending.len() == 1 { "" } else { "s" };
            let replicas = joined(pending.keys().map(|(partition, broker)| format!("{partition}-{broker}")), ",");
            print_text(&format!("Timed out before log directory move{plural} could be started for: {replicas}\n"))?;
            return Err(Failure::AlreadyReported);
        }
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

/// Sends one request to each broker, and returns the replicas whose move was accepted.
async fn request(cluster: &Cluster, moves: &LogDirs) -> Result<Vec<(TopicPartition, i32)>, Failure> {
    let mut requests: BTreeMap<i32, AlterReplicaLogDirsRequest> = BTreeMap::new();
    for ((partition, broker), path) in moves {
        let topic =
            AlterReplicaLogDirTopic { name: partition.topic.to_string(), partitions: vec![partition.partition] };
        requests.entry(*broker).or_default().dirs.push(AlterReplicaLogDir { path: path.clone(), topics: vec![topic] });
    }
    let mut accepted = Vec::new();
    for (broker, request) in requests {
        let connection = cluster.broker(broker).await.map_err(to_java_failure)?;
        for topic in connection.send(&request).await.map_err(to_java_failure)?.results {
            for result in topic.partitions {
                let partition = TopicPartition::new(topic.topic_name.as_str(), result.partition_index);
                match result.error_code {
                    ErrorCode::NONE => accepted.push((partition, broker)),
                    ErrorCode::REPLICA_NOT_AVAILABLE => {}
                    code => {
                        let cause = errors::exception(&ClientError::Kafka { what: String::new(), code, message: None });
                        return Err(Failure::Input(format!("Failed to alter dir for {partition}-{broker}: {cause}")));
                    }
                }
            }
        }
    }
    Ok(accepted)
}
