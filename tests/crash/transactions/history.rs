//! An ordered record of the clients' requests and responses.

/// A logical clock.
pub(crate) type Time = u64;
/// A topic and a partition.
pub(crate) type Place = (&'static str, i32);

/// Uniquely identifies a produced record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Value {
    /// An index into [`History::transactions`].
    pub(crate) transaction: usize,
    /// An index into the transaction's writes.
    pub(crate) write: usize,
}

impl Value {
    /// Encodes the identifier and a payload as a record value.
    pub(crate) fn text(self, payload: &str) -> String {
        format!("{}.{}:{payload}", self.transaction, self.write)
    }

    /// The inverse of `text`. Returns `None` for a malformed value.
    pub(crate) fn parse(text: &str) -> Option<(Value, &str)> {
        let (name, payload) = text.split_once(':')?;
        let (transaction, write) = name.split_once('.')?;
        Some((Value { transaction: transaction.parse().ok()?, write: write.parse().ok()? }, payload))
    }
}

/// A producer instance, starting with its InitProducerId request.
#[derive(Clone, Debug)]
pub(crate) struct Instance {
    /// The transactional ID. Only the latest instance with this ID may write.
    pub(crate) name: String,
    pub(crate) asked: Time,
    pub(crate) answered: Option<Time>,
}

/// One record of a transaction.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) place: Place,
    pub(crate) asked: Time,
    pub(crate) answered: Option<Time>,
    /// The offset, if the response had one.
    pub(crate) offset: Option<i64>,
}

/// An EndTxn request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End {
    pub(crate) committed: bool,
    pub(crate) asked: Time,
    /// Time of the successful response. `None` means that the outcome is unknown.
    pub(crate) answered: Option<Time>,
}

#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    /// An index into [`History::instances`].
    pub(crate) instance: usize,
    /// Whether the coordinator may abort the transaction on timeout.
    pub(crate) may_time_out: bool,
    pub(crate) writes: Vec<Write>,
    pub(crate) end: Option<End>,
}

/// A record received by a `read_committed` consumer.
#[derive(Clone, Debug)]
pub(crate) struct Read {
    pub(crate) reader: u32,
    pub(crate) place: Place,
    pub(crate) offset: i64,
    /// `None` if the value was not written by any producer.
    pub(crate) value: Option<Value>,
    pub(crate) at: Time,
}

/// A last stable offset observed by the prober, which has one request in flight at a time.
#[derive(Clone, Debug)]
pub(crate) struct Stable {
    pub(crate) place: Place,
    pub(crate) asked: Time,
    pub(crate) answered: Time,
    pub(crate) offset: i64,
}

/// The history of one seeded run.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    clock: Time,
    pub(crate) instances: Vec<Instance>,
    pub(crate) transactions: Vec<Transaction>,
    pub(crate) reads: Vec<Read>,
    pub(crate) stable: Vec<Stable>,
}

impl History {
    /// Returns a new, unique timestamp.
    pub(crate) fn tick(&mut self) -> Time {
        self.clock += 1;
        self.clock
    }

    pub(crate) fn instance_asked(&mut self, name: &str) -> usize {
        let asked = self.tick();
        self.instances.push(Instance { name: name.to_owned(), asked, answered: None });
        self.instances.len() - 1
    }

    pub(crate) fn instance_answered(&mut self, instance: usize) {
        self.instances[instance].answered = Some(self.tick());
    }

    pub(crate) fn begun(&mut self, instance: usize, may_time_out: bool) -> usize {
        self.transactions.push(Transaction { instance, may_time_out, writes: Vec::new(), end: None });
        self.transactions.len() - 1
    }

    pub(crate) fn write_asked(&mut self, transaction: usize, place: Place) -> Value {
        let asked = self.tick();
        let writes = &mut self.transactions[transaction].writes;
        writes.push(Write { place, asked, answered: None, offset: None });
        Value { transaction, write: writes.len() - 1 }
    }

    /// Records an acknowledgement. A negative offset means that the offset is unknown.
    pub(crate) fn write_answered(&mut self, value: Value, offset: i64) {
        let answered = self.tick();
        let write = &mut self.transactions[value.transaction].writes[value.write];
        (write.answered, write.offset) = (Some(answered), (offset >= 0).then_some(offset));
    }

    pub(crate) fn end_asked(&mut self, transaction: usize, committed: bool) {
        let asked = self.tick();
        self.transactions[transaction].end = Some(End { committed, asked, answered: None });
    }

    pub(crate) fn end_answered(&mut self, transaction: usize) {
        let answered = self.tick();
        if let Some(end) = &mut self.transactions[transaction].end {
            end.answered = Some(answered);
        }
    }

    pub(crate) fn was_read(&mut self, reader: u32, place: Place, offset: i64, value: Option<Value>) {
        let at = self.tick();
        self.reads.push(Read { reader, place, offset, value, at });
    }

    pub(crate) fn was_stable(&mut self, place: Place, asked: Time, offset: i64) {
        let answered = self.tick();
        self.stable.push(Stable { place, asked, answered, offset });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_they_were_written() {
        let value = Value { transaction: 12, write: 3 };
        assert_eq!(Value::parse(&value.text("a:b.c")), Some((value, "a:b.c")));
        for nobodys in ["", "1.2", "1:2", "a.1:", "1.:x"] {
            assert_eq!(Value::parse(nobodys), None, "{nobodys}");
        }
    }
}
