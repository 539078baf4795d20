//! A simulated partition log that can lose unflushed records.

use state::replica::{EpochEnd, LogRange};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) epoch: i32,
    pub(crate) id: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Log {
    start: i64,
    records: Vec<Record>,
    /// Leader epochs and their start offsets.
    epochs: Vec<(i32, i64)>,
    flushed: i64,
}

impl Log {
    pub(crate) fn start(&self) -> i64 {
        self.start
    }

    pub(crate) fn end(&self) -> i64 {
        self.start + self.records.len() as i64
    }

    pub(crate) fn flushed(&self) -> i64 {
        self.flushed
    }

    /// The log's offsets. With `is_durable`, only flushed records are acknowledged.
    pub(crate) fn range(&self, is_durable: bool) -> LogRange {
        let end = self.end();
        let last_epoch = self.records.last().map_or(-1, |record| record.epoch);
        LogRange { start: self.start, end, acked_end: if is_durable { self.flushed } else { end }, last_epoch }
    }

    /// Returns the records from `offset`, or from the log start if that is later.
    pub(crate) fn read(&self, offset: i64) -> &[Record] {
        &self.records[usize::try_from(offset - self.start).unwrap_or(0).min(self.records.len())..]
    }

    pub(crate) fn offset_of(&self, id: u64) -> Option<i64> {
        let index = self.records.iter().rposition(|record| record.id == id)?;
        Some(self.start + index as i64)
    }

    pub(crate) fn start_epoch(&mut self, epoch: i32) {
        if self.epochs.last().is_none_or(|(last, _)| *last < epoch) {
            let end = self.end();
            // Drop epochs that wrote no records.
            self.epochs.retain(|(_, start)| *start < end);
            self.epochs.push((epoch, end));
        }
    }

    pub(crate) fn end_of_epoch(&self, epoch: i32) -> EpochEnd {
        let Some(index) = self.epochs.partition_point(|(other, _)| *other <= epoch).checked_sub(1) else {
            return EpochEnd { epoch, end: self.epochs.first().map_or(self.start, |(_, start)| *start) };
        };
        let end = self.epochs.get(index + 1).map_or(self.end(), |(_, start)| *start);
        EpochEnd { epoch: self.epochs[index].0, end }
    }

    /// Appends a record. First drops the epochs that start at the log end and so have no records; otherwise the log
    /// could report that this record's epoch ended before the record.
    pub(crate) fn append(&mut self, record: Record) {
        let end = self.end();
        self.epochs.retain(|(_, start)| *start < end);
        self.start_epoch(record.epoch);
        self.records.push(record);
    }

    pub(crate) fn flush(&mut self) {
        self.flushed = self.end();
    }

    pub(crate) fn truncate_to(&mut self, offset: i64) {
        self.records.truncate(usize::try_from(offset - self.start).unwrap_or(0));
        self.epochs.retain(|(_, start)| *start < offset);
        self.flushed = self.flushed.min(offset);
    }

    pub(crate) fn reset_to(&mut self, offset: i64) {
        *self = Log { start: offset, flushed: offset, ..Log::default() };
    }

    /// Advances the log start offset, like DeleteRecords.
    pub(crate) fn delete_until(&mut self, offset: i64) {
        if offset > self.start {
            self.records.drain(..usize::try_from(offset - self.start).expect("offset is not below the start"));
            self.start = offset;
            self.flushed = self.flushed.max(offset);
        }
    }

    /// Simulates a power failure, which keeps a random prefix of the unflushed records.
    pub(crate) fn lose_power(&mut self, rng: &mut fastrand::Rng) {
        let surviving_end = rng.i64(self.flushed..=self.end());
        self.truncate_to(surviving_end);
        self.flushed = surviving_end;
    }
}
