//! Metadata quorum and metadata log metrics, named after Kafka's MBeans.

use cluster::METADATA_ERRORS;
use foundation::instruments::RateWindow;

use super::exposition::Exposition;
use super::exposition::Label::Text;
use super::exposition::MetricType::Gauge;
use super::scrape_snapshot::ScrapeView;

/// Recent samples of three counters, for computing rates: appended entries, committed entries and total commit latency
/// in microseconds.
static RATE_WINDOW: RateWindow<3> = RateWindow::new();

pub(super) fn write(view: &ScrapeView<'_>, out: &mut Exposition<'_>) {
    let quorum = view.broker.cluster().quorum();
    let (status, totals) = (quorum.status(), quorum.metrics());
    let is_leader = quorum.is_controller();
    // A node that is partitioned from the quorum may still believe that it leads. Report no leader in that case.
    let leader_id = status.leader_id.filter(|id| is_leader || *id != status.node_id);
    let leader = f64::from(leader_id.unwrap_or(-1));
    // Raft reports the index of the last entry, but Kafka's end offsets name the next entry, so add 1.
    let next = |index: Option<u64>| index.map_or(0, |index| index + 1) as f64;
    let now_ms = view.broker.clock().now().monotonic_ms;
    let deltas = RATE_WINDOW.sample(now_ms, [totals.appended_entries, totals.commits, totals.commit_us]);
    let [_, commits, commit_us] = deltas.deltas;
    let (appended, fetched) = if is_leader { (deltas.per_second(0), 0.0) } else { (0.0, deltas.per_second(0)) };
    let mut gauges = vec![
        ("current_leader", "Node ID of the metadata quorum leader; -1 if unknown.", leader),
        (
            "current_vote",
            "Node ID that this node voted for; -1 if it has not voted.",
            if is_leader { leader } else { -1.0 },
        ),
        ("current_epoch", "Current epoch of the metadata quorum.", status.term as f64),
        ("high_watermark", "High watermark of the metadata log.", next(status.last_applied_index)),
        ("log_end_offset", "End offset of the metadata log.", next(status.last_log_index)),
        ("number_of_voters", "Voters in the metadata quorum.", status.voters.len() as f64),
        ("number_of_observers", "Observers of the metadata quorum.", status.observers.len() as f64),
        ("append_records_rate", "Entries appended to the metadata log by its leader, per second.", appended),
        ("fetch_records_rate", "Metadata log entries replicated from the leader, per second.", fetched),
        (
            "commit_latency_avg",
            "Recent mean commit latency of metadata log entries, in milliseconds; NaN if there were no commits.",
            commit_us as f64 / commits as f64 / 1e3,
        ),
        (
            "commit_latency_max",
            "Maximum commit latency of metadata log entries, in milliseconds.",
            totals.commit_max.as_secs_f64() * 1e3,
        ),
    ];
    if let Some(election) = totals.election {
        let ms = election.as_secs_f64() * 1e3;
        gauges.push(("election_latency_avg", "Quorum leader election latency, in milliseconds.", ms));
        gauges.push(("election_latency_max", "Quorum leader election latency, in milliseconds.", ms));
    }
    let state = match leader_id {
        Some(_) if is_leader => "leader",
        Some(_) if status.voters.iter().all(|voter| voter.node_id != status.node_id) => "observer",
        Some(_) => "follower",
        None => "unattached",
    };
    for (prefix, states) in [
        ("kafka_server_raftmetrics", &["current_state"][..]),
        ("kafka_server_raft_metrics", &["current_state", "current_state_info"][..]),
    ] {
        for suffix in states {
            let name = format!("{prefix}_{suffix}");
            out.family(&name, Gauge, "1 for this node's current state in the metadata quorum.");
            out.sample(&name, &[("current_state", Text(state))], 1);
        }
        for (suffix, help, value) in &gauges {
            out.single(&format!("{prefix}_{suffix}"), Gauge, help, value);
        }
    }
    write_applied(view, is_leader, out);
}

/// Writes this node's progress in applying the metadata log.
fn write_applied(view: &ScrapeView<'_>, is_leader: bool, out: &mut Exposition<'_>) {
    let quorum = view.broker.cluster().quorum();
    let (status, totals) = (quorum.status(), quorum.metrics());
    // Committed entries are applied almost immediately, so a node lags only when it cannot reach the controller. Its
    // lease from the controller then expires, so report the time since that expiry as the lag.
    let lag_ms = if is_leader { 0 } else { view.broker.partitions().lease_expired_ms() };
    let errors = METADATA_ERRORS.get() + view.broker.telemetry().invalid_subscriptions.get();
    for (suffix, help, value) in [
        (
            "lastappliedrecordoffset",
            "Offset of the last applied metadata log entry.",
            status.last_applied_index.unwrap_or(0) as i64,
        ),
        (
            "lastappliedrecordtimestamp",
            "Time at which the last metadata log entry was applied, in milliseconds since the Unix epoch.",
            totals.applied_at_ms,
        ),
        (
            "lastappliedrecordlagms",
            "Lag of the applied metadata behind the metadata log, in milliseconds.",
            lag_ms as i64,
        ),
        ("metadataerrorcount", "Errors while applying metadata.", errors as i64),
    ] {
        out.single(&format!("kafka_controller_kafkacontroller_{suffix}"), Gauge, help, value);
    }
}
