//! Reproduces the iteration order of Java's `HashMap`, which determines the order of Confluent's messages.

use ordered::OrderBy;
use std::collections::HashSet;
use std::hash::Hash;

use crate::json_parser::Value;

/// A key with Java's `hashCode`.
pub(crate) trait JavaHash: Copy + Eq + Hash {
    fn java_hash(self) -> u32;
}

impl JavaHash for &str {
    fn java_hash(self) -> u32 {
        self.encode_utf16().fold(0, |hash: u32, unit| hash.wrapping_mul(31).wrapping_add(u32::from(unit)))
    }
}

impl JavaHash for i32 {
    fn java_hash(self) -> u32 {
        self.cast_unsigned()
    }
}

/// The initial number of buckets.
const BUCKETS_MIN: usize = 16;

/// Returns `keys`, which must be distinct, in the order in which a Java `HashMap` would iterate over them.
pub(crate) fn map_order<K: JavaHash>(keys: Vec<K>) -> Vec<K> {
    let buckets = bucket_count(keys.len(), BUCKETS_MIN);
    sorted(keys, buckets)
}

/// Returns an object's members in `HashMap` order.
pub(crate) fn member_order(members: &[(String, Value)]) -> Vec<&(String, Value)> {
    let buckets = bucket_count(members.len(), BUCKETS_MIN);
    let mut members: Vec<_> = members.iter().collect();
    members.order_by_cached_key(|(name, _)| bucket_index(name.as_str(), buckets));
    members
}

/// Returns the order of a `HashSet` that is constructed from `first` and then extended with `second`.
pub(crate) fn set_union_order<K: JavaHash>(first: &[K], second: &[K]) -> Vec<K> {
    let mut seen = HashSet::new();
    let keys: Vec<_> = first.iter().chain(second).copied().filter(|key| seen.insert(*key)).collect();
    let wanted = first.len() * 4 / 3 + 1;
    let buckets = bucket_count(keys.len(), wanted.max(BUCKETS_MIN).next_power_of_two());
    sorted(keys, buckets)
}

/// Returns the bucket count of a Java `HashMap` that starts with `buckets` and grows to hold `keys` keys. It doubles
/// whenever it is more than 75% full.
fn bucket_count(keys: usize, mut buckets: usize) -> usize {
    while keys > buckets / 4 * 3 {
        buckets *= 2;
    }
    buckets
}

fn sorted<K: JavaHash>(mut keys: Vec<K>, buckets: usize) -> Vec<K> {
    keys.order_by_cached_key(|key| bucket_index(*key, buckets));
    keys
}

fn bucket_index(key: impl JavaHash, buckets: usize) -> usize {
    let hash = key.java_hash();
    (hash ^ (hash >> 16)) as usize & (buckets - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_order_matches_java_hash_map() {
        assert_eq!("hello".java_hash(), 99_162_322);
        assert_eq!(map_order(vec!["name", "id", "email"]), ["name", "id", "email"]);
        assert_eq!(map_order(vec!["b", "a", "c"]), ["a", "b", "c"]);
        assert_eq!(set_union_order(&["id", "email"], &["name", "id"]), ["name", "id", "email"]);
        assert_eq!(map_order(vec![17, 3, 1, 33]), [17, 1, 33, 3]);
    }
}
