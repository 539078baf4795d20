//! Connections to a mirror's source, and what it says about its topics. Nothing here writes to it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client::{ClientError, Connection, join_address};
use cluster::Cluster;
use foundation::memory::blocking;
use foundation::mutex::lock;
use ordered::OrderBy;
use protocol::api::Request;
use protocol::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic};
use protocol::{ErrorCode, Uuid};
use security::ClientSecurity;
use state::cluster::Mirror;
use tokio::time::{Instant, timeout};

use super::client_settings;

pub(super) const EARLIEST: i64 = -2;
pub(super) const LATEST: i64 = -1;
pub(super) const CONSUMER_ID: i32 = -1;
/// With this replica ID, Kafka lists the log end offset in place of the high watermark.
pub(super) const DEBUGGING_ID: i32 = -2;
const REPLACED: &str = "the source was replaced";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Outdated DNS can lead a connection to another broker of the source, which lists the wrong groups without an error.
const CONNECTION_AGE_MAX: Duration = Duration::from_secs(60);

/// A cluster to read from. An error is a message for the operator.
pub(super) struct Source {
    bootstrap: String,
    /// Empty for a mirror that is being created.
    cluster_id: String,
    client_id: String,
    security: Arc<ClientSecurity>,
    response_max_bytes: usize,
    /// Where to ask for metadata, in order.
    addresses: Mutex<Vec<String>>,
    /// The shared connections, each with the time at which it was opened.
    connections: Mutex<Vec<(Arc<Connection>, Instant)>>,
}

/// The source's brokers and topics.
#[derive(Default)]
pub(super) struct SourceView {
    pub(super) cluster_id: String,
    /// The broker that has said this.
    pub(super) address: String,
    /// The ID and address of each broker.
    pub(super) brokers: Vec<(i32, String)>,
    pub(super) topics: HashMap<String, MetadataResponseTopic>,
}

/// Where a partition is read.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct SourceLeader {
    pub(super) address: String,
    pub(super) epoch: i32,
}

/// Why a partition cannot be read.
#[derive(PartialEq, Eq)]
pub(super) struct Obstacle {
    /// The cause, and after a semicolon any remedy.
    pub(super) message: String,
    pub(super) is_lasting: bool,
}

impl Obstacle {
    /// For an error of a [`Source`].
    pub(super) fn of_source(problem: &str) -> Obstacle {
        Obstacle { message: problem.to_owned(), is_lasting: problem.starts_with(REPLACED) }
    }
}

impl Source {
    /// Reads the mirror's client settings, but does not connect yet.
    pub(super) fn open(cluster: &Cluster, name: &str, mirror: &Mirror) -> Result<Source, String> {
        let (config, bootstrap) = (Arc::clone(&cluster.config()), mirror.spec.source.clone());
        let security = blocking(|| client_settings::read(config.mirror_config_dir().as_deref(), name, &bootstrap));
        Ok(Source {
            security: security.map_err(|problem| format!("broker {} cannot use {problem}", cluster.node_id()))?,
            addresses: Mutex::new(client_settings::addresses(&bootstrap)),
            bootstrap,
            cluster_id: mirror.source_cluster_id.clone(),
            client_id: format!("ottla-mirror-{name}"),
            response_max_bytes: config.limits.mirror_response_bytes(),
            connections: Mutex::default(),
        })
    }

    /// Whether this is still the source of `mirror`.
    pub(super) fn is_of(&self, mirror: &Mirror) -> bool {
        (&self.bootstrap, &self.cluster_id) == (&mirror.spec.source, &mirror.source_cluster_id)
    }

    /// Opens a connection for the caller alone, and checks that it leads to the right cluster.
    pub(super) async fn connect(&self, address: &str) -> Result<Connection, String> {
        let connect = async {
            let connection = Connection::connect_as(address, &self.client_id, &self.security).await?;
            connection.limit_responses(self.response_max_bytes);
            let response = connection.send(&metadata_request(Some(&[]))).await?;
            Ok((connection, response.cluster_id.unwrap_or_default()))
        };
        let (connection, found_id) = within_timeout(address, Box::pin(connect)).await?;
        if !self.cluster_id.is_empty() && found_id != self.cluster_id {
            return Err(format!(
                "{REPLACED}: {address} belongs to cluster {found_id}, not {}; correct the address, or fail over",
                self.cluster_id
            ));
        }
        Ok(connection)
    }

    /// Returns the connection for short requests to a broker.
    pub(super) async fn shared(&self, address: &str) -> Result<Arc<Connection>, String> {
        lock(&self.connections).retain(|(open, since)| open.is_open() && since.elapsed() < CONNECTION_AGE_MAX);
        if let Some((open, _)) = lock(&self.connections).iter().find(|(open, _)| open.address() == address) {
            return Ok(Arc::clone(open));
        }
        let connection = Arc::new(Box::pin(self.connect(address)).await?);
        lock(&self.connections).push((Arc::clone(&connection), Instant::now()));
        Ok(connection)
    }

    pub(super) async fn ask<R: Request>(&self, address: &str, request: &R) -> Result<R::Response, String> {
        let connection = self.shared(address).await?;
        let response = within_timeout(address, Box::pin(connection.send(request))).await;
        response.map_err(|problem| {
            lock(&self.connections).retain(|(other, _)| !Arc::ptr_eq(other, &connection));
            match connection.has_exceeded_limit() {
                true => format!("a response of {address} is too large for this broker; raise ottla.memory.limit"),
                false => problem,
            }
        })
    }

    /// Asks any broker about these topics, or all. Each call prefers another, because one that is cut off keeps answering.
    pub(super) async fn view(&self, topics: Option<&[String]>) -> Result<SourceView, String> {
        let (addresses, mut problem) = (lock(&self.addresses).clone(), None);
        for address in &addresses {
            match self.ask(address, &metadata_request(topics)).await {
                Ok(response) => {
                    let view = SourceView { address: address.clone(), ..SourceView::from(response) };
                    // An advertised address may be unreachable, or out of date by the next call.
                    let mut next: Vec<_> = view.brokers.iter().map(|(_, address)| address.clone()).collect();
                    let turn = next.iter().position(|other| other == address).map_or(0, |index| index + 1);
                    next.rotate_left(turn);
                    next.extend(client_settings::addresses(&self.bootstrap));
                    *lock(&self.addresses) = next;
                    return Ok(view);
                }
                Err(error) => problem = problem.or(Some(error)),
            }
        }
        Err(problem.unwrap_or_else(|| "the source has no address".to_owned()))
    }

    /// Asks every broker about all topics, and keeps the newest of what they say.
    pub(super) async fn newest_view(&self) -> Result<SourceView, String> {
        let (mut view, mut asked) = (self.view(None).await?, 0);
        while let Some((_, address)) = view.brokers.get(asked) {
            let other = SourceView::from(self.ask(address, &metadata_request(None)).await?);
            view.merge(other);
            asked += 1;
        }
        Ok(view)
    }

    /// Lists one offset of each partition, given by its topic, its index and its leader. Partitions of a topic are adjacent.
    pub(super) async fn offsets(
        &self,
        partitions: &[(&str, i32, SourceLeader)],
        timestamp: i64,
        replica_id: i32,
    ) -> Vec<Result<i64, String>> {
        let mut results = vec![Err("the source has not listed its offsets".to_owned()); partitions.len()];
        let mut addresses = Vec::new();
        for (.., SourceLeader { address, .. }) in partitions {
            if addresses.contains(&address) {
                continue;
            }
            addresses.push(address);
            let led = || partitions.iter().enumerate().filter(|(_, (.., leader))| leader.address == *address);
            let mut request = ListOffsetsRequest { replica_id, timeout_ms: 5_000, ..Default::default() };
            for (_, (topic, partition_index, leader)) in led() {
                if request.topics.last().is_none_or(|last| last.name != *topic) {
                    request.topics.push(ListOffsetsTopic { name: (*topic).to_owned(), partitions: Vec::new() });
                }
                let (partition_index, current_leader_epoch) = (*partition_index, leader.epoch);
                let wanted =
                    ListOffsetsPartition { partition_index, current_leader_epoch, timestamp, ..Default::default() };
                request.topics.last_mut().into_iter().for_each(|last| last.partitions.push(wanted.clone()));
            }
            let response = self.ask(address, &request).await;
            let topics = response.iter().flat_map(|response| &response.topics);
            let found: HashMap<_, _> = topics
                .flat_map(|topic| topic.partitions.iter().map(|one| ((&*topic.name, one.partition_index), one)))
                .collect();
            for (position, (topic, index, _)) in led() {
                results[position] = match (found.get(&(*topic, *index)), &response) {
                    (Some(one), _) if one.error_code.is_none() && one.offset >= 0 => Ok(one.offset),
                    (Some(one), _) => Err(describe_code(one.error_code)),
                    (None, Err(problem)) => Err(problem.clone()),
                    (None, Ok(_)) => continue,
                };
            }
        }
        results
    }
}

pub(super) async fn within_timeout<T>(
    address: &str,
    request: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, String> {
    let result =
        timeout(REQUEST_TIMEOUT, request).await.map_err(|_| format!("the source {address} does not respond"))?;
    result.map_err(|error| format!("cannot read the source: {error}"))
}

/// Explains an error code of the source.
pub(super) fn describe_code(code: ErrorCode) -> String {
    let remedy = match code {
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => "; grant Read and DescribeConfigs on the topic there",
        ErrorCode::GROUP_AUTHORIZATION_FAILED => "; grant Describe on the group there",
        _ => "",
    };
    format!("the source answers {code}{remedy}")
}

fn metadata_request(topics: Option<&[String]>) -> MetadataRequest {
    let topic = |name: &String| MetadataRequestTopic { name: Some(name.clone()), ..Default::default() };
    let topics = topics.map(|names| names.iter().map(topic).collect());
    MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() }
}

impl From<MetadataResponse> for SourceView {
    fn from(response: MetadataResponse) -> SourceView {
        let brokers = response.brokers.iter().map(|broker| (broker.node_id, join_address(&broker.host, broker.port)));
        let mut brokers: Vec<_> = brokers.collect();
        brokers.order();
        let named = |mut topic: MetadataResponseTopic| {
            topic.partitions.order_by_key(|partition| partition.partition_index);
            Some((topic.name.take()?, topic))
        };
        let topics = response.topics.into_iter().filter_map(named).collect();
        SourceView { cluster_id: response.cluster_id.unwrap_or_default(), address: String::new(), brokers, topics }
    }
}

impl SourceView {
    fn merge(&mut self, other: SourceView) {
        for broker in other.brokers {
            if !self.brokers.contains(&broker) {
                self.brokers.push(broker);
            }
        }
        for (name, mut topic) in other.topics {
            if let Some(known) = self.topics.remove(&name) {
                for (index, partition) in known.partitions.into_iter().enumerate() {
                    match topic.partitions.get_mut(index) {
                        Some(other) if other.leader_epoch < partition.leader_epoch => *other = partition,
                        Some(_) => {}
                        None => topic.partitions.push(partition),
                    }
                }
            }
            self.topics.insert(name, topic);
        }
    }

    /// Returns the topic, if it is still the one that had `source_id`. Without IDs, only the records can tell.
    pub(super) fn topic(&self, name: &str, source_id: Uuid) -> Result<&MetadataResponseTopic, Obstacle> {
        let lasting = |what: &str| {
            let message = format!("the topic {what} the source; the copy is kept: fail over, or delete it here");
            Err(Obstacle { message, is_lasting: true })
        };
        match self.topics.get(name).filter(|topic| topic.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) {
            None => lasting("was deleted or is not visible at"),
            Some(topic) if topic.error_code.is_error() => {
                Err(Obstacle { message: describe_code(topic.error_code), is_lasting: !topic.error_code.is_retriable() })
            }
            Some(topic) if topic.topic_id != source_id && !topic.topic_id.is_zero() && !source_id.is_zero() => {
                lasting("was recreated at")
            }
            Some(topic) => Ok(topic),
        }
    }

    pub(super) fn leader(&self, name: &str, source_id: Uuid, index: i32) -> Result<SourceLeader, Obstacle> {
        let leader = self.topic(name, source_id)?.partitions.get(index as usize).and_then(|partition| {
            let (_, address) = self.brokers.iter().find(|(id, _)| *id == partition.leader_id)?;
            Some(SourceLeader { address: address.clone(), epoch: partition.leader_epoch })
        });
        leader.ok_or_else(|| Obstacle {
            message: "the partition has no leader at the source".to_owned(),
            is_lasting: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use config::{ConfigInput, ConfigSource};

    use super::*;

    #[tokio::test]
    async fn shared_connection_is_replaced_so_that_its_name_is_resolved_again() {
        let dir = tempfile::tempdir().unwrap();
        let log_dirs = format!("log.dirs={}", dir.path().display());
        let set = ["listeners=PLAINTEXT://127.0.0.1:0", "ottla.http.listener=none", &log_dirs].map(str::to_owned);
        let (config, _) = ConfigSource::load(&ConfigInput { set: set.into(), ..Default::default() }).unwrap();
        let broker = broker::start(config).await.unwrap();
        let address = broker.addresses()[0].to_string();
        let source = Source {
            bootstrap: address.clone(),
            cluster_id: String::new(),
            client_id: "test".to_owned(),
            security: ClientSecurity::plaintext(),
            response_max_bytes: 1 << 20,
            addresses: Mutex::default(),
            connections: Mutex::default(),
        };
        let first = source.shared(&address).await.unwrap();
        assert!(Arc::ptr_eq(&first, &source.shared(&address).await.unwrap()));
        tokio::time::pause();
        tokio::time::advance(CONNECTION_AGE_MAX).await;
        tokio::time::resume();
        assert!(first.is_open() && !Arc::ptr_eq(&first, &source.shared(&address).await.unwrap()));
    }
}
