//! Compares leaf schemas: strings, numbers, constants and enums.

use std::collections::HashSet;

use super::findings::Findings;
use super::kinds::Kind;
use crate::document::Value;
use crate::json::fingerprint::of_value;
use crate::json::model::{NumberRule, StringRule};
use crate::json::number::Decimal;

/// Reports an upper limit that was added or lowered.
pub(super) fn compare_most(
    old: Option<i32>,
    new: Option<i32>,
    (keyword, added, decreased): (&str, Kind, Kind),
    findings: &mut Findings<'_>,
) {
    match (old, new) {
        (None, Some(_)) => findings.note_at(keyword, added),
        (Some(old), Some(new)) if old > new => findings.note_at(keyword, decreased),
        _ => {}
    }
}

/// Reports a lower limit that was added or raised.
pub(super) fn compare_least(
    old: Option<i32>,
    new: Option<i32>,
    (keyword, added, increased): (&str, Kind, Kind),
    findings: &mut Findings<'_>,
) {
    match (old, new) {
        (None, Some(_)) => findings.note_at(keyword, added),
        (Some(old), Some(new)) if old < new => findings.note_at(keyword, increased),
        _ => {}
    }
}

pub(super) fn compare_strings(old: &StringRule, new: &StringRule, findings: &mut Findings<'_>) {
    let names = ("maxLength", Kind::MaxLengthAdded, Kind::MaxLengthDecreased);
    compare_most(old.max_length, new.max_length, names, findings);
    let names = ("minLength", Kind::MinLengthAdded, Kind::MinLengthIncreased);
    compare_least(old.min_length, new.min_length, names, findings);
    match (&old.pattern, &new.pattern) {
        (None, Some(_)) => findings.note_at("pattern", Kind::PatternAdded),
        (Some(old), Some(new)) if old.text != new.text => findings.note_at("pattern", Kind::PatternChanged),
        _ => {}
    }
}

pub(super) fn compare_numbers(old: &NumberRule, new: &NumberRule, findings: &mut Findings<'_>) {
    // Confluent's library compares bounds as doubles.
    let double = |digits: &Option<String>| digits.as_ref().and_then(|digits| digits.parse::<f64>().ok());
    let mut compare = |keyword, old: &Option<String>, new: &Option<String>, is_upper, added, narrowed| match (
        double(old),
        double(new),
    ) {
        (None, Some(_)) => findings.note_at(keyword, added),
        (Some(old), Some(new)) if if is_upper { old > new } else { old < new } => findings.note_at(keyword, narrowed),
        _ => {}
    };
    compare("maximum", &old.maximum, &new.maximum, true, Kind::MaximumAdded, Kind::MaximumDecreased);
    compare("minimum", &old.minimum, &new.minimum, false, Kind::MinimumAdded, Kind::MinimumIncreased);
    // Reproduces a bug in Confluent's library, which also consults the new `maximum` when comparing
    // `exclusiveMaximum`.
    let is_below_maximum =
        double(&old.exclusive_maximum).zip(double(&new.maximum)).is_some_and(|(old, new)| old <= new);
    let kinds = (Kind::ExclusiveMaximumAdded, Kind::ExclusiveMaximumDecreased);
    if !is_below_maximum {
        compare("exclusiveMaximum", &old.exclusive_maximum, &new.exclusive_maximum, true, kinds.0, kinds.1);
    }
    let kinds = (Kind::ExclusiveMinimumAdded, Kind::ExclusiveMinimumIncreased);
    compare("exclusiveMinimum", &old.exclusive_minimum, &new.exclusive_minimum, false, kinds.0, kinds.1);
    compare_divisors(old, new, findings);
    if !old.is_integer && new.is_integer {
        findings.note(Kind::TypeNarrowed);
    }
}

fn compare_divisors(old: &NumberRule, new: &NumberRule, findings: &mut Findings<'_>) {
    let number = |digits: &Option<String>| digits.as_deref().and_then(Decimal::parse);
    let kind = match (number(&old.multiple_of), number(&new.multiple_of)) {
        (None, Some(_)) => Kind::MultipleOfAdded,
        (Some(old), Some(new)) if old.compare(&new).is_ne() => {
            match (new.is_multiple_of(&old), old.is_multiple_of(&new)) {
                (true, _) => Kind::MultipleOfExpanded,
                (false, true) => return,
                (false, false) => Kind::MultipleOfChanged,
            }
        }
        _ => return,
    };
    findings.note_at("multipleOf", kind);
}

pub(super) fn compare_constants(old: &Value, new: &Value, findings: &mut Findings<'_>) {
    if of_value(old) != of_value(new) {
        findings.note_at("const", Kind::EnumArrayChanged);
    }
}

pub(super) fn compare_enums(old: &[Value], new: &[Value], findings: &mut Findings<'_>) {
    let set = |values: &[Value]| values.iter().map(of_value).collect::<HashSet<_>>();
    let (old, new) = (set(old), set(new));
    if !new.is_superset(&old) {
        findings.note_at("enum", if old.is_superset(&new) { Kind::EnumArrayNarrowed } else { Kind::EnumArrayChanged });
    }
}
