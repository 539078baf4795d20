//! Validates a JSON value against a schema. As in Confluent's clients, `format` is only an annotation.

mod unevaluated;

use std::collections::{HashMap, HashSet};

use super::fingerprint::of_value;
use super::model::{ArrayRule, Combined, Criterion, Model, NodeId, NumberRule, ObjectRule, Rule, StringRule};
use super::number::Decimal;
use super::pattern::Pattern;
use super::place::{Place, shortened};
use crate::Invalid;
use crate::document::Value;

/// The step limit. Schemas that refer to themselves in several branches could otherwise cause unbounded work.
const STEPS_MAX: usize = 5_000_000;
/// The maximum depth of nested schemas. Bounds stack use.
const DEPTH_MAX: usize = 400;
/// The number of steps charged per microsecond of pattern matching.
const PATTERN_STEPS: usize = 10;

/// Scanning this many bytes of a rule or a value counts as one step.
const BYTES_PER_STEP: usize = 1024;

/// Validates a value. The error gives the location in the value, the violated rule and the actual value.
pub(super) fn validate(model: &Model, value: &Value) -> Result<(), Invalid> {
    let mut validator = Validator { model, steps: 0, depth: 0, is_too_much: false };
    let result = validator.check(model.root, value, &Place::top("#"));
    if validator.is_too_much {
        return Err(Invalid(
            "validation is too expensive: the schema has deeply nested alternatives or large regular expressions"
                .to_owned(),
        ));
    }
    result
}

struct Validator<'a> {
    model: &'a Model,
    steps: usize,
    depth: usize,
    is_too_much: bool,
}

type Verdict = Result<(), Invalid>;

fn demand(fits: bool, place: &Place<'_>, rule: impl FnOnce() -> String, value: &Value) -> Verdict {
    if fits { Ok(()) } else { Err(place.error(format_args!("{}, found {}", rule(), shortened(value)))) }
}

impl Validator<'_> {
    fn fits(&mut self, schema: NodeId, value: &Value, place: &Place<'_>) -> bool {
        self.check(schema, value, place).is_ok()
    }

    /// Takes a step and descends one level, unless a limit is reached.
    fn enter(&mut self) -> bool {
        self.steps += 1;
        self.is_too_much |= self.steps > STEPS_MAX || self.depth > DEPTH_MAX;
        self.depth += usize::from(!self.is_too_much);
        !self.is_too_much
    }

    fn check(&mut self, schema: NodeId, value: &Value, place: &Place<'_>) -> Verdict {
        if !self.enter() {
            return Err(Invalid(String::new()));
        }
        let parts = match &self.model.node(schema).rule {
            Rule::Combined(combined) if combined.is_implied && combined.criterion == Criterion::All => {
                &combined.schemas
            }
            _ => &vec![schema],
        };
        let verdict = parts.iter().try_for_each(|part| self.check_rule(*part, value, place));
        let verdict = verdict.and_then(|()| self.check_unevaluated(parts, value, place));
        // Charge a failed branch for formatting its error.
        self.steps += verdict.as_ref().err().map_or(0, |why| why.0.len() / 128);
        self.depth -= 1;
        verdict
    }

    fn check_rule(&mut self, schema: NodeId, value: &Value, place: &Place<'_>) -> Verdict {
        let model = self.model;
        let wanted = |what: &str| format!("expected {what}");
        match &model.node(schema).rule {
            Rule::True | Rule::Empty => Ok(()),
            Rule::False => demand(false, place, || "no value is allowed here".to_owned(), value),
            Rule::Null => demand(*value == Value::Null, place, || wanted("null"), value),
            Rule::Boolean => demand(matches!(value, Value::Bool(_)), place, || wanted("true or false"), value),
            Rule::String(rule) => self.check_string(rule, value, place),
            Rule::Number(rule) => {
                self.steps += (model.rule_bytes(schema) + scalar_bytes(value)) / (BYTES_PER_STEP / 4);
                check_number(rule, value, place)
            }
            Rule::Object(rule) => self.check_object(rule, value, place),
            Rule::Array(rule) => self.check_array(rule, value, place),
            Rule::Enum(values) => {
                let list = || shortened(values.iter().take(40).map(shortened).collect::<Vec<_>>().join(", "));
                self.steps += model.rule_bytes(schema) / BYTES_PER_STEP;
                let is_one = values.iter().any(|other| is_equal(other, value));
                demand(is_one, place, || format!("expected one of {}", list()), value)
            }
            Rule::Const(constant) => {
                self.steps += model.rule_bytes(schema) / BYTES_PER_STEP;
                let constant_text = || wanted(&shortened(constant));
                demand(is_equal(constant, value), place, constant_text, value)
            }
            Rule::Not(schema) => {
                let fits = self.fits(*schema, value, place);
                demand(!fits, place, || "expected a value that does not match the \"not\" schema".to_owned(), value)
            }
            Rule::If(rule) => {
                let Some(condition) = rule.condition else { return Ok(()) };
                let branch = if self.fits(condition, value, place) { rule.then } else { rule.otherwise };
                branch.map_or(Ok(()), |schema| self.check(schema, value, place))
            }
            Rule::Combined(combined) => self.check_combined(combined, value, place),
            Rule::Reference(reference) => self.check(reference.target, value, place),
            Rule::MetaSchema(draft) => {
                let is_schema = matches!(value, Value::Bool(_) | Value::Object(_));
                demand(is_schema, place, || format!("expected a JSON Schema of draft {draft}"), value)
            }
        }
    }

    fn finds(&mut self, pattern: &Pattern, text: &str) -> Option<bool> {
        if self.is_too_much {
            return None;
        }
        let search = pattern.search(text);
        self.steps += search.microseconds.min(STEPS_MAX) * PATTERN_STEPS;
        self.is_too_much |= self.steps > STEPS_MAX;
        if self.is_too_much { None } else { search.finds() }
    }

    fn check_combined(&mut self, combined: &Combined, value: &Value, place: &Place<'_>) -> Verdict {
        if combined.criterion == Criterion::All {
            return combined.schemas.iter().try_for_each(|schema| self.check(*schema, value, place));
        }
        let mut first_error = None;
        let mut fitting = 0;
        for schema in &combined.schemas {
            match self.check(*schema, value, place) {
                Ok(()) => fitting += 1,
                Err(error) => first_error = first_error.or(Some(error)),
            }
            if fitting > usize::from(combined.criterion == Criterion::One) {
                break;
            }
        }
        let keyword = combined.criterion.keyword();
        match (combined.criterion, fitting, first_error) {
            (_, 1, _) | (Criterion::Any, 2.., _) => Ok(()),
            (_, 0, Some(error)) if combined.schemas.len() == 1 => Err(error),
            (_, 0, Some(error)) => Err(Invalid(format!("{error} (and no other subschema of {keyword} matches)"))),
            (_, 0, None) => demand(false, place, || format!("no value can match an empty {keyword}"), value),
            _ => demand(false, place, || format!("expected exactly one subschema of {keyword} to match"), value),
        }
    }

    fn check_string(&mut self, rule: &StringRule, value: &Value, place: &Place<'_>) -> Verdict {
        let Value::String(text) = value else {
            return demand(!rule.is_required, place, || "expected a string".to_owned(), value);
        };
        self.steps += text.len() / BYTES_PER_STEP;
        let length = || i32::try_from(text.chars().count()).unwrap_or(i32::MAX);
        if let Some(least) = rule.min_length {
            demand(length() >= least, place, || format!("expected at least {least} characters"), value)?;
        }
        if let Some(most) = rule.max_length {
            demand(length() <= most, place, || format!("expected at most {most} characters"), value)?;
        }
        if let Some(pattern) = &rule.pattern {
            let fits = self.finds(pattern, text) != Some(false);
            demand(fits, place, || format!("expected a string that matches the pattern {}", pattern.text), value)?;
        }
        Ok(())
    }

    fn check_array(&mut self, rule: &ArrayRule, value: &Value, place: &Place<'_>) -> Verdict {
        let Value::Array(items) = value else {
            return demand(!rule.is_required, place, || "expected an array".to_owned(), value);
        };
        check_count(items.len(), (rule.min_items, rule.max_items), "items", place, value)?;
        self.steps += items.len() / 4;
        let mut contained = 0;
        for (at, item) in items.iter().enumerate() {
            let name = at.to_string();
            let place = place.below(&name);
            let own = rule.first.as_ref().and_then(|first| first.get(at)).copied();
            match own.or(rule.all).or(rule.additional) {
                Some(schema) => self.check(schema, item, &place)?,
                None => demand(rule.allows_additional, &place, || "additional items are not allowed".to_owned(), item)?,
            }
            if let Some(schema) = rule.contains {
                contained += i32::from(self.fits(schema, item, &place));
            }
        }
        if rule.contains.is_some() {
            let (least, most) = (rule.min_contains.unwrap_or(1), rule.max_contains.unwrap_or(i32::MAX));
            let is_right = (least..=most).contains(&contained);
            demand(is_right, place, || format!("expected at least {least} items that match \"contains\""), value)?;
        }
        if rule.has_unique_items {
            self.steps += value.heap_bytes() / 64;
            let mut seen = HashSet::new();
            let are_unique = items.iter().all(|item| seen.insert(of_value(item)));
            demand(are_unique, place, || "expected unique items".to_owned(), value)?;
        }
        Ok(())
    }

    fn check_object(&mut self, rule: &ObjectRule, value: &Value, place: &Place<'_>) -> Verdict {
        let Value::Object(members) = value else {
            return demand(!rule.is_required, place, || "expected an object".to_owned(), value);
        };
        check_count(members.len(), (rule.min_properties, rule.max_properties), "properties", place, value)?;
        self.steps +=
            (members.len() + rule.required.len() + rule.dependencies.len() + rule.schema_dependencies.len()) / 4;
        let names: HashSet<&str> = members.iter().map(|(name, _)| name.as_str()).collect();
        let has = |name: &String| names.contains(name.as_str());
        if let Some(missing) = rule.required.iter().find(|name| !has(name)) {
            return Err(place.error(format_args!("the property {missing} is missing")));
        }
        for (name, needed) in rule.dependencies.iter().filter(|(name, _)| names.contains(name)) {
            if let Some(missing) = needed.iter().find(|name| !has(name)) {
                return Err(place.error(format_args!("the property {name} requires {missing}, which is missing")));
            }
        }
        // A schema may apply to this same object again at every level, so the set is not held while descending.
        drop(names);
        if !rule.schema_dependencies.is_empty() {
            for schema in members.iter().filter_map(|(name, _)| rule.schema_dependencies.get(name)) {
                self.check(*schema, value, place)?;
            }
        }
        for (name, member) in members {
            self.check_member(rule, name, member, place)?;
        }
        Ok(())
    }

    fn check_member(&mut self, rule: &ObjectRule, name: &str, value: &Value, place: &Place<'_>) -> Verdict {
        let place = place.below(name);
        if let Some(schema) = rule.names {
            self.check(schema, &Value::String(name.to_owned()), &place)?;
        }
        let own = rule.properties.get(name);
        let mut is_described = own.is_some();
        if let Some(schema) = own {
            self.check(*schema, value, &place)?;
        }
        for (pattern, schema) in &rule.patterns {
            let found = self.finds(pattern, name);
            if found == Some(true) {
                self.check(*schema, value, &place)?;
            }
            is_described |= found != Some(false);
        }
        match rule.additional {
            _ if is_described => Ok(()),
            Some(schema) => self.check(schema, value, &place),
            None => {
                demand(rule.allows_additional, &place, || "additional properties are not allowed".to_owned(), value)
            }
        }
    }
}

fn scalar_bytes(value: &Value) -> usize {
    if let Value::Number(text) | Value::String(text) = value { text.len() } else { 0 }
}

fn check_count(
    count: usize,
    (least, most): (Option<i32>, Option<i32>),
    what: &str,
    place: &Place<'_>,
    value: &Value,
) -> Verdict {
    let count = i32::try_from(count).unwrap_or(i32::MAX);
    if let Some(least) = least {
        demand(count >= least, place, || format!("expected at least {least} {what}"), value)?;
    }
    if let Some(most) = most {
        demand(count <= most, place, || format!("expected at most {most} {what}"), value)?;
    }
    Ok(())
}

fn check_number(rule: &NumberRule, value: &Value, place: &Place<'_>) -> Verdict {
    let Value::Number(digits) = value else {
        let is_free = !rule.is_required && !rule.is_integer;
        return demand(is_free, place, || "expected a number".to_owned(), value);
    };
    let Some(number) = Decimal::parse(digits) else {
        return Err(place.error("the exponent is too large"));
    };
    demand(!rule.is_integer || number.is_whole(), place, || "expected an integer".to_owned(), value)?;
    let bound = |text: &Option<String>, fits: &dyn Fn(std::cmp::Ordering) -> bool, rule: &str| match text {
        Some(text) => {
            let fits = Decimal::parse(text).is_none_or(|bound| fits(number.compare(&bound)));
            demand(fits, place, || format!("expected {rule} {text}"), value)
        }
        None => Ok(()),
    };
    bound(&rule.minimum, &|order| order.is_gt() || order.is_eq() && !rule.is_above_minimum, "a number of at least")?;
    bound(&rule.maximum, &|order| order.is_lt() || order.is_eq() && !rule.is_below_maximum, "a number of at most")?;
    bound(&rule.exclusive_minimum, &|order| order.is_gt(), "a number greater than")?;
    bound(&rule.exclusive_maximum, &|order| order.is_lt(), "a number less than")?;
    let divisor = rule.multiple_of.as_deref().and_then(Decimal::parse);
    let fits = divisor.is_none_or(|divisor| number.is_multiple_of(&divisor));
    demand(fits, place, || format!("expected a multiple of {}", rule.multiple_of.as_deref().unwrap_or("")), value)
}

/// JSON Schema equality: `1.0` equals `1`, and member order is ignored.
fn is_equal(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => {
            one == other
                || Decimal::parse(one)
                    .zip(Decimal::parse(other))
                    .is_some_and(|(one, other)| one.compare(&other).is_eq())
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_equal(one, other))
        }
        (Value::Object(one), Value::Object(other)) if one.len() == other.len() => {
            let other: HashMap<&String, &Value> = other.iter().map(|(name, value)| (name, value)).collect();
            one.iter().all(|(name, value)| other.get(name).is_some_and(|other| is_equal(value, other)))
        }
        _ => one == other,
    }
}
