//! The steps between starting openraft and serving clients: the node applies all committed entries, checks its metadata
//! image against its peers', and, if it rejoined as a learner, becomes a voter again.

use std::sync::Mutex;
use std::time::Duration;

use state::cluster::{BrokerIncarnation, Command};
use tokio::time::{sleep, timeout};

use super::consistency_monitor::{self, ImageComparison, MISMATCHES_MAX};
use super::peer_poll::{PollRound, WaitReporter};
use crate::error::RaftError;
use crate::handles::RaftHandles;
use crate::mutex::lock;
use crate::node::Node;
use crate::transport::message::NodeInfo;
use crate::types::{Address, generation, is_dynamic, node_id};

const RETRY_BACKOFF: Duration = Duration::from_millis(25);
/// The timeout for polling peers to compare metadata images. It is short, so that an unresponsive node does not delay
/// every startup.
const COMPARISON_TIMEOUT: Duration = Duration::from_millis(200);
const LOG_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node that is new to the configured voter list waits to be promoted to voter. The wait is limited because
/// promotion requires the same list on every node, and a rolling restart updates the other nodes only after this node
/// is ready.
const FIRST_PROMOTION_TIMEOUT: Duration = Duration::from_secs(5);

impl Node {
    /// Waits until the metadata image includes everything committed before the call. If this node rejoined with an
    /// empty disk, which gives it a new Raft id, also waits until its old id is no longer a voter.
    pub(crate) async fn catch_up(&self, handles: &RaftHandles) -> Result<(), RaftError> {
        let (reason, mut is_removed) = (Mutex::new(None), self.is_removed.subscribe());
        let steps = async {
            self.await_committed(handles, &reason).await?;
            self.verify_image(handles).await?;
            *lock(&reason) = Some("this node has not been promoted back to voter yet".to_owned());
            self.await_promotion(handles).await;
            self.fence_brokers_of_original_cluster(handles).await
        };
        tokio::select! {
            caught_up = steps => caught_up,
            error = self.log_progress(handles, &reason) => Err(error),
            _ = is_removed.wait_for(|is_removed| *is_removed) => Err(RaftError::Mismatch {
                path: self.dir.clone(),
                reason: self.removal_message(),
            }),
            reason = self.wait_for_failure() => Err(RaftError::Mismatch { path: self.dir.clone(), reason }),
        }
    }

    fn removal_message(&self) -> String {
        let remedy =
            "To add it again, restart it; if `ottla cluster remove` removed it, empty its data directory first";
        format!("node {} was removed from the cluster. {remedy}", self.me.node_id)
    }

    async fn await_committed(&self, handles: &RaftHandles, reason: &Mutex<Option<String>>) -> Result<(), RaftError> {
        loop {
            match self.leader_commit_index().await {
                Ok(index) => {
                    *lock(reason) = Some(format!("this node has not replicated metadata log entry {index} yet"));
                    let mut images = handles.published.subscribe();
                    let caught_up = images.wait_for(|image| image.applied_index() >= index);
                    if timeout(LOG_POLL_INTERVAL, caught_up).await.is_ok() {
                        return Ok(());
                    }
                }
                Err(error) => *lock(reason) = Some(error),
            }
            handles.raft.metrics().borrow().running_state.clone().map_err(RaftError::not_started)?;
            sleep(RETRY_BACKOFF).await;
        }
    }

    /// Checks that this node's metadata image matches its peers' before the broker acts on it. If the metadata changes
    /// too fast to compare, the consistency monitor compares it later.
    async fn verify_image(&self, handles: &RaftHandles) -> Result<(), RaftError> {
        let mut comparison = ImageComparison::Unknown;
        for _ in 0..MISMATCHES_MAX {
            let round = self.poll_peers_within(COMPARISON_TIMEOUT).await;
            comparison = consistency_monitor::compare_images(self, handles, &round).await;
            if matches!(comparison, ImageComparison::Equal | ImageComparison::DiffersFromMajority)
                || round.responses.is_empty()
            {
                break;
            }
            sleep(RETRY_BACKOFF).await;
        }
        match comparison {
            ImageComparison::Equal | ImageComparison::Unknown => Ok(()),
            ImageComparison::DiffersFromController | ImageComparison::DiffersFromMajority => {
                Err(RaftError::Mismatch { path: self.dir.clone(), reason: consistency_monitor::divergence_message() })
            }
        }
    }

    /// Waits until this node's current Raft id has replaced its old one as a voter. A node gets a new id when it
    /// rejoins with an empty disk. Until the replacement, one more node failure could cost the quorum its majority.
    async fn await_promotion(&self, handles: &RaftHandles) {
        let mut metrics = handles.raft.metrics();
        let is_predecessor = |id| node_id(id) == self.me.node_id && generation(id) < generation(handles.id);
        let is_committed =
            |metrics: &openraft::RaftMetrics<_, _>| *metrics.membership_config.log_id() <= metrics.last_applied;
        let _ = metrics
            .wait_for(|metrics| !metrics.membership_config.voter_ids().any(is_predecessor) && is_committed(metrics))
            .await;
        let membership = handles.membership();
        let is_member =
            |address: Address| membership.nodes().any(|(_, member)| member.address.as_ref() == Some(&address));
        let is_listed = self.connections.is_listed(&self.me.address);
        if is_listed
            && !is_dynamic(&membership)
            && self.connections.configured_voters().iter().map(Address::from).all(is_member)
        {
            let is_voter = metrics.wait_for(|metrics| {
                let configs = metrics.membership_config.membership().get_joint_config();
                configs.iter().all(|voters| voters.contains(&handles.id)) && is_committed(metrics)
            });
            let _ = timeout(FIRST_PROMOTION_TIMEOUT, is_voter).await;
        }
    }

    /// If this cluster runs on a copy of another cluster's data, at other addresses, fences the broker registrations
    /// inherited from the original. Fenced brokers lead no partitions, so neither this broker nor its clients connect
    /// to the original cluster.
    async fn fence_brokers_of_original_cluster(&self, handles: &RaftHandles) -> Result<(), RaftError> {
        let stored = self.stored_membership();
        if !self.is_relocated(&stored) {
            return Ok(());
        }
        let image = handles.published.image();
        for (_, member) in
            stored.nodes().filter(|(_, member)| self.connections.advertised(&member.directory_id) != member.address)
        {
            if let Some(broker) = image.broker(member.node_id).filter(|broker| !broker.fenced) {
                let incarnation = BrokerIncarnation { broker_id: broker.broker_id, broker_epoch: broker.epoch };
                self.propose(Command::FenceBroker(incarnation)).await.map_err(RaftError::not_started)?;
            }
        }
        Ok(())
    }

    /// Asks to join again if a failover has discarded the entry that added this node. No leader would contact it otherwise.
    async fn repeat_lost_join(&self, handles: &RaftHandles, round: &PollRound) -> Result<(), RaftError> {
        let metrics = handles.raft.metrics().borrow().clone();
        let is_confirmed =
            super::admission::is_join_confirmed(&metrics.membership_config, handles.id, metrics.last_applied);
        let lacks_this_node = |info: &NodeInfo| {
            info.status.is_active_controller
                && !info.members.contains_key(&handles.id)
                && info.removal_of(self.me.node_id).is_none()
        };
        let Some((controller, _)) = round.responses.iter().find(|(_, info)| !is_confirmed && lacks_this_node(info))
        else {
            return Ok(());
        };
        match self.request_join(&controller.member()).await {
            Ok(id) if id != handles.id => {
                Err(RaftError::not_started("a failover interrupted this node's join; restart it to join again"))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Logs what the node is waiting for. Returns only if a peer rejects this node permanently.
    async fn log_progress(&self, handles: &RaftHandles, reason: &Mutex<Option<String>>) -> RaftError {
        let mut wait_reporter = WaitReporter::new(self);
        loop {
            sleep(LOG_POLL_INTERVAL).await;
            let round = self.poll_peers().await;
            if let Err(error) = round.check_not_rejected() {
                return error;
            }
            if let Err(error) = self.repeat_lost_join(handles, &round).await {
                return error;
            }
            wait_reporter.reason.clone_from(&*lock(reason));
            wait_reporter.report(&round);
        }
    }
}
