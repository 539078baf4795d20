//! A consumer group member that behaves like a real application: it joins the group, sends heartbeats, commits offsets
//! and decodes every record.

use std::sync::Arc;
use std::time::Duration;

use client::{FetchedRecord, GroupConsumer};
use tokio::sync::watch;

use crate::clock::Clock;
use crate::error::LoadError;
use crate::payload::parse_due_time;
use crate::stats::{FetchSample, Meter};

/// The poll timeout, after which the member checks whether its assignment has changed.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// The maximum number of records per statistics update.
const RECORDS_PER_UPDATE: usize = 512;

/// A member of a consumer group. It does nothing until `run` is called.
pub(crate) struct GroupMember {
    pub(crate) consumer: GroupConsumer,
    /// Publishes the number of assigned partitions once their start offsets are known.
    pub(crate) assigned: watch::Sender<usize>,
    pub(crate) run_marker: Option<[u8; 8]>,
    pub(crate) clock: Arc<Clock>,
    pub(crate) meter: Meter,
}

impl GroupMember {
    /// Consumes until `stop` is set, then leaves the group.
    ///
    /// # Errors
    /// Fails if joining or fetching fails after retries.
    pub(crate) async fn run(mut self, mut stop: watch::Receiver<bool>) -> Result<(), LoadError> {
        let mut records = Vec::with_capacity(RECORDS_PER_UPDATE);
        while !*stop.borrow() {
            let record = tokio::select! {
                biased;
                _ = stop.changed() => break,
                record = self.consumer.next(POLL_TIMEOUT) => record?,
            };
            let is_idle = record.is_none();
            records.extend(record);
            if records.len() == RECORDS_PER_UPDATE || (!records.is_empty() && (is_idle || self.consumer.is_caught_up()))
            {
                self.flush_stats(&mut records);
            }
            if self.consumer.generation_id() >= 0 {
                let flush_stats = self.consumer.assignment().count();
                self.assigned.send_if_modified(|known| std::mem::replace(known, flush_stats) != flush_stats);
            }
        }
        self.flush_stats(&mut records);
        self.consumer.leave().await?;
        Ok(())
    }

    fn flush_stats(&self, records: &mut Vec<FetchedRecord>) {
        let now = self.clock.now();
        let size = |bytes: &Option<bytes::Bytes>| bytes.as_ref().map_or(0, |bytes| bytes.len() as u64);
        let bytes = records.iter().map(|record| size(&record.key) + size(&record.value)).sum();
        let due = |record: &FetchedRecord| parse_due_time(record.value.as_deref()?, self.run_marker?);
        let times: Vec<u64> = records.iter().filter_map(due).collect();
        self.meter
            .record_fetch(&FetchSample { sent_at: None, records: records.len() as u64, bytes, due_times: &times }, now);
        records.clear();
    }
}
