//! Replica, ISR and replication metrics, named after Kafka's MBeans.

use foundation::instruments::{FAILED_ISR_UPDATES, FetcherTraffic, REPLICATED_OUT_BYTES};

use super::elections::{ISR_EXPANDS, ISR_SHRINKS};
use super::exposition::Label::{Number, Text};
use super::exposition::MetricType::{Counter, Gauge, Untyped};
use super::exposition::{Exposition, Label};
use super::scrape_snapshot::ScrapeView;

/// Both spellings of the fetchers' client id label; dashboards for Confluent's exporter use `clientid`.
const ALL_FETCHERS: [(&str, Label<'static>); 2] = [("clientId", Text("Replica")), ("clientid", Text("Replica"))];

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let node_id = view.broker.node_id();
    let local_replicas =
        view.image.topics().flat_map(|topic| &topic.partitions).filter(|p| p.replicas.contains(&node_id));
    for (metric, help, value) in [
        ("leadercount", "Partitions that this broker leads.", view.leader_count),
        ("partitioncount", "Partitions with a replica on this broker.", local_replicas.count()),
        ("underreplicatedpartitions", "Under-replicated partitions that this broker leads.", view.under_replicated),
        (
            "underminisrpartitioncount",
            "Partitions led by this broker whose ISR is smaller than min.insync.replicas.",
            view.under_min_isr,
        ),
        (
            "atminisrpartitioncount",
            "Partitions led by this broker whose ISR size equals min.insync.replicas.",
            view.at_min_isr,
        ),
        (
            "offlinereplicacount",
            "Offline replicas, whose log cannot be opened.",
            view.broker.partitions().offline_count(),
        ),
        ("reassigningpartitions", "Partitions led by this broker that are being reassigned.", view.reassigning),
    ] {
        out.single(&format!("kafka_server_replicamanager_{metric}"), Gauge, help, value);
    }
    for (metric, help, count) in [
        ("isrshrinks", "ISR shrinks of partitions that this broker leads.", ISR_SHRINKS.get()),
        ("isrexpands", "ISR expansions of partitions that this broker leads.", ISR_EXPANDS.get()),
        ("failedisrupdates", "ISR updates that the controller rejected.", FAILED_ISR_UPDATES.get()),
    ] {
        write_count(&format!("kafka_server_replicamanager_{metric}"), help, count, out);
    }
    write_fetchers(view, out);
}

fn write_count(name: &str, help: &str, count: u64, out: &mut Exposition<'_>) {
    out.single(&format!("{name}_total"), Counter, help, count);
    out.single(&format!("{name}persec"), Untyped, help, count);
}

/// Writes the replica fetchers' metrics. Kafka labels them with thread names, `ReplicaFetcherThread-<number>-<source
/// broker>`. Ottla has one fetcher per source broker, so the number is always 0.
fn write_fetchers(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let now_ms = view.broker.clock().now().monotonic_ms;
    let fetchers = FetcherTraffic::all();
    let fetched_bytes = fetchers.values().map(|fetcher| fetcher.bytes.get()).sum();
    let name = "kafka_server_brokertopicmetrics_replicationbytes";
    write_count(&format!("{name}in"), "Bytes replicated from other brokers.", fetched_bytes, out);
    write_count(&format!("{name}out"), "Bytes replicated to other brokers.", REPLICATED_OUT_BYTES.get(), out);

    let fetchers: Vec<_> = fetchers.into_iter().filter(|(source, _)| view.source_brokers.contains(source)).collect();
    let rate = |fetcher: &FetcherTraffic| fetcher.rate_window.sample(now_ms, [fetcher.requests.get()]).per_second(0);
    let rates = fetchers.iter().map(|(_, fetcher)| rate(fetcher));
    let name = "kafka_server_replicafetchermanager_maxlag";
    out.family(name, Gauge, "Maximum lag of the follower replicas on this broker, in records.");
    out.sample(name, &ALL_FETCHERS, view.max_lag);
    let name = "kafka_server_replicafetchermanager_minfetchrate";
    out.family(
        name,
        Gauge,
        "Lowest replica fetch rate from any leader, per second; 0 if this broker has no follower replicas.",
    );
    out.sample(name, &ALL_FETCHERS, rates.reduce(f64::min).unwrap_or(0.0));

    let fetchers: Vec<_> =
        fetchers.iter().map(|(source, fetcher)| (client_id(*source), address(view, *source), fetcher)).collect();
    for (metric, help, count) in [
        (
            "requests",
            "Replica fetch requests completed by the source broker.",
            (|fetcher| fetcher.requests.get()) as fn(&FetcherTraffic) -> u64,
        ),
        ("bytes", "Bytes of record batches fetched from the source broker.", |fetcher| fetcher.bytes.get()),
    ] {
        for (suffix, kind) in [("_total", Counter), ("persec", Untyped)] {
            let name = format!("kafka_server_fetcherstats_{metric}{suffix}");
            out.family(&name, kind, help);
            for (client_id, broker, fetcher) in &fetchers {
                out.sample(&name, &[("clientId", Text(client_id)), ("broker", Text(broker))], count(fetcher));
            }
        }
    }
    let name = "kafka_server_fetcherlagmetrics_consumerlag";
    out.family(name, Gauge, "Lag of this follower replica, in records.");
    for followed in &view.followed {
        let client_id = client_id(followed.leader);
        let labels = [
            ("clientId", Text(&client_id)),
            ("topic", Text(&followed.topic)),
            ("partition", Number(followed.index.into())),
        ];
        out.sample(name, &labels, followed.lag);
    }
}

fn client_id(source: i32) -> String {
    format!("ReplicaFetcherThread-0-{source}")
}

/// Returns the broker's first advertised listener address.
fn address(view: &ScrapeView<'_>, broker_id: i32) -> String {
    let listener = view.image.broker(broker_id).and_then(|broker| broker.listeners.first());
    listener.map(|listener| format!("{}:{}", listener.host, listener.port)).unwrap_or_default()
}
