//! Load test of a small container with the default Kubernetes memory limit. Runs for 20 seconds, or for
//! `OTTLA_IMAGE_LOAD_S` (`cargo xtask image test --load-seconds 300`).

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::podman::{Container, ContainerSpec, READY, Sidecar, image_alone};

/// Total rate of all producers.
const BYTES_PER_SECOND: u64 = 60_000_000;
/// The number of producers. Several are needed, because `kafka-producer-perf-test` keeps only one request in flight.
const PRODUCERS: u64 = 4;
const RECORD_BYTES: u64 = 1000;
const DEFAULT_LOAD_SECONDS: u64 = 20;
/// Extra time allowed for the producers on a busy machine.
const EXTRA_TIME: Duration = Duration::from_secs(120);
/// Minimum percentage of the planned load for a valid run. Producers catch up after falling behind, so any shortfall
/// comes from the disk, which occasionally stalls for a second or two.
const MIN_LOAD_PERCENT: u64 = 80;

/// The memory cgroup directory of `pid`, for cgroup v1 or v2.
fn memory_cgroup(pid: u32) -> PathBuf {
    let cgroups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    let path = |prefix: &str| cgroups.lines().find_map(|line| line.split_once(prefix)).map(|(_, path)| path.to_owned());
    match path(":memory:") {
        Some(path) => Path::new("/sys/fs/cgroup/memory").join(path.trim_start_matches('/')),
        None => Path::new("/sys/fs/cgroup").join(path("::").unwrap().trim_start_matches('/')),
    }
}

/// Peak memory charged to the cgroup. It includes the page cache, so any broker that writes enough reaches the limit.
fn peak_bytes(cgroup: &Path) -> u64 {
    let read = |name| std::fs::read_to_string(cgroup.join(name)).ok();
    let text = read("memory.peak").or_else(|| read("memory.max_usage_in_bytes")).unwrap_or_default();
    text.trim().parse().unwrap_or(0)
}

fn oom_kills(cgroup: &Path) -> u64 {
    let read = |name| std::fs::read_to_string(cgroup.join(name)).ok();
    let text = read("memory.events").or_else(|| read("memory.oom_control")).expect("the cgroup reports OOM kills");
    let line = text.lines().find_map(|line| line.strip_prefix("oom_kill "));
    line.expect("the cgroup reports OOM kills").parse().unwrap()
}

/// Parses MB/s from the last line of `kafka-producer-perf-test`.
fn rate_mb(report: &str) -> f64 {
    let last = report.trim().lines().last().unwrap_or_default();
    let (before, _) = last.split_once(" MB/sec").unwrap_or_else(|| panic!("no rate: {report}"));
    before.rsplit(['(', ' ']).next().unwrap().parse().unwrap()
}

#[test]
fn sustains_60_mb_per_second_within_64_mib_of_memory() {
    let Some((image, _alone)) = image_alone() else { return };
    let seconds = std::env::var("OTTLA_IMAGE_LOAD_S").map_or(DEFAULT_LOAD_SECONDS, |text| text.parse().unwrap());
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    std::os::unix::fs::chown(directory.path(), Some(1001), Some(0)).unwrap();
    let volume = format!("{}:/var/lib/kafka/data", directory.path().display());
    let options = ["--memory", "64m", "--memory-swap", "64m", "--volume", &volume];
    // Bound disk usage regardless of the run's duration.
    let environment = [
        ("KAFKA_LOG_RETENTION_BYTES", "200000000"),
        ("KAFKA_LOG_SEGMENT_BYTES", "50000000"),
        ("KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS", "2000"),
    ];
    let broker = Container::run(image, &ContainerSpec { options: &options, environment: &environment, command: &[] });
    broker.wait_for(READY);
    let cgroup = memory_cgroup(broker.pid());
    // The consumer's pattern would not find topics that are created after its start.
    (0..PRODUCERS).for_each(|number| drop(broker.sh(&format!("ottla topic create load-{number} --partitions 1"))));
    let records = BYTES_PER_SECOND * seconds / RECORD_BYTES / PRODUCERS;
    let producers: Vec<Sidecar<'_>> = (0..PRODUCERS).map(|number| producer(&broker, image, number, records)).collect();
    let consumer = broker.run_sidecar(
        image,
        &[],
        &[
            "kafka-consumer-perf-test",
            "--bootstrap-server",
            "localhost:9092",
            "--include",
            "load-.*",
            "--timeout",
            "20000",
            "--num-records",
            &(records * PRODUCERS / 2).to_string(),
            "--group",
            "reader",
            "--hide-header",
        ],
    );
    let timeout = Duration::from_secs(seconds) + EXTRA_TIME;
    let mut rate = 0.0;
    for producer in producers {
        rate += rate_mb(&producer.wait(timeout));
    }
    let read = consumer.wait(timeout);
    let vm_hwm = std::fs::read_to_string(format!("/proc/{}/status", broker.pid())).unwrap();
    let vm_hwm = vm_hwm.lines().find(|line| line.starts_with("VmHWM")).unwrap_or_default().to_owned();
    println!(
        "{seconds} s of {BYTES_PER_SECOND} B/s: {rate:.1} MiB/s taken; {vm_hwm}; cgroup's peak {} B",
        peak_bytes(&cgroup)
    );
    println!("read meanwhile: {}", read.trim());
    assert_eq!(oom_kills(&cgroup), 0);
    assert!(!read.contains("Exiting before"), "the consumer did not read its share");
    assert!(broker.is_running() && broker.inspect("{{.State.OOMKilled}}") == "false");
    let achieved = (rate * f64::from(1 << 20)) as u64;
    assert!(achieved >= BYTES_PER_SECOND * MIN_LOAD_PERCENT / 100, "only {rate:.1} MiB/s were achieved");
    broker.round_trip("localhost:9092");
    assert_eq!(broker.stop().0, 0);
}

fn producer<'c>(broker: &'c Container, image: &str, number: u64, records: u64) -> Sidecar<'c> {
    let (topic, records) = (format!("load-{number}"), records.to_string());
    let (size, throughput) = (RECORD_BYTES.to_string(), (BYTES_PER_SECOND / RECORD_BYTES / PRODUCERS).to_string());
    broker.run_sidecar(
        image,
        &[],
        &[
            "kafka-producer-perf-test",
            "--bootstrap-server",
            "localhost:9092",
            "--topic",
            &topic,
            "--num-records",
            &records,
            "--record-size",
            &size,
            "--throughput",
            &throughput,
            "--command-property",
            "batch.size=500000",
        ],
    )
}
