//! Builds B-trees by insertion, which needs no sort.

use std::collections::{BTreeMap, BTreeSet};

/// Replaces `BTreeMap::from` and `from_iter`. The last value of a repeated key wins.
pub fn map<K: Ord, V>(entries: impl IntoIterator<Item = (K, V)>) -> BTreeMap<K, V> {
    let mut map = BTreeMap::new();
    for (key, value) in entries {
        map.insert(key, value);
    }
    map
}

/// Replaces `BTreeSet::from` and `from_iter`.
pub fn set<T: Ord>(items: impl IntoIterator<Item = T>) -> BTreeSet<T> {
    let mut set = BTreeSet::new();
    for item in items {
        set.insert(item);
    }
    set
}

/// Replaces `collect` for B-trees.
pub trait CollectOrdered: Iterator + Sized {
    /// The last value of a repeated key wins.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        map(self)
    }

    fn collect_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        set(self)
    }

    /// Stops at the first error.
    fn try_collect_map<K: Ord, V, E>(self) -> Result<BTreeMap<K, V>, E>
    where
        Self: Iterator<Item = Result<(K, V), E>>,
    {
        let mut map = BTreeMap::new();
        for entry in self {
            let (key, value) = entry?;
            map.insert(key, value);
        }
        Ok(map)
    }

    /// Stops at the first error.
    fn try_collect_set<T: Ord, E>(self) -> Result<BTreeSet<T>, E>
    where
        Self: Iterator<Item = Result<T, E>>,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item?);
        }
        Ok(set)
    }
}

impl<I: Iterator> CollectOrdered for I {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_keys_give_the_same_result_as_collect() {
        let entries = || (0..500).map(|value| (value * 7 % 31, value));
        assert_eq!(entries().collect_map(), entries().collect::<BTreeMap<_, _>>());
        assert_eq!(entries().map(Ok::<_, ()>).try_collect_map(), Ok(entries().collect()));

        let keys = || entries().map(|(key, _)| key);
        assert_eq!(keys().collect_set(), keys().collect::<BTreeSet<_>>());
        assert_eq!(keys().map(Ok::<_, ()>).try_collect_set(), Ok(keys().collect()));
    }

    #[test]
    fn nothing_is_read_after_the_first_error() {
        let entries = [Ok((1, 1)), Err("first"), Err("second")];

        let mut rest = entries.into_iter();
        assert_eq!(rest.by_ref().try_collect_map(), Err("first"));
        assert_eq!(rest.len(), 1);

        let mut rest = entries.into_iter();
        assert_eq!(rest.by_ref().try_collect_set(), Err("first"));
        assert_eq!(rest.len(), 1);
    }
}
