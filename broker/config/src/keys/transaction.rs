//! Config keys for transactions, with Kafka's names.

use super::key::ConfigKey as Key;
use super::key::ConfigType::{Boolean, Int, Short};

/// Keys for transactional ids, transactions and `__transaction_state`.
pub(crate) static TRANSACTION_KEYS: &[Key] = &[
    Key::broker(
        "add.partitions.to.txn.retry.backoff.max.ms",
        Int,
        "100",
        "How long the first write of a transaction waits for the producer's previous transaction to complete, in \
         milliseconds.",
    )
    .at_least(0),
    Key::broker(
        "add.partitions.to.txn.retry.backoff.ms",
        Int,
        "20",
        "The interval between checks whether a producer's previous transaction has completed, in milliseconds. The \
         check also runs whenever a transaction completes.",
    )
    .at_least(1),
    Key::broker(
        "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        Int,
        "10000",
        "The interval between checks for transactions that have exceeded their timeout, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        "transaction.max.timeout.ms",
        Int,
        "900000",
        "The maximum transaction timeout that a producer may request, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        "transaction.partition.verification.enable",
        Boolean,
        "true",
        "Whether a partition leader verifies a transaction with its coordinator before it accepts the transaction's \
         first records. Without verification, a late write can cause a hanging transaction. The coordinator is always \
         contacted for producers that add partitions implicitly by writing to them.",
    )
    .cluster_wide(),
    Key::broker(
        "transaction.remove.expired.transaction.cleanup.interval.ms",
        Int,
        "3600000",
        "The interval between checks for expired transactional IDs, in milliseconds.",
    )
    .at_least(1),
    Key::broker(
        "transaction.state.log.min.isr",
        Int,
        "1",
        "The `min.insync.replicas` of `__transaction_state`. With three or more nodes, the default is 2.",
    )
    .at_least(1),
    Key::broker(
        "transaction.state.log.num.partitions",
        Int,
        "50",
        "The number of partitions of `__transaction_state`. It cannot change after the topic is created.",
    )
    .at_least(1),
    Key::broker(
        "transaction.state.log.replication.factor",
        Short,
        "1",
        "The replication factor of `__transaction_state`. In a cluster, the default is 3, or the number of nodes if \
         that is lower.",
    )
    .at_least(1),
    Key::broker(
        "transaction.state.log.segment.bytes",
        Int,
        "104857600",
        "The segment size of `__transaction_state`, in bytes. At least 1 MiB is used.",
    )
    .at_least(1),
    Key::broker(
        "transactional.id.expiration.ms",
        Int,
        "604800000",
        "How long a transactional ID is retained after its last transaction, in milliseconds.",
    )
    .at_least(1),
];
