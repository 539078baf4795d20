//! Checks a history against the transactional guarantees, using Jepsen's terms where they exist.
//!
//! The checker is a pure function from a history to violations. It does not check what Kafka does not guarantee: that
//! a transaction becomes visible in all partitions at once, or any order between different producers' writes.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{EndTxn, History, PartitionKey, RecordId, Time, Transaction, Write};

/// The final contents of a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct FinalLog {
    /// Records visible with `read_committed`.
    pub(crate) committed: Vec<(i64, Option<RecordId>)>,
    /// Records visible with `read_uncommitted`.
    pub(crate) all: Vec<(i64, Option<RecordId>)>,
    pub(crate) last_stable_offset: i64,
    pub(crate) end_offset: i64,
}

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Anomaly {
    /// A record was never written, or was written to another partition.
    Phantom,
    /// A value appears twice.
    Duplicate,
    /// Reads or acknowledgements disagree on the value at an offset.
    InconsistentOffset,
    /// A producer's writes are reordered.
    OutOfOrder,
    /// A write of an aborted transaction, or of one that never requested a commit, is visible (anomaly G1a in Jepsen's
    /// terms).
    AbortedRead,
    /// A write was visible before its commit was requested.
    EarlyRead,
    /// An acknowledged write is missing.
    LostWrite,
    /// A transaction with an unknown outcome is partially visible.
    TornTransaction,
    /// A consumer skipped a record or moved backwards.
    SkippedRecord,
    /// The last stable offset passed the start of an open transaction.
    LsoPassedOpenTransaction,
    /// The last stable offset decreased.
    LsoDecreased,
    /// A fenced producer's request took effect.
    FencedProducerSucceeded,
    /// A transaction was never completed.
    HangingTransaction,
}

/// An anomaly and its description.
pub(crate) type Violation = (Anomaly, String);

/// Returns all violations. `contents` must include every partition.
pub(crate) fn check(history: &History, contents: &BTreeMap<PartitionKey, FinalLog>) -> Vec<Violation> {
    let mut checker = Checker { history, contents, violations: Vec::new(), successors: successors(history) };
    let locations = checker.check_locations();
    let visible = checker.visible(&locations);
    for number in 0..history.transactions.len() {
        checker.check_outcome(number, &visible);
        checker.check_fencing(number);
    }
    checker.check_acknowledged(&locations);
    checker.check_order(&locations);
    checker.check_reads(&locations);
    checker.check_last_stable_offsets();
    checker.violations
}

/// Maps each producer instance to the next one with the same transactional ID.
fn successors(history: &History) -> BTreeMap<usize, usize> {
    let (mut last, mut successors) = (BTreeMap::new(), BTreeMap::new());
    for (number, instance) in history.instances.iter().enumerate() {
        if let Some(before) = last.insert(&instance.transactional_id, number) {
            successors.insert(before, number);
        }
    }
    successors
}

struct Checker<'a> {
    history: &'a History,
    contents: &'a BTreeMap<PartitionKey, FinalLog>,
    violations: Vec<Violation>,
    successors: BTreeMap<usize, usize>,
}

/// The partition and offset of each value.
type ValueLocations = BTreeMap<RecordId, (PartitionKey, i64)>;

impl Checker<'_> {
    fn report(&mut self, anomaly: Anomaly, description: String) {
        self.violations.push((anomaly, description));
    }

    fn partition_of(&self, value: RecordId) -> Option<PartitionKey> {
        Some(self.history.transactions.get(value.transaction)?.writes.get(value.write)?.partition)
    }

    /// Checks that each value in the logs was sent, appears once and is in the right partition.
    fn check_locations(&mut self) -> ValueLocations {
        let mut locations = ValueLocations::new();
        for (partition, contents) in self.contents {
            for (offset, value) in &contents.all {
                let Some(value) = value.filter(|value| self.partition_of(*value) == Some(*partition)) else {
                    self.report(Anomaly::Phantom, format!("{partition:?} at {offset}: {value:?}"));
                    continue;
                };
                if let Some(before) = locations.insert(value, (*partition, *offset)) {
                    self.report(Anomaly::Duplicate, format!("{value:?} at {before:?} and at {offset}"));
                }
            }
            if contents.last_stable_offset != contents.end_offset {
                let FinalLog { last_stable_offset, end_offset, .. } = contents;
                self.report(
                    Anomaly::HangingTransaction,
                    format!("{partition:?}: stable to {last_stable_offset} of {end_offset}"),
                );
            }
        }
        locations
    }

    /// Returns the values visible with `read_committed`, and checks that each is at the same partition and offset as
    /// with `read_uncommitted`.
    fn visible(&mut self, locations: &ValueLocations) -> BTreeSet<RecordId> {
        let mut visible = BTreeSet::new();
        for (partition, contents) in self.contents {
            for (offset, value) in &contents.committed {
                match value {
                    Some(value) if locations.get(value) == Some(&(*partition, *offset)) => drop(visible.insert(*value)),
                    _ => self
                        .report(Anomaly::InconsistentOffset, format!("{partition:?} at {offset}: {value:?} to some")),
                }
            }
        }
        visible
    }

    /// Checks that a transaction is atomic and that its visibility matches its outcome.
    fn check_outcome(&mut self, number: usize, visible: &BTreeSet<RecordId>) {
        let transaction = &self.history.transactions[number];
        let (mut visible_writes, mut missing) = (Vec::new(), Vec::new());
        for (write, sent) in transaction.writes.iter().enumerate() {
            let value = RecordId { transaction: number, write };
            match visible.contains(&value) {
                true => visible_writes.push((value, sent.partition)),
                // Only an acknowledged write counts as missing, because an unacknowledged write may never have reached
                // the log.
                false if sent.responded_at.is_some() => missing.push((value, sent.partition)),
                false => {}
            }
        }
        let anomaly = match self.requested_commit(transaction) {
            Some(end) if end.responded_at.is_some() => (!missing.is_empty()).then_some(Anomaly::LostWrite),
            Some(_) => (!missing.is_empty() && !visible_writes.is_empty()).then_some(Anomaly::TornTransaction),
            None => (!visible_writes.is_empty()).then_some(Anomaly::AbortedRead),
        };
        if let Some(anomaly) = anomaly {
            let end = transaction.end;
            self.report(anomaly, format!("transaction {number}, {end:?}: visible {visible_writes:?}, not {missing:?}"));
        }
    }

    /// Checks that a producer's requests failed if they were sent after the next producer instance with its
    /// transactional ID was initialized.
    fn check_fencing(&mut self, number: usize) {
        let transaction = &self.history.transactions[number];
        let Some(since) = self.fenced_since(transaction) else { return };
        for write in
            transaction.writes.iter().filter(|write| write.requested_at > since && write.responded_at.is_some())
        {
            self.violations.push((
                Anomaly::FencedProducerSucceeded,
                format!("transaction {number} wrote after {since}: {write:?}"),
            ));
        }
        if let Some(end) = transaction.end.filter(|end| end.requested_at > since && end.responded_at.is_some()) {
            self.report(Anomaly::FencedProducerSucceeded, format!("transaction {number} ended after {since}: {end:?}"));
        }
    }

    /// Returns when the transaction's producer was fenced: the time at which the next producer instance received its
    /// InitProducerId response.
    fn fenced_since(&self, transaction: &Transaction) -> Option<Time> {
        self.successors.get(&transaction.instance).and_then(|next| self.history.instances[*next].responded_at)
    }

    /// Returns the transaction's commit, if it was requested before the producer was fenced.
    fn requested_commit(&self, transaction: &Transaction) -> Option<EndTxn> {
        let since = self.fenced_since(transaction);
        transaction.end.filter(|end| end.committed && since.is_none_or(|since| end.requested_at < since))
    }

    /// Checks that every acknowledged write, even an aborted one, is in the log at its acknowledged offset.
    fn check_acknowledged(&mut self, locations: &ValueLocations) {
        for (number, transaction) in self.history.transactions.iter().enumerate() {
            for (write, sent) in transaction.writes.iter().enumerate().filter(|(_, sent)| sent.responded_at.is_some()) {
                let location = locations.get(&RecordId { transaction: number, write });
                let acknowledged_at = sent.offset.map(|offset| (sent.partition, offset));
                match location {
                    None => self.violations.push((Anomaly::LostWrite, format!("transaction {number}: {sent:?}"))),
                    Some(location) if acknowledged_at.is_none_or(|acknowledged_at| acknowledged_at == *location) => {}
                    Some(_) => {
                        let description = format!("transaction {number}: {sent:?} stands at {location:?}");
                        self.violations.push((Anomaly::InconsistentOffset, description));
                    }
                }
            }
        }
    }

    /// Checks that one transactional ID's values are in send order within each partition. This also detects an
    /// unacknowledged late write from a fenced producer instance, because such a write appears after the next
    /// instance's writes.
    fn check_order(&mut self, locations: &ValueLocations) {
        let mut last: BTreeMap<(&str, PartitionKey), (usize, RecordId, i64)> = BTreeMap::new();
        let mut values: Vec<(usize, RecordId, PartitionKey, i64)> = locations
            .iter()
            .map(|(value, (partition, offset))| {
                (self.history.transactions[value.transaction].instance, *value, *partition, *offset)
            })
            .collect();
        values.sort();
        for (instance, value, partition, offset) in values {
            let name = self.history.instances[instance].transactional_id.as_str();
            if let Some((previous_instance, before, at)) = last.insert((name, partition), (instance, value, offset))
                && at > offset
            {
                let anomaly =
                    if previous_instance == instance { Anomaly::OutOfOrder } else { Anomaly::FencedProducerSucceeded };
                self.violations
                    .push((anomaly, format!("{partition:?}: {before:?} at {at}, and then {value:?} at {offset}")));
            }
        }
    }

    /// Checks that consumers received only committed records, in order, without gaps and consistent with the final
    /// log.
    fn check_reads(&mut self, locations: &ValueLocations) {
        let mut positions: BTreeMap<(u32, PartitionKey), (i64, usize)> = BTreeMap::new();
        for read in &self.history.reads {
            let Some(value) = read.value.filter(|value| self.partition_of(*value) == Some(read.partition)) else {
                self.report(Anomaly::Phantom, format!("{read:?}"));
                continue;
            };
            if locations.get(&value) != Some(&(read.partition, read.offset)) {
                self.report(
                    Anomaly::InconsistentOffset,
                    format!("{read:?}, and in the end {:?}", locations.get(&value)),
                );
            }
            let transaction = &self.history.transactions[value.transaction];
            match self.requested_commit(transaction) {
                None => self.report(Anomaly::AbortedRead, format!("{read:?} of {transaction:?}")),
                Some(end) if read.at < end.requested_at => {
                    self.report(Anomaly::EarlyRead, format!("{read:?} before {end:?}"))
                }
                Some(_) => {}
            }
            let (last, count) = positions.entry((read.reader, read.partition)).or_insert((-1, 0));
            let went_back = read.offset <= *last;
            (*last, *count) = (read.offset, *count + 1);
            if went_back {
                self.report(Anomaly::SkippedRecord, format!("{read:?} after what comes later"));
            }
        }
        for ((reader, partition), (last, count)) in positions {
            let Some(contents) = self.contents.get(&partition) else { continue };
            let expected = contents.committed.iter().filter(|(offset, _)| *offset <= last).count();
            if expected != count {
                self.report(
                    Anomaly::SkippedRecord,
                    format!("{reader} was given {count} of {expected} up to {last} of {partition:?}"),
                );
            }
        }
    }

    /// Checks that the last stable offset never passes an open transaction and never decreases.
    fn check_last_stable_offsets(&mut self) {
        let mut last: BTreeMap<PartitionKey, i64> = BTreeMap::new();
        for probe in &self.history.lso_probes {
            let before = last.insert(probe.partition, probe.offset);
            if before.is_some_and(|before| before > probe.offset) {
                self.report(Anomaly::LsoDecreased, format!("{probe:?}, and before that {before:?}"));
            }
            for (number, transaction) in self.history.transactions.iter().enumerate() {
                if self.may_have_ended(transaction, probe.responded_at) {
                    continue;
                }
                let passed = |write: &&Write| {
                    let is_acknowledged =
                        write.responded_at.is_some_and(|responded_at| responded_at < probe.requested_at);
                    write.partition == probe.partition
                        && is_acknowledged
                        && write.offset.is_some_and(|at| at < probe.offset)
                };
                if let Some(write) = transaction.writes.iter().find(passed) {
                    let description = format!("{probe:?} and transaction {number} with {write:?}");
                    self.violations.push((Anomaly::LsoPassedOpenTransaction, description));
                }
            }
        }
    }

    /// Whether the transaction could have ended before `until`: by timeout, by EndTxn or by the next instance's
    /// InitProducerId.
    fn may_have_ended(&self, transaction: &Transaction, until: Time) -> bool {
        let next = self.successors.get(&transaction.instance).map(|next| self.history.instances[*next].requested_at);
        let requested_at = transaction.end.map(|end| end.requested_at);
        transaction.may_time_out || requested_at.into_iter().chain(next).any(|requested_at| requested_at < until)
    }
}
