//! Checks that the Sarama client (Go) works against the image when it is started without any setting.

use crate::go_suite;
use crate::podman::{Container, ContainerSpec, DEADLINE, READY, image};

const RELEASE: &str = "1.63";
/// One protocol version is enough here: `tests/clients/sarama` tests all versions against the same broker binary.
const KAFKA_VERSION: &str = "3.6.0";
const TESTS: [&str; 3] = ["TestProduce", "TestIdempotentProducer", "TestGroups"];

#[test]
fn sarama_produces_and_consumes_in_a_group() {
    let Some(image) = image() else { return };
    let Some(directory) = go_suite::build("sarama", RELEASE) else { return };
    let broker = Container::run(image, &ContainerSpec::default());
    broker.wait_for(READY);
    let volume = format!("{}:/sarama:ro", directory.display());
    let options = ["--volume", &volume, "--env", "BROKER=localhost:9092"];
    let filter = format!("^({})$/^{KAFKA_VERSION}$", TESTS.join("|"));
    let command = ["/sarama/sarama.test", "-test.v", "-test.count=1", "-test.run", &filter];
    let report = broker.run_sidecar(image, &options, &command).wait(2 * DEADLINE);
    for test in TESTS {
        assert!(report.contains(&format!("--- PASS: {test}/{KAFKA_VERSION}")), "{report}");
    }
    assert_eq!(broker.stop().0, 0);
}
