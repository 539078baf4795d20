//! Tests of inter-broker authentication with the cluster secret and with certificates from a shared CA.

use std::collections::BTreeMap;
use std::path::Path;

use broker::RunningBroker;
use broker::config::{ConfigInput, ConfigSource};
use client::Connection;
use protocol::ErrorCode;
use protocol::messages::create_topics::CreatableTopic;
use protocol::messages::produce::{PartitionProduceData, TopicProduceData};
use protocol::messages::{CreateTopicsRequest, MetadataRequest, ProduceRequest};
use protocol::records::BatchBuilder;
use protocol::wire::Records;
use security::{CertificateAuthority, ClientSecurity};
use test_support::ports::free_port;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::fixture::{PASSWORD, TIMEOUT, USER, store_settings, write_certificate};

const NODES: usize = 3;
const ACKS_ALL: i16 = -1;

async fn start_cluster(dir: &Path, ca: &CertificateAuthority, settings: &[&str]) -> Vec<RunningBroker> {
    let (client_ports, controller_ports) = ([(); NODES].map(|()| free_port()), [(); NODES].map(|()| free_port()));
    let voters: Vec<String> =
        controller_ports.iter().enumerate().map(|(id, port)| format!("{id}@127.0.0.1:{port}")).collect();
    let mut starting = JoinSet::new();
    for id in 0..NODES {
        let dir = dir.join(id.to_string());
        std::fs::create_dir(&dir).unwrap();
        write_certificate(&dir, ca, &format!("broker-{id}"));
        let mut set = vec![
            format!("node.id={id}"),
            format!("controller.quorum.voters={}", voters.join(",")),
            format!(
                "listeners=SASL_SSL://127.0.0.1:{},CONTROLLER://127.0.0.1:{}",
                client_ports[id], controller_ports[id]
            ),
            "controller.listener.names=CONTROLLER".to_owned(),
            "listener.security.protocol.map=SASL_SSL:SASL_SSL,CONTROLLER:SSL".to_owned(),
            "inter.broker.listener.name=SASL_SSL".to_owned(),
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer".to_owned(),
            format!("super.users=User:{USER}"),
            format!("ottla.users={USER}:{PASSWORD}"),
            "ottla.http.listener=none".to_owned(),
            format!("log.dirs={}", dir.join("data").display()),
        ];
        set.extend(store_settings(&dir).iter().map(|(key, value)| format!("{key}={value}")));
        set.extend(settings.iter().map(ToString::to_string));
        let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
        starting.spawn(broker::start(source));
    }
    let mut running = Vec::new();
    // Take the nodes as they finish. If one fails, the others wait for it forever.
    while let Some(started) = timeout(TIMEOUT, starting.join_next()).await.expect("the cluster did not form") {
        running.push(started.unwrap().unwrap());
    }
    running
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn brokers_authenticate_with_cluster_secret_and_replicate() {
    let dir = tempfile::tempdir().unwrap();
    let ca = CertificateAuthority::create("Cluster", 1).unwrap();
    let running = start_cluster(dir.path(), &ca, &["ottla.cluster.secret=between us"]).await;

    let mut settings = BTreeMap::from(store_settings(&dir.path().join("0")));
    for (key, value) in [
        ("security.protocol", "SASL_SSL"),
        ("sasl.mechanism", "SCRAM-SHA-512"),
        ("sasl.username", USER),
        ("sasl.password", PASSWORD),
    ] {
        settings.insert(key.to_owned(), value.to_owned());
    }
    let security = ClientSecurity::read(&|key| settings.get(key).cloned()).unwrap();
    let connect = async |id: i32| {
        let broker = running.iter().find(|broker| broker.node_id() == id).unwrap();
        Connection::connect_as(&broker.addresses()[0].to_string(), "tests", &security).await.unwrap()
    };
    let topic = CreatableTopic { name: "t".into(), num_partitions: 1, replication_factor: 3, ..Default::default() };
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
    let created = connect(0).await.send(&request).await.unwrap();
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE, "{created:?}");
    let metadata = connect(0).await.send(&MetadataRequest { topics: None, ..Default::default() }).await.unwrap();
    let topic = metadata.topics.iter().find(|topic| topic.name.as_deref() == Some("t")).unwrap();
    let leader = connect(topic.partitions[0].leader_id).await;

    // Produce a record to exercise inter-broker authentication: it commits only after each follower has fetched it over
    // its own connection.
    let mut batch = BatchBuilder::new(0);
    batch.append(0, None, Some(b"value"), &[]);
    let partition = PartitionProduceData { index: 0, records: Some(Records::from(batch.build().freeze())) };
    let request = ProduceRequest {
        acks: ACKS_ALL,
        timeout_ms: 20_000,
        topic_data: vec![TopicProduceData { name: "t".into(), partition_data: vec![partition], ..Default::default() }],
        ..Default::default()
    };
    let committed = async {
        loop {
            let produced = leader.send_version(&request, 12).await.unwrap();
            let code = produced.responses[0].partition_responses[0].error_code;
            // Retry on retriable errors, because the broker may not know yet that it is the leader.
            if !code.is_retriable() {
                return code;
            }
        }
    };
    assert_eq!(timeout(TIMEOUT, committed).await.unwrap(), ErrorCode::NONE);
    for broker in running {
        timeout(TIMEOUT, broker.stop()).await.expect("a broker did not stop").unwrap();
    }
}
