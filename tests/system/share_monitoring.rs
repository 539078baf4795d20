//! A share group that does not deliver its records shows in the metrics, in `ottla doctor` and in the console.

use client::AcknowledgeType;
use serde_json::Value;
use test_support::binary_under_test::{ottla, run_to_completion};
use test_support::broker_process::BrokerProcess;
use test_support::http_client::{get, send};
use test_support::topics::create_topic;

use crate::share_groups::{configure, join, run, start, take, until_equal};

/// The messages of the check `queues`, which must be the same in `ottla doctor` and in the console.
fn findings(broker: &BrokerProcess) -> [Vec<String>; 2] {
    let mut doctor = ottla();
    doctor.args(["doctor", "--read-only", "-o", "json", "--bootstrap-server", &broker.address]);
    let doctor: Value = serde_json::from_slice(&run_to_completion(doctor, "").stdout).unwrap();
    let console: Value = serde_json::from_str(&send(&broker.http_address(), "GET", "/api/cluster", "").body).unwrap();
    [&doctor, &console["findings"]].map(|findings| {
        let found = findings.as_array().unwrap().iter().filter(|finding| finding["check"] == "queues");
        found.map(|finding| finding["what"].as_str().unwrap().split([':', ',']).next().unwrap().to_owned()).collect()
    })
}

fn metric(broker: &BrokerProcess, series: &str) -> u64 {
    let metrics = get(&broker.http_address(), "/metrics").body;
    metrics.lines().find_map(|line| line.strip_prefix(series)).expect(series).trim().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_queue_is_reported_until_it_moves_again() {
    const LAG: &str = "ottla_share_group_lag{group=\"workers\",topic=\"jobs\"}";
    const STALLED: &str = "ottla_share_group_stalled_seconds{group=\"workers\"}";
    let (broker, cluster) = start(3).await;
    assert_eq!(metric(&broker, LAG), 3);
    let refused =
        run(&broker, "kafka-configs --alter --group workers --add-config errors.deadletterqueue.topic.name=failed");
    assert!(refused.as_ref().is_err_and(|message| message.contains("must start with 'dlq.'")), "{refused:?}");

    configure(&broker, "errors.deadletterqueue.topic.name=dlq.jobs");
    let unusable = "share group workers cannot use its dead-letter queue dlq.jobs".to_owned();
    assert_eq!(findings(&broker), [[unusable.clone()], [unusable.clone()]]);
    let mut consumer = join(&cluster).await;
    let verdicts = [AcknowledgeType::Reject, AcknowledgeType::Accept, AcknowledgeType::Accept];
    take(&mut consumer, 3)
        .await
        .iter()
        .zip(verdicts)
        .for_each(|(record, verdict)| consumer.acknowledge(record, verdict));
    assert!(consumer.commit().await.is_empty());
    configure(&broker, "share.record.lock.duration.ms=1000");
    until_equal(true, async || metric(&broker, STALLED) >= 2).await;
    let both = [unusable, "share group workers is stalled".to_owned()];
    assert_eq!((findings(&broker), metric(&broker, LAG)), ([both.to_vec(), both.to_vec()], 1));
    broker.await_line(&["share group workers is stalled", "jobs-0"]);

    create_topic(&cluster, "dlq.jobs", 1, &[("errors.deadletterqueue.group.enable", "true")]).await;
    until_equal((0, 0), async || (metric(&broker, LAG), metric(&broker, STALLED))).await;
    assert_eq!(findings(&broker), [[""; 0]; 2]);
}
