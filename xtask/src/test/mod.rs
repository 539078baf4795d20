//! `cargo xtask test`: runs the checks. The default run needs only Rust, a C compiler and git, and CI adds `--full`.
//!
//! The tests are compiled first, in parallel with the shipped build and with checks that only download or wait. The
//! integration tests and the client suites then run side by side, while the simulations use the CPU time that they leave.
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
    let mut results = run_lanes(&checks);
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

/// Runs each lane's checks in order. At most two of the shared checks and client suites run at a time, because more cause
/// timeouts on a small machine.
fn run_lanes(checks: &[Check]) -> Vec<CheckResult> {
    let in_lane = |lane: Lane| checks.iter().filter(move |check| check.lane == lane);
    let run_lane = |lane: Lane| in_lane(lane).map(run_one).collect::<Vec<_>>();
    let (clients, has_broker) = (Mutex::new(in_lane(Lane::Client)), OnceLock::new());
    let run_clients = || {
        let run = |check: &Check| match has_broker.wait() {
            true => run_one(check),
            false => CheckResult::skipped(&check.name, &format!("{} failed", checks::BUILD)),
        };
        std::iter::from_fn(|| clients.lock().ok()?.next()).map(run).collect::<Vec<_>>()
    };
    let is_failed_build = |result: &CheckResult| result.name == checks::BUILD && result.is_failure();
    let mut results = std::thread::scope(|scope| {
        let shipped = scope.spawn(|| run_lane(Lane::ShippedBuild));
        let background = scope.spawn(|| run_lane(Lane::Background));
        let mut results = run_lane(Lane::Compile);
        results.extend(join(background));
        let (has_failed, has_broker) = (results.iter().any(is_failed_build), &has_broker);
        let first_clients = scope.spawn(move || {
            let mut results = join(shipped);
            has_broker.get_or_init(|| !has_failed && !results.iter().any(is_failed_build));
            results.extend(run_clients());
            results
        });
        let computed = scope.spawn(|| run_lane(Lane::LowPriority));
        results.extend(run_lane(Lane::Shared));
        results.extend(run_clients());
        results.extend([first_clients, computed].into_iter().flat_map(join));
        results
    });
    results.extend(run_lane(Lane::Exclusive));
    results
}

fn run_one(check: &Check) -> CheckResult {
    let result = runner::run(check);
    summary::print_line(&result);
    result
}
