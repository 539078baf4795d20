//! The members of a share group with a dead-letter queue.

use std::time::Duration;

use client::{AcknowledgeType, ClientError, Cluster, ShareConsumer, TopicPartition};

use super::{DEAD_LETTERS, SHARE_GROUP, reader, record};
use crate::cluster::plan::QUEUE;
use crate::cluster::world::{World, ensure};

/// How long a delivery can be on its way to a member, which may meanwhile finish the record after an earlier one.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(45);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_RECORDS: i32 = 20;

/// Lets the group know its topic. From then on it must deliver every record, whatever `share.auto.offset.reset` says.
pub(in crate::cluster) async fn subscribe(world: &World) -> Result<(), ClientError> {
    let cluster = Cluster::connect(&world.bootstrap(), "test").await?;
    let mut consumer = ShareConsumer::join(&cluster, SHARE_GROUP, &[QUEUE.to_owned()]).await?;
    consumer.poll(1, Duration::from_secs(6)).await?;
    consumer.close().await
}

pub(super) async fn work(world: &World, cluster: &Cluster) -> Result<(), ClientError> {
    let mut consumer = ShareConsumer::join(cluster, SHARE_GROUP, &[QUEUE.to_owned()]).await?;
    let (joined_at, failure_odds) = (simos::elapsed(), if world.one_in(2) { 3 } else { 8 });
    while world.pause(world.plan.request_pause_ms).await {
        process(world, &mut consumer, joined_at, Some(failure_odds)).await?;
    }
    Ok(())
}

/// One in `failure_odds` records is rejected, released or left until its lock expires. Returns how many were delivered.
async fn process(
    world: &World,
    consumer: &mut ShareConsumer,
    joined_at: Duration,
    failure_odds: Option<u64>,
) -> Result<usize, ClientError> {
    let mut finished = Vec::new();
    let delivered = consumer.poll(POLL_RECORDS, Duration::from_secs(2)).await?;
    for acquired in &delivered {
        let (found, now) = (&acquired.record, simos::elapsed());
        let id = record::identify(world, found.key.as_deref(), found.value.as_deref(), None);
        ensure(world.ledger().commit(id, found.offset, now));
        let failures = [Some(AcknowledgeType::Reject), Some(AcknowledgeType::Release), None, None, None];
        let has_failed = failure_odds.is_some_and(|odds| world.one_in(odds));
        let verdict = if has_failed { world.pick(&failures).flatten() } else { Some(AcknowledgeType::Accept) };
        let queue = &mut world.ledger().queue;
        if queue.finished.get(&id).is_some_and(|at| *at < joined_at || *at + DELIVERY_TIME_MAX < now) {
            simos::fail(&format!(
                "offset {} of {QUEUE}-{} was finished, and is delivered again",
                found.offset, found.partition
            ));
        }
        queue.delivered.insert(id);
        let Some(verdict) = verdict else { continue };
        queue.accepted.extend((verdict == AcknowledgeType::Accept).then_some(id));
        finished.extend((verdict != AcknowledgeType::Release).then_some((found.partition, id)));
        consumer.acknowledge(acquired, verdict);
    }
    let failed = consumer.commit().await;
    finished.retain(|(index, _)| !failed.contains_key(&TopicPartition::new(QUEUE, *index)));
    world.ledger().queue.finished.extend(finished.into_iter().map(|(_, id)| (id, simos::elapsed())));
    Ok(delivered.len())
}

/// Consumes until each record has been accepted or dead-lettered, and checks that none was dead-lettered undelivered.
pub(in crate::cluster) async fn drain(world: &World, cluster: &Cluster) -> Result<(), ClientError> {
    let joined_at = simos::elapsed();
    let mut consumer = ShareConsumer::join(cluster, SHARE_GROUP, &[QUEUE.to_owned()]).await?;
    loop {
        let is_late = simos::elapsed() > joined_at + DRAIN_TIMEOUT;
        // Reading the whole dead-letter queue after each poll of a backlog would look like a busy loop.
        if process(world, &mut consumer, joined_at, None).await? >= POLL_RECORDS as usize && !is_late {
            continue;
        }
        let mut unfinished = world.ledger().committed(QUEUE);
        unfinished.retain(|id| !world.ledger().queue.accepted.contains(id));
        let dead = reader::read_leader(world, cluster, &TopicPartition::new(DEAD_LETTERS, 0)).await?.records;
        if let Some(id) = dead.values().find(|id| !world.ledger().queue.delivered.contains(id)) {
            simos::fail(&format!("record {id} was dead-lettered without a delivery"));
        }
        unfinished.retain(|id| !dead.values().any(|dead| dead == id));
        if unfinished.is_empty() {
            return consumer.close().await;
        }
        if is_late {
            simos::fail(&format!("the share group has skipped records {unfinished:?}"));
        }
    }
}
