//! The broker: what it has, as everything sees it that answers clients.

use std::sync::Arc;

use arc_swap::Guard;
use state::cluster::Image;

use crate::access::Access;
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::config::BrokerConfig;
use crate::conversion::Conversions;
use crate::coordinator::{Groups, Transactions};
use crate::fetch_session::SessionCache;
use crate::login::Logins;
use crate::memory::{ByteBudget, Memory};
use crate::partition::Partitions;
use crate::quota::{Connections, Quotas};
use crate::replication::FollowerSessions;
use crate::schema_registry::SchemaRegistry;
use crate::telemetry::Telemetry;

/// Of the memory for requests, what there is besides for those who have not logged in; and the most of it, bytes.
const STRANGERS_SHARE: usize = 16;
const STRANGERS_MAX_BYTES: usize = 16 << 20;

/// A running broker, as handlers and the pages of HTTP see it.
pub(crate) struct Broker {
    clock: Clock,
    cluster: Arc<Cluster>,
    groups: Arc<Groups>,
    transactions: Arc<Transactions>,
    schema_registry: SchemaRegistry,
    sessions: SessionCache,
    followers: FollowerSessions,
    conversions: Conversions,
    connections: Connections,
    logins: Arc<Logins>,
    stranger_budget: Arc<ByteBudget>,
}

impl Broker {
    /// With nobody connected. `session_seed` is where the ids of other brokers' fetch sessions begin.
    pub(crate) fn new(cluster: Arc<Cluster>, logins: Arc<Logins>, session_seed: u32) -> Broker {
        let clock = *cluster.partitions().clock();
        let config = Arc::clone(&cluster.config());
        let groups = Groups::new(Arc::clone(&cluster), clock);
        Broker {
            clock,
            transactions: Transactions::new(Arc::clone(&cluster), Arc::clone(&groups), clock),
            schema_registry: SchemaRegistry::new(Arc::clone(&cluster), Arc::clone(&groups)),
            groups,
            cluster,
            sessions: SessionCache::new(config.fetch_session_slots, config.limits.shares.fetch_session_bytes),
            followers: FollowerSessions::new(session_seed),
            conversions: Conversions::new(&config.limits),
            connections: Connections::default(),
            logins,
            stranger_budget: ByteBudget::new((config.limits.request_bytes / STRANGERS_SHARE).min(STRANGERS_MAX_BYTES)),
        }
    }

    pub(crate) fn clock(&self) -> &Clock {
        &self.clock
    }

    pub(crate) fn cluster(&self) -> &Arc<Cluster> {
        &self.cluster
    }

    pub(crate) fn node_id(&self) -> i32 {
        self.cluster.node_id()
    }

    /// The configuration in force now.
    pub(crate) fn config(&self) -> Guard<Arc<BrokerConfig>> {
        self.cluster.config()
    }

    /// The cluster as requests see it. What is in it is served.
    pub(crate) fn image(&self) -> Arc<Image> {
        self.cluster.image()
    }

    pub(crate) fn partitions(&self) -> &Arc<Partitions> {
        self.cluster.partitions()
    }

    pub(crate) fn groups(&self) -> &Arc<Groups> {
        &self.groups
    }

    pub(crate) fn transactions(&self) -> &Arc<Transactions> {
        &self.transactions
    }

    pub(crate) fn schema_registry(&self) -> &SchemaRegistry {
        &self.schema_registry
    }

    pub(crate) fn sessions(&self) -> &SessionCache {
        &self.sessions
    }

    /// What other brokers fetch from here.
    pub(crate) fn followers(&self) -> &FollowerSessions {
        &self.followers
    }

    pub(crate) fn memory(&self) -> &Arc<Memory> {
        self.cluster.memory()
    }

    pub(crate) fn request_budget(&self) -> &Arc<ByteBudget> {
        &self.memory().requests
    }

    /// What those may send who have not logged in. They have a budget of their own, so that nobody else waits for them.
    pub(crate) fn stranger_budget(&self) -> &Arc<ByteBudget> {
        &self.stranger_budget
    }

    pub(crate) fn conversions(&self) -> &Conversions {
        &self.conversions
    }

    pub(crate) fn connections(&self) -> &Connections {
        &self.connections
    }

    /// How clients come in.
    pub(crate) fn logins(&self) -> &Arc<Logins> {
        &self.logins
    }

    /// Who may do what.
    pub(crate) fn access(&self) -> &Access {
        self.cluster.access()
    }

    pub(crate) fn quotas(&self) -> &Arc<Quotas> {
        self.cluster.quotas()
    }

    pub(crate) fn telemetry(&self) -> &Telemetry {
        self.cluster.telemetry()
    }
}
