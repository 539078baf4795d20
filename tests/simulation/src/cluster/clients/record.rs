//! Makes records that can be recognized, and checks every byte of those that are read.

use client::{OutgoingRecord, TopicPartition};

use crate::cluster::ledger::{RecordId, Sent};
use crate::cluster::plan::{COMPACTED, QUEUE};
use crate::cluster::world::World;

/// The keys in use at one time. They change as time passes, so that a key's last record stays its last.
const KEY_COUNT: u64 = 6;

/// Enters a batch of records in the ledger. Their IDs are consecutive, and the first is returned.
pub(super) fn batch(
    world: &World,
    partition: &TopicPartition,
    transaction: Option<usize>,
) -> (RecordId, Vec<OutgoingRecord>) {
    let mut records = Vec::new();
    let mut next_id = 0;
    for _ in 0..=world.magnitude(if *partition.topic == *QUEUE { 32 } else { 8 }) {
        let is_tombstone = *partition.topic == *COMPACTED && world.one_in(4);
        let value_bytes =
            (!is_tombstone).then(|| world.magnitude(if world.one_in(30) { 100_000 } else { 1_000 }) as usize);
        let at = simos::elapsed();
        let (first_key, is_old) = (at.as_secs() / 3, is_tombstone && world.one_in(2));
        // No later record hides it if a replica misses the deletion of an old key.
        let key = first_key.saturating_sub(if is_old { 2 * KEY_COUNT } else { 0 }) + world.number(0..KEY_COUNT);
        let id = world.ledger().send(Sent { partition: partition.clone(), key, value_bytes, transaction, at });
        records.push(OutgoingRecord {
            key: Some(key.to_string().into()),
            value: value_bytes.map(|length| value(id, length).into()),
            headers: vec![("id".to_owned(), Some(id.to_string().into()))],
            // Round up, so that the record is never older by its timestamp than by the ledger.
            timestamp_ms: client::now_ms() + 1,
        });
        next_id = id + 1;
    }
    (next_id - records.len(), records)
}

fn value(id: RecordId, padding_bytes: usize) -> Vec<u8> {
    let mut padding = vec![0; padding_bytes];
    fastrand::Rng::with_seed(id as u64).fill(&mut padding);
    [format!("{id} ").into_bytes(), padding].concat()
}

/// Returns the ID of a record from its value or else its header, and fails the run unless such a record was sent.
pub(super) fn identify(world: &World, key: Option<&[u8]>, found: Option<&[u8]>, header: Option<&[u8]>) -> RecordId {
    let text = found.and_then(|value| value.split(|byte| *byte == b' ').next()).or(header);
    let id = text.and_then(|text| str::from_utf8(text).ok()?.parse().ok());
    let matches = |id: &RecordId| {
        world.ledger().sent(*id).is_some_and(|sent| {
            key == Some(sent.key.to_string().as_bytes())
                && found == sent.value_bytes.map(|bytes| value(*id, bytes)).as_deref()
        })
    };
    id.filter(matches)
        .unwrap_or_else(|| simos::fail(&format!("a record was read that no producer sent; it resembles {id:?}")))
}
