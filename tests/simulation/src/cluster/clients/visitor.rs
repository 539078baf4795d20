//! Short-lived clients that visit all partitions just before or after a fault. The other clients are too slow to meet a
//! state that lasts a few seconds, and may still be waiting for a dead broker.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{ClientError, Cluster, Connection, Producer, TopicPartition};
use protocol::ErrorCode;
use protocol::records::Codec;
use tokio::time::timeout;

use super::reader::{self, Fetch};
use super::writers;
use crate::cluster::node::Node;
use crate::cluster::plan::{EXPIRING, QUIET, TRANSACTIONAL};
use crate::cluster::world::{World, ensure};

/// Longer than a failover.
const VISIT_TIMEOUT: Duration = Duration::from_secs(4);
const METADATA_TIMEOUT: Duration = Duration::from_millis(200);

/// Writes a few batches to each partition that has a leader.
pub(in crate::cluster) async fn write_everywhere(world: &World) {
    write(world, |topic| ![QUIET, TRANSACTIONAL].contains(&topic), 1 + world.number(0..5)).await;
}

pub(in crate::cluster) async fn write(world: &World, is_wanted: impl Fn(&str) -> bool, batch_count: u64) {
    let write = async {
        let running = world.nodes().into_iter().filter(|node| node.is_running());
        let addresses: Vec<_> = running.map(|node| world.plan.address(node.id)).collect();
        let cluster = Cluster::connect(&addresses.join(","), "test").await?;
        let mut producer = Producer::idempotent(&cluster, Codec::None).await?;
        let (topics, mut partitions) = (cluster.topics(None).await?, world.ledger().all_partitions());
        partitions.retain(|TopicPartition { topic, partition }| {
            let mut known = topics.iter().flatten();
            is_wanted(topic) && known.any(|known| known.name == *topic && known.leader(*partition).is_ok())
        });
        for partition in (0..batch_count).flat_map(|_| &partitions) {
            writers::send(world, &mut producer, partition).await?;
        }
        Ok::<_, ClientError>(())
    };
    let _ = timeout(VISIT_TIMEOUT, write).await;
}

/// The replicas that all running brokers list as in sync. One broker alone may have stale metadata.
pub(in crate::cluster) async fn agreed_isr(world: &World, partition: &TopicPartition) -> Option<Vec<i32>> {
    let ask_all = async {
        let mut agreed: Vec<i32> = world.nodes().iter().map(|node| node.id.into()).collect();
        for node in world.nodes().iter().filter(|node| node.is_running()) {
            let cluster = Cluster::connect(&world.plan.address(node.id), "test").await.ok()?;
            let topic = cluster.topic(&partition.topic).await.ok()?;
            let isr = &topic.partitions.get(partition.partition as usize)?.isr;
            agreed.retain(|id| isr.contains(id));
        }
        Some(agreed)
    };
    timeout(METADATA_TIMEOUT, ask_all).await.ok()?
}

/// Reads what a node serves of each partition.
pub(in crate::cluster) async fn read_everywhere(world: &World, node: &Node) {
    let read = async {
        let broker = Connection::connect(&world.plan.address(node.id), "test").await?;
        let partitions = world.ledger().all_partitions();
        for partition in partitions {
            let offsets = world.ledger().undeleted_offsets(&partition);
            let mut offset = offsets.start + world.magnitude((offsets.end - offsets.start) as u64) as i64;
            while offset < offsets.end
                && let Ok(next) = reader::read_once(world, &broker, Fetch::at(&partition, offset)).await
                && next > offset
            {
                offset = next;
            }
        }
        Ok::<_, ClientError>(())
    };
    let _ = timeout(VISIT_TIMEOUT, read).await;
}

/// Checks that a node leads no log that ends before `committed_ends`, which date from before its start. A consumer would
/// reset its position. Also checks that the node has kept its deletions, before a follower reminds it.
pub(in crate::cluster) async fn check_leader(
    world: &World,
    node: &Node,
    committed_ends: &BTreeMap<TopicPartition, i64>,
) {
    let check = async {
        let broker = Connection::connect(&world.plan.address(node.id), "test").await?;
        for (partition, end) in committed_ends.iter().filter(|(partition, _)| *partition.topic != *EXPIRING) {
            let fetch = Fetch { is_leader_only: true, wait_ms: 0, ..Fetch::at(partition, *end) };
            let response = fetch.send(&broker).await;
            if let Some(data) = response.as_ref().ok().filter(|_| !node.is_damaged.get()) {
                ensure(world.ledger().check_saved_start(partition, node.id.into(), data.log_start_offset));
            }
            let code = response.err().and_then(|error| error.code());
            if code == Some(ErrorCode::OFFSET_OUT_OF_RANGE) && !world.ledger().may_be_deleted(partition, *end) {
                simos::fail(&format!(
                    "node {} leads {partition} without offset {}, which was committed",
                    node.id,
                    end - 1
                ));
            }
        }
        Ok::<_, ClientError>(())
    };
    let _ = timeout(VISIT_TIMEOUT, check).await;
}
