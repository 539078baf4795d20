//! A replica assignment that is being planned, with the load that it puts on each broker.

use ordered::{CollectOrdered, OrderBy};
use std::collections::{BTreeMap, BTreeSet};

use crate::layout::{Layout, Move, PlanError};

/// What one broker holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Load {
    pub(crate) replicas: u64,
    pub(crate) bytes: u64,
}

/// Methods identify a partition by its position in [`Layout::partitions`].
pub(crate) struct Placement<'a> {
    pub(crate) layout: &'a Layout,
    /// The planned replicas of each partition.
    pub(crate) replicas: Vec<Vec<i32>>,
    /// The brokers that may receive replicas, with their planned loads.
    pub(crate) loads: BTreeMap<i32, Load>,
}

impl<'a> Placement<'a> {
    /// Starts from the current assignment. Brokers that are down, cordoned or `excluded` receive no replicas.
    pub(crate) fn new(layout: &'a Layout, excluded: &BTreeSet<i32>) -> Placement<'a> {
        let usable =
            layout.brokers.iter().filter(|(id, broker)| broker.is_up && !broker.is_cordoned && !excluded.contains(id));
        let loads = usable.map(|(id, _)| (*id, Load::default())).collect_map();
        let mut placement = Placement { layout, replicas: vec![Vec::new(); layout.partitions.len()], loads };
        for (partition, current) in layout.partitions.iter().enumerate() {
            current.replicas.iter().for_each(|broker| placement.add(partition, *broker));
        }
        placement
    }

    pub(crate) fn size_bytes(&self, partition: usize) -> u64 {
        self.layout.partitions[partition].size_bytes
    }

    fn rack(&self, broker: i32) -> Option<&str> {
        self.layout.brokers.get(&broker)?.rack.as_deref()
    }

    /// Counts the partition's planned replicas in `broker`'s rack. Replicas on brokers that may not receive any are
    /// left out, because they are down or about to be drained.
    pub(crate) fn replicas_in_rack(&self, partition: usize, broker: i32) -> usize {
        let usable = self.replicas[partition].iter().filter(|other| self.loads.contains_key(other));
        usable.filter(|other| self.rack(**other) == self.rack(broker)).count()
    }

    /// Whether the partition's replica can move between two brokers without making its spread over racks worse.
    pub(crate) fn can_move(&self, partition: usize, from: i32, to: i32) -> bool {
        !self.replicas[partition].contains(&to)
            && (self.rack(from) == self.rack(to)
                || self.replicas_in_rack(partition, to) < self.replicas_in_rack(partition, from))
    }

    /// Returns the best broker for another replica of the partition: the least loaded one in the racks that have the
    /// fewest of its replicas.
    pub(crate) fn best_broker(&self, partition: usize) -> Option<i32> {
        let candidates = self.loads.iter().filter(|(id, _)| !self.replicas[partition].contains(id));
        candidates.min_by_key(|(id, load)| (self.replicas_in_rack(partition, **id), **load)).map(|(id, _)| *id)
    }

    /// Returns the error for a partition that cannot have this many replicas.
    pub(crate) fn too_few_brokers(&self, partition: usize, replicas: usize) -> PlanError {
        let partition = self.layout.partitions[partition].to_string();
        PlanError::TooFewBrokers { partition, replicas, available: self.loads.len() }
    }

    pub(crate) fn add(&mut self, partition: usize, broker: i32) {
        self.replicas[partition].push(broker);
        let size_bytes = self.size_bytes(partition);
        if let Some(load) = self.loads.get_mut(&broker) {
            *load = Load { replicas: load.replicas + 1, bytes: load.bytes + size_bytes };
        }
    }

    pub(crate) fn remove(&mut self, partition: usize, broker: i32) {
        self.replicas[partition].retain(|other| *other != broker);
        let size_bytes = self.size_bytes(partition);
        if let Some(load) = self.loads.get_mut(&broker) {
            *load = Load { replicas: load.replicas - 1, bytes: load.bytes - size_bytes };
        }
    }

    /// Moves a replica. It keeps its position in the replica list, so a preferred leader stays one.
    pub(crate) fn move_replica(&mut self, partition: usize, from: i32, to: i32) {
        let Some(position) = self.replicas[partition].iter().position(|broker| *broker == from) else { return };
        self.remove(partition, from);
        self.add(partition, to);
        self.replicas[partition][position..].rotate_right(1);
    }

    /// Returns the partitions that have a planned replica on `broker`.
    pub(crate) fn partitions_on(&self, broker: i32) -> impl Iterator<Item = usize> {
        (0..self.replicas.len()).filter(move |partition| self.replicas[*partition].contains(&broker))
    }

    /// Returns the first pair of brokers, not in `skipped`, whose `measure` differs by more than `tolerance`. The search
    /// starts with the most loaded and the least loaded broker, and the more loaded one comes first in the pair.
    pub(crate) fn uneven_pair(
        &self,
        measure: fn(&Load) -> u64,
        tolerance: u64,
        skipped: &BTreeSet<(i32, i32)>,
    ) -> Option<(i32, i32)> {
        let mut ascending: Vec<(u64, i32)> = self.loads.iter().map(|(id, load)| (measure(load), *id)).collect();
        ascending.order();
        ascending.iter().rev().find_map(|&(high, from)| {
            let lower = ascending.iter().take_while(|(low, _)| low + tolerance < high);
            lower.map(|&(_, to)| (from, to)).find(|pair| !skipped.contains(pair))
        })
    }

    /// Returns the partitions whose planned replicas differ from their current ones.
    ///
    /// # Errors
    /// If such a partition is offline or already being reassigned.
    pub(crate) fn into_moves(self) -> Result<Vec<Move<'a>>, PlanError> {
        let check = |planned: Move<'a>| match planned.partition {
            partition if partition.is_reassigning => Err(PlanError::Reassigning(partition.to_string())),
            partition if partition.leader.is_none() => Err(PlanError::Offline(partition.to_string())),
            _ => Ok(planned),
        };
        self.into_unchecked_moves().into_iter().map(check).collect()
    }

    /// Like `into_moves`, for a caller that has changed only partitions that can move.
    pub(crate) fn into_unchecked_moves(self) -> Vec<Move<'a>> {
        let planned = self.layout.partitions.iter().zip(self.replicas);
        let changed = planned.filter(|(partition, replicas)| partition.replicas != *replicas);
        changed.map(|(partition, replicas)| Move { partition, replicas }).collect()
    }
}
