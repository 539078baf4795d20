//! ApiVersions, DescribeCluster, FindCoordinator, DescribeLogDirs and malformed frames.

use protocol::messages::describe_log_dirs::DescribableLogDirTopic;
use protocol::messages::*;

use super::{create_topic, produce_to};
use crate::batch;
use crate::broker_pair::BrokerPair;

pub(crate) fn run(pair: &mut BrokerPair) {
    pair.compare_all_versions("software", |_| ApiVersionsRequest {
        client_software_name: "differential".into(),
        client_software_version: "1.0".into(),
        ..Default::default()
    });
    pair.compare_all_versions("software without a name", |_| ApiVersionsRequest::default());
    pair.compare_all_versions("software with odd characters", |_| ApiVersionsRequest {
        client_software_name: "-a b-".into(),
        client_software_version: "1".into(),
        ..Default::default()
    });
    pair.scenario("brokers");
    intended_targets(pair);
    malformed_frames(pair);
    cluster(pair);
    // The first lookup makes Apache Kafka create the offsets topic, which can take a while.
    super::wait_for_coordinator(pair);
    coordinators(pair);
    log_dirs(pair);
}

/// Compares the check of the cluster and node that a client means to reach (KIP-1242).
fn intended_targets(pair: &mut BrokerPair) {
    const OWN: &str = "own cluster";
    pair.compare_when(
        "the cluster ID",
        |_| DescribeClusterRequest::default(),
        |side, response| {
            side.set_name(OWN, &response.cluster_id);
            true
        },
    );
    pair.scenario("api_versions");
    for cluster in [Some(OWN), Some("another cluster"), None] {
        for node_id in [1, 2, -1] {
            pair.compare_latest(&format!("software for node {node_id} of {cluster:?}"), |side| ApiVersionsRequest {
                client_software_name: "differential".into(),
                client_software_version: "1.0".into(),
                cluster_id: cluster.map(|alias| side.name(alias)),
                node_id,
            });
        }
    }
    pair.scenario("brokers");
}

fn malformed_frames(pair: &mut BrokerPair) {
    pair.compare_raw(
        "an unknown version of ApiVersions",
        b"\x00\x12\x00\x63\x00\x00\x00\x07\x00\x02me\x00\x02a\x02b\x00",
    );
    pair.compare_raw("an unknown API", b"\x03\xe7\x00\x00\x00\x00\x00\x07\x00\x02me");
    pair.compare_raw("an unknown version of Metadata", b"\x00\x03\x00\x63\x00\x00\x00\x07\x00\x02me");
    pair.compare_raw("a truncated header", b"\x00\x03\x00\x01\x00");
    pair.compare_raw("a truncated body", b"\x00\x03\x00\x01\x00\x00\x00\x07\x00\x02me\x00\x00");
    pair.compare_raw("an impossible array length", b"\x00\x03\x00\x01\x00\x00\x00\x07\x00\x02me\x7f\xff\xff\xff");
    pair.compare_raw(
        "a body with trailing bytes",
        b"\x00\x0c\x00\x00\x00\x00\x00\x07\x00\x02me\x00\x00\x00\x00\x00\x01\x00\x00more",
    );
    pair.compare_raw("an empty frame", b"");
}

fn cluster(pair: &mut BrokerPair) {
    for flag in [false, true] {
        for endpoint_type in [1, 2, 3] {
            pair.compare_all_versions(&format!("cluster, endpoints {endpoint_type}, operations {flag}"), |_| {
                DescribeClusterRequest {
                    include_cluster_authorized_operations: flag,
                    endpoint_type,
                    include_fenced_brokers: flag,
                }
            });
        }
    }
}

fn coordinators(pair: &mut BrokerPair) {
    for (key_type, key) in [(0, "group"), (0, ""), (3, "x"), (-1, "x"), (127, "x")] {
        pair.compare_all_versions(&format!("coordinator of type {key_type}, key {key:?}"), |_| {
            FindCoordinatorRequest { key: key.into(), key_type, coordinator_keys: vec![key.into(), "another".into()] }
        });
    }
    pair.compare_all_versions("coordinators of no keys", |_| FindCoordinatorRequest {
        key: "group".into(),
        ..Default::default()
    });
    pair.compare_all_versions("coordinators of one group twice", |_| FindCoordinatorRequest {
        key: "group".into(),
        coordinator_keys: vec!["group".into(), "group".into()],
        ..Default::default()
    });
    pair.compare_all_versions("coordinator of a share partition", |_| FindCoordinatorRequest {
        key: "not a share key".into(),
        key_type: 2,
        coordinator_keys: vec!["not a share key".into()],
    });
}

fn log_dirs(pair: &mut BrokerPair) {
    create_topic(pair, "dirs", 2, &[]);
    pair.compare_latest("a record for the log directory", |side| produce_to(side, "dirs", 0, &batch::plain(3)));
    let wanted = |topic: &str, partitions: &[i32]| DescribableLogDirTopic {
        topic: topic.into(),
        partitions: partitions.to_vec(),
    };
    pair.compare_all_versions("log dirs of one topic", |_| DescribeLogDirsRequest {
        topics: Some(vec![wanted("dirs", &[0, 1])]),
    });
    pair.compare_all_versions("log dirs of a missing partition", |_| DescribeLogDirsRequest {
        topics: Some(vec![wanted("dirs", &[0, 7]), wanted("missing", &[0])]),
    });
    pair.compare_all_versions("log dirs of no topics", |_| DescribeLogDirsRequest { topics: Some(Vec::new()) });
}
