//! Evens out disk usage by swapping large replicas for small ones, which leaves the brokers' replica counts unchanged.

use ordered::CollectOrdered;
use std::collections::BTreeSet;

use crate::placement::Placement;

/// Brokers whose usage differs by at most the mean usage divided by this are left alone, because partitions keep
/// growing and shrinking.
const TOLERANCE_DIVISOR: u64 = 5;
/// A smaller difference in usage is never worth copying records.
const TOLERANCE_MIN_BYTES: u64 = 256 << 20;

/// Swaps replicas until the brokers' usage is within the tolerance, or no swap helps. Returns whether any was swapped.
pub(crate) fn even_out(placement: &mut Placement<'_>) -> bool {
    let total_bytes: u64 = placement.loads.values().map(|load| load.bytes).sum();
    let mean_bytes = total_bytes / placement.loads.len().max(1) as u64;
    let tolerance_bytes = (mean_bytes / TOLERANCE_DIVISOR).max(TOLERANCE_MIN_BYTES);
    let (mut blocked_pairs, mut has_swapped) = (BTreeSet::new(), false);
    while let Some((full, empty)) = placement.uneven_pair(|load| load.bytes, tolerance_bytes, &blocked_pairs) {
        if swap_between(placement, full, empty, tolerance_bytes) {
            has_swapped = true;
        } else {
            blocked_pairs.insert((full, empty));
        }
    }
    has_swapped
}

/// Swaps the largest replicas of the broker `full` for the smallest suitable ones of `empty`. Returns whether any was
/// swapped.
fn swap_between(placement: &mut Placement<'_>, full: i32, empty: i32, tolerance_bytes: u64) -> bool {
    let movable_by_size = |from: i32, to: i32| -> BTreeSet<(u64, usize)> {
        let movable = placement.partitions_on(from).filter(|partition| placement.can_move(*partition, from, to));
        movable.map(|partition| (placement.size_bytes(partition), partition)).collect_set()
    };
    let (outgoing, mut incoming) = (movable_by_size(full, empty), movable_by_size(empty, full));
    let mut has_swapped = false;
    for (large_bytes, large) in outgoing.into_iter().rev() {
        let gap_bytes = placement.loads[&full].bytes.saturating_sub(placement.loads[&empty].bytes);
        if gap_bytes <= tolerance_bytes {
            break;
        }
        // Shifting the whole gap would only reverse the two brokers' roles. With at most three quarters, the gap at
        // least halves if the swap overshoots.
        let small_min_bytes = large_bytes.saturating_sub(gap_bytes / 4 * 3);
        // Both replicas are copied, so a swap of similar sizes would cost much and gain little.
        let is_worthwhile = |(small_bytes, _): &(u64, usize)| *small_bytes < large_bytes / 4 * 3;
        if let Some(small) = incoming.range((small_min_bytes, 0)..).next().copied().filter(is_worthwhile) {
            incoming.remove(&small);
            placement.move_replica(large, full, empty);
            placement.move_replica(small.1, empty, full);
            has_swapped = true;
        }
    }
    has_swapped
}
