//! The partition metadata that a leader needs.

use crate::cluster::{BrokerIncarnation, Image, PartitionState, Topic};

/// A partition's metadata, taken from a single metadata image so that replica eligibility and broker epochs are
/// consistent with each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The partition epoch.
    pub partition_epoch: i32,
    /// All assigned replicas.
    pub replicas: Vec<Replica>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// See [`PartitionState::electable_replicas`].
    pub electable: Vec<i32>,
    /// `min.insync.replicas`, capped at the replica count. Replicas that a reassignment is adding are not counted.
    pub min_isr: usize,
    /// Whether the leader was elected although it may lack committed records, and has not proposed an ISR change since.
    pub is_recovering: bool,
    /// Whether the leader must confirm its ISR with the controller before it commits records.
    pub awaits_confirmation: bool,
}

/// A broker that hosts a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replica {
    /// The broker's incarnation; the epoch is -1 if it is not registered.
    pub incarnation: BrokerIncarnation,
    /// Whether the broker is eligible for the ISR.
    pub is_active: bool,
}

impl Assignment {
    /// Extracts the state of `partition`, which belongs to `topic`, from `image`.
    pub fn new(image: &Image, topic: &Topic, partition: &PartitionState) -> Assignment {
        let replica = |id: &i32| {
            let broker_epoch = image.broker(*id).map_or(-1, |broker| broker.epoch);
            Replica { incarnation: BrokerIncarnation { broker_id: *id, broker_epoch }, is_active: image.is_active(*id) }
        };
        let min_isr = partition.min_isr(image.min_insync_replicas(&topic.name));
        Assignment {
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            replicas: partition.replicas.iter().map(replica).collect(),
            isr: partition.isr.clone(),
            electable: partition.electable_replicas().collect(),
            min_isr,
            is_recovering: partition.is_recovering,
            awaits_confirmation: partition.log_election.awaits_confirmation() && partition.isr.len() >= min_isr,
        }
    }
}
