//! A model of the log states that are valid after a crash.

use std::collections::BTreeMap;
use std::sync::Arc;

use fastrand::Rng;
use openraft::{CommittedLeaderId, EntryPayload};
use state::cluster::{Command, Image};

use super::{Entry, LogId, Vote};
use crate::types::Proposal;

const NODE: u64 = 1;

/// The logical content of a log.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct LogContent {
    pub(super) vote: Option<Vote>,
    pub(super) purged: Option<LogId>,
    pub(super) entries: Vec<Arc<Entry>>,
}

impl LogContent {
    pub(super) fn last(&self) -> Option<LogId> {
        self.entries.last().map(|entry| entry.log_id).or(self.purged)
    }

    fn next_index(&self) -> u64 {
        self.last().map_or(0, |last| last.index + 1)
    }
}

/// The log's state after each written record. After a crash, the log must equal one of these states.
#[derive(Debug)]
pub(super) struct History {
    /// The state after each record since the last start. The first is the recovered state.
    steps: Vec<LogContent>,
    /// The index in `steps` of the last state whose write was acknowledged as durable.
    acknowledged: usize,
    term: u64,
    /// All committed entries, including purged ones. They are never truncated.
    committed: BTreeMap<u64, Arc<Entry>>,
    snapshot: Option<LogId>,
}

impl Default for History {
    fn default() -> History {
        let steps = vec![LogContent::default()];
        History { steps, acknowledged: 0, term: 0, committed: BTreeMap::new(), snapshot: None }
    }
}

impl History {
    fn current(&self) -> &LogContent {
        self.steps.last().expect("there is always a step")
    }

    fn step(&mut self, change: impl FnOnce(&mut LogContent)) {
        let mut next = self.current().clone();
        change(&mut next);
        self.steps.push(next);
    }

    pub(super) fn acknowledge(&mut self) {
        self.acknowledged = self.steps.len() - 1;
    }

    pub(super) fn vote(&mut self, rng: &mut Rng) -> Vote {
        self.term += 1;
        let mut vote = Vote::new(self.term, NODE);
        vote.committed = rng.bool();
        self.step(|log| log.vote = Some(vote));
        vote
    }

    pub(super) fn append(&mut self, rng: &mut Rng) -> Vec<Entry> {
        let next = self.current().next_index();
        let entries: Vec<Entry> = (next..next + rng.u64(1..5)).map(|index| self.entry(index, rng)).collect();
        for entry in &entries {
            let entry = Arc::new(entry.clone());
            self.step(|log| log.entries.push(entry));
        }
        entries
    }

    /// Generates a unique entry.
    fn entry(&self, index: u64, rng: &mut Rng) -> Entry {
        let log_id = LogId::new(CommittedLeaderId::new(self.term, NODE), index);
        let elected = Command::ControllerElected {
            controller_id: rng.i32(0..),
            min_insync_replicas: None,
            unclean_leader_election: false,
        };
        let payload = match rng.u32(..8) {
            0 => EntryPayload::Blank,
            1 => {
                let cluster_id = "x".repeat(rng.usize(..2_000));
                let created = Command::ClusterCreated { cluster_id, features: BTreeMap::new() };
                EntryPayload::Normal(Proposal(Arc::from([elected, created])))
            }
            _ => EntryPayload::Normal(Proposal(Arc::from([elected]))),
        };
        Entry { log_id, payload }
    }

    /// Truncates the model's log from a random uncommitted entry. Returns that entry's id, or `None` if there is no
    /// such entry.
    pub(super) fn truncate(&mut self, rng: &mut Rng) -> Option<LogId> {
        let uncommitted =
            self.current().entries.iter().filter(|entry| !self.committed.contains_key(&entry.log_id.index));
        let uncommitted: Vec<LogId> = uncommitted.map(|entry| entry.log_id).collect();
        let from = *rng.choice(&uncommitted)?;
        self.step(|log| log.entries.retain(|entry| entry.log_id.index < from.index));
        Some(from)
    }

    /// Purges the model's log up to a random entry that the snapshot covers. Returns that entry's id, or `None` if
    /// there is no such entry.
    pub(super) fn purge(&mut self, rng: &mut Rng) -> Option<LogId> {
        let covered = self.current().entries.iter().filter(|entry| Some(entry.log_id) <= self.snapshot);
        let covered: Vec<LogId> = covered.map(|entry| entry.log_id).collect();
        let up_to = *rng.choice(&covered)?;
        self.step(|log| {
            log.entries.retain(|entry| entry.log_id.index > up_to.index);
            log.purged = Some(up_to);
        });
        Some(up_to)
    }

    /// Commits a random prefix of the acknowledged entries.
    pub(super) fn commit(&mut self, rng: &mut Rng) -> Option<LogId> {
        let entries: Vec<Arc<Entry>> = self.current().entries.clone();
        let count = rng.usize(..=entries.len());
        self.committed.extend(entries.into_iter().take(count).map(|entry| (entry.log_id.index, entry)));
        self.committed.values().next_back().map(|entry| entry.log_id)
    }

    pub(super) fn commit_all(&mut self) {
        let entries = self.current().entries.clone();
        self.committed.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
    }

    pub(super) fn committed_after(&self, applied: Option<LogId>) -> Vec<Entry> {
        let from = applied.map_or(0, |applied| applied.index + 1);
        self.committed.range(from..).map(|(_, entry)| Entry::clone(entry)).collect()
    }

    pub(super) fn record_snapshot(&mut self, snapshot: Option<LogId>) {
        self.snapshot = snapshot;
    }

    pub(super) fn snapshot(&self) -> Option<LogId> {
        self.snapshot
    }

    /// Checks that the log found after a power loss equals the last acknowledged state or a later one, and continues
    /// the history from it.
    pub(super) fn check_recovered(&mut self, found: LogContent, snapshot: Option<LogId>) {
        if !self.steps[self.acknowledged..].contains(&found) {
            panic!(
                "the log matches no state since step {} was acknowledged: {found:#?}\nexpected one of {:#?}",
                self.acknowledged,
                &self.steps[self.acknowledged..]
            );
        }
        assert!(snapshot.is_none_or(|at| self.committed.get(&at.index).is_some_and(|entry| entry.log_id == at)));
        self.snapshot = snapshot;
        self.steps = vec![found];
        self.acknowledged = 0;
    }

    pub(super) fn image(&self) -> Image {
        let mut image = Image::default();
        for entry in self.committed.values() {
            if let EntryPayload::Normal(Proposal(commands)) = &entry.payload {
                commands.iter().for_each(|command| drop(image.apply(command)));
            }
        }
        image
    }
}
