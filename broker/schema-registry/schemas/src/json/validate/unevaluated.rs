//! `unevaluatedProperties` and `unevaluatedItems`, which apply to the members that no sibling keyword evaluated.

use super::{ValidationResult, Validator};
use crate::json::location::Location;
use crate::json::model::{NodeId, Rule};
use crate::json_parser::Value;

/// A property of an object or an item of an array.
#[derive(Clone, Copy)]
enum Member<'a> {
    Property(&'a str),
    Item(usize, &'a Value),
}

impl Validator<'_> {
    /// Checks the properties or items of `value` that none of `schemas` evaluated. `schemas` are the parts of one
    /// schema, and the value must already satisfy their other keywords.
    pub(super) fn check_unevaluated(
        &mut self,
        schemas: &[NodeId],
        value: &Value,
        location: &Location<'_>,
    ) -> ValidationResult {
        let model = self.model;
        for schema in schemas {
            match (&model.node(*schema).rule, value) {
                (Rule::Object(rule), Value::Object(members)) => {
                    let Some(unevaluated) = rule.unevaluated else { continue };
                    for (name, member) in members {
                        if !schemas
                            .iter()
                            .any(|schema| self.evaluates(*schema, value, Member::Property(name), location))
                        {
                            self.check(unevaluated, member, &location.child(name))?;
                        }
                    }
                }
                (Rule::Array(rule), Value::Array(items)) => {
                    let Some(unevaluated) = rule.unevaluated else { continue };
                    for (at, item) in items.iter().enumerate() {
                        if !schemas
                            .iter()
                            .any(|schema| self.evaluates(*schema, value, Member::Item(at, item), location))
                        {
                            self.check(unevaluated, item, &location.child(&at.to_string()))?;
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Whether a keyword of `schema` evaluates the given property or item of `value`. The value must satisfy the
    /// schema.
    fn evaluates(&mut self, schema: NodeId, value: &Value, member: Member<'_>, location: &Location<'_>) -> bool {
        if !self.enter() {
            return false;
        }
        let evaluates = self.rule_evaluates(schema, value, member, location);
        self.depth -= 1;
        evaluates
    }

    fn rule_evaluates(&mut self, schema: NodeId, value: &Value, member: Member<'_>, location: &Location<'_>) -> bool {
        let model = self.model;
        let mut branch =
            |schema: NodeId| self.is_valid(schema, value, location) && self.evaluates(schema, value, member, location);
        match (&model.node(schema).rule, member) {
            (Rule::Reference(reference), _) => branch(reference.target),
            (Rule::Combined(combined), _) => combined.schemas.iter().any(|schema| branch(*schema)),
            (Rule::If(rule), _) => match rule.condition {
                Some(condition) if self.is_valid(condition, value, location) => {
                    self.evaluates(condition, value, member, location)
                        || rule.then.is_some_and(|then| self.evaluates(then, value, member, location))
                }
                _ => rule.otherwise.is_some_and(|otherwise| self.evaluates(otherwise, value, member, location)),
            },
            (Rule::Object(rule), Member::Property(name)) => {
                rule.properties.get(name).is_some()
                    || rule.additional.is_some()
                    || rule.patterns.iter().any(|(pattern, _)| self.pattern_matches(pattern, name) != Some(false))
                    || rule.schema_dependencies.iter().any(|(name, schema)| {
                        self.steps += 1 + value.members().len() / 64;
                        self.steps <= super::STEPS_MAX
                            && value.get(name).is_some()
                            && self.is_valid(*schema, value, location)
                            && self.evaluates(*schema, value, member, location)
                    })
            }
            (Rule::Array(rule), Member::Item(at, item)) => {
                rule.items.is_some()
                    || rule.additional.is_some()
                    || rule.prefix_items.as_ref().is_some_and(|prefix_items| at < prefix_items.len())
                    || rule.contains.is_some_and(|schema| self.is_valid(schema, item, location))
            }
            _ => false,
        }
    }
}
