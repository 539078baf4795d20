//! Compares object schemas. An open content model allows any unlisted property, a closed one allows none, and a
//! partially open one restricts their names or values.

use std::collections::HashSet;

use super::findings::FindingSink;
use super::incompatibility_kinds::IncompatibilityKind;
use super::leaf::{compare_lower_limit, compare_upper_limit};
use super::{Comparison, NodeRef, Pair, STEPS_MAX, SidedRule, accepts_everything};
use crate::java_hashmap_order;
use crate::json::model::{ObjectRule, Rule};

/// The two object schemas being compared.
struct ObjectPair<'a> {
    old: SidedRule<'a, ObjectRule>,
    new: SidedRule<'a, ObjectRule>,
    old_unevaluated: Option<NodeRef>,
    new_unevaluated: Option<NodeRef>,
}

impl Comparison<'_> {
    pub(super) fn compare_objects(
        &mut self,
        pair: Pair,
        old: SidedRule<'_, ObjectRule>,
        new: SidedRule<'_, ObjectRule>,
        findings: &mut FindingSink<'_>,
    ) {
        let unevaluated = |node_ref: NodeRef| {
            self.node(node_ref).unprocessed_schema("unevaluatedProperties").map(|id| NodeRef { id, ..node_ref })
        };
        let (old_unevaluated, new_unevaluated) = (unevaluated(pair.0), unevaluated(pair.1));
        let objects = ObjectPair { old, new, old_unevaluated, new_unevaluated };
        self.compare_required(&objects, &mut findings.child("required"));
        self.compare_properties(&objects, &mut findings.child("properties"));
        self.compare_dependencies(&objects, &mut findings.child("dependencies"));
        self.compare_additional(&objects, &mut findings.child("additionalProperties"));
        let (removed, narrowed) =
            (IncompatibilityKind::UnevaluatedPropertiesRemoved, IncompatibilityKind::UnevaluatedPropertiesNarrowed);
        self.compare_unevaluated(
            old_unevaluated,
            new_unevaluated,
            removed,
            narrowed,
            &mut findings.child("unevaluatedProperties"),
        );
        let (old, new) = (objects.old.rule, objects.new.rule);
        let (added, decreased) = (IncompatibilityKind::MaxPropertiesAdded, IncompatibilityKind::MaxPropertiesDecreased);
        compare_upper_limit(old.max_properties, new.max_properties, "maxProperties", added, decreased, findings);
        let (added, increased) = (IncompatibilityKind::MinPropertiesAdded, IncompatibilityKind::MinPropertiesIncreased);
        compare_lower_limit(old.min_properties, new.min_properties, "minProperties", added, increased, findings);
    }

    fn compare_properties(&mut self, objects: &ObjectPair<'_>, findings: &mut FindingSink<'_>) {
        let (old, new) = (&objects.old, &objects.new);
        self.steps += (old.rule.properties.len() + new.rule.properties.len()) / 8;
        let required: HashSet<&str> = new.rule.required.iter().map(String::as_str).collect();
        let old_names = java_hashmap_order::map_order(old.rule.properties.names());
        let new_names = java_hashmap_order::map_order(new.rule.properties.names());
        for name in java_hashmap_order::set_union_order(&old_names, &new_names) {
            let old_schema = old.rule.properties.get(name).map(|id| old.node_ref(*id));
            let new_schema = new.rule.properties.get(name).map(|id| new.node_ref(*id));
            let mut findings = findings.child(name);
            match (old_schema, new_schema) {
                (Some(old_schema), None) => self.compare_removed(objects, name, old_schema, &mut findings),
                (None, Some(new_schema)) => {
                    self.compare_added(objects, name, new_schema, required.contains(name), &mut findings);
                }
                (old_schema, new_schema) => self.compare(old_schema, new_schema, &mut findings),
            }
        }
    }

    fn compare_removed(
        &mut self,
        objects: &ObjectPair<'_>,
        name: &str,
        schema: NodeRef,
        findings: &mut FindingSink<'_>,
    ) {
        let new = &objects.new;
        if self.is_open(new.rule, objects.new_unevaluated) {
            return;
        }
        match self.covering_schema(new, objects.new_unevaluated, name) {
            Some(covering_schema) => {
                let found = self.findings_for(schema, covering_schema);
                findings.extend(&found);
                if !found.is_empty() {
                    findings.report(IncompatibilityKind::PropertyRemovedNotCovered);
                }
            }
            None if matches!(self.node(schema).rule, Rule::False) => {}
            None => findings.report(IncompatibilityKind::PropertyRemovedFromClosed),
        }
    }

    fn compare_added(
        &mut self,
        objects: &ObjectPair<'_>,
        name: &str,
        schema: NodeRef,
        is_required: bool,
        findings: &mut FindingSink<'_>,
    ) {
        let old = &objects.old;
        let has_default = self.node(schema).has_default();
        if self.is_open(old.rule, objects.old_unevaluated) {
            if !accepts_everything(self.node(schema)) {
                findings.report(match (is_required, has_default) {
                    (true, true) => IncompatibilityKind::RequiredPropertyWithDefaultAddedToOpen,
                    (true, false) => IncompatibilityKind::RequiredPropertyAddedToOpen,
                    (false, _) => IncompatibilityKind::OptionalPropertyAddedToOpen,
                });
            }
            return;
        }
        if let Some(covering_schema) = self.covering_schema(old, objects.old_unevaluated, name) {
            let found = self.findings_for(covering_schema, schema);
            findings.extend(&found);
            if !found.is_empty() {
                findings.report(IncompatibilityKind::PropertyAddedNotCovered);
            }
        }
        if is_required && !has_default {
            findings.report(IncompatibilityKind::RequiredPropertyAddedToUnopen);
        }
    }

    /// Whether properties that `properties` does not list may have any value.
    fn is_open(&self, rule: &ObjectRule, unevaluated: Option<NodeRef>) -> bool {
        rule.allows_additional
            && rule.additional.is_none()
            && rule.patterns.is_empty()
            && unevaluated.is_none_or(|schema| accepts_everything(self.node(schema)))
    }

    /// Returns the schema that constrains the property `name`, which `properties` does not list: a matching entry of
    /// `patternProperties`, or else `additionalProperties`, or else `unevaluatedProperties`.
    fn covering_schema(
        &mut self,
        side: &SidedRule<'_, ObjectRule>,
        unevaluated: Option<NodeRef>,
        name: &str,
    ) -> Option<NodeRef> {
        let rule = side.rule;
        let pattern = rule.patterns.iter().find(|(pattern, _)| {
            self.is_too_large |= self.steps > STEPS_MAX;
            if self.is_too_large {
                return false;
            }
            let search = pattern.search(name);
            self.steps += search.cost_us.min(STEPS_MAX);
            self.is_too_large |= self.steps > STEPS_MAX;
            !self.is_too_large && search.is_match() == Some(true)
        });
        if let Some(schema) = pattern.map(|(_, schema)| *schema).or(rule.additional) {
            return Some(side.node_ref(schema));
        }
        let is_schema = |schema: &NodeRef| {
            !matches!(self.node(*schema).rule, Rule::False) && !accepts_everything(self.node(*schema))
        };
        unevaluated.filter(|_| rule.allows_additional).filter(is_schema)
    }

    fn compare_dependencies(&mut self, objects: &ObjectPair<'_>, findings: &mut FindingSink<'_>) {
        let (old, new) = (objects.old.rule, objects.new.rule);
        let names = (
            java_hashmap_order::map_order(old.dependencies.names()),
            java_hashmap_order::map_order(new.dependencies.names()),
        );
        for name in java_hashmap_order::set_union_order(&names.0, &names.1) {
            let set = |needed: &'_ Vec<String>| needed.iter().cloned().collect::<HashSet<_>>();
            let kind = match (old.dependencies.get(name).map(set), new.dependencies.get(name).map(set)) {
                (_, None) => continue,
                (None, Some(_)) => IncompatibilityKind::DependencyArrayAdded,
                (Some(old), Some(new)) if old.is_superset(&new) => continue,
                (Some(old), Some(new)) if new.is_superset(&old) => IncompatibilityKind::DependencyArrayExtended,
                _ => IncompatibilityKind::DependencyArrayChanged,
            };
            findings.report_at(name, kind);
        }
        let (old, new) = (&objects.old, &objects.new);
        let old_names = java_hashmap_order::map_order(old.rule.schema_dependencies.names());
        let new_names = java_hashmap_order::map_order(new.rule.schema_dependencies.names());
        for name in java_hashmap_order::set_union_order(&old_names, &new_names) {
            let old_schema = old.rule.schema_dependencies.get(name).map(|id| old.node_ref(*id));
            let new_schema = new.rule.schema_dependencies.get(name).map(|id| new.node_ref(*id));
            match (old_schema, new_schema) {
                (None, Some(_)) => findings.report_at(name, IncompatibilityKind::DependencySchemaAdded),
                (old_schema, new_schema) => self.compare(old_schema, new_schema, &mut findings.child(name)),
            }
        }
    }

    fn compare_additional(&mut self, objects: &ObjectPair<'_>, findings: &mut FindingSink<'_>) {
        let (old, new) = (&objects.old, &objects.new);
        if old.rule.allows_additional != new.rule.allows_additional {
            if old.rule.allows_additional {
                findings.report(IncompatibilityKind::AdditionalPropertiesRemoved);
            }
            return;
        }
        match (old.rule.additional, new.rule.additional) {
            (None, Some(_)) => findings.report(IncompatibilityKind::AdditionalPropertiesNarrowed),
            (Some(old_schema), Some(new_schema)) => {
                self.compare(Some(old.node_ref(old_schema)), Some(new.node_ref(new_schema)), findings);
            }
            _ => {}
        }
    }

    /// Compares `unevaluatedProperties` or `unevaluatedItems`.
    pub(super) fn compare_unevaluated(
        &mut self,
        old: Option<NodeRef>,
        new: Option<NodeRef>,
        removed: IncompatibilityKind,
        narrowed: IncompatibilityKind,
        findings: &mut FindingSink<'_>,
    ) {
        let Some(new) = new else { return };
        let is_false = |node_ref: NodeRef| matches!(self.node(node_ref).rule, Rule::False);
        match old {
            None => findings.report(if is_false(new) { removed } else { narrowed }),
            Some(old) if is_false(old) && !is_false(new) => {}
            Some(old) if !is_false(old) && is_false(new) => findings.report(removed),
            Some(old) if accepts_everything(self.node(old)) && !accepts_everything(self.node(new)) => {
                findings.report(narrowed)
            }
            Some(old) if !accepts_everything(self.node(old)) && accepts_everything(self.node(new)) => {}
            Some(old) => self.compare(Some(old), Some(new), findings),
        }
    }

    /// Reports existing properties that became required and have no default.
    fn compare_required(&self, objects: &ObjectPair<'_>, findings: &mut FindingSink<'_>) {
        let (old, new) = (objects.old.rule, objects.new.rule);
        let set = |rule: &ObjectRule| rule.required.iter().cloned().collect::<HashSet<_>>();
        let (was_required, is_required) = (set(old), set(new));
        for name in java_hashmap_order::map_order(old.properties.names()) {
            let Some(schema) = new.properties.get(name) else { continue };
            let is_new = is_required.contains(name) && !was_required.contains(name);
            if is_new && !self.node(objects.new.node_ref(*schema)).has_default() {
                findings.report_at(name, IncompatibilityKind::RequiredAttributeAdded);
            }
        }
    }
}
