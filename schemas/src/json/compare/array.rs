//! Compares array schemas. Like objects, tuples have a content model that may allow additional items.

use super::findings::Findings;
use super::kinds::Kind;
use super::limits::{compare_least, compare_most};
use super::{At, Comparison, Pair, Side, is_empty};
use crate::document::Value;
use crate::json::model::{ArrayRule, Kept, Node, Rule};

impl Comparison<'_> {
    pub(super) fn compare_arrays(
        &mut self,
        pair: Pair,
        old: Side<'_, ArrayRule>,
        new: Side<'_, ArrayRule>,
        findings: &mut Findings<'_>,
    ) {
        let unevaluated = |at: At| self.node(at).kept_schema("unevaluatedItems").map(|id| At { id, ..at });
        let unevaluated = (unevaluated(pair.0), unevaluated(pair.1));
        let all = |side: &Side<'_, ArrayRule>| side.rule.all.map(|id| side.at(id));
        self.compare(all(&old), all(&new), &mut findings.below("items"));
        self.compare_first(&old, &new, unevaluated, findings);
        self.compare_further(&old, &new, &mut findings.below("additionalItems"));
        let kinds = (Kind::UnevaluatedItemsRemoved, Kind::UnevaluatedItemsNarrowed);
        self.compare_unevaluated(unevaluated, kinds, &mut findings.below("unevaluatedItems"));
        let names = ("maxItems", Kind::MaxItemsAdded, Kind::MaxItemsDecreased);
        compare_most(old.rule.max_items, new.rule.max_items, names, findings);
        let names = ("minItems", Kind::MinItemsAdded, Kind::MinItemsIncreased);
        compare_least(old.rule.min_items, new.rule.min_items, names, findings);
        if !old.rule.has_unique_items && new.rule.has_unique_items {
            findings.note_at("uniqueItems", Kind::UniqueItemsAdded);
        }
        let (old, new) = (self.node(pair.0), self.node(pair.1));
        let names = ("maxContains", Kind::MaxContainsAdded, Kind::MaxContainsDecreased);
        compare_most(kept_number(old, names.0), kept_number(new, names.0), names, findings);
        let names = ("minContains", Kind::MinContainsAdded, Kind::MinContainsIncreased);
        compare_least(kept_number(old, names.0), kept_number(new, names.0), names, findings);
    }

    /// Compares the positional (tuple) item schemas.
    fn compare_first(
        &mut self,
        old: &Side<'_, ArrayRule>,
        new: &Side<'_, ArrayRule>,
        (old_unevaluated, new_unevaluated): (Option<At>, Option<At>),
        findings: &mut Findings<'_>,
    ) {
        let first =
            |side: &Side<'_, ArrayRule>| side.rule.first.iter().flatten().map(|id| side.at(*id)).collect::<Vec<_>>();
        let (old_items, new_items) = (first(old), first(new));
        for at in 0..old_items.len().max(new_items.len()) {
            let mut findings = findings.below(&format!("items/{at}"));
            match (old_items.get(at).copied(), new_items.get(at).copied()) {
                (Some(item), None) => match self.further(new, new_unevaluated) {
                    Further::Anything => {}
                    Further::Schema(further) => {
                        let found = self.found(item, further);
                        findings.extend(&found);
                        if !found.is_empty() {
                            findings.note(Kind::ItemRemovedNotCovered);
                        }
                    }
                    Further::Nothing if matches!(self.node(item).rule, Rule::False) => {}
                    Further::Nothing => findings.note(Kind::ItemRemovedFromClosed),
                },
                (None, Some(item)) => match self.further(old, old_unevaluated) {
                    Further::Anything if !is_empty(self.node(item)) => findings.note(Kind::ItemAddedToOpen),
                    Further::Anything | Further::Nothing => {}
                    Further::Schema(further) => {
                        let found = self.found(further, item);
                        findings.extend(&found);
                        if !found.is_empty() {
                            findings.note(Kind::ItemAddedNotCovered);
                        }
                    }
                },
                (old_item, new_item) => self.compare(old_item, new_item, &mut findings),
            }
        }
    }

    /// Returns the content model for items after the positional ones.
    fn further(&self, side: &Side<'_, ArrayRule>, unevaluated: Option<At>) -> Further {
        match (side.rule.additional, unevaluated) {
            (Some(schema), _) => Further::Schema(side.at(schema)),
            (None, _) if !side.rule.allows_additional => Further::Nothing,
            (None, Some(schema)) if matches!(self.node(schema).rule, Rule::False) => Further::Nothing,
            (None, Some(schema)) if !is_empty(self.node(schema)) => Further::Schema(schema),
            _ => Further::Anything,
        }
    }

    fn compare_further(&mut self, old: &Side<'_, ArrayRule>, new: &Side<'_, ArrayRule>, findings: &mut Findings<'_>) {
        if old.rule.allows_additional != new.rule.allows_additional {
            if old.rule.allows_additional {
                findings.note(Kind::AdditionalItemsRemoved);
            }
            return;
        }
        match (old.rule.additional, new.rule.additional) {
            (None, Some(_)) => findings.note(Kind::AdditionalItemsNarrowed),
            (Some(old_schema), Some(new_schema)) => {
                self.compare(Some(old.at(old_schema)), Some(new.at(new_schema)), findings);
            }
            _ => {}
        }
    }
}

enum Further {
    Anything,
    Schema(At),
    Nothing,
}

/// Reads `minContains` or `maxContains`, which Confluent's library keeps as unprocessed keywords.
fn kept_number(node: &Node, keyword: &str) -> Option<i32> {
    let Some(Kept::Value(Value::Number(digits))) = node.kept(keyword) else { return None };
    digits.parse::<f64>().ok().map(|number| number as i32)
}
