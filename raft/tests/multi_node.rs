//! Multi-node tests in one process over real sockets: bootstrap, failover and rejoining.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::future::Future;
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::{ErrorCode, Uuid};
use raft::{MemberAddress, MemberTls, MultiNodeConfig, PeerAuthn, ProposeError, Quorum, QuorumConfig, RaftError};
use security::{CertificateAuthority, ClientTls, Secret, ServerTls, TlsSettings};
use state::cluster::{
    BrokerIncarnation, Command, CommandResult, ConfigAlteration, ConfigChange, ConfigOperation, ConfigResource, Image,
    RegisterBroker,
};
use state::liveness::{Heartbeat, LivenessConfig, TargetState};
use tempfile::TempDir;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConnection, Stream};

/// Far longer than any operation; only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The directories and ports of all nodes, running or not.
struct Cluster {
    dir: TempDir,
    ports: BTreeMap<i32, u16>,
    /// The voter list that every node is configured with.
    voter_ids: Vec<i32>,
    nodes: BTreeMap<i32, Quorum>,
    snapshot_interval_entries: u64,
    /// The CA of each node's certificate. Nodes without an entry use plaintext.
    cas: BTreeMap<i32, Arc<CertificateAuthority>>,
}

impl Cluster {
    fn new(ids: impl IntoIterator<Item = i32>) -> Cluster {
        // Bind all sockets at once, so that the ports are distinct.
        let sockets: BTreeMap<i32, TcpListener> = ids.into_iter().map(|id| (id, bind(0))).collect();
        let ports = sockets.iter().map(|(id, socket)| (*id, socket.local_addr().unwrap().port())).collect();
        let voter_ids = sockets.keys().copied().collect();
        Cluster {
            dir: tempfile::tempdir().unwrap(),
            ports,
            voter_ids,
            nodes: BTreeMap::new(),
            snapshot_interval_entries: 10_000,
            cas: BTreeMap::new(),
        }
    }

    fn path(&self, id: i32) -> PathBuf {
        self.dir.path().join(id.to_string())
    }

    fn config(&self, id: i32) -> QuorumConfig {
        let address = |id: &i32| MemberAddress { node_id: None, host: "localhost".to_owned(), port: self.ports[id] };
        let members = MultiNodeConfig {
            role: raft::NodeRole::default(),
            sockets: vec![bind(self.ports[&id])],
            advertised: ("localhost".to_owned(), self.ports[&id]),
            voters: self.voter_ids.iter().map(address).collect(),
            secret: Some(Secret::new("between us")),
            previous_secret: None,
            peer_authn: PeerAuthn::None,
            tls: self.cas.get(&id).map(|ca| tls(ca)),
        };
        assert!(!format!("{members:?}").contains("between us"));
        QuorumConfig {
            multi_node: Some(members),
            liveness: LivenessConfig {
                heartbeat_interval_ms: 100,
                session_timeout_ms: 1_000,
                suspicion_timeout_ms: 300,
            },
            snapshot_interval_entries: self.snapshot_interval_entries,
            ..QuorumConfig::new(self.path(id), id)
        }
    }

    /// Starts the nodes concurrently.
    async fn start(&mut self, ids: impl IntoIterator<Item = i32>) {
        let starting: Vec<_> = ids.into_iter().map(|id| (id, tokio::spawn(Quorum::start(self.config(id))))).collect();
        for (id, started) in starting {
            let quorum = with_timeout(started, "the start of a node").await.unwrap().unwrap();
            self.nodes.insert(id, quorum);
        }
    }

    async fn stop(&mut self, id: i32) {
        self.nodes.remove(&id).unwrap().shutdown().await;
    }

    async fn stop_all(&mut self) {
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            self.stop(id).await;
        }
    }

    fn leader(&self) -> i32 {
        let leader = self.nodes.values().next().unwrap().leader_id();
        leader.expect("a leader is elected")
    }

    /// Waits until all running nodes have the same image, and returns it.
    async fn await_same_image(&self) -> Image {
        let newest = self.nodes.values().map(Quorum::applied_index).max().unwrap();
        for quorum in self.nodes.values() {
            eventually(quorum, |image| image.applied_index() >= newest).await;
        }
        let images: Vec<_> = self.nodes.values().map(Quorum::image).collect();
        for image in &images {
            assert_eq!(contents(image), contents(&images[0]));
        }
        Image::clone(&images[0])
    }

    /// Waits until every node reports exactly these voters.
    async fn await_voters(&self, ids: &[i32]) {
        let settled = async {
            let has_voters = |quorum: &Quorum| {
                let status = quorum.status();
                let voters: Vec<i32> = status.voters.iter().map(|voter| voter.node_id).collect();
                voters == ids && status.observers.is_empty()
            };
            while !self.nodes.values().all(has_voters) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        with_timeout(settled, "the change of the voters").await;
    }
}

/// Mutual TLS settings with a certificate issued by `ca`.
fn tls_properties(ca: &CertificateAuthority) -> impl Fn(&str) -> Option<String> {
    let issued = ca.issue("node", &["localhost".to_owned()], 1).unwrap();
    let ca_pem = ca.certificate_pem().to_owned();
    move |key: &str| match key {
        "ssl.keystore.type" | "ssl.truststore.type" => Some("PEM".to_owned()),
        "ssl.keystore.key" => Some(issued.key_pem.reveal().to_owned()),
        "ssl.keystore.certificate.chain" => Some(issued.certificate_pem.clone()),
        "ssl.truststore.certificates" => Some(ca_pem.clone()),
        "ssl.client.auth" => Some("required".to_owned()),
        _ => None,
    }
}

fn tls(ca: &CertificateAuthority) -> MemberTls {
    let get = tls_properties(ca);
    let server = ServerTls::load(&TlsSettings::for_server(&get).unwrap()).unwrap().config();
    let client = ClientTls::load(&TlsSettings::for_client(&get).unwrap()).unwrap().config();
    MemberTls { server: Box::new(move || Arc::clone(&server)), client: Box::new(move || Arc::clone(&client)) }
}

/// Binds with retries, because the listener of a node that just stopped or failed to start closes in the background.
fn bind(port: u16) -> TcpListener {
    let started = Instant::now();
    loop {
        match TcpListener::bind(("127.0.0.1", port)) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && started.elapsed() < TIMEOUT => {
                std::thread::sleep(Duration::from_millis(5));
            }
            bound => return bound.unwrap(),
        }
    }
}

async fn with_timeout<T>(work: impl Future<Output = T>, description: &str) -> T {
    tokio::time::timeout(TIMEOUT, work).await.unwrap_or_else(|_| panic!("{description} timed out"))
}

async fn eventually(quorum: &Quorum, holds: impl Fn(&Image) -> bool) {
    let mut images = quorum.watch_image();
    let holds = images.wait_for(|image| holds(image));
    drop(with_timeout(holds, "the wait for an image").await.unwrap());
}

fn contents(image: &Image) -> Vec<state::cluster::Record> {
    image.records().collect()
}

/// Builds a command that succeeds on any image.
fn set_config_command(key: &str, value: String) -> Command {
    let change = ConfigChange::Update(BTreeMap::from([(key.to_owned(), ConfigOperation::Set(value))]));
    Command::AlterConfigs(vec![ConfigAlteration { resource: ConfigResource::DefaultBroker, change }])
}

fn has_config(image: &Image, key: &str) -> bool {
    image.config(&ConfigResource::DefaultBroker, key).is_some()
}

fn config_count(image: &Image) -> usize {
    image.configs(&ConfigResource::DefaultBroker).map_or(0, |configs| configs.len())
}

async fn propose(quorum: &Quorum, key: &str) {
    let applied = with_timeout(quorum.propose(set_config_command(key, "1".to_owned())), "a proposal").await;
    assert_eq!(applied, Ok(CommandResult::Items(vec![Ok(())])));
    assert!(has_config(&quorum.image(), key), "not visible when acknowledged");
}

async fn register(quorum: &Quorum, broker_id: i32) -> BrokerIncarnation {
    let command = Command::RegisterBroker(RegisterBroker {
        broker_id,
        incarnation_id: Uuid([broker_id as u8 + 1; 16]),
        directory_id: quorum.directory_id(),
        listeners: Vec::new(),
        rack: None,
        fenced: true,
        replaces_epoch: quorum.image().broker(broker_id).map_or(-1, |broker| broker.epoch),
        lost_records: false,
    });
    let registered = with_timeout(quorum.propose(command), "a registration").await.unwrap();
    BrokerIncarnation { broker_id, broker_epoch: registered.into_broker_epoch().unwrap() }
}

/// Sends broker heartbeats until the task is aborted.
fn spawn_heartbeats(quorum: &Quorum, incarnation: BrokerIncarnation) -> tokio::task::JoinHandle<()> {
    let quorum = quorum.clone();
    tokio::spawn(async move {
        loop {
            let heartbeat =
                Heartbeat { incarnation, applied_index: quorum.applied_index(), target_state: TargetState::Active };
            let _ = quorum.heartbeat(heartbeat).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_bootstrap_survive_leader_loss_and_the_old_leader_rejoins() {
    let mut cluster = Cluster::new(1..=3);
    cluster.start(1..=3).await;
    cluster.await_voters(&[1, 2, 3]).await;
    propose(&cluster.nodes[&1], "of-1").await;
    for id in 1..=3 {
        propose(&cluster.nodes[&id], &format!("from-{id}")).await;
    }
    let image = cluster.await_same_image().await;
    assert_eq!(config_count(&image), 4);
    assert_eq!(image.controller_id(), Some(cluster.leader()));
    let cluster_ids: Vec<&str> = cluster.nodes.values().map(Quorum::cluster_id).collect();
    assert!(cluster_ids.iter().all(|id| Some(*id) == image.cluster_id()));

    let (first, started) = (cluster.leader(), Instant::now());
    cluster.stop(first).await;
    let survivor = *cluster.nodes.keys().next().unwrap();
    propose(&cluster.nodes[&survivor], "without-it").await;
    println!("another node led {} ms after the stop began", started.elapsed().as_millis());
    assert_ne!(cluster.leader(), first);

    cluster.start([first]).await;
    propose(&cluster.nodes[&first], "with-it").await;
    let image = cluster.await_same_image().await;
    assert_eq!((config_count(&image), image.controller_id()), (6, Some(cluster.leader())));
    cluster.stop_all().await;

    // Restart all nodes at once, as after a power cut.
    cluster.start(1..=3).await;
    propose(&cluster.nodes[&2], "again").await;
    assert_eq!(config_count(&cluster.await_same_image().await), 7);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mutual_tls_admits_only_certificates_from_the_same_ca() {
    let (cluster_ca, other_ca) = (
        Arc::new(CertificateAuthority::create("ours", 1).unwrap()),
        CertificateAuthority::create("others", 1).unwrap(),
    );
    let mut cluster = Cluster::new(1..=3);
    cluster.cas = (1..=3).map(|id| (id, Arc::clone(&cluster_ca))).collect();
    cluster.start(1..=3).await;
    propose(&cluster.nodes[&2], "in secret").await;
    assert!(has_config(&cluster.await_same_image().await, "in secret"));

    let server = ("127.0.0.1", cluster.ports[&1]);
    let rejected = tokio::task::spawn_blocking(move || {
        let name = ServerName::try_from("localhost").unwrap();
        let own = tls_properties(&other_ca);
        let trusts_all = |key: &str| match key {
            "enable.ssl.certificate.verification" => Some("false".to_owned()),
            key => own(key),
        };
        let tls = ClientTls::load(&TlsSettings::for_client(&trusts_all).unwrap()).unwrap();
        let mut untrusted = ClientConnection::new(tls.config(), name).unwrap();
        let mut socket = TcpStream::connect(server).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        let mut stream = Stream::new(&mut untrusted, &mut socket);
        stream.write_all(b"hello").and_then(|()| stream.read_exact(&mut [0])).unwrap_err()
    });
    assert_eq!(rejected.await.unwrap().kind(), ErrorKind::InvalidData);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_that_lost_its_disk_replaces_its_old_voter() {
    let mut cluster = Cluster::new(1..=3);
    cluster.start(1..=3).await;
    propose(&cluster.nodes[&1], "kept").await;
    // Use the node that bootstrapped the cluster, which is first in every list.
    let (lost, cluster_id) = (1, cluster.nodes[&1].cluster_id().to_owned());
    let directory_id = cluster.nodes[&lost].directory_id();
    cluster.stop(lost).await;
    let old = cluster.dir.path().join("old");
    std::fs::rename(cluster.path(lost), &old).unwrap();
    cluster.start([lost]).await;
    assert_ne!(cluster.nodes[&lost].directory_id(), directory_id);
    assert_eq!(cluster.nodes[&lost].cluster_id(), cluster_id);
    cluster.await_voters(&[1, 2, 3]).await;
    assert!(has_config(&cluster.await_same_image().await, "kept"));

    // The node is a voter again: it forms a majority with one other node.
    cluster.stop(2).await;
    propose(&cluster.nodes[&lost], "by-two").await;
    cluster.start([2]).await;

    // Put the lost disk back. The node has since joined under a new identity, so the old log is outdated.
    cluster.stop(lost).await;
    std::fs::rename(cluster.path(lost), cluster.dir.path().join("new")).unwrap();
    std::fs::rename(&old, cluster.path(lost)).unwrap();
    cluster.start([lost]).await;
    assert!(cluster.nodes[&lost].was_restored() && cluster.nodes[&lost].directory_id() == directory_id);
    cluster.await_voters(&[1, 2, 3]).await;
    assert!(has_config(&cluster.await_same_image().await, "by-two"));
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_grows_to_three_and_keeps_its_metadata() {
    let mut cluster = Cluster::new(1..=3);
    cluster.snapshot_interval_entries = 20;
    let config = QuorumConfig { snapshot_interval_entries: 20, ..QuorumConfig::new(cluster.path(1), 1) };
    let single = Quorum::start(config).await.unwrap();
    propose(&single, "old").await;
    // Purge the log, so that joining nodes need a snapshot.
    let mut proposed = 0;
    while single.status().purged_index.is_none() {
        propose(&single, "often").await;
        proposed += 1;
        assert!(proposed < 5_000, "the log was never purged: {:?}", single.status());
    }
    let cluster_id = single.cluster_id().to_owned();
    assert!(single.is_single_node());
    single.shutdown().await;

    // The first node serves immediately, and continues while the others join.
    cluster.start([1]).await;
    assert!(!cluster.nodes[&1].is_single_node());
    propose(&cluster.nodes[&1], "before-they-came").await;
    cluster.start([2]).await;
    propose(&cluster.nodes[&2], "by-the-second").await;
    assert_eq!(cluster.nodes[&2].status().voters.len(), 1, "two voters are worse than one");
    cluster.start([3]).await;
    cluster.await_voters(&[1, 2, 3]).await;
    let image = cluster.await_same_image().await;
    assert_eq!((config_count(&image), image.cluster_id()), (4, Some(cluster_id.as_str())));

    cluster.stop(1).await;
    propose(&cluster.nodes[&3], "without-the-first").await;
    cluster.stop_all().await;
    let single = Quorum::start(QuorumConfig::new(cluster.path(1), 1)).await.err().unwrap();
    assert!(single.to_string().contains("voters 2, 3"), "{single}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unlisted_node_joins_as_an_observer() {
    let mut cluster = Cluster::new(1..=2);
    cluster.voter_ids = vec![1];
    cluster.start(1..=2).await;
    propose(&cluster.nodes[&2], "from-a-follower").await;
    let status = cluster.nodes[&1].status();
    assert_eq!((status.voters.len(), status.observers.len()), (1, 1));
    cluster.await_same_image().await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_of_another_cluster_is_rejected_with_a_remedy() {
    let mut cluster = Cluster::new(1..=3);
    cluster.voter_ids = vec![1];
    cluster.start([1]).await;
    let config = QuorumConfig { cluster_id: Some("another".to_owned()), ..cluster.config(2) };
    let configured = with_timeout(Quorum::start(config), "a start").await.err().unwrap();
    raft::format(&QuorumConfig { cluster_id: Some("another".to_owned()), ..cluster.config(3) }).unwrap();
    let formatted = with_timeout(Quorum::start(cluster.config(3)), "a start").await.err().unwrap();
    for error in [configured, formatted] {
        assert!(matches!(error, RaftError::Config(_)), "{error:?}");
        assert!(error.to_string().contains("cluster another"), "{error}");
        assert!(error.to_string().contains("give it an empty data directory"), "{error}");
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_on_the_controller_port_does_not_disturb_the_quorum() {
    let mut cluster = Cluster::new(1..=3);
    cluster.start(1..=3).await;
    let mut rng = fastrand::Rng::with_seed(9);
    let port = cluster.ports[&1];
    let send_garbage = move || {
        let started = Instant::now();
        let idle: Vec<_> = (0..100).map(|_| TcpStream::connect(("127.0.0.1", port)).unwrap()).collect();
        for i in 0..60 {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
            let mut bytes: Vec<u8> = (0..rng.usize(0..3_000)).map(|_| rng.u8(..)).collect();
            match i % 4 {
                0 => bytes = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n".to_vec(),
                // Prefix the garbage with a plausible frame length.
                1 => bytes.splice(0..0, 4_000_u32.to_le_bytes()).for_each(drop),
                2 => bytes = vec![0; 100],
                _ => {}
            }
            // The server may close the connection before everything is sent, which is fine.
            let _ = stream.write_all(&bytes);
            let _ = stream.shutdown(std::net::Shutdown::Write);
            let mut response = Vec::new();
            let _ = stream.read_to_end(&mut response);
            assert_eq!(response, b"", "a peer without a handshake got a response");
        }
        // The idle connections time out after five seconds, so finishing sooner shows that no new connection waited for
        // them.
        assert!(started.elapsed() < Duration::from_secs(5), "idle connections delayed a new connection");
        drop(idle);
    };
    tokio::task::spawn_blocking(send_garbage).await.unwrap();
    propose(&cluster.nodes[&1], "undisturbed").await;
    cluster.await_same_image().await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn controller_fences_brokers_without_heartbeats_and_unfences_them_on_return() {
    let mut cluster = Cluster::new(1..=3);
    cluster.start(1..=3).await;
    let mut heartbeat_tasks = BTreeMap::new();
    let mut incarnations = BTreeMap::new();
    for id in 1..=3 {
        let incarnation = register(&cluster.nodes[&id], id).await;
        heartbeat_tasks.insert(id, spawn_heartbeats(&cluster.nodes[&id], incarnation));
        incarnations.insert(id, incarnation);
    }
    let leader = cluster.leader();
    let watcher = &cluster.nodes[&leader];
    eventually(watcher, |image| (1..=3).all(|id| image.is_alive(id))).await;

    // Stop one broker's heartbeats while its quorum node stays up.
    let idle = if leader == 1 { 2 } else { 1 };
    heartbeat_tasks[&idle].abort();
    eventually(watcher, |image| !image.is_alive(idle)).await;
    heartbeat_tasks.insert(idle, spawn_heartbeats(&cluster.nodes[&idle], incarnations[&idle]));
    eventually(watcher, |image| image.is_alive(idle)).await;

    let stale = BrokerIncarnation { broker_id: idle, broker_epoch: incarnations[&idle].broker_epoch + 100 };
    let heartbeat = Heartbeat { incarnation: stale, applied_index: 0, target_state: TargetState::Active };
    let response = cluster.nodes[&idle].heartbeat(heartbeat).await;
    assert_eq!(response, Err(ErrorCode::STALE_BROKER_EPOCH));

    // Stop the active controller and its broker's heartbeats. The next controller must fence that broker, and no other.
    heartbeat_tasks[&leader].abort();
    let started = Instant::now();
    cluster.stop(leader).await;
    eventually(&cluster.nodes[&idle], |image| !image.is_alive(leader)).await;
    println!("its broker was fenced {} ms after the stop began", started.elapsed().as_millis());
    let image = cluster.nodes[&idle].image();
    assert!((1..=3).filter(|id| *id != leader).all(|id| image.is_alive(id)), "live brokers were fenced too");
    heartbeat_tasks.values().for_each(tokio::task::JoinHandle::abort);
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_command_commits_from_any_node() {
    let mut cluster = Cluster::new(1..=3);
    cluster.start(1..=3).await;
    // In an unoptimized build, replicating a value of this size takes longer than openraft's timeout for a message.
    let value = "9".repeat(1 << 20);
    for quorum in cluster.nodes.values() {
        let proposed = async {
            loop {
                match quorum.propose(set_config_command("log.retention.ms", value.clone())).await {
                    // The load may cause an election; retry if the outcome is unknown.
                    Err(ProposeError::OutcomeUnknown) => {}
                    other => break other,
                }
            }
        };
        assert_eq!(with_timeout(proposed, "a large proposal").await, Ok(CommandResult::Items(vec![Ok(())])));
    }
    cluster.await_same_image().await;
    cluster.stop_all().await;
}

#[test]
fn directory_is_not_created_before_the_cluster_id_is_known() {
    let dir = tempfile::tempdir().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut cluster = Cluster::new(1..=2);
    cluster.dir = dir;
    runtime.block_on(async {
        // Start only this node: the other configured voter never starts.
        let waited = tokio::time::timeout(Duration::from_millis(200), Quorum::start(cluster.config(1))).await;
        assert!(waited.is_err(), "the node bootstrapped a cluster alone");
    });
    assert!(!Path::exists(&cluster.path(1)));
}

/// Replaces text in a snapshot and corrects its checksums, as if the node had applied other entries.
fn forge_snapshot(path: &Path, from: &str, to: &str) {
    let (bytes, mut forged, mut crc) = (std::fs::read(path).unwrap(), Vec::new(), 0);
    let mut rest = &bytes[..];
    while let Some((header, after_header)) = rest.split_first_chunk::<8>() {
        let (body, next) = after_header.split_at(u32::from_le_bytes(header[..4].try_into().unwrap()) as usize);
        let mut json = String::from_utf8_lossy(&body[1..]).replace(from, to);
        if next.is_empty() {
            json = format!("{}:{crc}}}", json.rsplit_once(':').unwrap().0);
        }
        crc = crc32c::crc32c_append(crc, json.as_bytes());
        let (length, body) = ((json.len() as u32 + 1).to_le_bytes(), [&body[..1], json.as_bytes()].concat());
        forged.extend(
            [&length[..], &crc32c::crc32c_append(crc32c::crc32c(&length), &body).to_le_bytes(), &body].concat(),
        );
        rest = next;
    }
    std::fs::write(path, forged).unwrap();
}

fn snapshots(dir: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(dir.join(raft::METADATA_DIR)).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "snapshot")).collect()
}

/// Three nodes that have all purged their logs, with the key "early" in their snapshots.
async fn cluster_with_snapshots() -> Cluster {
    let mut cluster = Cluster::new(1..=3);
    cluster.snapshot_interval_entries = 10;
    cluster.start(1..=3).await;
    propose(&cluster.nodes[&1], "early").await;
    let purged = async {
        while cluster.nodes.values().any(|quorum| quorum.status().purged_index.is_none()) {
            propose(&cluster.nodes[&1], "often").await;
        }
    };
    with_timeout(purged, "the wait for snapshots").await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starting_leader_that_cannot_read_entries_for_its_only_follower_sends_a_snapshot() {
    let mut cluster = Cluster::new(1..=3);
    cluster.snapshot_interval_entries = 50;
    cluster.start(1..=3).await;
    cluster.stop(3).await;
    // A start reads only a few of the entries that a snapshot covers, and this is not one of them.
    while cluster.nodes[&1].applied_index() < 40 {
        propose(&cluster.nodes[&1], "often").await;
    }
    propose(&cluster.nodes[&1], "damaged").await;
    let snapshot_written = async {
        while snapshots(&cluster.path(1)).is_empty() {
            propose(&cluster.nodes[&1], "often").await;
        }
    };
    with_timeout(snapshot_written, "the wait for a snapshot").await;
    cluster.stop_all().await;

    // A node calls its peers once it has checked its log.
    let (peer, leader) = (bind(cluster.ports[&2]), tokio::spawn(Quorum::start(cluster.config(1))));
    peer.set_nonblocking(true).unwrap();
    with_timeout(tokio::net::TcpListener::from_std(peer).unwrap().accept(), "a call of node 1").await.unwrap();
    let path = cluster.path(1).join(raft::METADATA_DIR).join("wal-00000000000000000000.log");
    let position = std::fs::read(&path).unwrap().windows(7).position(|bytes| bytes == b"damaged").unwrap();
    std::fs::File::options().write(true).open(path).unwrap().write_all_at(b"?", position as u64).unwrap();
    cluster.start([3]).await;
    cluster.nodes.insert(1, with_timeout(leader, "the start of the leader").await.unwrap().unwrap());
    assert!(has_config(&cluster.await_same_image().await, "damaged"));
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_image_differs_stops_and_is_repaired_by_removing_its_metadata() {
    let mut cluster = cluster_with_snapshots().await;
    cluster.stop(3).await;
    propose(&cluster.nodes[&1], "without-it").await;
    snapshots(&cluster.path(3)).iter().for_each(|path| forge_snapshot(path, "early", "other"));
    let reason = match with_timeout(Quorum::start(cluster.config(3)), "a start").await {
        Err(error) => error.to_string(),
        Ok(quorum) => {
            let reason = with_timeout(quorum.failed(), "the comparison of images").await;
            quorum.shutdown().await;
            reason
        }
    };
    assert!(reason.contains("differs from the cluster's"), "{reason}");
    std::fs::remove_dir_all(cluster.path(3).join(raft::METADATA_DIR)).unwrap();
    cluster.start([3]).await;
    assert!(has_config(&cluster.await_same_image().await, "early"));
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_is_damaged_on_the_leader_is_rewritten_before_it_is_sent() {
    let mut cluster = cluster_with_snapshots().await;
    let leader = cluster.leader();
    let replaced = leader % 3 + 1;
    cluster.stop(replaced).await;
    std::fs::remove_dir_all(cluster.path(replaced)).unwrap();
    snapshots(&cluster.path(leader)).iter().for_each(|path| std::fs::write(path, "damaged").unwrap());
    cluster.start([replaced]).await;
    assert!(has_config(&cluster.await_same_image().await, "early"));
    cluster.stop_all().await;
}
