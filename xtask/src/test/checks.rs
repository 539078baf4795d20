//! Defines the checks: a table of workspace checks, plus one for each script that declares its own requirements
//! (`k8s/run` and the `run` scripts under `tests/clients` and `tests/schemas`).

use super::nextest;
use crate::process::{clippy_env, is_ci, is_installed};
use crate::{image, paths};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The name of the check that builds the broker for the client test suites.
pub(crate) const BUILD: &str = "build";
/// The name of the check that compiles all tests. In CI it also lints them.
const COMPILE: &str = "compile";

/// Determines which checks may run concurrently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// These checks run one at a time, because Cargo uses all cores.
    Compile,
    /// These checks run one at a time, alongside compilation. They mostly download or wait, need no broker and are not
    /// timing-sensitive.
    Background,
    /// These checks only compute. They run one at a time at the lowest priority, on the CPU time that the tests leave
    /// idle.
    LowPriority,
    /// Each of these checks runs alone, because it measures time.
    Exclusive,
    /// These checks spend about half of their time waiting, so each shares the machine with one client test suite.
    Shared,
    /// Client test suites, which mostly wait. Each runs alongside a `Shared` check or another client suite.
    Client,
}

/// Selects the modes of `cargo xtask test` in which a check runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Schedule {
    /// Every run, including `--quick`.
    Quick,
    /// Every run except `--quick`.
    Default,
    /// Only with `--long`, for the given reason.
    Long(&'static str),
}

#[derive(Clone)]
pub(crate) struct Check {
    pub(crate) name: String,
    pub(crate) command: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    /// Required programs.
    pub(crate) needs: Vec<String>,
    /// The check's expected maximum duration, from a clean build on two slow cores. Exceeding it is reported but is not
    /// a failure.
    pub(crate) budget: Duration,
    /// Time after which the check is killed.
    pub(crate) timeout: Duration,
    /// Whether this is a script that declares its own requirements, as opposed to a Cargo command.
    pub(crate) is_script: bool,
    pub(crate) lane: Lane,
    /// Why the check runs only with `--long`.
    pub(crate) long_only_reason: Option<String>,
}

impl Check {
    pub(crate) fn is_client(&self) -> bool {
        self.lane == Lane::Client
    }

    pub(crate) fn uses_nextest(&self) -> bool {
        self.command.iter().any(|word| word == nextest::PLACEHOLDER)
    }
}

struct CheckSpec {
    name: &'static str,
    command: &'static [&'static str],
    needs: &'static [&'static str],
    budget_s: u64,
    lane: Lane,
    schedule: Schedule,
}

/// A check is killed after this multiple of its budget.
const TIMEOUT_BUDGET_FACTOR: u32 = 4;

const CHECKS: &[CheckSpec] = &[
    CheckSpec {
        name: "fmt",
        command: &["cargo", "fmt", "--all", "--check"],
        needs: &["rustfmt"],
        budget_s: 30,
        lane: Lane::Compile,
        schedule: Schedule::Quick,
    },
    CheckSpec {
        name: "tidy",
        command: &["cargo", "xtask", "tidy"],
        needs: &["git"],
        budget_s: 30,
        lane: Lane::Compile,
        schedule: Schedule::Quick,
    },
    CheckSpec {
        name: "clippy",
        command: &["cargo", "clippy", "--locked", "--workspace", "--all-targets", "--", "-Dwarnings"],
        needs: &["clippy-driver"],
        budget_s: 720,
        lane: Lane::Compile,
        schedule: Schedule::Quick,
    },
    CheckSpec {
        name: COMPILE,
        command: &["cargo", "test", "--locked", "--workspace", "--no-fail-fast", "--all-targets", "--no-run"],
        needs: &[],
        budget_s: 720,
        lane: Lane::Compile,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "unit",
        command: &["nextest", "--workspace", "--lib", "--bins"],
        needs: &[],
        budget_s: 480,
        lane: Lane::Compile,
        schedule: Schedule::Quick,
    },
    CheckSpec {
        name: "schemas",
        command: &["cargo", "xtask", "oracle", "schemas"],
        needs: &["mvn", "jar"],
        budget_s: 180,
        lane: Lane::Background,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "alerts",
        command: &["k8s/alerts/run"],
        needs: &["dpkg-deb"],
        budget_s: 60,
        lane: Lane::Background,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "deny",
        command: &["tests/dependencies/run"],
        needs: &["git"],
        budget_s: 300,
        lane: Lane::Background,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "integration",
        command: &["nextest", "--workspace", "--test=*"],
        needs: &["java"],
        budget_s: 900,
        lane: Lane::Shared,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "undisturbed",
        command: &["nextest", "--workspace", "--test=*"],
        needs: &[],
        budget_s: 120,
        lane: Lane::Exclusive,
        schedule: Schedule::Default,
    },
    // `weed` is not in `needs`, because that would fail CI where it cannot be installed. The script reports a skip.
    CheckSpec {
        name: "seaweedfs",
        command: &[
            "tests/clients/seaweedfs/with-store",
            "nextest",
            "--workspace",
            "--test=backup",
            "--test=stores",
            "--run-ignored=only",
        ],
        needs: &["curl", "python3"],
        budget_s: 240,
        lane: Lane::Shared,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "doc",
        command: &["cargo", "test", "--locked", "--workspace", "--doc"],
        needs: &[],
        budget_s: 60,
        lane: Lane::Shared,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "simulation",
        command: &["nextest", "--workspace", "--test=seeds", "--run-ignored=only", "--success-output=final"],
        needs: &[],
        budget_s: 600,
        lane: Lane::LowPriority,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "quorum",
        command: &["cargo", "xtask", "simulate", "quorum"],
        needs: &[],
        budget_s: 1200,
        lane: Lane::LowPriority,
        schedule: Schedule::Default,
    },
    // Builds the benchmark for the performance check `gate` separately. `gate` runs alone, so compiling as part of it
    // would hold up the other checks that run alone.
    CheckSpec {
        name: "gate-build",
        command: &["cargo", "xtask", "gate", "--build-only"],
        needs: &[],
        budget_s: 600,
        lane: Lane::LowPriority,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "image",
        command: &["cargo", "xtask", "image", "test"],
        needs: &["musl-gcc", "apt-get", "podman", "runc"],
        budget_s: 240,
        lane: Lane::Exclusive,
        schedule: Schedule::Default,
    },
    // This check compares the broker's per-request cost with that of a baseline server. Allocation counts are checked
    // by the integration tests.
    CheckSpec {
        name: "gate",
        command: &["cargo", "xtask", "gate"],
        needs: &[],
        budget_s: 240,
        lane: Lane::Exclusive,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "mutants",
        command: &["cargo", "xtask", "mutants"],
        needs: &["git"],
        budget_s: 3600,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("each mutant needs its own build, and the tests that they check seldom change"),
    },
    CheckSpec {
        name: "image-arm",
        command: &["cargo", "xtask", "image", "test", "--target", "aarch64"],
        needs: &["aarch64-linux-gnu-gcc", "apt-get", "qemu-aarch64-static"],
        budget_s: 1200,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("cross-compiles everything, and only checksums and page sizes differ"),
    },
    CheckSpec {
        name: "image-twice",
        command: &["cargo", "xtask", "image", "twice"],
        needs: &["musl-gcc", "apt-get"],
        budget_s: 900,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("rebuilds everything in another directory and compares the images"),
    },
    CheckSpec {
        name: "crash",
        command: &["cargo", "xtask", "crash", "2000"],
        needs: &[],
        budget_s: 900,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("ten times the kills of a default run"),
    },
    CheckSpec {
        name: "simulation-long",
        command: &["cargo", "xtask", "simulate", "--seeds", "0..200"],
        needs: &[],
        budget_s: 2400,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("needs an optimized build, and runs many more seeds than a default run"),
    },
    CheckSpec {
        name: "quorum-long",
        command: &["cargo", "xtask", "simulate", "quorum", "200"],
        needs: &[],
        budget_s: 1500,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("twelve times the seeds of a default run"),
    },
    CheckSpec {
        name: "storm",
        command: &["cargo", "xtask", "crash", "cluster", "150"],
        needs: &["strace"],
        budget_s: 900,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("ten times the cluster faults of a default run"),
    },
    CheckSpec {
        name: "upgrade",
        command: &["cargo", "xtask", "upgrade"],
        needs: &["git"],
        budget_s: 1500,
        lane: Lane::Exclusive,
        schedule: Schedule::Long(
            "builds two releases from the git history, each of which takes as long as building this one",
        ),
    },
];

/// Selects the set of checks to run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tier {
    Quick,
    #[default]
    Standard,
    /// Also includes the slow checks.
    Long,
}

/// Returns the checks to run, in order. A non-empty `wanted` selects checks by a prefix of their name or its last
/// component, and slow ones by the whole of either. Selecting a client suite also selects the build.
pub(crate) fn checks(tier: Tier, wanted: &[String]) -> Result<Vec<Check>, String> {
    let is_due = |schedule: Schedule| match schedule {
        Schedule::Quick => true,
        Schedule::Default => tier != Tier::Quick,
        Schedule::Long(_) => tier == Tier::Long || !wanted.is_empty(),
    };
    let broker = broker(is_ci() || wanted.is_empty());
    let mut checks: Vec<Check> = CHECKS.iter().filter(|spec| is_due(spec.schedule)).map(from_spec).collect();
    if is_ci() && tier != Tier::Quick && wanted.is_empty() {
        checks.retain(|check| check.name != "clippy");
    }
    if tier != Tier::Quick {
        checks.push(Check { lane: Lane::Background, ..from_script("k8s".to_owned(), &paths::root().join("k8s/run"))? });
        checks.extend(scripts("schemas")?);
        checks.push(broker.build.clone());
        let clients = clients(&broker)?;
        let is_due = |check: &Check| check.long_only_reason.is_none() || tier == Tier::Long || !wanted.is_empty();
        checks.extend(clients.into_iter().filter(is_due));
        checks.push(limits(&broker));
    }
    if !wanted.is_empty() {
        let is_wanted = |check: &Check| match check.long_only_reason {
            Some(_) if tier != Tier::Long => wanted.iter().any(|word| Path::new(&check.name).ends_with(word)),
            _ => wanted.iter().any(|word| matches_name(&check.name, word)),
        };
        let any_client = checks.iter().any(|check| check.is_client() && is_wanted(check));
        checks.retain(|check| is_wanted(check) || (any_client && check.name == BUILD));
    }
    Ok(checks)
}

/// The broker binary for the client suites, and the check that builds it.
struct BrokerBinary {
    program: String,
    build: Check,
}

/// Chooses the broker binary for the client suites. A full run tests the one built for the container image, or a
/// `cargo build --release` if the musl toolchain is missing. Selected suites get the development binary, which the other
/// tests use too, so that an edit costs no optimized build.
fn broker(is_full_run: bool) -> BrokerBinary {
    let (program, command) = if !is_full_run {
        (paths::target().join("debug/ottla"), &["cargo", "build-dev", "--locked"][..])
    } else if is_installed("musl-gcc") {
        (image::program(), &["cargo", "xtask", "image", "program"][..])
    } else {
        (paths::target().join("release/ottla"), &["cargo", "build", "--locked", "--release", "--bin", "ottla"][..])
    };
    let spec = CheckSpec {
        name: BUILD,
        command,
        needs: &[],
        budget_s: 1200,
        lane: Lane::LowPriority,
        schedule: Schedule::Default,
    };
    BrokerBinary { program: program.display().to_string(), build: from_spec(&spec) }
}

/// The tests of the memory limit, which depends on how the binary is built. They run on the client suites' binary.
fn limits(broker: &BrokerBinary) -> Check {
    // Cargo sets this variable itself, so only a runner can replace it.
    let runner = format!("target.'cfg(all())'.runner=['env','CARGO_BIN_EXE_ottla={}']", broker.program);
    Check { lane: Lane::Client, ..rust_tests("limits", &["--config", &runner, "--workspace", "--test=limits"]) }
}

/// A check that runs the tests of the targets in `selection`.
pub(crate) fn rust_tests(name: &'static str, selection: &[&str]) -> Check {
    let command = &[nextest::PLACEHOLDER];
    let spec = CheckSpec { name, command, needs: &[], budget_s: 900, lane: Lane::Shared, schedule: Schedule::Default };
    let mut check = from_spec(&spec);
    check.command.extend(selection.iter().map(|&word| word.to_owned()));
    check
}

fn matches_name(name: &str, word: &str) -> bool {
    name.starts_with(word) || name.rsplit('/').next().is_some_and(|last| last.starts_with(word))
}

fn from_spec(spec: &CheckSpec) -> Check {
    let schemas = paths::target().join("oracle/schemas").display().to_string();
    let expand = |word| if word == nextest::PLACEHOLDER { nextest::command(spec.name).to_vec() } else { vec![word] };
    let runs_tests = spec.command.contains(&nextest::PLACEHOLDER) || spec.command.starts_with(&["cargo", "test"]);
    let is_linted = runs_tests || spec.command.ends_with(&["simulate", "quorum"]);
    let linted = if is_linted { clippy_env() } else { Vec::new() };
    // The tests' JVMs are short-lived, so turn off their optimizing compiler: it would cost more CPU time than it
    // saves.
    let env = [("OTTLA_SCHEMAS", schemas.as_str()), ("ORACLE_JVM", "-XX:TieredStopAtLevel=1")];
    let env = env.into_iter().chain(linted);
    Check {
        name: spec.name.to_owned(),
        command: spec.command.iter().copied().flat_map(expand).map(str::to_owned).collect(),
        env: env.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        needs: spec.needs.iter().map(|&program| program.to_owned()).collect(),
        budget: Duration::from_secs(spec.budget_s),
        timeout: Duration::from_secs(spec.budget_s) * TIMEOUT_BUDGET_FACTOR,
        is_script: false,
        lane: spec.lane,
        long_only_reason: match spec.schedule {
            Schedule::Long(reason) => Some(reason.to_owned()),
            Schedule::Quick | Schedule::Default => None,
        },
    }
}

/// The client suites, which need the broker binary.
fn clients(broker: &BrokerBinary) -> Result<Vec<Check>, String> {
    let env = [("OTTLA_BIN".to_owned(), broker.program.clone())];
    let found = scripts("clients")?;
    Ok(found.into_iter().map(|check| Check { env: env.to_vec(), lane: Lane::Client, ..check }).collect())
}

/// Returns one check for each `tests/<group>/<name>/run`, longest first so that no long check runs alone at the end.
fn scripts(group: &str) -> Result<Vec<Check>, String> {
    let dir = paths::root().join("tests").join(group);
    let failed = |e: std::io::Error| format!("{}: {e}", dir.display());
    // Use the same environment as earlier builds, so that a script that calls Cargo reuses their artifacts.
    let env: Vec<_> = clippy_env().into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let mut found = Vec::new();
    for folder in fs::read_dir(&dir).map_err(failed)?.flatten() {
        let script = folder.path().join("run");
        if script.is_file() {
            let name = format!("{group}/{}", folder.file_name().to_string_lossy());
            found.push(Check { env: env.clone(), lane: Lane::Shared, ..from_script(name, &script)? });
        }
    }
    found.sort_by_key(|check| (std::cmp::Reverse(check.budget), check.name.clone()));
    Ok(found)
}

/// Creates a check from a script's header. Lines 2 and 3 declare its requirements and time budget: `# needs: go git`
/// and `# budget: 120`. An optional fourth line restricts it to `--long`: `# long: it takes an hour`.
fn from_script(name: String, script: &Path) -> Result<Check, String> {
    let text = fs::read_to_string(script).map_err(|e| format!("{}: {e}", script.display()))?;
    let header = |key: &str| text.lines().take(5).find_map(|line| line.strip_prefix("# ")?.strip_prefix(key));
    let needs = header("needs:").unwrap_or_default().split_whitespace().map(str::to_owned).collect();
    let budget_s = header("budget:").and_then(|seconds| seconds.trim().parse().ok());
    let budget_s = budget_s.ok_or_else(|| format!("{}: no line \"# budget: SECONDS\"", script.display()))?;
    let budget = Duration::from_secs(budget_s);
    Ok(Check {
        name,
        command: vec![script.display().to_string()],
        env: Vec::new(),
        needs,
        budget,
        timeout: budget * TIMEOUT_BUDGET_FACTOR,
        is_script: true,
        lane: Lane::Exclusive,
        long_only_reason: header("long:").map(|reason| reason.trim().to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A filter that matches nothing is no error, so a renamed test would silently lose its place in a check.
    #[test]
    fn tests_that_the_profiles_name_exist() {
        let root = paths::root();
        let files = paths::source_files(&root).expect("the repository's files");
        let tests = files.iter().filter(|file| file.starts_with("tests/") && file.ends_with(".rs"));
        let source: String = tests.filter_map(|file| fs::read_to_string(root.join(file)).ok()).collect();
        let profiles = fs::read_to_string(root.join(".config/nextest.toml")).expect("the profiles");
        for (name, _) in profiles.split(" test(").skip(1).filter_map(|rest| rest.split_once(')')) {
            assert!(source.contains(&format!("fn {name}")), "no test is called {name}");
        }
    }

    #[test]
    fn client_suite_is_selected_by_its_folder_name() {
        assert!(matches_name("clients/sarama", "sarama"));
        assert!(matches_name("clients/sarama", "clients"));
        assert!(!matches_name("clients/sarama", "ama"));
    }

    #[test]
    fn every_run_script_declares_a_budget() {
        for group in ["clients", "schemas"] {
            assert!(!scripts(group).expect("every run script has a header").is_empty());
        }
    }

    #[test]
    fn explicitly_named_long_checks_are_selected() {
        let names = |tier, wanted: &[&str]| -> Vec<String> {
            let wanted: Vec<String> = wanted.iter().map(|&word| word.to_owned()).collect();
            checks(tier, &wanted).expect("the check table loads").into_iter().map(|check| check.name).collect()
        };
        assert!(!names(Tier::Standard, &[]).contains(&"mutants".to_owned()));
        assert!(names(Tier::Long, &[]).contains(&"mutants".to_owned()));
        assert!(!names(Tier::Standard, &[]).contains(&"clients/three".to_owned()));
        assert!(names(Tier::Long, &[]).contains(&"clients/three".to_owned()));
        assert_eq!(names(Tier::Standard, &["mutants"]), ["mutants"]);
        assert_eq!(names(Tier::Standard, &["quorum"]), ["quorum"]);
        assert_eq!(names(Tier::Standard, &["three"]), [BUILD, "clients/three"]);
        assert_eq!(names(Tier::Standard, &["kcat"]), [BUILD, "clients/kcat"]);
        assert_eq!(names(Tier::Standard, &["limits"]), [BUILD, "limits"]);
        assert_eq!(names(Tier::Quick, &[]), ["fmt", "tidy", "clippy", "unit"]);
    }
}
