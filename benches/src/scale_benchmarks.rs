//! Non-streaming benchmarks: many partitions, topics, group members and idle connections.

use std::time::{Duration, Instant};

use client::{Acks, Cluster, Connection, GroupConfig, GroupConsumer, OutgoingRecord, Producer};
use protocol::ErrorCode;
use protocol::messages::create_topics::CreatableTopic;
use protocol::messages::delete_topics::DeleteTopicState;
use protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, MetadataRequest};
use protocol::records::Codec;
use tokio::task::JoinSet;

use crate::BenchResult;
use crate::metrics::{Measurements, Metric};

/// Timeout of admin requests.
const TIMEOUT_MS: i32 = 60_000;
const PARTITIONS: i32 = 1000;
/// Timeout for producing one record to every partition.
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(60);
const CHURN_TOPICS: usize = 200;
const MEMBERS: usize = 50;
const REBALANCE_PARTITIONS: i32 = 500;
const WIDE_TOPICS: usize = 50;
const WIDE_PARTITIONS: i32 = 100;
const WIDE_REQUESTS: u32 = 50;
pub(crate) const IDLE_CONNECTIONS: usize = 1000;
/// Timeout for a rebalance to complete.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates a topic with replication factor 1.
pub(crate) async fn create_topic(cluster: &Cluster, name: &str, partitions: i32) -> BenchResult<()> {
    let topic = CreatableTopic {
        name: name.to_owned(),
        num_partitions: partitions,
        replication_factor: 1,
        ..Default::default()
    };
    create_topic_from(cluster, topic).await
}

/// Creates a topic from a full specification.
pub(crate) async fn create_topic_from(cluster: &Cluster, topic: CreatableTopic) -> BenchResult<()> {
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, ..Default::default() };
    let response = cluster.any().await?.send(&request).await?;
    response.topics.into_iter().try_for_each(|topic| check(&topic.name, topic.error_code))
}

pub(crate) async fn delete_topics(cluster: &Cluster, names: &[String]) -> BenchResult<()> {
    let state = |name: &String| DeleteTopicState { name: Some(name.clone()), ..Default::default() };
    let request = DeleteTopicsRequest {
        topics: names.iter().map(state).collect(),
        topic_names: names.to_vec(),
        timeout_ms: TIMEOUT_MS,
    };
    let response = cluster.any().await?.send(&request).await?;
    response.responses.into_iter().try_for_each(|topic| check("deleting a topic", topic.error_code))
}

fn check(context: &str, code: ErrorCode) -> BenchResult<()> {
    match code {
        ErrorCode::NONE => Ok(()),
        code => Err(format!("{context}: {code}").into()),
    }
}

pub(crate) fn record(bytes: usize) -> OutgoingRecord {
    let timestamp_ms = crate::usage::now_seconds() as i64 * 1000;
    OutgoingRecord { value: Some(vec![b'x'; bytes].into()), timestamp_ms, ..Default::default() }
}

/// Creates a topic and produces one record with acks=all.
pub(crate) async fn produce_first_record(bootstrap: &str) -> BenchResult<()> {
    let cluster = Cluster::connect(bootstrap, "benches").await?;
    create_topic(&cluster, "first", 1).await?;
    Producer::new(&cluster, Acks::All, Codec::None).send("first", 0, &[record(100)]).await?;
    Ok(())
}

/// Creates a topic with 1,000 partitions and produces one record to each in a single request, retrying on retriable
/// errors.
pub(crate) async fn thousand_partitions(cluster: &Cluster) -> BenchResult<Measurements> {
    let started = Instant::now();
    create_topic(cluster, "thousand", PARTITIONS).await?;
    let records = [record(100)];
    let per_partition: Vec<(i32, &[OutgoingRecord])> =
        (0..PARTITIONS).map(|partition| (partition, &records[..])).collect();
    let mut producer = Producer::new(cluster, Acks::Leader, Codec::None);
    // Creating the partitions can outlast the producer's own timeout, and that time is part of the measurement.
    while let Err(error) = producer.send_all("thousand", &per_partition).await {
        if !error.is_retriable() || started.elapsed() > PRODUCE_TIMEOUT {
            return Err(error.into());
        }
    }
    let seconds = started.elapsed().as_secs_f64();
    delete_topics(cluster, &["thousand".to_owned()]).await?;
    Ok(Measurements::from([(Metric::Seconds, seconds)]))
}

/// Sequentially creates and then deletes topics with three partitions each.
pub(crate) async fn topic_churn(cluster: &Cluster) -> BenchResult<Measurements> {
    let names: Vec<String> = (0..CHURN_TOPICS).map(|number| format!("churn-{number}")).collect();
    let started = Instant::now();
    for name in &names {
        create_topic(cluster, name, 3).await?;
    }
    for name in &names {
        delete_topics(cluster, std::slice::from_ref(name)).await?;
    }
    Ok(Measurements::from([(Metric::Seconds, started.elapsed().as_secs_f64())]))
}

/// Measures the rate of all-topics Metadata requests with 5,000 partitions.
pub(crate) async fn wide_metadata(cluster: &Cluster) -> BenchResult<Measurements> {
    let names: Vec<String> = (0..WIDE_TOPICS).map(|number| format!("wide-{number}")).collect();
    for name in &names {
        create_topic(cluster, name, WIDE_PARTITIONS).await?;
    }
    let connection = cluster.any().await?;
    let request = MetadataRequest { topics: None, ..Default::default() };
    let started = Instant::now();
    for _ in 0..WIDE_REQUESTS {
        connection.send(&request).await?;
    }
    let per_second = f64::from(WIDE_REQUESTS) / started.elapsed().as_secs_f64();
    delete_topics(cluster, &names).await?;
    Ok(Measurements::from([(Metric::RequestsPerSecond, per_second)]))
}

/// Measures the time from the first join until 50 members share 500 partitions in the same generation. Times out after
/// a minute.
pub(crate) async fn rebalance(cluster: &Cluster) -> BenchResult<Measurements> {
    const TOPIC: &str = "rebalanced";
    create_topic(cluster, TOPIC, REBALANCE_PARTITIONS).await?;
    let seconds = time_until_stable(cluster, TOPIC).await;
    delete_topics(cluster, &[TOPIC.to_owned()]).await?;
    Ok(Measurements::from([(Metric::Seconds, seconds?)]))
}

/// Returns the seconds until the group is stable.
async fn time_until_stable(cluster: &Cluster, topic: &str) -> BenchResult<f64> {
    let (sender, mut states) = tokio::sync::mpsc::channel(MEMBERS);
    let started = Instant::now();
    let mut members = JoinSet::new();
    for number in 0..MEMBERS {
        let (cluster, sender) = (cluster.clone(), sender.clone());
        let config =
            GroupConfig { heartbeat_interval: Duration::from_millis(100), ..GroupConfig::new("rebalanced", &[topic]) };
        members.spawn(async move {
            let mut member = GroupConsumer::new(&cluster, config);
            loop {
                if member.next(Duration::from_millis(20)).await.is_err() {
                    continue;
                }
                let state = (number, member.generation_id(), member.assignment().count());
                if sender.send(state).await.is_err() {
                    return;
                }
            }
        });
    }
    drop(sender);
    let mut member_states = vec![(-1, 0); MEMBERS];
    while let Ok(Some((number, generation, partitions))) = tokio::time::timeout(REBALANCE_TIMEOUT, states.recv()).await
    {
        member_states[number] = (generation, partitions);
        let newest = member_states.iter().map(|(generation, _)| *generation).max().unwrap_or(-1);
        let assigned: usize =
            member_states.iter().filter(|(g, _)| *g == newest).map(|(_, partitions)| partitions).sum();
        let is_stable = member_states.iter().all(|(generation, _)| *generation == newest);
        if is_stable && assigned == REBALANCE_PARTITIONS as usize {
            return Ok(started.elapsed().as_secs_f64());
        }
        if started.elapsed() > REBALANCE_TIMEOUT {
            break;
        }
    }
    Err(format!("{MEMBERS} members did not settle within {REBALANCE_TIMEOUT:?}").into())
}

/// Opens 1,000 connections that send ApiVersions and Metadata and then stay idle.
pub(crate) async fn idle_connections(bootstrap: &str) -> BenchResult<Measurements> {
    let request = MetadataRequest { topics: Some(Vec::new()), ..Default::default() };
    let started = Instant::now();
    let mut connections = Vec::with_capacity(IDLE_CONNECTIONS);
    for _ in 0..IDLE_CONNECTIONS {
        let connection = Connection::connect(bootstrap, "benches").await?;
        connection.send(&request).await?;
        connections.push(connection);
    }
    let seconds = started.elapsed().as_secs_f64();
    // Give the memory sampler time to see the open connections.
    tokio::time::sleep(Duration::from_millis(200)).await;
    Ok(Measurements::from([(Metric::Seconds, seconds)]))
}
