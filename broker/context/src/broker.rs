//! The shared state of a running broker.

use std::sync::Arc;

use access::authn::Authenticators;
use access::authz::AccessControl;
use access::quota::{ConnectionLimiter, Quotas};
use arc_swap::Guard;
use backup::Backup;
use client::health::{self, Finding};
use cluster::Cluster;
use config::BrokerConfig;
use coordinator_runtime::{GroupCoordinators, ShareCoordinators, TransactionCoordinators};
use foundation::clock::Clock;
use foundation::memory::{ByteBudget, Memory};
use mirror::Mirrors;
use partition::Partitions;
use partition::conversion::Conversions;
use partition::fetch_session::SessionCache;
use registry_service::SchemaRegistry;
use replication::FollowerSessions;
use share::{SharePartitions, ShareSessions};
use state::cluster::Image;
use telemetry::Telemetry;

/// Requests of unauthenticated clients have their own memory budget: the budget for other requests divided by this,
/// capped at `UNAUTHENTICATED_BUDGET_MAX_BYTES`.
const UNAUTHENTICATED_BUDGET_DIVISOR: usize = 16;
const UNAUTHENTICATED_BUDGET_MAX_BYTES: usize = 16 << 20;

/// The state shared by request handlers and HTTP endpoints.
pub struct Broker {
    clock: Clock,
    cluster: Arc<Cluster>,
    groups: Arc<GroupCoordinators>,
    transactions: Arc<TransactionCoordinators>,
    schema_registry: SchemaRegistry,
    backup: Option<Arc<Backup>>,
    mirrors: Arc<Mirrors>,
    share_partitions: Arc<SharePartitions>,
    share_sessions: Arc<ShareSessions>,
    fetch_sessions: SessionCache,
    follower_sessions: FollowerSessions,
    conversions: Conversions,
    connections: ConnectionLimiter,
    authn: Arc<Authenticators>,
    unauthenticated_budget: Arc<ByteBudget>,
}

impl Broker {
    /// `session_seed` seeds the ids of follower fetch sessions.
    pub fn new(cluster: Arc<Cluster>, authn: Arc<Authenticators>, session_seed: u32) -> Broker {
        let clock = *cluster.partitions().clock();
        let config = Arc::clone(&cluster.config());
        let groups = GroupCoordinators::new(Arc::clone(&cluster), clock);
        let transactions = TransactionCoordinators::new(Arc::clone(&cluster), Arc::clone(&groups), clock);
        let share_partitions = SharePartitions::new(
            Arc::clone(&cluster),
            ShareCoordinators::new(Arc::clone(&cluster), clock),
            Arc::clone(&groups),
        );
        Broker {
            clock,
            mirrors: Mirrors::new(&cluster, &groups, &share_partitions),
            share_sessions: ShareSessions::new(Arc::clone(&share_partitions)),
            share_partitions,
            backup: Backup::new(&cluster, &transactions),
            transactions,
            schema_registry: SchemaRegistry::new(Arc::clone(&cluster), Arc::clone(&groups)),
            groups,
            cluster,
            fetch_sessions: SessionCache::new(config.fetch_session_slots, config.limits.shares.fetch_session_bytes),
            follower_sessions: FollowerSessions::new(session_seed),
            conversions: Conversions::new(&config.limits),
            connections: ConnectionLimiter::default(),
            authn,
            unauthenticated_budget: ByteBudget::new(
                (config.limits.request_bytes / UNAUTHENTICATED_BUDGET_DIVISOR).min(UNAUTHENTICATED_BUDGET_MAX_BYTES),
            ),
        }
    }

    pub fn clock(&self) -> &Clock {
        &self.clock
    }

    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    pub fn node_id(&self) -> i32 {
        self.cluster.node_id()
    }

    /// The current configuration.
    pub fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.cluster.config()
    }

    /// The metadata image (snapshot of the cluster metadata) that requests use. This broker has finished applying it,
    /// so everything in it can be served.
    pub fn image(&self) -> Arc<Image> {
        self.cluster.image()
    }

    pub fn partitions(&self) -> &Arc<Partitions> {
        self.cluster.partitions()
    }

    pub fn groups(&self) -> &Arc<GroupCoordinators> {
        &self.groups
    }

    pub fn transactions(&self) -> &Arc<TransactionCoordinators> {
        &self.transactions
    }

    /// `None` without `ottla.bucket`.
    pub fn backup(&self) -> Option<&Arc<Backup>> {
        self.backup.as_ref()
    }

    pub fn mirrors(&self) -> &Arc<Mirrors> {
        &self.mirrors
    }

    pub fn schema_registry(&self) -> &SchemaRegistry {
        &self.schema_registry
    }

    pub fn share_partitions(&self) -> &Arc<SharePartitions> {
        &self.share_partitions
    }

    pub fn share_sessions(&self) -> &Arc<ShareSessions> {
        &self.share_sessions
    }

    pub fn fetch_sessions(&self) -> &SessionCache {
        &self.fetch_sessions
    }

    /// The fetch sessions of followers.
    pub fn follower_sessions(&self) -> &FollowerSessions {
        &self.follower_sessions
    }

    pub fn memory(&self) -> &Arc<Memory> {
        self.cluster.memory()
    }

    pub fn request_budget(&self) -> &Arc<ByteBudget> {
        &self.memory().requests
    }

    /// The memory budget for requests of unauthenticated clients. It is separate so that they cannot delay other
    /// clients.
    pub fn unauthenticated_budget(&self) -> &Arc<ByteBudget> {
        &self.unauthenticated_budget
    }

    pub fn conversions(&self) -> &Conversions {
        &self.conversions
    }

    pub fn connections(&self) -> &ConnectionLimiter {
        &self.connections
    }

    /// The authenticators that verify clients on each listener.
    pub fn authn(&self) -> &Arc<Authenticators> {
        &self.authn
    }

    /// Checks when the certificates of this broker's listeners expire.
    pub fn check_certificates(&self) -> Vec<Finding> {
        let (mut findings, now_seconds) = (Vec::new(), foundation::clock::wall_ms() / 1000);
        for certificates in self.authn.certificates() {
            let (tls, owner) =
                (certificates.tls(), format!("listener {} of broker {}", certificates.listener(), self.node_id()));
            findings.extend(tls.certificates().iter().map(|one| health::certificate(&owner, one, now_seconds)));
        }
        findings
    }

    /// The authorizer, which checks operations against the ACLs.
    pub fn authorizer(&self) -> &AccessControl {
        self.cluster.access_control()
    }

    pub fn quotas(&self) -> &Arc<Quotas> {
        self.cluster.quotas()
    }

    pub fn telemetry(&self) -> &Telemetry {
        self.cluster.telemetry()
    }
}
