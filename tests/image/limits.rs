//! Container restrictions: memory, CPU, a read-only root file system and an arbitrary user.

use std::fs::DirEntry;
use std::time::Duration;

use crate::podman::{Container, ContainerSpec, READY, image, image_alone};

/// Minimal pod resource limits.
const SMALL_POD_LIMITS: &[&str] =
    &["--memory", "64m", "--cpus", "0.1", "--read-only", "--read-only-tmpfs=false", "--user", "54321"];

/// A line of /proc/PID/status, in KiB.
fn status_kib(pid: u32, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let found = status.lines().find_map(|text| text.strip_prefix(field)).unwrap();
    found.trim().trim_end_matches(" kB").parse().unwrap()
}

/// The CPU time in the content of a thread's `schedstat` file. `stat` has only ticks of 10 ms, and rounds two values down.
fn cpu_time(schedstat: &str) -> Duration {
    Duration::from_nanos(schedstat.split(' ').next().unwrap().parse().unwrap())
}

/// Starts a small container, and returns the CPU time that its command needs until the broker is ready.
fn startup_cpu_time(image: &str) -> Duration {
    // The process is runc's until it executes the image's command, and runc takes more CPU time than the broker.
    let command = &["sh", "-c", "cat /proc/$$/schedstat; exec /opt/ottla/run"];
    let container = Container::run(image, &ContainerSpec { options: SMALL_POD_LIMITS, environment: &[], command });
    let runc_time = cpu_time(&container.wait_for(READY));
    // No thread ends this soon after a start without data.
    let threads = std::fs::read_dir(format!("/proc/{}/task", container.pid())).unwrap();
    let read = |thread: DirEntry| cpu_time(&std::fs::read_to_string(thread.path().join("schedstat")).unwrap());
    threads.map(Result::unwrap).map(read).sum::<Duration>() - runc_time
}

#[test]
fn small_container_needs_little_cpu_time_to_start() {
    let Some((image, _alone)) = image_alone() else { return };
    // A virtual machine counts the time that its host takes away, so one start decides nothing.
    let mut times = [(); 5].map(|()| startup_cpu_time(image));
    times.sort();
    println!("processor time until ready: {times:?}");
    let median = times[times.len() / 2];
    assert!(
        median <= Duration::from_millis(60),
        "{median:?} of CPU leave too little of one second at 0.1 CPU for runc"
    );
}

#[test]
fn small_read_only_container_with_arbitrary_user_serves_and_stops() {
    let Some((image, _alone)) = image_alone() else { return };
    let container = Container::run(image, &ContainerSpec { options: SMALL_POD_LIMITS, ..ContainerSpec::default() });
    let out = container.wait_for(READY);
    // The printed time includes podman's startup on a busy machine. The broker logs its own startup time.
    println!("ready {:?} after podman was asked to start it", container.started.elapsed());
    println!("ready: {}", container.logs().1.lines().filter(|line| line.contains("ready")).collect::<String>());
    for line in [READY, "[KafkaServer id=1] started", "Kafka Server started"] {
        assert_eq!(out.matches(line).count(), 1, "{line}: {out}");
    }
    // The RSS would also count the pages of the binary, which the kernel can reclaim.
    let anonymous_kib = status_kib(container.pid(), "RssAnon:");
    println!("anonymous memory when idle: {anonymous_kib} KiB");
    assert!(anonymous_kib <= 4 << 10, "{anonymous_kib} KiB of heap and stacks when idle");
    container.round_trip("localhost:9092");
    assert_eq!(container.exec(&["ottla", "healthcheck"]).0, Some(0));
    assert_eq!(container.exec(&["ottla", "healthcheck", "-b", "localhost:1"]).0, Some(1));
    assert!(container.sh("wget -qO- http://localhost:8080/readyz").contains("ready"));
    assert_eq!(container.exec(&["touch", "/opt/kafka/x"]).0, Some(1), "the root is read-only");
    let (code, elapsed) = container.stop();
    println!("SIGTERM to exit: {elapsed:?}");
    assert_eq!(code, 0);
    assert!(elapsed < Duration::from_secs(2), "{elapsed:?}");
    assert_eq!(container.inspect("{{.State.OOMKilled}}"), "false");
}

#[test]
fn data_survives_container_restart_on_same_volume() {
    let Some(image) = image() else { return };
    let directory = tempfile::tempdir().unwrap();
    // Simulate a volume that another user owns and that has the contents of a new ext4 file system.
    std::fs::create_dir(directory.path().join("lost+found")).unwrap();
    let volume = format!("{}:/var/lib/kafka/data", directory.path().display());
    let options = ["--volume", &volume, "--read-only", "--user", "0"];
    let spec = ContainerSpec { options: &options, ..ContainerSpec::default() };
    let first = Container::run(image, &spec);
    first.wait_for(READY);
    first.round_trip("localhost:9092");
    assert_eq!(first.stop().0, 0);
    let second = Container::run(image, &spec);
    second.wait_for(READY);
    assert_eq!(second.sh("ottla consume there-and-back --from-beginning -n 1"), "b\n");
}

#[test]
fn insufficient_memory_fails_startup_and_names_the_minimum() {
    let Some(image) = image() else { return };
    let options = ["--memory", "24m"];
    let container = Container::run(image, &ContainerSpec { options: &options, ..ContainerSpec::default() });
    assert_eq!(container.wait_for_exit(), 1);
    let (_, err) = container.logs();
    assert!(err.contains("is limited to 25165824 bytes") && err.contains("needs 33554432"), "{err}");
}

#[test]
fn minimum_memory_limit_sustains_load() {
    let Some(image) = image() else { return };
    let options = ["--memory", "32m", "--memory-swap", "32m"];
    let container = Container::run(image, &ContainerSpec { options: &options, ..ContainerSpec::default() });
    container.wait_for(READY);
    container.sh("ottla topic create load --partitions 4");
    // Send 32 MB, as much as the broker's memory limit.
    container.sh("yes 0123456789012345678901234567890123456789012345678901234567890123456789 | head -n 450000 | ottla produce load >&2");
    assert!(container.is_running());
    container.round_trip("localhost:9092");
}

#[test]
fn read_only_data_directory_fails_startup_and_is_named() {
    let Some(image) = image() else { return };
    let directory = tempfile::tempdir().unwrap();
    let volume = format!("{}:/var/lib/kafka/data:ro", directory.path().display());
    let options = ["--volume", &volume];
    let container = Container::run(image, &ContainerSpec { options: &options, ..ContainerSpec::default() });
    assert_eq!(container.wait_for_exit(), 1);
    let (_, err) = container.logs();
    assert!(err.contains("/var/lib/kafka/data"), "{err}");
}
