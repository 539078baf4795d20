//! `unevaluatedProperties` and `unevaluatedItems`, which apply to the members that no sibling keyword evaluated.

use super::{Validator, Verdict};
use crate::document::Value;
use crate::json::model::{NodeId, Rule};
use crate::json::place::Place;

/// A property of an object or an item of an array.
#[derive(Clone, Copy)]
enum Part<'a> {
    Property(&'a str),
    Item(usize, &'a Value),
}

impl Validator<'_> {
    /// Checks the members that none of `schemas`, the parts of one schema, evaluated. The value must already satisfy
    /// their other keywords.
    pub(super) fn check_unevaluated(&mut self, schemas: &[NodeId], value: &Value, place: &Place<'_>) -> Verdict {
        let model = self.model;
        for schema in schemas {
            match (&model.node(*schema).rule, value) {
                (Rule::Object(rule), Value::Object(members)) => {
                    let Some(left_over) = rule.unevaluated else { continue };
                    for (name, member) in members {
                        if !schemas.iter().any(|schema| self.describes(*schema, value, Part::Property(name), place)) {
                            self.check(left_over, member, &place.below(name))?;
                        }
                    }
                }
                (Rule::Array(rule), Value::Array(items)) => {
                    let Some(left_over) = rule.unevaluated else { continue };
                    for (at, item) in items.iter().enumerate() {
                        if !schemas.iter().any(|schema| self.describes(*schema, value, Part::Item(at, item), place)) {
                            self.check(left_over, item, &place.below(&at.to_string()))?;
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Whether a schema that the value satisfies evaluates the given part of it.
    fn describes(&mut self, schema: NodeId, value: &Value, part: Part<'_>, place: &Place<'_>) -> bool {
        if !self.enter() {
            return false;
        }
        let describes = self.rule_describes(schema, value, part, place);
        self.depth -= 1;
        describes
    }

    fn rule_describes(&mut self, schema: NodeId, value: &Value, part: Part<'_>, place: &Place<'_>) -> bool {
        let model = self.model;
        let mut branch = |schema: NodeId| self.fits(schema, value, place) && self.describes(schema, value, part, place);
        match (&model.node(schema).rule, part) {
            (Rule::Reference(reference), _) => branch(reference.target),
            (Rule::Combined(combined), _) => combined.schemas.iter().any(|schema| branch(*schema)),
            (Rule::If(rule), _) => match rule.condition {
                Some(condition) if self.fits(condition, value, place) => {
                    self.describes(condition, value, part, place)
                        || rule.then.is_some_and(|then| self.describes(then, value, part, place))
                }
                _ => rule.otherwise.is_some_and(|otherwise| self.describes(otherwise, value, part, place)),
            },
            (Rule::Object(rule), Part::Property(name)) => {
                rule.properties.get(name).is_some()
                    || rule.additional.is_some()
                    || rule.patterns.iter().any(|(pattern, _)| self.finds(pattern, name) != Some(false))
                    || rule.schema_dependencies.iter().any(|(name, schema)| {
                        self.steps += 1 + value.members().len() / 64;
                        self.steps <= super::STEPS_MAX
                            && value.get(name).is_some()
                            && self.fits(*schema, value, place)
                            && self.describes(*schema, value, part, place)
                    })
            }
            (Rule::Array(rule), Part::Item(at, item)) => {
                rule.all.is_some()
                    || rule.additional.is_some()
                    || rule.first.as_ref().is_some_and(|first| at < first.len())
                    || rule.contains.is_some_and(|schema| self.fits(schema, item, place))
            }
            _ => false,
        }
    }
}
