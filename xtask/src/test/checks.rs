//! Defines the checks: a table of workspace checks, plus one for each script that declares its own requirements
//! (`k8s/run` and the `run` scripts under `tests/clients` and `tests/schemas`).

use super::rust_tests::COMMAND as RUST_TESTS;
use crate::{image, paths};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The name of the check that builds the broker for the client test suites.
pub(crate) const BUILD: &str = "build";
/// The name of the check that compiles all tests.
const COMPILE: &str = "compile";
const CLIPPY: &str = "clippy";

/// Determines which checks may run concurrently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// These checks run one at a time, because Cargo uses all cores.
    Compile,
    /// These checks run one at a time, alongside compilation. They mostly download or wait, need no broker and are not
    /// timing-sensitive.
    Background,
    /// The shipped build ends with a long step on one thread. It gets a quarter of the CPU time from the start, so that this
    /// step runs while the integration tests wait.
    ShippedBuild,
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
    /// Every run except `--quick`. Such a check needs only Rust, a C compiler and git, and no privileges.
    Default,
    /// Only with `--full` or `--long`, for the given reason.
    Full(&'static str),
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
    /// The smallest run that includes the check.
    pub(crate) tier: Tier,
    /// Why the default run leaves it out.
    pub(crate) reason: String,
}

impl Check {
    pub(crate) fn is_client(&self) -> bool {
        self.lane == Lane::Client
    }

    pub(crate) fn runs_rust_tests(&self) -> bool {
        self.command.iter().any(|word| word == RUST_TESTS)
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
        budget_s: 45,
        lane: Lane::Compile,
        schedule: Schedule::Quick,
    },
    CheckSpec {
        name: "tidy",
        command: &["cargo", "xtask", "tidy"],
        needs: &["git"],
        budget_s: 60,
        lane: Lane::Compile,
        schedule: Schedule::Quick,
    },
    CheckSpec {
        name: CLIPPY,
        command: &["cargo", "clippy", "--locked", "--workspace", "--all-targets", "--", "-Dwarnings"],
        needs: &["clippy-driver"],
        budget_s: 720,
        lane: Lane::Compile,
        schedule: Schedule::Quick,
    },
    CheckSpec {
        name: COMPILE,
        command: &["cargo", "test", "--locked", "--workspace", "--no-run", "--lib", "--bins", "--test=*"],
        needs: &[],
        budget_s: 1800,
        lane: Lane::Compile,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "unit",
        command: &[RUST_TESTS, "--workspace", "--lib", "--bins"],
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
        schedule: Schedule::Full("downloads Apache Kafka"),
    },
    CheckSpec {
        name: "alerts",
        command: &["k8s/alerts/run"],
        needs: &["dpkg-deb"],
        budget_s: 60,
        lane: Lane::Background,
        schedule: Schedule::Full("downloads promtool"),
    },
    CheckSpec {
        name: "deny",
        command: &["tests/dependencies/run"],
        needs: &["git"],
        budget_s: 300,
        lane: Lane::Background,
        schedule: Schedule::Full("installs cargo-deny"),
    },
    CheckSpec {
        name: "integration",
        command: &[RUST_TESTS, "--workspace", "--tests"],
        needs: &[],
        budget_s: 1100,
        lane: Lane::Shared,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "os-faults",
        command: &[RUST_TESTS, "--workspace", "--tests"],
        needs: &["strace", "unshare", "nsenter", "ip"],
        budget_s: 480,
        lane: Lane::Shared,
        schedule: Schedule::Full("injects faults with strace, mounts and network namespaces"),
    },
    CheckSpec {
        name: "oracles",
        command: &[RUST_TESTS, "--workspace", "--tests"],
        needs: &["java", "mvn"],
        budget_s: 480,
        lane: Lane::Shared,
        schedule: Schedule::Full("compares with Apache Kafka and its tools"),
    },
    CheckSpec {
        name: "undisturbed",
        command: &[RUST_TESTS, "--workspace", "--test=cluster"],
        needs: &[],
        budget_s: 60,
        lane: Lane::Exclusive,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "kills",
        command: &[RUST_TESTS, "--workspace", "--test=crash"],
        needs: &[],
        budget_s: 120,
        lane: Lane::Exclusive,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "slow-disk",
        command: &[RUST_TESTS, "--workspace", "--test=stalled_fsync", "--test=system"],
        needs: &["strace"],
        budget_s: 60,
        lane: Lane::Exclusive,
        schedule: Schedule::Full("delays flushes with strace"),
    },
    CheckSpec {
        name: "seaweedfs",
        command: &["tests/clients/seaweedfs/with-store", RUST_TESTS, "--workspace", "--test=backup", "--test=stores"],
        needs: &["weed", "curl", "python3"],
        budget_s: 240,
        lane: Lane::Shared,
        schedule: Schedule::Full("uses a real object store"),
    },
    CheckSpec {
        name: "doc",
        command: &["cargo", "test", "--locked", "--workspace", "--doc"],
        needs: &[],
        budget_s: 120,
        lane: Lane::Shared,
        schedule: Schedule::Full("runs rustdoc on every crate, although few comments have examples"),
    },
    CheckSpec {
        name: "simulation",
        command: &[RUST_TESTS, "--workspace", "--test=seeds"],
        needs: &[],
        budget_s: 1500,
        lane: Lane::LowPriority,
        schedule: Schedule::Default,
    },
    CheckSpec {
        name: "quorum",
        command: &["cargo", "xtask", "simulate", "quorum"],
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
        schedule: Schedule::Full("runs the shipped image in containers"),
    },
    // This check compares the broker's per-request cost with that of a baseline server. Allocation counts are checked
    // by the integration tests.
    CheckSpec {
        name: "gate",
        command: &["cargo", "xtask", "gate"],
        needs: &["musl-gcc"],
        budget_s: 600,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("links the benchmarks, and then needs the whole machine"),
    },
    CheckSpec {
        name: "fresh-clone",
        command: &["tests/fresh-clone/run"],
        needs: &["git", "taskset"],
        budget_s: 1200,
        lane: Lane::Exclusive,
        schedule: Schedule::Long("compiles everything again, as the README's first command does on a small machine"),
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
        name: "migration",
        command: &[RUST_TESTS, "--workspace", "--test=migration"],
        needs: &["java", "mvn"],
        budget_s: 240,
        lane: Lane::Shared,
        schedule: Schedule::Long("restarts Apache Kafka several times, and `oracles` also has it read Ottla's files"),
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
        schedule: Schedule::Long("many times the seeds of a default run"),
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
        schedule: Schedule::Long("builds the previous release from the git history"),
    },
];

/// Selects the set of checks to run. Each tier includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tier {
    Quick,
    /// The default run.
    Standard,
    /// Also includes what needs other tools, privileges or the shipped binary.
    Full,
    /// Also includes the slow checks.
    Long,
}

/// Returns the checks to run, in order. A non-empty `wanted` selects checks of any tier by a prefix of their name or its
/// last component, and slow ones by the whole of either. Selecting a client suite also selects the build.
pub(crate) fn checks(tier: Tier, wanted: &[String]) -> Result<Vec<Check>, String> {
    let broker = broker(tier >= Tier::Full);
    let mut checks: Vec<Check> = CHECKS.iter().map(from_spec).collect();
    checks.push(Check { lane: Lane::Background, ..from_script("k8s".to_owned(), &paths::root().join("k8s/run"))? });
    checks.extend(scripts("schemas", Lane::Shared)?);
    checks.push(broker.build.clone());
    checks.extend(clients(&broker)?);
    checks.push(limits(&broker));
    // The benchmarks and examples have no tests, so only a full run spends time on compiling them.
    for check in checks.iter_mut().filter(|check| check.name == COMPILE && tier >= Tier::Full) {
        check.command.extend(["--benches", "--examples"].map(str::to_owned));
    }
    let is_wanted = |check: &Check| match check.tier {
        _ if wanted.is_empty() => check.tier <= tier,
        Tier::Long if tier != Tier::Long => wanted.iter().any(|word| Path::new(&check.name).ends_with(word)),
        _ => wanted.iter().any(|word| matches_name(&check.name, word)),
    };
    let any_client = checks.iter().any(|check| check.is_client() && is_wanted(check));
    checks.retain(|check| is_wanted(check) || (any_client && check.name == BUILD));
    Ok(checks)
}

/// Makes the compilation of the tests cheaper, and lets it lint them in place of a separate check. This is only for a first
/// build, because Cargo would skip, and so not lint, what is already compiled.
pub(crate) fn lint_while_compiling(checks: &mut Vec<Check>) {
    let Some(compile) = checks.iter_mut().find(|check| check.name == COMPILE) else { return };
    let wrapper = paths::root().join("xtask/first-build-rustc").display().to_string();
    compile.env.push(("RUSTC_WRAPPER".to_owned(), wrapper));
    compile.needs.push("clippy-driver".to_owned());
    checks.retain(|check| check.name != CLIPPY);
}

pub(crate) fn is_in_default_run(name: &str) -> bool {
    CHECKS.iter().any(|spec| spec.name == name && matches!(spec.schedule, Schedule::Quick | Schedule::Default))
}

/// The broker binary for the client suites, and the check that builds it.
struct BrokerBinary {
    program: String,
    build: Check,
}

/// Chooses the broker binary for the client suites. A full run tests the shipped one. Otherwise they get the
/// development binary, so that an edit costs no optimized build.
fn broker(is_full_run: bool) -> BrokerBinary {
    let (program, command, needs) = if is_full_run {
        (image::program(), &["cargo", "xtask", "image", "program"][..], &["musl-gcc"][..])
    } else {
        (paths::target().join("debug/ottla"), &["cargo", "build-dev", "--locked"][..], &[][..])
    };
    let schedule = Schedule::Full("builds the shipped binary");
    let lane = if is_full_run { Lane::ShippedBuild } else { Lane::Compile };
    let spec = CheckSpec { name: BUILD, command, needs, budget_s: 3200, lane, schedule };
    BrokerBinary { program: program.display().to_string(), build: from_spec(&spec) }
}

/// The tests of the memory limit, which depends on how the binary is built. They run on the client suites' binary.
fn limits(broker: &BrokerBinary) -> Check {
    let mut check = rust_tests("limits", &["--workspace", "--test=limits"]);
    check.env.push(("CARGO_BIN_EXE_ottla".to_owned(), broker.program.clone()));
    Check { lane: Lane::Client, tier: Tier::Full, reason: "measures the shipped binary's memory".to_owned(), ..check }
}

/// A check that runs the tests of the targets in `selection`.
pub(crate) fn rust_tests(name: &'static str, selection: &[&str]) -> Check {
    let command = &[RUST_TESTS];
    let spec = CheckSpec { name, command, needs: &[], budget_s: 900, lane: Lane::Shared, schedule: Schedule::Default };
    let mut check = from_spec(&spec);
    check.command.extend(selection.iter().map(|&word| word.to_owned()));
    check
}

fn matches_name(name: &str, word: &str) -> bool {
    name.starts_with(word) || name.rsplit('/').next().is_some_and(|last| last.starts_with(word))
}

fn from_spec(spec: &CheckSpec) -> Check {
    let expand = |word| if word == RUST_TESTS { vec!["cargo", "xtask", word, spec.name] } else { vec![word] };
    let (tier, reason) = match spec.schedule {
        Schedule::Quick => (Tier::Quick, ""),
        Schedule::Default => (Tier::Standard, ""),
        Schedule::Full(reason) => (Tier::Full, reason),
        Schedule::Long(reason) => (Tier::Long, reason),
    };
    Check {
        name: spec.name.to_owned(),
        command: spec.command.iter().copied().flat_map(expand).map(str::to_owned).collect(),
        // The tests' JVMs are short-lived, so their optimizing compiler would cost more CPU time than it saves.
        env: vec![("ORACLE_JVM".to_owned(), "-XX:TieredStopAtLevel=1".to_owned())],
        needs: spec.needs.iter().map(|&program| program.to_owned()).collect(),
        budget: Duration::from_secs(spec.budget_s),
        timeout: Duration::from_secs(spec.budget_s) * TIMEOUT_BUDGET_FACTOR,
        is_script: false,
        lane: spec.lane,
        tier,
        reason: reason.to_owned(),
    }
}

/// The client suites, which need the broker binary.
fn clients(broker: &BrokerBinary) -> Result<Vec<Check>, String> {
    let env = [("OTTLA_BIN".to_owned(), broker.program.clone())];
    let found = scripts("clients", Lane::Client)?;
    Ok(found.into_iter().map(|check| Check { env: env.to_vec(), ..check }).collect())
}

/// Returns one check for each `tests/<group>/<name>/run`, longest first so that no long check runs alone at the end.
fn scripts(group: &str, lane: Lane) -> Result<Vec<Check>, String> {
    let dir = paths::root().join("tests").join(group);
    let failed = |e: std::io::Error| format!("{}: {e}", dir.display());
    let mut found = Vec::new();
    for folder in fs::read_dir(&dir).map_err(failed)?.flatten() {
        let script = folder.path().join("run");
        if script.is_file() {
            let name = format!("{group}/{}", folder.file_name().to_string_lossy());
            found.push(Check { lane, ..from_script(name, &script)? });
        }
    }
    found.sort_by_key(|check| (std::cmp::Reverse(check.budget), check.name.clone()));
    Ok(found)
}

/// Creates a check from a script's header. Lines 2 and 3 declare its requirements and time budget: `# needs: go git`
/// and `# budget: 120`. It runs with `--full`, unless a fourth line restricts it to `--long`: `# long: it takes an hour`.
fn from_script(name: String, script: &Path) -> Result<Check, String> {
    let text = fs::read_to_string(script).map_err(|e| format!("{}: {e}", script.display()))?;
    let header = |key: &str| text.lines().take(5).find_map(|line| line.strip_prefix("# ")?.strip_prefix(key));
    let tools = header("needs:").unwrap_or_default();
    let needs = tools.split_whitespace().map(str::to_owned).collect();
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
        tier: if header("long:").is_some() { Tier::Long } else { Tier::Full },
        reason: header("long:").map_or_else(|| format!("needs{tools}"), |reason| reason.trim().to_owned()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A row with a misspelt check would keep its tests from running anywhere.
    #[test]
    fn every_check_that_owns_rust_tests_exists() {
        let checks = checks(Tier::Long, &[]).expect("the check table loads");
        for (owner, _) in crate::test::rust_tests::owners() {
            assert!(checks.iter().any(|check| check.name == owner), "no check is named {owner}");
        }
    }

    #[test]
    fn default_run_needs_only_rust_and_git() {
        for check in checks(Tier::Standard, &[]).expect("the check table loads") {
            let is_basic = |tool: &String| ["git", "rustfmt", "clippy-driver"].contains(&tool.as_str());
            assert!(check.needs.iter().all(is_basic) && check.command[0] == "cargo", "{}", check.name);
        }
    }

    #[test]
    fn contributing_names_every_check_except_the_scripts() {
        let text = fs::read_to_string(paths::root().join("CONTRIBUTING.md")).expect("CONTRIBUTING.md");
        for check in checks(Tier::Long, &[]).expect("the check table loads").iter().filter(|check| !check.is_script) {
            assert!(text.contains(&format!("`{}`", check.name)), "CONTRIBUTING.md does not mention {}", check.name);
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
            assert!(!scripts(group, Lane::Shared).expect("every run script has a header").is_empty());
        }
    }

    #[test]
    fn explicitly_named_long_checks_are_selected() {
        let names = |tier, wanted: &[&str]| -> Vec<String> {
            let wanted: Vec<String> = wanted.iter().map(|&word| word.to_owned()).collect();
            checks(tier, &wanted).expect("the check table loads").into_iter().map(|check| check.name).collect()
        };
        assert!(!names(Tier::Full, &[]).contains(&"mutants".to_owned()));
        assert!(names(Tier::Long, &[]).contains(&"mutants".to_owned()));
        assert!(names(Tier::Full, &[]).contains(&"clients/kcat".to_owned()));
        assert!(!names(Tier::Full, &[]).contains(&"clients/three".to_owned()));
        assert!(names(Tier::Long, &[]).contains(&"clients/three".to_owned()));
        assert_eq!(names(Tier::Standard, &["mutants"]), ["mutants"]);
        assert_eq!(names(Tier::Standard, &["quorum"]), ["quorum"]);
        assert_eq!(names(Tier::Standard, &["three"]), [BUILD, "clients/three"]);
        assert_eq!(names(Tier::Standard, &["kcat"]), [BUILD, "clients/kcat"]);
        assert_eq!(names(Tier::Standard, &["limits"]), [BUILD, "limits"]);
        assert_eq!(names(Tier::Quick, &[]), ["fmt", "tidy", "clippy", "unit"]);
    }
}
