//! Bounds the maps that hold one value for each member.

use std::collections::BTreeMap;

/// The maximum number of entries in a map keyed by member id. A limit is needed because a peer can claim a new identity
/// in every handshake. An evicted member is added again at its next handshake.
pub(crate) const MEMBERS_MAX: usize = 1024;

/// Stores the latest value for a member, evicting another member if the map is full.
pub(super) fn insert_bounded<T>(map: &mut BTreeMap<String, T>, member_id: &str, latest: T) {
    if let Some(value) = map.get_mut(member_id) {
        *value = latest;
        return;
    }
    if map.len() >= MEMBERS_MAX {
        map.pop_first();
    }
    map.insert(member_id.to_owned(), latest);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_map_is_bounded_and_keeps_the_latest_value() {
        let mut known = BTreeMap::new();
        for number in 0..3 * MEMBERS_MAX {
            let directory_id = format!("{number:08}");
            insert_bounded(&mut known, &directory_id, 0);
            insert_bounded(&mut known, &directory_id, number);
            assert_eq!(known.get(&directory_id), Some(&number));
        }
        assert_eq!(known.len(), MEMBERS_MAX);
    }
}
