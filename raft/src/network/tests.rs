//! Tests three Raft nodes on an in-memory transport: replication works, and both sender and receiver reject an
//! AppendEntries request whose entries do not directly follow its previous log index.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;
use openraft::{CommittedLeaderId, EntryPayload};
use state::cluster::{Command, ConfigAlteration, ConfigChange, ConfigResource};

use super::*;
use crate::types::raft_id;
use crate::{ProposeError, Quorum, QuorumConfig};

/// Far longer than any election; only a failing test waits this long.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Delivers requests in memory to the running nodes.
#[derive(Clone, Default)]
struct MemoryTransport {
    running: Arc<Mutex<BTreeMap<RaftId, Raft>>>,
    snapshots: Arc<AtomicUsize>,
}

impl Transport for MemoryTransport {
    fn exchange(&self, target: RaftId, _: Member, request: PeerRequest) -> PendingReply {
        let raft = self.running.lock().unwrap().get(&target).cloned();
        if matches!(request, PeerRequest::Snapshot { .. }) {
            self.snapshots.fetch_add(1, Ordering::Relaxed);
        }
        Box::pin(async move {
            let raft = raft.ok_or_else(|| io::Error::from(io::ErrorKind::ConnectionRefused))?;
            Ok(serve(&raft, request).await)
        })
    }
}

struct TestCluster {
    dir: tempfile::TempDir,
    transport: MemoryTransport,
    running: BTreeMap<i32, Quorum>,
}

impl TestCluster {
    async fn start() -> TestCluster {
        let mut cluster = TestCluster {
            dir: tempfile::tempdir().unwrap(),
            transport: MemoryTransport::default(),
            running: BTreeMap::new(),
        };
        for node_id in 1..=3 {
            cluster.open(node_id).await;
        }
        let members: BTreeMap<RaftId, Member> = (1..=3).map(|id| (raft_id(id, 0), cluster.member(id))).collect();
        cluster.running[&1].raft().initialize(members).await.unwrap();
        cluster
    }

    fn member(&self, node_id: i32) -> Member {
        Member {
            node_id,
            directory_id: self.running[&node_id].directory_id().to_string(),
            address: None,
            ..Member::default()
        }
    }

    async fn open(&mut self, node_id: i32) {
        let config = QuorumConfig {
            cluster_id: Some("three".to_owned()),
            heartbeat_interval_ms: 50,
            election_timeout_min_ms: 150,
            snapshot_interval_entries: 20,
            ..QuorumConfig::new(self.path(node_id), node_id)
        };
        let quorum = Quorum::open(config, Arc::new(self.transport.clone())).await.unwrap();
        self.transport.running.lock().unwrap().insert(raft_id(node_id, 0), quorum.raft().clone());
        self.running.insert(node_id, quorum);
    }

    async fn stop(&mut self, node_id: i32) {
        self.transport.running.lock().unwrap().remove(&raft_id(node_id, 0));
        self.running.remove(&node_id).unwrap().shutdown().await;
    }

    fn path(&self, node_id: i32) -> std::path::PathBuf {
        Path::join(self.dir.path(), node_id.to_string())
    }

    /// Proposes at the leader, retrying until the command is applied.
    async fn propose(&self, value: u32) -> i32 {
        let command = || {
            let configs = BTreeMap::from([("value".to_owned(), value.to_string())]);
            let change = ConfigChange::Replace(configs);
            Command::AlterConfigs(vec![ConfigAlteration { resource: ConfigResource::DefaultBroker, change }])
        };
        let proposed = async {
            loop {
                for (node_id, quorum) in &self.running {
                    match quorum.propose(command()).await {
                        Ok(applied) => {
                            assert_eq!(applied.into_items(), [Ok(())]);
                            return *node_id;
                        }
                        Err(ProposeError::NotLeader { .. }) => {}
                        Err(error) => panic!("node {node_id}: {error}"),
                    }
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, proposed).await.expect("no leader was elected")
    }

    /// Waits until every running node has the value.
    async fn wait_for_value(&self, value: u32) {
        for (node_id, quorum) in &self.running {
            let mut images = quorum.watch_image();
            let value = value.to_string();
            let converged =
                images.wait_for(|image| image.config(&ConfigResource::DefaultBroker, "value") == Some(value.as_str()));
            let converged = tokio::time::timeout(TIMEOUT, converged).await;
            assert!(converged.is_ok(), "node {node_id} lags: {:?}", quorum.status());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_survive_leader_loss_and_the_old_leader_rejoins() {
    let mut cluster = TestCluster::start().await;
    let first = cluster.propose(1).await;
    cluster.wait_for_value(1).await;
    let follower = cluster.running.values().find(|quorum| quorum.leader_id() != Some(quorum.status().node_id)).unwrap();
    let command =
        Command::ControllerElected { controller_id: 9, min_insync_replicas: None, unclean_leader_election: false };
    assert_eq!(follower.propose(command).await, Err(ProposeError::NotLeader { leader_id: Some(first) }));

    cluster.stop(first).await;
    let second = cluster.propose(2).await;
    assert_ne!(first, second);
    cluster.wait_for_value(2).await;
    cluster.open(first).await;
    cluster.wait_for_value(2).await;
    cluster.propose(3).await;
    cluster.wait_for_value(3).await;
    let images: Vec<_> = cluster.running.values().map(Quorum::image).collect();
    assert!(images.iter().all(|image| *image == images[0]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_behind_the_purged_log_receives_a_snapshot() {
    let mut cluster = TestCluster::start().await;
    let leader = cluster.propose(0).await;
    let lagging = if leader == 1 { 2 } else { 1 };
    cluster.stop(lagging).await;
    let mut value = 0;
    while cluster.running[&leader].status().purged_index.is_none_or(|purged| purged < 30) {
        value += 1;
        cluster.propose(value).await;
        assert!(value < 5_000, "the log was never purged: {:?}", cluster.running[&leader].status());
    }
    cluster.open(lagging).await;
    cluster.wait_for_value(value).await;
    assert!(cluster.transport.snapshots.load(Ordering::Relaxed) > 0);

    // The node can restart from the snapshot that it received.
    cluster.stop(lagging).await;
    cluster.open(lagging).await;
    cluster.propose(value + 1).await;
    cluster.wait_for_value(value + 1).await;
}

fn batch(previous: Option<u64>, first: u64) -> AppendEntriesRequest<TypeConfig> {
    let id = |index| LogId::new(CommittedLeaderId::new(1, 1), index);
    AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: previous.map(id),
        entries: vec![Entry { log_id: id(first), payload: EntryPayload::Blank }],
        leader_commit: None,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batch_with_a_gap_is_rejected_by_sender_and_receiver() {
    struct NotReached;
    impl Transport for NotReached {
        fn exchange(&self, _: RaftId, _: Member, _: PeerRequest) -> PendingReply {
            panic!("a batch with a gap was sent");
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let quorum = Quorum::open(QuorumConfig::new(dir.path(), 2), Arc::new(NoPeers)).await.unwrap();
    let mut peer = Network::new(Arc::new(NotReached), Arc::default()).new_client(2, &Member::default()).await;
    for (previous, first) in [(Some(349), 560), (Some(3), 3), (None, 1)] {
        let sent = peer.append_entries(batch(previous, first), RPCOption::new(TIMEOUT)).await;
        assert!(matches!(sent, Err(RPCError::Unreachable(_))), "{sent:?}");
        let reply = serve(quorum.raft(), PeerRequest::AppendEntries(batch(previous, first))).await;
        assert!(matches!(reply, PeerReply::Rejected(_)), "{reply:?}");
    }
    let reply = serve(quorum.raft(), PeerRequest::AppendEntries(batch(None, 0))).await;
    assert!(matches!(reply, PeerReply::AppendEntries(Ok(_))), "{reply:?}");
    quorum.shutdown().await;
}

#[tokio::test]
async fn single_node_transport_reports_peers_as_unreachable() {
    let mut peer = Network::new(Arc::new(NoPeers), Arc::default()).new_client(2, &Member::default()).await;
    let sent = peer.append_entries(batch(None, 0), RPCOption::new(TIMEOUT)).await;
    assert!(matches!(sent, Err(RPCError::Unreachable(_))), "{sent:?}");
}
