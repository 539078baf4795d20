//! `cargo xtask mutants simulated`: counts the seeds that the cluster simulation needs to find each known bug.
//!
//! An optimized build takes minutes, so one build has all mutants, and a variable selects one when it runs. Each seed first
//! runs with none, which is an ordinary campaign and shows the mutants that it reaches. It is then repeated with each of those
//! that is still at large. They cannot share a run, because each changes the schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use super::catalog::simulated::{MUTANTS, SimulatedMutant};
use super::worktree_copy::WorkTreeCopy;
use crate::{paths, process};

const USAGE: &str = "usage: cargo xtask mutants simulated [--seeds COUNT] [NAME...]";
const VARIABLE: &str = "SIMULATED_MUTANT";
const REACHED: &str = "mutant reached: ";
const DEFAULT_SEED_COUNT: u64 = 500;

pub(super) fn run(args: &[String]) -> Result<(), String> {
    let (seed_count, names) = match args {
        [flag, count, names @ ..] if flag == "--seeds" => (count.parse().map_err(|_| USAGE)?, names),
        names => (DEFAULT_SEED_COUNT, names),
    };
    let is_wanted =
        |mutant: &&SimulatedMutant| names.is_empty() || names.iter().any(|name| mutant.name.starts_with(name));
    let selected: Vec<_> = MUTANTS.iter().filter(is_wanted).map(|mutant| mutant.name).collect();
    if selected.is_empty() {
        return Err(USAGE.to_owned());
    }
    let scratch = paths::target().join("mutants/simulated");
    build(&scratch)?;
    let remaining = Mutex::new(selected.iter().map(|name| (*name, 0)).collect());
    let search = Search {
        program: scratch.join("build/fast/simulation"),
        next_seed: AtomicU64::new(0),
        has_failed: AtomicBool::new(false),
        remaining,
    };
    std::thread::scope(|scope| {
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(|| search.work(seed_count))).collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect("no worker panics"))
    })?;
    let remaining = search.remaining.into_inner().expect("no worker panics");
    for (name, reached) in &remaining {
        println!("{name:<36} SURVIVED {seed_count} seeds, of which {reached} reached it");
    }
    if search.has_failed.into_inner() {
        Err("mutants: the simulation fails without a mutant".to_owned())
    } else if remaining.is_empty() {
        Ok(())
    } else {
        Err(format!("mutants: {} of {} are not caught", remaining.len(), selected.len()))
    }
}

fn build(scratch: &Path) -> Result<(), String> {
    let mutate = |file: &str, content: Vec<u8>| {
        MUTANTS.iter().filter(|mutant| mutant.file == file).fold(content, |content, mutant| {
            let name = mutant.name;
            let is_selected = format!(
                "std::convert::identity({{ static IS_SELECTED: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| \
                 std::env::var({VARIABLE:?}).is_ok_and(|name| {{ eprintln!(\"{REACHED}{name}\"); name == {name:?} }})); \
                 *IS_SELECTED }})"
            );
            String::from_utf8_lossy(&content)
                .replacen(mutant.find, &mutant.replace.replace("MUTATED", &is_selected), 1)
                .into_bytes()
        })
    };
    let tree = WorkTreeCopy::copy_with(&paths::root(), &scratch.join("tree"), mutate)?;
    let mut cargo = process::cargo();
    cargo.args(["build", "--locked", "--profile", "fast", "--package", "simulation"]);
    match cargo.current_dir(tree.root()).env("CARGO_TARGET_DIR", scratch.join("build")).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("mutants: the simulation does not compile with its mutants".to_owned()),
        Err(error) => Err(format!("cargo: {error}")),
    }
}

struct Search {
    program: PathBuf,
    next_seed: AtomicU64,
    /// Whether a seed has failed without a mutant.
    has_failed: AtomicBool,
    /// The mutants that are still at large, and how many seeds have reached each.
    remaining: Mutex<BTreeMap<&'static str, u64>>,
}

struct Outcome {
    failure: Option<String>,
    reached: BTreeSet<String>,
}

impl Search {
    fn work(&self, seed_count: u64) -> Result<(), String> {
        let remaining = || self.remaining.lock().expect("no worker panics");
        loop {
            let seed = self.next_seed.fetch_add(1, Ordering::Relaxed);
            if seed >= seed_count || remaining().is_empty() {
                return Ok(());
            }
            let Outcome { failure, reached } = self.run("", seed)?;
            if let Some(reason) = failure {
                println!("seed {seed} fails without a mutant: {reason:.200}");
                self.has_failed.store(true, Ordering::Relaxed);
                continue;
            }
            for name in reached.iter().map(String::as_str) {
                let is_at_large = remaining().get_mut(name).map(|count| *count += 1).is_some();
                if is_at_large
                    && let Some(reason) = self.run(name, seed)?.failure
                    && let Some(count) = remaining().remove(name)
                {
                    println!("{name:<36} {:>4} seeds, of which {count} reached it: {reason:.160}", seed + 1);
                }
            }
        }
    }

    fn run(&self, name: &str, seed: u64) -> Result<Outcome, String> {
        let mut command = Command::new(&self.program);
        command.args(["--seed", &seed.to_string(), "--quiet"]).env(VARIABLE, name);
        let output =
            command.stderr(Stdio::inherit()).output().map_err(|e| format!("{}: {e}", self.program.display()))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let Some(result) = text.lines().find_map(|line| line.strip_prefix(&format!("seed {seed} "))) else {
            return Err(format!("the simulation ended with {}", output.status));
        };
        let reached = text.lines().filter_map(|line| line.strip_prefix(REACHED)).map(str::to_owned).collect();
        Ok(Outcome { failure: (!output.status.success()).then(|| result.to_owned()), reached })
    }
}
