//! Checks whether a reader's JSON Schema accepts everything that a writer's does, with Confluent's rules and messages.
//!
//! Compatible changes are not reported. Results are memoized per pair of schemas. In recursive schemas, a pair that
//! depends on itself is assumed compatible, and the comparison is repeated with the incompatibilities found until no
//! new ones appear.

mod array;
mod combined;
mod findings;
mod kinds;
mod limits;
mod object;

use std::collections::{HashMap, HashSet};
use std::mem::discriminant;
use std::rc::Rc;

use super::model::{Criterion, Kept, Model, Node, NodeId, Rule};
use crate::Difference;
use crate::document::Value;
use combined::Branch;
use findings::{Findings, Found, FoundList};
use kinds::Kind;
pub(super) use kinds::Policy;

/// The step limit. A step takes one to a few microseconds; each pair of schemas costs one, and large objects cost
/// more. Comparing two lists of 500 branches pairwise reaches the limit.
const STEPS_MAX: usize = 250_000;
/// The maximum depth of nested schemas, including references. Bounds stack use.
const DEPTH_MAX: usize = 200;
/// Comparing rules of this size counts as one more step.
const RULE_BYTES_PER_STEP: usize = 2048;
/// Limits the total size of the rules on the stack, because the comparison holds lists of their property names.
const OPEN_MAX_BYTES: usize = 12 << 20;
/// Above this size the memo takes only results that were expensive or that may depend on an assumption.
const MEMO_SELECTIVE_BYTES: usize = 1 << 20;
const MEMO_MAX_BYTES: usize = 6 << 20;
/// The size of a memo entry, excluding its findings.
const MEMO_ENTRY_BYTES: usize = 96;
/// A result that took no more steps than this is cheap to compute again.
const CHEAP_STEPS: usize = 16;

/// A node in the reader's or the writer's model. The side is explicit because the two swap roles below `not`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct At {
    is_of_reader: bool,
    id: NodeId,
}

/// The old and the new schema.
type Pair = (At, At);

struct Comparison<'a> {
    reader: &'a Model,
    writer: &'a Model,
    policy: Policy,
    /// Memoized findings, with paths relative to the pair.
    done: HashMap<Pair, Rc<[Found]>>,
    begun: HashSet<Pair>,
    /// The deduplicated branches of each combination.
    branches: HashMap<At, Rc<[Branch]>>,
    /// The pairs found incompatible in earlier passes.
    known: HashMap<Pair, Rc<[Found]>>,
    /// Whether this pass assumed a self-dependent pair to be compatible.
    has_assumed: bool,
    steps: usize,
    depth: usize,
    open_bytes: usize,
    memo_bytes: usize,
    is_too_large: bool,
}

/// Returns the reasons why the reader's schema does not accept everything that the writer's does.
pub(super) fn differences(reader: &Model, writer: &Model, policy: Policy) -> Vec<Difference> {
    let mut comparison = Comparison {
        reader,
        writer,
        policy,
        done: HashMap::new(),
        begun: HashSet::new(),
        branches: HashMap::new(),
        known: HashMap::new(),
        has_assumed: false,
        steps: 0,
        depth: 0,
        open_bytes: 0,
        memo_bytes: 0,
        is_too_large: false,
    };
    let (old, new) = (At { is_of_reader: false, id: writer.root }, At { is_of_reader: true, id: reader.root });
    loop {
        let found = comparison.found(old, new);
        if comparison.is_too_large {
            return vec![Found { kind: Kind::TooLarge, path: String::new() }.difference()];
        }
        let done = std::mem::take(&mut comparison.done);
        let misfits: HashMap<_, _> = done.into_iter().filter(|(_, found)| !found.is_empty()).collect();
        let is_nothing_new = misfits.keys().all(|pair| comparison.known.contains_key(pair));
        if !comparison.has_assumed || is_nothing_new {
            return found.iter().map(Found::difference).collect();
        }
        // Accumulate, because not every pass visits every pair, and an incompatible pair stays incompatible.
        comparison.known.extend(misfits);
        comparison.memo_bytes = comparison.known.len() * MEMO_ENTRY_BYTES;
        comparison.has_assumed = false;
    }
}

impl<'a> Comparison<'a> {
    fn node(&self, at: At) -> &'a Node {
        let model = if at.is_of_reader { self.reader } else { self.writer };
        model.node(at.id)
    }

    fn rule_bytes(&self, at: At) -> usize {
        if at.is_of_reader { self.reader } else { self.writer }.rule_bytes(at.id)
    }

    /// Resolves a reference. Like Confluent's library, follows only one level.
    fn followed(&self, at: At) -> At {
        match &self.node(at).rule {
            Rule::Reference(reference) => At { id: reference.target, ..at },
            _ => at,
        }
    }

    /// Compares two schemas, either of which may be absent, and records the findings.
    fn compare(&mut self, old: Option<At>, new: Option<At>, findings: &mut Findings<'_>) {
        match (old, new) {
            (Some(old), Some(new)) => {
                let found = self.found(old, new);
                findings.extend(&found);
            }
            (None, Some(_)) => findings.note(Kind::SchemaAdded),
            (_, None) => {}
        }
    }

    /// Whether the new schema accepts everything that the old one does.
    fn fits(&mut self, old: At, new: At) -> bool {
        self.found(old, new).is_empty()
    }

    fn found(&mut self, old: At, new: At) -> Rc<[Found]> {
        let pair = (self.followed(old), self.followed(new));
        let nothing = || Rc::from([]);
        if let Some(found) = self.done.get(&pair) {
            return Rc::clone(found);
        }
        let (old, new) = (self.node(pair.0), self.node(pair.1));
        // Rules of different kinds are not examined, so they cost no extra steps.
        let is_same_kind = discriminant(&old.rule) == discriminant(&new.rule);
        let rule_bytes = if is_same_kind { self.rule_bytes(pair.0) + self.rule_bytes(pair.1) } else { 0 };
        let steps_before = self.steps;
        self.steps += 1 + rule_bytes / RULE_BYTES_PER_STEP;
        self.is_too_large |= self.steps > STEPS_MAX || self.depth > DEPTH_MAX;
        self.is_too_large |= self.open_bytes > OPEN_MAX_BYTES || self.memo_bytes > MEMO_MAX_BYTES;
        if self.is_too_large {
            return nothing();
        }
        let has_schemas = has_schemas(&old.rule) || has_schemas(&new.rule);
        if has_schemas && !self.begun.insert(pair) {
            return self.known.get(&pair).map(Rc::clone).unwrap_or_else(|| {
                self.has_assumed = true;
                nothing()
            });
        }
        self.depth += 1;
        self.open_bytes += rule_bytes;
        let mut list = FoundList::at_depth(self.depth);
        self.compare_rules(pair, &mut Findings::new(&mut list, self.policy));
        self.open_bytes -= rule_bytes;
        self.depth -= 1;
        let found: Rc<[Found]> = list.found.into();
        if has_schemas {
            self.begun.remove(&pair);
        }
        let is_cheap = self.steps - steps_before <= CHEAP_STEPS && !self.has_assumed;
        if (has_schemas || rule_bytes > RULE_BYTES_PER_STEP) && !(is_cheap && self.memo_bytes > MEMO_SELECTIVE_BYTES) {
            self.memo_bytes += MEMO_ENTRY_BYTES + list.bytes;
            self.done.insert(pair, Rc::clone(&found));
        }
        found
    }

    fn compare_rules(&mut self, pair: Pair, findings: &mut Findings<'_>) {
        let (old, new) = (self.node(pair.0), self.node(pair.1));
        if self.fits_branch(pair, old, new) {
            return;
        }
        if discriminant(&old.rule) != discriminant(&new.rule) {
            let is_harmless = matches!(old.rule, Rule::False) || is_empty(new);
            if !(is_harmless || is_connect_bytes(old) && is_connect_bytes(new)) {
                findings.note(Kind::TypeChanged);
            }
            return;
        }
        let (old_side, new_side) = (pair.0.is_of_reader, pair.1.is_of_reader);
        match (&old.rule, &new.rule) {
            (Rule::String(old), Rule::String(new)) => limits::compare_strings(old, new, findings),
            (Rule::Number(old), Rule::Number(new)) => limits::compare_numbers(old, new, findings),
            (Rule::Const(old), Rule::Const(new)) => limits::compare_constants(old, new, findings),
            (Rule::Enum(old), Rule::Enum(new)) => limits::compare_enums(old, new, findings),
            (Rule::Combined(old), Rule::Combined(new)) => {
                self.compare_combined(pair, old, new, findings);
            }
            (Rule::Not(old), Rule::Not(new)) => {
                let (old, new) = (At { is_of_reader: old_side, id: *old }, At { is_of_reader: new_side, id: *new });
                if !self.fits(new, old) {
                    findings.note_at("not", Kind::NotTypeExtended);
                }
            }
            (Rule::Object(old), Rule::Object(new)) => {
                self.compare_objects(pair, Side::new(old, old_side), Side::new(new, new_side), findings);
            }
            (Rule::Array(old), Rule::Array(new)) => {
                self.compare_arrays(pair, Side::new(old, old_side), Side::new(new, new_side), findings);
            }
            _ => {}
        }
    }

    /// Whether a plain schema and a combination are compatible because of a single branch.
    fn fits_branch(&mut self, pair: Pair, old: &Node, new: &Node) -> bool {
        match (&old.rule, &new.rule) {
            (Rule::Combined(_), Rule::Combined(_)) => false,
            (_, Rule::Combined(combined)) => {
                let side = Side::new(combined, pair.1.is_of_reader);
                let does_one_do = combined.schemas.len() == 1 || combined.criterion != Criterion::All;
                does_one_do && combined.schemas.iter().any(|branch| self.fits(pair.0, side.at(*branch)))
            }
            (Rule::Combined(combined), _) => {
                let side = Side::new(combined, pair.0.is_of_reader);
                let does_one_do = combined.schemas.len() == 1 || combined.criterion == Criterion::All;
                does_one_do && combined.schemas.iter().any(|branch| self.fits(side.at(*branch), pair.1))
            }
            _ => false,
        }
    }
}

/// A rule and the model that it belongs to.
struct Side<'a, T> {
    rule: &'a T,
    is_of_reader: bool,
}

impl<'a, T> Side<'a, T> {
    fn new(rule: &'a T, is_of_reader: bool) -> Side<'a, T> {
        Side { rule, is_of_reader }
    }

    fn at(&self, id: NodeId) -> At {
        At { is_of_reader: self.is_of_reader, id }
    }
}

fn has_schemas(rule: &Rule) -> bool {
    matches!(rule, Rule::Object(_) | Rule::Array(_) | Rule::Combined(_) | Rule::Not(_))
}

/// Whether a schema accepts everything. Does not follow references.
fn is_empty(node: &Node) -> bool {
    matches!(node.rule, Rule::True | Rule::Empty)
}

/// Kafka Connect has encoded decimals both as numbers and as strings, and marks both as `bytes`.
fn is_connect_bytes(node: &Node) -> bool {
    matches!(node.kept("connect.type"), Some(Kept::Value(Value::String(name))) if name == "bytes")
}
