//! Describes the machine that runs the benchmarks, for the report.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde::Serialize;

use crate::cargo_build;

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
    pub(crate) memory: MemoryInfo,
}

/// The state of memory before the first round. On a fresh VM, the first access to a page is many times slower than
/// later ones.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct MemoryInfo {
    pub(crate) free_bytes: u64,
    /// Size of the page cache.
    pub(crate) cached_bytes: u64,
    pub(crate) swap_bytes: u64,
    /// The transparent huge page mode: always, madvise or never.
    pub(crate) huge_pages: String,
    /// The rates in MB/s at which a large file was written the first and the second time. On a fresh VM, the first
    /// access to a memory page is slow. A much slower first write shows that the machine had such untouched pages, and
    /// may have more.
    pub(crate) first_touch_mb_per_second: f64,
    #[serde(rename = "again_mb_per_second")]
    pub(crate) second_touch_mb_per_second: f64,
}

impl Machine {
    /// Describes this machine and the file system of `directory`. Unavailable values are left empty.
    pub(crate) fn describe(directory: &Path) -> Machine {
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let line = |text: &str, name: &str| {
            let found = text.lines().find(|line| line.starts_with(name)).and_then(|line| line.split_once(':'));
            found.map_or_else(String::new, |(_, value)| value.trim().to_owned())
        };
        let last_output_line = |program: &str, arguments: &[&str]| {
            let output = Command::new(program).args(arguments).current_dir(cargo_build::root()).output();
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
        let memory = MemoryInfo {
            free_bytes: bytes("MemFree"),
            cached_bytes: bytes("Cached"),
            swap_bytes: bytes("SwapTotal"),
            huge_pages: chosen.map_or_else(String::new, |(word, _)| word.to_owned()),
            ..MemoryInfo::default()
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
