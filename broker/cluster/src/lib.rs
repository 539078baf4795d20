//! This broker's view of the cluster: the metadata image and configuration that requests use, and metadata changes.
//!
//! `propose` submits a command to the metadata log and applies the resulting image. `topic_admin.rs` builds the commands
//! that the broker needs itself, and `declared_topics.rs` those for a topics file.

mod address_claims;
mod case_collisions;
mod clock_check;
mod controller_session;
mod declared_topics;
mod finalization;
mod internal_topic_replication;
mod join_requests;
mod metadata_budget;
mod partition_events;
mod peer_credentials;
mod peer_requests;
mod peers;
mod producer_ids;
mod random_id;
mod replica_automation;
mod replica_layout;
mod schemas_topic_guard;
mod shared_topic_rules;
mod stray_standalone;
mod token_expiry;
mod topic_admin;
mod write_gate;

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use access::authz::{AccessControl, Caller};
use access::quota::Quotas;
pub use address_claims::{claim_addresses_while_starting, fence_stray_standalones};
use arc_swap::Guard;
use bytes::Bytes;
use client::ClientError;
use config::{BrokerConfig, ConfigSource, Limits};
pub use controller_session::ControllerSession;
pub use finalization::{finalize_after_delay, raise_metadata_version};
use foundation::disk_pool::{self, WriterClass};
use foundation::error::propose_error_code;
use foundation::instruments::Counter;
use foundation::memory::{BudgetSizes, Memory};
use foundation::mutex::lock;
use futures_util::future::BoxFuture;
pub use internal_topic_replication::replicate_internal_topics;
pub use join_requests::{JoinRequest, UnconfirmedClaim};
use join_requests::{JoinRequests, UnconfirmedClaims};
use metadata_budget::MetadataBudget;
use partition::Partitions;
pub use peer_credentials::PeerCredentials;
use peers::Peers;
pub use peers::{LatencyClass, PEER_CLIENT_ID_PREFIX};
use producer_ids::ProducerIds;
use protocol::ErrorCode;
use protocol::messages::EnvelopeResponse;
use raft::{InitialQuorum, Quorum, QuorumChange};
pub use random_id::{new_id, random_uuid};
pub use replica_automation::automate_replicas;
pub use replica_layout::replica_layout;
pub use schemas_topic_guard::{check_schemas_topic_deletion, default_schemas_cleanup_policy};
pub use shared_topic_rules::share_topic_rules;
use state::cluster::{AclBinding, ApiError, BackupChange, BrokerIncarnation, Command, CommandResult, Image};
pub use stray_standalone::{StoredFence, take_stored_fence};
use telemetry::Telemetry;
pub use token_expiry::remove_expired_tokens;
use tokio::sync::watch;
use tokio::time::timeout;
pub use topic_admin::follows_default_factor;
use tracing::{error, warn};
use write_gate::WriteGate;

/// How long a broker waits, on a new cluster's first start, for all brokers to register.
const BROKER_REGISTRATION_TIMEOUT: Duration = Duration::from_secs(5);
/// Replaces `BROKER_REGISTRATION_TIMEOUT` when the controller list does not imply the number of brokers. It is shorter
/// because this broker may be the only one.
const UNLISTED_BROKER_REGISTRATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of failures to apply the dynamic configuration.
pub static METADATA_ERRORS: Counter = Counter::new();

/// This broker's access to the metadata quorum, and the components that must be updated when the metadata changes.
pub struct Cluster {
    /// This broker's id and epoch.
    incarnation: BrokerIncarnation,
    config_source: ConfigSource,
    quorum: Quorum,
    partitions: Arc<Partitions>,
    memory: Arc<Memory>,
    metadata_budget: MetadataBudget,
    quotas: Arc<Quotas>,
    access_control: AccessControl,
    telemetry: Telemetry,
    producer_ids: ProducerIds,
    peers: Peers,
    join_requests: JoinRequests,
    /// What the last comparison with the other nodes' clocks found wrong.
    clock_problem: Mutex<Option<String>>,
    unconfirmed_claims: UnconfirmedClaims,
    write_gate: WriteGate,
    /// Held while topics are created, if the file system ignores case.
    creating_topics: tokio::sync::Mutex<()>,
    /// The broker that has claimed this standalone node for its cluster, and the node ID that this address has there.
    fenced_by: watch::Sender<Option<(IpAddr, i32)>>,
    /// The last applied image. Locked while an image is applied, so that an older image never replaces a newer one.
    last_applied: Mutex<Option<Arc<Image>>>,
    applied_images: watch::Sender<Arc<Image>>,
}

impl Cluster {
    /// Starts from the current image and configuration of `partitions`. `broker_epoch` comes from this broker's
    /// registration, and `is_new` says whether that was its first.
    pub fn new(
        config_source: ConfigSource,
        quorum: Quorum,
        broker_epoch: i64,
        is_new: bool,
        partitions: Arc<Partitions>,
        peer_credentials: Arc<PeerCredentials>,
    ) -> Arc<Cluster> {
        let (image, config) = (partitions.image(), Arc::clone(&partitions.config()));
        let memory = Memory::new(budget_sizes(&config.limits), config.data_dir());
        Arc::new(Cluster {
            incarnation: BrokerIncarnation { broker_id: config.node_id, broker_epoch },
            config_source,
            quorum,
            partitions,
            metadata_budget: MetadataBudget::new(config.node_id, &memory.state, &image),
            memory,
            quotas: Arc::new(
                Quotas::new(config.quota_windows, &image).limit_sensors(config.limits.shares.quota_sensors),
            ),
            access_control: AccessControl::new(&image, config.authorizer.as_ref()),
            telemetry: Telemetry::new(config.limits.client_series_bytes, &image),
            clock_problem: Mutex::default(),
            producer_ids: ProducerIds::new(config.node_id, broker_epoch, is_new),
            peers: Peers::new(config.node_id, config.inter_broker_listener.clone(), peer_credentials),
            join_requests: JoinRequests::new(),
            unconfirmed_claims: UnconfirmedClaims::new(),
            write_gate: WriteGate::new(),
            creating_topics: tokio::sync::Mutex::default(),
            fenced_by: watch::Sender::new(None),
            last_applied: Mutex::default(),
            applied_images: watch::Sender::new(image),
        })
    }

    pub fn node_id(&self) -> i32 {
        self.incarnation.broker_id
    }

    /// The id and epoch with which this broker is registered.
    pub fn incarnation(&self) -> BrokerIncarnation {
        self.incarnation
    }

    /// The static configuration and the origin of each value.
    pub fn config_source(&self) -> &ConfigSource {
        &self.config_source
    }

    /// The current configuration.
    pub fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.partitions.config()
    }

    /// The metadata image (snapshot of the cluster metadata) that requests use. This broker has finished applying it,
    /// so everything in it can be served.
    pub fn image(&self) -> Arc<Image> {
        self.partitions.image()
    }

    pub fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    pub fn partitions(&self) -> &Arc<Partitions> {
        &self.partitions
    }

    pub fn memory(&self) -> &Arc<Memory> {
        &self.memory
    }

    pub fn quotas(&self) -> &Arc<Quotas> {
        &self.quotas
    }

    pub fn access_control(&self) -> &AccessControl {
        &self.access_control
    }

    pub fn telemetry(&self) -> &Telemetry {
        &self.telemetry
    }

    /// Connections to other brokers.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// The requests of nodes that want to join this standalone node.
    pub fn join_requests(&self) -> &JoinRequests {
        &self.join_requests
    }

    /// The claims on this standalone node's address that wait to be confirmed.
    pub fn unconfirmed_claims(&self) -> &UnconfirmedClaims {
        &self.unconfirmed_claims
    }

    pub fn write_gate(&self) -> &WriteGate {
        &self.write_gate
    }

    /// Has the active controller change the cluster's nodes, and applies the resulting metadata image.
    ///
    /// # Errors
    /// The reason for a refusal, with its remedy.
    pub fn change_quorum(self: &Arc<Self>, change: QuorumChange) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            self.quorum.change(change).await?;
            self.apply_latest_image().await;
            Ok(())
        })
    }

    /// Forwards a client's request to another broker.
    ///
    /// # Errors
    /// Fails if the broker is unreachable.
    pub async fn forward(
        &self,
        broker_id: i32,
        caller: Caller<'_>,
        request: Bytes,
    ) -> Result<EnvelopeResponse, ClientError> {
        self.peers.forward(&self.image(), broker_id, caller, request).await
    }

    /// Proposes a command to the metadata quorum and applies the resulting metadata image before returning, so that the
    /// next request sees an acknowledged change.
    ///
    /// # Errors
    /// A Kafka error code if the quorum cannot accept the command now.
    pub fn propose(self: &Arc<Self>, command: Command) -> BoxFuture<'_, Result<CommandResult, ErrorCode>> {
        Box::pin(async move {
            // Only a node without `ottla.restore` serves clients this early. Its topics would take the restored topics' names.
            if let Command::CreateTopics(topics) = &command
                && self.quorum.image().backup().is_some_and(|backup| backup.restore.is_some())
            {
                let error = ApiError::new(ErrorCode::NOT_CONTROLLER, "The cluster is being restored. Try again later.");
                return Ok(CommandResult::Items(vec![Err(error); topics.len()]));
            }
            let _creating = match self.exclude_case_collisions(&command).await {
                Ok(creating) => creating,
                Err(rejected) => return Ok(rejected),
            };
            let _reserved = match self.metadata_budget.reserve(&self.image(), &command) {
                Ok(reserved) => reserved,
                Err(rejected) => return Ok(rejected),
            };
            let result = self.quorum.propose(command).await.map_err(|error| propose_error_code(&error))?;
            self.apply_latest_image().await;
            Ok(result)
        })
    }

    /// Changes the state of the backup.
    ///
    /// # Errors
    /// If the change is rejected, or the quorum is unavailable.
    pub fn change_backup(self: &Arc<Self>, change: BackupChange) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move { Box::pin(self.propose_single(Command::ChangeBackup(change))).await })
    }

    /// Applies every metadata change that was committed before this call, by committing a command without effect.
    ///
    /// # Errors
    /// If the quorum is unavailable.
    pub fn refresh_metadata(self: &Arc<Self>) -> BoxFuture<'_, Result<(), ApiError>> {
        Box::pin(async move {
            Box::pin(self.propose_single(Command::RaiseMetadataVersion(self.image().metadata_version()))).await
        })
    }

    /// Allocates an unused producer id.
    ///
    /// # Errors
    /// `COORDINATOR_NOT_AVAILABLE` if the quorum cannot allocate a block; clients retry.
    pub async fn next_producer_id(&self) -> Result<i64, ErrorCode> {
        self.producer_ids.next(&self.quorum).await
    }

    /// Applies the newest metadata image to all components. Requests see the new state once this returns.
    pub fn apply_latest_image(self: &Arc<Self>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let cluster = Arc::clone(self);
            // An error here means that the closure panicked. It is ignored, because the panic hook has already reported it.
            let any_deleted =
                disk_pool::run(WriterClass::Administrators, move || cluster.apply_latest_image_blocking()).await;
            if any_deleted.unwrap_or(false) {
                // Removing large files is slow, so it runs in the background.
                let partitions = Arc::clone(&self.partitions);
                tokio::task::spawn_blocking(move || partitions.remove_deleted());
            }
        })
    }

    /// Subscribes to metadata images as they become visible to requests. A slow receiver skips intermediate images.
    pub fn applied_images(&self) -> watch::Receiver<Arc<Image>> {
        self.applied_images.subscribe()
    }

    /// Waits briefly for brokers that are starting at the same time: a topic that is created before they have registered
    /// gets fewer replicas than it should.
    pub async fn wait_for_brokers(&self) {
        let is_first = self.config_source.initial_quorum == Some(InitialQuorum::Standalone);
        let expected = self.config_source.expected_brokers().filter(|_| !is_first);
        let required = expected.unwrap_or(usize::try_from(self.config().default_replication_factor).unwrap_or(1));
        let mut images = self.applied_images();
        let all_registered = images.wait_for(|image| image.brokers().count() >= required);
        let limit = if expected.is_some() { BROKER_REGISTRATION_TIMEOUT } else { UNLISTED_BROKER_REGISTRATION_TIMEOUT };
        if timeout(limit, all_registered).await.is_err() && expected.is_some() {
            let registered = self.image().brokers().count();
            warn!(
                "timed out waiting for brokers: {registered} of the {required} listed nodes have registered; new topics are \
                 placed on the registered brokers only"
            );
        }
    }

    /// The blocking part of `apply_latest_image`, which does disk I/O. Returns whether any partitions were deleted.
    fn apply_latest_image_blocking(&self) -> bool {
        let mut last_applied = lock(&self.last_applied);
        let image = self.quorum.image();
        if last_applied.as_ref().is_some_and(|last| Arc::ptr_eq(last, &image)) {
            return false;
        }
        if let Some(previous) = last_applied.replace(Arc::clone(&image)) {
            partition_events::log_changes(&previous, &image, self.node_id());
        }
        self.metadata_budget.apply_image(&image);
        self.quotas.apply_image(&image);
        self.telemetry.apply_image(&image);
        let mut config = Arc::clone(&self.config());
        // Resolving all settings takes longer than the rest of a typical change.
        if !config.layers.is_current(&image, self.node_id()) {
            match self.config_source.resolve(&image, self.node_id()) {
                Ok(resolved) => config = Arc::new(resolved),
                Err(error) => {
                    METADATA_ERRORS.add(1);
                    error!(%error, "failed to apply the dynamic configuration; keeping the previous one");
                }
            }
        }
        // Rebuilding the authorizer allocates memory for every ACL. `will_allocate` first releases unused pages if the
        // process is near its memory limit.
        self.memory.will_allocate(image.acl_count() * size_of::<AclBinding>());
        self.access_control.update(&image, config.authorizer.as_ref());
        let any_deleted = self.partitions.apply_image(Arc::clone(&image), config);
        self.applied_images.send_replace(image);
        any_deleted
    }
}

fn budget_sizes(limits: &Limits) -> BudgetSizes {
    let shares = limits.shares;
    BudgetSizes {
        request_bytes: limits.request_bytes,
        fetch_bytes: limits.large_response_bytes,
        response_bytes: shares.response_bytes,
        pending_bytes: shares.pending_bytes,
        work_bytes: shares.work_bytes,
        state_bytes: shares.state_bytes,
        limit_bytes: shares.limit_bytes,
        decompress_bytes: shares.decompress_bytes,
    }
}

/// Applies metadata changes made by other nodes until `stop` changes. A single node has no such changes: `propose`
/// applies its own.
pub fn run_image_applier(cluster: Arc<Cluster>, mut stop: watch::Receiver<bool>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut images = cluster.quorum.watch_image();
        loop {
            cluster.apply_latest_image().await;
            tokio::select! {
                changed = images.changed() => if changed.is_err() { return },
                _ = stop.changed() => return,
            }
        }
    })
}
