//! Decides what to send again for a record of a dead-letter queue (KIP-1191). This module does no I/O.
//!
//! A dead-letter record lacks the original's headers, and often its key and value, so the original is preferred for as long
//! as it exists.

use crate::{FetchedRecord, OutgoingRecord, TopicPartition};

const HEADER_PREFIX: &str = "__dlq.";

/// A record that names the one on which a share group gave up.
#[derive(Debug)]
pub struct DeadLetter<'a> {
    letter: &'a FetchedRecord,
    /// Where the original was.
    pub partition: TopicPartition,
    pub offset: i64,
}

/// What is left of the original.
#[derive(Debug)]
pub enum Original {
    Committed(FetchedRecord),
    Uncommitted(FetchedRecord),
    Gone,
    NoPartition,
}

/// The record that a dead letter stands for.
#[derive(Debug)]
pub struct Replayable {
    /// Includes the dead letter's own headers, which a filter may need.
    pub record: FetchedRecord,
    /// Why the record must not be sent.
    pub problem: Option<&'static str>,
}

impl<'a> DeadLetter<'a> {
    /// # Errors
    /// The reason why the record is not a dead letter.
    pub fn parse(letter: &'a FetchedRecord) -> Result<DeadLetter<'a>, &'static str> {
        let header = |field: &str| {
            let (_, value) =
                letter.headers.iter().rfind(|(name, _)| *name == format!("{HEADER_PREFIX}errors.{field}"))?;
            std::str::from_utf8(value.as_deref()?).ok()
        };
        let parse = || {
            let offset = header("offset")?.parse().ok().filter(|offset| *offset >= 0)?;
            let partition = TopicPartition::new(header("topic")?, header("partition")?.parse().ok()?);
            Some(DeadLetter { letter, partition, offset })
        };
        parse().ok_or("its headers name no topic, partition and offset")
    }

    fn has_copy(&self) -> bool {
        self.letter.key.is_some() || self.letter.value.is_some()
    }

    /// Whether `found` is the original. The topic may have been created again, with other records at the same offsets.
    #[must_use]
    pub fn stands_for(&self, found: &FetchedRecord) -> bool {
        match self.has_copy() {
            _ if found.offset != self.offset => false,
            true => (&found.key, &found.value) == (&self.letter.key, &self.letter.value),
            false => found.timestamp_ms <= self.letter.timestamp_ms,
        }
    }

    /// # Errors
    /// The reason why nothing is left to send.
    pub fn resolve(&self, original: Original) -> Result<Replayable, String> {
        let DeadLetter { letter, partition, offset } = self;
        let (mut record, problem) = match original {
            Original::Committed(record) => (record, None),
            Original::Uncommitted(record) => (record, Some("its transaction was aborted, or is still open")),
            Original::Gone if self.has_copy() => ((*letter).clone(), None),
            // Its null value would delete a key, and no filter can tell whether the original was wanted.
            Original::Gone => return Err(format!("it has no copy, and offset {offset} of {partition} is gone")),
            Original::NoPartition => return Err(format!("partition {partition} does not exist")),
        };
        record.headers.extend(letter.headers.iter().filter(|(name, _)| name.starts_with(HEADER_PREFIX)).cloned());
        Ok(Replayable { record, problem })
    }
}

impl Replayable {
    /// Gives the record the time `now_ms`. With its old one, it could expire before anyone reads it.
    #[must_use]
    pub fn into_outgoing(self, now_ms: i64) -> OutgoingRecord {
        let FetchedRecord { key, value, mut headers, .. } = self.record;
        headers.retain(|(name, _)| !name.starts_with(HEADER_PREFIX));
        OutgoingRecord { key, value, headers, timestamp_ms: now_ms }
    }
}
