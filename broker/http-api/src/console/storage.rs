//! `GET /api/storage`: the scrubber and the repairs of each broker, and where the records of tiered topics are.

use futures_util::future::join_all;
use partition::RepairStatus;
use protocol::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use serde_json::{Value, json};
use state::acl::{Operation, Resource};
use state::cluster::{Image, PartitionId, Topic};

use super::ApiError;
use super::disk_usage::DiskUsage;
use super::json_list::Listing;
use super::kafka_client::ConsoleSession;
use super::settings::BROKER;

pub(super) async fn describe(session: &ConsoleSession) -> Result<Listing, ApiError> {
    session.require(Operation::Describe, Resource::CLUSTER)?;
    session.require(Operation::DescribeConfigs, Resource::CLUSTER)?;
    let image = session.image();
    let ids: Vec<i32> = image.brokers().map(|broker| broker.broker_id).collect();
    let brokers = join_all(
        ids.into_iter().map(|id| async move { json!({ "id": id, "status": repair_status(session, id).await }) }),
    );
    let fields = json!({ "stale": session.is_stale(), "brokers": brokers.await });
    let is_listed = |topic: &&Topic| {
        (0..topic.partition_count()).any(|index| tiered_bytes(&image, topic, index).is_some())
            && session.authorize_quietly(Operation::Describe, Resource::topic(&topic.name))
    };
    let topics: Vec<&Topic> = image.topics().map(|topic| &**topic).filter(is_listed).collect();
    let usage = if topics.is_empty() { DiskUsage::default() } else { DiskUsage::query(session, None).await };
    let row = |topic: &Topic| -> Value {
        let local = usage.partition_bytes(&topic.name);
        let tiered = (0..topic.partition_count()).filter_map(|index| tiered_bytes(&image, topic, index));
        json!({
            "name": &*topic.name,
            "local_bytes": (local.len() >= topic.partitions.len()).then(|| local.values().sum::<i64>()),
            "tiered_bytes": tiered.sum::<u64>(),
        })
    };
    Ok(Listing::new(&fields, "tiered_topics", topics.into_iter().map(row)))
}

/// The size of a partition in tiered storage, or `None` if it is not tiered.
pub(super) fn tiered_bytes(image: &Image, topic: &Topic, partition: i32) -> Option<u64> {
    let backup = image.partition_backup(PartitionId { topic_id: topic.id, partition })?;
    backup.is_tiered.then(|| backup.size_bytes())
}

/// Returns `None` if the broker is fenced or does not respond.
async fn repair_status(session: &ConsoleSession, broker_id: i32) -> Option<RepairStatus> {
    session.image().broker(broker_id).filter(|broker| !broker.fenced)?;
    let resource = DescribeConfigsResource {
        resource_type: BROKER,
        resource_name: broker_id.to_string(),
        configuration_keys: Some(vec![RepairStatus::KEY.to_owned()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    serde_json::from_str(&session.ask(broker_id, &request).await?.results.pop()?.configs.pop()?.value?).ok()
}
