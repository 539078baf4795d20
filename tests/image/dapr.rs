//! Runs Dapr's Kafka component like a sidecar: in the broker container's network but outside its resource limits.

use std::time::Duration;

use crate::go_suite;
use crate::podman::{Container, ContainerSpec, DEADLINE, READY, image};

/// Minimal pod resource limits.
const SMALL_POD_LIMITS: &[&str] = &["--memory", "64m", "--cpus", "0.1", "--read-only", "--read-only-tmpfs=false"];
/// The Dapr release for which `tests/clients/dapr` is built.
const RELEASE: &str = "1.19";

#[test]
fn dapr_round_trips_thousand_events_on_a_tenth_of_a_cpu() {
    let Some(image) = image() else { return };
    let Some(directory) = go_suite::build("dapr", RELEASE) else { return };
    let broker = Container::run(image, &ContainerSpec { options: SMALL_POD_LIMITS, ..ContainerSpec::default() });
    broker.wait_for(READY);
    println!("ready: {}", broker.logs().1.lines().filter(|line| line.contains(" ready ")).collect::<String>());
    let volume = format!("{}:/dapr:ro", directory.display());
    let options = ["--volume", &volume, "--env", "BROKER=localhost:9092"];
    let command = ["/dapr/dapr.test", "-test.v", "-test.count=1", "-test.run", "^TestThousandEvents$"];
    let report = broker.run_sidecar(image, &options, &command).wait(DEADLINE + Duration::from_secs(60));
    println!("{}", report.lines().filter(|line| line.contains("events:")).collect::<String>().trim());
    assert!(report.contains("--- PASS: TestThousandEvents"), "{report}");
    assert_eq!(broker.inspect("{{.State.OOMKilled}}"), "false");
}
