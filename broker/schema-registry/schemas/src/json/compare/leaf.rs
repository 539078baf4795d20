//! Compares leaf schemas: strings, numbers, constants and enums.

use std::collections::HashSet;

use super::findings::FindingSink;
use super::incompatibility_kinds::IncompatibilityKind;
use crate::json::fingerprint::value_fingerprint;
use crate::json::model::{NumberRule, StringRule};
use crate::json::number::Decimal;
use crate::json_parser::Value;

/// Reports an upper limit that was added or lowered.
pub(super) fn compare_upper_limit(
    old: Option<i32>,
    new: Option<i32>,
    keyword: &str,
    added: IncompatibilityKind,
    decreased: IncompatibilityKind,
    findings: &mut FindingSink<'_>,
) {
    match (old, new) {
        (None, Some(_)) => findings.report_at(keyword, added),
        (Some(old), Some(new)) if old > new => findings.report_at(keyword, decreased),
        _ => {}
    }
}

/// Reports a lower limit that was added or raised.
pub(super) fn compare_lower_limit(
    old: Option<i32>,
    new: Option<i32>,
    keyword: &str,
    added: IncompatibilityKind,
    increased: IncompatibilityKind,
    findings: &mut FindingSink<'_>,
) {
    match (old, new) {
        (None, Some(_)) => findings.report_at(keyword, added),
        (Some(old), Some(new)) if old < new => findings.report_at(keyword, increased),
        _ => {}
    }
}

pub(super) fn compare_strings(old: &StringRule, new: &StringRule, findings: &mut FindingSink<'_>) {
    let (added, decreased) = (IncompatibilityKind::MaxLengthAdded, IncompatibilityKind::MaxLengthDecreased);
    compare_upper_limit(old.max_length, new.max_length, "maxLength", added, decreased, findings);
    let (added, increased) = (IncompatibilityKind::MinLengthAdded, IncompatibilityKind::MinLengthIncreased);
    compare_lower_limit(old.min_length, new.min_length, "minLength", added, increased, findings);
    match (&old.pattern, &new.pattern) {
        (None, Some(_)) => findings.report_at("pattern", IncompatibilityKind::PatternAdded),
        (Some(old), Some(new)) if old.text != new.text => {
            findings.report_at("pattern", IncompatibilityKind::PatternChanged)
        }
        _ => {}
    }
}

pub(super) fn compare_numbers(old: &NumberRule, new: &NumberRule, findings: &mut FindingSink<'_>) {
    // Confluent's library compares bounds as doubles.
    let double = |digits: &Option<String>| digits.as_ref().and_then(|digits| digits.parse::<f64>().ok());
    let mut compare = |keyword, old: &Option<String>, new: &Option<String>, is_upper, added, narrowed| match (
        double(old),
        double(new),
    ) {
        (None, Some(_)) => findings.report_at(keyword, added),
        (Some(old), Some(new)) if if is_upper { old > new } else { old < new } => findings.report_at(keyword, narrowed),
        _ => {}
    };
    compare(
        "maximum",
        &old.maximum,
        &new.maximum,
        true,
        IncompatibilityKind::MaximumAdded,
        IncompatibilityKind::MaximumDecreased,
    );
    compare(
        "minimum",
        &old.minimum,
        &new.minimum,
        false,
        IncompatibilityKind::MinimumAdded,
        IncompatibilityKind::MinimumIncreased,
    );
    // Reproduces a bug in Confluent's library: changes to `exclusiveMaximum` are not reported if its old value is at
    // most the new `maximum`.
    let is_below_maximum =
        double(&old.exclusive_maximum).zip(double(&new.maximum)).is_some_and(|(old, new)| old <= new);
    let kinds = (IncompatibilityKind::ExclusiveMaximumAdded, IncompatibilityKind::ExclusiveMaximumDecreased);
    if !is_below_maximum {
        compare("exclusiveMaximum", &old.exclusive_maximum, &new.exclusive_maximum, true, kinds.0, kinds.1);
    }
    let kinds = (IncompatibilityKind::ExclusiveMinimumAdded, IncompatibilityKind::ExclusiveMinimumIncreased);
    compare("exclusiveMinimum", &old.exclusive_minimum, &new.exclusive_minimum, false, kinds.0, kinds.1);
    compare_divisors(old, new, findings);
    if !old.is_integer && new.is_integer {
        findings.report(IncompatibilityKind::TypeNarrowed);
    }
}

fn compare_divisors(old: &NumberRule, new: &NumberRule, findings: &mut FindingSink<'_>) {
    let number = |digits: &Option<String>| digits.as_deref().and_then(Decimal::parse);
    let kind = match (number(&old.multiple_of), number(&new.multiple_of)) {
        (None, Some(_)) => IncompatibilityKind::MultipleOfAdded,
        (Some(old), Some(new)) if old.compare(&new).is_ne() => {
            match (new.is_multiple_of(&old), old.is_multiple_of(&new)) {
                (true, _) => IncompatibilityKind::MultipleOfExpanded,
                (false, true) => return,
                (false, false) => IncompatibilityKind::MultipleOfChanged,
            }
        }
        _ => return,
    };
    findings.report_at("multipleOf", kind);
}

pub(super) fn compare_constants(old: &Value, new: &Value, findings: &mut FindingSink<'_>) {
    if value_fingerprint(old) != value_fingerprint(new) {
        findings.report_at("const", IncompatibilityKind::EnumArrayChanged);
    }
}

pub(super) fn compare_enums(old: &[Value], new: &[Value], findings: &mut FindingSink<'_>) {
    let set = |values: &[Value]| values.iter().map(value_fingerprint).collect::<HashSet<_>>();
    let (old, new) = (set(old), set(new));
    if !new.is_superset(&old) {
        findings.report_at(
            "enum",
            if old.is_superset(&new) {
                IncompatibilityKind::EnumArrayNarrowed
            } else {
                IncompatibilityKind::EnumArrayChanged
            },
        );
    }
}
