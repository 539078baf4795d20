//! `cargo xtask test`: runs the checks. The default run needs only Rust, a C compiler and git, and CI adds `--full`.
//!
//! The tests are compiled first, in parallel with checks that only download or wait. The integration tests and the
//! client suites then run side by side, while the shipped build and the simulation use the CPU time that they leave.
//! Timing-sensitive checks run last, alone.
//!
//! Output goes to `target/test-logs`. The terminal shows one line per check, a summary with the slowest items, and the
//! log tail and reproduction command of each failure. Timeouts and listed third-party suites get one retry
//! (`retry.rs`). `checks.rs` says which checks need `--full` or `--long`, and why.

mod changed;
mod checks;
mod machine;
mod retry;
mod runner;
pub(crate) mod rust_tests;
mod summary;

use crate::paths;
use crate::process::is_installed;
use checks::{Check, Lane, Tier};
use std::collections::VecDeque;
use std::panic::resume_unwind;
use std::sync::{Mutex, OnceLock};
use std::thread::ScopedJoinHandle;
use std::time::Instant;
use summary::CheckResult;

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let mut tier = Tier::Standard;
    let mut list = false;
    let mut changed_since = None;
    let mut wanted = Vec::new();
    for arg in args {
        match arg.as_str() {
            "--quick" => tier = Tier::Quick,
            "--full" => tier = tier.max(Tier::Full),
            "--long" => tier = Tier::Long,
            "--list" => list = true,
            "--changed" => changed_since = Some("HEAD"),
            flag if flag.starts_with("--changed=") => changed_since = flag.strip_prefix("--changed="),
            flag if flag.starts_with('-') => return Err(format!("test: unknown flag {flag}")),
            name => wanted.push(name.to_owned()),
        }
    }
    let mut checks = match changed_since {
        Some(_) if tier != Tier::Standard || !wanted.is_empty() => {
            return Err("test: --changed selects the checks by itself".to_owned());
        }
        Some(base) => without_missing_tools(changed::checks(base)?),
        None => checks::checks(if list { Tier::Long } else { tier }, &wanted)?,
    };
    if list {
        print_list(&checks);
        return Ok(());
    }
    if checks.is_empty() {
        return Err(format!("test: no check name starts with {}", wanted.join(" or ")));
    }
    let mut variables = machine::variables()?;
    if changed_since.is_none() {
        // `tests/support/src/skips.rs` reads this.
        variables.push(("OTTLA_TEST_RUN".to_owned(), if tier >= Tier::Full { "full" } else { "default" }.to_owned()));
    }
    checks.iter_mut().for_each(|check| check.env.extend(variables.clone()));
    if machine::is_first_build()? {
        checks::lint_while_compiling(&mut checks);
    }
    let logs = paths::test_logs();
    std::fs::create_dir_all(&logs).map_err(|e| format!("{}: {e}", logs.display()))?;

    let started = Instant::now();
    let in_lane = |lane: Lane| -> Vec<&Check> { checks.iter().filter(|check| check.lane == lane).collect() };
    let mut results = run_concurrently([in_lane(Lane::Compile), in_lane(Lane::Background)]);
    results.extend(run_shared(in_lane(Lane::Shared), in_lane(Lane::Client), in_lane(Lane::LowPriority)));
    results.extend(in_lane(Lane::Exclusive).into_iter().map(run_one));
    retry::run(&checks, &mut results);
    let outcome = summary::print(&results, started.elapsed());
    if tier == Tier::Standard && wanted.is_empty() && changed_since.is_none() {
        println!(
            "\n--full adds other languages' clients, Apache Kafka, injected system faults, the shipped binary and the image."
        );
    }
    outcome
}

fn without_missing_tools(mut checks: Vec<Check>) -> Vec<Check> {
    checks.retain(|check| {
        let missing = check.needs.iter().find(|program| !is_installed(program));
        missing.inspect(|program| println!("{:<28} left out, because {program} is not installed", check.name)).is_none()
    });
    checks
}

fn print_list(checks: &[Check]) {
    let mut checks: Vec<&Check> = checks.iter().collect();
    checks.sort_by_key(|check| check.tier);
    for Check { name, tier, reason, .. } in checks {
        match tier {
            Tier::Quick => println!("{name:<30} default, and --quick"),
            Tier::Standard => println!("{name:<30} default"),
            Tier::Full => println!("{name:<30} --full: {reason}"),
            Tier::Long => println!("{name:<30} --long: {reason}"),
        }
    }
}

fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| resume_unwind(panic))
}

/// Runs several lists of checks (lanes) concurrently. The checks within one list run sequentially.
fn run_concurrently<const N: usize>(lanes: [Vec<&Check>; N]) -> Vec<CheckResult> {
    std::thread::scope(|scope| {
        let lanes = lanes.map(|lane| scope.spawn(|| lane.into_iter().map(run_one).collect::<Vec<_>>()));
        lanes.into_iter().flat_map(join).collect()
    })
}

/// Runs the `shared` checks and the client suites, at most two at a time, because more cause timeouts on a small
/// machine. The build that the client suites need runs alongside the `shared` checks. The other `low_priority` checks follow
/// those, so that they use the core that the build's last step leaves idle.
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
            build_failed.get_or_init(|| results.iter().any(CheckResult::is_failure));
            results
        });
        let first_clients = scope.spawn(|| run_clients().collect());
        let mut results: Vec<CheckResult> = shared.into_iter().map(run_one).collect();
        let computed = scope.spawn(|| low_priority.into_iter().map(run_one).collect());
        let lanes = [built, computed, first_clients, scope.spawn(|| run_clients().collect())];
        results.extend(lanes.into_iter().flat_map(join));
        results
    })
}

fn run_one(check: &Check) -> CheckResult {
    let result = runner::run(check);
    summary::print_line(&result);
    result
}
