//! Starts and controls the broker processes of a test cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use client::{Cluster, Connection};
use protocol::ErrorCode;
use protocol::messages::create_topics::{CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest};
use protocol::messages::metadata::MetadataRequest;
use security::ClientSecurity;
use tempfile::TempDir;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
pub(crate) use test_support::direct_requests::PartitionView;
use test_support::direct_requests::{controller, until_partitions};

/// Brokers with IDs from 1. Each has its own loopback address, so it can use Kafka's default ports across restarts.
pub(crate) struct TestCluster {
    pub(crate) up: BTreeMap<i32, BrokerProcess>,
    /// Brokers that were killed or stopped, kept for restart.
    down: BTreeMap<i32, BrokerProcess>,
    /// The clients' bootstrap servers.
    pub(crate) bootstrap: String,
    /// Returns the command that starts the broker with a given ID.
    program: fn(i32) -> Command,
    credentials: Option<ClusterCredentials>,
}

/// The certificates shared by all nodes, and the client security settings.
struct ClusterCredentials {
    dir: TempDir,
    security: Arc<ClientSecurity>,
}

/// The credentials that [`TestCluster::start_secured`] clusters accept.
const USER: &str = "alice";
const PASSWORD: &str = "her-secret";

impl ClusterCredentials {
    fn generate(hosts: &[String]) -> ClusterCredentials {
        let dir = tempfile::tempdir().unwrap();
        let output =
            Command::new(ottla_path()).args(["cert", "server", "--dir"]).arg(dir.path()).args(hosts).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let ca_path = dir.path().join("ca.crt").display().to_string();
        let security = ClientSecurity::read(&|key| match key {
            "security.protocol" => Some("SASL_SSL".to_owned()),
            "sasl.mechanism" => Some("SCRAM-SHA-512".to_owned()),
            "sasl.jaas.config" => Some(format!(
                "org.apache.kafka.common.security.scram.ScramLoginModule required username={USER} \
                 password=\"{PASSWORD}\";"
            )),
            "ssl.truststore.type" => Some("PEM".to_owned()),
            "ssl.truststore.location" => Some(ca_path.clone()),
            _ => None,
        });
        ClusterCredentials { dir, security: security.unwrap() }
    }

    fn settings(&self) -> Vec<String> {
        let path = |name: &str| self.dir.path().join(name).display().to_string();
        vec![
            "listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SSL".to_owned(),
            format!("ssl.keystore.location={}", path("server.pem")),
            format!("ssl.truststore.location={}", path("ca.crt")),
            format!("ottla.users={USER}:{PASSWORD}"),
            "ottla.cluster.secret=between-us".to_owned(),
        ]
    }
}

impl TestCluster {
    /// Starts `count` brokers concurrently and waits until all are ready.
    pub(crate) fn start(count: i32, settings: &[&str]) -> TestCluster {
        TestCluster::prepared(count).start_all(count, settings)
    }

    /// Like `start`, with TLS, authentication and ACLs, including between brokers.
    pub(crate) fn start_secured(count: i32, settings: &[&str]) -> TestCluster {
        let mut nodes = TestCluster::prepared(count);
        let hosts: Vec<String> = (1..=count).map(|id| nodes.host(id)).collect();
        nodes.credentials = Some(ClusterCredentials::generate(&hosts));
        nodes.start_all(count, settings)
    }

    /// Starts `count` brokers with a common voter list and waits until all are ready.
    pub(crate) fn start_all(self, count: i32, settings: &[&str]) -> TestCluster {
        let nodes = self;
        let voters: Vec<_> = (1..=count).map(|id| format!("{id}@{}:9093", nodes.host(id))).collect();
        let voters = format!("controller.quorum.voters={}", voters.join(","));
        let all = (1..=count).map(|id| (id, [&[voters.as_str()], settings].concat())).collect();
        nodes.add_nodes(all)
    }

    /// Allocates addresses without starting any broker.
    pub(crate) fn prepared(count: i32) -> TestCluster {
        TestCluster::prepared_with(count, |_| Command::new(ottla_path()))
    }

    /// Like `prepared`, with a custom command per broker.
    pub(crate) fn prepared_with(count: i32, program: fn(i32) -> Command) -> TestCluster {
        TestCluster::in_subnet(&test_support::ports::free_subnet(), count, program)
    }

    /// Like `prepared_with`, in `subnet`. The commands must be able to bind its addresses.
    pub(crate) fn in_subnet(subnet: &str, count: i32, program: fn(i32) -> Command) -> TestCluster {
        let bootstrap: Vec<_> = (1..=count).map(|id| format!("{subnet}.{id}:9092")).collect();
        TestCluster {
            up: BTreeMap::new(),
            down: BTreeMap::new(),
            bootstrap: bootstrap.join(","),
            program,
            credentials: None,
        }
    }

    /// Returns a broker's IP address.
    pub(crate) fn host(&self, id: i32) -> String {
        let (subnet, _) = self.bootstrap.split(',').next().unwrap().rsplit_once('.').unwrap();
        format!("{subnet}.{id}")
    }

    /// Starts additional brokers, each with its own settings.
    pub(crate) fn add_nodes<'s>(mut self, nodes: Vec<(i32, Vec<&'s str>)>) -> TestCluster {
        let client_protocol = if self.credentials.is_some() { "SASL_SSL" } else { "PLAINTEXT" };
        let security_settings = self.credentials.as_ref().map(ClusterCredentials::settings).unwrap_or_default();
        let started = std::thread::scope(|scope| {
            let start = |(id, extra_settings): (i32, Vec<&'s str>)| {
                let (host, program, security_settings) = (self.host(id), self.program, &security_settings);
                scope.spawn(move || {
                    let base_settings = [
                        format!("node.id={id}"),
                        "process.roles=broker,controller".to_owned(),
                        "controller.listener.names=CONTROLLER".to_owned(),
                        format!("listeners={client_protocol}://{host}:9092,CONTROLLER://{host}:9093"),
                    ];
                    let settings: Vec<&str> = base_settings
                        .iter()
                        .chain(security_settings)
                        .map(String::as_str)
                        .chain(extra_settings)
                        .collect();
                    (id, BrokerProcess::start_with_command(program(id), &settings))
                })
            };
            let threads: Vec<_> = nodes.into_iter().map(start).collect();
            threads.into_iter().map(std::thread::ScopedJoinHandle::join).collect::<Vec<_>>()
        });
        self.register_started(started);
        self
    }

    /// Records concurrently started brokers as running. If one failed to start, panics with the other brokers' logs,
    /// which may show the cause.
    fn register_started(&mut self, started: Vec<std::thread::Result<(i32, BrokerProcess)>>) {
        let failure = started.iter().find_map(|result| result.as_ref().err());
        let failure = failure.map(|panic| panic.downcast_ref::<String>().cloned().unwrap_or_default());
        let running: BTreeMap<i32, BrokerProcess> = started.into_iter().flatten().collect();
        if let Some(failure) = failure {
            let logs: Vec<String> = running.iter().map(|(id, node)| format!("broker {id}:\n{}", node.log())).collect();
            panic!("{}\nthe other brokers' logs:\n{}", failure.lines().next().unwrap_or_default(), logs.join("\n"));
        }
        self.up.extend(running);
    }

    /// Sends SIGKILL.
    pub(crate) fn kill(&mut self, id: i32) {
        let mut node = self.up.remove(&id).unwrap();
        node.crash();
        self.down.insert(id, node);
    }

    /// Sends SIGTERM and waits for the broker to exit.
    pub(crate) fn stop(&mut self, id: i32) {
        let mut node = self.up.remove(&id).unwrap();
        let status = node.stop();
        assert!(status.success(), "broker {id} exited with {status}:\n{}", node.log());
        self.down.insert(id, node);
    }

    /// Restarts all stopped brokers concurrently.
    pub(crate) fn restart_all(&mut self) {
        self.restart_some(&self.down.keys().copied().collect::<Vec<_>>());
    }

    /// Restarts the given brokers concurrently.
    pub(crate) fn restart_some(&mut self, ids: &[i32]) {
        let down: Vec<_> = ids.iter().map(|id| self.down.remove_entry(id).unwrap()).collect();
        let started = std::thread::scope(|scope| {
            let threads: Vec<_> =
                down.into_iter().map(|(id, node)| scope.spawn(move || (id, node.restart()))).collect();
            threads.into_iter().map(std::thread::ScopedJoinHandle::join).collect::<Vec<_>>()
        });
        self.register_started(started);
    }

    /// The data directories of all brokers, running or not.
    pub(crate) fn data_dirs(&self) -> BTreeMap<i32, PathBuf> {
        self.up.iter().chain(&self.down).map(|(id, node)| (*id, node.data_dir())).collect()
    }

    /// A client bootstrapped from all brokers.
    pub(crate) async fn client(&self) -> Cluster {
        Cluster::connect_as(&self.bootstrap, "test", self.security()).await.unwrap()
    }

    /// A connection to one broker.
    async fn connection(&self, id: i32) -> Connection {
        let address = format!("{}:9092", self.host(id));
        Connection::connect_as(&address, "test", &self.security()).await.unwrap()
    }

    /// The client security settings.
    fn security(&self) -> Arc<ClientSecurity> {
        self.credentials
            .as_ref()
            .map_or_else(ClientSecurity::plaintext, |credentials| Arc::clone(&credentials.security))
    }
}

impl TestCluster {
    /// The active controller, as reported by a running broker.
    pub(crate) async fn controller(&self) -> i32 {
        controller(&self.connection(*self.up.keys().next().unwrap()).await).await
    }
}

/// Creates a topic, which is then visible on every broker.
pub(crate) async fn create_topic(cluster: &Cluster, name: &str, partitions: i32, replicas: i16) {
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: replicas,
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    let response = cluster.any().await.unwrap().send(&request).await.unwrap();
    let result = &response.topics[0];
    assert_eq!(result.error_code, ErrorCode::NONE, "{:?}", result.error_message);
}

/// Creates a topic with these replicas for each partition. A test that depends on the placement needs this, because the
/// controller leaves out a broker that is fenced at that moment, as the previous controller is after any election.
pub(crate) async fn create_assigned_topic(cluster: &Cluster, name: &str, replicas: &[&[i32]]) {
    let assignment = |(partition_index, ids): (i32, &&[i32])| CreatableReplicaAssignment {
        partition_index,
        broker_ids: ids.to_vec(),
    };
    let topic = CreatableTopic {
        name: name.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: (0..).zip(replicas).map(assignment).collect(),
        ..Default::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    let is_created = async || {
        let result = cluster.any().await.unwrap().send(&request).await.unwrap().topics.remove(0);
        let has_only_fenced_replicas = result.error_code == ErrorCode::INVALID_REPLICA_ASSIGNMENT;
        assert!(has_only_fenced_replicas || result.error_code == ErrorCode::NONE, "{result:?}");
        !has_only_fenced_replicas
    };
    crate::direct_requests::eventually("the topic is created", is_created).await;
}

impl TestCluster {
    /// Waits until `condition` holds for the topic's partitions as seen by the healthy broker `node_id`.
    pub(crate) async fn until_partitions(
        &self,
        node_id: i32,
        topic: &str,
        condition: impl Fn(&[PartitionView]) -> bool,
    ) {
        until_partitions(&self.connection(node_id).await, topic, condition).await;
    }

    /// Waits until every running node lists all running brokers in its metadata. A broker can be ready before the other
    /// brokers know about it.
    pub(crate) async fn until_all_brokers_are_listed(&self) {
        for id in self.up.keys() {
            let connection = self.connection(*id).await;
            let is_complete = async || {
                let brokers = connection.send(&MetadataRequest::default()).await.unwrap().brokers;
                brokers.len() == self.up.len() && brokers.iter().all(|broker| self.up.contains_key(&broker.node_id))
            };
            crate::direct_requests::eventually("all brokers are listed", is_complete).await;
        }
    }

    /// Waits until all replicas of all partitions are in sync.
    pub(crate) async fn until_in_sync(&self, node_id: i32, topic: &str) {
        self.until_partitions(node_id, topic, |seen| seen.iter().all(|partition| partition.isr.len() == 3)).await;
    }

    /// Waits until every partition has a leader other than `old_leader`.
    pub(crate) async fn until_leader_replaced(&self, old_leader: i32, topic: &str) {
        let is_other = |partition: &PartitionView| partition.leader >= 0 && partition.leader != old_leader;
        self.until_partitions(old_leader % 3 + 1, topic, |seen| seen.iter().all(is_other)).await;
    }
}
