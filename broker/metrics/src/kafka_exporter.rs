//! Exports metrics under the same names as kafka_exporter (danielqsj/kafka_exporter), plus some metrics that its users
//! have requested but that it does not provide.

use std::sync::Arc;

use foundation::clock::wall_ms;
use foundation::instruments::client_mean_latencies_ms;
use protocol::records::Batch;
use state::cluster::Topic;

use super::exposition::Exposition;
use super::exposition::Label::{Number, Text};
use super::exposition::MetricType::Gauge;
use super::group_snapshot::GroupView;
use super::scrape_snapshot::{PartitionView, ScrapeView};

/// Maximum number of log reads per scrape to compute time-based consumer lag.
const TIME_LAG_READS_MAX: usize = 1000;

type ValueAccessor = fn(&PartitionView) -> i64;

const PARTITION_FAMILIES: &[(&str, &str, ValueAccessor)] = &[
    ("kafka_topic_partition_current_offset", "Log end offset of the partition.", |p| p.end_offset),
    ("kafka_topic_partition_oldest_offset", "Log start offset of the partition.", |p| p.start_offset),
    ("kafka_topic_partition_replicas", "Replicas of the partition.", |p| p.replicas as i64),
    ("kafka_topic_partition_in_sync_replica", "In-sync replicas of the partition.", |p| p.isr as i64),
    ("kafka_topic_partition_leader_is_preferred", "1 if the partition is led by its preferred leader.", |p| {
        i64::from(p.is_preferred)
    }),
    ("kafka_topic_partition_under_replicated_partition", "1 if the partition is under-replicated.", |p| {
        i64::from(p.isr < p.replicas)
    }),
];

/// Writes broker, topic and partition metrics.
pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    if view.is_controller {
        write_cluster(view, out);
    }
    out.family("kafka_topic_partition_leader", Gauge, "Broker ID of the partition leader.");
    let leader = view.broker.node_id();
    for partition in &view.partitions {
        out.sample("kafka_topic_partition_leader", &labels(partition), leader);
    }
    for (name, help, value) in PARTITION_FAMILIES {
        out.family(name, Gauge, help);
        for partition in &view.partitions {
            out.sample(name, &labels(partition), value(partition));
        }
    }
    let name = "kafka_producer_request_latency_avg";
    out.family(name, Gauge, "Mean produce request time per client ID over the last 30 seconds, in milliseconds.");
    for (client_id, mean_ms) in client_mean_latencies_ms() {
        out.sample(name, &[("client_id", Text(&client_id))], mean_ms);
    }
}

pub(super) fn labels(partition: &PartitionView) -> [(&'static str, super::exposition::Label<'_>); 2] {
    [("topic", Text(&partition.topic)), ("partition", Number(partition.index.into()))]
}

fn write_cluster(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    out.single("kafka_brokers", Gauge, "Brokers in the cluster.", view.image.brokers().filter(|b| !b.fenced).count());
    out.family("kafka_broker_info", Gauge, "Broker ID and advertised address.");
    for broker in view.image.brokers() {
        let Some(listener) = broker.listeners.first() else { continue };
        let address = format!("{}:{}", listener.host, listener.port);
        let labels = [("id", Number(broker.broker_id.into())), ("address", Text(&address))];
        out.sample("kafka_broker_info", &labels, 1);
    }
    out.family("kafka_topic_partitions", Gauge, "Partitions of the topic.");
    if view.image.topic_count() <= view.broker.config().metrics_partitions_max {
        for topic in view.image.topics() {
            out.sample("kafka_topic_partitions", &[("topic", Text(&topic.name))], topic.partitions.len());
        }
    }
}

/// A group's position in one partition.
pub(super) struct GroupPosition<'a> {
    pub(super) group: &'a str,
    pub(super) topic: &'a Arc<Topic>,
    pub(super) index: i32,
    /// -1 if the group has no committed offset.
    pub(super) committed: i64,
    /// -1 if the group has no committed offset; `None` if this broker does not lead the partition.
    pub(super) lag: Option<i64>,
}

impl GroupPosition<'_> {
    fn write(&self, name: &str, value: impl std::fmt::Display, out: &mut Exposition<'_>) {
        let labels = [
            ("consumergroup", Text(self.group)),
            ("topic", Text(&self.topic.name)),
            ("partition", Number(self.index.into())),
        ];
        out.sample(name, &labels, value);
    }
}

/// Writes group sizes, committed offsets and consumer lag.
pub(super) fn write_groups(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    out.family("kafka_consumergroup_members", Gauge, "Members of the consumer group.");
    for (group, group_view) in &view.groups.groups {
        out.sample("kafka_consumergroup_members", &[("consumergroup", Text(group))], group_view.members);
    }
    let limit = view.broker.config().metrics_partitions_max;
    let positions: Vec<_> =
        view.groups.groups.iter().flat_map(|(id, group)| positions(view, id, group)).take(limit).collect();
    out.family(
        "kafka_consumergroup_current_offset",
        Gauge,
        "Committed offset of the consumer group; -1 if there is none.",
    );
    for position in &positions {
        position.write("kafka_consumergroup_current_offset", position.committed, out);
    }
    for name in ["kafka_consumergroup_lag", "kafka_consumergroup_uncommitted_offsets"] {
        out.family(name, Gauge, "Consumer lag in records; -1 if the group has no committed offset.");
        for position in &positions {
            if let Some(lag) = position.lag {
                position.write(name, lag, out);
            }
        }
    }
    write_sums(&positions, out);
    write_time_lag(view, &positions, out);
}

/// Returns every partition of each topic for which the group has any committed offset, as kafka_exporter does.
pub(super) fn positions<'a>(
    view: &'a ScrapeView<'_>,
    group: &'a str,
    group_view: &'a GroupView,
) -> impl Iterator<Item = GroupPosition<'a>> {
    group_view.committed.iter().filter(|(_, offsets)| !offsets.is_empty()).flat_map(move |(name, offsets)| {
        let topic = view.image.topic(name);
        topic.into_iter().flat_map(move |topic| {
            (0..topic.partition_count()).map(move |index| {
                let committed = offsets.get(&index).copied().unwrap_or(-1);
                let lag = match committed {
                    -1 => Some(-1),
                    // After a log is truncated or reset the committed offset can exceed its end; lag is never
                    // negative.
                    offset => view.offsets(topic, index).map(|(_, end)| (end - offset).max(0)),
                };
                GroupPosition { group, topic, index, committed, lag }
            })
        })
    })
}

fn write_sums(positions: &[GroupPosition<'_>], out: &mut Exposition<'_>) {
    let same_group_and_topic =
        |a: &GroupPosition<'_>, b: &GroupPosition<'_>| a.group == b.group && a.topic.id == b.topic.id;
    for (name, help, value) in [
        (
            "kafka_consumergroup_current_offset_sum",
            "Sum of the group's committed offsets over all partitions of the topic.",
            (|position| position.committed) as fn(&GroupPosition<'_>) -> i64,
        ),
        // A partition without a committed offset reports -1 but contributes 0 to the sum.
        ("kafka_consumergroup_lag_sum", "Sum of the consumer lag over all partitions of the topic.", |position| {
            position.lag.unwrap_or(0).max(0)
        }),
    ] {
        out.family(name, Gauge, help);
        for partitions in positions.chunk_by(same_group_and_topic) {
            let labels = [("consumergroup", Text(partitions[0].group)), ("topic", Text(&partitions[0].topic.name))];
            out.sample(name, &labels, partitions.iter().map(value).sum::<i64>());
        }
    }
}

/// Writes the age of the oldest unconsumed record, at record batch granularity.
fn write_time_lag(view: &ScrapeView<'_>, positions: &[GroupPosition<'_>], out: &mut Exposition<'_>) {
    let now_ms = wall_ms();
    let mut reads = 0;
    let mut ages = Vec::with_capacity(positions.len());
    for position in positions {
        let age_ms = match position.lag {
            Some(0) => Some(0),
            Some(lag) if lag > 0 && reads < TIME_LAG_READS_MAX => {
                reads += 1;
                oldest_unconsumed_timestamp_ms(view, position).map(|timestamp_ms| (now_ms - timestamp_ms).max(0))
            }
            _ => None,
        };
        ages.push(age_ms);
    }
    for (name, help, unit) in [
        ("kafka_consumergroup_lag_seconds", "Age of the oldest unconsumed record, in seconds.", 1e3),
        ("kafka_consumer_lag_millis", "Age of the oldest unconsumed record, in milliseconds.", 1.0),
    ] {
        out.family(name, Gauge, help);
        for (position, age_ms) in positions.iter().zip(&ages) {
            if let Some(age_ms) = age_ms {
                position.write(name, *age_ms as f64 / unit, out);
            }
        }
    }
}

/// Returns the timestamp of the batch that contains the first unconsumed record.
fn oldest_unconsumed_timestamp_ms(view: &ScrapeView<'_>, position: &GroupPosition<'_>) -> Option<i64> {
    let partition = view.broker.partitions().get_open(position.topic.id, position.index)?;
    let offset = position.committed.max(partition.log_start_offset());
    let read = partition.read_log(|log| log.read(offset, 1, partition.high_watermark(), true)).ok()?;
    let batch = Batch::parse(read.records.chunks().first()?).ok()?;
    Some(if batch.base_offset() >= offset { batch.base_timestamp() } else { batch.max_timestamp() })
}
