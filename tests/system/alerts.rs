//! The alerts and the dashboard use only metrics that the broker exports.

use std::collections::BTreeSet;
use std::path::Path;

use client::{Acks, Cluster, Producer};
use protocol::records::Codec;
use test_support::broker_process::BrokerProcess;
use test_support::topics::{create_topic, record};

use crate::metric_coverage::expand_braces;
use crate::metrics::{Samples, generate_activity, scrape};

/// Extracts the broker's metric names from `text`.
fn metric_names(text: &str) -> BTreeSet<String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let is_broker_metric = |word: &&str| ["kafka_", "ottla_", "process_"].iter().any(|prefix| word.starts_with(prefix));
    text.split(|c: char| !is_name(c)).filter(is_broker_metric).map(str::to_owned).collect()
}

fn exposed(samples: &Samples) -> BTreeSet<String> {
    samples.0.keys().map(|sample| sample.split('{').next().unwrap().to_owned()).collect()
}

fn read_alerts_file(file: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("k8s/alerts").join(file)).unwrap()
}

#[tokio::test]
async fn every_metric_of_alerts_and_dashboard_is_exposed() {
    // A SASL_SSL listener adds the certificate metrics.
    let listeners = "listeners=PLAINTEXT://127.0.0.1:0,SASL_SSL://127.0.0.1:0";
    let directory = tempfile::tempdir().unwrap();
    let bucket = format!("ottla.bucket=file://{}", directory.path().display());
    let broker = BrokerProcess::start(&[listeners, &bucket, "ottla.users=alice:a-secret", "authorizer.class.name="]);
    let _activity = generate_activity(&broker).await;
    crate::share_groups::run(&broker, "topic create jobs --partitions 1").unwrap();
    crate::share_groups::run(&broker, "group reset queue --share --topic jobs --to earliest").unwrap();
    let source = BrokerProcess::start(&[]);
    crate::share_groups::run(&broker, &format!("mirror create old --from {}", source.address)).unwrap();
    let exposed = exposed(&scrape(&broker));
    let rules = read_alerts_file("rules.yaml");
    let wanted: BTreeSet<String> =
        rules.lines().filter(|line| line.trim_start().starts_with("expr:")).flat_map(metric_names).collect();
    assert!(wanted.len() >= 15, "{wanted:?}");
    let missing: Vec<_> = wanted.difference(&exposed).collect();
    assert!(missing.is_empty(), "alerts use missing metrics {missing:?}");

    let dashboard: serde_json::Value = serde_json::from_str(&read_alerts_file("dashboard.json")).unwrap();
    let panels = dashboard["panels"].as_array().unwrap();
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    let wanted: BTreeSet<String> = targets.flat_map(|target| metric_names(target["expr"].as_str().unwrap())).collect();
    assert!(wanted.len() >= 25, "{wanted:?}");
    let missing: Vec<_> = wanted.difference(&exposed).collect();
    assert!(missing.is_empty(), "the dashboard uses missing metrics {missing:?}");
}

#[tokio::test]
async fn keda_queries_select_the_lag_of_their_groups() {
    let broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    let mut producer = Producer::new(&cluster, Acks::All, Codec::None);
    for (topic, group) in [("orders", "billing"), ("jobs", "workers --share")] {
        create_topic(&cluster, topic, 1, &[]).await;
        producer.send(topic, 0, &[record("a"), record("b"), record("c")]).await.unwrap();
        crate::share_groups::run(&broker, &format!("group reset {group} --topic {topic} --to earliest")).unwrap();
    }
    let (samples, objects) = (scrape(&broker), read_alerts_file("../keda/scaledobjects.yaml"));
    let queries: Vec<&str> = objects.lines().filter_map(|line| line.trim().strip_prefix("query: ")).collect();
    assert_eq!(queries.len(), 2);
    for query in queries {
        // Prometheus adds the namespace.
        let selector = query.rsplit('(').next().unwrap().split('}').next().unwrap().replace("namespace=\"kafka\",", "");
        let selected = samples.0.iter().filter(|(sample, _)| sample.starts_with(&selector));
        assert_eq!(selected.map(|(_, lag)| *lag).collect::<Vec<_>>(), [3.0], "{selector}");
    }
}

/// Checks the metric names that users' existing alert rules and dashboards rely on.
#[tokio::test]
async fn well_known_kafka_metric_names_are_exposed() {
    let broker = BrokerProcess::start(&[]);
    let _activity = generate_activity(&broker).await;
    let exposed = exposed(&scrape(&broker));
    for name in [
        "kafka_brokers",
        "kafka_controller_kafkacontroller_offlinepartitionscount",
        "kafka_server_replicamanager_underreplicatedpartitions",
        "kafka_consumergroup_lag",
        "kafka_producer_request_latency_avg",
        "ottla_log_dir_total_bytes",
        "ottla_log_dir_used_bytes",
        "ottla_log_dir_free_bytes",
        "kafka_server_replicamanager_isrshrinks_total",
        "kafka_server_replicamanager_isrshrinkspersec",
        "kafka_controller_controllerstats_leaderelectionrateandtimems_count",
        "kafka_server_replicamanager_leadercount",
        "kafka_server_brokertopicmetrics_messagesinpersec",
        "kafka_server_brokertopicmetrics_bytesinpersec",
        "kafka_server_brokertopicmetrics_messagesin_total",
        "kafka_controller_kafkacontroller_activecontrollercount",
        "kafka_topic_partition_current_offset",
        "kafka_topic_partition_oldest_offset",
        "kafka_topic_partition_replicas",
        "kafka_consumergroup_current_offset",
        "kafka_consumergroup_lag_seconds",
    ] {
        assert!(exposed.contains(name), "{name}");
    }
}

/// Metrics used by the dashboards and rules of Strimzi, Confluent's monitoring stacks and Grafana's Kafka library.
/// `COMPAT.md` lists the ones that do not apply to Ottla.
const THIRD_PARTY_DASHBOARD_METRICS: &str = "\
    kafka_cluster_partition_{atminisr,replicascount,underminisr,underreplicated} \
    kafka_controller_controllerstats_uncleanleaderelections{_total,persec} \
    kafka_controller_kafkacontroller_{activebrokercount,activecontrollercount,fencedbrokercount,globalpartitioncount} \
    kafka_controller_kafkacontroller_{globaltopiccount,lastappliedrecordlagms,metadataerrorcount} \
    kafka_controller_kafkacontroller_{offlinepartitionscount,preferredreplicaimbalancecount} \
    kafka_coordinator_group_groupmetadatamanager_numgroups{,completingrebalance,dead,empty,preparingrebalance,stable} \
    kafka_log_log_{logendoffset,logstartoffset,size} kafka_log_logmanager_offlinelogdirectorycount \
    kafka_network_requestchannel_{requestqueuesize,responsequeuesize} \
    kafka_network_requestmetrics_{errorspersec,localtimems,remotetimems,requestspersec,totaltimems} \
    kafka_network_socketserver_networkprocessoravgidle{_percent,percent} \
    kafka_server_brokertopicmetrics_{bytesin,bytesout,messagesin}{_total,persec} \
    kafka_server_brokertopicmetrics_{totalfetchrequests,totalproducerequests}{_total,persec} \
    kafka_server_brokertopicmetrics_{failedfetchrequests,failedproducerequests}{_total,persec} \
    kafka_server_brokertopicmetrics_{fetchmessageconversions,producemessageconversions}{_total,persec} \
    kafka_server_fetchsessioncache_{incrementalfetchsessionevictionspersec,numincrementalfetchsessions} \
    kafka_server_kafkarequesthandlerpool_{requesthandleravgidle_percent,requesthandleravgidlepercent_oneminuterate} \
    kafka_server_kafkaserver_{brokerstate,linux_disk_read_bytes,linux_disk_write_bytes} \
    kafka_server_{raft_metrics,raftmetrics}_{append_records_rate,commit_latency_avg,current_epoch,current_leader} \
    kafka_server_{raft_metrics,raftmetrics}_{current_vote,fetch_records_rate,high_watermark,log_end_offset} \
    kafka_server_raftmetrics_current_state kafka_server_raft_metrics_{current_state_info,election_latency_max} \
    kafka_server_replicamanager_{isrexpands,isrshrinks}{_total,persec} \
    kafka_server_replicamanager_{leadercount,partitioncount,underminisrpartitioncount,underreplicatedpartitions} \
    kafka_server_socket_server_metrics_connection_count \
    kafka_server_socketservermetrics_{connection_close_rate,connection_count,connection_creation_rate,connections} \
    kafka_server_transaction_coordinator_metrics_{partition_load_time_avg,partition_load_time_max}";

#[tokio::test]
async fn metrics_of_third_party_dashboards_are_exposed() {
    let broker = BrokerProcess::start(&[]);
    let _activity = generate_activity(&broker).await;
    let exposed = exposed(&scrape(&broker));
    let wanted: BTreeSet<String> = THIRD_PARTY_DASHBOARD_METRICS.split_whitespace().flat_map(expand_braces).collect();
    assert!(wanted.len() > 90, "{}", wanted.len());
    // For a Prometheus summary, `_sum` and `_count` are not enough: the dashboards query the quantiles, which are
    // exposed under the name without a suffix.
    let missing: Vec<_> = wanted.difference(&exposed).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}
