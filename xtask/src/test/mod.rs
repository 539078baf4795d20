//! `cargo xtask test`: everything that decides whether a change is good, in one command.
//!
//! First what compiles, with what only downloads and waits beside it; then what measures, alone; then, two at a time, the
//! other tests and the suites of real clients against the program of the image. The output of each goes to
//! `target/test-logs`; the screen shows one line a check, a table at the end with the slowest things, and for each
//! failure the tail of its log with the line that reproduces it. Timeouts and listed third-party suites get one
//! retry (`second_try.rs`). What takes too long for each run is left to `--long` (`plan.rs` says why).

mod plan;
pub(crate) mod process;
mod second_try;
mod summary;

use crate::paths;
use plan::{Check, Lane, Length};
use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Instant;
use summary::{Finished, Verdict};

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let mut length = Length::Ordinary;
    let mut list = false;
    let mut wanted = Vec::new();
    for arg in args {
        match arg.as_str() {
            "--quick" => length = Length::Quick,
            "--long" => length = Length::Long,
            "--list" => list = true,
            flag if flag.starts_with('-') => return Err(format!("test: unknown flag {flag}")),
            name => wanted.push(name.to_owned()),
        }
    }
    if list {
        print_list(&plan::checks(Length::Long, &wanted)?);
        return Ok(());
    }
    let checks = plan::checks(length, &wanted)?;
    if checks.is_empty() {
        return Err(format!("test: nothing is called {}", wanted.join(" or ")));
    }
    let logs = paths::target().join("test-logs");
    std::fs::create_dir_all(&logs).map_err(|e| format!("{}: {e}", logs.display()))?;

    let begun = Instant::now();
    let in_lane = |lane: Lane| -> Vec<&Check> { checks.iter().filter(|check| check.lane == lane).collect() };
    let mut finished = side_by_side([in_lane(Lane::Compile), in_lane(Lane::Beside)]);
    finished.extend(in_lane(Lane::Alone).into_iter().map(run_one));
    finished.extend(run_shared(in_lane(Lane::Shared), in_lane(Lane::Client), &finished));
    second_try::run(&checks, &mut finished);
    summary::print(&finished, begun.elapsed())
}

fn print_list(checks: &[Check]) {
    for check in checks {
        match &check.reason {
            Some(reason) => println!("{:<28} --long: {reason}", check.name),
            None => println!("{}", check.name),
        }
    }
}

/// Each row in its order, all rows at the same time.
fn side_by_side<const N: usize>(rows: [Vec<&Check>; N]) -> Vec<Finished> {
    std::thread::scope(|scope| {
        let rows = rows.map(|row| scope.spawn(|| row.into_iter().map(run_one).collect::<Vec<_>>()));
        rows.into_iter().flat_map(|row| row.join().unwrap_or_default()).collect()
    })
}

/// The shared checks in their order with the client suites beside them, one at a time and then two; more of them slow each
/// other into their time-outs on a small machine.
fn run_shared(shared: Vec<&Check>, clients: Vec<&Check>, before: &[Finished]) -> Vec<Finished> {
    let (mut finished, mut waiting) = (Vec::new(), VecDeque::from(clients));
    if let Some(build) =
        before.iter().find(|done| done.name == plan::BUILD && matches!(done.verdict, Verdict::Failed | Verdict::Killed))
    {
        let reason = format!("{} failed", build.name);
        finished.extend(waiting.drain(..).map(|check| Finished::skipped(&check.name, &reason)));
    }
    let queue = Mutex::new(waiting);
    let next = || queue.lock().ok().and_then(|mut queue| queue.pop_front());
    let rest = || std::iter::from_fn(next).map(run_one);
    std::thread::scope(|scope| {
        let lanes = [
            scope.spawn(|| shared.into_iter().map(run_one).chain(rest()).collect::<Vec<_>>()),
            scope.spawn(|| rest().collect()),
        ];
        finished.extend(lanes.into_iter().flat_map(|lane| lane.join().unwrap_or_default()));
    });
    finished
}

fn run_one(check: &Check) -> Finished {
    let finished = process::run(check);
    summary::print_line(&finished);
    finished
}
