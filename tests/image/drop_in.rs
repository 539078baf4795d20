//! Runs the image with the typical environment variables and data directories of the four Kafka container images that
//! it replaces.

use crate::podman::{Container, ContainerSpec, Network, READY, image, start_ready};

/// Variables that Kubernetes injects when the cluster has a Service named `kafka`.
const SERVICE_LINKS: [(&str, &str); 6] = [
    ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
    ("KAFKA_SERVICE_HOST", "10.0.0.1"),
    ("KAFKA_SERVICE_PORT", "9092"),
    ("KAFKA_PORT_9092_TCP", "tcp://10.0.0.1:9092"),
    ("KAFKA_PORT_9092_TCP_ADDR", "10.0.0.1"),
    ("KAFKA_PORT_9092_TCP_PORT", "9092"),
];

#[test]
fn kubernetes_service_link_variables_are_ignored() {
    let Some(container) = start_ready(&[], &SERVICE_LINKS, &[]) else { return };
    container.round_trip("localhost:9092");
    let (_, err) = container.logs();
    assert!(!err.contains("WARN"), "{err}");
}

#[test]
fn apache_kafka_environment_works() {
    let environment = [
        ("CLUSTER_ID", "5L6g3nShT-eMCtK--X86sw"),
        ("KAFKA_NODE_ID", "7"),
        ("KAFKA_PROCESS_ROLES", "broker,controller"),
        ("KAFKA_LISTENERS", "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:9092"),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", "7@localhost:9093"),
        ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
        ("KAFKA_NUM_PARTITIONS", "3"),
        ("KAFKA_HEAP_OPTS", "-Xmx256m"),
    ];
    let command = ["/etc/kafka/docker/run", "KAFKA_NUM_PARTITIONS=5"];
    let Some(container) = start_ready(&[], &environment, &command) else { return };
    container.round_trip("localhost:9092");
    let meta = container.sh("cat /var/lib/kafka/data/meta.properties");
    assert!(meta.contains("cluster.id=5L6g3nShT-eMCtK--X86sw") && meta.contains("node.id=7"), "{meta}");
    let topic = container.sh("ottla topic describe there-and-back -o json");
    assert_eq!(topic.matches("\"leader\"").count(), 5, "the container's settings apply: {topic}");
}

#[test]
fn apache_kafka_mounted_config_file_works() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("server.properties"), "num.partitions=4\nlisteners=PLAINTEXT://:9292\n")
        .unwrap();
    let volume = format!("{}:/mnt/shared/config:ro", directory.path().display());
    let Some(container) = start_ready(&["--volume", &volume], &[], &[]) else { return };
    container.round_trip("localhost:9292");
    let (code, _, err) = container.exec(&["ottla", "healthcheck", "--config", "/mnt/shared/config/server.properties"]);
    assert_eq!((code, &*err), (Some(0), ""));
}

#[test]
fn config_map_mounted_over_etc_kafka_works() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("server.properties"), "node.id=3\nlisteners=PLAINTEXT://:9392\n").unwrap();
    let volume = format!("{}:/etc/kafka:ro", directory.path().display());
    let Some(container) = start_ready(&["--volume", &volume, "--read-only"], &[], &[]) else { return };
    container.round_trip("localhost:9392");
}

#[test]
fn confluent_environment_without_listeners_works() {
    let environment = [
        ("KAFKA_BROKER_ID", "1"),
        ("KAFKA_ZOOKEEPER_CONNECT", "zookeeper:2181"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:29092,PLAINTEXT_HOST://localhost:9092"),
        ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
        ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
        ("KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE", "false"),
        ("CONFLUENT_METRICS_ENABLE", "true"),
    ];
    let Some(container) = start_ready(&[], &environment, &["/etc/confluent/docker/run"]) else { return };
    container.round_trip("localhost:29092");
    container.round_trip("localhost:9092");
    let (_, err) = container.logs();
    assert_eq!(err.matches("zookeeper.connect").count(), 1, "one line: {err}");
    assert_eq!(container.exec(&["ottla", "healthcheck"]).0, Some(0));
}

#[test]
fn bitnami_kafka_environment_works() {
    let directory = tempfile::tempdir().unwrap();
    std::os::unix::fs::chown(directory.path(), Some(1001), Some(1001)).unwrap();
    let volume = format!("{}:/bitnami", directory.path().display());
    let environment = [
        ("ALLOW_PLAINTEXT_LISTENER", "yes"),
        ("KAFKA_ENABLE_KRAFT", "yes"),
        ("KAFKA_KRAFT_CLUSTER_ID", "abcdefghijklmnopqrstuv"),
        ("KAFKA_CFG_NODE_ID", "0"),
        ("KAFKA_CFG_PROCESS_ROLES", "controller,broker"),
        ("KAFKA_CFG_LISTENERS", "PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094"),
        ("KAFKA_CFG_ADVERTISED_LISTENERS", "PLAINTEXT://:9092,EXTERNAL://localhost:9094"),
        ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
        ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "0@localhost:9093"),
        ("KAFKA_CFG_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("BITNAMI_DEBUG", "true"),
    ];
    let command = ["/opt/bitnami/scripts/kafka/entrypoint.sh", "/opt/bitnami/scripts/kafka/run.sh"];
    let Some(container) = start_ready(&["--volume", &volume], &environment, &command) else { return };
    container.round_trip("localhost:9092");
    container.round_trip("localhost:9094");
    assert!(directory.path().join("kafka/data/meta.properties").is_file(), "the data is on Bitnami's volume path");
}

#[test]
fn wurstmeister_kafka_environment_works() {
    let directory = tempfile::tempdir().unwrap();
    std::os::unix::fs::chown(directory.path(), Some(1001), Some(0)).unwrap();
    let volume = format!("{}:/kafka", directory.path().display());
    let environment = [
        ("KAFKA_ADVERTISED_HOST_NAME", "localhost"),
        ("KAFKA_ADVERTISED_PORT", "9092"),
        ("KAFKA_ZOOKEEPER_CONNECT", "zookeeper:2181"),
        ("KAFKA_CREATE_TOPICS", "orders:3:1,state:1:1:compact"),
        ("KAFKA_BROKER_ID", "-1"),
        ("LOG4J_LOGGER_KAFKA", "DEBUG"),
        ("START_TIMEOUT", "10"),
    ];
    let Some(container) = start_ready(&["--volume", &volume], &environment, &["start-kafka.sh"]) else { return };
    let topics = container.sh("ottla topic list");
    assert!(topics.contains("orders") && topics.contains("state"), "{topics}");
    let state = container.sh("ottla topic describe state");
    assert!(state.contains("compact"), "{state}");
    container.round_trip("localhost:9092");
    assert!(directory.path().join("data/meta.properties").is_file());
}

#[test]
fn wurstmeister_hostname_command_fails_startup() {
    let Some(image) = image() else { return };
    let environment = [("HOSTNAME_COMMAND", "hostname -i"), ("KAFKA_SSL_KEYSTORE_LOCATION", "/x")];
    let container = Container::run(image, &ContainerSpec { environment: &environment, ..ContainerSpec::default() });
    assert_eq!(container.wait_for_exit(), 1);
    let (_, err) = container.logs();
    assert!(err.contains("HOSTNAME_COMMAND is not supported") && err.contains("KAFKA_ADVERTISED_HOST_NAME"), "{err}");
}

#[test]
fn initdb_script_runs_before_the_broker() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("first.sh"), "echo prepared\n").unwrap();
    let volume = format!("{}:/docker-entrypoint-initdb.d:ro", directory.path().display());
    let Some(container) = start_ready(&["--volume", &volume], &[], &[]) else { return };
    assert!(container.logs().0.starts_with("prepared\n"));
}

#[test]
fn health_check_finds_the_broker_however_it_was_started() {
    let Some(image) = image() else { return };
    let health = |container: &Container| container.exec(&["/opt/ottla/healthcheck"]).0;
    for script in [
        "exec /opt/ottla/run",
        "KAFKA_LISTENERS=SASL_SSL://:9192 OTTLA_USERS=admin:long-enough-secret /etc/confluent/docker/run; exit",
        "cd /tmp && echo listeners=PLAINTEXT://:1 > f && kafka-server-start.sh f --override listeners=PLAINTEXT://:9292",
        "ottla --set listeners=PLAINTEXT://:9392 --set ottla.ready.lines=true",
    ] {
        let container = Container::run(image, &ContainerSpec { command: &["sh", "-c", script], ..Default::default() });
        container.wait_for(READY);
        assert_eq!(health(&container), Some(0), "{script}: {:?}", container.exec(&["/opt/ottla/healthcheck"]));
    }
    let idle =
        |environment| Container::run(image, &ContainerSpec { options: &[], environment, command: &["sleep", "1000"] });
    assert_eq!(health(&idle(&[])), Some(0), "a container for tools");
    assert_eq!(health(&idle(&[("KAFKA_LISTENERS", "PLAINTEXT://:9092")])), Some(1), "before its start script");
}

#[test]
fn member_without_a_quorum_passes_only_the_image_health_check() {
    let environment = [("KAFKA_NODE_ID", "1"), ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@127.0.0.1:9093,2@127.0.0.2:9193")];
    let Some(image) = image() else { return };
    let container = Container::run(image, &ContainerSpec { environment: &environment, ..Default::default() });
    container.sh("for _ in $(seq 300); do /opt/ottla/healthcheck && exit; sleep 0.1; done; exit 1");
    assert_eq!(container.exec(&["ottla", "healthcheck"]).0, Some(1));
}

#[test]
fn host_is_sent_to_localhost_and_other_containers_to_the_broker() {
    let Some((image, network)) = image().and_then(|image| Some((image, Network::create()?))) else { return };
    let addresses = [1, 2, 3].map(|number| network.address(number));
    // A published port connects from the gateway. This network has none, so a container takes its place.
    let script = "until grep -q '^eth0.00000000' /proc/net/route; do sleep 0.02; done; exec /opt/ottla/run";
    let run = |address: &str, command| {
        let options = ["--network", &network.name, "--ip", address];
        Container::run(image, &ContainerSpec { options: &options, environment: &[], command })
    };
    let commands = [&["sh", "-c", script][..], &["sleep", "1000"], &["sleep", "1000"]];
    let [broker, gateway, other] = [0, 1, 2].map(|index| run(&addresses[index], commands[index]));
    let mut route = std::process::Command::new("nsenter");
    route.args(["--net", "--target", &broker.pid().to_string(), "ip", "route", "add", "default", "via", &addresses[1]]);
    assert!(route.status().unwrap().success());
    broker.wait_for(READY);
    let bootstrap = format!("{}:9092", addresses[0]);
    let (_, out, err) = gateway.exec(&["kafka-broker-api-versions", "--bootstrap-server", &bootstrap]);
    assert!(format!("{out}{err}").contains("localhost:9092"), "{out}{err}");
    other.round_trip(&bootstrap);
}
