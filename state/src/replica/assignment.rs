//! What the cluster's image says of a partition, as its leader needs it.

use crate::cluster::{BrokerRun, Image, PartitionState, Topic};

/// One image's view of a partition: who may join the ISR, and in which run, is looked up once and stays together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The epoch of its leader.
    pub leader_epoch: i32,
    /// The epoch of its state.
    pub partition_epoch: i32,
    /// All who hold it.
    pub replicas: Vec<Replica>,
    /// Who is in sync.
    pub isr: Vec<i32>,
    /// How many must be.
    pub min_isr: usize,
    /// Whether its leader may lack records, and has not taken note of it.
    pub is_recovering: bool,
    /// Whether the leader must confirm its ISR with the controller before it commits records.
    pub awaits_confirmation: bool,
}

/// A broker that holds a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replica {
    /// Its registration; the epoch is -1 when it has none.
    pub run: BrokerRun,
    /// Whether it may be in an ISR.
    pub is_active: bool,
}

impl Assignment {
    /// How things are in `image`, where `partition` is one of `topic`.
    pub fn new(image: &Image, topic: &Topic, partition: &PartitionState) -> Assignment {
        let replica = |id: &i32| {
            let broker_epoch = image.broker(*id).map_or(-1, |broker| broker.epoch);
            Replica { run: BrokerRun { broker_id: *id, broker_epoch }, is_active: image.is_active(*id) }
        };
        let min_isr = partition.min_isr(image.min_insync_replicas(&topic.name));
        Assignment {
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            replicas: partition.replicas.iter().map(replica).collect(),
            isr: partition.isr.clone(),
            min_isr,
            is_recovering: partition.is_recovering,
            awaits_confirmation: partition.log_election.awaits_confirmation() && partition.isr.len() >= min_isr,
        }
    }
}
