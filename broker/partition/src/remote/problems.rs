//! The current failures of work with the bucket. Each is logged once, and reported until it ends.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use client::health::backup_summary;
use foundation::mutex::lock;
use serde::{Deserialize, Serialize};
use tracing::{error, info, warn};

/// How long a failed read is reported. Only a consumer retries it, and the consumer may have given up.
const READ_PROBLEM_DURATION: Duration = Duration::from_secs(15 * 60);
/// The same for a failure of the whole bucket, which other work reports for as long as it lasts.
const READ_OUTAGE_DURATION: Duration = Duration::from_secs(60);

/// What can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Activity {
    RestorePoints,
    Uploads,
    TieredReads,
    TieredRetention,
    Restore,
    Sweep,
    Audit,
    PrefixCheck,
    PartialPoint,
    TierRepair,
    BranchCheck,
    StaleGenerationCheck,
    History,
}

impl Activity {
    pub fn summary(self) -> &'static str {
        match self {
            Activity::RestorePoints => "cannot create a restore point",
            Activity::Uploads => "cannot upload records",
            Activity::TieredReads => "cannot read from tiered storage",
            Activity::TieredRetention => "cannot apply retention to tiered storage",
            Activity::Restore => "cannot restore from the backup",
            Activity::Sweep => "cannot delete expired objects",
            Activity::Audit => backup_summary::INCOMPLETE_POINT,
            Activity::PrefixCheck => "the bucket's prefix also holds the backup of another cluster",
            Activity::PartialPoint => backup_summary::PARTIAL_POINT,
            Activity::TierRepair => backup_summary::UNCHECKED_TIERED_STORAGE,
            Activity::BranchCheck => backup_summary::BRANCHED_HISTORY,
            Activity::StaleGenerationCheck => backup_summary::STALE_GENERATION,
            Activity::History => "the bucket lacks the earlier restore points",
        }
    }

    /// Whether the backup works, but needs the operator's attention.
    pub fn is_warning(self) -> bool {
        backup_summary::WARNINGS.contains(&self.summary())
    }
}

struct Problem {
    /// The part of the activity that failed. Only a success with the same subject ends the problem.
    subject: String,
    detail: String,
    seen_at: Instant,
}

#[derive(Default)]
pub struct Problems(Mutex<BTreeMap<Activity, Problem>>);

impl Problems {
    /// Records the result of an attempt at the whole activity.
    pub fn record<T>(&self, activity: Activity, result: &Result<T, impl Display>) {
        match result {
            Ok(_) => self.clear(activity, ""),
            Err(error) => self.report(activity, "", error.to_string()),
        }
    }

    pub fn report(&self, activity: Activity, subject: &str, detail: String) {
        let mut problems = lock(&self.0);
        match problems.contains_key(&activity) {
            true => {}
            false if activity.is_warning() => warn!("{}: {detail}", activity.summary()),
            false => error!("{}: {detail}", activity.summary()),
        }
        problems.insert(activity, Problem { subject: subject.to_owned(), detail, seen_at: Instant::now() });
    }

    pub fn clear(&self, activity: Activity, subject: &str) {
        let mut problems = lock(&self.0);
        if problems.get(&activity).is_some_and(|problem| problem.subject.is_empty() || problem.subject == subject) {
            problems.remove(&activity);
            info!(problem = activity.summary(), "backup problem resolved");
        }
    }

    /// Reports `detail`, or ends the problem if there is none.
    pub fn set(&self, activity: Activity, detail: Option<String>) {
        self.record(activity, &detail.map_or(Ok(()), Err));
    }

    pub fn has(&self, activity: Activity) -> bool {
        lock(&self.0).contains_key(&activity)
    }

    /// Whether slices and restore points are being written. Other work with the bucket can wait until they are.
    pub fn is_uploading(&self) -> bool {
        lock(&self.0).keys().all(|activity| !matches!(activity, Activity::Uploads | Activity::RestorePoints))
    }

    /// Returns the failing activities, with the cause and remedy of each.
    pub fn current(&self) -> Vec<(Activity, String)> {
        self.current_at(Instant::now())
    }

    fn current_at(&self, now: Instant) -> Vec<(Activity, String)> {
        let mut problems = lock(&self.0);
        problems.retain(|activity, problem| {
            let duration = if problem.subject.is_empty() { READ_OUTAGE_DURATION } else { READ_PROBLEM_DURATION };
            *activity != Activity::TieredReads || now < problem.seen_at + duration
        });
        problems.iter().map(|(activity, problem)| (*activity, problem.detail.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_that_nobody_retries_is_forgotten_sooner_after_an_outage_than_after_damage() {
        for (subject, count) in [("", 0), ("orders-0 at offset 7", 1)] {
            let problems = Problems::default();
            problems.report(Activity::TieredReads, subject, "failed".to_owned());
            assert_eq!(problems.current().len(), 1);
            assert_eq!(problems.current_at(Instant::now() + READ_OUTAGE_DURATION).len(), count);
        }
    }
}
