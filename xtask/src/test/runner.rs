//! Runs one check with a timeout, logs its output and collects its results.

use super::checks::{Check, Lane};
use super::rust_tests::{self, TestCase};
use super::summary::{CheckResult, Counts, Verdict};
use crate::paths;
use crate::process::{is_installed, remove_package_variables, wait};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The start of the line in which a script reports its counts.
const RESULT: &str = "RESULT ";

pub(super) fn run(check: &Check) -> CheckResult {
    if let Some(missing) = check.needs.iter().find(|program| !is_installed(program)) {
        return CheckResult::missing(&check.name, missing);
    }
    let log = paths::test_logs().join(format!("{}.log", check.name.replace('/', "-")));
    let _ = fs::remove_file(rust_tests::report_path(&check.name));
    let started = Instant::now();
    let exit_status = spawn(check, &log).and_then(|child| wait(child, check.timeout));
    let elapsed = started.elapsed();
    let text = fs::read(&log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    let report = if check.runs_rust_tests() { rust_tests::read_report(&check.name) } else { Ok(Vec::new()) };
    let tests = report.as_deref().unwrap_or_default();
    let counts = counts(&text, tests);
    let (verdict, remark) = match (exit_status, &report) {
        (Ok(Some(status)), _) if !status.success() || counts.failed > 0 => (Verdict::Failed, status.to_string()),
        (Ok(None), _) => (Verdict::Killed, format!("timed out after {} s", check.timeout.as_secs())),
        (Err(ref reason), _) | (_, &Err(ref reason)) => (Verdict::Failed, reason.clone()),
        _ => (Verdict::Passed, over_budget(elapsed, check.budget)),
    };
    CheckResult {
        name: check.name.clone(),
        verdict,
        counts: counts.at_least_one(verdict == Verdict::Passed),
        skip_reasons: skipped_tests(&text, tests).into_values().map(str::to_owned).collect(),
        tests: report.unwrap_or_default(),
        elapsed,
        remark,
        log: Some(log),
        reproduce_command: reproduce_command(check),
    }
}

fn spawn(check: &Check, log: &Path) -> Result<Child, String> {
    let out = File::create(log).map_err(|e| format!("{}: {e}", log.display()))?;
    let err = out.try_clone().map_err(|e| format!("{}: {e}", log.display()))?;
    let mut words: Vec<PathBuf> = check.command.iter().map(PathBuf::from).collect();
    // Re-execute this binary directly, because Cargo would block on the build lock.
    if let Some(at) = check.command.windows(2).position(|pair| pair == ["cargo", "xtask"]) {
        words.splice(at..at + 2, [current_exe()?]);
    }
    let (program, args) = words.split_first().ok_or("an empty command")?;
    let mut command = Command::new(program);
    if matches!(check.lane, Lane::ShippedBuild | Lane::LowPriority) {
        command = Command::new("nice");
        command.args(["-n", if check.lane == Lane::ShippedBuild { "5" } else { "19" }]).arg(program);
    }
    command.args(args).envs(check.env.iter().map(|(key, value)| (key, value))).current_dir(paths::root());
    // Do not pass the C build flags that Cargo sets for this workspace on to scripts.
    command.env_remove("MAKEFLAGS").env_remove("CFLAGS");
    remove_package_variables(&mut command);
    command.stdin(Stdio::null()).stdout(out).stderr(err);
    command.spawn().map_err(|e| format!("{}: {e}", program.display()))
}

/// Returns the path of this executable, even if Cargo has since replaced the file.
fn current_exe() -> Result<PathBuf, String> {
    let path = std::env::current_exe().map_err(|e| e.to_string())?;
    let original_path = path.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
    Ok(original_path.map_or_else(|| path.clone(), PathBuf::from))
}

fn over_budget(elapsed: Duration, budget: Duration) -> String {
    if elapsed <= budget { String::new() } else { format!("over its budget of {} s", budget.as_secs()) }
}

/// Adds up the tests of a report, and the counts that scripts have printed.
fn counts(log: &str, tests: &[TestCase]) -> Counts {
    let failed = tests.iter().filter(|test| test.has_failed).count() as u64;
    let mut sum = Counts { passed: tests.len() as u64 - failed, failed, ..Counts::default() };
    for result in log.lines().filter_map(|line| line.strip_prefix(RESULT)) {
        sum.passed += number_after(result, "passed=");
        sum.failed += number_after(result, "failed=");
        sum.skipped += number_after(result, "skipped=");
    }
    let returned_early = skipped_tests(log, tests).len() as u64;
    Counts { passed: sum.passed.saturating_sub(returned_early), skipped: sum.skipped + returned_early, ..sum }
}

/// The tests that reported a missing prerequisite (`tests/support/src/skips.rs`), each with the details.
fn skipped_tests<'a>(log: &'a str, tests: &'a [TestCase]) -> BTreeMap<&'a str, &'a str> {
    let lines = tests.iter().flat_map(|test| test.output.lines()).chain(log.lines());
    lines.filter_map(|line| line.strip_prefix("SKIPPED ")?.split_once(": ")).collect()
}

fn number_after(line: &str, word: &str) -> u64 {
    let mut fields = line.split_whitespace();
    fields.find_map(|pair| pair.strip_prefix(word)).and_then(|number| number.parse().ok()).unwrap_or(0)
}

fn reproduce_command(check: &Check) -> String {
    if check.is_client() {
        return format!("cargo xtask test {}", check.name);
    }
    let quoted = check.command.iter().map(|word| if word.contains(' ') { format!("'{word}'") } else { word.clone() });
    quoted.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn test(has_failed: bool, output: &str) -> TestCase {
        let (binary, name) = ("ottla::system".to_owned(), "a::b".to_owned());
        TestCase { binary, name, has_failed, elapsed: Duration::ZERO, output: output.to_owned() }
    }

    #[test]
    fn counts_are_summed_over_tests_and_result_lines() {
        let found = counts("noise\nRESULT passed=40 failed=2 skipped=1\n", &[test(false, ""), test(true, "")]);
        assert_eq!(found, Counts { passed: 41, flaky: 0, failed: 3, skipped: 1 });
    }

    #[test]
    fn test_that_returns_early_is_counted_as_skipped() {
        let tests = [test(false, "\nSKIPPED a::b: no strace\n\nSKIPPED a::b: no strace\n"), test(false, "")];
        assert_eq!(counts("", &tests), Counts { passed: 1, flaky: 0, failed: 0, skipped: 1 });
    }
}
