//! A snapshot of broker state, taken once per scrape so that its metric families are consistent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use context::Broker;
use ordered::CollectOrdered;
use partition::{Partition, TRAFFIC_METRIC_COUNT, TrafficMetric};
use state::cluster::{Image, NO_LEADER, PartitionState, Topic};

use super::group_snapshot::GroupViews;

/// One partition that this broker leads.
pub(super) struct PartitionView {
    pub(super) topic: Arc<str>,
    pub(super) index: i32,
    pub(super) replicas: usize,
    pub(super) isr: usize,
    pub(super) min_isr: usize,
    /// Whether any replica is outside the ISR, ignoring replicas that a reassignment is adding.
    pub(super) is_under_replicated: bool,
    pub(super) is_preferred: bool,
    pub(super) start_offset: i64,
    pub(super) end_offset: i64,
    pub(super) size_bytes: u64,
    pub(super) segments: usize,
}

/// One partition that this broker follows.
pub(super) struct FollowedView {
    pub(super) topic: Arc<str>,
    pub(super) index: i32,
    pub(super) leader: i32,
    /// Committed records that this replica has not fetched yet.
    pub(super) lag: i64,
}

/// A topic of which this broker leads at least one partition.
pub(super) struct TopicView {
    pub(super) name: Arc<str>,
    pub(super) leader_count: usize,
    /// The largest replica count among the led partitions.
    pub(super) replicas: usize,
    pub(super) records: i64,
    pub(super) size_bytes: u64,
    traffic: [u64; TRAFFIC_METRIC_COUNT],
}

impl TopicView {
    pub(super) fn traffic_count(&self, metric: TrafficMetric) -> u64 {
        self.traffic[metric as usize]
    }
}

/// The broker state from which the metrics of one Prometheus scrape are computed.
pub(super) struct ScrapeView<'a> {
    pub(super) broker: &'a Broker,
    pub(super) image: Arc<Image>,
    pub(super) groups: &'a GroupViews,
    /// Whether this node is the active controller, which reports cluster-wide metrics.
    pub(super) is_controller: bool,
    /// Whether the broker's lease from the controller is valid, so that it may lead the partitions that the metadata
    /// image assigns to it.
    has_lease: bool,
    pub(super) leader_count: usize,
    /// The number of follower replicas on this broker.
    follower_count: usize,
    pub(super) under_replicated: usize,
    pub(super) under_min_isr: usize,
    pub(super) at_min_isr: usize,
    pub(super) reassigning: usize,
    /// Partitions that only this broker could serve but whose logs it cannot open.
    pub(super) damaged: usize,
    /// The largest lag among this broker's follower replicas. `source_brokers` holds the leaders that they fetch from.
    pub(super) max_lag: i64,
    pub(super) source_brokers: BTreeSet<i32>,
    pub(super) logs_bytes: u64,
    /// The led partitions; empty if there are more than `ottla.metrics.partitions.max`.
    pub(super) partitions: Vec<PartitionView>,
    /// The partitions that this broker follows; empty if there are more than `ottla.metrics.partitions.max`.
    pub(super) followed: Vec<FollowedView>,
    /// The topics; empty if there are more than `ottla.metrics.partitions.max`.
    pub(super) topics: Vec<TopicView>,
}

impl<'a> ScrapeView<'a> {
    pub(super) fn new(broker: &'a Broker, groups: &'a GroupViews) -> ScrapeView<'a> {
        let image = broker.image();
        let mut view = ScrapeView {
            broker,
            groups,
            is_controller: broker.cluster().quorum().is_controller(),
            has_lease: broker.partitions().has_lease(),
            leader_count: 0,
            follower_count: 0,
            under_replicated: 0,
            under_min_isr: 0,
            at_min_isr: 0,
            reassigning: 0,
            damaged: 0,
            max_lag: 0,
            source_brokers: BTreeSet::new(),
            logs_bytes: 0,
            partitions: Vec::new(),
            followed: Vec::new(),
            topics: Vec::new(),
            image: Arc::clone(&image),
        };
        let limit = broker.config().metrics_partitions_max;
        let open = broker.partitions().all().into_iter().map(|open| (open.key(), open)).collect_map();
        let mut too_many_topics = false;
        for topic in image.topics() {
            let Some(topic) = view.add_topic(topic, &open, limit) else { continue };
            too_many_topics |= view.topics.len() == limit;
            if !too_many_topics {
                view.topics.push(topic);
            }
        }
        if too_many_topics {
            view.topics = Vec::new();
        }
        if view.leader_count > limit {
            view.partitions = Vec::new();
        }
        if view.follower_count > limit {
            view.followed = Vec::new();
        }
        view
    }

    /// Whether per-partition metrics were omitted because of `ottla.metrics.partitions.max`.
    pub(super) fn is_truncated(&self) -> bool {
        self.leader_count > self.partitions.len() || self.follower_count > self.followed.len()
    }

    /// Whether this broker is the partition's leader and its lease from the controller is valid.
    fn leads(&self, partition: &PartitionState) -> bool {
        partition.leader == self.broker.node_id() && self.has_lease
    }

    /// Returns the log start offset and high watermark, if this broker leads the partition.
    pub(super) fn offsets(&self, topic: &Topic, index: i32) -> Option<(i64, i64)> {
        let state = topic.partition(index)?;
        if !self.leads(state) {
            return None;
        }
        let open = self.broker.partitions().get_open(topic.id, index);
        Some(open.map_or((0, 0), |open| (open.log_start_offset(), open.high_watermark())))
    }

    fn add_topic(
        &mut self,
        topic: &Topic,
        open: &BTreeMap<(protocol::Uuid, i32), Arc<Partition>>,
        limit: usize,
    ) -> Option<TopicView> {
        let min_isr = self.image.min_insync_replicas(&topic.name);
        let name = Arc::clone(&topic.name);
        let mut sums = TopicView {
            name,
            leader_count: 0,
            replicas: 0,
            records: 0,
            size_bytes: 0,
            traffic: [0; TRAFFIC_METRIC_COUNT],
        };
        for (index, state) in (0..).zip(&topic.partitions) {
            let log = open.get(&(topic.id, index));
            self.logs_bytes += log.map_or(0, |log| log.log().size_bytes());
            if !self.leads(state) {
                self.add_follower(topic, index, state, log, limit);
                continue;
            }
            self.damaged += usize::from(self.broker.partitions().is_damaged(topic.id, index));
            self.reassigning += usize::from(state.is_reassigning());
            let view = partition_view(topic, index, state, state.min_isr(min_isr), log);
            sums.leader_count += 1;
            sums.replicas = sums.replicas.max(view.replicas);
            sums.records += view.end_offset - view.start_offset;
            sums.size_bytes += view.size_bytes;
            if let Some(log) = log {
                sums.traffic.iter_mut().zip(log.traffic().values()).for_each(|(sum, count)| *sum += count);
            }
            self.count_leader(&view);
            if self.leader_count <= limit {
                self.partitions.push(view);
            }
        }
        (sums.leader_count > 0).then_some(sums)
    }

    fn add_follower(
        &mut self,
        topic: &Topic,
        index: i32,
        state: &PartitionState,
        log: Option<&Arc<Partition>>,
        limit: usize,
    ) {
        let has_remote_leader = state.leader != NO_LEADER && state.leader != self.broker.node_id();
        let Some(log) = log.filter(|_| has_remote_leader) else { return };
        let lag = log.lag();
        self.max_lag = self.max_lag.max(lag);
        self.source_brokers.insert(state.leader);
        self.follower_count += 1;
        if self.follower_count <= limit {
            self.followed.push(FollowedView { topic: Arc::clone(&topic.name), index, leader: state.leader, lag });
        }
    }

    fn count_leader(&mut self, view: &PartitionView) {
        self.leader_count += 1;
        self.under_replicated += usize::from(view.is_under_replicated);
        self.under_min_isr += usize::from(view.isr < view.min_isr);
        self.at_min_isr += usize::from(view.isr == view.min_isr);
    }
}

fn partition_view(
    topic: &Topic,
    index: i32,
    state: &PartitionState,
    min_isr: usize,
    log: Option<&Arc<Partition>>,
) -> PartitionView {
    PartitionView {
        topic: Arc::clone(&topic.name),
        index,
        replicas: state.replicas.len(),
        isr: state.isr.len(),
        min_isr,
        is_under_replicated: state.replicas.iter().any(|id| !state.isr.contains(id) && !state.adding.contains(id)),
        is_preferred: state.replicas.first() == Some(&state.leader),
        start_offset: log.map_or(0, |log| log.log_start_offset()),
        end_offset: log.map_or(0, |log| log.high_watermark()),
        size_bytes: log.map_or(0, |log| log.log().size_bytes()),
        segments: log.map_or(0, |log| log.log().segment_count()),
    }
}
