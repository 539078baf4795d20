//! Carries over the state of batches that a replica cannot replay, because they are only in tiered storage.

use super::{BATCHES_RETAINED, ProducerEntry, ProducerStates};

impl ProducerStates {
    /// Returns the state without the batches at or after `offset`, below which no transaction may be open. A producer
    /// whose retained batches are all later is left out, because applying those batches restores it.
    pub(crate) fn below(&self, offset: i64) -> ProducerStates {
        let truncate = |(id, producer): (&i64, &ProducerEntry)| {
            let mut earlier = ProducerEntry { txn_first_offset: None, ..producer.clone() };
            earlier.batches.retain(|batch| batch.last_offset < offset);
            (earlier.batches.is_empty() == producer.batches.is_empty()).then_some((*id, earlier))
        };
        ProducerStates { producers: self.producers.iter().filter_map(truncate).collect(), ..ProducerStates::default() }
    }

    /// Adds the batches below `offset` that only `other` knows. A producer that has another epoch there is left alone.
    pub(crate) fn add_batches_below(&mut self, offset: i64, other: &ProducerStates) {
        for (id, earlier) in other.below(offset).producers.into_iter().filter(|(_, entry)| !entry.batches.is_empty()) {
            let has_room = self.producers.len() < self.limit;
            match self.producers.get_mut(&id) {
                Some(known) if known.epoch == earlier.epoch => {
                    let first = known.batches.front().map_or(offset, |batch| batch.last_offset);
                    let missing = earlier.batches.iter().rev().filter(|batch| batch.last_offset < first);
                    for batch in missing.take(BATCHES_RETAINED.saturating_sub(known.batches.len())) {
                        known.batches.push_front(*batch);
                    }
                }
                None if has_room => _ = self.producers.insert(id, earlier),
                _ => {}
            }
        }
        self.count_contribution.set(self.producers.len());
    }
}
