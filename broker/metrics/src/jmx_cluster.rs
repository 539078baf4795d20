//! Broker and controller metrics, named after Kafka's MBeans.

use context::health::Phase;
use partition::FLUSH_STATS;
use state::cluster::NO_LEADER;

use super::elections::{ELECTIONS, UNCLEAN_ELECTIONS};
use super::exposition::Exposition;
use super::exposition::MetricType::{Counter, Gauge, Summary, Untyped};
use super::scrape_snapshot::ScrapeView;
use super::window_rotation;

/// Writes the broker state, which is available before startup completes.
pub(super) fn write_state(phase: Phase, out: &mut Exposition<'_>) {
    let help = "Broker state: 1 starting, 2 recovering, 3 running, 6 shutting down.";
    out.single("kafka_server_kafkaserver_brokerstate", Gauge, help, phase as u8);
}

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    write_controller(view, out);
    write_idle(out);
    let name = "kafka_log_logflushstats_logflushrateandtimems";
    out.family(name, Summary, "Log flush time, in milliseconds.");
    out.summary_ms(name, &[], &FLUSH_STATS.latency);
    let failed = view.broker.partitions().dir_set().dirs().iter().filter(|dir| !dir.is_online()).count();
    let help = "Log directories that have failed and reject writes.";
    out.single("kafka_log_logmanager_offlinelogdirectorycount", Gauge, help, failed);
    write_sessions(view, out);
}

fn write_sessions(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let sessions = view.broker.fetch_sessions();
    let prefix = "kafka_server_fetchsessioncache";
    out.single(
        &format!("{prefix}_numincrementalfetchsessions"),
        Gauge,
        "Incremental fetch sessions.",
        sessions.count(),
    );
    let name = format!("{prefix}_numincrementalfetchpartitionscached");
    out.single(&name, Gauge, "Partitions cached in fetch sessions.", sessions.partition_count());
    let (help, evictions) = ("Fetch sessions evicted from the cache.", sessions.evictions.get());
    out.single(&format!("{prefix}_incrementalfetchsessionevictions_total"), Counter, help, evictions);
    out.single(&format!("{prefix}_incrementalfetchsessionevictionspersec"), Untyped, help, evictions);
}

fn write_controller(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let image = &view.image;
    let if_controller = |count: usize| if view.is_controller { count } else { 0 };
    let partitions = || image.topics().flat_map(|topic| &topic.partitions);
    let unpreferred = || partitions().filter(|p| p.replicas.first() != Some(&p.leader)).count();
    for (suffix, help, value) in [
        ("activecontrollercount", "1 if this broker is the active controller.", if_controller(1)),
        (
            "offlinepartitionscount",
            "Offline partitions: the controller reports those without a leader, and each leader those whose log \
             it cannot open.",
            if_controller(partitions().filter(|p| p.leader == NO_LEADER).count()) + view.damaged,
        ),
        (
            "preferredreplicaimbalancecount",
            "Partitions not led by their preferred leader.",
            if_controller(unpreferred()),
        ),
        ("globaltopiccount", "Topics in the cluster.", if_controller(image.topic_count())),
        ("globalpartitioncount", "Partitions in the cluster.", if_controller(image.partition_count())),
        ("activebrokercount", "Active brokers.", if_controller(image.brokers().filter(|b| !b.fenced).count())),
        ("fencedbrokercount", "Fenced brokers.", if_controller(image.brokers().filter(|b| b.fenced).count())),
    ] {
        out.single(&format!("kafka_controller_kafkacontroller_{suffix}"), Gauge, help, value);
    }
    let name = "kafka_controller_controllerstats_leaderelectionrateandtimems";
    out.family(name, Summary, "Leader elections by this controller, and the time without a leader, in milliseconds.");
    out.summary_ms(name, &[], &ELECTIONS);
    let (help, unclean) = ("Unclean leader elections, which may lose committed records.", UNCLEAN_ELECTIONS.get());
    out.single("kafka_controller_controllerstats_uncleanleaderelections_total", Counter, help, unclean);
    out.single("kafka_controller_controllerstats_uncleanleaderelectionspersec", Untyped, help, unclean);
}

/// Writes Kafka's idle ratios for network threads and request handlers. They have the same value, because one worker
/// pool does both jobs.
fn write_idle(out: &mut Exposition<'_>) {
    let [idle, minute] = window_rotation::idle_ratios();
    let name = "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_oneminuterate";
    out.single(
        name,
        Gauge,
        "Fraction of time that worker threads were idle over the last minute, from 0 to 1.",
        minute,
    );
    for name in [
        "kafka_network_socketserver_networkprocessoravgidle_percent",
        "kafka_network_socketserver_networkprocessoravgidlepercent",
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent",
        "kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent",
    ] {
        out.single(name, Gauge, "Fraction of time that worker threads were idle, from 0 to 1.", idle);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn broker_states_use_kafka_numbers() {
        for (phase, number) in [(Phase::Starting, 1), (Phase::Recovering, 2), (Phase::Running, 3), (Phase::Stopping, 6)]
        {
            let mut text = String::new();
            let mut out = Exposition::new(|chunk| {
                text.push_str(std::str::from_utf8(&chunk).expect("the chunk is UTF-8"));
                true
            });
            write_state(phase, &mut out);
            out.finish();
            assert!(text.ends_with(&format!("\nkafka_server_kafkaserver_brokerstate {number}\n")), "{text}");
        }
    }
}
