//! Generates record values and keys.

use client::partition_for_key;

use crate::error::LoadError;
use crate::workload::{ProducerSettings, STAMP_BYTES, Values};

/// The byte that fills the non-random part of a value.
const FILL_BYTE: u8 = b'.';

/// A pool of values that are used round-robin.
pub(crate) struct ValuePool {
    pool: Vec<Vec<u8>>,
    next: usize,
    /// A value prefix that identifies this run's records. If it is set, each value also carries its scheduled send
    /// time.
    run_marker: Option<[u8; 8]>,
}

impl ValuePool {
    /// Creates a pool whose random bytes are determined by `seed`. With a `run_marker`, each value starts with the
    /// marker and the record's scheduled send time.
    pub(crate) fn new(values: &Values, seed: u64, run_marker: Option<[u8; 8]>) -> ValuePool {
        let mut random = XorShift::new(seed);
        let pool = match values {
            Values::Fixed(bytes) => vec![bytes.to_vec()],
            Values::Random { bytes, random_share, pool } => {
                let random_bytes = (*bytes as f64 * random_share.clamp(0.0, 1.0)) as usize;
                let value = |_| {
                    let mut value = vec![FILL_BYTE; *bytes];
                    value[..random_bytes].iter_mut().for_each(|byte| *byte = (random.next() >> 32) as u8);
                    value
                };
                (0..(*pool).max(1)).map(value).collect()
            }
        };
        ValuePool { pool, next: 0, run_marker }
    }

    pub(crate) fn run_marker(&self) -> Option<[u8; 8]> {
        self.run_marker
    }

    /// Returns the next value, for a record that is due at `due_ns`.
    pub(crate) fn next(&mut self, due_ns: u64) -> &[u8] {
        self.next = (self.next + 1) % self.pool.len();
        let value = &mut self.pool[self.next];
        if let (Some(run_marker), Some(stamp)) = (self.run_marker, value.first_chunk_mut::<STAMP_BYTES>()) {
            stamp[..8].copy_from_slice(&run_marker);
            stamp[8..].copy_from_slice(&due_ns.to_be_bytes());
        }
        value
    }
}

/// Returns the scheduled send time stored in a value, or `None` if the value does not start with `run_marker`.
pub(crate) fn parse_due_time(value: &[u8], run_marker: [u8; 8]) -> Option<u64> {
    let stamp = value.first_chunk::<STAMP_BYTES>()?;
    let (head, tail) = stamp.split_first_chunk::<8>()?;
    (*head == run_marker).then(|| u64::from_be_bytes(*tail.first_chunk().unwrap_or(&[0; 8])))
}

/// The keys for each partition of one connection.
pub(crate) struct Keys {
    /// One list of keys per partition, in the same order as the connection's partitions.
    by_partition: Vec<Vec<Vec<u8>>>,
    next: usize,
}

impl Keys {
    /// Assigns the keys to `partitions`, which are one connection's share of the topic's `partition_count` partitions.
    /// Removes from `partitions` those that no key maps to.
    ///
    /// # Errors
    /// Fails if no partition remains.
    pub(crate) fn distribute(
        produce: &ProducerSettings,
        partitions: &mut Vec<i32>,
        partition_count: i32,
    ) -> Result<Option<Keys>, LoadError> {
        if produce.keys == 0 {
            return Ok(None);
        }
        let mut by_partition = vec![Vec::new(); partitions.len()];
        for number in 0..produce.keys {
            let key = format!("key-{number:08}").into_bytes();
            let partition = partition_for_key(&key, partition_count);
            if let Some(index) = partitions.iter().position(|candidate| *candidate == partition) {
                by_partition[index].push(key);
            }
        }
        let mut has_keys = by_partition.iter().map(|keys| !keys.is_empty());
        partitions.retain(|_| has_keys.next().unwrap_or(false));
        by_partition.retain(|keys| !keys.is_empty());
        if by_partition.is_empty() {
            let text = format!("none of the {} keys maps to a partition on this broker; increase --keys", produce.keys);
            return Err(LoadError::Workload(text));
        }
        Ok(Some(Keys { by_partition, next: 0 }))
    }

    /// Rotates the partition order so that index `index` comes first.
    pub(crate) fn rotated_to(mut self, index: usize) -> Keys {
        self.by_partition.rotate_left(index);
        self
    }

    /// Returns the next key for the partition at index `index`.
    pub(crate) fn next(&mut self, index: usize) -> Option<&[u8]> {
        let keys = self.by_partition.get(index)?;
        self.next = self.next.wrapping_add(1);
        keys.get(self.next % keys.len()).map(Vec::as_slice)
    }
}

/// An xorshift generator, which is cheap and produces incompressible bytes.
struct XorShift(u64);

impl XorShift {
    fn new(seed: u64) -> XorShift {
        XorShift(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }
}

#[cfg(test)]
mod tests {
    use protocol::records::{Codec, compress};

    use super::*;

    #[test]
    fn due_time_is_read_only_from_values_of_this_run() {
        let values = Values::random(40, 1.0);
        let mut payloads = ValuePool::new(&values, 7, Some(*b"markmark"));
        assert_eq!(parse_due_time(payloads.next(123), *b"markmark"), Some(123));
        assert_eq!(parse_due_time(payloads.next(124), *b"otherone"), None);
        assert_eq!(parse_due_time(b"short", *b"markmark"), None);
    }

    #[test]
    fn values_compress_according_to_random_share() {
        let size = |random_share| {
            let mut payloads = ValuePool::new(&Values::random(1000, random_share), 7, None);
            let all: Vec<u8> = (0..50).flat_map(|_| payloads.next(0).to_vec()).collect();
            compress(Codec::Zstd, None, &all).len()
        };
        assert!(size(1.0) > 49_000 && (20_000..35_000).contains(&size(0.5)) && size(0.0) < 1000);
    }
}
