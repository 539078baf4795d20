//! Metrics of the backup and of tiered storage. They exist only if `ottla.bucket` is set.

use std::collections::BTreeMap;

use foundation::clock::wall_ms;
use partition::remote::{RemoteCounter, RemoteStorage};
use protocol::Uuid;

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::{Counter, Gauge, Untyped};
use super::scrape_snapshot::ScrapeView;

const COUNTERS: [(&str, RemoteCounter, &str); 10] = [
    ("remotecopybytes", RemoteCounter::CopyBytes, "Bytes of slices uploaded."),
    ("remotecopyrequests", RemoteCounter::CopyRequests, "Uploads of slices."),
    ("remotecopyerrors", RemoteCounter::CopyErrors, "Failed uploads of slices."),
    ("remotefetchbytes", RemoteCounter::FetchBytes, "Bytes read from tiered storage."),
    ("remotefetchrequests", RemoteCounter::FetchRequests, "Reads from tiered storage."),
    ("remotefetcherrors", RemoteCounter::FetchErrors, "Failed reads from tiered storage."),
    (
        "remotedeleterequests",
        RemoteCounter::DeleteRequests,
        "Times that retention removed records from tiered storage.",
    ),
    ("remotedeleteerrors", RemoteCounter::DeleteErrors, "Failed attempts to apply retention to tiered storage."),
    ("buildremotelogauxstaterequests", RemoteCounter::ReplicaStarts, "Attempts to start a replica at the tiered end."),
    (
        "buildremotelogauxstateerrors",
        RemoteCounter::ReplicaStartErrors,
        "Failures to start a replica at the tiered end.",
    ),
];

const GAUGES: [(&str, &str); 3] = [
    ("remotelogsizebytes", "Bytes in tiered storage."),
    ("remotecopylagbytes", "Bytes of closed segments that are not in tiered storage yet."),
    ("remotecopylagsegments", "Closed segments that are not wholly in tiered storage yet."),
];

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let Some(remote) = view.broker.partitions().remote().filter(|remote| remote.is_writable()) else { return };
    let image = view.broker.image();
    let since_ms = image.backup().and_then(|backup| {
        backup.newest_point.map(|point| point.started_ms).or_else(|| archive::generation_time_ms(&backup.generation))
    });
    let age_ms = since_ms.map_or(view.broker.clock().monotonic_ms().cast_signed(), |since_ms| wall_ms() - since_ms);
    let help = "Age of the newest restore point, or the time without one.";
    out.single("ottla_backup_restore_point_age_seconds", Gauge, help, age_ms.max(0) as f64 / 1e3);
    let help = "Kinds of work with the bucket that are failing on this broker.";
    let failures = remote.problems.current().into_iter().filter(|(activity, _)| !activity.is_warning());
    out.single("ottla_backup_problems", Gauge, help, failures.count());

    let counts = remote.archive.bucket().request_counts();
    let name = "ottla_bucket_requests_total";
    out.family(name, Counter, "Requests to the bucket.");
    for (operation, count) in
        [("put", counts.puts), ("get", counts.gets), ("list", counts.lists), ("delete", counts.deletes)]
    {
        out.sample(name, &[("operation", Text(operation))], count);
    }
    out.single("ottla_bucket_failures_total", Counter, "Failed requests to the bucket.", counts.failures);
    out.single("ottla_bucket_uploaded_bytes_total", Counter, "Bytes written to the bucket.", counts.uploaded_bytes);
    out.single("ottla_bucket_downloaded_bytes_total", Counter, "Bytes read from the bucket.", counts.downloaded_bytes);
    write_tiered_topics(view, remote, out);
}

fn write_tiered_topics(view: &ScrapeView<'_>, remote: &RemoteStorage, out: &mut Exposition<'_>) {
    let (partitions, mut topics) =
        (view.broker.partitions().all(), BTreeMap::<(&str, Uuid), [u64; GAUGES.len()]>::new());
    for partition in partitions.iter().filter(|partition| partition.is_tiering_enabled()) {
        let [size_bytes, lag_bytes, lag_segments] = topics.entry((partition.topic(), partition.key().0)).or_default();
        if partition.is_leader() {
            let tier = partition.tier().unwrap_or_default();
            *size_bytes += tier.size_bytes();
            for segment in
                partition.log().closed_segments().iter().filter(|segment| segment.end_offset > tier.end_offset)
            {
                *lag_bytes += segment.size_bytes;
                *lag_segments += 1;
            }
        }
    }
    let listed = || topics.iter().take(view.broker.config().metrics_partitions_max);
    for (metric, counter, help) in COUNTERS {
        for (suffix, kind) in [("_total", Counter), ("persec", Untyped)] {
            let name = format!("kafka_server_brokertopicmetrics_{metric}{suffix}");
            out.family(&name, kind, help);
            out.sample(&name, &[], remote.stats.get(None, counter));
            for ((topic, topic_id), _) in listed() {
                out.sample(&name, &[("topic", Text(topic))], remote.stats.get(Some(*topic_id), counter));
            }
        }
    }
    for (index, (metric, help)) in GAUGES.into_iter().enumerate() {
        let name = format!("kafka_server_brokertopicmetrics_{metric}");
        out.single(&name, Gauge, help, topics.values().map(|values| values[index]).sum::<u64>());
        listed().for_each(|((topic, _), values)| out.sample(&name, &[("topic", Text(topic))], values[index]));
    }
}
