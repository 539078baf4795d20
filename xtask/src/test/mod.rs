//! `cargo xtask test`: runs all checks required for a change.
//!
//! Compilation runs first, in parallel with checks that only download or wait. Timing-sensitive checks then run alone.
//! The remaining tests and the client suites, which use the image's binary, run two at a time.
//!
//! Output goes to `target/test-logs`. The terminal shows one line per check, a summary with the slowest items, and the
//! log tail and reproduction command of each failure. Timeouts and listed third-party suites get one retry
//! (`retry.rs`). Slow checks run only with `--long` (`checks.rs` gives the reasons).

mod checks;
mod retry;
mod runner;
mod summary;

use crate::paths;
use checks::{Check, Lane, Tier};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Instant;
use summary::{CheckResult, Verdict};

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let mut tier = Tier::Standard;
    let mut list = false;
    let mut wanted = Vec::new();
    for arg in args {
        match arg.as_str() {
            "--quick" => tier = Tier::Quick,
            "--long" => tier = Tier::Long,
            "--list" => list = true,
            flag if flag.starts_with('-') => return Err(format!("test: unknown flag {flag}")),
            name => wanted.push(name.to_owned()),
        }
    }
    if list {
        print_list(&checks::checks(Tier::Long, &wanted)?);
        return Ok(());
    }
    let checks = checks::checks(tier, &wanted)?;
    if checks.is_empty() {
        return Err(format!("test: no check name starts with {}", wanted.join(" or ")));
    }
    let logs = paths::target().join("test-logs");
    std::fs::create_dir_all(&logs).map_err(|e| format!("{}: {e}", logs.display()))?;

    let started = Instant::now();
    let in_lane = |lane: Lane| -> Vec<&Check> { checks.iter().filter(|check| check.lane == lane).collect() };
    let mut results = run_concurrently([in_lane(Lane::Compile), in_lane(Lane::Background)]);
    results.extend(in_lane(Lane::Exclusive).into_iter().map(run_one));
    results.extend(run_shared(in_lane(Lane::Shared), in_lane(Lane::Client), &results));
    retry::run(&checks, &mut results);
    summary::print(&results, started.elapsed())
}

fn print_list(checks: &[Check]) {
    for check in checks {
        match &check.long_only_reason {
            Some(reason) => println!("{:<28} --long: {reason}", check.name),
            None => println!("{}", check.name),
        }
    }
}

/// Runs several lists of checks (lanes) concurrently. The checks within one list run sequentially.
fn run_concurrently<const N: usize>(lanes: [Vec<&Check>; N]) -> Vec<CheckResult> {
    std::thread::scope(|scope| {
        let lanes = lanes.map(|lane| scope.spawn(|| lane.into_iter().map(run_one).collect::<Vec<_>>()));
        lanes.into_iter().flat_map(|lane| lane.join().unwrap_or_default()).collect()
    })
}

/// Runs the `shared` checks in order, alongside one client test suite at a time. Once they are done, runs two client
/// suites at a time. More concurrency causes timeouts on a small machine.
fn run_shared(shared: Vec<&Check>, clients: Vec<&Check>, before: &[CheckResult]) -> Vec<CheckResult> {
    let (mut results, mut waiting) = (Vec::new(), VecDeque::from(clients));
    if let Some(build) = before
        .iter()
        .find(|result| result.name == checks::BUILD && matches!(result.verdict, Verdict::Failed | Verdict::Killed))
    {
        let reason = format!("{} failed", build.name);
        results.extend(waiting.drain(..).map(|check| CheckResult::skipped(&check.name, &reason)));
    }
    let queue = Mutex::new(waiting);
    let next = || queue.lock().ok().and_then(|mut queue| queue.pop_front());
    let run_queued = || std::iter::from_fn(next).map(run_one);
    std::thread::scope(|scope| {
        let lanes = [
            scope.spawn(|| shared.into_iter().map(run_one).chain(run_queued()).collect::<Vec<_>>()),
            scope.spawn(|| run_queued().collect()),
        ];
        results.extend(lanes.into_iter().flat_map(|lane| lane.join().unwrap_or_default()));
    });
    results
}

fn run_one(check: &Check) -> CheckResult {
    let result = runner::run(check);
    summary::print_line(&result);
    result
}
