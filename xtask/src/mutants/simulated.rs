//! `cargo xtask mutants simulated`: counts the seeds that the cluster simulation needs to find each known bug.
//!
//! An optimized build takes minutes, so one build has all mutants, and a variable selects some when it runs. A seed takes
//! seconds, so each runs once with all mutants that are still at large, and a failure is then narrowed down to one.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::catalog::simulated::{MUTANTS, SimulatedMutant};
use super::worktree_copy::WorkTreeCopy;
use crate::{paths, process};

const USAGE: &str = "usage: cargo xtask mutants simulated [--seeds COUNT] [NAME...]";
const VARIABLE: &str = "SIMULATED_MUTANT";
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
    let search = Search { program: scratch.join("build/fast/simulation") };
    let (mut remaining, mut next_seed) = (selected.clone(), 0);
    while !remaining.is_empty()
        && let Some((seed, reason)) = search.first_failure(&remaining, next_seed..seed_count)?
    {
        match search.find_culprit(&remaining, seed)? {
            Some((name, reason)) => {
                println!("{name:<36} {:>4} seeds  {reason:.160}", seed + 1);
                remaining.retain(|other| *other != name);
                // The same seed may catch another mutant.
                next_seed = seed;
            }
            None => {
                println!("seed {seed} fails, without a mutant or only with several: {reason:.160}");
                next_seed = seed + 1;
            }
        }
    }
    remaining.iter().for_each(|name| println!("{name:<36} SURVIVED {seed_count} seeds"));
    if remaining.is_empty() {
        Ok(())
    } else {
        Err(format!("mutants: {} of {} are not caught", remaining.len(), selected.len()))
    }
}

fn build(scratch: &Path) -> Result<(), String> {
    let mutate = |file: &str, content: Vec<u8>| {
        MUTANTS.iter().filter(|mutant| mutant.file == file).fold(content, |content, mutant| {
            let is_selected = format!(
                "std::env::var({VARIABLE:?}).is_ok_and(|all| all.split(',').any(|name| name == {:?}))",
                mutant.name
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
}

impl Search {
    /// Returns one of `names` with which alone `seed` fails, and why. It has failed with all of them.
    fn find_culprit<'a>(&self, names: &[&'a str], seed: u64) -> Result<Option<(&'a str, String)>, String> {
        let failure =
            |names: &[&str]| Ok::<_, String>(self.first_failure(names, seed..seed + 1)?.map(|(_, reason)| reason));
        let mut suspects = names;
        while suspects.len() > 1 {
            let (first, second) = suspects.split_at(suspects.len() / 2);
            suspects = if failure(first)?.is_some() { first } else { second };
        }
        let Some(reason) = failure(suspects)? else { return Ok(None) };
        Ok(failure(&[])?.is_none().then_some((suspects[0], reason)))
    }

    /// Returns the lowest of `seeds` that fails with these mutants, and why.
    fn first_failure(&self, names: &[&str], seeds: Range<u64>) -> Result<Option<(u64, String)>, String> {
        if seeds.is_empty() {
            return Ok(None);
        }
        let mut command = Command::new(&self.program);
        command.args(["--seeds", &format!("{seeds:?}"), "--first-failure"]).env(VARIABLE, names.join(","));
        let output =
            command.stderr(Stdio::inherit()).output().map_err(|e| format!("{}: {e}", self.program.display()))?;
        let failure = |line: &str| {
            let (seed, reason) =
                line.strip_prefix("seed ")?.split_once(' ').filter(|(_, rest)| !rest.starts_with("passed"))?;
            Some((seed.parse().ok()?, reason.to_owned()))
        };
        match String::from_utf8_lossy(&output.stdout).lines().filter_map(failure).min() {
            None if !output.status.success() => Err(format!("the simulation ended with {}", output.status)),
            found => Ok(found),
        }
    }
}
