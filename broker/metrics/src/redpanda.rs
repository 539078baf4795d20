//! Metrics under the names of Redpanda's public metrics, where the semantics match.

use partition::{ALL_TRAFFIC, TrafficMetric};
use server::dispatch::ROUTES;

use super::exposition::Exposition;
use super::exposition::Label::{Number, Text};
use super::exposition::MetricType::{Counter, Gauge, Histogram};
use super::kafka_exporter::{GroupPosition, positions};
use super::scrape_snapshot::{PartitionView, ScrapeView};
use super::{process, window_rotation};

const NAMESPACE: (&str, super::exposition::Label<'static>) = ("redpanda_namespace", Text("kafka"));

const SERVER: (&str, super::exposition::Label<'static>) = ("redpanda_server", Text("kafka"));
/// Redpanda reports memory per shard (CPU core). Ottla has a single pool, which it reports as shard 0.
const SHARD: (&str, super::exposition::Label<'static>) = ("shard", Number(0));

type ValueAccessor = fn(&PartitionView) -> i64;

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let uptime = view.broker.clock().now().monotonic_ms as f64 / 1e3;
    out.single("redpanda_application_uptime_seconds_total", Gauge, "Broker uptime, in seconds.", uptime);
    if view.is_controller {
        let leaderless = view.image.topics().flat_map(|topic| &topic.partitions).filter(|p| p.leader < 0).count();
        let unavailable = leaderless + view.damaged;
        for (name, help, value) in [
            ("redpanda_cluster_brokers", "Brokers in the cluster.", view.image.brokers().count()),
            ("redpanda_cluster_topics", "Topics in the cluster.", view.image.topic_count()),
            ("redpanda_cluster_partitions", "Partitions in the cluster.", view.image.partition_count()),
            ("redpanda_cluster_unavailable_partitions", "Partitions that are unavailable for writes.", unavailable),
        ] {
            out.single(name, Gauge, help, value);
        }
    }
    write_partitions(view, out);
    write_requests(view, out);
    write_groups(view, out);
    let connections = view.broker.connections().count();
    out.family("redpanda_rpc_active_connections", Gauge, "Open client connections.");
    out.sample("redpanda_rpc_active_connections", &[SERVER], connections);
    write_memory_and_cpu(view, out);
    // These metrics describe one disk, so report the one with the least free space.
    let dirs = view.broker.partitions().dirs();
    if let Some((free, total)) = dirs.iter().filter_map(|dir| dir.volume_space().ok()).min() {
        out.single("redpanda_storage_disk_total_bytes", Gauge, "Size of the data volume, in bytes.", total);
        out.single("redpanda_storage_disk_free_bytes", Gauge, "Free space on the data volume, in bytes.", free);
        let is_low = dirs.iter().any(|dir| dir.space.reserve().1);
        let help = "Disk space alert: 0 if there is enough free space, 2 if produce requests are rejected.";
        out.single("redpanda_storage_disk_free_space_alert", Gauge, help, if is_low { 2 } else { 0 });
    }
}

/// Writes memory and CPU usage, as reported by Linux and the runtime.
fn write_memory_and_cpu(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    if let Some(resident) = process::resident_bytes() {
        let free = view.broker.config().limits.memory_bytes.saturating_sub(resident);
        for (name, help, value) in [
            ("redpanda_memory_allocated_memory", "Resident memory size, in bytes.", resident),
            ("redpanda_memory_free_memory", "Memory remaining below the limit, in bytes.", free),
            (
                "redpanda_memory_available_memory",
                "Available memory, in bytes; equal to free memory, because none is reclaimable.",
                free,
            ),
        ] {
            out.family(name, Gauge, help);
            out.sample(name, &[SHARD], value);
        }
    }
    let name = "redpanda_cpu_busy_seconds_total";
    out.family(name, Counter, "Time that each worker thread was busy, in seconds.");
    for (worker, busy) in (0..).zip(window_rotation::busy_times()) {
        out.sample(name, &[("shard", Number(worker))], busy.as_secs_f64());
    }
}

fn write_partitions(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let values: [(&str, &str, ValueAccessor); 2] = [
        ("redpanda_kafka_max_offset", "Log end offset of the partition.", |p| p.end_offset),
        ("redpanda_kafka_under_replicated_replicas", "Replicas that are not in the ISR.", |p| {
            p.replicas.saturating_sub(p.isr) as i64
        }),
    ];
    for (name, help, value) in values {
        out.family(name, Gauge, help);
        for partition in &view.partitions {
            let (topic, index) = (Text(&partition.topic), Number(partition.index.into()));
            let labels = [NAMESPACE, ("redpanda_topic", topic), ("redpanda_partition", index)];
            out.sample(name, &labels, value(partition));
        }
    }
    out.family("redpanda_kafka_partitions", Gauge, "The topic's partitions that this broker leads.");
    for topic in &view.topics {
        out.sample(
            "redpanda_kafka_partitions",
            &[NAMESPACE, ("redpanda_topic", Text(&topic.name))],
            topic.leader_count,
        );
    }
    out.family("redpanda_kafka_replicas", Gauge, "Replication factor of the topic.");
    for topic in &view.topics {
        out.sample("redpanda_kafka_replicas", &[NAMESPACE, ("redpanda_topic", Text(&topic.name))], topic.replicas);
    }
}

fn write_requests(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let name = "redpanda_kafka_request_bytes_total";
    out.family(name, Counter, "Bytes of record batches produced and consumed.");
    for (request, traffic_metric) in [("produce", TrafficMetric::BytesIn), ("consume", TrafficMetric::BytesOut)] {
        if view.topics.is_empty() {
            out.sample(name, &[NAMESPACE, ("redpanda_request", Text(request))], ALL_TRAFFIC.get(traffic_metric));
        }
        for topic in &view.topics {
            let labels = [NAMESPACE, ("redpanda_topic", Text(&topic.name)), ("redpanda_request", Text(request))];
            out.sample(name, &labels, topic.traffic_count(traffic_metric));
        }
    }
    let name = "redpanda_kafka_records_produced_total";
    out.family(name, Counter, "Records produced.");
    for topic in &view.topics {
        let labels = [NAMESPACE, ("redpanda_topic", Text(&topic.name))];
        out.sample(name, &labels, topic.traffic_count(TrafficMetric::MessagesIn));
    }
    let name = "redpanda_kafka_request_latency_seconds";
    out.family(name, Histogram, "Request latency, in seconds.");
    for (api, request) in [("Produce", "produce"), ("Fetch", "consume")] {
        for route in ROUTES.iter().filter(|route| route.name == api) {
            out.histogram_seconds(name, &[("redpanda_request", Text(request))], &route.stats.total);
        }
    }
    let name = "redpanda_rpc_request_latency_seconds";
    out.family(name, Histogram, "Request latency across all APIs, in seconds.");
    out.merged_histogram_seconds(name, &[SERVER], ROUTES.iter().map(|route| &route.stats.total));
    let name = "redpanda_kafka_handler_latency_seconds";
    out.family(name, Histogram, "Request latency by API, in seconds.");
    for route in ROUTES.iter().filter(|route| route.stats.requests().any(|(_, count)| count > 0)) {
        let handler = route.name.to_lowercase();
        out.histogram_seconds(name, &[("handler", Text(&handler))], &route.stats.total);
    }
}

fn write_groups(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let groups = &view.groups.groups;
    let limit = view.broker.config().metrics_partitions_max;
    let name = "redpanda_kafka_consumer_group_committed_offset";
    out.family(name, Gauge, "Committed offset of the consumer group.");
    let all_positions = groups.iter().flat_map(|(id, group)| positions(view, id, group));
    for position in all_positions.filter(|position| position.committed >= 0).take(limit) {
        let labels = [
            ("redpanda_group", Text(position.group)),
            ("redpanda_topic", Text(&position.topic.name)),
            ("redpanda_partition", Number(position.index.into())),
        ];
        out.sample(name, &labels, position.committed);
    }
    // To save memory, collect only each group's maximum and total lag, not the lag of every partition.
    let lags: Vec<(i64, i64)> =
        groups.iter().map(|(id, group)| max_and_total_lag(positions(view, id, group))).collect();
    let mut family = |suffix: &str, help: &str, values: &mut dyn Iterator<Item = i64>| {
        let name = format!("redpanda_kafka_consumer_group_{suffix}");
        out.family(&name, Gauge, help);
        for (id, value) in groups.keys().zip(values) {
            out.sample(&name, &[("redpanda_group", Text(id))], value);
        }
    };
    let (members, topics) = (groups.values().map(|g| g.members), groups.values().map(|g| g.committed.len()));
    family("consumers", "Members of the consumer group.", &mut members.map(|count| count as i64));
    family("topics", "Topics for which the group has committed offsets.", &mut topics.map(|count| count as i64));
    family("lag_max", "Maximum lag of the group on any partition, in records.", &mut lags.iter().map(|(max, _)| *max));
    family("lag_sum", "Total lag of the group, in records.", &mut lags.iter().map(|(_, sum)| *sum));
}

/// Returns a group's maximum and total lag. Partitions without a committed offset count as 0.
fn max_and_total_lag<'a>(consumed: impl Iterator<Item = GroupPosition<'a>>) -> (i64, i64) {
    let lags = consumed.filter_map(|position| position.lag).map(|lag| lag.max(0));
    lags.fold((0, 0), |(max, sum), lag| (max.max(lag), sum + lag))
}
