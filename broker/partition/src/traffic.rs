//! Per-partition traffic counters.

use foundation::instruments::Counter;

/// The number of [`TrafficMetric`] variants.
pub const TRAFFIC_METRIC_COUNT: usize = 10;

/// The counters, matching Kafka's BrokerTopicMetrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrafficMetric {
    MessagesIn,
    BytesIn,
    BytesOut,
    BytesRejected,
    ProduceRequests,
    FailedProduceRequests,
    FetchRequests,
    FailedFetchRequests,
    /// Records up-converted from a legacy message format.
    ProduceConversions,
    /// Records down-converted to a legacy message format.
    FetchConversions,
}

/// The counters of one partition, or of all together.
#[derive(Debug)]
pub struct Traffic([Counter; TRAFFIC_METRIC_COUNT]);

/// Totals since startup, including deleted and unknown topics.
pub static ALL_TRAFFIC: Traffic = Traffic::new();

impl Traffic {
    pub(super) const fn new() -> Traffic {
        Traffic([const { Counter::new() }; TRAFFIC_METRIC_COUNT])
    }

    /// Adds to this partition's counter and to the total.
    pub fn count(&self, metric: TrafficMetric, count: u64) {
        self.0[metric as usize].add(count);
        ALL_TRAFFIC.0[metric as usize].add(count);
    }

    /// Counts an event for an unknown partition in the total only.
    pub fn count_unknown_partition(metric: TrafficMetric) {
        ALL_TRAFFIC.0[metric as usize].add(1);
    }

    pub fn get(&self, metric: TrafficMetric) -> u64 {
        self.0[metric as usize].get()
    }

    /// All counter values, in the order of [`TrafficMetric`].
    pub fn values(&self) -> impl Iterator<Item = u64> {
        self.0.iter().map(Counter::get)
    }
}
