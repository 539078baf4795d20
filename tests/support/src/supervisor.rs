//! Broker processes under a supervisor, for tests that work on data directories between runs.
//!
//! Unlike `BrokerProcess`, starting a node does not wait for it: a node may wait for its peers or exit, and
//! [`Supervisor::restart_exited`] starts it again, as systemd or a kubelet would.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use client::{Cluster, Connection};
use protocol::api::Request;
use protocol::messages::describe_quorum::{
    DescribeQuorumRequest, PartitionData, RequestedPartitionData, RequestedTopicData,
};
use protocol::messages::metadata::MetadataRequest;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

/// The nodes' ports. They differ from Kafka's defaults, so that these nodes cannot conflict with `TestCluster` nodes in
/// the same subnet.
const CLIENT_PORT: u16 = 25392;
const CONTROLLER_PORT: u16 = 25393;
const HTTP_PORT: u16 = 25380;
const REGISTRY_PORT: u16 = 25381;
/// Timeout for a cluster to become healthy or a node to stop, on a machine that is busy with other tests.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The shortest time between two starts of a node that keeps exiting.
const RESTART_BACKOFF: Duration = Duration::from_millis(500);
/// Lines of each node's log that a failed test prints.
const LOG_TAIL_LINES: usize = 40;

/// A node's configuration and process.
pub struct Node {
    pub id: i32,
    pub host: String,
    pub program: PathBuf,
    /// `key=value` pairs; a later one overrides an earlier one.
    pub settings: Vec<String>,
    /// A library for `LD_PRELOAD`.
    pub preload: Option<PathBuf>,
    pub data_dir: PathBuf,
    log_path: PathBuf,
    /// The node's process, or `None` while the test keeps the node down.
    process: Option<Child>,
    started: Instant,
}

impl Node {
    pub fn client_address(&self) -> String {
        format!("{}:{CLIENT_PORT}", self.host)
    }

    pub fn controller_address(&self) -> String {
        format!("{}:{CONTROLLER_PORT}", self.host)
    }

    pub fn http_address(&self) -> String {
        format!("{}:{HTTP_PORT}", self.host)
    }

    pub fn registry_address(&self) -> String {
        format!("{}:{REGISTRY_PORT}", self.host)
    }

    /// Starts the process and returns without waiting for it.
    pub fn start(&mut self) {
        assert!(self.process.is_none(), "node {} is already running", self.id);
        let node_settings = [
            format!("node.id={}", self.id),
            "process.roles=broker,controller".to_owned(),
            "controller.listener.names=CONTROLLER".to_owned(),
            format!("listeners=PLAINTEXT://{},CONTROLLER://{}", self.client_address(), self.controller_address()),
            format!("ottla.http.listener={}", self.http_address()),
            format!("ottla.registry.listener={}", self.registry_address()),
            format!("log.dirs={}", self.data_dir.display()),
        ];
        let mut command = Command::new(&self.program);
        command.args(node_settings.iter().chain(&self.settings).flat_map(|setting| ["--set", setting]));
        // Remove the test's own `OTTLA_` variables, which the broker would read as settings.
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("OTTLA_")) {
            command.env_remove(name);
        }
        command.envs(self.preload.iter().map(|library| ("LD_PRELOAD", library)));
        self.annotate_log("starting");
        let log = OpenOptions::new().append(true).open(&self.log_path).unwrap();
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.process = Some(command.spawn().unwrap_or_else(|error| panic!("{}: {error}", self.program.display())));
        self.started = Instant::now();
    }

    pub fn pid(&self) -> u32 {
        self.process.as_ref().expect("the node was started").id()
    }

    /// Sends a signal, unless the process has exited.
    pub fn signal(&mut self, signal: Signal) {
        if let Some(process) = &mut self.process
            && process.try_wait().unwrap().is_none()
        {
            kill_process(Pid::from_child(process), signal).unwrap();
        }
    }

    /// Waits until the process has exited. The node stays down until the next [`Node::start`].
    pub fn wait(&mut self) -> ExitStatus {
        let started = Instant::now();
        loop {
            if let Some(status) = self.process.as_mut().expect("the node was started").try_wait().unwrap() {
                self.process = None;
                self.annotate_log(&format!("ended with {status}"));
                return status;
            }
            assert!(started.elapsed() < RECOVERY_TIMEOUT, "node {} did not stop", self.id);
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Sends SIGTERM and asserts a clean exit.
    pub fn stop(&mut self) {
        self.signal(Signal::TERM);
        let status = self.wait();
        assert!(status.success(), "node {} stopped with {status}", self.id);
    }

    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.wait();
    }

    /// The log of all runs of this node.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log_path).unwrap_or_default()).into_owned()
    }

    /// Adds a line to the node's log, so that the log shows what the test did and when.
    pub fn annotate_log(&self, event: &str) {
        let mut log = OpenOptions::new().create(true).append(true).open(&self.log_path).unwrap();
        log.write_all(format!("---- test: {event}\n").as_bytes()).unwrap();
    }

    /// The body of a successful GET, or why there is none.
    pub fn http_get(&self, path: &str) -> Result<String, String> {
        let exchange = || -> std::io::Result<String> {
            let mut stream = TcpStream::connect(self.http_address())?;
            stream.set_read_timeout(Some(REQUEST_TIMEOUT))?;
            stream
                .write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes())?;
            let mut response = String::new();
            stream.read_to_string(&mut response)?;
            Ok(response)
        };
        let response = exchange().map_err(|error| format!("node {}: {path}: {error}", self.id))?;
        let body = response.split_once("\r\n\r\n").map_or("", |(_, body)| body.trim());
        match response.starts_with("HTTP/1.1 200") {
            true => Ok(body.to_owned()),
            false => Err(format!("node {}: {path}: {body}", self.id)),
        }
    }

    /// The metadata quorum, as this node reports it.
    pub async fn quorum(&self) -> Result<PartitionData, String> {
        let partitions = vec![RequestedPartitionData { partition_index: 0 }];
        let topics = vec![RequestedTopicData { topic_name: "__cluster_metadata".to_owned(), partitions }];
        let response = request(&self.client_address(), &DescribeQuorumRequest { topics }).await?;
        let quorum = response.topics.first().and_then(|topic| topic.partitions.first());
        let quorum = quorum.filter(|quorum| !quorum.error_code.is_error() && quorum.leader_id >= 0);
        quorum.cloned().ok_or_else(|| format!("node {} reports no quorum: {response:?}", self.id))
    }

    /// Checks that this node is ready and sees `node_count` voters and brokers, and every replica in the ISR.
    async fn check_health(&self, node_count: usize) -> Result<(), String> {
        self.http_get("/readyz")?;
        let quorum = self.quorum().await?;
        if quorum.current_voters.len() != node_count {
            return Err(format!("node {} sees the voters {:?}", self.id, quorum.current_voters));
        }
        let metadata = request(&self.client_address(), &MetadataRequest { topics: None, ..Default::default() }).await?;
        if metadata.brokers.len() != node_count {
            return Err(format!("node {} sees the brokers {:?}", self.id, metadata.brokers));
        }
        for topic in &metadata.topics {
            let mut partitions = topic.partitions.iter();
            if let Some(partition) = partitions.find(|p| p.leader_id < 0 || p.isr_nodes.len() < p.replica_nodes.len()) {
                return Err(format!("node {} sees {:?} as {partition:?}", self.id, topic.name));
            }
        }
        Ok(())
    }

    fn kill_without_panicking(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// A node that a test has taken from its supervisor must not outlive the test's failure either.
impl Drop for Node {
    fn drop(&mut self) {
        self.kill_without_panicking();
    }
}

/// Sends one request on a new connection, without retries.
pub async fn request<R: Request>(address: &str, request: &R) -> Result<R::Response, String> {
    let exchange = async { Connection::connect(address, "test").await?.send(request).await };
    match timeout(REQUEST_TIMEOUT, exchange).await {
        Ok(result) => result.map_err(|error| format!("{address}: {}: {error}", R::NAME)),
        Err(_) => Err(format!("{address}: no response to {}", R::NAME)),
    }
}

/// The nodes of one cluster, with ids from 1. Dropping it kills them, and fails the test if one of them panicked.
pub struct Supervisor {
    pub nodes: BTreeMap<i32, Node>,
    /// How often a node exited on its own and was restarted.
    pub restarts: u32,
    root: TempDir,
}

impl Supervisor {
    /// Prepares `count` nodes in a loopback subnet of their own, without starting them.
    pub fn new(count: i32, program: &Path, settings: &[&str]) -> Supervisor {
        Supervisor::in_subnet(&crate::ports::free_subnet(), count, program, settings)
    }

    /// Like `new`, in `subnet` (the first three octets of an address).
    pub fn in_subnet(subnet: &str, count: i32, program: &Path, settings: &[&str]) -> Supervisor {
        let root = tempfile::Builder::new().prefix("ottla-cluster-").tempdir().unwrap();
        let voters: Vec<String> = (1..=count).map(|id| format!("{id}@{subnet}.{id}:{CONTROLLER_PORT}")).collect();
        let voters = format!("controller.quorum.voters={}", voters.join(","));
        let node = |id: i32| Node {
            id,
            host: format!("{subnet}.{id}"),
            program: program.to_owned(),
            settings: [voters.as_str()].iter().chain(settings).map(|setting| setting.to_string()).collect(),
            preload: None,
            data_dir: root.path().join(format!("data/node-{id}")),
            log_path: root.path().join(format!("node-{id}.log")),
            process: None,
            started: Instant::now(),
        };
        fs::create_dir(root.path().join("data")).unwrap();
        Supervisor { nodes: (1..=count).map(|id| (id, node(id))).collect(), restarts: 0, root }
    }

    /// The directory with the nodes' log output, and their data directories under `data/`. Tests may add their own
    /// files.
    pub fn root(&self) -> &Path {
        self.root.path()
    }

    pub fn node(&mut self, id: i32) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }

    pub fn client_addresses(&self) -> Vec<String> {
        self.nodes.values().map(Node::client_address).collect()
    }

    pub async fn client(&self) -> Cluster {
        Cluster::connect(&self.client_addresses().join(","), "test").await.unwrap()
    }

    pub fn start_all(&mut self) {
        self.nodes.values_mut().for_each(Node::start);
    }

    pub fn stop_all(&mut self) {
        self.nodes.values_mut().for_each(Node::stop);
    }

    /// Kills all running nodes before any of them can react to the loss of another.
    pub fn kill_all(&mut self) {
        self.nodes.values_mut().for_each(|node| node.signal(Signal::STOP));
        self.nodes.values_mut().filter(|node| node.process.is_some()).for_each(Node::kill);
    }

    /// Restarts the nodes that exited on their own. Fails the test if one of them panicked.
    pub fn restart_exited(&mut self) {
        for node in self.nodes.values_mut().filter(|node| node.started.elapsed() > RESTART_BACKOFF) {
            if node.process.as_mut().is_some_and(|process| process.try_wait().unwrap().is_some()) {
                let status = node.wait();
                assert!(!node.log().contains("panicked at"), "the broker panicked: node {}", node.id);
                eprintln!("    node {} exited with {status} and is restarted", node.id);
                self.restarts += 1;
                node.start();
            }
        }
    }

    /// Lets `duration` pass while restarting nodes that exit.
    pub async fn run_for(&mut self, duration: Duration) {
        let started = Instant::now();
        while started.elapsed() < duration {
            sleep(POLL_INTERVAL.min(duration)).await;
            self.restart_exited();
        }
    }

    /// Polls `check` until it succeeds, while restarting nodes that exit. Fails the test with its last error otherwise.
    pub async fn wait_until<T>(
        &mut self,
        goal: &str,
        mut check: impl AsyncFnMut(&Supervisor) -> Result<T, String>,
    ) -> T {
        let started = Instant::now();
        loop {
            match check(self).await {
                Ok(value) => return value,
                Err(last_error) => {
                    assert!(started.elapsed() < RECOVERY_TIMEOUT, "expected that {goal}, but {last_error}")
                }
            }
            self.run_for(POLL_INTERVAL).await;
        }
    }

    /// Checks that every node is ready, a voter, and in the ISR of all its partitions.
    pub async fn check_health(&self) -> Result<(), String> {
        for node in self.nodes.values() {
            node.check_health(self.nodes.len()).await?;
        }
        Ok(())
    }

    pub async fn wait_until_healthy(&mut self) {
        self.wait_until("the cluster becomes healthy", Supervisor::check_health).await;
    }

    /// The id of the active controller.
    pub async fn controller(&mut self) -> i32 {
        self.wait_until("there is a controller", async |cluster| Ok(cluster.nodes[&1].quorum().await?.leader_id)).await
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.nodes.values_mut().for_each(Node::kill_without_panicking);
        let panicked = self.nodes.values().find(|node| node.log().contains("panicked at")).map(|node| node.id);
        if panicked.is_none() && !std::thread::panicking() {
            return;
        }
        for node in self.nodes.values() {
            let log = node.log();
            let lines: Vec<&str> = log.lines().collect();
            let tail = lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n");
            eprintln!("==== node {} at {} ====\n{tail}", node.id, node.host);
        }
        self.root.disable_cleanup(true);
        eprintln!("logs and data directories are kept in {}", self.root().display());
        if let Some(id) = panicked {
            eprintln!("the broker panicked: node {id}");
            // Fail the test unless it is already panicking, because a second panic would abort the test binary.
            assert!(std::thread::panicking(), "node {id} panicked");
        }
    }
}
