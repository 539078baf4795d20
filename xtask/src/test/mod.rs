//! `cargo xtask test`: runs all checks required for a change.
//!
//! The tests are compiled first, in parallel with checks that only download or wait. The integration tests and the
//! client suites then run two at a time, while the release build and the simulation use the CPU time that they leave.
//! Timing-sensitive checks run last, alone.
//!
//! Output goes to `target/test-logs`. The terminal shows one line per check, a summary with the slowest items, and the
//! log tail and reproduction command of each failure. Timeouts and listed third-party suites get one retry
//! (`retry.rs`). Slow checks run only with `--long` (`checks.rs` gives the reasons).

mod changed;
mod checks;
mod nextest;
mod retry;
mod runner;
mod summary;

use crate::paths;
use checks::{Check, Lane, Tier};
use std::collections::VecDeque;
use std::panic::resume_unwind;
use std::sync::{Mutex, OnceLock};
use std::time::Instant;
use summary::{CheckResult, Verdict};

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let mut tier = Tier::Standard;
    let mut list = false;
    let mut changed_since = None;
    let mut wanted = Vec::new();
    for arg in args {
        match arg.as_str() {
            "--quick" => tier = Tier::Quick,
            "--long" => tier = Tier::Long,
            "--list" => list = true,
            "--changed" => changed_since = Some("HEAD"),
            flag if flag.starts_with("--changed=") => changed_since = flag.strip_prefix("--changed="),
            flag if flag.starts_with('-') => return Err(format!("test: unknown flag {flag}")),
            name => wanted.push(name.to_owned()),
        }
    }
    let checks = match changed_since {
        Some(_) if tier != Tier::Standard || !wanted.is_empty() => {
            return Err("test: --changed selects the checks by itself".to_owned());
        }
        Some(base) => changed::checks(base)?,
        None => checks::checks(if list { Tier::Long } else { tier }, &wanted)?,
    };
    if list {
        print_list(&checks);
        return Ok(());
    }
    if checks.is_empty() {
        return Err(format!("test: no check name starts with {}", wanted.join(" or ")));
    }
    let logs = paths::target().join("test-logs");
    std::fs::create_dir_all(&logs).map_err(|e| format!("{}: {e}", logs.display()))?;

    let started = Instant::now();
    let in_lane = |lane: Lane| -> Vec<&Check> { checks.iter().filter(|check| check.lane == lane).collect() };
    let mut results = run_concurrently([in_lane(Lane::Compile), in_lane(Lane::Background)]);
    results.extend(run_shared(in_lane(Lane::Shared), in_lane(Lane::Client), in_lane(Lane::LowPriority)));
    results.extend(in_lane(Lane::Exclusive).into_iter().map(run_one));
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
        lanes.into_iter().flat_map(|lane| lane.join().unwrap_or_else(|panic| resume_unwind(panic))).collect()
    })
}

/// Runs the `shared` checks and the client suites, at most two at a time, because more cause timeouts on a small
/// machine. The build that the client suites need runs alongside the `shared` checks. The other `low_priority` checks
/// start after those, and so use the core that the build's last crate leaves idle.
fn run_shared(shared: Vec<&Check>, clients: Vec<&Check>, low_priority: Vec<&Check>) -> Vec<CheckResult> {
    let (build, low_priority): (Vec<_>, Vec<_>) =
        low_priority.into_iter().partition(|check| check.name == checks::BUILD);
    let build_failed = OnceLock::new();
    let queue = Mutex::new(VecDeque::from(clients));
    let next = || queue.lock().ok().and_then(|mut queue| queue.pop_front());
    let run_clients = || {
        std::iter::from_fn(next).map(|check| match build_failed.wait() {
            true => CheckResult::skipped(&check.name, &format!("{} failed", checks::BUILD)),
            false => run_one(check),
        })
    };
    std::thread::scope(|scope| {
        let built = scope.spawn(|| {
            let results: Vec<CheckResult> = build.into_iter().map(run_one).collect();
            let has_failed = |result: &CheckResult| matches!(result.verdict, Verdict::Failed | Verdict::Killed);
            build_failed.get_or_init(|| results.iter().any(has_failed));
            results
        });
        let first_clients = scope.spawn(|| run_clients().collect());
        let mut results: Vec<CheckResult> = shared.into_iter().map(run_one).collect();
        let lanes = [built, first_clients, scope.spawn(|| run_clients().collect())];
        results.extend(low_priority.into_iter().map(run_one));
        results.extend(lanes.into_iter().flat_map(|lane| lane.join().unwrap_or_else(|panic| resume_unwind(panic))));
        results
    })
}

fn run_one(check: &Check) -> CheckResult {
    let result = runner::run(check);
    summary::print_line(&result);
    result
}
