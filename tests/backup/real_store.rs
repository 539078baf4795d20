//! Tests against a real S3 server: `cargo xtask test seaweedfs`.

use std::process::Command;

use test_support::backup::{TIERED, assert_fails, await_eviction, run};
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::topics::create_topic;

use crate::fixture::*;

fn url(prefix: &str) -> String {
    format!("{}/{prefix}", std::env::var("OTTLA_TEST_BUCKET").unwrap())
}

#[tokio::test]
#[ignore = "needs tests/clients/seaweedfs/with-store"]
async fn a_cluster_is_restored_after_sweeps() {
    let url = url("restore");
    let (original, cluster) = start(&url, &[FREQUENT_POINTS, SHORT_RETENTION]).await;
    create_topic(&cluster, "events", 1, &TIERED).await;
    create_topic(&cluster, "plain", 1, &[]).await;
    for topic in ["events", "plain"] {
        produce(&cluster, topic, 0, 0..2010).await;
    }
    await_eviction(&original, "events");
    original.await_line(&["deleted expired objects"]);
    run(&original.address, "backup now");
    drop(original);

    let (restored, cluster) = start(&url, &[RESTORE]).await;
    for topic in ["events", "plain"] {
        assert_records(&cluster, topic, 0..2010).await;
    }
    run(&restored.address, "backup now");
    assert!(run(&restored.address, "backup verify").contains("4020 records"));
}

#[test]
#[ignore = "needs tests/clients/seaweedfs/with-store"]
fn a_wrong_secret_is_reported() {
    let mut command = Command::new(ottla_path());
    command.env("AWS_SECRET_ACCESS_KEY", "hunter2").env_remove("OTTLA_TEST_BUCKET").env_remove("OTTLA_TEST_STORE_PID");
    let broker = BrokerProcess::start_with_command(command, &[&format!("ottla.bucket={}", url("denied"))]);
    broker.await_line(&["ERROR", "cannot create a restore point", "SignatureDoesNotMatch"]);
    assert_fails(&broker.address, "doctor --read-only", "SignatureDoesNotMatch");
    assert!(!broker.log().contains("hunter2"));
}
