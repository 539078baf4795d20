//! Compares object schemas. An open content model allows any unlisted property, a closed one allows none, and a
//! partially open one restricts their names or values.

use std::collections::HashSet;

use super::findings::Findings;
use super::kinds::Kind;
use super::limits::{compare_least, compare_most};
use super::{At, Comparison, Pair, STEPS_MAX, Side, is_empty};
use crate::java_order;
use crate::json::model::{ObjectRule, Rule};

/// The two object schemas being compared.
struct Objects<'a> {
    old: Side<'a, ObjectRule>,
    new: Side<'a, ObjectRule>,
    old_unevaluated: Option<At>,
    new_unevaluated: Option<At>,
}

impl Comparison<'_> {
    pub(super) fn compare_objects(
        &mut self,
        pair: Pair,
        old: Side<'_, ObjectRule>,
        new: Side<'_, ObjectRule>,
        findings: &mut Findings<'_>,
    ) {
        let unevaluated = |at: At| self.node(at).kept_schema("unevaluatedProperties").map(|id| At { id, ..at });
        let (old_unevaluated, new_unevaluated) = (unevaluated(pair.0), unevaluated(pair.1));
        let objects = Objects { old, new, old_unevaluated, new_unevaluated };
        self.compare_required(&objects, &mut findings.below("required"));
        self.compare_properties(&objects, &mut findings.below("properties"));
        self.compare_dependencies(&objects, &mut findings.below("dependencies"));
        self.compare_additional(&objects, &mut findings.below("additionalProperties"));
        let kinds = (Kind::UnevaluatedPropertiesRemoved, Kind::UnevaluatedPropertiesNarrowed);
        let unevaluated = (objects.old_unevaluated, objects.new_unevaluated);
        self.compare_unevaluated(unevaluated, kinds, &mut findings.below("unevaluatedProperties"));
        let (old, new) = (objects.old.rule, objects.new.rule);
        let names = ("maxProperties", Kind::MaxPropertiesAdded, Kind::MaxPropertiesDecreased);
        compare_most(old.max_properties, new.max_properties, names, findings);
        let names = ("minProperties", Kind::MinPropertiesAdded, Kind::MinPropertiesIncreased);
        compare_least(old.min_properties, new.min_properties, names, findings);
    }

    fn compare_properties(&mut self, objects: &Objects<'_>, findings: &mut Findings<'_>) {
        let (old, new) = (&objects.old, &objects.new);
        self.steps += (old.rule.properties.len() + new.rule.properties.len()) / 8;
        let required: HashSet<&str> = new.rule.required.iter().map(String::as_str).collect();
        let old_names = java_order::of_map(old.rule.properties.names());
        let new_names = java_order::of_map(new.rule.properties.names());
        for name in java_order::of_sets(&old_names, &new_names) {
            let old_schema = old.rule.properties.get(name).map(|id| old.at(*id));
            let new_schema = new.rule.properties.get(name).map(|id| new.at(*id));
            let mut findings = findings.below(name);
            match (old_schema, new_schema) {
                (Some(old_schema), None) => self.compare_removed(objects, name, old_schema, &mut findings),
                (None, Some(new_schema)) => {
                    self.compare_added(objects, name, (new_schema, required.contains(name)), &mut findings);
                }
                (old_schema, new_schema) => self.compare(old_schema, new_schema, &mut findings),
            }
        }
    }

    fn compare_removed(&mut self, objects: &Objects<'_>, name: &str, schema: At, findings: &mut Findings<'_>) {
        let new = &objects.new;
        if self.is_open(new.rule, objects.new_unevaluated) {
            return;
        }
        match self.covering(new, objects.new_unevaluated, name) {
            Some(covering) => {
                let found = self.found(schema, covering);
                findings.extend(&found);
                if !found.is_empty() {
                    findings.note(Kind::PropertyRemovedNotCovered);
                }
            }
            None if matches!(self.node(schema).rule, Rule::False) => {}
            None => findings.note(Kind::PropertyRemovedFromClosed),
        }
    }

    fn compare_added(
        &mut self,
        objects: &Objects<'_>,
        name: &str,
        (schema, is_required): (At, bool),
        findings: &mut Findings<'_>,
    ) {
        let old = &objects.old;
        let has_default = self.node(schema).has_default();
        if self.is_open(old.rule, objects.old_unevaluated) {
            if !is_empty(self.node(schema)) {
                findings.note(match (is_required, has_default) {
                    (true, true) => Kind::RequiredPropertyWithDefaultAddedToOpen,
                    (true, false) => Kind::RequiredPropertyAddedToOpen,
                    (false, _) => Kind::OptionalPropertyAddedToOpen,
                });
            }
            return;
        }
        if let Some(covering) = self.covering(old, objects.old_unevaluated, name) {
            let found = self.found(covering, schema);
            findings.extend(&found);
            if !found.is_empty() {
                findings.note(Kind::PropertyAddedNotCovered);
            }
        }
        if is_required && !has_default {
            findings.note(Kind::RequiredPropertyAddedToUnopen);
        }
    }

    /// Whether unlisted properties may have any value.
    fn is_open(&self, rule: &ObjectRule, unevaluated: Option<At>) -> bool {
        rule.allows_additional
            && rule.additional.is_none()
            && rule.patterns.is_empty()
            && unevaluated.is_none_or(|schema| is_empty(self.node(schema)))
    }

    /// Returns the schema that applies to an unlisted property, if any.
    fn covering(&mut self, side: &Side<'_, ObjectRule>, unevaluated: Option<At>, name: &str) -> Option<At> {
        let rule = side.rule;
        let pattern = rule.patterns.iter().find(|(pattern, _)| {
            self.is_too_large |= self.steps > STEPS_MAX;
            if self.is_too_large {
                return false;
            }
            let search = pattern.search(name);
            self.steps += search.microseconds.min(STEPS_MAX);
            self.is_too_large |= self.steps > STEPS_MAX;
            !self.is_too_large && search.finds() == Some(true)
        });
        if let Some(schema) = pattern.map(|(_, schema)| *schema).or(rule.additional) {
            return Some(side.at(schema));
        }
        let is_schema = |schema: &At| !matches!(self.node(*schema).rule, Rule::False) && !is_empty(self.node(*schema));
        unevaluated.filter(|_| rule.allows_additional).filter(is_schema)
    }

    fn compare_dependencies(&mut self, objects: &Objects<'_>, findings: &mut Findings<'_>) {
        let (old, new) = (objects.old.rule, objects.new.rule);
        let names = (java_order::of_map(old.dependencies.names()), java_order::of_map(new.dependencies.names()));
        for name in java_order::of_sets(&names.0, &names.1) {
            let set = |needed: &'_ Vec<String>| needed.iter().cloned().collect::<HashSet<_>>();
            let kind = match (old.dependencies.get(name).map(set), new.dependencies.get(name).map(set)) {
                (_, None) => continue,
                (None, Some(_)) => Kind::DependencyArrayAdded,
                (Some(old), Some(new)) if old.is_superset(&new) => continue,
                (Some(old), Some(new)) if new.is_superset(&old) => Kind::DependencyArrayExtended,
                _ => Kind::DependencyArrayChanged,
            };
            findings.note_at(name, kind);
        }
        let (old, new) = (&objects.old, &objects.new);
        let old_names = java_order::of_map(old.rule.schema_dependencies.names());
        let new_names = java_order::of_map(new.rule.schema_dependencies.names());
        for name in java_order::of_sets(&old_names, &new_names) {
            let old_schema = old.rule.schema_dependencies.get(name).map(|id| old.at(*id));
            let new_schema = new.rule.schema_dependencies.get(name).map(|id| new.at(*id));
            match (old_schema, new_schema) {
                (None, Some(_)) => findings.note_at(name, Kind::DependencySchemaAdded),
                (old_schema, new_schema) => self.compare(old_schema, new_schema, &mut findings.below(name)),
            }
        }
    }

    fn compare_additional(&mut self, objects: &Objects<'_>, findings: &mut Findings<'_>) {
        let (old, new) = (&objects.old, &objects.new);
        if old.rule.allows_additional != new.rule.allows_additional {
            if old.rule.allows_additional {
                findings.note(Kind::AdditionalPropertiesRemoved);
            }
            return;
        }
        match (old.rule.additional, new.rule.additional) {
            (None, Some(_)) => findings.note(Kind::AdditionalPropertiesNarrowed),
            (Some(old_schema), Some(new_schema)) => {
                self.compare(Some(old.at(old_schema)), Some(new.at(new_schema)), findings);
            }
            _ => {}
        }
    }

    /// Compares `unevaluatedProperties` or `unevaluatedItems`.
    pub(super) fn compare_unevaluated(
        &mut self,
        (old, new): (Option<At>, Option<At>),
        (removed, narrowed): (Kind, Kind),
        findings: &mut Findings<'_>,
    ) {
        let Some(new) = new else { return };
        let is_false = |at: At| matches!(self.node(at).rule, Rule::False);
        match old {
            None => findings.note(if is_false(new) { removed } else { narrowed }),
            Some(old) if is_false(old) && !is_false(new) => {}
            Some(old) if !is_false(old) && is_false(new) => findings.note(removed),
            Some(old) if is_empty(self.node(old)) && !is_empty(self.node(new)) => findings.note(narrowed),
            Some(old) if !is_empty(self.node(old)) && is_empty(self.node(new)) => {}
            Some(old) => self.compare(Some(old), Some(new), findings),
        }
    }

    /// Reports existing properties that became required and have no default.
    fn compare_required(&self, objects: &Objects<'_>, findings: &mut Findings<'_>) {
        let (old, new) = (objects.old.rule, objects.new.rule);
        let set = |rule: &ObjectRule| rule.required.iter().cloned().collect::<HashSet<_>>();
        let (was_required, is_required) = (set(old), set(new));
        for name in java_order::of_map(old.properties.names()) {
            let Some(schema) = new.properties.get(name) else { continue };
            let is_new = is_required.contains(name) && !was_required.contains(name);
            if is_new && !self.node(objects.new.at(*schema)).has_default() {
                findings.note_at(name, Kind::RequiredAttributeAdded);
            }
        }
    }
}
