//! Idempotent and transactional producers.

use std::time::Duration;

use client::{ClientError, Cluster, ProduceAck, Producer, TopicPartition, TransactionalProducer};
use protocol::records::Codec;

use super::record;
use crate::cluster::ledger::{RecordId, Transaction};
use crate::cluster::plan::TRANSACTIONAL;
use crate::cluster::world::{World, ensure};

const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);

fn codec(world: &World) -> Codec {
    world.pick(&[Codec::None, Codec::None, Codec::Snappy, Codec::Lz4]).unwrap_or_default()
}

/// Returns whether the round continues.
async fn await_turn(world: &World) -> bool {
    tokio::time::sleep(world.idle_until.get().saturating_sub(simos::elapsed())).await;
    world.pause(world.plan.request_pause_ms).await
}

fn acknowledge(world: &World, first_id: RecordId, count: usize, ack: ProduceAck) {
    // The response to a retry may lack the offset.
    for (id, offset) in (first_id..first_id + count).zip(ack.base_offset..).filter(|_| ack.base_offset >= 0) {
        ensure(world.ledger().commit(id, offset, simos::elapsed()));
    }
}

pub(super) async fn produce(world: &World, cluster: &Cluster, topic: &str) -> Result<(), ClientError> {
    let mut producer = Producer::idempotent(cluster, codec(world)).await?;
    while await_turn(world).await {
        let Some(partition) = world.pick(&world.ledger().partitions(topic)) else { break };
        send(world, &mut producer, &partition).await?;
    }
    Ok(())
}

pub(super) async fn send(
    world: &World,
    producer: &mut Producer,
    partition: &TopicPartition,
) -> Result<(), ClientError> {
    let (first_id, records) = record::batch(world, partition, None);
    acknowledge(world, first_id, records.len(), producer.send(&partition.topic, partition.partition, &records).await?);
    Ok(())
}

/// Producers with the same `id` fence each other.
pub(super) async fn transact(world: &World, cluster: &Cluster, id: &str) -> Result<(), ClientError> {
    let mut producer = TransactionalProducer::new(cluster, codec(world), id, TRANSACTION_TIMEOUT).await?;
    while await_turn(world).await {
        let transaction = world.ledger().begin_transaction();
        for _ in 0..world.number(1..4) {
            let Some(partition) = world.pick(&world.ledger().partitions(TRANSACTIONAL)) else { break };
            let (first_id, records) = record::batch(world, &partition, Some(transaction));
            acknowledge(
                world,
                first_id,
                records.len(),
                producer.send(TRANSACTIONAL, partition.partition, &records).await?,
            );
            world.pause(200).await;
        }
        let commits = !world.one_in(4);
        let requested = if commits { Transaction::InDoubt } else { Transaction::Aborted };
        ensure(world.ledger().advance_transaction(transaction, requested));
        producer.end(commits).await?;
        if commits {
            ensure(world.ledger().advance_transaction(transaction, Transaction::Committed(simos::elapsed())));
        }
    }
    Ok(())
}
