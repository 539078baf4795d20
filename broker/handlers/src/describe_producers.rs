//! DescribeProducers: each partition's producer state and open transactions (KIP-664).

use context::Context;
use protocol::ErrorCode;
use protocol::messages::DescribeProducersRequest;
use protocol::messages::describe_producers::*;
use state::acl::{Operation, Resource};

pub(crate) async fn handle(context: Context, request: DescribeProducersRequest) -> DescribeProducersResponse {
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let permitted = context.check(Operation::Read, Resource::topic(&topic.name));
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for partition_index in topic.partition_indexes {
            let found = match permitted {
                Ok(()) => producers(&context, &topic.name, partition_index).await,
                Err(code) => Err(code),
            };
            let (error_code, error_message, active_producers) = match found {
                Ok(producers) => (ErrorCode::NONE, None, producers),
                Err(code) => (code, Some(format!("{}-{partition_index}: {code}", topic.name)), Vec::new()),
            };
            partitions.push(PartitionResponse { partition_index, error_code, error_message, active_producers });
        }
        topics.push(TopicResponse { name: topic.name, partitions });
    }
    DescribeProducersResponse { topics, ..Default::default() }
}

async fn producers(context: &Context, topic: &str, index: i32) -> Result<Vec<ProducerState>, ErrorCode> {
    // Followers answer too, as `kafka-transactions --broker-id` expects.
    let partition = context.broker.partitions().replica_by_name(topic, index)?;
    // Use a blocking thread, because reading the producer state waits for a lock that appends hold while they write.
    let producers = tokio::task::spawn_blocking(move || partition.read_log(storage::PartitionLog::producers)).await;
    let producers = producers.map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
    let state = |producers: storage::ProducerState| ProducerState {
        producer_id: producers.producer_id,
        producer_epoch: i32::from(producers.producer_epoch),
        last_sequence: producers.last_sequence,
        last_timestamp: producers.last_timestamp,
        coordinator_epoch: producers.coordinator_epoch,
        current_txn_start_offset: producers.current_txn_start_offset.unwrap_or(-1),
    };
    Ok(producers.into_iter().map(state).collect())
}
