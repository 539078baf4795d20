//! Compares `allOf`, `anyOf` and `oneOf` by bipartite matching of their branches, regardless of order.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use super::findings::FindingSink;
use super::incompatibility_kinds::IncompatibilityKind;
use super::{Comparison, NodeRef, Pair};
use crate::json::fingerprint::fingerprint;
use crate::json::model::{Combined, Criterion};

impl Comparison<'_> {
    pub(super) fn compare_combined(
        &mut self,
        pair: Pair,
        old: &Combined,
        new: &Combined,
        findings: &mut FindingSink<'_>,
    ) {
        if !is_criterion_wider(old, new) {
            findings.report(IncompatibilityKind::CombinedTypeChanged);
            return;
        }
        let (old_branches, new_branches) = (self.branches(pair.0, old), self.branches(pair.1, new));
        let (old_count, new_count) = (old_branches.len(), new_branches.len());
        if old_count < new_count && new.criterion == Criterion::All {
            findings.report(IncompatibilityKind::ProductTypeExtended);
        } else if old_count > new_count && old.criterion != Criterion::All {
            findings.report(IncompatibilityKind::SumTypeNarrowed);
        }
        if !self.has_matching(&old_branches, &new_branches) {
            findings.report(IncompatibilityKind::CombinedTypeSubschemasChanged);
        }
    }

    /// Returns the branches of an `allOf`, `anyOf` or `oneOf`, without duplicates. Two branches are duplicates if
    /// `fingerprint` returns the same string for both.
    fn branches(&mut self, node_ref: NodeRef, combined: &Combined) -> Rc<[Branch]> {
        if let Some(branches) = self.branches.get(&node_ref) {
            return Rc::clone(branches);
        }
        let model = if node_ref.in_reader { self.reader } else { self.writer };
        let mut seen = HashSet::new();
        let mut branches = Vec::with_capacity(combined.schemas.len());
        for &id in &combined.schemas {
            let text = fingerprint(model, id);
            self.steps += text.len() / 1024;
            let mut hash = DefaultHasher::new();
            text.hash(&mut hash);
            if seen.insert(text) {
                branches.push(Branch { node: NodeRef { id, ..node_ref }, fingerprint_hash: hash.finish() });
            }
        }
        let branches: Rc<[Branch]> = branches.into();
        self.branches.insert(node_ref, Rc::clone(&branches));
        branches
    }

    /// Whether each old branch can be matched to a distinct compatible new branch. If there are fewer new branches,
    /// all of those must be matched instead.
    fn has_matching(&mut self, old: &[Branch], new: &[Branch]) -> bool {
        let mut matching = Matching { old_to_new: vec![None; old.len()], new_to_old: vec![None; new.len()] };
        // Most branches are unchanged or in the same position. Trying those first avoids a quadratic comparison.
        let new_by_fingerprint: HashMap<u64, usize> =
            new.iter().enumerate().map(|(at, branch)| (branch.fingerprint_hash, at)).collect();
        let mut next = 0;
        for (at, branch) in old.iter().enumerate() {
            let likely =
                [new_by_fingerprint.get(&branch.fingerprint_hash).copied(), Some(next), Some(at)].into_iter().flatten();
            let mut likely = likely.filter(|&new_index| matching.new_to_old.get(new_index) == Some(&None));
            if let Some(new_index) = likely.find(|&new_index| self.is_compatible(branch.node, new[new_index].node)) {
                matching.link(at, new_index);
                next = new_index + 1;
            }
        }
        let mut compatible: Vec<Option<Vec<usize>>> = vec![None; old.len()];
        let mut unmatched_allowed = old.len().saturating_sub(new.len());
        for at in 0..old.len() {
            if matching.old_to_new[at].is_some()
                || self.find_augmenting_path(at, old, new, &mut matching, &mut compatible)
            {
                continue;
            }
            if unmatched_allowed == 0 || self.is_too_large {
                return false;
            }
            unmatched_allowed -= 1;
        }
        true
    }

    /// Searches for an augmenting path from an unmatched old branch to a free new branch.
    fn find_augmenting_path(
        &mut self,
        unmatched: usize,
        old: &[Branch],
        new: &[Branch],
        matching: &mut Matching,
        compatible: &mut [Option<Vec<usize>>],
    ) -> bool {
        let mut came_from: Vec<Option<usize>> = vec![None; new.len()];
        let mut next = vec![unmatched];
        self.steps += new.len() / 16;
        while let Some(at) = next.pop() {
            let fits = |new_index: &usize| self.is_compatible(old[at].node, new[*new_index].node);
            let compatible = compatible[at].get_or_insert_with(|| (0..new.len()).filter(fits).collect());
            self.steps += compatible.len() / 16;
            for &new_index in &*compatible {
                if came_from[new_index].is_some() {
                    continue;
                }
                came_from[new_index] = Some(at);
                match matching.new_to_old[new_index] {
                    Some(partner) => next.push(partner),
                    None => {
                        matching.augment(new_index, &came_from);
                        return true;
                    }
                }
            }
        }
        false
    }
}

/// A branch of an `allOf`, `anyOf` or `oneOf`.
pub(super) struct Branch {
    node: NodeRef,
    /// A hash of the branch's content (its `fingerprint` string), used to find an identical branch in the other schema
    /// quickly.
    fingerprint_hash: u64,
}

/// The current bipartite matching between old and new branches, by branch index.
struct Matching {
    old_to_new: Vec<Option<usize>>,
    new_to_old: Vec<Option<usize>>,
}

impl Matching {
    /// Pairs branch `old` with branch `new`. Returns the new branch that `old` was paired with before, if any.
    fn link(&mut self, old: usize, new: usize) -> Option<usize> {
        self.new_to_old[new] = Some(old);
        self.old_to_new[old].replace(new)
    }

    /// Applies the augmenting path that ends at the new branch `free`.
    fn augment(&mut self, free: usize, came_from: &[Option<usize>]) {
        let mut free = Some(free);
        while let Some((new, old)) = free.and_then(|new| Some((new, came_from[new]?))) {
            free = self.link(old, new);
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
