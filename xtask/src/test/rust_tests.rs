//! `cargo xtask rust-tests`: runs the Rust tests of one check, each in a process of its own, and writes a report.
//!
//! `cargo test` runs one test program after another, so cores idle while each program's slowest test waits. cargo-nextest
//! does not, but has to be compiled from hundreds of crates. `rust_tests.txt` says which check a test belongs to.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::{checks, machine};
use crate::{paths, process};

/// The name of this command. A check's command has it in place of `cargo xtask rust-tests CHECK`.
pub(crate) const COMMAND: &str = "rust-tests";
const ONLY_FLAG: &str = "--only=";
const OWNERS: &str = include_str!("rust_tests.txt");
/// The checks of `--changed`, which take their tests from `CHANGED_OWNERS`.
const CHANGED_CHECKS: [&str; 2] = ["crates", "binary"];
const CHANGED_OWNERS: [&str; 4] = ["unit", "integration", "os-faults", "oracles"];
/// The simulation's seeds are one test, which runs at a low priority and can wait long for a core.
const TEST_TIMEOUT: Duration = Duration::from_mins(40);

/// One test that has run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TestCase {
    /// The package, and the target unless it is the library.
    pub(super) binary: String,
    pub(super) name: String,
    pub(super) has_failed: bool,
    pub(super) elapsed: Duration,
    /// Standard output and standard error.
    pub(super) output: String,
}

/// A test program that Cargo has built.
struct Program {
    /// As in [`TestCase`].
    binary: String,
    package: String,
    directory: PathBuf,
    path: PathBuf,
    has_unit_tests: bool,
}

struct Test<'a> {
    program: &'a Program,
    name: String,
    is_ignored: bool,
}

/// `args` are the check's name, then Cargo's selection of targets, mixed with any `--only=ID`.
pub(crate) fn run(args: &[String]) -> Result<(), String> {
    let (check, args) = args.split_first().ok_or("usage: cargo xtask rust-tests CHECK [--only=ID]... TARGETS")?;
    let (only, targets): (Vec<_>, Vec<_>) = args.iter().partition(|arg| arg.starts_with(ONLY_FLAG));
    let programs = build(&targets)?;
    let mut tests = Vec::new();
    for program in &programs {
        tests.extend(program.list()?);
    }
    // A test that was renamed would otherwise move to another check unnoticed, or not run at all if it is ignored.
    if let Some((_, start)) = owners()
        .filter(|(owner, _)| owner == check)
        .find(|(_, start)| !tests.iter().any(|test| test.id().starts_with(start)))
    {
        return Err(format!("no test's ID starts with \"{start}\"; update xtask/src/test/rust_tests.txt"));
    }
    tests.retain(|test| belongs_to(check, &test.id(), test.program.has_unit_tests, test.is_ignored));
    tests.retain(|test| only.is_empty() || only.iter().any(|flag| flag[ONLY_FLAG.len()..] == test.id()));
    let cases = run_all(check, &tests)?;
    write_report(check, &cases)?;
    match cases.iter().filter(|case| case.has_failed).count() {
        0 => Ok(()),
        failed => Err(format!("{failed} of {} tests failed", cases.len())),
    }
}

/// Each row of `rust_tests.txt`: a check, and the start of its tests' IDs.
pub(super) fn owners() -> impl Iterator<Item = (&'static str, &'static str)> {
    OWNERS.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(": "))
}

fn belongs_to(check: &str, id: &str, is_unit_test: bool, is_ignored: bool) -> bool {
    let owner = match owners().find(|(_, start)| id.starts_with(start)) {
        Some((owner, _)) => owner,
        None if is_ignored => return false,
        None if is_unit_test => "unit",
        None => "integration",
    };
    owner == check || CHANGED_CHECKS.contains(&check) && CHANGED_OWNERS.contains(&owner)
}

/// How many of a check's tests run at once.
fn concurrency(check: &str) -> usize {
    match check {
        "undisturbed" | "slow-disk" => 1,
        // These spend over half of their time waiting for brokers.
        "integration" | "os-faults" | "binary" => 2 * machine::usable_cores(),
        _ => machine::usable_cores(),
    }
}

fn build(targets: &[&String]) -> Result<Vec<Program>, String> {
    let mut cargo = process::cargo();
    cargo.args(["test", "--locked", "--no-run", "--message-format=json-render-diagnostics"]).args(targets);
    // The check `limits` sets this variable for the tests. The compiler must not see it.
    let messages = process::output(cargo.env_remove("CARGO_BIN_EXE_ottla").current_dir(paths::root()))?;
    let mut programs: Vec<_> = messages.lines().filter_map(Program::from_message).collect();
    // The slowest tests are those of the binary. Started last, they would leave cores idle at the end.
    programs.sort_by_key(|program| (program.package != "ottla", program.binary.clone()));
    Ok(programs)
}

impl Program {
    /// Parses a JSON message of Cargo, if it announces a test program.
    fn from_message(line: &str) -> Option<Program> {
        let message = serde_json::from_str::<Value>(line).ok().filter(|message| message["profile"]["test"] == true)?;
        // A package ID ends with `DIRECTORY#VERSION` if the directory has the package's name, or else `#NAME@VERSION`.
        let (location, fragment) = message["package_id"].as_str()?.rsplit_once('#')?;
        let package = fragment.split_once('@').map(|(name, _)| name).or(location.rsplit('/').next())?;
        let (target, kind) = (message["target"]["name"].as_str()?, message["target"]["kind"][0].as_str()?);
        Some(Program {
            binary: if kind == "lib" { package.to_owned() } else { format!("{package}::{target}") },
            package: package.to_owned(),
            directory: Path::new(message["manifest_path"].as_str()?).parent()?.to_owned(),
            path: message["executable"].as_str()?.into(),
            has_unit_tests: kind != "test",
        })
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.path);
        process::remove_package_variables(&mut command);
        command.env("CARGO_PKG_NAME", &self.package).current_dir(&self.directory).stdin(Stdio::null());
        command
    }

    fn list(&self) -> Result<Vec<Test<'_>>, String> {
        let names = |flags: &[&str]| -> Result<Vec<String>, String> {
            let list = process::output(self.command().args(["--list", "--format=terse"]).args(flags))?;
            Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
        };
        let ignored = names(&["--ignored"])?;
        Ok(names(&[])?
            .into_iter()
            .map(|name| Test { program: self, is_ignored: ignored.contains(&name), name })
            .collect())
    }
}

impl Test<'_> {
    fn id(&self) -> String {
        format!("{} {}", self.program.binary, self.name)
    }

    /// Runs the test with `search_path` as its `PATH`, and prints its result.
    fn run(&self, log: &Path, search_path: &std::ffi::OsStr) -> Result<TestCase, String> {
        let failed = |error: std::io::Error| format!("{}: {error}", self.id());
        // With a pipe, or with the previous test's file, a process that a test leaves behind would affect the next test.
        let out = File::create_new(log).map_err(failed)?;
        let mut command = self.program.command();
        command.args(["--exact", &self.name, "--include-ignored", "--nocapture"]).env("PATH", search_path);
        let started = Instant::now();
        let child = command.stderr(out.try_clone().map_err(failed)?).stdout(out).spawn().map_err(failed)?;
        let (status, cpu_time) = process::wait_with_cpu_time(child, TEST_TIMEOUT)?;
        let elapsed = started.elapsed();
        let mut output = String::from_utf8_lossy(&fs::read(log).map_err(failed)?).into_owned();
        fs::remove_file(log).map_err(failed)?;
        let failure = match status {
            Some(status) => (!status.success()).then(|| status.to_string()),
            None => Some(format!("killed after {} s", TEST_TIMEOUT.as_secs())),
        };
        let times = format!("{:>7.2} s {:>7.2} CPU-s", elapsed.as_secs_f64(), cpu_time.as_secs_f64());
        match &failure {
            Some(reason) => {
                output.push_str(reason);
                println!("FAIL {times}  {}\n{output}", self.id());
            }
            None => println!("ok   {times}  {}", self.id()),
        }
        let (binary, name) = (self.program.binary.clone(), self.name.clone());
        Ok(TestCase { binary, name, has_failed: failure.is_some(), elapsed, output })
    }
}

fn run_all(check: &str, tests: &[Test<'_>]) -> Result<Vec<TestCase>, String> {
    let scratch = paths::test_logs().join(format!("{check}.{}", std::process::id()));
    let failed = |error: std::io::Error| format!("{}: {error}", scratch.display());
    let _ = fs::remove_dir_all(&scratch);
    fs::create_dir_all(&scratch).map_err(failed)?;
    let search_path = match checks::is_in_default_run(check) {
        true => machine::search_path_without_full_tools(&scratch).map_err(failed)?,
        false => std::env::var_os("PATH").unwrap_or_default(),
    };
    let queue = Mutex::new(tests.iter().enumerate());
    let work = || -> Result<Vec<TestCase>, String> {
        let next = std::iter::from_fn(|| queue.lock().ok()?.next());
        next.map(|(index, test)| test.run(&scratch.join(format!("{index}.log")), &search_path)).collect()
    };
    let cases: Result<Vec<_>, String> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..concurrency(check)).map(|_| scope.spawn(work)).collect();
        workers.into_iter().map(super::join).collect()
    });
    fs::remove_dir_all(&scratch).map_err(failed)?;
    Ok(cases?.concat())
}

/// The arguments that restrict this command to `tests`.
pub(super) fn selection(tests: &[&TestCase]) -> Vec<String> {
    tests.iter().map(|test| format!("{ONLY_FLAG}{} {}", test.binary, test.name)).collect()
}

pub(super) fn report_path(check: &str) -> PathBuf {
    paths::test_logs().join(format!("{check}.json"))
}

fn write_report(check: &str, cases: &[TestCase]) -> Result<(), String> {
    let rows = cases.iter().map(|case| (&case.binary, &case.name, case.has_failed, case.elapsed, &case.output));
    let report = serde_json::to_vec(&rows.collect::<Vec<_>>()).map_err(|error| error.to_string())?;
    let path = report_path(check);
    fs::write(&path, report).map_err(|error| format!("{}: {error}", path.display()))
}

pub(super) fn read_report(check: &str) -> Result<Vec<TestCase>, String> {
    let path = report_path(check);
    let report = fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
    let rows: Vec<_> = serde_json::from_slice(&report).map_err(|error| format!("{}: {error}", path.display()))?;
    let case = |(binary, name, has_failed, elapsed, output)| TestCase { binary, name, has_failed, elapsed, output };
    Ok(rows.into_iter().map(case).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_belongs_to_the_first_row_that_matches_or_else_to_its_kind() {
        let checks_of = |id, is_unit_test, is_ignored| -> Vec<&str> {
            let checks = ["unit", "integration", "os-faults", "slow-disk", "seaweedfs", "crates"];
            checks.into_iter().filter(|check| belongs_to(check, id, is_unit_test, is_ignored)).collect()
        };
        assert_eq!(checks_of("storage log::a", true, false), ["unit", "crates"]);
        assert_eq!(checks_of("ottla::system a", false, false), ["integration", "crates"]);
        assert_eq!(checks_of("ottla::system a", false, true), [""; 0]);
        assert_eq!(checks_of("ottla::system durability::a", false, false), ["os-faults", "crates"]);
        assert_eq!(checks_of("ottla::system durability::lone_producer_on_a_slow_disk", false, false), ["slow-disk"]);
        assert_eq!(checks_of("ottla::backup real_store::a", false, true), ["seaweedfs"]);
    }

    #[test]
    fn test_programs_are_named_after_their_package_and_target() {
        let binary = |id: &str, kind: &str, is_test: bool| {
            let message = serde_json::json!({
                "package_id": id, "manifest_path": "/a/Cargo.toml", "executable": "/a/program",
                "target": { "name": "logs", "kind": [kind] }, "profile": { "test": is_test },
            });
            Program::from_message(&message.to_string()).map(|program| program.binary)
        };
        assert_eq!(binary("path+file:///a/storage#0.1.0", "test", true).as_deref(), Some("storage::logs"));
        assert_eq!(binary("path+file:///a/support#test-support@0.1.0", "lib", true).as_deref(), Some("test-support"));
        assert_eq!(binary("path+file:///a#ottla@0.1.0", "bin", false), None);
    }

    /// Runs tests of this very program.
    #[test]
    fn result_and_output_of_each_process_are_reported() {
        let program = |path| Program {
            binary: "xtask".to_owned(),
            package: "xtask".to_owned(),
            directory: paths::root(),
            path,
            has_unit_tests: true,
        };
        let (this, failing) = (program(std::env::current_exe().unwrap()), program("false".into()));
        let mut tests = this.list().unwrap();
        tests.retain(|test| test.name.ends_with("test_programs_are_named_after_their_package_and_target"));
        tests.push(Test { program: &failing, name: "fails".to_owned(), is_ignored: false });
        let check = "own-test";
        write_report(check, &run_all(check, &tests).unwrap()).unwrap();
        let mut cases = read_report(check).unwrap();
        fs::remove_file(report_path(check)).unwrap();
        cases.sort_by_key(|case| case.has_failed);
        let [passed, failed] = &cases[..] else { panic!("{cases:?}") };
        assert!(!passed.has_failed && passed.output.contains("1 passed"), "{passed:?}");
        assert!(failed.has_failed && failed.output == "exit status: 1", "{failed:?}");
    }
}
