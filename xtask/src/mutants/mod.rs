//! `cargo xtask mutants`: checks that the tests detect bugs of the kinds that have lost data in other log systems.
//!
//! Each mutant (`catalog/`) changes one line in a copy of the tree and names the test that must fail. A mutant that no
//! longer applies or does not compile fails the command, like one that survives. `tests/INVARIANTS.md` lists the
//! failure mode that each mutant represents.

mod catalog;
mod prebuilt_deps;
mod simulated;
mod worktree_copy;

use crate::paths;
use crate::process;
use catalog::Mutant;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};
use worktree_copy::WorkTreeCopy;

/// Timeout of one build. It must allow for the first build, which compiles all dependencies.
const BUILD_TIMEOUT: Duration = Duration::from_secs(900);
/// Timeout of one test, which normally takes a few seconds. A mutant that makes the test hang does not count as caught.
const TEST_TIMEOUT: Duration = Duration::from_secs(120);

/// A test binary: the package, and an integration test name or `lib`.
type TestTarget = (&'static str, &'static str);

pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let (root, scratch) = (paths::root(), paths::target().join("mutants"));
    let stale = stale(&root);
    if !stale.is_empty() {
        return Err(format!("mutants: these no longer match the code:\n{}", stale.join("\n")));
    }
    if let [first, rest @ ..] = args
        && first == "simulated"
    {
        return simulated::run(rest);
    }
    let (times, names) = times(args)?;
    let selected = select(names)?;
    let started = Instant::now();
    // The broker's mutants take about half of the total work, so they run on a second thread.
    let is_upper = |mutant: &&Mutant| mutant.package == "ottla" || mutant.file.starts_with("broker/");
    let (upper, lower) = selected.into_iter().partition(is_upper);
    let results = std::thread::scope(|scope| {
        let upper = scope.spawn(|| test_all(&root, &scratch.join("upper"), times, upper));
        let lower = test_all(&root, &scratch.join("lower"), times, lower)?;
        let upper = upper.join().map_err(|_| "mutants: a thread panicked".to_owned())??;
        Ok::<_, String>(upper.into_iter().chain(lower).collect::<Vec<MutantResult>>())
    })?;
    print_report(&results, started.elapsed())
}

/// Tests mutants sequentially in one copy of the tree.
fn test_all(
    root: &Path,
    scratch: &Path,
    times: u32,
    mutants: Vec<&'static Mutant>,
) -> Result<Vec<MutantResult>, String> {
    if mutants.is_empty() {
        return Ok(Vec::new());
    }
    let tree = WorkTreeCopy::copy(root, &scratch.join("tree"))?;
    let workspace = Workspace { tree, build: scratch.join("build"), logs: scratch.join("logs"), times };
    fs::create_dir_all(&workspace.logs).map_err(|e| format!("{}: {e}", workspace.logs.display()))?;
    prebuilt_deps::copy(&paths::target(), &workspace.build)?;
    workspace.check_baseline(&mutants)?;
    let mut results = Vec::new();
    for (index, mutant) in mutants.iter().enumerate() {
        let since = Instant::now();
        let verdict = workspace.verdict(mutant)?;
        let result = MutantResult { mutant, verdict, elapsed: since.elapsed() };
        println!("{:>3} of {:>3}  {}", index + 1, mutants.len(), result.line());
        results.push(result);
    }
    Ok(results)
}

/// Parses `--times N`, the number of runs that must catch each mutant. Also returns the remaining arguments.
fn times(args: &[String]) -> Result<(u32, &[String]), String> {
    match args {
        [flag, number, names @ ..] if flag == "--times" => match number.parse() {
            Ok(runs) if runs > 0 => Ok((runs, names)),
            _ => Err(format!("mutants: --times requires a number greater than 0, not {number}")),
        },
        names => Ok((1, names)),
    }
}

/// Returns the mutants whose names start with one of `args` (all if empty), grouped by test binary.
fn select(args: &[String]) -> Result<Vec<&'static Mutant>, String> {
    if let Some(flag) = args.iter().find(|arg| arg.starts_with('-')) {
        return Err(format!("mutants: unknown flag {flag}; usage: cargo xtask mutants [--times N] [NAME...]"));
    }
    let is_wanted =
        |mutant: &&Mutant| args.is_empty() || args.iter().any(|name| mutant.name.starts_with(name.as_str()));
    let mut found: Vec<&Mutant> = catalog::all().filter(is_wanted).collect();
    if found.is_empty() {
        return Err(format!("mutants: no mutant name starts with {}", args.join(" or ")));
    }
    found.sort_by_key(|mutant| test_target(mutant));
    Ok(found)
}

fn test_target(mutant: &Mutant) -> TestTarget {
    (mutant.package, mutant.target)
}

/// Returns one message for each mutant that no longer applies to the code.
pub(crate) fn stale(root: &Path) -> Vec<String> {
    let check = |(name, file, find): (&str, &str, &str)| match fs::read_to_string(root.join(file)) {
        Err(error) => Some(format!("{name}: {file}: {error}")),
        Ok(text) => match text.matches(find).count() {
            1 => None,
            count => Some(format!("{name}: {file} has {count} matches instead of 1 for: {find}")),
        },
    };
    let simulated = catalog::simulated::MUTANTS.iter().map(|mutant| (mutant.name, mutant.file, mutant.find));
    catalog::all().map(|mutant| (mutant.name, mutant.file, mutant.find)).chain(simulated).filter_map(check).collect()
}

/// Returns the names of all mutants.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    catalog::all().map(|mutant| mutant.name)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Caught,
    Survived,
    /// The test timed out.
    Hung,
    /// The mutant did not compile, so it proves nothing.
    Uncompilable,
}

struct MutantResult {
    mutant: &'static Mutant,
    verdict: Verdict,
    elapsed: Duration,
}

impl MutantResult {
    fn line(&self) -> String {
        let Mutant { name, package, target, test, .. } = self.mutant;
        let verdict_text = match self.verdict {
            Verdict::Caught => "caught by",
            Verdict::Survived => "SURVIVED",
            Verdict::Hung => "HANGS",
            Verdict::Uncompilable => "DOES NOT COMPILE; not run:",
        };
        format!("{name:<38} {:>6.1} s  {verdict_text} {package} {target} {test}", self.elapsed.as_secs_f64())
    }
}

/// The copy of the source tree in which mutants are applied and tested, with its build and log directories.
struct Workspace {
    tree: WorkTreeCopy,
    build: PathBuf,
    logs: PathBuf,
    /// Runs per mutant. Repeating exposes tests that catch a mutant only by chance.
    times: u32,
}

impl Workspace {
    /// Checks that the tests pass without any mutant; otherwise their failure would prove nothing.
    fn check_baseline(&self, mutants: &[&'static Mutant]) -> Result<(), String> {
        let mut tests: BTreeMap<TestTarget, Vec<&str>> = BTreeMap::new();
        for mutant in mutants {
            let target_tests = tests.entry(test_target(mutant)).or_default();
            if !target_tests.contains(&mutant.test) {
                target_tests.push(mutant.test);
            }
        }
        for ((package, target), names) in &tests {
            println!("baseline: {package} {target}, {} tests", names.len());
            let log = self.logs.join(format!("without-{package}-{target}.log"));
            self.build((package, target), &log)?;
            let status = self.test((package, target), names, &log)?;
            let text = fs::read_to_string(&log).unwrap_or_default();
            let expected_summary = format!("test result: ok. {} passed", names.len());
            if !status.is_some_and(|status| status.success()) || !text.contains(&expected_summary) {
                return Err(format!(
                    "mutants: {package} {target} fails without mutants, or a test is missing: {}",
                    log.display()
                ));
            }
        }
        Ok(())
    }

    fn verdict(&self, mutant: &'static Mutant) -> Result<Verdict, String> {
        let log = self.logs.join(format!("{}.log", mutant.name));
        let _mutation = self.tree.mutate(mutant.file, mutant.find, mutant.replace)?;
        if let Err(error) = self.build(test_target(mutant), &log) {
            println!("{}: {error}", mutant.name);
            return Ok(Verdict::Uncompilable);
        }
        for _ in 0..self.times {
            match self.test(test_target(mutant), &[mutant.test], &log)? {
                None => return Ok(Verdict::Hung),
                Some(status) if status.success() => return Ok(Verdict::Survived),
                Some(_) => {}
            }
        }
        Ok(Verdict::Caught)
    }

    /// Builds the test binary in a step of its own, so that a compile error is not mistaken for a test failure.
    fn build(&self, target: TestTarget, log: &Path) -> Result<(), String> {
        let mut cargo = self.cargo(target);
        cargo.arg("--no-run");
        match self.execute(cargo, log, BUILD_TIMEOUT)? {
            Some(status) if status.success() => Ok(()),
            _ => Err(format!("compilation failed; see {}", log.display())),
        }
    }

    fn test(&self, target: TestTarget, names: &[&str], log: &Path) -> Result<Option<ExitStatus>, String> {
        let mut cargo = self.cargo(target);
        cargo.args(["--", "--exact"]).args(names);
        self.execute(cargo, log, TEST_TIMEOUT)
    }

    fn cargo(&self, test_target: TestTarget) -> Command {
        let (package, target) = test_target;
        let mut cargo = process::cargo();
        cargo.args(["test", "--locked", "--package", package]).current_dir(self.tree.root());
        match target {
            "lib" => cargo.arg("--lib"),
            name => cargo.args(["--test", name]),
        };
        // Omit debug info: linking dominates the build time, and mutants are not debugged.
        cargo.env("CARGO_TARGET_DIR", &self.build).env("CARGO_PROFILE_DEV_DEBUG", "false");
        cargo
    }

    /// Returns the exit status, or `None` if the command timed out.
    fn execute(&self, mut command: Command, log: &Path, timeout: Duration) -> Result<Option<ExitStatus>, String> {
        let failed = |e: std::io::Error| format!("{}: {e}", log.display());
        let out = File::create(log).map_err(failed)?;
        command.stdin(Stdio::null()).stdout(out.try_clone().map_err(failed)?).stderr(out);
        process::wait(command.spawn().map_err(|e| format!("cargo: {e}"))?, timeout)
    }
}

fn print_report(results: &[MutantResult], elapsed: Duration) -> Result<(), String> {
    println!();
    results.iter().for_each(|result| println!("{}", result.line()));
    println!("{} mutants in {:.1} s", results.len(), elapsed.as_secs_f64());
    let uncaught: Vec<&MutantResult> = results.iter().filter(|result| result.verdict != Verdict::Caught).collect();
    for result in &uncaught {
        println!(
            "\n{}: {}\nin {}: {}\nbecomes: {}",
            result.mutant.name,
            result.mutant.consequence,
            result.mutant.file,
            result.mutant.find,
            result.mutant.replace
        );
    }
    println!("RESULT passed={} failed={} skipped=0", results.len() - uncaught.len(), uncaught.len());
    if uncaught.is_empty() {
        Ok(())
    } else {
        Err(format!("mutants: {} of {} are not caught", uncaught.len(), results.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mutant_applies_to_the_code() {
        let stale = stale(&paths::root());
        assert!(stale.is_empty(), "{}", stale.join("\n"));
    }

    #[test]
    fn names_are_unique_and_every_mutant_changes_the_code() {
        let mut all: Vec<&str> = names().collect();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), catalog::all().count());
        assert!(catalog::all().all(|mutant| mutant.find != mutant.replace && !mutant.consequence.is_empty()));
    }
}
