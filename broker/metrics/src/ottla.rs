//! Ottla-specific metrics: memory budgets, disk, flushing and compaction.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use foundation::clock::wall_ms;
use foundation::logging::SUPPRESSED_LINES;
use partition::{CLEANER_STATS, FLUSH_STATS, SCRUB_STATS};
use server::CONNECTION_STATS;
use server::dispatch::ROUTES;

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::{Counter, Gauge, Histogram};
use super::scrape_snapshot::ScrapeView;
use super::{exposition::MetricType, group_snapshot};

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    out.family("ottla_build_info", Gauge, "Ottla version.");
    out.sample("ottla_build_info", &[("version", Text(env!("CARGO_PKG_VERSION")))], 1);
    let uptime = view.broker.clock().now().monotonic_ms as f64 / 1e3;
    out.single("ottla_uptime_seconds", Gauge, "Broker uptime, in seconds.", uptime);
    write_memory(view, out);
    write_connections(view, out);
    write_certificates(view, out);
    write_disk(view, out);
    write_flushes(view, out);
    write_cleaner(out);
    write_scrubber(view, out);
    let name = "ottla_request_seconds";
    out.family(name, Histogram, "Total time from receiving a request to completing its response, in seconds.");
    for route in ROUTES.iter().filter(|route| route.stats.requests().any(|(_, count)| count > 0)) {
        out.histogram_seconds(name, &[("request", Text(route.name))], &route.stats.total);
    }
    out.family(
        "ottla_topic_records",
        Gauge,
        "Log end offset minus log start offset, summed over the topic's partitions.",
    );
    for topic in &view.topics {
        out.sample("ottla_topic_records", &[("topic", Text(&topic.name))], topic.records);
    }
    out.family("ottla_topic_bytes", Gauge, "Size of the topic's log segments, in bytes.");
    for topic in &view.topics {
        out.sample("ottla_topic_bytes", &[("topic", Text(&topic.name))], topic.size_bytes);
    }
    let help = "1 if there are too many partitions or groups to export individually; raise ottla.metrics.partitions.max \
         or ottla.metrics.groups.max.";
    out.family("ottla_metrics_cut", Gauge, help);
    out.sample("ottla_metrics_cut", &[("family", Text("partitions"))], u8::from(view.is_truncated()));
    out.sample("ottla_metrics_cut", &[("family", Text("groups"))], u8::from(view.groups.omitted > 0));
    let help = "Log lines left out because they repeated too often or the output was blocked.";
    out.single("ottla_log_lines_left_out_total", Counter, help, SUPPRESSED_LINES.get());
    let help = "Scrapes that omitted some groups because a coordinator did not respond.";
    out.single("ottla_metrics_groups_unanswered_total", Counter, help, group_snapshot::INCOMPLETE_SCRAPES.get());
}

fn write_memory(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let config = view.broker.config();
    let limits = &config.limits;
    let help = "Memory limit from which the memory budgets are allocated, in bytes.";
    out.single("ottla_memory_limit_bytes", Gauge, help, limits.memory_bytes);
    out.family("ottla_memory_budget_bytes", Gauge, "Size of the memory budget, in bytes.");
    for (budget, bytes) in [
        ("requests", limits.request_bytes as u64),
        ("answers", limits.large_response_bytes as u64),
        ("responses", limits.shares.response_bytes as u64),
        ("pending", limits.shares.pending_bytes as u64),
        ("work", limits.shares.work_bytes as u64),
        ("state", limits.shares.state_bytes as u64),
        ("spill_files", storage::spill::SPILL_MAX_BYTES),
        ("tail_cache", limits.tail_cache_bytes as u64),
        ("mapped_windows", limits.mapped_window_bytes),
        ("client_metrics", limits.client_series_bytes as u64),
    ] {
        out.sample("ottla_memory_budget_bytes", &[("budget", Text(budget))], bytes);
    }
    out.family("ottla_memory_used_bytes", Gauge, "Used part of the memory budget, in bytes.");
    let memory = view.broker.memory();
    for (budget, used_bytes) in [
        ("requests", memory.requests.used_bytes()),
        ("answers", memory.fetches.used_bytes()),
        ("responses", memory.responses.used_bytes()),
        ("pending", memory.pending.used_bytes()),
        ("work", memory.work.used_bytes()),
        ("state", memory.state.total_bytes()),
        ("spill_files", storage::spill::spilled_bytes() as usize),
        ("client_metrics", view.broker.telemetry().usage().series_bytes),
    ] {
        out.sample("ottla_memory_used_bytes", &[("budget", Text(budget))], used_bytes);
    }
}

fn write_connections(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    out.single("ottla_connections", Gauge, "Open client connections.", view.broker.connections().count());
    let help = "Maximum number of client connections.";
    out.single("ottla_connections_max", Gauge, help, view.broker.config().max_connections);
    let accepted = CONNECTION_STATS.accepted.get();
    out.single("ottla_connections_accepted_total", Counter, "Connections accepted.", accepted);
    let help = "Connections rejected by max.connections or max.connections.per.ip.";
    out.single("ottla_connections_refused_total", Counter, help, CONNECTION_STATS.rejected.get());
    let help = "Connections rejected by the connection rate quota of their IP address.";
    out.single("ottla_connections_throttled_total", Counter, help, CONNECTION_STATS.throttled.get());
    let name = "ottla_connections_foreign_total";
    out.family(name, Counter, "Connections that used a different protocol on a Kafka listener.");
    out.sample(name, &[("protocol", Text("tls"))], CONNECTION_STATS.tls.get());
    out.sample(name, &[("protocol", Text("http"))], CONNECTION_STATS.http.get());
    out.sample(name, &[("protocol", Text("plaintext"))], CONNECTION_STATS.plaintext.get());
    out.single("ottla_fetch_sessions", Gauge, "Incremental fetch sessions.", view.broker.fetch_sessions().count());
    let help = "Maximum number of incremental fetch sessions.";
    out.single("ottla_fetch_sessions_max", Gauge, help, view.broker.config().fetch_session_slots);
}

fn write_certificates(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let certificates = view.broker.authn().certificates();
    if certificates.is_empty() {
        return;
    }
    let (name, now) = ("ottla_certificate_expiry_seconds", wall_ms() / 1000);
    out.family(name, Gauge, "Time until the listener's certificate expires, in seconds; negative if it has expired.");
    for listener_certificate in certificates {
        let (tls, mut soonest) = (listener_certificate.tls(), BTreeMap::new());
        // Keep the earliest expiry per subject, because a listener may have both an RSA and an ECDSA certificate for
        // the same subject.
        for certificate in tls.certificates() {
            let end = soonest.entry(&certificate.subject).or_insert(certificate.not_after);
            *end = certificate.not_after.min(*end);
        }
        for (subject, end) in soonest {
            out.sample(
                name,
                &[("listener", Text(listener_certificate.listener())), ("subject", Text(subject))],
                end - now,
            );
        }
    }
}

fn write_disk(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let partitions = view.broker.partitions();
    let dirs = partitions.dir_set().dirs();
    let mut gauge = |name: &str, help: &str, value_at: &dyn Fn(usize) -> Option<u64>| {
        out.family(name, MetricType::Gauge, help);
        for (position, dir) in dirs.iter().enumerate() {
            if let Some(value) = value_at(position) {
                out.sample(name, &[("dir", Text(&dir.path().display().to_string()))], value);
            }
        }
    };
    let volumes: Vec<_> = (0..dirs.len()).map(|at| partitions.dir_at(at)?.volume_space().ok()).collect();
    gauge("ottla_log_dir_total_bytes", "Size of the data volume, in bytes.", &|at| Some(volumes[at]?.1));
    let help = "Space available to the broker on the data volume, in bytes.";
    gauge("ottla_log_dir_free_bytes", help, &|at| Some(volumes[at]?.0));
    let used_bytes = |at: usize| volumes[at].map(|(free, total)| total.saturating_sub(free));
    gauge("ottla_log_dir_used_bytes", "Used space on the data volume, in bytes.", &used_bytes);
    let logs_bytes = |at| match dirs {
        [_] => Some(view.logs_bytes),
        _ => Some(partitions.all_in(partitions.dir_at(at)?).iter().map(|partition| partition.log().size_bytes()).sum()),
    };
    gauge("ottla_log_dir_logs_bytes", "Total size of the log segments in the directory, in bytes.", &logs_bytes);
    let reserve = |at| partitions.dir_at(at).map(|dir| dir.space.reserve());
    let help = "Free space below which produce requests are rejected, in bytes.";
    gauge("ottla_log_dir_reserve_bytes", help, &|at| Some(reserve(at)?.0));
    let help = "1 while produce requests are rejected because the disk is full.";
    gauge("ottla_log_dir_nearly_full", help, &|at| Some(reserve(at)?.1.into()));
    let help = "1 if the disk has failed and the broker must be restarted.";
    gauge("ottla_log_dir_offline", help, &|at| Some((!dirs[at].is_online()).into()));
    let help = "1 while a write or flush exceeds ottla.disk.stall.timeout.ms.";
    gauge("ottla_log_dir_stalled", help, &|at| Some(partitions.is_stalled_in(dirs[at].path()).into()));
    let offline = partitions.offline_replicas();
    let offline_count =
        |at| Some(offline.keys().filter(|key| partitions.dir_set().dir_of(**key) == Some(at)).count() as u64);
    gauge("ottla_partitions_offline", "Partitions whose log is corrupt and cannot be opened.", &offline_count);
    let help = "Corrupt or lost replicas that were re-replicated and have rejoined the ISR.";
    out.single("ottla_replicas_repaired_total", Counter, help, foundation::instruments::REPAIRED_REPLICAS.get());
}

fn write_flushes(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let written_bytes: u64 =
        view.broker.partitions().dirs().iter().map(|dir| dir.log_dir.journal().written_bytes()).sum();
    out.single("ottla_journal_written_bytes_total", Counter, "Bytes written to the journal.", written_bytes);
    let name = "ottla_flush_seconds";
    out.family(name, Histogram, "Time to flush one log or the journal, in seconds.");
    out.histogram_seconds(name, &[], &FLUSH_STATS.latency);
    let name = "ottla_flush_batch_partitions";
    out.family(name, Histogram, "Partitions flushed per flush round.");
    out.histogram_numbers(name, &[], &FLUSH_STATS.batch);
    out.single(
        "ottla_flush_failures_total",
        Counter,
        "Flushes that failed with a disk error.",
        FLUSH_STATS.failures.get(),
    );
}

fn write_cleaner(out: &mut Exposition<'_>) {
    for (name, help, value) in [
        ("ottla_cleaner_passes_total", "Logs compacted.", CLEANER_STATS.passes.get()),
        ("ottla_cleaner_failures_total", "Compactions that failed.", CLEANER_STATS.failures.get()),
        ("ottla_cleaner_read_bytes_total", "Bytes before compaction.", CLEANER_STATS.before_bytes.get()),
        ("ottla_cleaner_written_bytes_total", "Bytes after compaction.", CLEANER_STATS.after_bytes.get()),
    ] {
        out.single(name, Counter, help, value);
    }
    let seconds = CLEANER_STATS.busy_ms.get() as f64 / 1e3;
    out.single("ottla_cleaner_seconds_total", Counter, "Time spent on compaction, including pauses.", seconds);
}

fn write_scrubber(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    for (name, help, value) in [
        ("ottla_scrub_bytes_total", "Bytes of segments that the scrubber has verified.", SCRUB_STATS.bytes.get()),
        ("ottla_scrub_passes_total", "Completed scrubber passes over all logs.", SCRUB_STATS.passes.get()),
        ("ottla_scrub_corruptions_total", "Corrupt ranges found in segments.", SCRUB_STATS.corruptions.get()),
    ] {
        out.single(name, Counter, help, value);
    }
    let help = "Time of the last completed scrubber pass, in seconds since the Unix epoch; 0 before the first pass.";
    let completed = SCRUB_STATS.completed_ms.load(Ordering::Relaxed) / 1_000;
    out.single("ottla_scrub_last_pass_timestamp_seconds", Gauge, help, completed);
    let corrupt = view.broker.partitions().corrupt_logs().len() as u64;
    out.single("ottla_partitions_corrupt", Gauge, "Partitions with unrepaired corrupt records.", corrupt);
}
