//! Tests that the broker starts with the settings shipped in Kafka's releases and container images.

use super::resolved::broker_config::BrokerConfig;
use super::sources::layers::Layers;
use super::{ConfigInput, ConfigSource, Roles};

/// The settings common to all of Kafka's sample files, apart from identity and listeners.
const COMMON_SETTINGS: &str = "\
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
num.partitions=1
num.recovery.threads.per.data.dir=2
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
log.retention.hours=168
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
";
const PROTOCOLS: &str =
    "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";

/// The result of loading a configuration.
struct LoadOutcome {
    /// The bound and advertised addresses of the client listeners or, on a controller-only node, of the controller
    /// listeners.
    listeners: Vec<String>,
    /// The node's effective roles.
    roles: Roles,
    /// Warnings about unknown keys.
    unknown: Vec<String>,
}

#[track_caller]
fn load(file: &str, environment: &[(&str, &str)]) -> LoadOutcome {
    let on_disk = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(on_disk.path(), file).unwrap();
    let environment = environment.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let input = ConfigInput { environment, file: Some(on_disk.path().into()), ..ConfigInput::default() };
    let (source, warnings) = ConfigSource::load(&input).unwrap_or_else(|error| panic!("{input:?}: {error}"));
    let config = BrokerConfig::build(Layers::static_config(&source)).unwrap();
    let describe = |listener: &super::Listener| match &listener.advertised {
        Some((host, port)) => format!("{listener} advertised as {host}:{port}"),
        None => listener.to_string(),
    };
    let warnings_containing = |text: &str| warnings.iter().filter(|warning| warning.contains(text)).cloned().collect();
    LoadOutcome {
        listeners: match config.membership.as_ref().filter(|_| config.listeners.is_empty()) {
            Some(membership) => membership.listeners().iter().map(describe).collect(),
            None => config.listeners.iter().map(|listener| describe(listener)).collect(),
        },
        roles: config.roles(),
        unknown: warnings_containing("is unknown"),
    }
}

#[test]
fn sample_files_of_kafka_releases_load() {
    let combined_listeners = "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ninter.broker.listener.name=PLAINTEXT\n";
    let broker = "process.roles=broker\nnode.id=2\nlisteners=PLAINTEXT://localhost:9092\n\
                  inter.broker.listener.name=PLAINTEXT\nadvertised.listeners=PLAINTEXT://localhost:9092\n";
    let names = format!("controller.listener.names=CONTROLLER\nlistener.security.protocol.map={PROTOCOLS}\n");
    let voters = "controller.quorum.voters=1@localhost:9093\n";
    let servers = "controller.quorum.bootstrap.servers=localhost:9093\n";
    let wildcard = "PLAINTEXT://:9092 advertised as localhost:9092";
    let loopback = "PLAINTEXT://localhost:9092 advertised as localhost:9092";
    for (release, settings, listener, expected_roles) in [
        (
            "4.3 server",
            format!(
                "process.roles=broker,controller\nnode.id=1\n{servers}{combined_listeners}{names}log.dirs=/tmp/kraft-combined-logs\n\
                 advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n"
            ),
            wildcard,
            Roles::Combined,
        ),
        ("4.3 broker", format!("{broker}{servers}{names}"), loopback, Roles::Broker),
        (
            "4.3 controller",
            format!(
                "process.roles=controller\nnode.id=1\n{servers}listeners=CONTROLLER://:9093\n\
                 advertised.listeners=CONTROLLER://localhost:9093\ncontroller.listener.names=CONTROLLER\n"
            ),
            "CONTROLLER://:9093 advertised as localhost:9093",
            Roles::Controller,
        ),
        (
            "3.9 kraft/server",
            format!(
                "process.roles=broker,controller\nnode.id=1\n{voters}{combined_listeners}{names}\
                 advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\n"
            ),
            wildcard,
            Roles::Combined,
        ),
        ("3.9 kraft/broker", format!("{broker}{voters}{names}"), loopback, Roles::Broker),
        (
            "2.8 kraft/server",
            format!(
                "process.roles=broker,controller\nnode.id=1\n{voters}{combined_listeners}{names}\
                 advertised.listeners=PLAINTEXT://localhost:9092\n"
            ),
            wildcard,
            Roles::Combined,
        ),
        (
            "2.8 kraft/controller",
            format!(
                "process.roles=controller\nnode.id=1\n{voters}listeners=PLAINTEXT://:9093\ncontroller.listener.names=PLAINTEXT\n"
            ),
            "PLAINTEXT://:9093",
            Roles::Controller,
        ),
        (
            "2.8 server",
            "broker.id=0\nlog.dirs=/tmp/kafka-logs\nzookeeper.connect=localhost:2181\n\
             zookeeper.connection.timeout.ms=18000\ngroup.initial.rebalance.delay.ms=0\n"
                .into(),
            "PLAINTEXT://localhost:9092",
            Roles::Combined,
        ),
    ] {
        let LoadOutcome { listeners, roles, unknown } = load(&format!("{settings}{COMMON_SETTINGS}"), &[]);
        assert_eq!((listeners, unknown), (vec![listener.to_owned()], vec![]), "{release}");
        assert_eq!(roles, expected_roles, "{release}");
    }
}

const PROTOCOL_MAP: &str = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT";
const VOTER: &str = "1@controller-1:9093";
const EXPECTED_LISTENERS: &[&str] =
    &["PLAINTEXT_HOST://:9092 advertised as localhost:9092", "PLAINTEXT://:19092 advertised as broker:19092"];

/// A container image's name and environment variables, with the expected listeners and roles.
type ImageCase = (&'static str, &'static [(&'static str, &'static str)], &'static [&'static str], Roles);

const IMAGES: &[ImageCase] = &[
    (
        "apache/kafka, one node",
        &[
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", PROTOCOL_MAP),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092"),
            ("KAFKA_PROCESS_ROLES", "broker,controller"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", "1@broker:29093"),
            ("KAFKA_LISTENERS", "CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092"),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw"),
        ],
        EXPECTED_LISTENERS,
        Roles::Combined,
    ),
    (
        "apache/kafka, a broker with its controller elsewhere",
        &[
            ("KAFKA_NODE_ID", "4"),
            ("KAFKA_PROCESS_ROLES", "broker"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", PROTOCOL_MAP),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", VOTER),
            ("KAFKA_LISTENERS", "PLAINTEXT_HOST://:9092,PLAINTEXT://:19092"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ],
        EXPECTED_LISTENERS,
        Roles::Broker,
    ),
    (
        "apache/kafka and cp-server, a controller",
        &[
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_PROCESS_ROLES", "controller"),
            ("KAFKA_CONTROLLER_QUORUM_VOTERS", VOTER),
            ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
            ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("KAFKA_LISTENERS", "CONTROLLER://:9093"),
            ("CONFLUENT_METRICS_REPORTER_BOOTSTRAP_SERVERS", "localhost:19092"),
            ("KAFKA_CONFLUENT_METADATA_SERVER_LISTENERS", "http://localhost:18090"),
            ("KAFKA_ADVERTISED_LISTENERS", ""),
        ],
        &["CONTROLLER://:9093"],
        Roles::Controller,
    ),
    (
        "cp-kafka with a ZooKeeper",
        &[
            ("KAFKA_BROKER_ID", "1"),
            ("KAFKA_ZOOKEEPER_CONNECT", "zookeeper:2181"),
            ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", PROTOCOL_MAP),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT_HOST://localhost:9092,PLAINTEXT://broker:19092"),
            ("KAFKA_METRIC_REPORTERS", "io.confluent.metrics.reporter.ConfluentMetricsReporter"),
            ("KAFKA_JMX_PORT", "9101"),
            ("CLUSTER_ID", ""),
        ],
        &[
            "PLAINTEXT_HOST://0.0.0.0:9092 advertised as localhost:9092",
            "PLAINTEXT://0.0.0.0:19092 advertised as broker:19092",
        ],
        Roles::Combined,
    ),
    (
        "bitnami/kafka",
        &[
            ("ALLOW_PLAINTEXT_LISTENER", "yes"),
            ("KAFKA_ENABLE_KRAFT", "yes"),
            ("KAFKA_BROKER_ID", "0"),
            ("KAFKA_CFG_NODE_ID", "0"),
            ("KAFKA_CFG_PROCESS_ROLES", "controller,broker"),
            ("KAFKA_CFG_CONTROLLER_QUORUM_VOTERS", "0@kafka:9093"),
            ("KAFKA_CFG_LISTENERS", "PLAINTEXT://:9092,CONTROLLER://:9093"),
            ("KAFKA_CFG_ADVERTISED_LISTENERS", "PLAINTEXT://kafka:9092,CONTROLLER://kafka:9093"),
            ("KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP", PROTOCOL_MAP),
            ("KAFKA_CFG_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            ("KAFKA_CLIENT_PASSWORDS", ""),
            ("KAFKA_HEAP_OPTS", "-Xmx1g"),
        ],
        &["PLAINTEXT://:9092 advertised as kafka:9092"],
        Roles::Combined,
    ),
    (
        "wurstmeister/kafka",
        &[
            ("KAFKA_ADVERTISED_HOST_NAME", "192.0.2.1"),
            ("KAFKA_ZOOKEEPER_CONNECT", "zookeeper:2181"),
            ("DOCKER_API_VERSION", "1.22"),
        ],
        &["PLAINTEXT://:9092 advertised as 192.0.2.1:9092"],
        Roles::Combined,
    ),
    (
        "Strimzi's",
        &[
            ("KAFKA_VERSION", "4.3.0"),
            ("KAFKA_HOME", "/opt/kafka"),
            ("KAFKA_CLUSTER_NAME", "my-cluster"),
            ("KAFKA_JMX_EXPORTER_ENABLED", "false"),
            ("KAFKA_EXPORTER_HOME", "/opt/kafka-exporter"),
            ("STRIMZI_KAFKA_GC_LOG_ENABLED", "false"),
            ("KAFKA_HEAP_OPTS", "-Xms128M"),
        ],
        &["PLAINTEXT://localhost:9092"],
        Roles::Combined,
    ),
];

#[test]
fn environments_of_kafka_images_load() {
    for (image, environment, expected, expected_roles) in IMAGES {
        let LoadOutcome { listeners, roles, unknown } = load("", environment);
        assert_eq!((listeners, unknown), (expected.iter().map(ToString::to_string).collect(), vec![]), "{image}");
        assert_eq!(roles, *expected_roles, "{image}");
    }
}

#[test]
fn properties_file_loads_with_any_byte_order_mark_and_line_ending() {
    let file = "node.id=7\r\nlisteners = PLAINTEXT://127.0.0.1:7,\\\r\n  INNER://:8 \r\nlog.dirs=/dätä\t\r\n\
                listener.security.protocol.map:INNER:PLAINTEXT,PLAINTEXT:PLAINTEXT\r\nbroker.rack=1\r\nbroker.rack=z\\u00f6ne\r\n";
    let utf16 = |order: fn(u16) -> [u8; 2]| file.encode_utf16().flat_map(order).collect::<Vec<u8>>();
    let (little, big) = (utf16(u16::to_le_bytes), utf16(u16::to_be_bytes));
    for bytes in [
        file.as_bytes().to_vec(),
        file.replace("\r\n", "\n").into_bytes(),
        file.replace("\r\n", "\r").into_bytes(),
        [b"\xef\xbb\xbf", file.as_bytes()].concat(),
        [file.as_bytes(), b"\0\0\0\0"].concat(),
        [b"\xff\xfe", &little[..]].concat(),
        [b"\xfe\xff", &big[..]].concat(),
    ] {
        let on_disk = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(on_disk.path(), &bytes).unwrap();
        let input = ConfigInput { file: Some(on_disk.path().into()), ..ConfigInput::default() };
        let (source, _) = ConfigSource::load(&input).unwrap();
        let config = BrokerConfig::build(Layers::static_config(&source)).unwrap();
        let listeners: Vec<_> = config.listeners.iter().map(ToString::to_string).collect();
        assert_eq!(listeners, ["PLAINTEXT://127.0.0.1:7", "INNER://:8"]);
        assert_eq!((config.node_id, config.rack.as_deref()), (7, Some("zöne")));
        assert_eq!(config.data_dir().to_str(), Some("/dätä"));
    }
}

#[test]
fn properties_file_in_another_encoding_is_refused() {
    let utf16 = |order: fn(u16) -> [u8; 2]| "node.id=7\n".encode_utf16().flat_map(order).collect::<Vec<u8>>();
    for bytes in [b"broker.rack=caf\xe9\n".to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        let on_disk = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(on_disk.path(), &bytes).unwrap();
        let input = ConfigInput { file: Some(on_disk.path().into()), ..ConfigInput::default() };
        let error = ConfigSource::load(&input).unwrap_err().to_string();
        let location = format!("{}: line 1 ", on_disk.path().display());
        assert!(error.contains(&location) && error.contains("save the file as UTF-8"), "{error}");
    }
}

#[test]
fn endless_config_file_is_rejected() {
    let input = ConfigInput { file: Some("/dev/zero".into()), ..ConfigInput::default() };
    let error = ConfigSource::load(&input).unwrap_err().to_string();
    assert!(error.contains("larger than 1048576 bytes"), "{error}");
}

/// Covers the three-node Compose file of Apache's image, and a quick start that configures only the controllers'
/// addresses.
#[test]
fn three_node_compose_settings_form_a_cluster() {
    let map = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT";
    let voters = "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093";
    let image_environment = [
        ("KAFKA_NODE_ID", "2"),
        ("KAFKA_PROCESS_ROLES", "broker,controller"),
        ("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", map),
        ("KAFKA_CONTROLLER_QUORUM_VOTERS", voters),
        ("KAFKA_LISTENERS", "PLAINTEXT_HOST://:9092,CONTROLLER://:9093,PLAINTEXT://:19092"),
        ("KAFKA_INTER_BROKER_LISTENER_NAME", "PLAINTEXT"),
        ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT_HOST://localhost:39092,PLAINTEXT://kafka-2:19092"),
        ("KAFKA_CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
        ("CLUSTER_ID", "4L6g3nShT-eMCtK--X86sw"),
        ("KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
    ];
    let by_address = [("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", "kafka-1,kafka-2:9094,kafka-3")];
    for (environment, clients, controllers, inter_broker, voter) in [
        (
            &image_environment[..],
            &["PLAINTEXT_HOST://:9092", "PLAINTEXT://:19092"][..],
            "CONTROLLER://:9093",
            Some("PLAINTEXT"),
            Some(2),
        ),
        (&by_address, &["PLAINTEXT://:9092"], "CONTROLLER://:9093", Some("PLAINTEXT"), None),
    ] {
        let environment = environment.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let (source, warnings) = ConfigSource::load(&ConfigInput { environment, ..ConfigInput::default() }).unwrap();
        assert!(!warnings.iter().any(|warning| warning.contains("no effect")), "{warnings:?}");
        let config = BrokerConfig::build(Layers::static_config(&source)).unwrap();
        let membership = config.membership.as_ref().unwrap();
        let to_strings = |listeners: &[super::Listener]| listeners.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(config.listeners.iter().map(ToString::to_string).collect::<Vec<_>>(), clients);
        assert_eq!(to_strings(&membership.listeners()), [controllers]);
        assert_eq!((config.inter_broker_listener.as_deref(), membership.nodes[1].node_id), (inter_broker, voter));
        assert_eq!((config.default_replication_factor, config.transactions_topic.min_isr), (3, 2));
    }
    for (key, value, text) in [
        ("inter.broker.listener.name", "CONTROLLER", "listeners are PLAINTEXT_HOST, PLAINTEXT"),
        ("broker.heartbeat.interval.ms", "1500", "at most half of broker.session.timeout.ms"),
        ("listeners", "CONTROLLER://:9093", "no client listener is configured"),
        (
            "listener.security.protocol.map",
            "CONTROLLER:SSL,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
            "listener CONTROLLER: ssl.keystore.location",
        ),
    ] {
        let environment = image_environment.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let input = ConfigInput { environment, set: vec![format!("{key}={value}")], ..ConfigInput::default() };
        let error = ConfigSource::load(&input).unwrap_err().to_string();
        assert!(error.contains(text), "{key}={value}: {error}");
    }
}
