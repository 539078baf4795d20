//! Retries a failed check once, with nothing else running, if the failure cannot indicate a correctness bug.
//!
//! Only two kinds are retried: a Rust test in which every panic carries [`TIMEOUT_MARKER`], and a third-party suite that
//! `flaky_suites.txt` lists with a reason. Any other failed assertion may be a race that an idle machine would hide, so it
//! fails the run, and so does anything during which a broker panicked. A check that had to be killed is not retried either,
//! because its log may lack a failure. What passes on the retry is reported as flaky, and is not counted as passed.

use super::checks::Check;
use super::runner;
use super::rust_tests::{self, TestCase};
use super::summary::{self, CheckResult, Counts, FIRST_ATTEMPT_LOG_SUFFIX, Verdict};
use std::fs;

/// With more failed checks than this, nothing is retried.
const CHECKS_MAX: usize = 2;
/// With more failed tests than this, their check is not retried.
const TESTS_MAX: usize = 3;
/// A test puts this marker into the first line of its panic message if it failed only because a wait timed out.
/// Assertions about data never use the marker. Only tests that print a broker's panic may use it; otherwise a crashed
/// broker would look like a timeout, and the test would be retried.
const TIMEOUT_MARKER: &str = "[timeout]";
/// Test harnesses print this when they find a panic in a broker's log.
const BROKER_PANIC: &str = "the broker panicked";
/// Rust prints this before every panic message, in a test or in a broker.
const PANIC: &str = "panicked at";
const FLAKY_SUITES: &str = include_str!("flaky_suites.txt");

/// Retries the failed checks that qualify.
pub(super) fn run(checks: &[Check], finished: &mut [CheckResult]) {
    let failed = finished.iter().filter(|result| result.is_failure()).count();
    if failed > CHECKS_MAX {
        return;
    }
    for result in finished.iter_mut().filter(|result| result.verdict == Verdict::Failed) {
        let Some(check) = checks.iter().find(|check| check.name == result.name) else { continue };
        let Some(log) = &result.log else { continue };
        let Ok(text) = fs::read(log) else { continue };
        if let Some(retry) = retry_check(check, &String::from_utf8_lossy(&text), &result.tests)
            && fs::rename(log, log.with_extension(FIRST_ATTEMPT_LOG_SUFFIX)).is_ok()
        {
            *result = merge_attempts(runner::run(&retry), result);
            summary::print_line(result);
        }
    }
}

/// Returns what to run again, given the results of the first attempt: a whole suite that `flaky_suites.txt` lists, or the
/// tests that timed out.
fn retry_check(check: &Check, log: &str, tests: &[TestCase]) -> Option<Check> {
    if log.contains(BROKER_PANIC) || tests.iter().any(|test| test.output.contains(BROKER_PANIC)) {
        return None;
    }
    let mut retry = check.clone();
    if check.is_script {
        let is_listed = flaky_suites().any(|(name, _)| name == check.name);
        return (is_listed && !log.contains(PANIC)).then_some(retry);
    }
    let failed: Vec<_> = tests.iter().filter(|test| test.has_failed).collect();
    retry.command.extend(rust_tests::selection(&failed));
    ((1..=TESTS_MAX).contains(&failed.len()) && failed.into_iter().all(has_only_timed_out)).then_some(retry)
}

/// The name and the reason of each suite in `flaky_suites.txt`.
fn flaky_suites() -> impl Iterator<Item = (&'static str, &'static str)> {
    let entries = FLAKY_SUITES.lines().filter(|line| !line.starts_with('#'));
    entries.map(|line| line.split_once(": ").unwrap_or((line, "")))
}

/// Whether `test` panicked, and printed no panic other than a timeout, from any thread or any broker.
fn has_only_timed_out(test: &TestCase) -> bool {
    let lines = test.output.lines();
    let mut panics = lines.clone().zip(lines.skip(1)).filter(|(line, _)| line.contains(PANIC));
    panics.clone().any(|(line, _)| line.starts_with(&format!("thread '{}'", test.name)))
        && panics.all(|(_, message)| message.contains(TIMEOUT_MARKER))
}

fn merge_attempts(second: CheckResult, first: &CheckResult) -> CheckResult {
    let elapsed = first.elapsed + second.elapsed;
    if second.verdict != Verdict::Passed {
        return CheckResult { elapsed, ..second };
    }
    let counts = Counts { flaky: first.counts.failed, failed: 0, ..first.counts };
    let remark = format!("passed only on a retry; first try: {}", first.remark);
    CheckResult { elapsed, counts, remark, verdict: Verdict::Flaky, tests: first.tests.clone(), ..second }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::checks::{self, Tier};

    fn check(name: &str) -> Check {
        let checks = checks::checks(Tier::Long, &[]).unwrap();
        checks.into_iter().find(|check| check.name == name).unwrap_or_else(|| panic!("no check is named {name}"))
    }

    fn failure(output: &str) -> TestCase {
        let (binary, name) = ("ottla::cluster".to_owned(), "a::b".to_owned());
        TestCase { binary, name, has_failed: true, elapsed: std::time::Duration::ZERO, output: output.to_owned() }
    }

    const TIMEOUT: &str = "thread 'a::b' (7) panicked at tests/a.rs:1:1:\n[timeout] the broker does not start";

    #[test]
    fn only_the_timed_out_test_is_retried() {
        let passed = TestCase { name: "c".to_owned(), has_failed: false, ..failure("") };
        let retry = retry_check(&check("integration"), "", &[passed, failure(TIMEOUT)]).unwrap();
        assert_eq!(retry.command.last().unwrap(), "--only=ottla::cluster a::b");
    }

    #[test]
    fn check_without_a_report_is_not_retried() {
        assert!(retry_check(&check("integration"), "error: could not compile `x`", &[]).is_none());
    }

    #[test]
    fn failed_assertion_or_broker_panic_is_never_retried() {
        for output in [
            "thread 'a::b' (7) panicked at tests/a.rs:1:1:\n9 records were acknowledged, 6 are there".to_owned(),
            "Error: the test returned an error".to_owned(),
            format!("thread 'tokio-runtime-worker' panicked at tests/a.rs:2:2:\na record came twice\n{TIMEOUT}"),
            format!("{TIMEOUT}\nthread 'main' panicked at broker/src/run.rs:3:3:\nindex out of bounds"),
            format!("{TIMEOUT}\nthe broker panicked: node 2"),
        ] {
            assert!(
                retry_check(&check("integration"), "", &[failure(TIMEOUT), failure(&output)]).is_none(),
                "{output}"
            );
        }
    }

    #[test]
    fn only_listed_suites_are_retried_and_not_after_a_panic() {
        let failed = "RESULT passed=3 failed=1 skipped=0\n";
        assert!(retry_check(&check("clients/dapr"), failed, &[]).is_some());
        assert!(retry_check(&check("clients/streams"), failed, &[]).is_none());
        let panicked = format!("{failed}12:thread 'main' panicked at broker/src/run.rs:3:3:\n");
        assert!(retry_check(&check("clients/dapr"), &panicked, &[]).is_none());
    }

    #[test]
    fn every_listed_suite_exists_and_has_a_reason() {
        for (name, reason) in flaky_suites() {
            assert!(check(name).is_client() && !reason.is_empty(), "{name}");
        }
    }

    #[test]
    fn passing_retry_is_counted_as_flaky() {
        let finished = |verdict, counts| CheckResult { verdict, counts, ..CheckResult::skipped("integration", "") };
        let first = finished(Verdict::Failed, Counts { passed: 5, failed: 2, ..Counts::default() });
        let merged = merge_attempts(finished(Verdict::Passed, Counts { passed: 2, ..Counts::default() }), &first);
        assert_eq!(merged.verdict, Verdict::Flaky);
        assert_eq!(merged.counts, Counts { passed: 5, flaky: 2, ..Counts::default() });
    }
}
