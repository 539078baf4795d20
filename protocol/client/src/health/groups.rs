//! Health check of consumer lag.

use security::escape::ShellOperand;

use super::Finding;

const CHECK: &str = "groups";
/// The lag, in records, from which a group gets a warning by default.
pub const LAG_THRESHOLD: i64 = 10_000;
/// The most groups that get a warning of their own.
const WARNINGS_MAX: usize = 200;

/// Collects the lag of groups, and keeps only what its findings need.
#[derive(Debug)]
pub struct GroupLags {
    threshold: i64,
    count: usize,
    lagging_count: usize,
    max_lag: i64,
    warnings: Vec<Finding>,
}

impl GroupLags {
    /// Warns about groups with a lag of at least `threshold` records.
    #[must_use]
    pub fn new(threshold: i64) -> GroupLags {
        GroupLags { threshold, count: 0, lagging_count: 0, max_lag: 0, warnings: Vec::new() }
    }

    pub fn add(&mut self, name: &str, state: &str, lag: i64) {
        (self.count, self.max_lag) = (self.count + 1, self.max_lag.max(lag));
        self.lagging_count += usize::from(lag >= self.threshold);
        if lag < self.threshold || self.lagging_count > WARNINGS_MAX {
            return;
        }
        let message = format!("group {name} ({state}) has a lag of {lag} records");
        let name = ShellOperand(name);
        let remedy = if state == "Empty" {
            format!(
                "the group has no active members; start its consumers; if `ottla group describe {name}` shows that it is \
                 unused, run `ottla group delete {name}`"
            )
        } else {
            format!(
                "its consumers are slow or stuck; run `ottla group describe {name}` to see the lag per partition, and \
                 consider adding consumers"
            )
        };
        self.warnings.push(Finding::warn(CHECK, message, remedy));
    }

    /// Notes what could not be measured because a broker is unavailable.
    pub fn add_gap(&mut self, gap: String) {
        let remedy = "restore the unavailable brokers, then run `ottla doctor` again";
        self.warnings.push(Finding::warn(CHECK, gap, remedy).consequence());
    }

    /// Notes that groups were left out, for the given reason.
    pub fn add_omission(&mut self, reason: String) {
        self.warnings.push(Finding::warn(CHECK, reason, "run `ottla group list` to see all groups"));
    }

    /// Notes that the check has ended early. `finding` is [`Finding::warn`] or [`Finding::fail`].
    pub fn add_error(&mut self, finding: fn(&'static str, String, &'static str) -> Finding, error: String) {
        let remedy = "the group coordinator may still be loading; check its broker's log";
        self.warnings.push(finding(CHECK, error, remedy).consequence());
    }

    pub(super) fn findings(mut self) -> Vec<Finding> {
        if let more @ 1.. = self.lagging_count.saturating_sub(WARNINGS_MAX) {
            self.add_omission(format!("{more} more groups have a lag of at least {} records", self.threshold));
        }
        match self.count {
            _ if !self.warnings.is_empty() => self.warnings,
            0 => vec![Finding::ok(CHECK, "no consumer groups")],
            count => vec![Finding::ok(CHECK, format!("{count} checked, maximum lag {} records", self.max_lag))],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lagging_groups_beyond_the_limit_are_counted() {
        let mut lags = GroupLags::new(10);
        (0..500).for_each(|lag| lags.add("g", "Stable", lag));
        let findings = lags.findings();
        assert_eq!(findings.len(), WARNINGS_MAX + 1);
        assert_eq!(findings[WARNINGS_MAX].what, "290 more groups have a lag of at least 10 records");
    }
}
