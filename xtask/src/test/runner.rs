//! Runs one check with a timeout, logs its output and parses its test counts.

use super::checks::{BUILD, Check, Lane};
use super::summary::{CheckResult, Counts, Verdict};
use crate::paths;
use crate::process::{is_installed, remove_package_variables, wait};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub(super) fn run(check: &Check) -> CheckResult {
    if let Some(missing) = check.needs.iter().find(|program| !is_installed(program)) {
        return CheckResult::missing(&check.name, missing);
    }
    let log = paths::target().join("test-logs").join(format!("{}.log", check.name.replace('/', "-")));
    let started = Instant::now();
    let exit_status = spawn(check, &log).and_then(|child| wait(child, check.timeout));
    let text = fs::read(&log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    let counts = counts(&text);
    let elapsed = started.elapsed();
    let (verdict, remark) = match exit_status {
        Ok(Some(status)) if status.success() && counts.failed == 0 => {
            (Verdict::Passed, over_budget(elapsed, check.budget))
        }
        Ok(Some(status)) => (Verdict::Failed, status.to_string()),
        Ok(None) => (Verdict::Killed, format!("timed out after {} s", check.timeout.as_secs())),
        Err(reason) => (Verdict::Failed, reason),
    };
    CheckResult {
        name: check.name.clone(),
        verdict,
        counts: counts.at_least_one(verdict == Verdict::Passed),
        binary_times: binary_times(&text),
        skip_reasons: skipped_tests(&text).into_values().map(str::to_owned).collect(),
        elapsed,
        remark,
        log: Some(log),
        reproduce_command: reproduce_command(check),
    }
}

fn spawn(check: &Check, log: &Path) -> Result<Child, String> {
    let out = File::create(log).map_err(|e| format!("{}: {e}", log.display()))?;
    let err = out.try_clone().map_err(|e| format!("{}: {e}", log.display()))?;
    let args_with_program: Vec<&str> = check.command.iter().map(String::as_str).collect();
    let (program, args) = match &args_with_program[..] {
        // Re-execute this binary directly, because Cargo would block on the build lock.
        ["cargo", "xtask", args @ ..] => (current_exe()?, args),
        [program, args @ ..] => (PathBuf::from(program), args),
        [] => return Err("an empty command".to_owned()),
    };
    let mut command = Command::new(&program);
    if check.lane == Lane::LowPriority {
        command = Command::new("nice");
        // The client suites wait for the build, so it goes before the others.
        command.args(["-n", if check.name == BUILD { "14" } else { "19" }]).arg(&program);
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

/// Parses each test binary's duration from Cargo's `Running tests/a.rs (…)` and `…; finished in 1.20s` lines.
fn binary_times(text: &str) -> Vec<(String, Duration)> {
    let mut binary_times = Vec::new();
    let mut binary = None;
    for line in text.lines() {
        if let Some(running) = line.trim_start().strip_prefix("Running ") {
            // The name in `(target/debug/deps/broker-0123456789abcdef)` distinguishes packages, which all print
            // `unittests src/lib.rs`.
            let program = running.rsplit('/').next().and_then(|file| file.rsplit_once('-')).map(|(name, _)| name);
            binary = program.map(|program| format!("{program} {}", running.split(" (").next().unwrap_or_default()));
        } else if let Some((_, time)) = line.rsplit_once("; finished in ")
            && let Some(name) = binary.take()
            && let Ok(seconds) = time.trim_end_matches('s').parse()
        {
            binary_times.push((name, Duration::from_secs_f64(seconds)));
        }
    }
    binary_times
}

/// Parses the test counts printed by Cargo's test harness and by the client suites.
fn counts(text: &str) -> Counts {
    let mut sum = Counts::default();
    for line in text.lines() {
        if let Some(result) = line.trim_start().strip_prefix("test result: ") {
            sum.passed += number_before(result, " passed");
            sum.failed += number_before(result, " failed");
            sum.skipped += number_before(result, " ignored");
        } else if let Some(result) = line.strip_prefix("RESULT ") {
            sum.passed += number_after(result, "passed=");
            sum.failed += number_after(result, "failed=");
            sum.skipped += number_after(result, "skipped=");
        }
    }
    let returned_early = (skipped_tests(text).len() as u64).min(sum.passed);
    Counts { passed: sum.passed - returned_early, skipped: sum.skipped + returned_early, ..sum }
}

/// The tests that reported a missing prerequisite (`tests/support/src/skips.rs`), each with the details.
fn skipped_tests(text: &str) -> BTreeMap<&str, &str> {
    text.lines().filter_map(|line| line.strip_prefix("SKIPPED ")?.split_once(": ")).collect()
}

fn number_before(line: &str, word: &str) -> u64 {
    let head = line.split(word).next().unwrap_or_default();
    head.rsplit(' ').next().and_then(|number| number.parse().ok()).unwrap_or(0)
}

fn number_after(line: &str, word: &str) -> u64 {
    let mut fields = line.split_whitespace();
    fields.find_map(|pair| pair.strip_prefix(word)).and_then(|number| number.parse().ok()).unwrap_or(0)
}

fn reproduce_command(check: &Check) -> String {
    if check.is_client() {
        return format!("cargo xtask test {}", check.name);
    }
    let quoted = check.command.iter().map(|word| if word.contains('*') { format!("'{word}'") } else { word.clone() });
    quoted.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_are_summed_over_cargo_and_suite_result_lines() {
        let text = "test result: ok. 12 passed; 0 failed; 3 ignored; 0 measured; 0 filtered out\n\
                    noise\nRESULT passed=40 failed=2 skipped=1\n";
        assert_eq!(counts(text), Counts { passed: 52, flaky: 0, failed: 2, skipped: 4 });
    }

    #[test]
    fn test_that_returns_early_is_counted_as_skipped() {
        let text = "\nSKIPPED a::b: no strace\n\nSKIPPED a::b: no strace\ntest a::b ... ok\n\
                    test result: ok. 3 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out\n";
        assert_eq!(counts(text), Counts { passed: 2, flaky: 0, failed: 0, skipped: 2 });
    }

    #[test]
    fn duration_of_each_test_binary_is_parsed() {
        let text = "     Running unittests src/lib.rs (target/debug/deps/broker-0123)\n\
                    test result: ok. 1 passed; 0 filtered out; finished in 1.50s\n\
                    Running tests/cli.rs (target/debug/deps/cli-4567)\nerror: it crashed\n";
        assert_eq!(binary_times(text), [("broker unittests src/lib.rs".to_owned(), Duration::from_millis(1500))]);
    }
}
