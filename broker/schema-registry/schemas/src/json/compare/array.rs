//! Compares array schemas. Like an object, a tuple has a content model: a rule that says which additional items it
//! allows.

use super::findings::FindingSink;
use super::incompatibility_kinds::IncompatibilityKind;
use super::leaf::{compare_lower_limit, compare_upper_limit};
use super::{Comparison, NodeRef, Pair, SidedRule, accepts_everything};
use crate::json::model::{ArrayRule, Node, Rule, UnprocessedKeyword};
use crate::json_parser::Value;

impl Comparison<'_> {
    pub(super) fn compare_arrays(
        &mut self,
        pair: Pair,
        old: SidedRule<'_, ArrayRule>,
        new: SidedRule<'_, ArrayRule>,
        findings: &mut FindingSink<'_>,
    ) {
        let unevaluated = |node_ref: NodeRef| {
            self.node(node_ref).unprocessed_schema("unevaluatedItems").map(|id| NodeRef { id, ..node_ref })
        };
        let (old_unevaluated, new_unevaluated) = (unevaluated(pair.0), unevaluated(pair.1));
        let items = |side: &SidedRule<'_, ArrayRule>| side.rule.items.map(|id| side.node_ref(id));
        self.compare(items(&old), items(&new), &mut findings.child("items"));
        self.compare_tuple_items(&old, &new, old_unevaluated, new_unevaluated, findings);
        self.compare_additional_items(&old, &new, &mut findings.child("additionalItems"));
        let (removed, narrowed) =
            (IncompatibilityKind::UnevaluatedItemsRemoved, IncompatibilityKind::UnevaluatedItemsNarrowed);
        self.compare_unevaluated(
            old_unevaluated,
            new_unevaluated,
            removed,
            narrowed,
            &mut findings.child("unevaluatedItems"),
        );
        let (added, decreased) = (IncompatibilityKind::MaxItemsAdded, IncompatibilityKind::MaxItemsDecreased);
        compare_upper_limit(old.rule.max_items, new.rule.max_items, "maxItems", added, decreased, findings);
        let (added, increased) = (IncompatibilityKind::MinItemsAdded, IncompatibilityKind::MinItemsIncreased);
        compare_lower_limit(old.rule.min_items, new.rule.min_items, "minItems", added, increased, findings);
        if !old.rule.has_unique_items && new.rule.has_unique_items {
            findings.report_at("uniqueItems", IncompatibilityKind::UniqueItemsAdded);
        }
        let (old, new) = (self.node(pair.0), self.node(pair.1));
        let (added, decreased) = (IncompatibilityKind::MaxContainsAdded, IncompatibilityKind::MaxContainsDecreased);
        compare_upper_limit(
            unprocessed_number(old, "maxContains"),
            unprocessed_number(new, "maxContains"),
            "maxContains",
            added,
            decreased,
            findings,
        );
        let (added, increased) = (IncompatibilityKind::MinContainsAdded, IncompatibilityKind::MinContainsIncreased);
        compare_lower_limit(
            unprocessed_number(old, "minContains"),
            unprocessed_number(new, "minContains"),
            "minContains",
            added,
            increased,
            findings,
        );
    }

    /// Compares the positional (tuple) item schemas.
    fn compare_tuple_items(
        &mut self,
        old: &SidedRule<'_, ArrayRule>,
        new: &SidedRule<'_, ArrayRule>,
        old_unevaluated: Option<NodeRef>,
        new_unevaluated: Option<NodeRef>,
        findings: &mut FindingSink<'_>,
    ) {
        let prefix_items = |side: &SidedRule<'_, ArrayRule>| {
            side.rule.prefix_items.iter().flatten().map(|id| side.node_ref(*id)).collect::<Vec<_>>()
        };
        let (old_items, new_items) = (prefix_items(old), prefix_items(new));
        for at in 0..old_items.len().max(new_items.len()) {
            let mut findings = findings.child(&format!("items/{at}"));
            match (old_items.get(at).copied(), new_items.get(at).copied()) {
                (Some(item), None) => match self.additional_items(new, new_unevaluated) {
                    AdditionalItems::Anything => {}
                    AdditionalItems::Schema(additional) => {
                        let found = self.findings_for(item, additional);
                        findings.extend(&found);
                        if !found.is_empty() {
                            findings.report(IncompatibilityKind::ItemRemovedNotCovered);
                        }
                    }
                    AdditionalItems::Nothing if matches!(self.node(item).rule, Rule::False) => {}
                    AdditionalItems::Nothing => findings.report(IncompatibilityKind::ItemRemovedFromClosed),
                },
                (None, Some(item)) => match self.additional_items(old, old_unevaluated) {
                    AdditionalItems::Anything if !accepts_everything(self.node(item)) => {
                        findings.report(IncompatibilityKind::ItemAddedToOpen)
                    }
                    AdditionalItems::Anything | AdditionalItems::Nothing => {}
                    AdditionalItems::Schema(additional) => {
                        let found = self.findings_for(additional, item);
                        findings.extend(&found);
                        if !found.is_empty() {
                            findings.report(IncompatibilityKind::ItemAddedNotCovered);
                        }
                    }
                },
                (old_item, new_item) => self.compare(old_item, new_item, &mut findings),
            }
        }
    }

    /// Returns the content model for items after the positional ones.
    fn additional_items(&self, side: &SidedRule<'_, ArrayRule>, unevaluated: Option<NodeRef>) -> AdditionalItems {
        match (side.rule.additional, unevaluated) {
            (Some(schema), _) => AdditionalItems::Schema(side.node_ref(schema)),
            (None, _) if !side.rule.allows_additional => AdditionalItems::Nothing,
            (None, Some(schema)) if matches!(self.node(schema).rule, Rule::False) => AdditionalItems::Nothing,
            (None, Some(schema)) if !accepts_everything(self.node(schema)) => AdditionalItems::Schema(schema),
            _ => AdditionalItems::Anything,
        }
    }

    fn compare_additional_items(
        &mut self,
        old: &SidedRule<'_, ArrayRule>,
        new: &SidedRule<'_, ArrayRule>,
        findings: &mut FindingSink<'_>,
    ) {
        if old.rule.allows_additional != new.rule.allows_additional {
            if old.rule.allows_additional {
                findings.report(IncompatibilityKind::AdditionalItemsRemoved);
            }
            return;
        }
        match (old.rule.additional, new.rule.additional) {
            (None, Some(_)) => findings.report(IncompatibilityKind::AdditionalItemsNarrowed),
            (Some(old_schema), Some(new_schema)) => {
                self.compare(Some(old.node_ref(old_schema)), Some(new.node_ref(new_schema)), findings);
            }
            _ => {}
        }
    }
}

enum AdditionalItems {
    Anything,
    Schema(NodeRef),
    Nothing,
}

/// Reads `minContains` or `maxContains` from the node's unprocessed keywords, which are those that Confluent's library
/// stores without interpreting them.
fn unprocessed_number(node: &Node, keyword: &str) -> Option<i32> {
    let Some(UnprocessedKeyword::Value(Value::Number(digits))) = node.unprocessed(keyword) else { return None };
    digits.parse::<f64>().ok().map(|number| number as i32)
}
