//! Health check of the mirrors: their lag, and what keeps them from copying.

use super::Finding;
use super::members::duration;
use super::partitions::abbreviated_list;
use crate::mirror::{MirrorStatus, PartitionStatus, State};

const CHECK: &str = "mirror";
/// A mirror that is this far behind gets a warning.
const LAG_THRESHOLD_MS: i64 = 60_000;

/// Returns at least one finding.
#[must_use]
pub fn mirror(status: &MirrorStatus) -> Vec<Finding> {
    let name = &status.name;
    let describe = format!("run `ottla mirror describe {name}`");
    let matching = |is_ended: bool, matches: &dyn Fn(&PartitionStatus) -> bool| {
        let topics = status.topics.iter().filter(|topic| topic.state.has_ended() == is_ended);
        let all = topics.flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)));
        let mut found = all.filter(|(_, partition)| matches(partition)).peekable();
        let problem = found.peek()?.1.problem.clone().unwrap_or_else(|| describe.clone());
        let names: Vec<_> = found.map(|(topic, partition)| format!("{}-{}", topic.name, partition.partition)).collect();
        Some((abbreviated_list(&names), problem))
    };
    let mut findings = Vec::new();
    let mut warn =
        |what: String, remedy: String| findings.push(Finding::warn(CHECK, format!("mirror {name} {what}"), remedy));
    if let Some((names, _)) = matching(true, &|partition| partition.lag() > Some(0)) {
        let remedy = format!("{describe} for their offsets, copy what you need, and then delete the mirror");
        warn(format!("is promoted, but its source has more records in {names}"), remedy);
    }
    if status.topics.iter().any(|topic| topic.state == State::Promoting) {
        warn("is still being promoted".to_owned(), "bring the leaders of its partitions online".to_owned());
    }
    if let Some(first) = status.problems.first() {
        warn(format!("does not copy everything (problems: {})", status.problems.len()), first.to_string());
    }
    let is_behind = |one: &PartitionStatus| !one.is_stopped && one.lag_ms.is_none_or(|ms| ms >= LAG_THRESHOLD_MS);
    if status.state == State::Paused {
        warn("is paused".to_owned(), format!("run `ottla mirror resume {name}`, or promote or delete it"));
    } else if let Some((names, problem)) = matching(false, &is_behind) {
        warn(format!("may be more than {} behind in {names}", duration(LAG_THRESHOLD_MS)), problem);
    } else if let Some((names, problem)) = matching(false, &|one| !one.is_stopped && one.problem.is_some()) {
        warn(format!("has a problem in {names}"), problem);
    }
    if let Some((names, problem)) = matching(false, &|partition| partition.is_stopped) {
        findings.push(Finding::fail(CHECK, format!("mirror {name} has stopped copying {names}"), problem));
    }
    if findings.is_empty() {
        let lag: Option<i64> = status.topics.iter().map(|topic| topic.lag()).sum();
        let summary = match (status.state, lag) {
            (State::Promoted, _) => "is promoted, and can be deleted".to_owned(),
            (_, Some(lag)) => format!("is {lag} records behind {}", status.source),
            (_, None) => format!("is connecting to {}", status.source),
        };
        findings.push(Finding::ok(CHECK, format!("mirror {name} {summary}")));
    }
    findings
}
