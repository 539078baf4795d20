//! Validates a JSON value against a schema. As in Confluent's clients, `format` is only an annotation.

mod unevaluated;

use std::collections::{HashMap, HashSet};

use super::fingerprint::value_fingerprint;
use super::location::{Location, shortened};
use super::model::{ArrayRule, Combined, Criterion, Model, NodeId, NumberRule, ObjectRule, Rule, StringRule};
use super::number::Decimal;
use super::pattern::Pattern;
use crate::SchemaError;
use crate::json_parser::Value;

/// The work limit of one validation, in steps. Schemas that refer to themselves in several branches could otherwise
/// cause unbounded work.
const STEPS_MAX: usize = 5_000_000;
/// The maximum depth of nested schemas. Bounds stack use.
const DEPTH_MAX: usize = 400;
/// The steps counted against `STEPS_MAX` for each microsecond of regular expression matching.
const PATTERN_STEPS: usize = 10;

/// Scanning this many bytes of a rule or a value counts as one step.
const BYTES_PER_STEP: usize = 1024;

/// Validates a value. The error gives the location in the value, the violated rule and the actual value.
pub(super) fn validate(model: &Model, value: &Value) -> Result<(), SchemaError> {
    let mut validator = Validator { model, steps: 0, depth: 0, is_too_expensive: false };
    let result = validator.check(model.root, value, &Location::root("#"));
    if validator.is_too_expensive {
        return Err(SchemaError(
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
    is_too_expensive: bool,
}

type ValidationResult = Result<(), SchemaError>;

fn ensure(is_ok: bool, location: &Location<'_>, rule: impl FnOnce() -> String, value: &Value) -> ValidationResult {
    if is_ok { Ok(()) } else { Err(location.error(format_args!("{}, found {}", rule(), shortened(value)))) }
}

impl Validator<'_> {
    fn is_valid(&mut self, schema: NodeId, value: &Value, location: &Location<'_>) -> bool {
        self.check(schema, value, location).is_ok()
    }

    /// Counts one step against the work limit and descends one nesting level. Returns false if a limit is exceeded.
    fn enter(&mut self) -> bool {
        self.steps += 1;
        self.is_too_expensive |= self.steps > STEPS_MAX || self.depth > DEPTH_MAX;
        self.depth += usize::from(!self.is_too_expensive);
        !self.is_too_expensive
    }

    fn check(&mut self, schema: NodeId, value: &Value, location: &Location<'_>) -> ValidationResult {
        if !self.enter() {
            return Err(SchemaError(String::new()));
        }
        let parts = match &self.model.node(schema).rule {
            Rule::Combined(combined) if combined.is_implicit && combined.criterion == Criterion::All => {
                &combined.schemas
            }
            _ => &vec![schema],
        };
        let result = parts.iter().try_for_each(|part| self.check_rule(*part, value, location));
        let result = result.and_then(|()| self.check_unevaluated(parts, value, location));
        // Count the formatting of a failed branch's error message against the work limit, at one step per 128 bytes.
        self.steps += result.as_ref().err().map_or(0, |error| error.0.len() / 128);
        self.depth -= 1;
        result
    }

    fn check_rule(&mut self, schema: NodeId, value: &Value, location: &Location<'_>) -> ValidationResult {
        let model = self.model;
        let expected = |description: &str| format!("expected {description}");
        match &model.node(schema).rule {
            Rule::True | Rule::Empty => Ok(()),
            Rule::False => ensure(false, location, || "no value is allowed here".to_owned(), value),
            Rule::Null => ensure(*value == Value::Null, location, || expected("null"), value),
            Rule::Boolean => ensure(matches!(value, Value::Bool(_)), location, || expected("true or false"), value),
            Rule::String(rule) => self.check_string(rule, value, location),
            Rule::Number(rule) => {
                self.steps += (model.rule_bytes(schema) + scalar_bytes(value)) / (BYTES_PER_STEP / 4);
                check_number(rule, value, location)
            }
            Rule::Object(rule) => self.check_object(rule, value, location),
            Rule::Array(rule) => self.check_array(rule, value, location),
            Rule::Enum(values) => {
                let list = || shortened(values.iter().take(40).map(shortened).collect::<Vec<_>>().join(", "));
                self.steps += model.rule_bytes(schema) / BYTES_PER_STEP;
                let is_listed = values.iter().any(|other| is_equal(other, value));
                ensure(is_listed, location, || format!("expected one of {}", list()), value)
            }
            Rule::Const(constant) => {
                self.steps += model.rule_bytes(schema) / BYTES_PER_STEP;
                let constant_text = || expected(&shortened(constant));
                ensure(is_equal(constant, value), location, constant_text, value)
            }
            Rule::Not(schema) => {
                let is_valid = self.is_valid(*schema, value, location);
                ensure(
                    !is_valid,
                    location,
                    || "expected a value that does not match the \"not\" schema".to_owned(),
                    value,
                )
            }
            Rule::If(rule) => {
                let Some(condition) = rule.condition else { return Ok(()) };
                let branch = if self.is_valid(condition, value, location) { rule.then } else { rule.otherwise };
                branch.map_or(Ok(()), |schema| self.check(schema, value, location))
            }
            Rule::Combined(combined) => self.check_combined(combined, value, location),
            Rule::Reference(reference) => self.check(reference.target, value, location),
            Rule::MetaSchema(draft) => {
                let is_schema = matches!(value, Value::Bool(_) | Value::Object(_));
                ensure(is_schema, location, || format!("expected a JSON Schema of draft {draft}"), value)
            }
        }
    }

    fn pattern_matches(&mut self, pattern: &Pattern, text: &str) -> Option<bool> {
        if self.is_too_expensive {
            return None;
        }
        let search = pattern.search(text);
        self.steps += search.cost_us.min(STEPS_MAX) * PATTERN_STEPS;
        self.is_too_expensive |= self.steps > STEPS_MAX;
        if self.is_too_expensive { None } else { search.is_match() }
    }

    fn check_combined(&mut self, combined: &Combined, value: &Value, location: &Location<'_>) -> ValidationResult {
        if combined.criterion == Criterion::All {
            return combined.schemas.iter().try_for_each(|schema| self.check(*schema, value, location));
        }
        let mut first_error = None;
        let mut matching = 0;
        for schema in &combined.schemas {
            match self.check(*schema, value, location) {
                Ok(()) => matching += 1,
                Err(error) => first_error = first_error.or(Some(error)),
            }
            if matching > usize::from(combined.criterion == Criterion::One) {
                break;
            }
        }
        let keyword = combined.criterion.keyword();
        match (combined.criterion, matching, first_error) {
            (_, 1, _) | (Criterion::Any, 2.., _) => Ok(()),
            (_, 0, Some(error)) if combined.schemas.len() == 1 => Err(error),
            (_, 0, Some(error)) => Err(SchemaError(format!("{error} (and no other subschema of {keyword} matches)"))),
            (_, 0, None) => ensure(false, location, || format!("no value can match an empty {keyword}"), value),
            _ => ensure(false, location, || format!("expected exactly one subschema of {keyword} to match"), value),
        }
    }

    fn check_string(&mut self, rule: &StringRule, value: &Value, location: &Location<'_>) -> ValidationResult {
        let Value::String(text) = value else {
            return ensure(!rule.requires_type, location, || "expected a string".to_owned(), value);
        };
        self.steps += text.len() / BYTES_PER_STEP;
        let length = || i32::try_from(text.chars().count()).unwrap_or(i32::MAX);
        if let Some(min) = rule.min_length {
            ensure(length() >= min, location, || format!("expected at least {min} characters"), value)?;
        }
        if let Some(max) = rule.max_length {
            ensure(length() <= max, location, || format!("expected at most {max} characters"), value)?;
        }
        if let Some(pattern) = &rule.pattern {
            let is_valid = self.pattern_matches(pattern, text) != Some(false);
            ensure(
                is_valid,
                location,
                || format!("expected a string that matches the pattern {}", pattern.text),
                value,
            )?;
        }
        Ok(())
    }

    fn check_array(&mut self, rule: &ArrayRule, value: &Value, location: &Location<'_>) -> ValidationResult {
        let Value::Array(items) = value else {
            return ensure(!rule.requires_type, location, || "expected an array".to_owned(), value);
        };
        check_count(items.len(), rule.min_items, rule.max_items, "items", location, value)?;
        self.steps += items.len() / 4;
        let mut contained = 0;
        for (at, item) in items.iter().enumerate() {
            let name = at.to_string();
            let location = location.child(&name);
            let prefix_schema = rule.prefix_items.as_ref().and_then(|prefix_items| prefix_items.get(at)).copied();
            match prefix_schema.or(rule.items).or(rule.additional) {
                Some(schema) => self.check(schema, item, &location)?,
                None => {
                    ensure(rule.allows_additional, &location, || "additional items are not allowed".to_owned(), item)?
                }
            }
            if let Some(schema) = rule.contains {
                contained += i32::from(self.is_valid(schema, item, &location));
            }
        }
        if rule.contains.is_some() {
            let (min, max) = (rule.min_contains.unwrap_or(1), rule.max_contains.unwrap_or(i32::MAX));
            let is_in_range = (min..=max).contains(&contained);
            ensure(is_in_range, location, || format!("expected at least {min} items that match \"contains\""), value)?;
        }
        if rule.has_unique_items {
            self.steps += value.heap_bytes() / 64;
            let mut seen = HashSet::new();
            let are_unique = items.iter().all(|item| seen.insert(value_fingerprint(item)));
            ensure(are_unique, location, || "expected unique items".to_owned(), value)?;
        }
        Ok(())
    }

    fn check_object(&mut self, rule: &ObjectRule, value: &Value, location: &Location<'_>) -> ValidationResult {
        let Value::Object(members) = value else {
            return ensure(!rule.requires_type, location, || "expected an object".to_owned(), value);
        };
        check_count(members.len(), rule.min_properties, rule.max_properties, "properties", location, value)?;
        self.steps +=
            (members.len() + rule.required.len() + rule.dependencies.len() + rule.schema_dependencies.len()) / 4;
        let names: HashSet<&str> = members.iter().map(|(name, _)| name.as_str()).collect();
        let has = |name: &String| names.contains(name.as_str());
        if let Some(missing) = rule.required.iter().find(|name| !has(name)) {
            return Err(location.error(format_args!("the property {missing} is missing")));
        }
        for (name, needed) in rule.dependencies.iter().filter(|(name, _)| names.contains(name)) {
            if let Some(missing) = needed.iter().find(|name| !has(name)) {
                return Err(location.error(format_args!("the property {name} requires {missing}, which is missing")));
            }
        }
        // Free the set of names before recursing: nested schemas may apply to this same object, each building its own
        // set.
        drop(names);
        if !rule.schema_dependencies.is_empty() {
            for schema in members.iter().filter_map(|(name, _)| rule.schema_dependencies.get(name)) {
                self.check(*schema, value, location)?;
            }
        }
        for (name, member) in members {
            self.check_member(rule, name, member, location)?;
        }
        Ok(())
    }

    fn check_member(
        &mut self,
        rule: &ObjectRule,
        name: &str,
        value: &Value,
        location: &Location<'_>,
    ) -> ValidationResult {
        let location = location.child(name);
        if let Some(schema) = rule.property_names {
            self.check(schema, &Value::String(name.to_owned()), &location)?;
        }
        let property_schema = rule.properties.get(name);
        let mut is_covered = property_schema.is_some();
        if let Some(schema) = property_schema {
            self.check(*schema, value, &location)?;
        }
        for (pattern, schema) in &rule.patterns {
            let found = self.pattern_matches(pattern, name);
            if found == Some(true) {
                self.check(*schema, value, &location)?;
            }
            is_covered |= found != Some(false);
        }
        match rule.additional {
            _ if is_covered => Ok(()),
            Some(schema) => self.check(schema, value, &location),
            None => {
                ensure(rule.allows_additional, &location, || "additional properties are not allowed".to_owned(), value)
            }
        }
    }
}

fn scalar_bytes(value: &Value) -> usize {
    if let Value::Number(text) | Value::String(text) = value { text.len() } else { 0 }
}

fn check_count(
    count: usize,
    min: Option<i32>,
    max: Option<i32>,
    description: &str,
    location: &Location<'_>,
    value: &Value,
) -> ValidationResult {
    let count = i32::try_from(count).unwrap_or(i32::MAX);
    if let Some(min) = min {
        ensure(count >= min, location, || format!("expected at least {min} {description}"), value)?;
    }
    if let Some(max) = max {
        ensure(count <= max, location, || format!("expected at most {max} {description}"), value)?;
    }
    Ok(())
}

fn check_number(rule: &NumberRule, value: &Value, location: &Location<'_>) -> ValidationResult {
    let Value::Number(digits) = value else {
        let allows_other_types = !rule.requires_type && !rule.is_integer;
        return ensure(allows_other_types, location, || "expected a number".to_owned(), value);
    };
    let Some(number) = Decimal::parse(digits) else {
        return Err(location.error("the exponent is too large"));
    };
    ensure(!rule.is_integer || number.is_integer(), location, || "expected an integer".to_owned(), value)?;
    let bound = |text: &Option<String>, is_ok: &dyn Fn(std::cmp::Ordering) -> bool, rule: &str| match text {
        Some(text) => {
            let is_ok = Decimal::parse(text).is_none_or(|bound| is_ok(number.compare(&bound)));
            ensure(is_ok, location, || format!("expected {rule} {text}"), value)
        }
        None => Ok(()),
    };
    bound(
        &rule.minimum,
        &|order| order.is_gt() || order.is_eq() && !rule.is_minimum_exclusive,
        "a number of at least",
    )?;
    bound(&rule.maximum, &|order| order.is_lt() || order.is_eq() && !rule.is_maximum_exclusive, "a number of at most")?;
    bound(&rule.exclusive_minimum, &|order| order.is_gt(), "a number greater than")?;
    bound(&rule.exclusive_maximum, &|order| order.is_lt(), "a number less than")?;
    let divisor = rule.multiple_of.as_deref().and_then(Decimal::parse);
    let is_ok = divisor.is_none_or(|divisor| number.is_multiple_of(&divisor));
    ensure(is_ok, location, || format!("expected a multiple of {}", rule.multiple_of.as_deref().unwrap_or("")), value)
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
