//! The nodes of the cluster, and the operations on them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Connection};
use futures_util::future::{join_all, try_join_all};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};
use protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponsePartition};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::error::DevError;
use crate::node::{Node, NodeState};
use crate::ports::NodePorts;
use crate::proxy::Proxy;
use crate::scratch_dir::ScratchDir;
use crate::{DevConfig, InitialTopic, settings};

/// The pause between two looks at the metadata. Callers limit the total time.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Arc<Node>>,
    pub(crate) proxy: Arc<Proxy>,
    program: PathBuf,
    /// The URL of `routes.rs`.
    url: String,
    pub(crate) dir: ScratchDir,
}

impl Cluster {
    /// Prepares a cluster whose nodes are all stopped.
    pub(crate) fn new(config: &DevConfig, url: String) -> Result<Cluster, String> {
        let port = |index: u16| match config.first_port {
            None => Ok(0),
            Some(first) => first.checked_add(index).ok_or("--port is too high for this number of nodes"),
        };
        let ports = (0..config.nodes).map(|index| NodePorts::new(port(index)?)).collect::<Result<Vec<_>, _>>()?;
        let program = std::env::current_exe().map_err(|error| format!("cannot find this program: {error}"))?;
        let dir = ScratchDir::new(&program)
            .map_err(|error| format!("cannot create a temporary directory: {error}; set TMPDIR to a writable one"))?;
        let settings = settings::for_nodes(dir.path(), &ports, &config.settings)?;
        let nodes = ports.into_iter().zip(settings).zip(1..);
        let nodes = nodes.map(|((ports, settings), id)| Arc::new(Node::new(id, ports, settings))).collect();
        Ok(Cluster { nodes, proxy: Arc::default(), program, url, dir })
    }

    /// The addresses that a test needs.
    pub(crate) fn describe(&self) -> Value {
        let nodes: Vec<Value> = self.nodes.iter().map(|node| node.describe()).collect();
        let addresses: Vec<String> = self.nodes.iter().map(|node| node.ports.kafka.address().to_string()).collect();
        json!({
            "bootstrap_servers": addresses.join(","),
            "schema_registry_url": nodes[0]["schema_registry_url"],
            "console_url": nodes[0]["console_url"],
            "dev_url": self.url,
            "directory": self.dir.path().to_string_lossy(),
            "durable": false,
            "nodes": nodes,
        })
    }

    pub(crate) fn node(&self, id: i32) -> Result<&Arc<Node>, DevError> {
        let found = self.nodes.iter().find(|node| node.id == id);
        found
            .ok_or_else(|| DevError::not_found(format!("there is no node {id}; the IDs are 1 to {}", self.nodes.len())))
    }

    /// Starts all nodes, and creates `topics`.
    pub(crate) async fn start(&self, topics: &[InitialTopic]) -> Result<(), DevError> {
        self.nodes.iter().try_for_each(|node| self.spawn(node))?;
        try_join_all(self.nodes.iter().map(|node| node.await_running())).await?;
        if !topics.is_empty() {
            self.create_topics(topics).await?;
        }
        Ok(())
    }

    /// Starts a node if it is stopped. It can finish starting only with a majority, so only then does this wait.
    pub(crate) async fn start_node(&self, node: &Arc<Node>) -> Result<(), DevError> {
        if node.is_stopped() {
            self.spawn(node)?;
        }
        let started: Vec<_> = self.nodes.iter().filter(|node| !node.is_stopped()).collect();
        if started.len() > self.nodes.len() / 2 {
            try_join_all(started.iter().map(|node| node.await_running())).await?;
        }
        Ok(())
    }

    fn spawn(&self, node: &Arc<Node>) -> Result<(), DevError> {
        let spawned = self.dir.keep_alive().and_then(|dir| node.spawn(&self.program, dir, Arc::clone(&self.proxy)));
        spawned.map_err(|error| DevError::conflict(format!("cannot start node {}: {error}", node.id)))
    }

    pub(crate) async fn kill(&self) {
        join_all(self.nodes.iter().map(|node| node.kill())).await;
    }

    pub(crate) fn running_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.iter().filter(|node| matches!(node.state(), NodeState::Running(_)))
    }

    /// Connects to each running broker behind its proxy, so that these requests are neither listed nor failed.
    pub(crate) async fn connect(&self) -> Result<Vec<Connection>, DevError> {
        let mut connections = Vec::new();
        for node in &self.nodes {
            if let NodeState::Running(address) = node.state() {
                connections.push(Connection::connect(&address.to_string(), "ottla-dev").await?);
            }
        }
        if connections.is_empty() {
            return Err(DevError::conflict("no node is running; start one first"));
        }
        Ok(connections)
    }

    /// Returns once every node knows the topics.
    async fn create_topics(&self, topics: &[InitialTopic]) -> Result<(), DevError> {
        let config =
            |(name, value): &(String, String)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) };
        let creatable = |topic: &InitialTopic| CreatableTopic {
            name: topic.name.clone(),
            num_partitions: topic.partitions,
            replication_factor: -1,
            configs: topic.configs.iter().map(config).collect(),
            ..Default::default()
        };
        let request = CreateTopicsRequest { topics: topics.iter().map(creatable).collect(), ..Default::default() };
        let brokers = self.connect().await?;
        for result in brokers[0].send(&request).await?.topics {
            ClientError::check(
                format!("cannot create topic {}", result.name),
                result.error_code,
                result.error_message,
            )?;
        }
        for topic in topics {
            await_topic(&brokers[1..], &topic.name).await?;
        }
        Ok(())
    }

    /// Runs `task`, which is `compact` or `retention`, on all running replicas of a topic.
    pub(crate) async fn clean_topic(&self, task: &str, topic: &str) -> Result<Value, DevError> {
        let brokers = self.connect().await?;
        existing_partitions(&brokers, topic).await?;
        await_topic(&brokers, topic).await?;
        let replies = try_join_all(self.running_nodes().map(|node| node.ask(json!({ task: topic })))).await?;
        let removed_bytes: u64 = replies.iter().filter_map(|reply| reply["removed_bytes"].as_u64()).sum();
        Ok(json!({ "topic": topic, "removed_bytes": removed_bytes }))
    }
}

/// Returns a topic's partitions as `broker` knows them, or `None` if it does not know the topic.
pub(crate) async fn partitions(
    broker: &Connection,
    topic: &str,
) -> Result<Option<Vec<MetadataResponsePartition>>, DevError> {
    let topics = Some(vec![MetadataRequestTopic { name: Some(topic.to_owned()), ..Default::default() }]);
    let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() };
    let found = broker.send(&request).await?.topics.pop();
    let Some(found) = found.filter(|found| found.error_code != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) else {
        return Ok(None);
    };
    ClientError::check(format!("topic {topic}"), found.error_code, None)?;
    Ok(Some(found.partitions))
}

async fn await_topic(brokers: &[Connection], topic: &str) -> Result<(), DevError> {
    for broker in brokers {
        while partitions(broker, topic).await?.is_none() {
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Asks every broker, because a new topic reaches them one by one.
pub(crate) async fn existing_partitions(
    brokers: &[Connection],
    topic: &str,
) -> Result<Vec<MetadataResponsePartition>, DevError> {
    for broker in brokers {
        if let Some(found) = partitions(broker, topic).await? {
            return Ok(found);
        }
    }
    Err(DevError::not_found(format!("there is no topic {topic}")))
}
