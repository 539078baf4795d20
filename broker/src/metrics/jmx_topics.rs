//! Traffic and log metrics by topic and partition, named after Kafka's MBeans.
//!
//! Each MBean attribute is exported under two naming conventions, because dashboards exist for both: `_total`
//! (jmx_exporter's example configuration and Strimzi) and `persec` (Confluent's monitoring stacks).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::exporter::labels;
use super::text::Exposition;
use super::text::Kind::{Counter, Gauge, Untyped};
use super::text::Label::Text;
use super::view::{PartitionView, View};
use crate::instruments::FadingRate;
use crate::mutex::lock;
use crate::partition::{ALL_TRAFFIC, Flow};

const FLOW_NAMES: &[(&str, Flow, &str)] = &[
    ("messagesin", Flow::MessagesIn, "Records appended."),
    ("bytesin", Flow::BytesIn, "Bytes of record batches appended."),
    ("bytesout", Flow::BytesOut, "Bytes of record batches returned in fetch responses."),
    ("bytesrejected", Flow::BytesRejected, "Bytes of record batches rejected."),
    ("totalproducerequests", Flow::ProduceRequests, "Produce requests, counted once per partition."),
    ("failedproducerequests", Flow::FailedProduceRequests, "Failed produce requests, counted once per partition."),
    ("totalfetchrequests", Flow::FetchRequests, "Fetch requests, counted once per partition."),
    ("failedfetchrequests", Flow::FailedFetchRequests, "Failed fetch requests, counted once per partition."),
    (
        "producemessageconversions",
        Flow::ProduceConversions,
        "Records up-converted from old message formats on produce.",
    ),
    ("fetchmessageconversions", Flow::FetchConversions, "Records down-converted to old message formats on fetch."),
];

/// The flows that also have a 15-minute rate, which kafbat UI displays.
const FADING: [(&str, Flow); 2] = [("BytesInPerSec", Flow::BytesIn), ("BytesOutPerSec", Flow::BytesOut)];
type Fading = [FadingRate; FADING.len()];
/// EWMA state for the broker total and for each topic in the previous scrape.
static RATES: Mutex<(Fading, BTreeMap<Arc<str>, Fading>)> =
    Mutex::new(([FadingRate::new(); FADING.len()], BTreeMap::new()));

type Value = fn(&PartitionView) -> u64;

const LOG: &[(&str, &str, Value)] = &[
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

pub(super) fn write(view: &View<'_>, out: &mut Exposition<'_>) {
    for (what, flow, help) in FLOW_NAMES {
        for (suffix, kind) in [("_total", Counter), ("persec", Untyped)] {
            let name = format!("kafka_server_brokertopicmetrics_{what}{suffix}");
            out.family(&name, kind, help);
            out.sample(&name, &[], ALL_TRAFFIC.get(*flow));
            for topic in &view.topics {
                out.sample(&name, &[("topic", Text(&topic.name))], topic.flow(*flow));
            }
        }
    }
    write_rates(view, out);
    for (name, help, value) in LOG {
        out.family(name, Gauge, help);
        for partition in &view.partitions {
            out.sample(name, &labels(partition), value(partition));
        }
    }
}

fn write_rates(view: &View<'_>, out: &mut Exposition<'_>) {
    const NAME: &str = "kafka_server_brokertopicmetrics_fifteenminuterate";
    let now_ms = view.broker.clock().now().monotonic_ms;
    // Release the lock before writing, so that a slow scraper does not block other scrapes.
    let (all, topics) = {
        let mut rates = lock(&RATES);
        let (all, before) = &mut *rates;
        let all: [f64; FADING.len()] = std::array::from_fn(|i| all[i].until(now_ms, ALL_TRAFFIC.get(FADING[i].1)));
        let mut now = BTreeMap::new();
        let topics: Vec<[f64; FADING.len()]> = view
            .topics
            .iter()
            .map(|topic| {
                let mut fading = before.get(&topic.name).copied().unwrap_or_default();
                let told = std::array::from_fn(|i| fading[i].until(now_ms, topic.flow(FADING[i].1)));
                now.insert(Arc::clone(&topic.name), fading);
                told
            })
            .collect();
        *before = now;
        (all, topics)
    };
    out.family(NAME, Gauge, "Bytes per second, as a 15-minute exponentially weighted moving average.");
    for (index, (what, _)) in FADING.iter().enumerate() {
        out.sample(NAME, &[("name", Text(what))], all[index]);
        for (topic, rates) in view.topics.iter().zip(&topics) {
            out.sample(NAME, &[("name", Text(what)), ("topic", Text(&topic.name))], rates[index]);
        }
    }
}
