//! Process resource usage, read from `/proc`.

use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Interval between memory samples.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);

/// Cumulative usage since process start, for one process or summed over several.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    /// User and system time of all threads, with 10 ms resolution.
    pub(crate) cpu: Duration,
    /// Bytes written to disk, including dirty pages awaiting writeback.
    pub(crate) written_bytes: u64,
}

impl Usage {
    /// Reads the usage of one process. Fails if the process has exited.
    pub(crate) fn of(pid: u32) -> io::Result<Usage> {
        let io_stats = fs::read_to_string(format!("/proc/{pid}/io"))?;
        Ok(Usage { cpu: cpu(&stat(pid)?), written_bytes: field(&io_stats, "write_bytes:") })
    }

    /// Sums the usage of several processes. Fails if any of them has exited.
    pub(crate) fn of_all(pids: &[u32]) -> io::Result<Usage> {
        pids.iter().try_fold(Usage::default(), |sum, pid| {
            let Usage { cpu, written_bytes } = Usage::of(*pid)?;
            Ok(Usage { cpu: sum.cpu + cpu, written_bytes: sum.written_bytes + written_bytes })
        })
    }
}

/// Resident memory in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResidentMemory {
    /// Private memory, such as heap and stacks.
    pub(crate) anonymous: u64,
    /// Mapped files, including the executable.
    pub(crate) file: u64,
    /// Anonymous, file-backed and shared memory.
    pub(crate) total: u64,
}

impl ResidentMemory {
    pub(crate) fn of(pid: u32) -> io::Result<ResidentMemory> {
        let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
        let bytes = |name| 1024 * field(&status, name);
        Ok(ResidentMemory { anonymous: bytes("RssAnon:"), file: bytes("RssFile:"), total: bytes("VmRSS:") })
    }

    /// Sums over several processes. Shared pages, such as the executable, count once per process.
    pub(crate) fn of_all(pids: &[u32]) -> io::Result<ResidentMemory> {
        pids.iter().try_fold(ResidentMemory::default(), |sum, pid| {
            let ResidentMemory { anonymous, file, total } = ResidentMemory::of(*pid)?;
            Ok(ResidentMemory { anonymous: sum.anonymous + anonymous, file: sum.file + file, total: sum.total + total })
        })
    }
}

/// Samples the memory of processes on a background thread until dropped.
pub(crate) struct PeakSampler {
    peak: Arc<[AtomicU64; 3]>,
    stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl PeakSampler {
    pub(crate) fn start(pids: &[u32]) -> PeakSampler {
        let pids = pids.to_vec();
        let (peak, stopped) = (Arc::<[AtomicU64; 3]>::default(), Arc::<AtomicBool>::default());
        let (peaks, is_stopped) = (Arc::clone(&peak), Arc::clone(&stopped));
        let sample = move || {
            while !is_stopped.load(Ordering::Relaxed)
                && let Ok(resident) = ResidentMemory::of_all(&pids)
            {
                let ResidentMemory { anonymous, file, total } = resident;
                for (peak, current) in peaks.iter().zip([anonymous, file, total]) {
                    peak.fetch_max(current, Ordering::Relaxed);
                }
                std::thread::sleep(SAMPLE_INTERVAL);
            }
        };
        PeakSampler { peak, stopped, thread: Some(std::thread::spawn(sample)) }
    }

    /// Returns the peak so far of each kind of memory.
    pub(crate) fn peak(&self) -> ResidentMemory {
        let [anonymous, file, total] = [0, 1, 2].map(|kind| self.peak[kind].load(Ordering::Relaxed));
        ResidentMemory { anonymous, file, total }
    }
}

impl Drop for PeakSampler {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Whether the process exists and is not a zombie.
pub(crate) fn is_running(pid: u32) -> bool {
    stat(pid).is_ok_and(|stat| !matches!(stat.first().map(String::as_str), None | Some("Z" | "X")))
}

/// Returns the time since process start, with 10 ms resolution. Fails if the process has exited.
pub(crate) fn process_age(pid: u32) -> io::Result<Duration> {
    let started = ticks(stat(pid)?.get(STARTTIME_FIELD));
    let uptime = fs::read_to_string("/proc/uptime")?;
    let uptime: f64 = uptime.split(' ').next().and_then(|seconds| seconds.parse().ok()).unwrap_or_default();
    Ok(Duration::from_secs_f64(uptime).saturating_sub(started))
}

/// Field indexes in `/proc/PID/stat`, counted from the state field that follows the name.
const UTIME_FIELD: usize = 11;
const STIME_FIELD: usize = 12;
const STARTTIME_FIELD: usize = 19;

fn stat(pid: u32) -> io::Result<Vec<String>> {
    let stat_text = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // Skip past the process name, which is in parentheses and may contain spaces.
    let (_, fields) = stat_text.rsplit_once(") ").ok_or(io::ErrorKind::InvalidData)?;
    Ok(fields.split(' ').map(str::to_owned).collect())
}

fn cpu(stat: &[String]) -> Duration {
    ticks(stat.get(UTIME_FIELD)) + ticks(stat.get(STIME_FIELD))
}

fn ticks(field: Option<&String>) -> Duration {
    let ticks: u64 = field.and_then(|ticks| ticks.parse().ok()).unwrap_or_default();
    Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64)
}

fn field(text: &str, name: &str) -> u64 {
    let value = text.lines().find_map(|line| line.strip_prefix(name));
    value.and_then(|value| value.split_whitespace().next()?.parse().ok()).unwrap_or_default()
}

/// Unix time in seconds.
pub(crate) fn now_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_usage_of_this_process() {
        let pid = std::process::id();
        let before = Usage::of(pid).unwrap().cpu;
        let mut sum = 0_u64;
        while Usage::of(pid).unwrap().cpu - before < Duration::from_millis(20) {
            sum = std::hint::black_box((0..100_000).fold(sum, u64::wrapping_add));
        }
        let resident = ResidentMemory::of(pid).unwrap();
        assert!(resident.anonymous > 0 && resident.file > 0, "{resident:?}");
        assert!(process_age(pid).unwrap() < Duration::from_secs(3600), "{:?}", process_age(pid));
        assert!(is_running(pid));
        let sampler = PeakSampler::start(&[pid]);
        while sampler.peak().anonymous == 0 {
            std::thread::yield_now();
        }
    }
}
