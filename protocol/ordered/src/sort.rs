//! Sorts the indexes of a slice, with a comparison behind `dyn`, and then moves its elements.

use std::cmp::Ordering;

/// Replaces the `sort` methods of slices. Every method is stable, and allocates at most two words for each element.
pub trait OrderBy<T> {
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Sorts in ascending order.
    fn order(&mut self)
    where
        T: Ord,
    {
        self.order_by(T::cmp);
    }

    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|one, other| key(one).cmp(&key(other)));
    }

    /// Computes each key once, from the first element to the last, and keeps the keys in memory until the slice is sorted.
    fn order_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);
}

impl<T> OrderBy<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let sources = sorted_indexes(self.len(), &mut |one, other| compare(&self[one], &self[other]));
        permute(sources, &mut |one, other| self.swap(one, other));
    }

    fn order_by_cached_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        if self.len() < 2 {
            return;
        }
        let keys: Vec<K> = self.iter().map(key).collect();
        let sources = sorted_indexes(keys.len(), &mut |one, other| keys[one].cmp(&keys[other]));
        permute(sources, &mut |one, other| self.swap(one, other));
    }
}

/// Returns no indexes, and so allocates nothing, if the elements are already in order.
#[inline(never)] // Inlining would copy the sort into each caller.
fn sorted_indexes(len: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..len).all(|index| compare(index - 1, index).is_le()) {
        return Vec::new();
    }
    let mut indexes: Vec<usize> = (0..len).collect();
    indexes.sort_by(|one, other| compare(*one, *other));
    indexes
}

/// Moves the element at `sources[index]` to `index`, for every index, by following each cycle of the permutation once.
#[inline(never)]
fn permute(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut target = start;
        loop {
            // An element that is in place becomes its own source, so its cycle is not followed again.
            let source = std::mem::replace(&mut sources[target], target);
            if source == start {
                break;
            }
            swap(target, source);
            target = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key and its original position.
    type Item = (u32, u32);

    /// Every sequence of up to five keys below five, which includes all permutations and all patterns of ties.
    fn all_short_sequences() -> impl Iterator<Item = Vec<Item>> {
        let sequence = |len, digits| (0..len).map(|position| (digits / 5u32.pow(position) % 5, position)).collect();
        (0..=5).flat_map(move |len| (0..5u32.pow(len)).map(move |digits| sequence(len, digits)))
    }

    #[test]
    fn every_method_agrees_with_the_stable_sort_of_the_standard_library() {
        let long = (0..10_000).map(|position| (position * 7919 % 101, position)).collect();
        let methods: [fn(&mut [Item]); _] = [
            |items| items.order(),
            |items| items.order_by(|one, other| one.0.cmp(&other.0)),
            |items| items.order_by_key(|item| item.0),
            |items| items.order_by_cached_key(|item| item.0),
        ];
        for items in all_short_sequences().chain([long]) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item.0);
            for method in methods {
                let mut actual = items.clone();
                method(&mut actual);
                assert_eq!(actual, expected);
            }
        }
    }

    #[test]
    fn a_cached_key_is_computed_once_for_each_element() {
        let mut seen = Vec::new();
        [3, 1, 2].order_by_cached_key(|item| {
            seen.push(*item);
            *item
        });
        assert_eq!(seen, [3, 1, 2]);
    }

    #[test]
    fn one_long_cycle_takes_fewer_swaps_than_it_has_elements() {
        let mut swaps = 0;
        permute((1..1000).chain([0]).collect(), &mut |_, _| swaps += 1);
        assert_eq!(swaps, 999);
    }
}
