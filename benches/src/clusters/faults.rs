//! Injects a broker fault and measures the longest gap between produce acknowledgements.
//!
//! The producers refresh metadata from another broker after a 500 ms timeout, so the result reflects the cluster's
//! failover time and not a client's timeout settings.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Cluster, Connection, TopicMetadata};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::describe_quorum::{RequestedPartitionData, RequestedTopicData};
use protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::{DescribeQuorumRequest, ProduceRequest};
use protocol::records::BatchBuilder;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::contender::{BROKER_IDS, BrokerCluster};
use crate::{BenchResult, scale_benchmarks};

const TOPIC: &str = "faults";
/// The topic's partition count, chosen so that each of the three brokers leads two partitions.
const PARTITIONS: i32 = 6;
const VALUE_BYTES: usize = 100;
/// The last Produce version that identifies topics by name instead of ID.
const LAST_NAME_VERSION: i16 = 12;
/// Produce timeout, after which the producer looks up the leader on another broker.
const PRODUCE_TIMEOUT: Duration = Duration::from_millis(500);
/// The delay between two records, and before a retry.
const SEND_INTERVAL: Duration = Duration::from_millis(5);
/// How long the producers run undisturbed before the fault and after recovery.
const STEADY_PERIOD: Duration = Duration::from_secs(1);
/// Timeout for the cluster to recover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

/// The fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// SIGKILL for a partition leader that is not the active controller.
    LeaderKilled,
    /// SIGKILL for the broker that is the active controller.
    ControllerKilled,
    /// Pauses a partition leader until failover completes, then resumes it.
    Paused,
    /// Restarts the brokers one at a time.
    RollingRestart,
}

/// Injects the fault, waits for a full ISR and returns the longest acknowledgement gap.
///
/// # Errors
/// Fails if the cluster does not recover.
pub(crate) async fn longest_gap(brokers: &mut BrokerCluster, fault: Fault) -> BenchResult<Duration> {
    let cluster = Cluster::connect(&brokers.bootstrap, "benches").await?;
    let settings = vec![CreatableTopicConfig { name: "min.insync.replicas".into(), value: Some("2".into()) }];
    let topic = CreatableTopic {
        name: TOPIC.to_owned(),
        num_partitions: PARTITIONS,
        replication_factor: BROKER_IDS.len() as i16,
        configs: settings,
        ..Default::default()
    };
    scale_benchmarks::create_topic_from(&cluster, topic).await?;
    let topic = wait_for_full_isr(&cluster).await?;
    let producers = Producers::start(&brokers.bootstrap).await?;
    sleep(STEADY_PERIOD).await;
    let result = inject(brokers, fault, &cluster, &topic, &producers).await;
    let gap = producers.stop().await?;
    result?;
    scale_benchmarks::delete_topics(&cluster, &[TOPIC.to_owned()]).await?;
    Ok(gap)
}

async fn inject(
    brokers: &mut BrokerCluster,
    fault: Fault,
    cluster: &Cluster,
    topic: &TopicMetadata,
    producers: &Producers,
) -> BenchResult<()> {
    let controller = controller(cluster).await?;
    let leader = busiest_non_controller_leader(topic, controller)
        .ok_or("no broker other than the controller leads a partition")?;
    match fault {
        Fault::LeaderKilled | Fault::ControllerKilled => {
            let id = if fault == Fault::LeaderKilled { leader } else { controller };
            brokers.kill(id);
            producers.wait_for_acks().await?;
            brokers.restart(id)?;
            wait_for_full_isr(cluster).await?;
        }
        Fault::Paused => {
            brokers.pause(leader)?;
            let recovered = producers.wait_for_acks().await;
            brokers.resume(leader)?;
            recovered?;
            wait_for_full_isr(cluster).await?;
        }
        Fault::RollingRestart => {
            for id in BROKER_IDS {
                brokers.stop(id)?;
                brokers.restart(id)?;
                wait_for_full_isr(cluster).await?;
            }
        }
    }
    sleep(STEADY_PERIOD).await;
    Ok(())
}

/// The broker that leads the metadata quorum.
async fn controller(cluster: &Cluster) -> BenchResult<i32> {
    let partitions = vec![RequestedPartitionData { partition_index: 0 }];
    let topics = vec![RequestedTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let response = cluster.any().await?.send(&DescribeQuorumRequest { topics }).await?;
    let partition = response.topics.first().and_then(|topic| topic.partitions.first());
    let leader = partition.filter(|partition| !partition.error_code.is_error()).map(|partition| partition.leader_id);
    leader.ok_or_else(|| "DescribeQuorum returned no active controller".into())
}

/// Returns the broker, other than the controller, that leads the most partitions.
fn busiest_non_controller_leader(topic: &TopicMetadata, controller: i32) -> Option<i32> {
    let led = |id: i32| topic.partitions.iter().filter(|partition| partition.leader == Some(id)).count();
    BROKER_IDS.into_iter().filter(|id| *id != controller && led(*id) > 0).max_by_key(|id| led(*id))
}

/// Waits until every partition has a leader and a full ISR.
async fn wait_for_full_isr(cluster: &Cluster) -> BenchResult<Arc<TopicMetadata>> {
    let started = Instant::now();
    loop {
        let last_status = match timeout(PRODUCE_TIMEOUT, cluster.topic(TOPIC)).await {
            Ok(Ok(topic)) => {
                let has_full_isr = |partition: &client::PartitionMetadata| {
                    partition.leader.is_some() && partition.isr.len() == BROKER_IDS.len()
                };
                if topic.partition_count() == PARTITIONS && topic.partitions.iter().all(has_full_isr) {
                    return Ok(topic);
                }
                format!("{:?}", topic.partitions)
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no response".to_owned(),
        };
        if started.elapsed() > RECOVERY_TIMEOUT {
            return Err(format!("the replicas are still out of sync after {RECOVERY_TIMEOUT:?}: {last_status}").into());
        }
        sleep(SEND_INTERVAL).await;
    }
}

/// One producer per partition.
struct Producers {
    stop: Arc<AtomicBool>,
    /// Acknowledged records per partition.
    acknowledged: Arc<[AtomicU64; PARTITIONS as usize]>,
    tasks: Vec<JoinHandle<Duration>>,
}

impl Producers {
    /// Starts the producers and waits until each has received an acknowledgement.
    async fn start(bootstrap: &str) -> BenchResult<Producers> {
        let addresses: Arc<[String]> = bootstrap.split(',').map(str::to_owned).collect();
        let mut producers = Producers { stop: Arc::default(), acknowledged: Arc::default(), tasks: Vec::new() };
        for partition in 0..PARTITIONS {
            let producer = PartitionProducer { addresses: Arc::clone(&addresses), lookups: 0, partition, leader: None };
            let (stop, acknowledged) = (Arc::clone(&producers.stop), Arc::clone(&producers.acknowledged));
            let task = async move { producer.run(&stop, &acknowledged[partition as usize]).await };
            producers.tasks.push(tokio::spawn(task));
        }
        producers.wait_for_acks().await?;
        Ok(producers)
    }

    /// Waits until every partition has acknowledged a record sent after this call began.
    async fn wait_for_acks(&self) -> BenchResult<()> {
        let ack_counts = || self.acknowledged.each_ref().map(|count| count.load(Ordering::Acquire));
        let (started, before) = (Instant::now(), ack_counts());
        // Wait for two new acknowledgements per partition, because the first may be for a request that was already in
        // flight.
        while ack_counts().iter().zip(before).any(|(ack_counts, before)| *ack_counts < before + 2) {
            if started.elapsed() > RECOVERY_TIMEOUT {
                return Err(format!("a partition has acknowledged no records for {RECOVERY_TIMEOUT:?}").into());
            }
            sleep(SEND_INTERVAL).await;
        }
        Ok(())
    }

    /// Stops the producers and returns the longest time that any producer waited between two acknowledgements.
    async fn stop(self) -> BenchResult<Duration> {
        self.stop.store(true, Ordering::Release);
        let mut longest = Duration::ZERO;
        for task in self.tasks {
            longest = longest.max(task.await?);
        }
        Ok(longest)
    }
}

/// Produces to one partition, one record at a time.
struct PartitionProducer {
    addresses: Arc<[String]>,
    /// Number of metadata lookups so far, used to rotate through the brokers.
    lookups: usize,
    partition: i32,
    leader: Option<Connection>,
}

impl PartitionProducer {
    /// Produces until stopped and returns the longest time between two acknowledgements.
    async fn run(mut self, stop: &AtomicBool, acknowledged: &AtomicU64) -> Duration {
        let (mut last, mut longest) = (None::<Instant>, Duration::ZERO);
        while !stop.load(Ordering::Acquire) {
            match timeout(PRODUCE_TIMEOUT, self.write()).await {
                Ok(Ok(())) => {
                    longest = longest.max(last.map_or(Duration::ZERO, |last| last.elapsed()));
                    last = Some(Instant::now());
                    acknowledged.fetch_add(1, Ordering::AcqRel);
                }
                Ok(Err(_)) | Err(_) => self.leader = None,
            }
            sleep(SEND_INTERVAL).await;
        }
        // Also count the time since the last acknowledgement, in case the partition is still unavailable.
        longest.max(last.map_or(Duration::ZERO, |last| last.elapsed()))
    }

    async fn write(&mut self) -> BenchResult<()> {
        let leader = match self.leader.take() {
            Some(leader) => leader,
            None => self.connect_to_leader().await?,
        };
        let data = PartitionProduceData { index: self.partition, records: Some(batch().into()) };
        let topic = TopicProduceData { name: TOPIC.to_owned(), partition_data: vec![data], ..Default::default() };
        let timeout_ms = PRODUCE_TIMEOUT.as_millis() as i32;
        let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms, topic_data: vec![topic] };
        let version = leader.version_up_to::<ProduceRequest>(LAST_NAME_VERSION)?;
        let response = leader.send_version(&request, version).await?;
        let responses = response.responses.into_iter().flat_map(|topic| topic.partition_responses);
        match responses.map(|response| response.error_code).next() {
            Some(ErrorCode::NONE) => {
                self.leader = Some(leader);
                Ok(())
            }
            code => Err(format!("{code:?}").into()),
        }
    }

    /// Looks up the partition leader, asking a different broker each time, and connects to that leader.
    async fn connect_to_leader(&mut self) -> BenchResult<Connection> {
        let address = &self.addresses[self.lookups % self.addresses.len()];
        self.lookups += 1;
        let connection = Connection::connect(address, "benches").await?;
        let topic = MetadataRequestTopic { name: Some(TOPIC.to_owned()), ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
        let response = connection.send(&request).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let leader = partitions.find(|found| found.partition_index == self.partition).map(|found| found.leader_id);
        let leader = leader.ok_or("no such partition")?;
        let broker = response.brokers.iter().find(|broker| broker.node_id == leader).ok_or("no leader")?;
        let leader = format!("{}:{}", broker.host, broker.port);
        if leader == *address { Ok(connection) } else { Ok(Connection::connect(&leader, "benches").await?) }
    }
}

fn batch() -> Bytes {
    let mut builder = BatchBuilder::new(0);
    builder.append(crate::usage::now_seconds() as i64 * 1000, None, Some(&[b'x'; VALUE_BYTES]), &[]);
    builder.build().freeze()
}
