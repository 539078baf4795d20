//! Traffic and log metrics by topic and partition, named after Kafka's MBeans.
//!
//! Each MBean attribute is exported under two naming conventions, because dashboards exist for both: `_total`
//! (jmx_exporter's example configuration and Strimzi) and `persec` (Confluent's monitoring stacks).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use foundation::instruments::EwmaRate;
use foundation::mutex::lock;
use partition::{ALL_TRAFFIC, TrafficMetric};

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::{Counter, Gauge, Untyped};
use super::kafka_exporter::labels;
use super::scrape_snapshot::{PartitionView, ScrapeView};

const TRAFFIC_FAMILIES: &[(&str, TrafficMetric, &str)] = &[
    ("messagesin", TrafficMetric::MessagesIn, "Records appended."),
    ("bytesin", TrafficMetric::BytesIn, "Bytes of record batches appended."),
    ("bytesout", TrafficMetric::BytesOut, "Bytes of record batches returned in fetch responses."),
    ("bytesrejected", TrafficMetric::BytesRejected, "Bytes of record batches rejected."),
    ("totalproducerequests", TrafficMetric::ProduceRequests, "Produce requests, counted once per partition."),
    (
        "failedproducerequests",
        TrafficMetric::FailedProduceRequests,
        "Failed produce requests, counted once per partition.",
    ),
    ("totalfetchrequests", TrafficMetric::FetchRequests, "Fetch requests, counted once per partition."),
    ("failedfetchrequests", TrafficMetric::FailedFetchRequests, "Failed fetch requests, counted once per partition."),
    (
        "producemessageconversions",
        TrafficMetric::ProduceConversions,
        "Records up-converted from old message formats on produce.",
    ),
    (
        "fetchmessageconversions",
        TrafficMetric::FetchConversions,
        "Records down-converted to old message formats on fetch.",
    ),
];

/// The traffic metrics that also have a 15-minute rate, which kafbat UI displays.
const EWMA_METRICS: [(&str, TrafficMetric); 2] =
    [("BytesInPerSec", TrafficMetric::BytesIn), ("BytesOutPerSec", TrafficMetric::BytesOut)];
type EwmaRates = [EwmaRate; EWMA_METRICS.len()];
/// The moving averages (EWMA) of `EWMA_METRICS`, kept between scrapes: for the whole broker, and for each topic that
/// the previous scrape reported.
static RATES: Mutex<(EwmaRates, BTreeMap<Arc<str>, EwmaRates>)> =
    Mutex::new(([EwmaRate::new(); EWMA_METRICS.len()], BTreeMap::new()));

type ValueAccessor = fn(&PartitionView) -> u64;

const LOG_FAMILIES: &[(&str, &str, ValueAccessor)] = &[
    ("kafka_log_log_size", "Size of the partition's log segments, in bytes.", |p| p.size_bytes),
    ("kafka_log_log_logstartoffset", "Log start offset of the partition.", |p| p.start_offset.max(0) as u64),
    ("kafka_log_log_logendoffset", "Log end offset of the partition.", |p| p.end_offset.max(0) as u64),
    ("kafka_log_log_numlogsegments", "Log segments of the partition.", |p| p.segments as u64),
    ("kafka_cluster_partition_replicascount", "Replicas of the partition.", |p| p.replicas as u64),
    ("kafka_cluster_partition_insyncreplicascount", "In-sync replicas of the partition.", |p| p.isr as u64),
    ("kafka_cluster_partition_underreplicated", "1 if the partition is under-replicated.", |p| {
        u64::from(p.is_under_replicated)
    }),
    ("kafka_cluster_partition_underminisr", "1 if the ISR is smaller than min.insync.replicas.", |p| {
        u64::from(p.isr < p.min_isr)
    }),
    ("kafka_cluster_partition_atminisr", "1 if the ISR size equals min.insync.replicas.", |p| {
        u64::from(p.isr == p.min_isr)
    }),
];

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    for (metric, traffic_metric, help) in TRAFFIC_FAMILIES {
        for (suffix, kind) in [("_total", Counter), ("persec", Untyped)] {
            let name = format!("kafka_server_brokertopicmetrics_{metric}{suffix}");
            out.family(&name, kind, help);
            out.sample(&name, &[], ALL_TRAFFIC.get(*traffic_metric));
            for topic in &view.topics {
                out.sample(&name, &[("topic", Text(&topic.name))], topic.traffic_count(*traffic_metric));
            }
        }
    }
    write_rates(view, out);
    for (name, help, value) in LOG_FAMILIES {
        out.family(name, Gauge, help);
        for partition in &view.partitions {
            out.sample(name, &labels(partition), value(partition));
        }
    }
}

fn write_rates(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    const NAME: &str = "kafka_server_brokertopicmetrics_fifteenminuterate";
    let now_ms = view.broker.clock().now().monotonic_ms;
    // Release the lock before writing, so that a slow scraper does not block other scrapes.
    let (all, topics) = {
        let mut rates = lock(&RATES);
        let (all, before) = &mut *rates;
        let all: [f64; EWMA_METRICS.len()] =
            std::array::from_fn(|i| all[i].update(now_ms, ALL_TRAFFIC.get(EWMA_METRICS[i].1)));
        let mut now = BTreeMap::new();
        let topics: Vec<[f64; EWMA_METRICS.len()]> = view
            .topics
            .iter()
            .map(|topic| {
                let mut ewma = before.get(&topic.name).copied().unwrap_or_default();
                let per_second =
                    std::array::from_fn(|i| ewma[i].update(now_ms, topic.traffic_count(EWMA_METRICS[i].1)));
                now.insert(Arc::clone(&topic.name), ewma);
                per_second
            })
            .collect();
        *before = now;
        (all, topics)
    };
    out.family(NAME, Gauge, "Bytes per second, as a 15-minute exponentially weighted moving average.");
    for (index, (metric, _)) in EWMA_METRICS.iter().enumerate() {
        out.sample(NAME, &[("name", Text(metric))], all[index]);
        for (topic, rates) in view.topics.iter().zip(&topics) {
            out.sample(NAME, &[("name", Text(metric)), ("topic", Text(&topic.name))], rates[index]);
        }
    }
}
