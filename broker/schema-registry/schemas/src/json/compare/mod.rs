//! Checks whether a reader's JSON Schema accepts everything that a writer's does, with Confluent's rules and messages.
//!
//! Compatible changes are not reported. Results are memoized per pair of schemas. In recursive schemas, a pair that
//! depends on itself is assumed compatible, and the comparison is repeated with the incompatibilities found until no
//! new ones appear.

mod array;
mod combined;
mod findings;
mod incompatibility_kinds;
mod leaf;
mod object;

use std::collections::{HashMap, HashSet};
use std::mem::discriminant;
use std::rc::Rc;

use super::model::{Criterion, Model, Node, NodeId, Rule, UnprocessedKeyword};
use crate::Difference;
use crate::json_parser::Value;
use combined::Branch;
use findings::{Finding, FindingList, FindingSink};
use incompatibility_kinds::IncompatibilityKind;
pub(super) use incompatibility_kinds::Policy;

/// The work limit of one comparison, in steps. A step takes one to a few microseconds; each pair of schemas costs one
/// step, and large objects cost more. Comparing two lists of 500 branches pairwise reaches the limit.
const STEPS_MAX: usize = 250_000;
/// The maximum depth of nested schemas, including references. Bounds stack use.
const DEPTH_MAX: usize = 200;
/// Comparing a pair of schemas costs one extra step (see `STEPS_MAX`) per this many bytes of constraints in them.
const RULE_BYTES_PER_STEP: usize = 2048;
/// Limits the total size of the rules (constraints) of the nested schemas that are being compared at once, because the
/// comparison holds lists of their property names.
const STACK_RULES_MAX_BYTES: usize = 12 << 20;
/// Once the memoized results exceed this size, a new result is memoized only if it was expensive, or may depend on the
/// assumption that a recursive pair is compatible.
const MEMO_SELECTIVE_BYTES: usize = 1 << 20;
const MEMO_MAX_BYTES: usize = 6 << 20;
/// The memory of one memoized result, excluding its list of incompatibilities.
const MEMO_ENTRY_BYTES: usize = 96;
/// A comparison that took at most this many steps counts as cheap to repeat; see `MEMO_SELECTIVE_BYTES`.
const CHEAP_STEPS: usize = 16;

/// A node in the reader's or the writer's schema. `in_reader` says which. It cannot be inferred from whether the node
/// is the old or the new side of a comparison, because the sides swap inside a `not` keyword.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct NodeRef {
    in_reader: bool,
    id: NodeId,
}

/// The old and the new schema.
type Pair = (NodeRef, NodeRef);

struct Comparison<'a> {
    reader: &'a Model,
    writer: &'a Model,
    policy: Policy,
    /// The memoized incompatibilities of each pair of schemas, with paths relative to that pair.
    memo: HashMap<Pair, Rc<[Finding]>>,
    in_progress: HashSet<Pair>,
    /// The deduplicated branches of each `allOf`, `anyOf` or `oneOf`.
    branches: HashMap<NodeRef, Rc<[Branch]>>,
    /// The pairs found incompatible in earlier passes. Recursive schemas are compared in several passes, until a pass
    /// finds no new incompatible pair.
    known_incompatible: HashMap<Pair, Rc<[Finding]>>,
    /// Whether this pass assumed that a recursive pair of schemas is compatible while it was still comparing that pair.
    has_assumed: bool,
    steps: usize,
    depth: usize,
    stack_rule_bytes: usize,
    memo_bytes: usize,
    is_too_large: bool,
}

/// Returns the reasons why the reader's schema does not accept everything that the writer's does.
pub(super) fn differences(reader: &Model, writer: &Model, policy: Policy) -> Vec<Difference> {
    let mut comparison = Comparison {
        reader,
        writer,
        policy,
        memo: HashMap::new(),
        in_progress: HashSet::new(),
        branches: HashMap::new(),
        known_incompatible: HashMap::new(),
        has_assumed: false,
        steps: 0,
        depth: 0,
        stack_rule_bytes: 0,
        memo_bytes: 0,
        is_too_large: false,
    };
    let (old, new) = (NodeRef { in_reader: false, id: writer.root }, NodeRef { in_reader: true, id: reader.root });
    loop {
        let found = comparison.findings_for(old, new);
        if comparison.is_too_large {
            return vec![Finding { kind: IncompatibilityKind::TooLarge, path: String::new() }.difference()];
        }
        let memo = std::mem::take(&mut comparison.memo);
        let incompatible: HashMap<_, _> = memo.into_iter().filter(|(_, found)| !found.is_empty()).collect();
        let is_nothing_new = incompatible.keys().all(|pair| comparison.known_incompatible.contains_key(pair));
        if !comparison.has_assumed || is_nothing_new {
            return found.iter().map(Finding::difference).collect();
        }
        // Add to the earlier passes' results instead of replacing them: not every pass visits every pair, and an
        // incompatible pair stays incompatible.
        comparison.known_incompatible.extend(incompatible);
        comparison.memo_bytes = comparison.known_incompatible.len() * MEMO_ENTRY_BYTES;
        comparison.has_assumed = false;
    }
}

impl<'a> Comparison<'a> {
    fn node(&self, node_ref: NodeRef) -> &'a Node {
        let model = if node_ref.in_reader { self.reader } else { self.writer };
        model.node(node_ref.id)
    }

    fn rule_bytes(&self, node_ref: NodeRef) -> usize {
        if node_ref.in_reader { self.reader } else { self.writer }.rule_bytes(node_ref.id)
    }

    /// Resolves a reference. Like Confluent's library, follows only one level.
    fn resolve_reference(&self, node_ref: NodeRef) -> NodeRef {
        match &self.node(node_ref).rule {
            Rule::Reference(reference) => NodeRef { id: reference.target, ..node_ref },
            _ => node_ref,
        }
    }

    /// Compares two schemas, either of which may be absent, and records the findings.
    fn compare(&mut self, old: Option<NodeRef>, new: Option<NodeRef>, findings: &mut FindingSink<'_>) {
        match (old, new) {
            (Some(old), Some(new)) => {
                let found = self.findings_for(old, new);
                findings.extend(&found);
            }
            (None, Some(_)) => findings.report(IncompatibilityKind::SchemaAdded),
            (_, None) => {}
        }
    }

    /// Whether the new schema accepts everything that the old one does.
    fn is_compatible(&mut self, old: NodeRef, new: NodeRef) -> bool {
        self.findings_for(old, new).is_empty()
    }

    fn findings_for(&mut self, old: NodeRef, new: NodeRef) -> Rc<[Finding]> {
        let pair = (self.resolve_reference(old), self.resolve_reference(new));
        let nothing = || Rc::from([]);
        if let Some(found) = self.memo.get(&pair) {
            return Rc::clone(found);
        }
        let (old, new) = (self.node(pair.0), self.node(pair.1));
        // If the two schemas are of different kinds, their constraints are not examined and cost no extra steps.
        let is_same_kind = discriminant(&old.rule) == discriminant(&new.rule);
        let rule_bytes = if is_same_kind { self.rule_bytes(pair.0) + self.rule_bytes(pair.1) } else { 0 };
        let steps_before = self.steps;
        self.steps += 1 + rule_bytes / RULE_BYTES_PER_STEP;
        self.is_too_large |= self.steps > STEPS_MAX || self.depth > DEPTH_MAX;
        self.is_too_large |= self.stack_rule_bytes > STACK_RULES_MAX_BYTES || self.memo_bytes > MEMO_MAX_BYTES;
        if self.is_too_large {
            return nothing();
        }
        let has_subschemas = has_subschemas(&old.rule) || has_subschemas(&new.rule);
        if has_subschemas && !self.in_progress.insert(pair) {
            return self.known_incompatible.get(&pair).map(Rc::clone).unwrap_or_else(|| {
                self.has_assumed = true;
                nothing()
            });
        }
        self.depth += 1;
        self.stack_rule_bytes += rule_bytes;
        let mut list = FindingList::at_depth(self.depth);
        self.compare_rules(pair, &mut FindingSink::new(&mut list, self.policy));
        self.stack_rule_bytes -= rule_bytes;
        self.depth -= 1;
        let found: Rc<[Finding]> = list.items.into();
        if has_subschemas {
            self.in_progress.remove(&pair);
        }
        let is_cheap = self.steps - steps_before <= CHEAP_STEPS && !self.has_assumed;
        if (has_subschemas || rule_bytes > RULE_BYTES_PER_STEP) && !(is_cheap && self.memo_bytes > MEMO_SELECTIVE_BYTES)
        {
            self.memo_bytes += MEMO_ENTRY_BYTES + list.bytes;
            self.memo.insert(pair, Rc::clone(&found));
        }
        found
    }

    fn compare_rules(&mut self, pair: Pair, findings: &mut FindingSink<'_>) {
        let (old, new) = (self.node(pair.0), self.node(pair.1));
        if self.is_compatible_via_branch(pair, old, new) {
            return;
        }
        if discriminant(&old.rule) != discriminant(&new.rule) {
            let is_harmless = matches!(old.rule, Rule::False) || accepts_everything(new);
            if !(is_harmless || is_connect_bytes(old) && is_connect_bytes(new)) {
                findings.report(IncompatibilityKind::TypeChanged);
            }
            return;
        }
        let (old_side, new_side) = (pair.0.in_reader, pair.1.in_reader);
        match (&old.rule, &new.rule) {
            (Rule::String(old), Rule::String(new)) => leaf::compare_strings(old, new, findings),
            (Rule::Number(old), Rule::Number(new)) => leaf::compare_numbers(old, new, findings),
            (Rule::Const(old), Rule::Const(new)) => leaf::compare_constants(old, new, findings),
            (Rule::Enum(old), Rule::Enum(new)) => leaf::compare_enums(old, new, findings),
            (Rule::Combined(old), Rule::Combined(new)) => {
                self.compare_combined(pair, old, new, findings);
            }
            (Rule::Not(old), Rule::Not(new)) => {
                let (old, new) = (NodeRef { in_reader: old_side, id: *old }, NodeRef { in_reader: new_side, id: *new });
                if !self.is_compatible(new, old) {
                    findings.report_at("not", IncompatibilityKind::NotTypeExtended);
                }
            }
            (Rule::Object(old), Rule::Object(new)) => {
                self.compare_objects(pair, SidedRule::new(old, old_side), SidedRule::new(new, new_side), findings);
            }
            (Rule::Array(old), Rule::Array(new)) => {
                self.compare_arrays(pair, SidedRule::new(old, old_side), SidedRule::new(new, new_side), findings);
            }
            _ => {}
        }
    }

    /// Handles the case that exactly one of the two schemas is an `allOf`, `anyOf` or `oneOf`. Returns true if one of
    /// its branches is compatible with the other schema, and that is enough for its keyword.
    fn is_compatible_via_branch(&mut self, pair: Pair, old: &Node, new: &Node) -> bool {
        match (&old.rule, &new.rule) {
            (Rule::Combined(_), Rule::Combined(_)) => false,
            (_, Rule::Combined(combined)) => {
                let side = SidedRule::new(combined, pair.1.in_reader);
                let one_branch_suffices = combined.schemas.len() == 1 || combined.criterion != Criterion::All;
                one_branch_suffices
                    && combined.schemas.iter().any(|branch| self.is_compatible(pair.0, side.node_ref(*branch)))
            }
            (Rule::Combined(combined), _) => {
                let side = SidedRule::new(combined, pair.0.in_reader);
                let one_branch_suffices = combined.schemas.len() == 1 || combined.criterion == Criterion::All;
                one_branch_suffices
                    && combined.schemas.iter().any(|branch| self.is_compatible(side.node_ref(*branch), pair.1))
            }
            _ => false,
        }
    }
}

/// A schema's constraint, and whether it belongs to the reader's or the writer's schema.
struct SidedRule<'a, T> {
    rule: &'a T,
    in_reader: bool,
}

impl<'a, T> SidedRule<'a, T> {
    fn new(rule: &'a T, in_reader: bool) -> SidedRule<'a, T> {
        SidedRule { rule, in_reader }
    }

    fn node_ref(&self, id: NodeId) -> NodeRef {
        NodeRef { in_reader: self.in_reader, id }
    }
}

fn has_subschemas(rule: &Rule) -> bool {
    matches!(rule, Rule::Object(_) | Rule::Array(_) | Rule::Combined(_) | Rule::Not(_))
}

/// Whether a schema accepts everything. Does not follow references.
fn accepts_everything(node: &Node) -> bool {
    matches!(node.rule, Rule::True | Rule::Empty)
}

/// Whether a schema is marked as Kafka Connect's `bytes` type. Connect has encoded decimals both as numbers and as
/// strings, and marks both as `bytes`, so a type change between two such schemas is not reported.
fn is_connect_bytes(node: &Node) -> bool {
    matches!(node.unprocessed("connect.type"), Some(UnprocessedKeyword::Value(Value::String(name))) if name == "bytes")
}
