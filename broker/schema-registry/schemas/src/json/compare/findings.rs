//! Collects incompatibilities and their paths.

use super::incompatibility_kinds::{IncompatibilityKind, Policy};
use crate::Difference;
use crate::memory_budget::truncate_display;

/// The maximum number of incompatibilities reported per schema. A shared subschema is reported once for each path to
/// it.
const FINDINGS_MAX: usize = 1000;
/// The memory limit for the incompatibilities found in the outermost pair of schemas. Nested pairs get less, because
/// the lists of all nesting levels are in memory at once.
const FINDINGS_MAX_BYTES: usize = 256 << 10;
/// Longer paths are truncated.
const PATH_MAX_BYTES: usize = 2048;

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) kind: IncompatibilityKind,
    /// The location of the incompatibility, relative to the compared schema and without `#/`.
    pub(super) path: String,
}

impl Finding {
    pub(super) fn difference(&self) -> Difference {
        let info = self.kind.info();
        Difference {
            error_type: info.name,
            description: info.message.replacen("{path}", &format!("#/{}", self.path), 1),
            additional_info: None,
            advice: Some(info.advice.to_owned()),
        }
    }
}

/// The incompatibilities found in one pair of schemas. The first is always kept, so the size limits never make an
/// incompatible pair look compatible.
pub(super) struct FindingList {
    pub(super) items: Vec<Finding>,
    pub(super) bytes: usize,
    max_bytes: usize,
}

impl FindingList {
    pub(super) fn at_depth(depth: usize) -> FindingList {
        FindingList { items: Vec::new(), bytes: 0, max_bytes: FINDINGS_MAX_BYTES / depth.max(1) }
    }

    fn is_full(&self) -> bool {
        self.items.len() == FINDINGS_MAX || self.bytes > self.max_bytes
    }

    fn push(&mut self, kind: IncompatibilityKind, path: String) {
        self.bytes += size_of::<Finding>() + path.capacity();
        self.items.push(Finding { kind, path });
    }
}

/// Adds findings to a [`FindingList`] at the current path.
pub(super) struct FindingSink<'a> {
    list: &'a mut FindingList,
    path: String,
    policy: Policy,
}

impl<'a> FindingSink<'a> {
    pub(super) fn new(list: &'a mut FindingList, policy: Policy) -> FindingSink<'a> {
        FindingSink { list, path: String::new(), policy }
    }

    /// Returns a view of the same list with `segment` appended to the path.
    pub(super) fn child(&mut self, segment: &str) -> FindingSink<'_> {
        FindingSink { path: joined(&self.path, segment), list: self.list, policy: self.policy }
    }

    pub(super) fn report(&mut self, kind: IncompatibilityKind) {
        if !kind.is_allowed(self.policy) && !self.list.is_full() {
            self.list.push(kind, self.path.clone());
        }
    }

    pub(super) fn report_at(&mut self, segment: &str, kind: IncompatibilityKind) {
        self.child(segment).report(kind);
    }

    /// Adds the findings of the subschema at the current path.
    pub(super) fn extend(&mut self, list: &[Finding]) {
        for Finding { kind, path } in list {
            if self.list.is_full() {
                break;
            }
            self.list.push(*kind, if path.is_empty() { self.path.clone() } else { joined(&self.path, path) });
        }
    }
}

fn joined(path: &str, segment: &str) -> String {
    let slash = if path.is_empty() { "" } else { "/" };
    truncate_display(format_args!("{path}{slash}{segment}"), PATH_MAX_BYTES)
}
