//! Summarizes a balancing plan for printing.

use std::collections::BTreeMap;

use client::health::{duration, size};
use ordered::{CollectOrdered, OrderBy};
use replica_planner::{Layout, Move};
use serde::Serialize;
use toolkit::table::Table;
use toolkit::terminal_output::commas;

use super::progress::Progress;

/// The table of moves is cut off after this many rows. The JSON output has all moves.
const LISTED_MOVES_MAX: usize = 20;

/// A plan, or the progress of the reassignments that prevent planning.
#[derive(Default, Serialize)]
pub(super) struct Report {
    brokers: Vec<BrokerChange>,
    /// Largest first.
    moves: Vec<PartitionMove>,
    copy_bytes: u64,
    /// The brokers' rate limit for reassignments; `None` if it is unknown or there is none.
    throttle_bytes_per_second: Option<u64>,
    /// How long the busiest broker needs for its copying at the rate limit.
    estimated_seconds: Option<u64>,
    in_progress: Option<Progress>,
}

#[derive(Default, Serialize)]
struct BrokerChange {
    broker: i32,
    rack: Option<String>,
    before: BrokerLoad,
    after: BrokerLoad,
    #[serde(skip)]
    received_bytes: u64,
    #[serde(skip)]
    sent_bytes: u64,
}

#[derive(Clone, Copy, Default, Serialize)]
struct BrokerLoad {
    replicas: i64,
    preferred_leaders: i64,
    bytes: i64,
}

#[derive(Serialize)]
struct PartitionMove {
    topic: String,
    partition: i32,
    from: Vec<i32>,
    to: Vec<i32>,
    copy_bytes: u64,
}

impl BrokerLoad {
    /// Counts the replica at `position` of a replica list, or with a `sign` of -1 takes it out of the count.
    fn count(&mut self, position: usize, size_bytes: u64, sign: i64) {
        self.replicas += sign;
        self.preferred_leaders += sign * i64::from(position == 0);
        self.bytes += sign * size_bytes as i64;
    }
}

impl Report {
    pub(super) fn in_progress(progress: Progress) -> Report {
        Report { in_progress: Some(progress), ..Report::default() }
    }

    pub(super) fn new(layout: &Layout, moves: &[Move<'_>], throttle_bytes_per_second: Option<u64>) -> Report {
        let registered = layout.brokers.iter();
        let mut brokers: BTreeMap<i32, BrokerChange> = registered
            .map(|(id, broker)| (*id, BrokerChange { rack: broker.rack.clone(), ..BrokerChange::default() }))
            .collect_map();
        for partition in &layout.partitions {
            for (position, id) in partition.replicas.iter().enumerate() {
                let broker = brokers.entry(*id).or_default();
                broker.before.count(position, partition.size_bytes, 1);
                broker.after = broker.before;
            }
        }
        let mut report = Report { throttle_bytes_per_second, ..Report::default() };
        for planned in moves {
            let partition = planned.partition;
            for (replicas, sign) in [(&partition.replicas, -1), (&planned.replicas, 1)] {
                for (position, id) in replicas.iter().enumerate() {
                    brokers.entry(*id).or_default().after.count(position, partition.size_bytes, sign);
                }
            }
            planned
                .added_replicas()
                .for_each(|id| brokers.entry(id).or_default().received_bytes += partition.size_bytes);
            let copy_bytes = planned.added_replicas().count() as u64 * partition.size_bytes;
            if let Some(leader) = partition.leader {
                brokers.entry(leader).or_default().sent_bytes += copy_bytes;
            }
            let (topic, from, to) = (partition.topic.to_string(), partition.replicas.clone(), planned.replicas.clone());
            report.moves.push(PartitionMove { topic, partition: partition.index, from, to, copy_bytes });
            report.copy_bytes += copy_bytes;
        }
        report.moves.order_by_key(|planned| std::cmp::Reverse(planned.copy_bytes));
        let busiest_bytes = brokers.values().map(|broker| broker.received_bytes.max(broker.sent_bytes)).max();
        report.estimated_seconds =
            busiest_bytes.zip(throttle_bytes_per_second).map(|(bytes, rate)| bytes.div_ceil(rate));
        report.brokers = brokers.into_iter().map(|(broker, change)| BrokerChange { broker, ..change }).collect();
        report
    }

    pub(super) fn to_text(&self) -> String {
        if let Some(progress) = &self.in_progress {
            return format!("reassignments are in progress: {progress}\n");
        }
        let mut brokers = Table::new(&["BROKER", "RACK", "REPLICAS", "PREFERRED-LEADERS", "SIZE"]);
        for BrokerChange { broker, rack, before, after, .. } in &self.brokers {
            let change = |format: fn(&BrokerLoad) -> String| match (format(before), format(after)) {
                (before, after) if before == after => before,
                (before, after) => format!("{before} -> {after}"),
            };
            brokers.row([
                broker.to_string(),
                rack.clone().unwrap_or_default(),
                change(|load| load.replicas.to_string()),
                change(|load| load.preferred_leaders.to_string()),
                change(|load| size(load.bytes.unsigned_abs())),
            ]);
        }
        if self.moves.is_empty() {
            return format!("{brokers}no partition needs to move\n");
        }
        let mut moves = Table::new(&["PARTITION", "FROM", "TO", "COPY"]);
        for PartitionMove { topic, partition, from, to, copy_bytes } in self.moves.iter().take(LISTED_MOVES_MAX) {
            moves.row([format!("{topic}-{partition}"), commas(from), commas(to), size(*copy_bytes)]);
        }
        let omitted = match self.moves.len().saturating_sub(LISTED_MOVES_MAX) {
            0 => String::new(),
            count => format!("and {count} more (-o json lists all)\n"),
        };
        let estimate = self.estimated_seconds.zip(self.throttle_bytes_per_second).filter(|(seconds, _)| *seconds > 1);
        let estimate = estimate.map(|(seconds, rate)| {
            format!(", about {} at {}/s per broker", duration(seconds.saturating_mul(1000) as i64), size(rate))
        });
        let plural = if self.moves.len() == 1 { "" } else { "s" };
        format!(
            "{brokers}\n{moves}{omitted}\n{} partition{plural} to reassign, {} to copy{}\n",
            self.moves.len(),
            size(self.copy_bytes),
            estimate.unwrap_or_default()
        )
    }
}
