//! Process metrics, under the standard names of the Prometheus client libraries.

use std::fs;

use super::exposition::Exposition;
use super::exposition::MetricType::{Counter, Gauge};

/// The unit in which Linux reports CPU time to every program (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// Writes the metrics read from `/proc`, or nothing on systems without it.
pub(super) fn write(out: &mut Exposition<'_>) {
    if let Some(stat) = platform::read_proc("self/stat") {
        // Start after the last `)`, at field 3. Field 2 is the parenthesized command name, which may contain any
        // character, including spaces.
        let fields: Vec<f64> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().map(number).collect();
        let field = |number: usize| fields.get(number - 3).copied().unwrap_or_default();
        let cpu_seconds = (field(14) + field(15)) / TICKS_PER_SECOND;
        out.single("process_cpu_seconds_total", Counter, "Total user and system CPU time, in seconds.", cpu_seconds);
        out.single("process_threads", Gauge, "Number of OS threads.", field(20));
        out.single("process_virtual_memory_bytes", Gauge, "Virtual memory size, in bytes.", field(23));
        let started = boot_seconds() + field(22) / TICKS_PER_SECOND;
        out.single(
            "process_start_time_seconds",
            Gauge,
            "Start time of the process, in seconds since the Unix epoch.",
            started,
        );
    }
    if let Some(bytes) = resident_bytes() {
        out.single("process_resident_memory_bytes", Gauge, "Resident memory size, in bytes.", bytes);
    }
    if let Some(Ok(entries)) = platform::proc_path("self/fd").map(fs::read_dir) {
        // Exclude the descriptor used to list the directory.
        out.single("process_open_fds", Gauge, "Open file descriptors.", entries.count().saturating_sub(1));
    }
    if let Some(limit) = read_proc_value("self/limits", "Max open files") {
        out.single("process_max_fds", Gauge, "Maximum number of open file descriptors.", limit);
    }
    for (name, key) in [
        ("kafka_server_kafkaserver_linux_disk_read_bytes", "read_bytes:"),
        ("kafka_server_kafkaserver_linux_disk_write_bytes", "write_bytes:"),
    ] {
        if let Some(bytes) = read_proc_value("self/io", key) {
            out.single(name, Gauge, "Bytes that this process read from or wrote to disk.", bytes);
        }
    }
}

/// Returns the resident set size.
pub fn resident_bytes() -> Option<u64> {
    Some(read_proc_value("self/status", "VmRSS:")? * 1024)
}

/// Returns the number that follows `key` at the start of a line.
fn read_proc_value(name: &str, key: &str) -> Option<u64> {
    let text = platform::read_proc(name)?;
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    line.split_whitespace().next()?.parse().ok()
}

fn boot_seconds() -> f64 {
    read_proc_value("stat", "btime").unwrap_or_default() as f64
}

fn number(text: &str) -> f64 {
    text.parse().unwrap_or_default()
}
