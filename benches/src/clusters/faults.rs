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

use crate::contender::{IDS, Trio};
use crate::{Outcome, scenes};

const TOPIC: &str = "faults";
/// Each broker leads two partitions.
const PARTITIONS: i32 = 6;
const VALUE_BYTES: usize = 100;
/// The last Produce version that identifies topics by name instead of ID.
const LAST_NAME_VERSION: i16 = 12;
/// Produce timeout, after which the producer looks up the leader on another broker.
const GIVE_UP: Duration = Duration::from_millis(500);
/// Delay between records, and retry backoff.
const PAUSE: Duration = Duration::from_millis(5);
/// Period of normal traffic before the fault and after recovery.
const CALM: Duration = Duration::from_secs(1);
/// Timeout for the cluster to recover.
const PATIENCE: Duration = Duration::from_secs(90);

/// The fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// SIGKILL for a partition leader that is not the active controller.
    LeaderKilled,
    /// SIGKILL for the broker that is the active controller.
    ControllerKilled,
    /// Pauses a partition leader until failover completes, then resumes it.
    Paused,
    /// A rolling restart.
    Restarts,
}

/// Injects the fault, waits for a full ISR and returns the longest acknowledgement gap.
///
/// # Errors
/// Fails if the cluster does not recover.
pub(crate) async fn longest_gap(trio: &mut Trio, fault: Fault) -> Outcome<Duration> {
    let cluster = Cluster::connect(&trio.bootstrap, "benches").await?;
    let settings = vec![CreatableTopicConfig { name: "min.insync.replicas".into(), value: Some("2".into()) }];
    let topic = CreatableTopic {
        name: TOPIC.to_owned(),
        num_partitions: PARTITIONS,
        replication_factor: IDS.len() as i16,
        configs: settings,
        ..Default::default()
    };
    scenes::create_as(&cluster, topic).await?;
    let topic = until_whole(&cluster).await?;
    let writers = Writers::start(&trio.bootstrap).await?;
    sleep(CALM).await;
    let result = happen(trio, fault, &cluster, &topic, &writers).await;
    let gap = writers.stop().await?;
    result?;
    scenes::delete(&cluster, &[TOPIC.to_owned()]).await?;
    Ok(gap)
}

async fn happen(
    trio: &mut Trio,
    fault: Fault,
    cluster: &Cluster,
    topic: &TopicMetadata,
    writers: &Writers,
) -> Outcome<()> {
    let controller = controller(cluster).await?;
    let leader = leader_beside(topic, controller).ok_or("only the controller leads partitions")?;
    match fault {
        Fault::LeaderKilled | Fault::ControllerKilled => {
            let id = if fault == Fault::LeaderKilled { leader } else { controller };
            trio.kill(id);
            writers.until_acknowledged().await?;
            trio.restart(id)?;
            until_whole(cluster).await?;
        }
        Fault::Paused => {
            trio.pause(leader)?;
            let got_over_it = writers.until_acknowledged().await;
            trio.resume(leader)?;
            got_over_it?;
            until_whole(cluster).await?;
        }
        Fault::Restarts => {
            for id in IDS {
                trio.stop(id)?;
                trio.restart(id)?;
                until_whole(cluster).await?;
            }
        }
    }
    sleep(CALM).await;
    Ok(())
}

/// The broker that leads the metadata quorum.
async fn controller(cluster: &Cluster) -> Outcome<i32> {
    let partitions = vec![RequestedPartitionData { partition_index: 0 }];
    let topics = vec![RequestedTopicData { topic_name: "__cluster_metadata".into(), partitions }];
    let answer = cluster.any().await?.send(&DescribeQuorumRequest { topics }).await?;
    let partition = answer.topics.first().and_then(|topic| topic.partitions.first());
    let leader = partition.filter(|partition| !partition.error_code.is_error()).map(|partition| partition.leader_id);
    leader.ok_or_else(|| "nobody says who the controller is".into())
}

/// Returns the broker, other than the controller, that leads the most partitions.
fn leader_beside(topic: &TopicMetadata, controller: i32) -> Option<i32> {
    let led = |id: i32| topic.partitions.iter().filter(|partition| partition.leader == Some(id)).count();
    IDS.into_iter().filter(|id| *id != controller && led(*id) > 0).max_by_key(|id| led(*id))
}

/// Waits until every partition has a leader and a full ISR.
async fn until_whole(cluster: &Cluster) -> Outcome<Arc<TopicMetadata>> {
    let begun = Instant::now();
    loop {
        let seen = match timeout(GIVE_UP, cluster.topic(TOPIC)).await {
            Ok(Ok(topic)) => {
                let is_whole = |partition: &client::PartitionMetadata| {
                    partition.leader.is_some() && partition.isr.len() == IDS.len()
                };
                if topic.partition_count() == PARTITIONS && topic.partitions.iter().all(is_whole) {
                    return Ok(topic);
                }
                format!("{:?}", topic.partitions)
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no answer".to_owned(),
        };
        if begun.elapsed() > PATIENCE {
            return Err(format!("the brokers are not in sync again after {PATIENCE:?}: {seen}").into());
        }
        sleep(PAUSE).await;
    }
}

/// One producer per partition.
struct Writers {
    stop: Arc<AtomicBool>,
    /// Acknowledged records per partition.
    acknowledged: Arc<[AtomicU64; PARTITIONS as usize]>,
    tasks: Vec<JoinHandle<Duration>>,
}

impl Writers {
    /// Starts the producers and waits until each has received an acknowledgement.
    async fn start(bootstrap: &str) -> Outcome<Writers> {
        let addresses: Arc<[String]> = bootstrap.split(',').map(str::to_owned).collect();
        let mut writers = Writers { stop: Arc::default(), acknowledged: Arc::default(), tasks: Vec::new() };
        for partition in 0..PARTITIONS {
            let writer = Writer { addresses: Arc::clone(&addresses), asked: 0, partition, leader: None };
            let (stop, acknowledged) = (Arc::clone(&writers.stop), Arc::clone(&writers.acknowledged));
            let task = async move { writer.write_on(&stop, &acknowledged[partition as usize]).await };
            writers.tasks.push(tokio::spawn(task));
        }
        writers.until_acknowledged().await?;
        Ok(writers)
    }

    /// Waits until every partition has acknowledged a record sent after this call began.
    async fn until_acknowledged(&self) -> Outcome<()> {
        let now = || self.acknowledged.each_ref().map(|count| count.load(Ordering::Acquire));
        let (begun, before) = (Instant::now(), now());
        // The first acknowledgement may be for a request that was already in flight.
        while now().iter().zip(before).any(|(now, before)| *now < before + 2) {
            if begun.elapsed() > PATIENCE {
                return Err(format!("nothing is acknowledged in some partition for {PATIENCE:?}").into());
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Stops the producers and returns the longest gap of any of them.
    async fn stop(self) -> Outcome<Duration> {
        self.stop.store(true, Ordering::Release);
        let mut longest = Duration::ZERO;
        for task in self.tasks {
            longest = longest.max(task.await?);
        }
        Ok(longest)
    }
}

/// Produces to one partition, one record at a time.
struct Writer {
    addresses: Arc<[String]>,
    /// Number of metadata lookups so far, used to rotate through the brokers.
    asked: usize,
    partition: i32,
    leader: Option<Connection>,
}

impl Writer {
    /// Produces until stopped and returns the longest time between two acknowledgements.
    async fn write_on(mut self, stop: &AtomicBool, acknowledged: &AtomicU64) -> Duration {
        let (mut last, mut longest) = (None::<Instant>, Duration::ZERO);
        while !stop.load(Ordering::Acquire) {
            match timeout(GIVE_UP, self.write()).await {
                Ok(Ok(())) => {
                    longest = longest.max(last.map_or(Duration::ZERO, |last| last.elapsed()));
                    last = Some(Instant::now());
                    acknowledged.fetch_add(1, Ordering::AcqRel);
                }
                Ok(Err(_)) | Err(_) => self.leader = None,
            }
            sleep(PAUSE).await;
        }
        // Include a gap that is still open at the end.
        longest.max(last.map_or(Duration::ZERO, |last| last.elapsed()))
    }

    async fn write(&mut self) -> Outcome<()> {
        let leader = match self.leader.take() {
            Some(leader) => leader,
            None => self.find().await?,
        };
        let data = PartitionProduceData { index: self.partition, records: Some(batch().into()) };
        let topic = TopicProduceData { name: TOPIC.to_owned(), partition_data: vec![data], ..Default::default() };
        let timeout_ms = GIVE_UP.as_millis() as i32;
        let request = ProduceRequest { transactional_id: None, acks: -1, timeout_ms, topic_data: vec![topic] };
        let version = leader.version_up_to::<ProduceRequest>(LAST_NAME_VERSION)?;
        let answer = leader.send_version(&request, version).await?;
        let answers = answer.responses.into_iter().flat_map(|topic| topic.partition_responses);
        match answers.map(|answer| answer.error_code).next() {
            Some(ErrorCode::NONE) => {
                self.leader = Some(leader);
                Ok(())
            }
            code => Err(format!("{code:?}").into()),
        }
    }

    /// Looks up the partition leader on the next broker and connects to that leader.
    async fn find(&mut self) -> Outcome<Connection> {
        let address = &self.addresses[self.asked % self.addresses.len()];
        self.asked += 1;
        let connection = Connection::connect(address, "benches").await?;
        let topic = MetadataRequestTopic { name: Some(TOPIC.to_owned()), ..Default::default() };
        let request = MetadataRequest { topics: Some(vec![topic]), ..Default::default() };
        let answer = connection.send(&request).await?;
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        let leader = partitions.find(|found| found.partition_index == self.partition).map(|found| found.leader_id);
        let leader = leader.ok_or("no such partition")?;
        let broker = answer.brokers.iter().find(|broker| broker.node_id == leader).ok_or("no leader")?;
        let leader = format!("{}:{}", broker.host, broker.port);
        if leader == *address { Ok(connection) } else { Ok(Connection::connect(&leader, "benches").await?) }
    }
}

fn batch() -> Bytes {
    let mut builder = BatchBuilder::new(0);
    builder.append(crate::usage::now_seconds() as i64 * 1000, None, Some(&[b'x'; VALUE_BYTES]), &[]);
    builder.build().freeze()
}
