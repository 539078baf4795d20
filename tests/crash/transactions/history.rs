//! An ordered record of the clients' requests and responses.

/// A logical clock.
pub(crate) type Time = u64;
/// A topic and a partition.
pub(crate) type PartitionKey = (&'static str, i32);

/// Uniquely identifies a produced record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordId {
    /// An index into [`History::transactions`].
    pub(crate) transaction: usize,
    /// An index into the transaction's writes.
    pub(crate) write: usize,
}

impl RecordId {
    /// Encodes the identifier and a payload as a record value.
    pub(crate) fn encode(self, payload: &str) -> String {
        format!("{}.{}:{payload}", self.transaction, self.write)
    }

    /// The inverse of `encode`. Returns `None` for a malformed value.
    pub(crate) fn parse(text: &str) -> Option<(RecordId, &str)> {
        let (name, payload) = text.split_once(':')?;
        let (transaction, write) = name.split_once('.')?;
        Some((RecordId { transaction: transaction.parse().ok()?, write: write.parse().ok()? }, payload))
    }
}

/// A producer instance, starting with its InitProducerId request.
#[derive(Clone, Debug)]
pub(crate) struct ProducerInstance {
    /// The transactional ID. Only the latest instance with this ID may write.
    pub(crate) transactional_id: String,
    pub(crate) requested_at: Time,
    pub(crate) responded_at: Option<Time>,
}

/// One record of a transaction.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) partition: PartitionKey,
    pub(crate) requested_at: Time,
    pub(crate) responded_at: Option<Time>,
    /// The record's offset, if the produce response reported one.
    pub(crate) offset: Option<i64>,
}

/// An EndTxn request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndTxn {
    pub(crate) committed: bool,
    pub(crate) requested_at: Time,
    /// Time of the successful response. `None` means that the outcome is unknown.
    pub(crate) responded_at: Option<Time>,
}

#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    /// An index into [`History::instances`].
    pub(crate) instance: usize,
    /// Whether the coordinator may abort the transaction on timeout.
    pub(crate) may_time_out: bool,
    pub(crate) writes: Vec<Write>,
    pub(crate) end: Option<EndTxn>,
}

/// A record received by a `read_committed` consumer.
#[derive(Clone, Debug)]
pub(crate) struct Read {
    pub(crate) reader: u32,
    pub(crate) partition: PartitionKey,
    pub(crate) offset: i64,
    /// The ID in the record's value, or `None` if the value is not in the format that the test's producers write.
    pub(crate) value: Option<RecordId>,
    pub(crate) at: Time,
}

/// A last stable offset, as observed by a polling client that has one request in flight at a time.
#[derive(Clone, Debug)]
pub(crate) struct LsoProbe {
    pub(crate) partition: PartitionKey,
    pub(crate) requested_at: Time,
    pub(crate) responded_at: Time,
    pub(crate) offset: i64,
}

/// The history of one seeded run.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    clock: Time,
    pub(crate) instances: Vec<ProducerInstance>,
    pub(crate) transactions: Vec<Transaction>,
    pub(crate) reads: Vec<Read>,
    pub(crate) lso_probes: Vec<LsoProbe>,
}

impl History {
    /// Returns a new, unique timestamp.
    pub(crate) fn tick(&mut self) -> Time {
        self.clock += 1;
        self.clock
    }

    pub(crate) fn record_init_request(&mut self, transactional_id: &str) -> usize {
        let requested_at = self.tick();
        self.instances.push(ProducerInstance {
            transactional_id: transactional_id.to_owned(),
            requested_at,
            responded_at: None,
        });
        self.instances.len() - 1
    }

    pub(crate) fn record_init_response(&mut self, instance: usize) {
        self.instances[instance].responded_at = Some(self.tick());
    }

    pub(crate) fn begin_transaction(&mut self, instance: usize, may_time_out: bool) -> usize {
        self.transactions.push(Transaction { instance, may_time_out, writes: Vec::new(), end: None });
        self.transactions.len() - 1
    }

    pub(crate) fn record_write_request(&mut self, transaction: usize, partition: PartitionKey) -> RecordId {
        let requested_at = self.tick();
        let writes = &mut self.transactions[transaction].writes;
        writes.push(Write { partition, requested_at, responded_at: None, offset: None });
        RecordId { transaction, write: writes.len() - 1 }
    }

    /// Records an acknowledgement. A negative offset means that the offset is unknown.
    pub(crate) fn record_write_response(&mut self, value: RecordId, offset: i64) {
        let responded_at = self.tick();
        let write = &mut self.transactions[value.transaction].writes[value.write];
        (write.responded_at, write.offset) = (Some(responded_at), (offset >= 0).then_some(offset));
    }

    pub(crate) fn record_end_request(&mut self, transaction: usize, committed: bool) {
        let requested_at = self.tick();
        self.transactions[transaction].end = Some(EndTxn { committed, requested_at, responded_at: None });
    }

    pub(crate) fn record_end_response(&mut self, transaction: usize) {
        let responded_at = self.tick();
        if let Some(end) = &mut self.transactions[transaction].end {
            end.responded_at = Some(responded_at);
        }
    }

    pub(crate) fn record_read(&mut self, reader: u32, partition: PartitionKey, offset: i64, value: Option<RecordId>) {
        let at = self.tick();
        self.reads.push(Read { reader, partition, offset, value, at });
    }

    pub(crate) fn record_lso(&mut self, partition: PartitionKey, requested_at: Time, offset: i64) {
        let responded_at = self.tick();
        self.lso_probes.push(LsoProbe { partition, requested_at, responded_at, offset });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_id_round_trips_through_text() {
        let value = RecordId { transaction: 12, write: 3 };
        assert_eq!(RecordId::parse(&value.encode("a:b.c")), Some((value, "a:b.c")));
        for malformed in ["", "1.2", "1:2", "a.1:", "1.:x"] {
            assert_eq!(RecordId::parse(malformed), None, "{malformed}");
        }
    }
}
