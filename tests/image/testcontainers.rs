//! Reproduces how each Testcontainers module starts Kafka: its environment, the command that waits for a script, the
//! script that it copies into the running container, and the log line that it waits for. Port 32768 stands in for the
//! randomly mapped port.

use crate::podman::{Container, ContainerSpec, READY, image};

struct TestcontainersModule {
    environment: Vec<(&'static str, &'static str)>,
    options: &'static [&'static str],
    command: &'static [&'static str],
    /// The path and content of the startup script that the module copies into the running container.
    script: Option<(&'static str, &'static str)>,
    ready_line: &'static str,
    /// The broker's address within the container's network.
    internal_address: &'static str,
}

fn start(module: &TestcontainersModule) -> Option<Container> {
    let spec = ContainerSpec { options: module.options, environment: &module.environment, command: module.command };
    let container = Container::run(image()?, &spec);
    if let Some((path, content)) = module.script {
        container.copy_in(path, content);
    }
    let out = container.wait_for(module.ready_line);
    assert_eq!(out.matches(module.ready_line).count(), 1, "{out}");
    container.round_trip(module.internal_address);
    Some(container)
}

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";
const CLIENTS_ON_9092: &str = "PLAINTEXT://0.0.0.0:9092,BROKER://0.0.0.0:9093,CONTROLLER://0.0.0.0:9094";
const CLIENTS_ON_9093: &str = "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092,CONTROLLER://0.0.0.0:9094";
const JAVA_COMMAND: &[&str] =
    &["sh", "-c", "while [ ! -f /tmp/testcontainers_start.sh ]; do sleep 0.1; done; /tmp/testcontainers_start.sh"];

const SINGLE_REPLICA_SETTINGS: [(&str, &str); 6] = [
    ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
    ("KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR", "1"),
    ("KAFKA_TRANSACTION_STATE_LOG_MIN_ISR", "1"),
    ("KAFKA_LOG_FLUSH_INTERVAL_MESSAGES", "9223372036854775807"),
    ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
];

fn with_one_replica(rest: &[(&'static str, &'static str)]) -> Vec<(&'static str, &'static str)> {
    SINGLE_REPLICA_SETTINGS.iter().chain(rest).copied().collect()
}

/// The environment that Testcontainers modules set when they start a combined broker and controller.
fn kraft_environment(listeners: &'static str, cluster_id: &'static str) -> Vec<(&'static str, &'static str)> {
    with_one_replica(&[
        ("CLUSTER_ID", cluster_id),
        ("KAFKA_LISTENERS", listeners),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
        ("KAFKA_PROCESS_ROLES", "broker,controller"),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@localhost:9094"),
        ("KAFKA_NODE_ID", "1"),
        ("KAFKA_BROKER_ID", "1"),
    ])
}

/// The environment that Testcontainers modules set when they also start ZooKeeper.
fn zookeeper_environment() -> Vec<(&'static str, &'static str)> {
    with_one_replica(&[
        ("KAFKA_LISTENERS", "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
        ("KAFKA_ADVERTISED_LISTENERS", "BROKER://localhost:9092"),
        ("KAFKA_ZOOKEEPER_CONNECT", "localhost:2181"),
        ("KAFKA_BROKER_ID", "1"),
    ])
}

#[test]
fn java_apache_module_starts() {
    let mut environment =
        kraft_environment("PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094,TC-0://kafka:19092", CLUSTER_ID);
    environment.retain(|(variable, _)| *variable != "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP");
    environment.push((
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP",
        "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TC-0:PLAINTEXT",
    ));
    start(&TestcontainersModule {
        environment,
        options: &["--add-host", "kafka:127.0.0.1"],
        command: JAVA_COMMAND,
        script: Some((
            "/tmp/testcontainers_start.sh",
            "#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://box:9093,TC-0://kafka:19092\n\
             /etc/kafka/docker/run \n",
        )),
        ready_line: READY,
        internal_address: "kafka:19092",
    });
}

#[test]
fn java_confluent_module_starts() {
    start(&TestcontainersModule {
        environment: kraft_environment("PLAINTEXT://:9092,BROKER://:9093,CONTROLLER://:9094", CLUSTER_ID),
        options: &["--add-host", "box:127.0.0.1"],
        command: JAVA_COMMAND,
        script: Some((
            "/tmp/testcontainers_start.sh",
            "#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://box:9093\n\
             /etc/confluent/docker/run \n",
        )),
        ready_line: READY,
        internal_address: "box:9093",
    });
}

#[test]
fn java_legacy_confluent_module_starts() {
    let module = TestcontainersModule {
        environment: zookeeper_environment(),
        options: &["--add-host", "box:127.0.0.1"],
        command: &[
            "sh",
            "-c",
            "#!/bin/bash\necho 'clientPort=2181' > zookeeper.properties\n\
             echo 'dataDir=/var/lib/zookeeper/data' >> zookeeper.properties\n\
             echo 'dataLogDir=/var/lib/zookeeper/log' >> zookeeper.properties\n\
             zookeeper-server-start zookeeper.properties &\n\
             echo '' > /etc/confluent/docker/ensure \n/etc/confluent/docker/run \n",
        ],
        script: None,
        ready_line: "[KafkaServer id=1] started",
        internal_address: "localhost:9092",
    };
    let Some(container) = start(&module) else { return };
    let listeners_config = "advertised.listeners=[PLAINTEXT://localhost:32768,BROKER://box:9092]";
    advertise(&container, "BROKER://box:9092", listeners_config);
}

/// Sets the running broker's advertised listeners dynamically.
fn advertise(container: &Container, bootstrap: &str, listeners_config: &str) {
    let mut command = vec!["kafka-configs", "--alter", "--bootstrap-server", bootstrap];
    command.extend(["--entity-type", "brokers", "--entity-name", "1", "--add-config", listeners_config]);
    let (code, out, err) = container.exec(&command);
    assert_eq!(code, Some(0), "{out}{err}");
    // Only clients of the updated listener get the new address.
    let describe_cluster = |bootstrap: &str| container.sh(&format!("ottla cluster -o json -b {bootstrap}"));
    assert!(describe_cluster("localhost:9093").contains("32768"), "{}", describe_cluster("localhost:9093"));
    assert!(describe_cluster("localhost:9092").contains("9092"), "{}", describe_cluster("localhost:9092"));
}

#[test]
fn go_module_starts() {
    // `WithClusterID` sets the cluster ID. The module's script still runs `kafka-storage format` with another ID and
    // ignores the resulting error.
    let mut environment = kraft_environment(CLIENTS_ON_9093, "test-cluster");
    environment.push(("KAFKA_REST_BOOTSTRAP_SERVERS", CLIENTS_ON_9093));
    start(&TestcontainersModule {
        environment,
        options: &["--entrypoint", "sh", "--add-host", "box:127.0.0.1"],
        command: &[
            "-c",
            "while [ ! -f /usr/sbin/testcontainers_start.sh ]; do sleep 0.1; done; bash /usr/sbin/testcontainers_start.sh",
        ],
        script: Some((
            "/usr/sbin/testcontainers_start.sh",
            "#!/bin/bash\nsource /etc/confluent/docker/bash-config\n\
             export KAFKA_ADVERTISED_LISTENERS=\"PLAINTEXT://localhost:32768,BROKER://box:9092${EXTRA_ADVERTISED_LISTENERS:+,${EXTRA_ADVERTISED_LISTENERS}}\"\n\
             echo Starting Kafka KRaft mode\n\
             sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure\n\
             echo 'kafka-storage format --ignore-formatted -t \"$(kafka-storage random-uuid)\" -c /etc/kafka/kafka.properties' >> /etc/confluent/docker/configure\n\
             echo '' > /etc/confluent/docker/ensure\n\
             /etc/confluent/docker/configure\n/etc/confluent/docker/launch",
        )),
        ready_line: READY,
        internal_address: "box:9092",
    });
}

#[test]
fn python_module_starts() {
    start(&TestcontainersModule {
        environment: zookeeper_environment().into_iter().filter(|(name, _)| !name.contains("ZOOKEEPER")).collect(),
        options: &["--add-host", "box:127.0.0.1"],
        command: &["sh", "-c", "while [ ! -f /tc-start.sh ]; do sleep 0.1; done; sh /tc-start.sh"],
        script: Some((
            "/tc-start.sh",
            "#!/bin/bash\n\n                echo 'clientPort=2181' > zookeeper.properties\n\
             \x20               echo 'dataDir=/var/lib/zookeeper/data' >> zookeeper.properties\n\
             \x20               zookeeper-server-start zookeeper.properties &\n\
             \x20               export KAFKA_ZOOKEEPER_CONNECT='localhost:2181'\n\n\
             export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://$(hostname -i):9092\n\
             . /etc/confluent/docker/bash-config\n/etc/confluent/docker/configure\n/etc/confluent/docker/launch",
        )),
        ready_line: "[KafkaServer id=1] started",
        internal_address: "localhost:9092",
    });
}

#[test]
fn python_kraft_module_starts() {
    // The cluster ID is 16 random bytes in standard padded base64.
    start(&TestcontainersModule {
        environment: kraft_environment(CLIENTS_ON_9093, "+9/Ax6o1SkSd+2Hn/2Zq3A=="),
        options: &["--add-host", "box:127.0.0.1"],
        command: &["sh", "-c", "while [ ! -f /tc-start.sh ]; do sleep 0.1; done; sh /tc-start.sh"],
        script: Some((
            "/tc-start.sh",
            "#!/bin/bash\n\n                    sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure\n\
             \x20                   echo 'kafka-storage format --ignore-formatted -t +9/Ax6o1SkSd+2Hn/2Zq3A== -c /etc/kafka/kafka.properties' >> /etc/confluent/docker/configure\n\n\
             export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://$(hostname -i):9092\n\
             . /etc/confluent/docker/bash-config\n/etc/confluent/docker/configure\n/etc/confluent/docker/launch",
        )),
        ready_line: "Kafka Server started",
        internal_address: "localhost:9092",
    });
}

#[test]
fn nodejs_module_starts() {
    let mut environment = kraft_environment(CLIENTS_ON_9093, CLUSTER_ID);
    environment.push(("KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE", "false"));
    let module = TestcontainersModule {
        environment,
        options: &["--entrypoint", "sh", "--add-host", "box:127.0.0.1"],
        command: &[
            "-c",
            "echo 'Waiting for script...'; while [ ! -f /testcontainers_start.sh ]; do sleep 0.1; done; /testcontainers_start.sh",
        ],
        script: Some((
            "/testcontainers_start.sh",
            "#!/bin/bash\nexport KAFKA_ADVERTISED_LISTENERS=BROKER://box:9092,PLAINTEXT://localhost:32768\n\
             /etc/confluent/docker/run \n",
        )),
        ready_line: READY,
        internal_address: "box:9092",
    };
    let Some(container) = start(&module) else { return };
    // The Testcontainers module detects the listening port from inside the container in one of the following ways.
    // 0x2385 is port 9093.
    let listening = "cat /proc/net/tcp* | awk '{print $2}' | grep -i :2385";
    assert!(!container.sh(listening).is_empty());
    assert_eq!(container.exec(&["bash", "-c", "</dev/tcp/localhost/9093"]).0, Some(0));
    assert_ne!(container.exec(&["bash", "-c", "</dev/tcp/localhost/9999"]).0, Some(0));
    assert_eq!(container.exec(&["nc", "-vz", "-w", "1", "localhost", "9093"]).0, Some(0));
    assert_eq!(container.exec(&["nc", "-z", "localhost", "9092"]).0, Some(0));
    assert_ne!(container.exec(&["nc", "-z", "localhost", "9999"]).0, Some(0));
}

#[test]
fn dotnet_module_starts() {
    for run in ["/etc/kafka/docker/run", "/etc/confluent/docker/run"] {
        let script = format!(
            "#!/bin/bash\n\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://127.0.0.1:9093,\nexec {run}\n"
        );
        start(&TestcontainersModule {
            environment: kraft_environment(CLIENTS_ON_9092, CLUSTER_ID),
            options: &["--entrypoint", "[\"/bin/sh\",\"-c\"]"],
            command: &["while [ ! -f /testcontainers.sh ]; do sleep 0.1; done; /testcontainers.sh"],
            script: Some(("/testcontainers.sh", script.leak())),
            ready_line: READY,
            internal_address: "127.0.0.1:9093",
        });
    }
}

#[test]
fn dotnet_zookeeper_module_starts() {
    start(&TestcontainersModule {
        environment: zookeeper_environment(),
        options: &["--entrypoint", "[\"/bin/sh\",\"-c\"]"],
        command: &["while [ ! -f /testcontainers.sh ]; do sleep 0.1; done; /testcontainers.sh"],
        script: Some((
            "/testcontainers.sh",
            "#!/bin/bash\n\necho 'clientPort=2181' > zookeeper.properties\n\
             echo 'dataDir=/var/lib/zookeeper/data' >> zookeeper.properties\n\
             zookeeper-server-start zookeeper.properties &\n\n\
             export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:32768,BROKER://127.0.0.1:9092,\n\
             echo '' > /etc/confluent/docker/ensure\nexec /etc/confluent/docker/run\n",
        )),
        ready_line: "[KafkaServer id=1] started",
        internal_address: "127.0.0.1:9092",
    });
}

#[test]
fn rust_apache_module_starts() {
    let environment = kraft_environment(CLIENTS_ON_9092, "5L6g3nShT-eMCtK--X86sw");
    let spec = ContainerSpec {
        environment: &environment,
        options: &["--entrypoint", "bash"],
        command: &[
            "-c",
            "while [ ! -f /opt/kafka/testcontainers_start.sh  ]; do sleep 0.1; done; \
             chmod 755 /opt/kafka/testcontainers_start.sh && /opt/kafka/testcontainers_start.sh",
        ],
    };
    let Some(image) = image() else { return };
    let container = Container::run(image, &spec);
    // The script is written from inside, as the container's user.
    container.sh(
        "printf '#!/usr/bin/env bash\\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://127.0.0.1:32768,BROKER://localhost:9093\\n\
         /etc/kafka/docker/run \\n' > /opt/kafka/testcontainers_start.sh",
    );
    container.wait_for("Kafka Server started");
    container.round_trip("localhost:9093");
}

#[test]
fn rust_confluent_module_starts() {
    let module = TestcontainersModule {
        environment: vec![
            ("KAFKA_ZOOKEEPER_CONNECT", "localhost:2181"),
            ("KAFKA_LISTENERS", "PLAINTEXT://0.0.0.0:9093,BROKER://0.0.0.0:9092"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "BROKER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "BROKER"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://localhost:9093,BROKER://localhost:9092"),
            ("KAFKA_BROKER_ID", "1"),
            ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "1"),
        ],
        options: &[],
        command: &[
            "/bin/bash",
            "-c",
            "\necho 'clientPort=2181' > zookeeper.properties;\n\
             echo 'dataDir=/var/lib/zookeeper/data' >> zookeeper.properties;\n\
             echo 'dataLogDir=/var/lib/zookeeper/log' >> zookeeper.properties;\n\
             zookeeper-server-start zookeeper.properties &\n\
             . /etc/confluent/docker/bash-config &&\n/etc/confluent/docker/configure &&\n/etc/confluent/docker/launch",
        ],
        script: None,
        ready_line: "Creating new log file",
        internal_address: "localhost:9092",
    };
    let Some(container) = start(&module) else { return };
    container.wait_for("Checking need to trigger auto leader balancing");
    advertise(&container, "0.0.0.0:9092", "advertised.listeners=[PLAINTEXT://127.0.0.1:32768,BROKER://localhost:9092]");
}
