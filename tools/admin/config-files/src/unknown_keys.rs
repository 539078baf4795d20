//! Checks the keys of a map. A misspelt or misplaced key would otherwise be a setting that is silently not applied.

use crate::yaml::{LineError, Node, Value};

/// The section in which each key of a Strimzi resource belongs, used to explain wrongly indented keys.
pub(crate) type KeySections = &'static [(&'static str, &'static [&'static str])];

/// The known name that `name` is probably a misspelling of, ignoring case.
pub fn closest_match<'k>(name: &str, known: &[&'k str]) -> Option<&'k str> {
    let name = name.trim().to_lowercase();
    let close = known.iter().filter(|known| known.len().abs_diff(name.len()) <= 3).filter_map(|known| {
        let distance = strsim::osa_distance(&name, &known.to_lowercase());
        (distance <= (known.len() / 4).clamp(1, 3)).then_some((distance, *known))
    });
    close.min().map(|(_, known)| known)
}

/// Builds the error message for a key that is not in `known`.
pub(crate) fn unknown_key_message(key: &str, known: &[&str], sections: KeySections) -> String {
    let section = sections.iter().find(|(_, keys)| keys.contains(&key));
    let hint = match (section, closest_match(key, known)) {
        (Some((section, _)), _) => format!("; it belongs {section}, check its indentation"),
        (None, Some(suggestion)) => format!("; did you mean {suggestion}?"),
        (None, None) if key.contains('.') && !key.contains('/') => "; topic settings belong under config".to_owned(),
        (None, None) => String::new(),
    };
    format!("{key}: unknown key (expected {}){hint}", known.join(", "))
}

/// Returns the entries of a map. Null counts as an empty map.
pub(crate) fn entries(node: &Node) -> Result<&[(String, Node)], LineError> {
    match &node.value {
        Value::Null => Ok(&[]),
        Value::Map(entries) => Ok(entries),
        Value::Text(_) | Value::List(_) => Err(LineError::new(node.line, "expected a map of settings".into())),
    }
}

/// Checks that `node` is a map with no other keys than `known`.
pub(crate) fn check(node: &Node, known: &[&str], sections: KeySections) -> Result<(), LineError> {
    match entries(node)?.iter().find(|(key, _)| !known.contains(&key.as_str())) {
        Some((key, value)) => Err(LineError::new(value.key_line, unknown_key_message(key, known, sections))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_close_names_are_suggested() {
        let known = ["name", "partitions", "config"];
        for (written, suggestion) in
            [("nmae", "name"), ("Partition", "partitions"), ("confg", "config"), ("CONFIG", "config")]
        {
            assert_eq!(closest_match(written, &known), Some(suggestion));
        }
        for other in ["size", "owner", "", &"x".repeat(100_000)] {
            assert_eq!(closest_match(other, &known), None);
        }
    }
}
