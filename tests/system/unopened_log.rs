//! A partition's only log that fails to open, although its files are intact.

use std::fs;
use std::process::Command;

use client::Cluster;
use test_support::binary_under_test::ottla_path;
use test_support::broker_process::BrokerProcess;
use test_support::topics::{create_topic, read_values, send_once};

#[tokio::test]
async fn doctor_reports_the_log_until_it_opens_without_a_restart() {
    let mut broker = BrokerProcess::start(&[]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    create_topic(&cluster, "orders", 1, &[]).await;
    send_once(&cluster, "orders", b"kept").await.unwrap();
    broker.stop();
    // Unlike a lack of permissions, a link to itself also stops root.
    let (segment, aside) =
        (broker.data_dir().join("orders-0/00000000000000000000.log"), broker.data_dir().join("aside"));
    fs::rename(&segment, &aside).unwrap();
    std::os::unix::fs::symlink(&segment, &segment).unwrap();

    let broker = broker.restart();
    assert!(!broker.await_line(&["ERROR", "partition offline", "orders-0"]).contains("accept the loss"));
    let doctor = || Command::new(ottla_path()).args(["doctor", "--read-only", "-b", &broker.address]).output().unwrap();
    let failed = doctor();
    let report = String::from_utf8_lossy(&failed.stdout);
    assert!(!failed.status.success() && report.contains("the only log of 1 partition: orders-0"), "{report}");

    fs::rename(&aside, &segment).unwrap();
    broker.await_line(&["INFO", "partition online again", "orders-0"]);
    let cluster = Cluster::connect(&broker.address, "test").await.unwrap();
    assert_eq!(read_values(&cluster, "orders", 0).await, ["kept"]);
    assert!(doctor().status.success());
}
