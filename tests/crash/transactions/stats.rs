//! Event counts, used to check that a run exercised enough behavior to be meaningful.

use super::context::{PHASES, Phase};
use super::history::History;

#[derive(Clone, Debug, Default)]
pub(crate) struct RunStats {
    /// The number of broker kills in each transaction phase. The extra last entry counts kills that were aimed at a
    /// phase which no producer reached.
    pub(crate) kills: [u64; PHASES.len() + 1],
    /// Records in the final logs, all of which were checked.
    pub(crate) records: u64,
    /// Records consumed during the run.
    pub(crate) reads: u64,
    pub(crate) probes: u64,
    pub(crate) instances: u64,
    pub(crate) committed: u64,
    pub(crate) aborted: u64,
    /// Transactions whose commit outcome is unknown.
    pub(crate) unknown: u64,
    /// Transactions without an EndTxn request.
    pub(crate) abandoned: u64,
    pub(crate) transfers: u64,
    pub(crate) copied: u64,
}

impl RunStats {
    pub(crate) fn record_kill(&mut self, phase: Option<Phase>) {
        self.kills[phase.map_or(PHASES.len(), |phase| phase as usize)] += 1;
    }

    pub(crate) fn kills(&self) -> u64 {
        self.kills.iter().sum()
    }

    pub(crate) fn add_history(&mut self, history: &History) {
        self.reads += history.reads.len() as u64;
        self.probes += history.lso_probes.len() as u64;
        self.instances += history.instances.len() as u64;
        for transaction in &history.transactions {
            let counter = match transaction.end {
                None => &mut self.abandoned,
                Some(end) if !end.committed => &mut self.aborted,
                Some(end) if end.responded_at.is_none() => &mut self.unknown,
                Some(_) => &mut self.committed,
            };
            *counter += 1;
        }
    }

    pub(crate) fn add(&mut self, other: &RunStats) {
        self.kills.iter_mut().zip(&other.kills).for_each(|(kills, more)| *kills += more);
        self.records += other.records;
        self.reads += other.reads;
        self.probes += other.probes;
        self.instances += other.instances;
        self.committed += other.committed;
        self.aborted += other.aborted;
        self.unknown += other.unknown;
        self.abandoned += other.abandoned;
        self.transfers += other.transfers;
        self.copied += other.copied;
    }

    /// Whether each kind of event occurred often enough for the run to be meaningful. With more than three seeds, the
    /// broker must also have been killed in every transaction phase.
    pub(crate) fn has_sufficient_coverage(&self, seed_count: u64) -> bool {
        let each = [self.aborted, self.abandoned, self.transfers, self.copied, self.reads, self.probes];
        let has_all_kills = PHASES.iter().all(|phase| self.kills[*phase as usize] > 0) && self.unknown > 0;
        each.iter().all(|count| *count >= seed_count)
            && self.committed > 20 * seed_count
            && (seed_count <= 3 || has_all_kills)
    }
}
