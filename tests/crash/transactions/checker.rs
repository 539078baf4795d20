//! Checks a history against the transactional guarantees, using Jepsen's terms where they exist.
//!
//! The checker is a pure function from a history to violations. It does not check what Kafka does not guarantee: that
//! a transaction becomes visible in all partitions at once, or any order between different producers' writes.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{End, History, Place, Time, Transaction, Value, Write};

/// The final contents of a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contents {
    /// Records visible with `read_committed`.
    pub(crate) committed: Vec<(i64, Option<Value>)>,
    /// Records visible with `read_uncommitted`.
    pub(crate) all: Vec<(i64, Option<Value>)>,
    pub(crate) last_stable_offset: i64,
    pub(crate) end_offset: i64,
}

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// A record was never written, or was written to another partition.
    Phantom,
    /// A value appears twice.
    Duplicate,
    /// Reads or acknowledgements disagree on the value at an offset.
    InconsistentOffset,
    /// A producer's writes are reordered.
    OutOfOrder,
    /// A write of an aborted transaction, or of one that never requested a commit, is visible (G1a).
    AbortedRead,
    /// A write was visible before its commit was requested.
    EarlyRead,
    /// An acknowledged write is missing.
    LostWrite,
    /// A transaction with an unknown outcome is partially visible.
    Torn,
    /// A consumer skipped a record or moved backwards.
    Skipped,
    /// The last stable offset passed the start of an open transaction.
    PassedOpen,
    /// The last stable offset decreased.
    WentBack,
    /// A fenced producer's request took effect.
    Fenced,
    /// A transaction was never completed.
    Hanging,
}

/// An anomaly and its description.
pub(crate) type Violation = (Rule, String);

/// Returns all violations. `contents` must include every partition.
pub(crate) fn check(history: &History, contents: &BTreeMap<Place, Contents>) -> Vec<Violation> {
    let mut checker = Checker { history, contents, found: Vec::new(), successors: successors(history) };
    let standing = checker.places();
    let visible = checker.visible(&standing);
    for number in 0..history.transactions.len() {
        checker.outcome(number, &visible);
        checker.fencing(number);
    }
    checker.acknowledged(&standing);
    checker.order(&standing);
    checker.reads(&standing);
    checker.stable();
    checker.found
}

/// Maps each producer instance to the next one with the same transactional ID.
fn successors(history: &History) -> BTreeMap<usize, usize> {
    let (mut last, mut successors) = (BTreeMap::new(), BTreeMap::new());
    for (number, instance) in history.instances.iter().enumerate() {
        if let Some(before) = last.insert(&instance.name, number) {
            successors.insert(before, number);
        }
    }
    successors
}

struct Checker<'a> {
    history: &'a History,
    contents: &'a BTreeMap<Place, Contents>,
    found: Vec<Violation>,
    successors: BTreeMap<usize, usize>,
}

/// The partition and offset of each value.
type Standing = BTreeMap<Value, (Place, i64)>;

impl Checker<'_> {
    fn report(&mut self, rule: Rule, what: String) {
        self.found.push((rule, what));
    }

    fn place_of(&self, value: Value) -> Option<Place> {
        Some(self.history.transactions.get(value.transaction)?.writes.get(value.write)?.place)
    }

    /// Checks that each value in the logs was sent, appears once and is in the right partition.
    fn places(&mut self) -> Standing {
        let mut standing = Standing::new();
        for (place, contents) in self.contents {
            for (offset, value) in &contents.all {
                let Some(value) = value.filter(|value| self.place_of(*value) == Some(*place)) else {
                    self.report(Rule::Phantom, format!("{place:?} at {offset}: {value:?}"));
                    continue;
                };
                if let Some(before) = standing.insert(value, (*place, *offset)) {
                    self.report(Rule::Duplicate, format!("{value:?} at {before:?} and at {offset}"));
                }
            }
            if contents.last_stable_offset != contents.end_offset {
                let Contents { last_stable_offset, end_offset, .. } = contents;
                self.report(Rule::Hanging, format!("{place:?}: stable to {last_stable_offset} of {end_offset}"));
            }
        }
        standing
    }

    /// Returns the values visible with `read_committed`, and checks that they match the full log.
    fn visible(&mut self, standing: &Standing) -> BTreeSet<Value> {
        let mut visible = BTreeSet::new();
        for (place, contents) in self.contents {
            for (offset, value) in &contents.committed {
                match value {
                    Some(value) if standing.get(value) == Some(&(*place, *offset)) => drop(visible.insert(*value)),
                    _ => self.report(Rule::InconsistentOffset, format!("{place:?} at {offset}: {value:?} to some")),
                }
            }
        }
        visible
    }

    /// Checks that a transaction is atomic and that its visibility matches its outcome.
    fn outcome(&mut self, number: usize, visible: &BTreeSet<Value>) {
        let transaction = &self.history.transactions[number];
        let (mut shown, mut missing) = (Vec::new(), Vec::new());
        for (write, sent) in transaction.writes.iter().enumerate() {
            let value = Value { transaction: number, write };
            match visible.contains(&value) {
                true => shown.push((value, sent.place)),
                // An unacknowledged write may never have reached the log.
                false if sent.answered.is_some() => missing.push((value, sent.place)),
                false => {}
            }
        }
        let rule = match self.commit_of(transaction) {
            Some(end) if end.answered.is_some() => (!missing.is_empty()).then_some(Rule::LostWrite),
            Some(_) => (!missing.is_empty() && !shown.is_empty()).then_some(Rule::Torn),
            None => (!shown.is_empty()).then_some(Rule::AbortedRead),
        };
        if let Some(rule) = rule {
            let end = transaction.end;
            self.report(rule, format!("transaction {number}, {end:?}: visible {shown:?}, not {missing:?}"));
        }
    }

    /// Checks that no request succeeded that was sent after the next instance was initialized.
    fn fencing(&mut self, number: usize) {
        let transaction = &self.history.transactions[number];
        let Some(since) = self.fenced_since(transaction) else { return };
        for write in transaction.writes.iter().filter(|write| write.asked > since && write.answered.is_some()) {
            self.found.push((Rule::Fenced, format!("transaction {number} wrote after {since}: {write:?}")));
        }
        if let Some(end) = transaction.end.filter(|end| end.asked > since && end.answered.is_some()) {
            self.report(Rule::Fenced, format!("transaction {number} ended after {since}: {end:?}"));
        }
    }

    /// The time at which the next instance received its InitProducerId response.
    fn fenced_since(&self, transaction: &Transaction) -> Option<Time> {
        self.successors.get(&transaction.instance).and_then(|next| self.history.instances[*next].answered)
    }

    /// Returns the transaction's commit, if it was requested before the producer was fenced.
    fn commit_of(&self, transaction: &Transaction) -> Option<End> {
        let since = self.fenced_since(transaction);
        transaction.end.filter(|end| end.committed && since.is_none_or(|since| end.asked < since))
    }

    /// Checks that every acknowledged write, even an aborted one, is in the log at its acknowledged offset.
    fn acknowledged(&mut self, standing: &Standing) {
        for (number, transaction) in self.history.transactions.iter().enumerate() {
            for (write, sent) in transaction.writes.iter().enumerate().filter(|(_, sent)| sent.answered.is_some()) {
                let stands = standing.get(&Value { transaction: number, write });
                let told = sent.offset.map(|offset| (sent.place, offset));
                match stands {
                    None => self.found.push((Rule::LostWrite, format!("transaction {number}: {sent:?}"))),
                    Some(stands) if told.is_none_or(|told| told == *stands) => {}
                    Some(_) => {
                        let what = format!("transaction {number}: {sent:?} stands at {stands:?}");
                        self.found.push((Rule::InconsistentOffset, what));
                    }
                }
            }
        }
    }

    /// Checks that one transactional ID's values are in send order within each partition. This also detects an
    /// unacknowledged late write from a fenced instance, because it follows its successor's writes.
    fn order(&mut self, standing: &Standing) {
        let mut last: BTreeMap<(&str, Place), (usize, Value, i64)> = BTreeMap::new();
        let mut values: Vec<(usize, Value, Place, i64)> = standing
            .iter()
            .map(|(value, (place, offset))| {
                (self.history.transactions[value.transaction].instance, *value, *place, *offset)
            })
            .collect();
        values.sort();
        for (instance, value, place, offset) in values {
            let name = self.history.instances[instance].name.as_str();
            if let Some((of, before, at)) = last.insert((name, place), (instance, value, offset))
                && at > offset
            {
                let rule = if of == instance { Rule::OutOfOrder } else { Rule::Fenced };
                self.found.push((rule, format!("{place:?}: {before:?} at {at}, and then {value:?} at {offset}")));
            }
        }
    }

    /// Checks that consumers received only committed records, in order, without gaps and consistent with the final
    /// log.
    fn reads(&mut self, standing: &Standing) {
        let mut positions: BTreeMap<(u32, Place), (i64, usize)> = BTreeMap::new();
        for read in &self.history.reads {
            let Some(value) = read.value.filter(|value| self.place_of(*value) == Some(read.place)) else {
                self.report(Rule::Phantom, format!("{read:?}"));
                continue;
            };
            if standing.get(&value) != Some(&(read.place, read.offset)) {
                self.report(Rule::InconsistentOffset, format!("{read:?}, and in the end {:?}", standing.get(&value)));
            }
            let transaction = &self.history.transactions[value.transaction];
            match self.commit_of(transaction) {
                None => self.report(Rule::AbortedRead, format!("{read:?} of {transaction:?}")),
                Some(end) if read.at < end.asked => self.report(Rule::EarlyRead, format!("{read:?} before {end:?}")),
                Some(_) => {}
            }
            let (last, count) = positions.entry((read.reader, read.place)).or_insert((-1, 0));
            let went_back = read.offset <= *last;
            (*last, *count) = (read.offset, *count + 1);
            if went_back {
                self.report(Rule::Skipped, format!("{read:?} after what comes later"));
            }
        }
        for ((reader, place), (last, count)) in positions {
            let Some(contents) = self.contents.get(&place) else { continue };
            let there = contents.committed.iter().filter(|(offset, _)| *offset <= last).count();
            if there != count {
                self.report(Rule::Skipped, format!("{reader} was given {count} of {there} up to {last} of {place:?}"));
            }
        }
    }

    /// Checks that the last stable offset never passes an open transaction and never decreases.
    fn stable(&mut self) {
        let mut last: BTreeMap<Place, i64> = BTreeMap::new();
        for stable in &self.history.stable {
            let before = last.insert(stable.place, stable.offset);
            if before.is_some_and(|before| before > stable.offset) {
                self.report(Rule::WentBack, format!("{stable:?}, and before that {before:?}"));
            }
            for (number, transaction) in self.history.transactions.iter().enumerate() {
                if self.may_have_ended(transaction, stable.answered) {
                    continue;
                }
                let passed = |write: &&Write| {
                    let is_there = write.answered.is_some_and(|answered| answered < stable.asked);
                    write.place == stable.place && is_there && write.offset.is_some_and(|at| at < stable.offset)
                };
                if let Some(write) = transaction.writes.iter().find(passed) {
                    let what = format!("{stable:?} and transaction {number} with {write:?}");
                    self.found.push((Rule::PassedOpen, what));
                }
            }
        }
    }

    /// Whether the transaction could have ended before `until`: by timeout, by EndTxn or by the next instance's
    /// InitProducerId.
    fn may_have_ended(&self, transaction: &Transaction, until: Time) -> bool {
        let next = self.successors.get(&transaction.instance).map(|next| self.history.instances[*next].asked);
        let asked = transaction.end.map(|end| end.asked);
        transaction.may_time_out || asked.into_iter().chain(next).any(|asked| asked < until)
    }
}
