//! Collects incompatibilities and their paths.

use super::kinds::{Kind, Policy};
use crate::Difference;
use crate::budget::clipped;

/// The maximum number of findings per schema. A shared subschema is reported once for each path to it.
const FOUND_MAX: usize = 1000;
/// The memory limit for the findings of the outermost pair. Nested pairs get less, because all their lists are held at
/// once.
const FOUND_MAX_BYTES: usize = 256 << 10;
/// Longer paths are truncated.
const PATH_MAX_BYTES: usize = 2048;

#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) kind: Kind,
    /// Relative to the compared schema, without `#/`.
    pub(super) path: String,
}

impl Found {
    pub(super) fn difference(&self) -> Difference {
        let facts = self.kind.facts();
        Difference {
            error_type: facts.name,
            description: facts.sentence.replacen("{path}", &format!("#/{}", self.path), 1),
            additional_info: None,
            advice: Some(facts.advice.to_owned()),
        }
    }
}

/// The findings of one pair of schemas. The first is always kept, so the limits never change a verdict.
pub(super) struct FoundList {
    pub(super) found: Vec<Found>,
    pub(super) bytes: usize,
    max_bytes: usize,
}

impl FoundList {
    pub(super) fn at_depth(depth: usize) -> FoundList {
        FoundList { found: Vec::new(), bytes: 0, max_bytes: FOUND_MAX_BYTES / depth.max(1) }
    }

    fn is_full(&self) -> bool {
        self.found.len() == FOUND_MAX || self.bytes > self.max_bytes
    }

    fn push(&mut self, kind: Kind, path: String) {
        self.bytes += size_of::<Found>() + path.capacity();
        self.found.push(Found { kind, path });
    }
}

/// A list of [`Found`], and the current path.
pub(super) struct Findings<'a> {
    found: &'a mut FoundList,
    path: String,
    policy: Policy,
}

impl<'a> Findings<'a> {
    pub(super) fn new(found: &'a mut FoundList, policy: Policy) -> Findings<'a> {
        Findings { found, path: String::new(), policy }
    }

    /// Returns a view of the same list with `step` appended to the path.
    pub(super) fn below(&mut self, step: &str) -> Findings<'_> {
        Findings { path: joined(&self.path, step), found: self.found, policy: self.policy }
    }

    pub(super) fn note(&mut self, kind: Kind) {
        if !kind.is_allowed(self.policy) && !self.found.is_full() {
            self.found.push(kind, self.path.clone());
        }
    }

    pub(super) fn note_at(&mut self, step: &str, kind: Kind) {
        self.below(step).note(kind);
    }

    /// Adds the findings of the subschema at the current path.
    pub(super) fn extend(&mut self, found: &[Found]) {
        for Found { kind, path } in found {
            if self.found.is_full() {
                break;
            }
            self.found.push(*kind, if path.is_empty() { self.path.clone() } else { joined(&self.path, path) });
        }
    }
}

fn joined(path: &str, step: &str) -> String {
    let slash = if path.is_empty() { "" } else { "/" };
    clipped(format_args!("{path}{slash}{step}"), PATH_MAX_BYTES)
}
