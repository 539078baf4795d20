//! An immutable hash table with string keys.

/// The entries are sorted by bucket, with about one bucket per entry.
#[derive(Debug)]
pub(crate) struct StringTable<V> {
    /// The start index of each bucket, followed by the end of the last. Empty if there are no entries.
    starts: Box<[u32]>,
    entries: Box<[Entry<V>]>,
}

#[derive(Debug)]
struct Entry<V> {
    hash: u64,
    text: Box<[u8]>,
    value: V,
}

impl<V> StringTable<V> {
    /// Builds the table. The keys must be distinct.
    pub(crate) fn new(texts: Vec<(&str, V)>) -> StringTable<V> {
        if texts.is_empty() {
            return StringTable { starts: Box::default(), entries: Box::default() };
        }
        let buckets = texts.len().next_power_of_two();
        let entry =
            |(text, value): (&str, V)| Entry { hash: hash(text.as_bytes()), text: text.as_bytes().into(), value };
        let mut entries: Vec<Entry<V>> = texts.into_iter().map(entry).collect();
        entries.sort_by_key(|entry| bucket(entry.hash, buckets));
        let mut starts = vec![0; buckets + 1];
        for entry in &entries {
            starts[bucket(entry.hash, buckets) + 1] += 1;
        }
        for index in 1..starts.len() {
            starts[index] += starts[index - 1];
        }
        StringTable { starts: starts.into(), entries: entries.into() }
    }

    #[inline]
    pub(crate) fn get(&self, text: &[u8]) -> Option<&V> {
        let buckets = self.starts.len().checked_sub(1)?;
        let hash = hash(text);
        let bucket = bucket(hash, buckets);
        let (start, end) = (self.starts[bucket] as usize, self.starts[bucket + 1] as usize);
        let found = self.entries[start..end].iter().find(|entry| entry.hash == hash && *entry.text == *text);
        found.map(|entry| &entry.value)
    }

    /// Iterates over all entries in an unspecified order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], &V)> {
        self.entries.iter().map(|entry| (&*entry.text, &entry.value))
    }
}

/// `buckets` is a power of two.
#[inline]
fn bucket(hash: u64, buckets: usize) -> usize {
    hash as usize & (buckets - 1)
}

/// Hashes eight bytes at a time. Unlike the standard library's hashers, it is deterministic across platforms and
/// releases.
#[inline]
fn hash(text: &[u8]) -> u64 {
    let (words, rest) = text.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    let words = words.iter().chain([&last]);
    words.fold(text.len() as u64, |hash, word| mix(hash ^ u64::from_le_bytes(*word)))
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
            let table =
                StringTable::new(texts.iter().enumerate().map(|(index, text)| (text.as_str(), index)).collect());
            for (index, text) in texts.iter().enumerate() {
                assert_eq!(table.get(text.as_bytes()), Some(&index));
                assert_eq!(table.get(format!("{text}y").as_bytes()), None);
            }
            assert_eq!(table.get(b""), None);
            assert_eq!(table.iter().count(), count);
            let longest = table.starts.windows(2).map(|pair| pair[1] - pair[0]).max();
            assert!(longest < Some(12), "{count} keys: {longest:?} in one bucket");
        }
    }
}
