//! Retries a failed check once, with nothing else running, if the failure cannot indicate a correctness bug.
//!
//! Only two kinds are retried: a Rust test in which every panic carries [`TIMEOUT_MARKER`], and a third-party suite that
//! `flaky_suites.txt` lists with a reason. Any other failed assertion may be a race that an idle machine would hide, so it
//! fails the run, and so does anything during which a broker panicked. A check that had to be killed is not retried either,
//! because its log may lack a failure. What passes on the retry is reported as flaky, and is not counted as passed.

use super::checks::Check;
use super::runner;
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
        if let Some(retry) = retry_check(check, &String::from_utf8_lossy(&text))
            && fs::rename(log, log.with_extension(FIRST_ATTEMPT_LOG_SUFFIX)).is_ok()
        {
            *result = merge_attempts(runner::run(&retry), result);
            summary::print_line(result);
        }
    }
}

/// Returns what to run again, given the log of the first attempt: a whole suite that `flaky_suites.txt` lists, or the
/// tests that timed out.
fn retry_check(check: &Check, log: &str) -> Option<Check> {
    if log.contains(BROKER_PANIC) {
        return None;
    }
    let mut retry = check.clone();
    if check.is_script {
        let is_listed = flaky_suites().any(|(name, _)| name == check.name);
        return (is_listed && !log.contains(PANIC)).then_some(retry);
    }
    let failed = failed_tests(log).filter(|failed| failed.len() <= TESTS_MAX)?;
    if !failed.iter().all(|test| has_only_timed_out(test, log)) {
        return None;
    }
    if !retry.command.iter().any(|word| word == "--") {
        retry.command.push("--".to_owned());
    }
    retry.command.push("--exact".to_owned());
    retry.command.extend(failed);
    Some(retry)
}

/// The name and the reason of each suite in `flaky_suites.txt`.
fn flaky_suites() -> impl Iterator<Item = (&'static str, &'static str)> {
    let entries = FLAKY_SUITES.lines().filter(|line| !line.starts_with('#'));
    entries.map(|line| line.split_once(": ").unwrap_or((line, "")))
}

/// Whether `test` panicked, and the log holds no panic other than a timeout, from any thread or any broker.
fn has_only_timed_out(test: &str, log: &str) -> bool {
    let mut panics = log.lines().zip(log.lines().skip(1)).filter(|(line, _)| line.contains(PANIC));
    panics.clone().any(|(line, _)| line.starts_with(&format!("thread '{test}'")))
        && panics.all(|(_, message)| message.contains(TIMEOUT_MARKER))
}

/// Returns the failed test names listed under each binary's last "failures:". Returns `None` if there was any other
/// failure, such as a compile error or a crashed binary.
fn failed_tests(text: &str) -> Option<Vec<String>> {
    let lines_with = |start: &str| text.lines().filter(|line| line.starts_with(start)).count();
    let binaries = lines_with("error: test failed, to rerun pass");
    if binaries == 0 || binaries != lines_with("test result: FAILED") || lines_with("error: could not compile") > 0 {
        return None;
    }
    // Require Cargo's final count of failed targets, which shows that every test binary ran. Cargo prints it only with
    // `--no-fail-fast`; without that flag, it stops at the first binary that fails.
    if lines_with(&format!("error: {binaries} target")) != 1 {
        return None;
    }
    let mut names = Vec::new();
    let mut inside = false;
    for line in text.lines() {
        match line.strip_prefix("    ") {
            Some(name) if inside && !names.iter().any(|known| known == name) => names.push(name.to_owned()),
            Some(_) if inside => {}
            _ => inside = line == "failures:",
        }
    }
    Some(names)
}

fn merge_attempts(second: CheckResult, first: &CheckResult) -> CheckResult {
    let elapsed = first.elapsed + second.elapsed;
    if second.verdict != Verdict::Passed {
        return CheckResult { elapsed, ..second };
    }
    let counts = Counts { flaky: first.counts.failed, failed: 0, ..first.counts };
    let remark = format!("passed only on a retry; first try: {}", first.remark);
    CheckResult { elapsed, counts, remark, verdict: Verdict::Flaky, ..second }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test::checks::{self, Tier};

    const FAILED_OUTPUT: &str = "test a::b ... FAILED\n\nfailures:\n\n---- a::b stdout ----\n    left: 1\n\nfailures:\n    a::b\n    c\n\n\
                       test result: FAILED. 1 passed; 2 failed\n\nerror: test failed, to rerun pass `--test one`\n    indented\n";

    #[test]
    fn failed_tests_are_parsed_from_cargo_output() {
        let text = format!(
            "{FAILED_OUTPUT}failures:\n    c\n\ntest result: FAILED.\nerror: test failed, to rerun pass `x`\nerror: 2 targets failed:\n"
        );
        assert_eq!(failed_tests(&text), Some(vec!["a::b".to_owned(), "c".to_owned()]));
        assert!(failed_tests(&format!("{FAILED_OUTPUT}error: 1 target failed:\n    `-p x`\n")).is_some());
    }

    #[test]
    fn incomplete_run_is_not_retried() {
        assert_eq!(failed_tests(FAILED_OUTPUT), None, "cargo was stopped");
        let crashed =
            format!("{FAILED_OUTPUT}error: test failed, to rerun pass `--test crashed`\nerror: 2 targets failed:\n");
        assert_eq!(failed_tests(&crashed), None, "a binary was killed by a signal");
        let broken = format!("{FAILED_OUTPUT}error: could not compile `x`\nerror: 1 target failed:\n");
        assert_eq!(failed_tests(&broken), None, "a binary is missing");
    }

    fn check(name: &str) -> Check {
        let checks = checks::checks(Tier::Long, &[]).unwrap();
        checks.into_iter().find(|check| check.name == name).unwrap_or_else(|| panic!("no check is named {name}"))
    }

    /// Cargo's output when the test `a::b` fails and has printed `output`.
    fn failure(output: &str) -> String {
        format!(
            "test a::b ... FAILED\n\nfailures:\n\n---- a::b stdout ----\n{output}\n\nfailures:\n    a::b\n\n\
             test result: FAILED. 1 passed; 1 failed\n\nerror: test failed, to rerun pass `--test cluster`\n\
             error: 1 target failed:\n"
        )
    }

    const TIMEOUT: &str = "thread 'a::b' (7) panicked at tests/a.rs:1:1:\n[timeout] the broker does not start";

    #[test]
    fn only_the_timed_out_test_is_retried() {
        let retry = retry_check(&check("integration"), &failure(TIMEOUT)).unwrap();
        assert!(retry.command.ends_with(&["--exact".to_owned(), "a::b".to_owned()]));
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
            assert!(retry_check(&check("integration"), &failure(&output)).is_none(), "{output}");
        }
    }

    #[test]
    fn only_listed_suites_are_retried_and_not_after_a_panic() {
        let failed = "RESULT passed=3 failed=1 skipped=0\n";
        assert!(retry_check(&check("clients/dapr"), failed).is_some());
        assert!(retry_check(&check("clients/streams"), failed).is_none());
        let panicked = format!("{failed}12:thread 'main' panicked at broker/src/run.rs:3:3:\n");
        assert!(retry_check(&check("clients/dapr"), &panicked).is_none());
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
