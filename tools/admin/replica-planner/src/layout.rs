//! The input and the output of planning: where the replicas are now, and where they should go.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The brokers of a cluster and the partitions on them.
#[derive(Clone, Debug, Default)]
pub struct Layout {
    /// The registered brokers by ID. A partition may also have replicas on brokers that were unregistered.
    pub brokers: BTreeMap<i32, Broker>,
    /// All partitions, including those of internal topics.
    pub partitions: Vec<Partition>,
}

/// A registered broker.
#[derive(Clone, Debug)]
pub struct Broker {
    /// `broker.rack`. All brokers without a rack count as one rack.
    pub rack: Option<String>,
    /// False if the broker is fenced.
    pub is_up: bool,
    /// Whether the broker keeps its replicas but takes no new ones.
    pub is_cordoned: bool,
}

/// A partition and its replicas.
#[derive(Clone, Debug)]
pub struct Partition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition's index in its topic.
    pub index: i32,
    /// The replicas, preferred leader first. During a reassignment, the replicas that it will end with.
    pub replicas: Vec<i32>,
    /// The current leader; `None` if the partition is offline.
    pub leader: Option<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// Whether a reassignment is in progress.
    pub is_reassigning: bool,
    /// The size of the largest replica; 0 if unknown.
    pub size_bytes: u64,
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// A planned reassignment of one partition.
#[derive(Clone, Debug)]
pub struct Move<'a> {
    /// The partition, with its current replicas.
    pub partition: &'a Partition,
    /// The new replicas, preferred leader first.
    pub replicas: Vec<i32>,
}

impl Move<'_> {
    /// Returns the brokers that must copy the partition. There are none if only the preferred leader changes.
    pub fn added_replicas(&self) -> impl Iterator<Item = i32> {
        self.replicas.iter().copied().filter(|id| !self.partition.replicas.contains(id))
    }
}

/// The reason why there is no plan. Partitions are named as `topic-index`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A broker to drain is neither registered nor assigned any replica.
    #[error("there is no broker {0}; `ottla cluster` lists the brokers")]
    UnknownBroker(i32),
    /// A broker that has replicas is down, and is not being drained.
    #[error(
        "broker {0} has replicas but is down; start it, or move its replicas to the other brokers with `ottla cluster \
         balance --drain {0}`"
    )]
    BrokerDown(i32),
    /// Fewer brokers can hold the partition than it needs replicas.
    #[error(
        "partition {partition} needs {replicas} brokers, but only {available} would be available for it; add or start \
         a broker, or use a lower replication factor"
    )]
    TooFewBrokers {
        /// The first partition that does not fit.
        partition: String,
        /// Its replication factor.
        replicas: usize,
        /// The number of brokers that could hold it.
        available: usize,
    },
    /// A broker lacks the disk space for its new replicas.
    #[error(
        "broker {broker} would receive {} MiB but has only {} MiB free; enlarge its volume, or delete records first",
        .needed_bytes.div_ceil(1 << 20),
        .free_bytes >> 20
    )]
    DiskFull {
        /// The broker's ID.
        broker: i32,
        /// The size of its new replicas.
        needed_bytes: u64,
        /// Its free disk space.
        free_bytes: u64,
    },
    /// A partition that has to change has no leader to copy from.
    #[error("partition {0} is offline, so its records cannot be copied; start a broker that has a replica of it")]
    Offline(String),
    /// A partition that has to change is already being reassigned.
    #[error(
        "partition {0} is being reassigned; wait for that to complete (`ottla cluster balance` shows its progress)"
    )]
    Reassigning(String),
}
