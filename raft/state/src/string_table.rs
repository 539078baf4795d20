//! An immutable hash table with string keys.

use ordered::OrderBy;

/// An immutable hash table whose entries are sorted by bucket, with about one bucket per entry.
#[derive(Debug)]
pub(crate) struct StringTable<V> {
    /// The index of each bucket's first entry, followed by the end of the last bucket. Empty if there are no entries.
    bucket_starts: Box<[u32]>,
    entries: Box<[Entry<V>]>,
}

#[derive(Debug)]
struct Entry<V> {
    hash: u64,
    key: Box<[u8]>,
    value: V,
}

impl<V> StringTable<V> {
    /// Builds the table. The keys must be distinct.
    pub(crate) fn new(texts: Vec<(&str, V)>) -> StringTable<V> {
        if texts.is_empty() {
            return StringTable { bucket_starts: Box::default(), entries: Box::default() };
        }
        let buckets = texts.len().next_power_of_two();
        let entry = |(key, value): (&str, V)| Entry { hash: hash(key.as_bytes()), key: key.as_bytes().into(), value };
        let mut entries: Vec<Entry<V>> = texts.into_iter().map(entry).collect();
        entries.order_by_key(|entry| bucket(entry.hash, buckets));
        let mut bucket_starts = vec![0; buckets + 1];
        for entry in &entries {
            bucket_starts[bucket(entry.hash, buckets) + 1] += 1;
        }
        for index in 1..bucket_starts.len() {
            bucket_starts[index] += bucket_starts[index - 1];
        }
        StringTable { bucket_starts: bucket_starts.into(), entries: entries.into() }
    }

    #[inline]
    pub(crate) fn get(&self, key: &[u8]) -> Option<&V> {
        let buckets = self.bucket_starts.len().checked_sub(1)?;
        let hash = hash(key);
        let bucket = bucket(hash, buckets);
        let (start, end) = (self.bucket_starts[bucket] as usize, self.bucket_starts[bucket + 1] as usize);
        let found = self.entries[start..end].iter().find(|entry| entry.hash == hash && *entry.key == *key);
        found.map(|entry| &entry.value)
    }

    /// Iterates over all entries in an unspecified order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &V)> {
        self.entries.iter().map(|entry| (&*entry.key, &entry.value))
    }
}

/// Maps a hash to a bucket index. `buckets` must be a power of two.
#[inline]
fn bucket(hash: u64, buckets: usize) -> usize {
    hash as usize & (buckets - 1)
}

/// Hashes eight bytes at a time. Unlike the standard library's hashers, it is deterministic across platforms and
/// releases.
#[inline]
fn hash(key: &[u8]) -> u64 {
    let (words, rest) = key.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    let words = words.iter().chain([&last]);
    words.fold(key.len() as u64, |hash, word| mix(hash ^ u64::from_le_bytes(*word)))
}

#[inline]
fn mix(word: u64) -> u64 {
    let product = u128::from(word ^ 0x9e37_79b9_7f4a_7c15) * 0xd6e8_feb8_6659_fd93;
    (product >> 64) as u64 ^ product as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_finds_exactly_the_inserted_keys() {
        assert_eq!(StringTable::<u32>::new(Vec::new()).get(b""), None);
        for count in [1, 2, 3, 100, 5_000] {
            let texts: Vec<String> = (0..count).map(|number| "x".repeat(number % 20) + &number.to_string()).collect();
            let table = StringTable::new(texts.iter().enumerate().map(|(index, key)| (key.as_str(), index)).collect());
            for (index, key) in texts.iter().enumerate() {
                assert_eq!(table.get(key.as_bytes()), Some(&index));
                assert_eq!(table.get(format!("{key}y").as_bytes()), None);
            }
            assert_eq!(table.get(b""), None);
            assert_eq!(table.iter().count(), count);
            let longest = table.bucket_starts.windows(2).map(|pair| pair[1] - pair[0]).max();
            assert!(longest < Some(12), "{count} keys: {longest:?} in one bucket");
        }
    }
}
