//! Reproduces the iteration order of Java's `HashMap`, which determines the order of Confluent's messages.

use std::collections::HashSet;
use std::hash::Hash;

use crate::document::Value;

/// A key with Java's `hashCode`.
pub(crate) trait Key: Copy + Eq + Hash {
    fn java_hash(self) -> u32;
}

impl Key for &str {
    fn java_hash(self) -> u32 {
        self.encode_utf16().fold(0, |hash: u32, unit| hash.wrapping_mul(31).wrapping_add(u32::from(unit)))
    }
}

impl Key for i32 {
    fn java_hash(self) -> u32 {
        self.cast_unsigned()
    }
}

/// The initial number of buckets.
const PLACES_MIN: usize = 16;

/// Returns distinct keys in the iteration order of a `HashMap` into which they were inserted.
pub(crate) fn of_map<K: Key>(keys: Vec<K>) -> Vec<K> {
    let places = places_for(keys.len(), PLACES_MIN);
    sorted(keys, places)
}

/// Returns an object's members in `HashMap` order.
pub(crate) fn of_members(members: &[(String, Value)]) -> Vec<&(String, Value)> {
    let places = places_for(members.len(), PLACES_MIN);
    let mut members: Vec<_> = members.iter().collect();
    members.sort_by_cached_key(|(name, _)| place(name.as_str(), places));
    members
}

/// Returns the order of a `HashSet` that is constructed from `first` and then extended with `second`.
pub(crate) fn of_sets<K: Key>(first: &[K], second: &[K]) -> Vec<K> {
    let mut seen = HashSet::new();
    let keys: Vec<_> = first.iter().chain(second).copied().filter(|key| seen.insert(*key)).collect();
    let wanted = first.len() * 4 / 3 + 1;
    let places = places_for(keys.len(), wanted.max(PLACES_MIN).next_power_of_two());
    sorted(keys, places)
}

/// Returns the bucket count, which doubles at a load factor of 0.75.
fn places_for(keys: usize, mut places: usize) -> usize {
    while keys > places / 4 * 3 {
        places *= 2;
    }
    places
}

fn sorted<K: Key>(mut keys: Vec<K>, places: usize) -> Vec<K> {
    keys.sort_by_cached_key(|key| place(*key, places));
    keys
}

fn place(key: impl Key, places: usize) -> usize {
    let hash = key.java_hash();
    (hash ^ (hash >> 16)) as usize & (places - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_come_as_java_has_them() {
        assert_eq!("hello".java_hash(), 99_162_322);
        assert_eq!(of_map(vec!["name", "id", "email"]), ["name", "id", "email"]);
        assert_eq!(of_map(vec!["b", "a", "c"]), ["a", "b", "c"]);
        assert_eq!(of_sets(&["id", "email"], &["name", "id"]), ["name", "id", "email"]);
        assert_eq!(of_map(vec![17, 3, 1, 33]), [17, 1, 33, 3]);
    }
}
