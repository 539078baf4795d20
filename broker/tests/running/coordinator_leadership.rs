//! Tests a running broker's coordinators as metadata changes grant and revoke its partition leadership.

use std::sync::Arc;
use std::time::Duration;

use broker::start;
use config::{ConfigInput, ConfigSource};
use context::Broker;
use coordinators::group::{CommitPartition, CommitTopic, Committer, GroupRequest, OffsetCommitRequest};
use state::cluster::{BrokerIncarnation, Command, Image, OFFSETS_TOPIC};
use tokio::time::timeout;

const GROUP: &str = "readers";
/// A generous timeout for every wait in these tests.
const TIMEOUT: Duration = Duration::from_secs(20);

fn commit(topic: &state::cluster::Topic) -> GroupRequest {
    let partition = CommitPartition {
        partition_index: 0,
        committed_offset: 7,
        committed_leader_epoch: -1,
        commit_timestamp_ms: None,
        committed_metadata: None,
    };
    GroupRequest::OffsetCommit(OffsetCommitRequest {
        group_id: GROUP.into(),
        committer: Committer { generation_id: -1, member_id: String::new(), group_instance_id: None },
        retention_time_ms: None,
        supports_group_id_not_found: true,
        topics: vec![CommitTopic { name: topic.name.to_string(), topic_id: topic.id, partitions: vec![partition] }],
    })
}

/// The current image with this broker fenced.
fn image_with_broker_fenced(broker: &Arc<Broker>) -> Image {
    let mut image = Image::clone(&broker.image());
    let broker_id = broker.node_id();
    let incarnation = BrokerIncarnation { broker_id, broker_epoch: image.broker(broker_id).unwrap().epoch };
    image.apply(&Command::FenceBroker(incarnation)).into_items().remove(0).unwrap();
    image
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn coordinator_stops_on_losing_leadership_and_restarts_on_regaining_it() {
    let dir = tempfile::tempdir().unwrap();
    let set = vec![
        format!("log.dirs={}", dir.path().display()),
        "listeners=PLAINTEXT://127.0.0.1:0".to_owned(),
        "ottla.http.listener=none".to_owned(),
        "offsets.topic.num.partitions=3".to_owned(),
    ];
    let (source, _) = ConfigSource::load(&ConfigInput { set, ..Default::default() }).unwrap();
    let running = start(source).await.unwrap();
    let broker = running.broker();
    let topic = broker.cluster().internal_topic(OFFSETS_TOPIC).await.unwrap();
    let groups = broker.groups();
    timeout(TIMEOUT, groups.submit(GROUP, commit(&topic)).await.unwrap()).await.unwrap().unwrap();
    assert_eq!(groups.running_count(), 1);

    assert!(groups.apply_image(&image_with_broker_fenced(broker)));
    assert_eq!(groups.running_count(), 0);
    assert!(groups.apply_image(&broker.image()));
    assert_eq!(groups.running_count(), 1, "a non-empty log starts the coordinator before any request");
    running.stop().await.unwrap();
}
