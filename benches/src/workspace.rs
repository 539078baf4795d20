//! Builds the binaries under test and describes the machine.

use std::ffi::OsStr;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde::Serialize;

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Cargo's target directory.
pub(crate) fn target_dir() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// A command that runs the already built `xtask` binary.
pub(crate) fn xtask() -> Command {
    Command::new(target_dir().join("debug/xtask"))
}

/// A command that runs the Cargo that built this program, in the workspace root.
pub(crate) fn cargo() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root());
    cargo
}

/// Builds the broker and returns its path. `symbols` adds symbols and frame pointers for profiling.
pub(crate) fn build(symbols: bool) -> Result<PathBuf, String> {
    let mut build = cargo();
    build.args(["build", "--quiet", "-p", "ottla", "--profile", if symbols { "profiling" } else { "release" }]);
    if !symbols {
        output(build)?;
        return Ok(target_dir().join("release/ottla"));
    }
    let flags = std::env::var("RUSTFLAGS").unwrap_or_default();
    build.env("RUSTFLAGS", format!("{flags} -C force-frame-pointers=yes"));
    output(build)?;
    Ok(target_dir().join("profiling/ottla"))
}

/// Builds the broker with this program's Cargo profile and returns its path.
pub(crate) fn build_with_same_profile() -> Result<PathBuf, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let profile = match program.parent().and_then(|directory| directory.file_name()?.to_str()) {
        // `dev` is the only profile whose directory has a different name.
        Some("debug") | None => "dev",
        Some(name) => name,
    };
    let mut cargo = cargo();
    cargo.args(["build", "--quiet", "--profile", profile, "-p", "ottla", "--bin", "ottla"]);
    output(cargo)?;
    Ok(program.with_file_name("ottla"))
}

/// Builds `xtask` and downloads Apache Kafka if necessary.
pub(crate) fn fetch_kafka() -> Result<(), String> {
    let mut build = cargo();
    build.args(["build", "--quiet", "-p", "xtask"]);
    output(build)?;
    let mut fetch = xtask();
    fetch.args(["oracle", "fetch"]);
    output(fetch).map(|_| ())
}

/// Runs a command and returns its stdout. Stderr is inherited. A non-zero exit status is an error.
pub(crate) fn output(mut command: Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("{}: {error}", command.get_program().display()))?;
    if !output.status.success() {
        return Err(format!("{} failed: {}", display_command(&command), output.status));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Formats a command on one line, eliding inline scripts.
fn display_command(command: &Command) -> String {
    let args = std::iter::once(command.get_program()).chain(command.get_args()).map(OsStr::to_string_lossy);
    args.map(|word| if word.contains('\n') { "…".into() } else { word }).collect::<Vec<_>>().join(" ")
}

/// The machine that ran the benchmarks.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Machine {
    pub(crate) processor: String,
    pub(crate) processors: usize,
    pub(crate) memory_bytes: u64,
    pub(crate) kernel: String,
    pub(crate) file_system: String,
    pub(crate) commit: String,
    pub(crate) java: String,
    pub(crate) memory: Memory,
}

/// The state of memory before the first round. On a fresh VM, the first access to a page is many times slower than
/// later ones.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Memory {
    pub(crate) free_bytes: u64,
    /// Size of the page cache.
    pub(crate) cached_bytes: u64,
    pub(crate) swap_bytes: u64,
    /// The transparent huge page mode: always, madvise or never.
    pub(crate) huge_pages: String,
    /// File write rates in MB/s for the first and second pass. A much slower first pass means that the pages were
    /// untouched, and more such pages may remain.
    pub(crate) first_touch_mb_per_second: f64,
    #[serde(rename = "again_mb_per_second")]
    pub(crate) second_touch_mb_per_second: f64,
}

impl Machine {
    /// Describes this machine and the file system of `directory`. Unavailable values are left empty.
    pub(crate) fn describe(directory: &std::path::Path) -> Machine {
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let line = |text: &str, name: &str| {
            let found = text.lines().find(|line| line.starts_with(name)).and_then(|line| line.split_once(':'));
            found.map_or_else(String::new, |(_, value)| value.trim().to_owned())
        };
        let last_output_line = |program: &str, arguments: &[&str]| {
            let output = Command::new(program).args(arguments).current_dir(root()).output();
            let output = output.map(|output| [output.stdout, output.stderr].concat()).unwrap_or_default();
            String::from_utf8_lossy(&output).lines().next_back().unwrap_or_default().trim().to_owned()
        };
        let meminfo = read("/proc/meminfo");
        let bytes = |name: &str| {
            let kib = line(&meminfo, name);
            1024 * kib.split(' ').next().and_then(|kib| kib.parse::<u64>().ok()).unwrap_or_default()
        };
        let huge_pages = read("/sys/kernel/mm/transparent_hugepage/enabled");
        let chosen = huge_pages.split_once('[').and_then(|(_, rest)| rest.split_once(']'));
        let memory = Memory {
            free_bytes: bytes("MemFree"),
            cached_bytes: bytes("Cached"),
            swap_bytes: bytes("SwapTotal"),
            huge_pages: chosen.map_or_else(String::new, |(word, _)| word.to_owned()),
            ..Memory::default()
        };
        Machine {
            processor: line(&read("/proc/cpuinfo"), "model name"),
            processors: std::thread::available_parallelism().map_or(0, usize::from),
            memory_bytes: bytes("MemTotal"),
            kernel: read("/proc/sys/kernel/osrelease").trim().to_owned(),
            file_system: last_output_line("stat", &["-f", "-c", "%T", &directory.display().to_string()]),
            commit: last_output_line("git", &["describe", "--always", "--dirty"]),
            java: last_output_line("java", &["-version"]),
            memory,
        }
    }
}
