//! Forms a three-container cluster from typical Compose settings. Each node is configured with the environment
//! variables of a different Kafka image: Apache, Confluent or Bitnami.

use crate::podman::{Container, ContainerSpec, Network, READY, image};

const VOTERS: &str = "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093";
const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";
const PROTOCOL_MAP: &str = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT";

/// Environment variables, the start script and the address that the node's own tools use.
type Node = (&'static [(&'static str, &'static str)], &'static str, &'static str);

const NODES: [Node; 3] = [
    (
        &[
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_PROCESS_ROLES", "broker,controller"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", PROTOCOL_MAP),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", VOTERS),
            ("KAFKA_LISTENERS", "PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:29092"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("CLUSTER_ID", CLUSTER_ID),
            ("KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR", "3"),
            ("KAFKA_LOG_DIRS", "/tmp/kraft-combined-logs"),
        ],
        "/etc/kafka/docker/run",
        "localhost:19092",
    ),
    (
        &[
            ("KAFKA_NODE_ID", "2"),
            ("KAFKA_BROKER_ID", "2"),
            ("KAFKA_PROCESS_ROLES", "broker,controller"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", PROTOCOL_MAP),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", VOTERS),
            ("KAFKA_LISTENERS", "PLAINTEXT://kafka-2:29092,CONTROLLER://kafka-2:9093,PLAINTEXT_HOST://0.0.0.0:9092"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://kafka-2:29092,PLAINTEXT_HOST://localhost:9092"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("CLUSTER_ID", CLUSTER_ID),
            ("KAFKA_LOG4J_ROOT_LOGLEVEL", "WARN"),
        ],
        "/etc/confluent/docker/run",
        "kafka-2:29092",
    ),
    (
        &[
            ("ALLOW_PLAINTEXT_LISTENER", "yes"),
            ("KAFKA_ENABLE_KRAFT", "yes"),
            ("KAFKA_KRAFT_CLUSTER_ID", CLUSTER_ID),
            ("KAFKA_CFG_NODE_ID", "3"),
            ("KAFKA_CFG_PROCESS_ROLES", "controller,broker"),
            ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", VOTERS),
            ("KAFKA_CFG_LISTENERS", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("KAFKA_CFG_ADVERTISED_LISTENERS", "PLAINTEXT://:9092"),
            ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"),
            ("KAFKA_CFG_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("KAFKA_CFG_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
        ],
        "/opt/bitnami/scripts/kafka/run.sh",
        "localhost:9092",
    ),
];

#[test]
fn three_containers_form_a_cluster_from_environment_variables() {
    let Some(image) = image() else { return };
    let Some(network) = Network::create() else { return };
    let names: Vec<String> = (1..=NODES.len()).map(|number| format!("kafka-{number}")).collect();
    let hosts: Vec<String> = (1..).zip(&names).map(|(n, name)| format!("{name}:{}", network.address(n))).collect();
    let start = |(number, &(environment, script, _)): (u8, &Node)| {
        let address = network.address(number);
        let mut options = vec!["--network", &*network.name, "--ip", &*address];
        options.extend(hosts.iter().flat_map(|host| ["--add-host", host.as_str()]));
        Container::run(image, &ContainerSpec { options: &options, environment, command: &[script] })
    };
    let nodes: Vec<Container> = (1..).zip(&NODES).map(start).collect();
    for (node, (_, _, address)) in nodes.iter().zip(&NODES) {
        node.wait_for(READY);
        let output = node.sh(&format!("ottla cluster -o json -b {address}"));
        let cluster: serde_json::Value = serde_json::from_str(&output).unwrap();
        assert_eq!(cluster["cluster_id"], CLUSTER_ID, "{address}: {output}");
        for list in ["brokers", "voters"] {
            assert_eq!(cluster[list].as_array().unwrap().len(), NODES.len(), "{address}: {output}");
        }
    }
    // Produce through one node with a full ISR, and consume through another.
    nodes[2].round_trip("localhost:9092");
    let topic = nodes[0].sh("kafka-topics.sh --bootstrap-server localhost:19092 --describe --topic there-and-back");
    assert!(topic.contains("ReplicationFactor: 3"), "{topic}");
    let read = "ottla consume there-and-back --from-beginning -n 1 -b kafka-2:29092";
    assert_eq!(nodes[1].sh(read), "b\n");
}
