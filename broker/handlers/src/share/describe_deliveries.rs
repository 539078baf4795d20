//! DescribeShareDeliveries: counts a share group's unfinished deliveries in each partition.
//!
//! Only a partition's leader knows which records are in flight, so the group's coordinator asks the leaders. A share
//! partition that its leader has not loaded has none in flight, and its saved state provides the other counts.

use std::collections::{BTreeMap, BTreeSet};

use cluster::LatencyClass;
use context::Context;
use coordinators::share::DeliverySummary;
use partition::PartitionKey;
use protocol::ErrorCode;
use protocol::messages::describe_share_deliveries::*;
use state::acl::Operation;
use state::cluster::{ApiError, Image};
use tokio::time::timeout;

use super::check_group;
use super::describe_offsets::{find, visible_topics};

pub(crate) async fn handle(
    context: Context,
    request: DescribeShareDeliveriesRequest,
) -> DescribeShareDeliveriesResponse {
    let described = match request.is_local {
        true => context.check_other_broker().map(|()| loaded_here(&context, &request.group_id)),
        false => describe(&context, request.group_id).await,
    };
    match described {
        Ok(partitions) => DescribeShareDeliveriesResponse { error_code: ErrorCode::NONE, partitions },
        Err(error) => DescribeShareDeliveriesResponse { error_code: error.error, partitions: Vec::new() },
    }
}

async fn describe(context: &Context, group_id: String) -> Result<Vec<PartitionDeliveries>, ApiError> {
    check_group(context, Operation::Describe, &group_id)?;
    let (image, mut by_leader) = (context.broker.image(), BTreeMap::<i32, BTreeSet<PartitionKey>>::new());
    let topics = visible_topics(context, &find(context, &group_id).await?);
    for topic in topics.iter().filter_map(|topic| image.topic(&topic.topic_name)) {
        for index in 0..topic.partition_count() {
            if let Some(partition) = topic.partition(index).filter(|partition| image.is_active(partition.leader)) {
                by_leader.entry(partition.leader).or_default().insert((topic.id, index));
            }
        }
    }
    let (mut found, mut unloaded) = (Vec::new(), Vec::new());
    for (broker_id, mut keys) in by_leader {
        let Some(loaded) = loaded_at(context, broker_id, &group_id).await else { continue };
        found.extend(loaded.into_iter().filter(|counts| keys.remove(&(counts.topic_id, counts.partition))));
        unloaded.extend(keys);
    }
    let saved = context.broker.share_partitions().coordinators().describe_all(&group_id, &unloaded).await;
    let saved = unloaded.into_iter().zip(saved).filter_map(|(key, state)| Some((key, state.ok()?.delivery.summary())));
    found.extend(saved.map(|(key, summary)| to_wire(key, summary)));
    Ok(found)
}

/// Returns the share partitions that a broker has loaded, or `None` if it does not respond in time.
async fn loaded_at(context: &Context, broker_id: i32, group_id: &str) -> Option<Vec<PartitionDeliveries>> {
    let cluster = context.broker.cluster();
    if broker_id == cluster.node_id() {
        return Some(loaded_here(context, group_id));
    }
    let request = DescribeShareDeliveriesRequest { group_id: group_id.to_owned(), is_local: true };
    let (is_active, limit) = (|image: &Image| image.is_active(broker_id), cluster.config().share.write_timeout);
    let response = timeout(limit, cluster.send_to_peer(broker_id, LatencyClass::Immediate, &request, is_active)).await;
    response.ok()?.ok().filter(|response| response.error_code.is_none()).map(|response| response.partitions)
}

fn loaded_here(context: &Context, group_id: &str) -> Vec<PartitionDeliveries> {
    let summaries = context.broker.share_partitions().summaries(group_id);
    summaries.into_iter().map(|(key, summary)| to_wire(key, summary)).collect()
}

fn to_wire((topic_id, partition): PartitionKey, summary: DeliverySummary) -> PartitionDeliveries {
    let DeliverySummary { in_flight, retrying, dead_lettering, max_delivery_count } = summary;
    PartitionDeliveries { topic_id, partition, in_flight, retrying, dead_lettering, max_delivery_count }
}
