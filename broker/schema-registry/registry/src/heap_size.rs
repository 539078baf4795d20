//! Upper estimates of the heap memory used by the store's collections.

use std::collections::{BTreeMap, BTreeSet};

use schemas::allocation_bytes;

/// The number of entries that a node of Rust's `BTreeMap` can hold.
const NODE_ENTRIES: usize = 11;

pub(crate) fn text_bytes(text: &str) -> usize {
    allocation_bytes(text.len())
}

pub(crate) fn optional_bytes<const N: usize>(texts: [&Option<String>; N]) -> usize {
    texts.into_iter().flatten().map(|text| text_bytes(text)).sum()
}

/// The size of a B-tree's root node, which is allocated for the first entry.
pub(crate) fn tree_root_bytes<Entry>() -> usize {
    allocation_bytes(16 + NODE_ENTRIES * size_of::<Entry>())
}

/// The amortized size of a B-tree entry. A node holds at least five entries, and internal nodes also hold pointers.
pub(crate) fn tree_entry_bytes<Entry>() -> usize {
    tree_root_bytes::<Entry>() / 5 + 8
}

/// The size of a B-tree, excluding heap memory owned by its entries.
pub(crate) fn tree_bytes<Entry>(entries: usize) -> usize {
    match entries {
        0 => 0,
        1..=NODE_ENTRIES => tree_root_bytes::<Entry>(),
        _ => tree_root_bytes::<Entry>() + entries * tree_entry_bytes::<Entry>(),
    }
}

/// The amortized size of a hash table entry. The table doubles at a load factor of 7/8.
pub(crate) fn table_entry_bytes<Entry>() -> usize {
    3 * (size_of::<Entry>() + 1)
}

pub(crate) fn set_bytes(set: &BTreeSet<String>) -> usize {
    tree_bytes::<String>(set.len()) + set.iter().map(|text| text_bytes(text)).sum::<usize>()
}

pub(crate) fn map_bytes(map: &BTreeMap<String, String>) -> usize {
    let texts = map.iter().map(|(name, value)| text_bytes(name) + text_bytes(value));
    tree_bytes::<(String, String)>(map.len()) + texts.sum::<usize>()
}
