//! This node among several: what it is asked, and by whom it is answered.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use openraft::ServerState;
use storage::Disk;
use tokio::sync::{Notify, watch};

use super::connections::{Connections, blocking};
use super::greeting::Identity;
use super::majority::Majority;
use super::message::{Known, Reply, Request};
use super::office::Office;
use super::transport::Tcp;
use super::wire::{PIECE, Wire};
use super::{founding, listener, office, voters};
use crate::config::{METADATA_DIR, Members, QuorumConfig};
use crate::error::RaftError;
use crate::frame::MAX_RECORD_BYTES;
use crate::member::Core;
use crate::meta_properties::{MetaProperties, random_uuid};
use crate::network::{Network, PeerRequest, serve};
use crate::snapshot::{self, SnapshotFile};
use crate::types::{Address, Member, RaftId, SnapshotMeta, Vote};

/// This node among several.
pub(crate) struct Node {
    pub(super) me: Arc<Identity>,
    pub(super) connections: Arc<Connections>,
    pub(super) majority: Arc<Majority>,
    pub(crate) office: Office,
    pub(super) disk: Arc<dyn Disk>,
    /// The data directory.
    pub(super) dir: PathBuf,
    pub(super) propose_timeout: Duration,
    /// For so long after a member has accepted a leader it takes no other.
    pub(super) lease: Duration,
    pub(super) min_insync_replicas: Option<i32>,
    pub(super) unclean_leader_election: bool,
    /// Members are taken in one after the other.
    pub(super) admitting: tokio::sync::Mutex<()>,
    /// Nodes whose connections broke, and whether another did while they were looked for.
    pub(super) parted: Mutex<BTreeMap<String, bool>>,
    /// Somebody came, or is somewhere else: the membership may have to change.
    pub(super) came: Notify,
    /// Whether the directory had a log when this node started. Until that is known, nobody may take it for an empty one.
    had_log: OnceLock<bool>,
    /// Missing until it is known what this node belongs to.
    core: OnceLock<Core>,
}

impl Node {
    /// Listens, and answers those who ask, until `stop` changes or is gone.
    pub(crate) fn listen(
        config: &QuorumConfig,
        members: Members,
        found: Option<&MetaProperties>,
        stop: &watch::Receiver<bool>,
    ) -> Result<Arc<Node>, RaftError> {
        let (host, port) = members.advertised;
        let cluster_id = found.map(|found| found.cluster_id.clone()).or_else(|| config.cluster_id.clone());
        let me = Arc::new(Identity {
            node_id: config.node_id,
            directory_id: found.map_or_else(random_uuid, |found| Ok(found.directory_id))?,
            address: Address { host, port },
            cluster_id: cluster_id.map_or_else(OnceLock::new, OnceLock::from),
            secret: members.secret,
            tls: members.tls.map(Arc::new),
        });
        let connections = Arc::new(Connections::new(Arc::clone(&me), Arc::clone(&config.disk), members.nodes));
        let node = Arc::new(Node {
            me,
            connections,
            majority: Arc::default(),
            office: Office::new(config.liveness),
            disk: Arc::clone(&config.disk),
            dir: config.dir.clone(),
            propose_timeout: Duration::from_millis(config.propose_timeout_ms),
            lease: Duration::from_millis(config.election_timeout_max_ms),
            min_insync_replicas: config.min_insync_replicas,
            unclean_leader_election: config.unclean_leader_election,
            admitting: tokio::sync::Mutex::default(),
            parted: Mutex::default(),
            came: Notify::new(),
            had_log: OnceLock::new(),
            core: OnceLock::new(),
        });
        listener::listen(&node, members.sockets, stop)
            .map_err(|error| RaftError::NotStarted(format!("cannot listen for other nodes: {error}")))?;
        Ok(node)
    }

    /// The way to the other members.
    pub(crate) fn network(&self) -> Network {
        Network::new(Arc::new(Tcp(Arc::clone(&self.connections))), Arc::clone(&self.majority))
    }

    pub(crate) fn cluster_id(&self) -> Option<&String> {
        self.me.cluster_id.get()
    }

    /// Takes part from now on: as a member, as the active controller when it leads, and as who changes the membership then.
    pub(crate) fn take_part(self: &Arc<Self>, core: Core, stop: &watch::Receiver<bool>) {
        let _ = self.core.set(core.clone());
        tokio::spawn(office::run(Arc::clone(self), core.clone(), stop.clone()));
        tokio::spawn(voters::run(Arc::clone(self), core, stop.clone()));
    }

    pub(super) fn core(&self) -> Option<&Core> {
        self.core.get()
    }

    /// Closes the connections that nobody uses: others learn at once that this node goes.
    pub(crate) fn close(&self) {
        self.connections.close();
    }

    /// The directory was opened.
    pub(crate) fn opened(&self, has_log: bool) {
        let _ = self.had_log.set(has_log);
    }

    /// What this node knows of a cluster, or `None` while it does not know that itself.
    pub(super) fn known(&self) -> Option<Known> {
        let had_log = *self.had_log.get()?;
        let mut nodes: Vec<Address> = self.connections.list().iter().map(Address::from).collect();
        nodes.sort_unstable();
        let cluster_id = self.cluster_id().cloned();
        let Some(core) = self.core() else {
            return Some(Known { has_log: had_log, cluster_id, nodes, ..Known::default() });
        };
        let metrics = core.raft.metrics();
        let metrics = metrics.borrow();
        let members = metrics.membership_config.membership().nodes();
        Some(Known {
            has_log: had_log || metrics.last_log_index.is_some(),
            cluster_id,
            nodes,
            members: members.map(|(id, member)| (*id, member.clone())).collect(),
            leader: metrics.current_leader,
        })
    }

    /// The leader, as far as this node knows.
    pub(super) fn leader(&self) -> Option<(RaftId, Member)> {
        let metrics = self.core()?.raft.metrics();
        let metrics = metrics.borrow();
        let id = metrics.current_leader?;
        let member = metrics.membership_config.membership().get_node(&id)?;
        Some((id, member.clone()))
    }

    /// Whether this node leads, and nobody else can: a majority has accepted it a short while ago.
    pub(crate) fn is_in_office(&self, core: &Core) -> bool {
        let metrics = core.raft.metrics();
        let metrics = metrics.borrow();
        let now = Instant::now();
        let last = self.majority.last(metrics.vote.leader_id, core.id, &metrics.membership_config, now);
        metrics.state == ServerState::Leader && last.is_some_and(|last| now - last < self.lease)
    }

    /// Answers a request. After an error the connection is of no use any more.
    pub(super) async fn answer(&self, request: Request, wire: &mut Wire) -> io::Result<Reply> {
        let starting = || Reply::Refused(format!("node {} is starting", self.me.node_id));
        let Some(core) = self.core() else {
            // A standalone node waits for this in `wait_for_joiner`.
            self.came.notify_one();
            return match request {
                Request::Inquire => Ok(self.known().map_or_else(starting, Reply::Known)),
                Request::Agree { cluster_id } => Ok(founding::agree(self, cluster_id).await),
                Request::Snapshot { .. } => Err(io::Error::other("this node is not ready for a snapshot")),
                _ => Ok(starting()),
            };
        };
        Ok(match request {
            Request::AppendEntries(request) => serve(&core.raft, PeerRequest::AppendEntries(request)).await.into(),
            Request::Vote(request) => serve(&core.raft, PeerRequest::Vote(request)).await.into(),
            Request::Snapshot { vote, meta } => return self.receive(core, vote, meta, wire).await,
            Request::Inquire => self.known().map_or_else(starting, Reply::Known),
            Request::Agree { cluster_id } => founding::agree(self, cluster_id).await,
            Request::Join(member) => voters::admit(self, core, member).await,
            Request::Describe => self.describe_here(core),
            Request::Committed => self.committed_here(core).await,
            Request::Propose(command) => self.propose_here(core, command).await,
            Request::Heartbeat(heartbeat) => Reply::Standing(self.hear(core, &heartbeat).map_err(|error| error.0)),
        })
    }

    async fn receive(&self, core: &Core, vote: Vote, meta: SnapshotMeta, wire: &mut Wire) -> io::Result<Reply> {
        let SnapshotFile { path } = snapshot::receiving(&self.dir.join(METADATA_DIR));
        let received = self.receive_file(&path, wire).await;
        let reply = match received {
            Ok(()) => {
                let file = SnapshotFile { path: path.clone() };
                Ok(serve(&core.raft, PeerRequest::Snapshot { vote, meta, file }).await.into())
            }
            Err(error) => Err(error),
        };
        let disk = Arc::clone(&self.disk);
        if let Err(error) = blocking(move || disk.remove_file(&path)).await {
            tracing::warn!(%error, "a snapshot that was received stays until the next start");
        }
        reply
    }

    async fn receive_file(&self, path: &std::path::Path, wire: &mut Wire) -> io::Result<()> {
        let (disk, path) = (Arc::clone(&self.disk), path.to_owned());
        let file = blocking(move || disk.open(&path, true)).await?;
        let mut position = 0;
        loop {
            let message = wire.receive(MAX_RECORD_BYTES).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
            if message.kind() != PIECE {
                return Err(io::ErrorKind::InvalidData.into());
            }
            let length = message.payload().len() as u64;
            if length == 0 {
                return Ok(());
            }
            let file = Arc::clone(&file);
            blocking(move || file.write_at(message.payload(), position)).await?;
            position += length;
        }
    }
}
