//! Prints a run's results: one line per check, a summary table and the log tail of each failure.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::rust_tests::TestCase;

/// File name suffix for the log of the first attempt of a retried check.
pub(super) const FIRST_ATTEMPT_LOG_SUFFIX: &str = "first.log";

/// Number of slowest items to list.
const SLOWEST: usize = 10;

/// Lines that are shown of a failed test's output, or of a failed check's log.
const TAIL_LINES: usize = 40;
/// Number of failed tests of one check whose output is shown.
const FAILURES_SHOWN: usize = 10;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) passed: u64,
    /// The number of tests that failed at first and passed on a retry.
    pub(crate) flaky: u64,
    pub(crate) failed: u64,
    pub(crate) skipped: u64,
}

impl Counts {
    /// Makes a check that prints no test counts, such as a lint, count as one passed or failed test.
    pub(crate) fn at_least_one(self, passed: bool) -> Self {
        match (passed, self.passed + self.failed + self.skipped) {
            (true, 0) => Counts { passed: 1, ..self },
            (false, _) if self.failed == 0 => Counts { failed: 1, ..self },
            _ => self,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Passed,
    /// Failed first, and passed on a retry.
    Flaky,
    Failed,
    /// Killed because it ran too long.
    Killed,
    /// A required program is not installed.
    Missing,
    Skipped,
}

pub(crate) struct CheckResult {
    pub(crate) name: String,
    pub(crate) verdict: Verdict,
    pub(crate) counts: Counts,
    pub(crate) elapsed: Duration,
    /// The check's Rust tests. Those of a retried check are from its first attempt, unless the second has failed too.
    pub(crate) tests: Vec<TestCase>,
    /// What the tests that returned early lacked.
    pub(crate) skip_reasons: BTreeSet<String>,
    pub(crate) remark: String,
    pub(crate) log: Option<PathBuf>,
    pub(crate) reproduce_command: String,
}

impl CheckResult {
    pub(crate) fn missing(name: &str, program: &str) -> Self {
        CheckResult { verdict: Verdict::Missing, ..Self::skipped(name, &format!("{program} is not installed")) }
    }

    pub(crate) fn skipped(name: &str, reason: &str) -> Self {
        CheckResult {
            name: name.to_owned(),
            verdict: Verdict::Skipped,
            counts: Counts { skipped: 1, ..Counts::default() },
            elapsed: Duration::ZERO,
            tests: Vec::new(),
            skip_reasons: BTreeSet::new(),
            remark: reason.to_owned(),
            log: None,
            reproduce_command: String::new(),
        }
    }

    /// A check that could not run counts as a failure.
    pub(super) fn is_failure(&self) -> bool {
        !matches!(self.verdict, Verdict::Passed | Verdict::Flaky)
    }
}

pub(crate) fn print_line(result: &CheckResult) {
    let verdict = match result.verdict {
        Verdict::Passed => "ok",
        Verdict::Flaky => "FLAKY",
        Verdict::Failed | Verdict::Killed => "FAILED",
        Verdict::Missing => "MISSING",
        Verdict::Skipped => "skipped",
    };
    println!("{:<28} {verdict:<8} {:>7.1} s  {}", result.name, result.elapsed.as_secs_f64(), result.remark);
}

/// Prints the summary table and each failure. Returns an error if any check failed.
pub(crate) fn print(all: &[CheckResult], elapsed: Duration) -> Result<(), String> {
    println!("\n{:<28} {:>8} {:>8} {:>8} {:>8} {:>9}", "check", "passed", "flaky", "failed", "skipped", "seconds");
    for result in all {
        let Counts { passed, flaky, failed, skipped } = result.counts;
        let seconds = result.elapsed.as_secs_f64();
        println!(
            "{:<28} {passed:>8} {flaky:>8} {failed:>8} {skipped:>8} {seconds:>9.1}  {}",
            result.name, result.remark
        );
    }
    println!("{:<28} {:>45.1}", "all", elapsed.as_secs_f64());
    for result in all {
        result.skip_reasons.iter().for_each(|reason| println!("skipped in {}: {reason}", result.name));
    }
    println!("\nthe slowest:");
    for (name, elapsed) in slowest(all) {
        println!("{:>9.1}  {name}", elapsed.as_secs_f64());
    }
    for result in all.iter().filter(|result| result.verdict == Verdict::Flaky) {
        let first = result.log.as_ref().map(|log| log.with_extension(FIRST_ATTEMPT_LOG_SUFFIX)).unwrap_or_default();
        println!(
            "\n==== {} is flaky; its first try ====\n{}\nlog: {}",
            result.name,
            excerpt(result, &first),
            first.display()
        );
    }
    let failures: Vec<&CheckResult> = all.iter().filter(|result| result.is_failure()).collect();
    for result in &failures {
        println!("\n==== {} ====", result.name);
        if let Some(log) = &result.log {
            println!("{}", excerpt(result, log));
            println!("log: {}", log.display());
            println!("reproduce: {}", result.reproduce_command);
        } else {
            println!("{}", result.remark);
        }
    }
    if failures.is_empty() {
        return Ok(());
    }
    Err(format!("{} of {} checks failed", failures.len(), all.len()))
}

/// Returns the slowest checks and tests.
fn slowest(all: &[CheckResult]) -> Vec<(String, Duration)> {
    let mut found = Vec::new();
    for result in all {
        found.push((result.name.clone(), result.elapsed));
        found.extend(result.tests.iter().map(|test| (format!("{}: {}", result.name, test.name), test.elapsed)));
    }
    found.sort_by_key(|(_, elapsed)| std::cmp::Reverse(*elapsed));
    found.truncate(SLOWEST);
    found
}

/// Returns the end of each failed test's output, or an excerpt of the log if there is none.
fn excerpt(result: &CheckResult, log: &Path) -> String {
    let failures = result.tests.iter().filter(|test| test.has_failed).take(FAILURES_SHOWN);
    let tails: Vec<_> =
        failures.map(|test| format!("-- {} {}\n{}", test.binary, test.name, failures_and_tail(&test.output))).collect();
    if tails.is_empty() {
        failures_and_tail(&String::from_utf8_lossy(&fs::read(log).unwrap_or_default()))
    } else {
        tails.join("\n")
    }
}

/// Returns the last lines of `output`, after the failures that a client suite reported earlier, each with its details.
fn failures_and_tail(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let (earlier, tail) = lines.split_at(lines.len().saturating_sub(TAIL_LINES));
    let reports = earlier.chunk_by(|_, next| !next.starts_with("FAIL ") && !next.starts_with("ok "));
    let failures = reports.filter(|report| report[0].starts_with("FAIL ")).take(FAILURES_SHOWN);
    failures.flat_map(|report| report.iter().take(TAIL_LINES)).chain(tail).copied().collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_failure_of_a_long_suite_is_shown() {
        let tail = vec!["ok   later"; TAIL_LINES].join("\n");
        let output = format!("ok   first\nFAIL second\nthe reason\nok   third\n{tail}");
        assert_eq!(failures_and_tail(&output), format!("FAIL second\nthe reason\n{tail}"));
    }
}
