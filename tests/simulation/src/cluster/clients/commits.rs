//! A group that commits the end of one partition, and reads its offset back.

use client::{ClientError, Cluster, TopicPartition, fetch_committed, offset_reset};

use crate::cluster::plan::PLAIN;
use crate::cluster::world::{World, ensure};

const GROUP: &str = "committer";

pub(in crate::cluster) fn partition() -> TopicPartition {
    TopicPartition::new(PLAIN, 0)
}

/// The group's offset, or -1.
pub(in crate::cluster) async fn fetch(cluster: &Cluster) -> Result<i64, ClientError> {
    Ok(fetch_committed(cluster, GROUP, None).await?.get(&partition()).map_or(-1, |committed| committed.offset))
}

pub(super) async fn commit(world: &World, cluster: &Cluster) -> Result<(), ClientError> {
    while world.pause(2 * world.plan.request_pause_ms).await {
        let fetched = fetch(cluster).await?;
        ensure(world.ledger().commits.check(fetched));
        let coordinator = cluster.coordinator(GROUP).await?;
        let offset = world.ledger().end_offset(&partition());
        let was_in_doubt = !world.ledger().commits.in_doubt.insert(offset);
        let request = offset_reset::commit_request(GROUP, &[(partition(), offset)].into());
        // The last version that names topics.
        let response = coordinator.send_version(&request, 9).await?;
        for result in response.topics.iter().flat_map(|topic| &topic.partitions) {
            ClientError::check("a commit", result.error_code, None)?;
        }
        let commits = &mut world.ledger().commits;
        commits.acknowledged.push((offset, simos::elapsed()));
        if !was_in_doubt {
            commits.in_doubt.remove(&offset);
        }
    }
    Ok(())
}
