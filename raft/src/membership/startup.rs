//! Opens the data directory of a cluster node and gets it admitted to the quorum.
//!
//! A node that has never had a log bootstraps or joins a cluster (`bootstrap.rs`). Any other node polls its peers until
//! `admission.rs` reaches a decision. Its log is not changed before that.

use ordered::CollectOrdered;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::storage::RaftLogStorage;
use openraft::{EntryPayload, RaftLogReader, StorageHelper};
use state::cluster::Image;
use storage::LogDir;
use tokio::time::{Instant, sleep};

use super::admission::{self, AdmissionDecision, AdmissionInputs, NodeReport};
use super::bootstrap::BootstrapDecision;
use super::peer_poll::WaitReporter;
use crate::address_claims::ClusterView;
use crate::blocking::blocking;
use crate::config::QuorumConfig;
use crate::data_dir::{self, Directory, MetadataLog, OpenedDirectory, run_blocking};
use crate::data_dir_state::NodeState;
use crate::error::RaftError;
use crate::meta_properties::MetaProperties;
use crate::node::{LogSummary, Node};
use crate::quarantine::set_aside;
use crate::transport::message::LogHealth;
use crate::transport::peer_positions::PeerPositions;
use crate::transport::secret_rollout::{NodeIds, SecretRollout};
use crate::types::{Member, Membership, RaftId, Vote, generation, is_dynamic, node_id};
use crate::wal::{Checkpoint, WalPosition};

/// The interval between polls of the peers.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Each poll connects to every peer, so a node that has waited for `QUICK_POLL_TIME` polls less often.
const SLOW_POLL_INTERVAL: Duration = Duration::from_millis(200);
const QUICK_POLL_TIME: Duration = Duration::from_secs(1);
/// How long a majority without a controller waits for the remaining nodes. When a whole cluster is started, the last
/// node may be the only one that can reveal that a data directory was restored from a backup.
const ABSENT_PEER_GRACE: Duration = Duration::from_secs(3);
/// How long a node waits at its first start after a recovery. It may not know the other nodes, but they poll it every second.
const WORKING_CLUSTER_WAIT: Duration = Duration::from_secs(3);

/// A node that has been admitted to the quorum and may now start openraft.
pub(crate) struct AdmittedNode {
    pub(crate) opened: OpenedDirectory,
    /// The initial voters, if this node bootstraps the cluster.
    pub(crate) initial_voters: Option<BTreeMap<RaftId, Member>>,
    /// True if the node bootstraps the cluster, or resumes from its own metadata log under its existing identity.
    pub(crate) keeps_own_log: bool,
}

/// The state of a data directory at startup.
struct StoredState {
    directory: Directory,
    /// `None` if the log is damaged.
    log: Option<MetadataLog>,
    summary: LogSummary,
}

impl Node {
    /// Opens the data directory and waits until this node is admitted to the quorum, after which it may start openraft.
    /// `is_formatted` says whether the directory has `meta.properties`.
    pub(crate) async fn start_up(
        &self,
        config: &Arc<QuorumConfig>,
        is_formatted: bool,
    ) -> Result<AdmittedNode, RaftError> {
        let stored = if is_formatted { Some(self.open_stored(config).await?) } else { None };
        let summary = stored.as_ref().map(|stored| stored.summary.clone()).unwrap_or_default();
        // A node with an empty log has no recovery id, so that it may join even if it missed an `ottla cluster recover`.
        let with_log = stored.as_ref().filter(|_| summary.committed.is_some() || summary.last_log_id.is_some());
        self.me.set_recovery(with_log.map(|stored| stored.directory.state.meta.recovery.clone()));
        let _ = tokio::time::timeout(self.connections.request_timeout, self.connections.voter_list.refresh()).await;
        if is_dynamic(&summary.membership) {
            self.expects_dynamic_membership.store(true, Ordering::Relaxed);
            if self.is_relocated(&summary.membership) {
                tracing::warn!(
                    "this node has a new address and is configured with no member's address, so it does not contact the \
                     members in its log; if it belongs to that cluster, start it with --join and a running node's address"
                );
            } else {
                self.connections.trust_addresses(summary.membership.nodes().map(|(_, member)| member));
            }
        }
        let was_member = summary.was_member();
        // A recovery leaves a log that ends with the membership of one voter.
        let is_just_recovered = self.me.recovery().is_some_and(|recovery| recovery.count > 0)
            && summary.membership.voter_ids().count() == 1
            && *summary.membership.log_id() == summary.last_log_id;
        self.set_log_summary(summary);
        let pending = match &stored {
            Some(stored) => self.members_without_secret(config, stored).await?,
            None => NodeIds::new(),
        };
        self.me.secret_rollout.load(pending);
        if is_just_recovered {
            self.look_for_working_cluster().await?;
        }
        self.me.recovery_guard.confirm();
        let decision = if was_member { BootstrapDecision::HadLog } else { self.decide_bootstrap().await? };
        match (decision, stored) {
            (BootstrapDecision::HadLog, Some(mut stored)) => {
                if !was_member {
                    stored.summary.health = LogHealth::Lost;
                }
                let admitted = self.readmit(config, stored).await;
                // The view holds a copy of the metadata.
                self.address_claims.set_waiting(None);
                admitted
            }
            (decision, stored) => {
                // Reopen the directory, because `decide_bootstrap` has changed the identity on disk.
                drop(stored);
                let opened = run_blocking(config, OpenedDirectory::open).await?;
                let initial_voters =
                    if let BootstrapDecision::Bootstrap(voters) = decision { Some(voters) } else { None };
                Ok(AdmittedNode { opened, keeps_own_log: initial_voters.is_some(), initial_voters })
            }
        }
    }

    /// Fails if the cluster that this node was recovered from still has an active controller.
    async fn look_for_working_cluster(&self) -> Result<(), RaftError> {
        let deadline = Instant::now() + WORKING_CLUSTER_WAIT;
        while Instant::now() < deadline {
            self.poll_peers().await;
            sleep(POLL_INTERVAL).await;
            if let Some(reason) = self.me.recovery_guard.objection().cloned() {
                return Err(RaftError::Mismatch { path: self.dir.clone(), reason });
            }
        }
        Ok(())
    }

    async fn open_stored(&self, config: &Arc<QuorumConfig>) -> Result<StoredState, RaftError> {
        let (mut stored, positions) = run_blocking(config, |config| {
            let stored = StoredState::open(config)?;
            let positions = PeerPositions::read_file(&*config.disk, &stored.directory.dir)?;
            Ok((stored, positions))
        })
        .await?;
        self.connections.peer_positions.load(positions);
        if let Some(MetadataLog { wal, state_machine }) = &mut stored.log {
            let membership =
                StorageHelper::new(wal, state_machine).get_membership().await.map_err(RaftError::not_started)?;
            let membership = membership.effective();
            stored.summary.membership =
                Arc::new(Membership::new(*membership.log_id(), membership.membership().clone()));
        }
        Ok(stored)
    }

    /// Returns the members that may still lack `ottla.cluster.secret`. When this node first starts with the secret, all
    /// other members may.
    async fn members_without_secret(
        &self,
        config: &Arc<QuorumConfig>,
        stored: &StoredState,
    ) -> Result<NodeIds, RaftError> {
        let (dir, has_secret) = (stored.directory.dir.clone(), self.me.secret.is_some());
        let saved = run_blocking(config, move |config| {
            let saved = SecretRollout::read_file(&*config.disk, &dir)?;
            if saved.is_some() && !has_secret {
                SecretRollout::remove_file(&*config.disk, &dir)?;
            }
            Ok(saved)
        });
        let members = stored.summary.membership.nodes().map(|(_, member)| member.node_id);
        let others: NodeIds = members.filter(|node_id| *node_id != self.me.node_id).collect_set();
        let pending = saved.await?.unwrap_or(others);
        Ok(if has_secret { pending } else { NodeIds::new() })
    }

    /// Polls the peers until this node is admitted or must stop.
    async fn readmit(&self, config: &Arc<QuorumConfig>, mut stored: StoredState) -> Result<AdmittedNode, RaftError> {
        let (mut wait_reporter, mut grace_start, started) = (WaitReporter::new(self), None, Instant::now());
        let next_member_id = stored.directory.state.meta.next_member_id()?;
        loop {
            self.set_log_summary(stored.summary.clone());
            let round = self.poll_peers_and_observers().await;
            round.check_not_rejected()?;
            let peers: Vec<NodeReport> = round
                .responses
                .iter()
                .map(|(peer, info)| NodeReport { member: peer.member(), info: info.clone() })
                .collect();
            let own = NodeReport { member: self.me.member(), info: self.node_info().unwrap_or_default() };
            if self.check_rollback(&mut stored, &own, &peers).await? {
                continue;
            }
            let grace_expired = grace_start.is_some_and(|start: Instant| start.elapsed() >= ABSENT_PEER_GRACE);
            let (is_list_complete, may_rejoin) = (round.is_list_complete, self.me.role.rejoins_after_removal);
            let own_id = stored.directory.state.meta.raft_id();
            let is_join_confirmed = admission::is_join_confirmed(&stored.summary.membership, own_id, own.committed());
            let inputs = AdmissionInputs {
                own: &own,
                peers: &peers,
                is_list_complete,
                grace_expired,
                may_rejoin,
                is_join_confirmed,
            };
            match admission::decide(&inputs) {
                AdmissionDecision::Resume { has_controller } => {
                    // Vote for no candidate whose log lacks an entry that a peer reports as committed. Raft's own rules
                    // keep such a candidate from winning only if no voter's disk has been rolled back unnoticed.
                    self.elections.set_min_log_id(peers.iter().filter_map(NodeReport::committed).max());
                    return self.resume(stored, has_controller);
                }
                AdmissionDecision::Rejoin(controller) => {
                    self.me.set_member_id(next_member_id);
                    match self.request_join(&controller).await {
                        Ok(id) => {
                            self.me.set_recovery(Some(round.recovery()));
                            return self.rejoin(config, stored, id).await;
                        }
                        Err(reason) => wait_reporter.reason = Some(reason),
                    }
                    self.me.set_member_id(stored.directory.state.meta.member_id());
                }
                AdmissionDecision::Rebuild { id, member, term, longest_log } => {
                    self.elections.set_min_log_id(Some(longest_log));
                    self.me.set_member_id(member.directory_id.parse().map_err(RaftError::not_started)?);
                    return self.rebuild(config, stored, Vote::new(term, id)).await;
                }
                AdmissionDecision::AwaitAbsentPeers => grace_start = grace_start.or(Some(Instant::now())),
                AdmissionDecision::Wait(reason) => (wait_reporter.reason, grace_start) = (Some(reason), None),
                AdmissionDecision::Stop(reason) => return Err(RaftError::Mismatch { path: self.dir.clone(), reason }),
            }
            if !round.failures.is_empty() {
                self.publish_stored_view(&mut stored).await;
            }
            wait_reporter.report(&round);
            sleep(if started.elapsed() < QUICK_POLL_TIME { POLL_INTERVAL } else { SLOW_POLL_INTERVAL }).await;
        }
    }

    /// Tells the broker where the other brokers were, if one of them may run standalone after losing its disk. A node that
    /// has a list of several voters never does.
    async fn publish_stored_view(&self, stored: &mut StoredState) {
        let membership = &stored.summary.membership;
        let may_have_strays = is_dynamic(membership) || membership.voter_ids().count() == 1;
        if !may_have_strays || self.is_relocated(membership) || self.address_claims.is_waiting() {
            return;
        }
        let Some(MetadataLog { wal, state_machine }) = &mut stored.log else { return };
        let mut image = Image::clone(&state_machine.published().image());
        let mut next = state_machine.last_applied().map_or(0, |applied| applied.index + 1);
        while next < wal.next_index() {
            let entries = wal.limited_get_log_entries(next, wal.next_index()).await.unwrap_or_default();
            next = entries.last().map_or(u64::MAX, |last| last.log_id.index + 1);
            for entry in entries {
                if let EntryPayload::Normal(proposal) = entry.payload {
                    proposal.0.iter().for_each(|command| drop(image.apply(command)));
                }
            }
        }
        self.address_claims.set_waiting(Some(ClusterView {
            image: Arc::new(image),
            recovery_id: stored.directory.state.meta.recovery.id.clone(),
            controller_address: (self.me.address.host.clone(), self.me.address.port),
        }));
    }

    /// Durably marks the data directory as restored if a peer's report shows that the directory was rolled back.
    /// Returns whether the mark is new.
    async fn check_rollback(
        &self,
        stored: &mut StoredState,
        own: &NodeReport,
        peers: &[NodeReport],
    ) -> Result<bool, RaftError> {
        let state = &mut stored.directory.state;
        let proof = admission::rollback_evidence(own, state.meta.raft_id(), stored.summary.durable, peers);
        let Some(proof) = proof.filter(|_| !(state.is_stale && state.is_restored)) else { return Ok(false) };
        tracing::warn!("the data directory is an older copy: {proof}. This node does not vote until it has caught up");
        *state = NodeState::restored(state.meta.clone());
        if stored.summary.health == LogHealth::Intact {
            stored.summary.health = LogHealth::Stale;
        }
        let (state, disk, dir) = (state.clone(), Arc::clone(&self.disk), self.dir.clone());
        blocking(move || state.write(&*disk, &dir)).await.map_err(RaftError::not_started)??;
        Ok(true)
    }

    fn resume(&self, stored: StoredState, has_controller: bool) -> Result<AdmittedNode, RaftError> {
        let StoredState { directory, log, .. } = stored;
        let log = log.ok_or_else(|| RaftError::not_started("the metadata log is damaged"))?;
        if !has_controller || node_id(log.wal.vote().leader_id.node_id) == self.me.node_id {
            log.wal.forget_leader();
        }
        if has_controller {
            // Before this restart, the node may have granted the controller a leader lease: a promise not to vote for
            // another node for a while. Keep that promise by rejecting vote requests for one lease period.
            self.elections.renew_leader_lease();
        }
        Ok(AdmittedNode { opened: OpenedDirectory::new(directory, log), initial_voters: None, keeps_own_log: true })
    }

    async fn rejoin(
        &self,
        config: &Arc<QuorumConfig>,
        mut stored: StoredState,
        id: RaftId,
    ) -> Result<AdmittedNode, RaftError> {
        tracing::info!(generation = generation(id), "rejoining the metadata quorum as a learner");
        stored.log = None;
        let opened = self.reopen_as(config, stored, id).await?;
        Ok(AdmittedNode { opened, initial_voters: None, keeps_own_log: false })
    }

    async fn rebuild(
        &self,
        config: &Arc<QuorumConfig>,
        stored: StoredState,
        vote: Vote,
    ) -> Result<AdmittedNode, RaftError> {
        tracing::warn!(
            "no majority of the voters is up to date; all of them are running, so the longest metadata log is elected"
        );
        let mut opened = self.reopen_as(config, stored, vote.leader_id.node_id).await?;
        // This node may have forgotten votes that it cast. Save `vote`, which supersedes all of them.
        opened.wal.save_vote(&vote).await.map_err(RaftError::not_started)?;
        Ok(AdmittedNode { opened, initial_voters: None, keeps_own_log: false })
    }

    /// Writes this node's current identity to the directory. If `stored` has no open log, the old log is moved aside
    /// and a new one is created.
    async fn reopen_as(
        &self,
        config: &Arc<QuorumConfig>,
        stored: StoredState,
        id: RaftId,
    ) -> Result<OpenedDirectory, RaftError> {
        let StoredState { mut directory, log, .. } = stored;
        let meta = MetaProperties {
            generation: generation(id),
            member_id: Some(self.me.member_id()),
            recovery: self.me.recovery().unwrap_or_default(),
            ..directory.state.meta.clone()
        };
        run_blocking(config, move |config| {
            let disk = &*config.disk;
            // Persist the `is_stale` flag before touching the metadata log, so that a crash cannot leave a partial log
            // that looks intact.
            directory.state.is_stale = true;
            directory.state.write(disk, &config.dir)?;
            let log = match log {
                Some(log) => log,
                None => {
                    let path = set_aside(disk, &directory.dir, None)?;
                    tracing::warn!(
                        path = %path.display(),
                        "moved the old metadata log aside; fetching it again from the controller"
                    );
                    MetadataLog::open(config, &directory.dir)?
                }
            };
            data_dir::write_identity(disk, &config.dir, &meta)?;
            directory.state.meta = meta;
            Ok(OpenedDirectory::new(directory, log))
        })
        .await
    }
}

impl StoredState {
    /// Opens the data directory and its metadata log. Blocks on disk I/O.
    fn open(config: &QuorumConfig) -> Result<StoredState, RaftError> {
        let (disk, directory) = (&*config.disk, Directory::open(config)?);
        if directory.state.is_stale {
            tracing::warn!(
                "the data directory is a copy or is incomplete; this node does not vote until it has caught up"
            );
        }
        let log = match MetadataLog::open(config, &directory.dir) {
            Ok(log) => Some(log),
            Err(RaftError::Corrupt { path, position, reason }) => {
                tracing::error!(
                    path = %path.display(), position, reason,
                    "the metadata log is damaged; this node does not vote until it has fetched the log from its peers"
                );
                None
            }
            Err(error) => return Err(error),
        };
        let summary = match &log {
            Some(log) if log.has_entries() => {
                let health = if directory.state.is_stale { LogHealth::Stale } else { LogHealth::Intact };
                let last_log_id = log.wal.last_log_id().max(log.state_machine.last_applied());
                let committed = log.wal.committed().max(log.state_machine.last_applied());
                LogSummary { health, last_log_id, committed, ..LogSummary::from_wal(&log.wal) }
            }
            Some(log) => {
                let has_partitions =
                    LogDir::any_partition(disk, &config.dir).map_err(RaftError::not_started)?.is_some();
                let health =
                    if directory.state.is_stale || has_partitions { LogHealth::Lost } else { LogHealth::Intact };
                LogSummary { health, ..LogSummary::from_wal(&log.wal) }
            }
            None => match Checkpoint::read(disk, &directory.dir)? {
                Some(Checkpoint { durable, committed }) if durable > WalPosition::default() => {
                    LogSummary { health: LogHealth::Stale, durable, committed, ..LogSummary::default() }
                }
                _ => LogSummary { health: LogHealth::Lost, ..LogSummary::default() },
            },
        };
        Ok(StoredState { directory, log, summary })
    }
}
