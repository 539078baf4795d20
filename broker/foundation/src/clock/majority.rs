//! Compares this node's clock with those of the other nodes. A minority of wrong clocks never decides the result.

/// Clocks that are at most this far apart agree. The limit is generous, because disagreement stops retention.
const AGREEMENT_MAX_MS: u64 = 5 * 60 * 1000;
/// A smaller error is left alone, so that synchronized nodes always use their system clocks.
pub(super) const CORRECTION_MIN_MS: u64 = 10_000;

/// How this node's clock relates to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// The clocks of a majority, including this node, agree with this node's. A majority has reached the time
    /// `behind_ms` before this node's.
    Agrees { behind_ms: i64 },
    /// No majority agrees, and a node contradicts this node's clock, which is `ahead_ms` ahead of it.
    Disagrees { ahead_ms: i64 },
    /// No node contradicts this node's clock, but too few have reported theirs.
    Unconfirmed,
}

/// How far the clock of each node, including this one, is ahead of this node's. `None` if it is unknown.
pub(super) struct Offsets(Vec<Option<i64>>);

impl Offsets {
    pub(super) fn new(own_ms: i64, others_ms: impl Iterator<Item = Option<i64>>) -> Offsets {
        Offsets(others_ms.map(|other_ms| Some(other_ms?.saturating_sub(own_ms))).chain([Some(0)]).collect())
    }

    pub(super) fn compare(&self) -> Comparison {
        let (near, far): (Vec<i64>, Vec<i64>) =
            self.0.iter().flatten().partition(|offset_ms| offset_ms.unsigned_abs() <= AGREEMENT_MAX_MS);
        if near.len() * 2 > self.0.len() {
            return Comparison::Agrees { behind_ms: self.majority_range().0.saturating_neg().max(0) };
        }
        let nearest_ms = far.into_iter().min_by_key(|offset_ms| offset_ms.unsigned_abs());
        nearest_ms.map_or(Comparison::Unconfirmed, |ms| Comparison::Disagrees { ahead_ms: ms.saturating_neg() })
    }

    /// What to add to this node's clock, if a majority is well ahead of it or well behind it.
    pub(super) fn correction_ms(&self) -> Option<i64> {
        let (reached_ms, not_passed_ms) = self.majority_range();
        Some(0.clamp(reached_ms, not_passed_ms)).filter(|ms| ms.unsigned_abs() > CORRECTION_MIN_MS)
    }

    /// The latest time that a majority has reached, and the earliest that a majority has not passed.
    fn majority_range(&self) -> (i64, i64) {
        let mut known: Vec<i64> = self.0.iter().flatten().copied().collect();
        known.sort_unstable();
        let rank = self.0.len() / 2;
        (known.iter().rev().nth(rank).copied().unwrap_or(i64::MIN), known.get(rank).copied().unwrap_or(i64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 24 * 60 * 60 * 1000;

    fn judge(others_ms: &[Option<i64>]) -> (Comparison, Option<i64>) {
        let offsets = Offsets::new(0, others_ms.iter().copied());
        (offsets.compare(), offsets.correction_ms())
    }

    #[test]
    fn a_minority_of_wrong_clocks_changes_nothing() {
        let unaffected = (Comparison::Agrees { behind_ms: 0 }, None);
        assert_eq!(judge(&[]), unaffected);
        for wrong_ms in [Some(DAY_MS), Some(-DAY_MS), Some(i64::MIN), Some(i64::MAX), None] {
            assert_eq!(judge(&[Some(0), wrong_ms]), unaffected);
            assert_eq!(judge(&[Some(0), wrong_ms, Some(0), wrong_ms]), unaffected);
        }
    }

    #[test]
    fn only_a_majority_corrects_a_clock() {
        for ahead_ms in [DAY_MS, -DAY_MS] {
            let (other_ms, disagrees) = (Some(-ahead_ms), Comparison::Disagrees { ahead_ms });
            assert_eq!(judge(&[other_ms, other_ms]), (disagrees, other_ms));
            assert_eq!(judge(&[other_ms]), (disagrees, None), "either of two nodes may be wrong");
            assert_eq!(judge(&[other_ms, None]), (disagrees, None));
            assert_eq!(judge(&[other_ms, other_ms, Some(0)]), (disagrees, None));
        }
        assert_eq!(judge(&[None]), (Comparison::Unconfirmed, None));
    }

    #[test]
    fn a_clock_that_is_slightly_ahead_waits_for_the_majority() {
        assert_eq!(judge(&[Some(-5_000), Some(-7_000)]), (Comparison::Agrees { behind_ms: 5_000 }, None));
        assert_eq!(judge(&[Some(-60_000)]), (Comparison::Agrees { behind_ms: 60_000 }, None));
        assert_eq!(judge(&[Some(60_000), Some(70_000)]), (Comparison::Agrees { behind_ms: 0 }, Some(60_000)));
    }
}
