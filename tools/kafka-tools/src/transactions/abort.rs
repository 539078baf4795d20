//! `kafka-transactions abort`: aborts a hanging transaction in one partition.

use client::TopicPartition;
use toolkit::admin::transactions::{self, OpenTransaction, ProducerState};
use toolkit::error::{Failure, Outcome};

use super::super::flags::ParsedArgs;
use super::{connect, number, topic_partition, with_context};

/// How the command line identifies the transaction.
#[derive(Debug, PartialEq, Eq)]
enum TransactionSelector {
    /// The transaction's start offset. The tool looks up the producer with DescribeProducers.
    StartOffset(i64),
    /// The producer ID and epochs, for brokers that do not support DescribeProducers.
    Producer(OpenTransaction),
}

pub(super) async fn run(parsed: &ParsedArgs) -> Outcome {
    let partition = topic_partition(parsed)?;
    let selector = selector(parsed)?;
    let cluster = connect(parsed).await?;
    let open = match selector {
        TransactionSelector::Producer(open) => open,
        TransactionSelector::StartOffset(offset) => {
            let found = transactions::partition_producers(&cluster, &partition, None).await;
            let context = format!("Failed to validate producer state for partition {partition}");
            let found = found.map_err(|error| with_context(&context, error))?;
            open_transaction_at(&found, offset).ok_or_else(|| {
                let text = format!(
                    "Could not find any open transactions starting at offset {offset} on partition {partition}"
                );
                Failure::Input(text)
            })?
        }
    };
    let context = format!("Failed to abort transaction {}", format_abort_spec(&partition, open));
    transactions::abort(&cluster, &partition, open).await.map_err(|error| with_context(&context, error))
}

fn selector(parsed: &ParsedArgs) -> Result<TransactionSelector, Failure> {
    let start_offset = number(parsed, "start-offset")?;
    let producer_id = number(parsed, "producer-id")?;
    let producer_epoch = number(parsed, "producer-epoch")?;
    let coordinator_epoch: Option<i32> = number(parsed, "coordinator-epoch")?;
    let missing = |flag: &str| Failure::Input(format!("Missing required argument --{flag}"));
    match (start_offset, producer_id) {
        (Some(offset), _) => Ok(TransactionSelector::StartOffset(offset)),
        (None, Some(producer_id)) => Ok(TransactionSelector::Producer(OpenTransaction {
            producer_id,
            producer_epoch: producer_epoch.ok_or_else(|| missing("producer-epoch"))?,
            coordinator_epoch: epoch_or_zero(coordinator_epoch.ok_or_else(|| missing("coordinator-epoch"))?),
        })),
        (None, None) => Err(Failure::Input(
            "The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with \
             --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)"
                .into(),
        )),
    }
}

/// Maps an unknown (negative) coordinator epoch to 0, the oldest epoch that a transaction marker can have. A partition
/// does not know the coordinator epoch during a producer's first transaction.
fn epoch_or_zero(coordinator_epoch: i32) -> i32 {
    coordinator_epoch.max(0)
}

fn open_transaction_at(producers: &[ProducerState], offset: i64) -> Option<OpenTransaction> {
    let open = |producer: &&ProducerState| offset >= 0 && producer.current_txn_start_offset == offset;
    let found = producers.iter().find(open)?;
    Some(OpenTransaction {
        producer_id: found.producer_id,
        // The DescribeProducers response carries the epoch as an `i32`, but a producer epoch always fits in an `i16`.
        producer_epoch: i16::try_from(found.producer_epoch).ok()?,
        coordinator_epoch: epoch_or_zero(found.coordinator_epoch),
    })
}

fn format_abort_spec(partition: &TopicPartition, open: OpenTransaction) -> String {
    let OpenTransaction { producer_id, producer_epoch, coordinator_epoch } = open;
    format!(
        "AbortTransactionSpec(topicPartition={partition}, producerId={producer_id}, producerEpoch={producer_epoch}, \
         coordinatorEpoch={coordinator_epoch})"
    )
}

#[cfg(test)]
mod tests {
    use super::super::tests::parsed;
    use super::*;

    #[test]
    fn transaction_is_selected_by_start_offset_or_producer() {
        let selector = |args: &str| selector(&parsed(args)).map_err(|failure| failure.to_string());
        let open = OpenTransaction { producer_id: 7, producer_epoch: 1, coordinator_epoch: 0 };
        assert_eq!(selector("--start-offset 5"), Ok(TransactionSelector::StartOffset(5)));
        assert_eq!(selector("--start-offset 5 --producer-id 7"), Ok(TransactionSelector::StartOffset(5)));
        assert_eq!(
            selector("--producer-id 7 --producer-epoch 1 --coordinator-epoch -1"),
            Ok(TransactionSelector::Producer(open))
        );
        let missing = selector("--producer-id 7 --coordinator-epoch 0").unwrap_err();
        assert_eq!(missing, "Missing required argument --producer-epoch");
        let missing = selector("--producer-id 7 --producer-epoch 0").unwrap_err();
        assert_eq!(missing, "Missing required argument --coordinator-epoch");
        assert!(selector("--producer-epoch 1").unwrap_err().starts_with("The transaction to abort must be identified"));
        assert!(selector("--start-offset x").unwrap_err().starts_with("error: argument --start-offset"));
    }

    #[test]
    fn open_transaction_is_found_by_start_offset() {
        let idle = ProducerState { producer_id: 1, ..Default::default() };
        let open = ProducerState {
            producer_id: 2,
            producer_epoch: 3,
            coordinator_epoch: -1,
            current_txn_start_offset: 40,
            ..Default::default()
        };
        let found = open_transaction_at(&[idle.clone(), open], 40);
        assert_eq!(found, Some(OpenTransaction { producer_id: 2, producer_epoch: 3, coordinator_epoch: 0 }));
        assert_eq!(open_transaction_at(std::slice::from_ref(&idle), 40), None);
        assert_eq!(open_transaction_at(&[idle], -1), None, "offset -1 does not match an idle producer");
    }
}
