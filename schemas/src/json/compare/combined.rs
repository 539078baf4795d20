//! Compares `allOf`, `anyOf` and `oneOf` by bipartite matching of their branches, regardless of order.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use super::findings::Findings;
use super::kinds::Kind;
use super::{At, Comparison, Pair};
use crate::json::fingerprint::fingerprint;
use crate::json::model::{Combined, Criterion};

impl Comparison<'_> {
    pub(super) fn compare_combined(&mut self, pair: Pair, old: &Combined, new: &Combined, findings: &mut Findings<'_>) {
        if !is_criterion_wider(old, new) {
            findings.note(Kind::CombinedTypeChanged);
            return;
        }
        let (old_branches, new_branches) = (self.branches(pair.0, old), self.branches(pair.1, new));
        let (old_count, new_count) = (old_branches.len(), new_branches.len());
        if old_count < new_count && new.criterion == Criterion::All {
            findings.note(Kind::ProductTypeExtended);
        } else if old_count > new_count && old.criterion != Criterion::All {
            findings.note(Kind::SumTypeNarrowed);
        }
        if !self.can_be_paired(&old_branches, &new_branches) {
            findings.note(Kind::CombinedTypeSubschemasChanged);
        }
    }

    /// Returns the branches, deduplicated by fingerprint.
    fn branches(&mut self, at: At, combined: &Combined) -> Rc<[Branch]> {
        if let Some(branches) = self.branches.get(&at) {
            return Rc::clone(branches);
        }
        let model = if at.is_of_reader { self.reader } else { self.writer };
        let mut seen = HashSet::new();
        let mut branches = Vec::with_capacity(combined.schemas.len());
        for &id in &combined.schemas {
            let text = fingerprint(model, id);
            self.steps += text.len() / 1024;
            let mut hash = DefaultHasher::new();
            text.hash(&mut hash);
            if seen.insert(text) {
                branches.push(Branch { at: At { id, ..at }, print: hash.finish() });
            }
        }
        let branches: Rc<[Branch]> = branches.into();
        self.branches.insert(at, Rc::clone(&branches));
        branches
    }

    /// Whether each old branch can be matched to a distinct compatible new branch. If there are fewer new branches,
    /// all of those must be matched instead.
    fn can_be_paired(&mut self, old: &[Branch], new: &[Branch]) -> bool {
        let mut pairs = Pairs { of_old: vec![None; old.len()], of_new: vec![None; new.len()] };
        // Most branches are unchanged or in the same position. Trying those first avoids a quadratic comparison.
        let same: HashMap<u64, usize> = new.iter().enumerate().map(|(at, branch)| (branch.print, at)).collect();
        let mut next = 0;
        for (at, branch) in old.iter().enumerate() {
            let likely = [same.get(&branch.print).copied(), Some(next), Some(at)].into_iter().flatten();
            let mut likely = likely.filter(|&place| pairs.of_new.get(place) == Some(&None));
            if let Some(place) = likely.find(|&place| self.fits(branch.at, new[place].at)) {
                pairs.join(at, place);
                next = place + 1;
            }
        }
        let mut fitting: Vec<Option<Vec<usize>>> = vec![None; old.len()];
        let mut spare = old.len().saturating_sub(new.len());
        for at in 0..old.len() {
            if pairs.of_old[at].is_some() || self.find_partner(at, old, new, &mut pairs, &mut fitting) {
                continue;
            }
            if spare == 0 || self.is_too_large {
                return false;
            }
            spare -= 1;
        }
        true
    }

    /// Searches for an augmenting path from an unmatched old branch to a free new branch.
    fn find_partner(
        &mut self,
        alone: usize,
        old: &[Branch],
        new: &[Branch],
        pairs: &mut Pairs,
        fitting: &mut [Option<Vec<usize>>],
    ) -> bool {
        let mut came_from: Vec<Option<usize>> = vec![None; new.len()];
        let mut next = vec![alone];
        self.steps += new.len() / 16;
        while let Some(at) = next.pop() {
            let fits = |place: &usize| self.fits(old[at].at, new[*place].at);
            let fitting = fitting[at].get_or_insert_with(|| (0..new.len()).filter(fits).collect());
            self.steps += fitting.len() / 16;
            for &place in &*fitting {
                if came_from[place].is_some() {
                    continue;
                }
                came_from[place] = Some(at);
                match pairs.of_new[place] {
                    Some(partner) => next.push(partner),
                    None => {
                        pairs.rejoin(place, &came_from);
                        return true;
                    }
                }
            }
        }
        false
    }
}

/// A branch of a combination.
pub(super) struct Branch {
    at: At,
    /// The hash of the branch's fingerprint.
    print: u64,
}

/// The current matching, by branch index.
struct Pairs {
    of_old: Vec<Option<usize>>,
    of_new: Vec<Option<usize>>,
}

impl Pairs {
    /// Matches two branches and returns the old branch's previous partner.
    fn join(&mut self, old: usize, new: usize) -> Option<usize> {
        self.of_new[new] = Some(old);
        self.of_old[old].replace(new)
    }

    /// Applies the augmenting path that ends at the new branch `free`.
    fn rejoin(&mut self, free: usize, came_from: &[Option<usize>]) {
        let mut free = Some(free);
        while let Some((new, old)) = free.and_then(|new| Some((new, came_from[new]?))) {
            free = self.join(old, new);
        }
    }
}

fn is_criterion_wider(old: &Combined, new: &Combined) -> bool {
    let (is_old_single, is_new_single) = (old.schemas.len() == 1, new.schemas.len() == 1);
    old.criterion == new.criterion
        || new.criterion == Criterion::Any
        || is_old_single && is_new_single
        || is_old_single && new.criterion == Criterion::One
        || is_new_single && old.criterion == Criterion::All
}
